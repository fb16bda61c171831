//! What a node is told, before it is checked: flags, environment and file, merged.
//!
//! Every setting is a flag, an environment variable (`ERAFT_` and the flag's name) and a key of the file
//! (the flag's name). A flag goes before the environment, that before the file, that before the default.

use crate::host_port::{Cluster, HostPort, listed};
use crate::log::Format;
use crate::size::Size;
use crate::trouble::Trouble;
use clap::builder::BoolishValueParser;
use clap::{Arg, ArgAction, Args, ValueEnum};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The largest file that is read, bytes.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// What earlier versions printed instead of the password.
const HIDDEN: &str = "(hidden)";
const PASSWORD_LEFT_OUT: &str = "\
# There is a password, which is not shown. Set ERAFT_REQUIREPASS, or write it here:
# requirepass = \"…\"
";

/// The settings that were given, each perhaps.
#[derive(Args, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Config {
    /// What is logged; the flag stands before the word `run`, too.
    #[arg(skip)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) log: Option<String>,
    /// How log lines look; `json` is one object a line [default: text].
    #[arg(long, env = "ERAFT_LOG_FORMAT", value_name = "FORMAT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) log_format: Option<Format>,
    /// Which node this is: a number from 1 that no other node of the cluster has or ever had.
    #[arg(long, env = "ERAFT_NODE_ID", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node_id: Option<u32>,
    /// Instead of --node-id: the name of a pod of a StatefulSet. `eraft-0` is node 1. A pod that --cluster does
    /// not name joins those that it does.
    #[arg(long, env = "ERAFT_POD_NAME", value_name = "NAME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pod_name: Option<String>,
    /// Where this node keeps its data; made if missing, never shared.
    #[arg(long, env = "ERAFT_DATA_DIR", value_name = "DIR")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) data_dir: Option<PathBuf>,
    /// The folder with ca.pem, node-N.pem and node-N-key.pem (`eraftctl cert init` and `cert issue`).
    #[arg(long, env = "ERAFT_CERTS", value_name = "DIR")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) certs: Option<PathBuf>,
    /// Where to listen for other nodes and eraftctl (QUIC, UDP) [default: 127.0.0.1:6379].
    #[arg(long, env = "ERAFT_QUIC", value_name = "HOST:PORT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) quic: Option<HostPort>,
    /// Where to listen for Redis clients that take the cluster for one server [default: 127.0.0.1:6379].
    #[arg(long, env = "ERAFT_REDIS", value_name = "HOST:PORT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis: Option<HostPort>,
    /// Where to listen for Redis Cluster clients, which follow -MOVED [default: the Redis address, port
    /// + 1000].
    #[arg(long, env = "ERAFT_REDIS_CLUSTER", value_name = "HOST:PORT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_cluster: Option<HostPort>,
    /// Where to listen for clients that take only a server for a Sentinel that says it is one (redis-rs,
    /// StackExchange.Redis). They are sent to --redis; other clients in Sentinel mode may ask there.
    #[arg(long, env = "ERAFT_REDIS_SENTINEL", value_name = "HOST:PORT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_sentinel: Option<HostPort>,
    /// Serve the clients of --redis on this Unix socket too, without TLS; its folder must be there.
    #[arg(long, env = "ERAFT_REDIS_SOCKET", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_socket: Option<PathBuf>,
    /// Who may connect to it: this process's user, also its group, or all of this machine [default: user].
    #[arg(long, env = "ERAFT_REDIS_SOCKET_ACCESS", value_name = "WHO")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_socket_access: Option<Access>,
    /// Where to listen for HTTP: /metrics, /healthz, /readyz, and for this machine the dashboard
    /// [default: 127.0.0.1:8080].
    #[arg(long, env = "ERAFT_HTTP", value_name = "HOST:PORT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) http: Option<HostPort>,
    /// The dashboard on --http may change the cluster: every user of this machine can then drain nodes and
    /// move buckets.
    #[arg(long, env = "ERAFT_HTTP_CHANGES", num_args = 0..=1, default_missing_value = "true",
          require_equals = true, action = ArgAction::Set, value_name = "BOOL",
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) http_changes: Option<bool>,
    /// Where to serve the dashboard and its API to other machines, with TLS and a login.
    #[arg(long, env = "ERAFT_DASHBOARD", value_name = "HOST:PORT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dashboard: Option<HostPort>,
    /// Its certificate chain (PEM) [default: that of the Redis ports, else the node's own, of which browsers
    /// warn].
    #[arg(long, env = "ERAFT_DASHBOARD_TLS_CERT", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dashboard_tls_cert: Option<PathBuf>,
    /// The key to --dashboard-tls-cert (PEM).
    #[arg(long, env = "ERAFT_DASHBOARD_TLS_KEY", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dashboard_tls_key: Option<PathBuf>,
    /// The password of its user `admin`, who may change the cluster; 12 characters or more (better by
    /// environment or file).
    #[arg(long, env = "ERAFT_DASHBOARD_PASSWORD", value_name = "PASSWORD", hide_env_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dashboard_password: Option<String>,
    /// The password of its user `viewer`, who may only look.
    #[arg(
        long,
        env = "ERAFT_DASHBOARD_VIEWER_PASSWORD",
        value_name = "PASSWORD",
        hide_env_values = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dashboard_viewer_password: Option<String>,
    /// The host that others are told for this node's ports [default: where it listens; if that is every
    /// address, the host of its own entry in --cluster].
    #[arg(long, env = "ERAFT_ADVERTISE", value_name = "HOST")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) advertise: Option<String>,
    /// The password of the Redis ports (better by environment or file: flags can be seen by others).
    #[arg(long, env = "ERAFT_REQUIREPASS", value_name = "PASSWORD", hide_env_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) requirepass: Option<String>,
    /// Speak TLS on the Redis ports, with this certificate chain (PEM).
    #[arg(long, env = "ERAFT_REDIS_TLS_CERT", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_tls_cert: Option<PathBuf>,
    /// The key to --redis-tls-cert (PEM).
    #[arg(long, env = "ERAFT_REDIS_TLS_KEY", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_tls_key: Option<PathBuf>,
    /// Ask Redis clients for a certificate of this authority (PEM).
    #[arg(long, env = "ERAFT_REDIS_TLS_CA", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_tls_ca: Option<PathBuf>,
    /// Listen for Redis clients beyond this machine without both a password and TLS: whoever reaches the
    /// port may read and write everything, in clear text.
    #[arg(long, env = "ERAFT_INSECURE_PUBLIC", num_args = 0..=1, default_missing_value = "true",
          require_equals = true, action = ArgAction::Set, value_name = "BOOL",
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) insecure_public: Option<bool>,
    /// Worker threads [default: half of the processors, at least 1, at most 8].
    #[arg(long, env = "ERAFT_WORKERS", value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) workers: Option<u16>,
    /// Where this node stands (a rack, a room); nodes of one zone may fail together.
    #[arg(long, env = "ERAFT_ZONE", value_name = "NAME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) zone: Option<String>,
    /// What this node may take of the machine's memory, at least 512MiB; up to half of it caches data [default: what
    /// its container allows, else all that the machine has; then the cache stays small].
    #[arg(long, env = "ERAFT_MEMORY", value_name = "SIZE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) memory: Option<Size>,
    /// What all snapshots that this node sends to others may take together, MiB per second [default: 128].
    #[arg(long, env = "ERAFT_SNAPSHOT_RATE", value_name = "MIB", value_parser = clap::value_parser!(u32).range(1..))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) snapshot_rate: Option<u32>,
    /// Serve reads without asking a quorum each time, on its word of a moment ago. Safe as long as no
    /// machine's clock runs faster than another's by a fifth; without it reads depend on no clock.
    #[arg(long, env = "ERAFT_LEASE_READS", num_args = 0..=1, default_missing_value = "true",
          require_equals = true, action = ArgAction::Set, value_name = "BOOL",
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lease_reads: Option<bool>,
    /// A busy leader with few clients serves the replicas that its majority does without only once in so many
    /// milliseconds, 100 at most. That saves messages and syncs, but clients wait so long when a quicker replica
    /// stalls; 0 serves all at once [default: 10].
    #[arg(long, env = "ERAFT_THRIFT", value_name = "MS")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) thrift: Option<u64>,
    /// While commands follow each other quickly, a worker looks for the next for so many microseconds before it sleeps,
    /// 10000 at most. Clients wait less, and the node takes up to one processor more; 0 sleeps at once [default:
    /// 400; 0 with one processor, or if a container's limit leaves the node only a part of them].
    #[arg(long, env = "ERAFT_BUSY_POLL", value_name = "MICROS")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) busy_poll: Option<u64>,
    /// Take commands that break things on purpose (`eraftctl debug …`).
    #[arg(long, env = "ERAFT_DEBUG_COMMANDS", num_args = 0..=1, default_missing_value = "true",
          require_equals = true, action = ArgAction::Set, value_name = "BOOL",
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) debug_commands: Option<bool>,
    /// Write this process's id here, before any port opens.
    #[arg(long, env = "ERAFT_PID_FILE", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pid_file: Option<PathBuf>,
    /// Nodes of a running cluster that are to take this one in, by their QUIC addresses; instead of
    /// --cluster. Harmless when this node belongs to the cluster already.
    #[arg(long, env = "ERAFT_JOIN", value_name = "HOST:PORT,…", value_delimiter = ',')]
    #[serde(default, deserialize_with = "listed", skip_serializing_if = "Option::is_none")]
    pub(crate) join: Option<Vec<HostPort>>,
    /// With --join: this node does not vote, and may vanish at any moment. It keeps copies of the groups that
    /// its clients read most, and passes on the entries of busy groups with many replicas.
    #[arg(long, env = "ERAFT_HELPER", num_args = 0..=1, default_missing_value = "true",
          require_equals = true, action = ArgAction::Set, value_name = "BOOL",
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) helper: Option<bool>,
    /// SIGTERM means that this machine is taken away after so many seconds, 15 or more: the node has itself
    /// drained before it stops. SIGINT and SHUTDOWN only stop it.
    #[arg(long, env = "ERAFT_NOTICE", value_name = "SECONDS")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) notice: Option<u32>,
    /// Where to listen for Redis Cluster clients that cannot reach the nodes at the nodes' own
    /// addresses: from outside a container network, for example. They are sent to the addresses in
    /// --published.
    #[arg(long, env = "ERAFT_REDIS_PUBLISHED", value_name = "HOST:PORT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_published: Option<HostPort>,
    /// How such clients reach the nodes: for each the address under which its --redis-published is
    /// published.
    #[arg(long, env = "ERAFT_PUBLISHED", value_name = "1=HOST:PORT,…")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) published: Option<Cluster>,
    /// The nodes that found the cluster, this one among them, by their QUIC addresses. A node that comes
    /// later takes --join instead.
    #[arg(long, env = "ERAFT_CLUSTER", value_name = "1=HOST:PORT,…")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<Cluster>,
}

/// See [`Config::redis_socket_access`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Access {
    User,
    Group,
    All,
}

macro_rules! each_setting {
    ($do:ident) => {
        $do!(
            log,
            log_format,
            node_id,
            pod_name,
            data_dir,
            certs,
            quic,
            redis,
            redis_cluster,
            redis_sentinel,
            redis_socket,
            redis_socket_access,
            http,
            http_changes,
            dashboard,
            dashboard_tls_cert,
            dashboard_tls_key,
            dashboard_password,
            dashboard_viewer_password,
            advertise,
            requirepass,
            redis_tls_cert,
            redis_tls_key,
            redis_tls_ca,
            insecure_public,
            workers,
            zone,
            memory,
            snapshot_rate,
            lease_reads,
            thrift,
            busy_poll,
            debug_commands,
            pid_file,
            join,
            helper,
            notice,
            redis_published,
            published,
            cluster
        )
    };
}

macro_rules! keys {
    ($($name:ident),*) => { &[$(stringify!($name)),*] };
}

/// The name of every setting, with `_`.
const KEYS: &[&str] = each_setting!(keys);

impl Config {
    /// Reads a file.
    pub(crate) fn read(path: &Path) -> Result<Self, Trouble> {
        let length =
            std::fs::metadata(path).map_err(|error| Trouble::file("read", path, error))?.len();
        if length > FILE_BYTES_MAX {
            return Err(Trouble::file("read", path, "too large for a configuration"));
        }
        let text =
            std::fs::read_to_string(path).map_err(|error| Trouble::file("read", path, error))?;
        Self::parse(&text).map_err(|error| Trouble::new(format!("{}: {error}", path.display())))
    }

    /// Reads the text of a file. `node-id` and `node_id` are the same key.
    fn parse(text: &str) -> Result<Self, String> {
        // Without the line itself, which may have a password.
        let given: toml::Table = text.parse().map_err(|error: toml::de::Error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            format!("line {}: {}", before.split('\n').count(), error.message().trim())
        })?;
        let mut table = toml::Table::new();
        for (key, value) in given {
            let name = key.replace('-', "_");
            if !KEYS.contains(&name.as_str()) {
                let known: Vec<String> = KEYS.iter().map(|key| key.replace('_', "-")).collect();
                return Err(format!("unknown key {key:?}; the keys are {}", known.join(", ")));
            }
            if name.contains("pass") && !value.is_str() {
                return Err(format!("{key} needs quotes around its value"));
            }
            if table.insert(name.replace('_', "-"), value).is_some() {
                return Err(format!("the key {key:?} is there twice"));
            }
        }
        table.try_into().map_err(|error: toml::de::Error| error.to_string().trim().to_owned())
    }

    /// What is given here, and for the rest what is given there.
    pub(crate) fn or(mut self, other: Config) -> Self {
        macro_rules! fill {
            ($($name:ident),*) => { $(self.$name = self.$name.or(other.$name);)* };
        }
        each_setting!(fill);
        self
    }

    /// Fills in the defaults that depend on nothing.
    pub(crate) fn with_defaults(self) -> Self {
        let local = |port| Some(HostPort { host: "127.0.0.1".into(), port });
        self.or(Config {
            log: Some(crate::log::DEFAULT.into()),
            quic: local(6379),
            redis: local(6379),
            http: local(8080),
            insecure_public: Some(false),
            lease_reads: Some(false),
            debug_commands: Some(false),
            workers: Some(default_workers()),
            ..Config::default()
        })
    }

    /// As a file that says the same, but for the passwords.
    pub(crate) fn to_toml(&self) -> Result<String, Trouble> {
        let shown = Self {
            requirepass: None,
            dashboard_password: None,
            dashboard_viewer_password: None,
            ..self.clone()
        };
        let mut text = toml::to_string(&shown).map_err(|error| Trouble::new(error.to_string()))?;
        if self.dashboard_password.is_some() || self.dashboard_viewer_password.is_some() {
            text.insert_str(0, "# The passwords of the dashboard are not shown.\n");
        }
        Ok(match self.requirepass {
            None => text,
            // In front: behind a table it would belong to it.
            Some(_) => format!("{PASSWORD_LEFT_OUT}{text}"),
        })
    }

    /// Refuses a file whose password is what earlier versions printed instead of one.
    pub(crate) fn refuse_hidden(&self, path: &Path) -> Result<(), Trouble> {
        if self.requirepass.as_deref() != Some(HIDDEN) {
            return Ok(());
        }
        Err(Trouble::new(format!(
            "{}: requirepass = \"{HIDDEN}\" is no password, but what an earlier --print-config wrote in place of \
             it. Put the password there, or remove the line and set ERAFT_REQUIREPASS",
            path.display()
        )))
    }
}

/// Templates set a variable to nothing where they have no value: that counts as not set. But not where a password or
/// TLS would be dropped by it, or where it takes back what the file says.
pub(crate) fn pass_over_if_empty(argument: Arg) -> Arg {
    let name = argument.get_env().and_then(|name| name.to_str()).unwrap_or_default();
    let counts = ["REQUIREPASS", "_TLS_", "ZONE"].iter().any(|part| name.contains(part));
    let is_empty = std::env::var_os(name).is_some_and(|value| value.is_empty());
    if is_empty && !counts { argument.env(None) } else { argument }
}

/// Whether a variable of the environment looks like one of ours, and none of our programs reads it.
pub(crate) fn is_unread(variable: &str) -> bool {
    const OTHERS: [&str; 5] = ["config", "control", "dev_parent", "dir", "endpoint"];
    let is_read = |name: &str| KEYS.iter().chain(&OTHERS).any(|key| key.to_uppercase() == name);
    variable.strip_prefix("ERAFT_").is_some_and(|name| !is_read(name))
}

fn default_workers() -> u16 {
    let processors = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    u16::try_from((processors / 2).clamp(1, 8)).expect("at most eight")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_is_a_key_of_the_file() {
        let text = "node-id = 2\ndata-dir = \"/d\"\nredis = \"a:1\"\nrequirepass = \"secret\"\n\
                    insecure_public = true\n[cluster]\n1 = \"a:1\"\n2 = \"b:2\"\n";
        let config = Config::parse(text).unwrap();
        assert_eq!((config.node_id, config.insecure_public), (Some(2), Some(true)));
        assert_eq!(config.cluster, Some("1=a:1,2=b:2".parse().unwrap()));
        let listed = Config::parse("cluster = \"1=a:1,2=b:2\"").unwrap();
        assert_eq!(listed.cluster, config.cluster);

        let addresses = |text: &str| Config::parse(text).unwrap().join.unwrap();
        assert_eq!(addresses("join = [\"a:1\", \"b:2\"]"), addresses("join = \"a:1, b:2\""));
        assert_eq!(Config::parse("log = \"debug\"").unwrap().log.as_deref(), Some("debug"));

        let shown = config.to_toml().unwrap();
        assert!(!shown.contains("secret") && shown.contains("ERAFT_REQUIREPASS"), "{shown}");
        let again = Config::parse(&shown).unwrap();
        assert_eq!(again, Config { requirepass: None, ..config });

        let hidden = Config::parse("requirepass = \"(hidden)\"").unwrap();
        let refused = hidden.refuse_hidden(Path::new("old.toml")).unwrap_err().to_string();
        assert!(refused.contains("old.toml") && refused.contains("ERAFT_REQUIREPASS"), "{refused}");
    }

    #[test]
    fn what_is_wrong_in_a_file_is_named() {
        for (text, said) in [
            ("nonsense = 1", "\"nonsense\""),
            ("nonsense = 1", "data-dir"),
            ("node-id = \"two\"", "node-id"),
            ("redis = \"nonsense\"", "nonsense"),
            ("node-id = 1\nnode_id = 2", "twice"),
            ("node-id = ", "line 1"),
            ("cluster = 5", "HOST:PORT"),
            ("published = 5", "HOST:PORT"),
            ("join = 5", "HOST:PORT"),
        ] {
            let error = Config::parse(text).unwrap_err();
            assert!(error.contains(said), "{text}: {error}");
        }
    }

    #[test]
    fn no_error_shows_a_password() {
        for line in ["requirepass=4711x", "requirepass = 4711", "dashboard-password = \"\\4711\""] {
            let error = Config::parse(&format!("node-id = 1\n{line}")).unwrap_err();
            assert!(!error.contains("4711"), "{error}");
            assert!(error.contains("line 2") || error.contains("quotes"), "{error}");
        }
    }

    #[test]
    fn a_mistyped_variable_is_noticed() {
        assert!(is_unread("ERAFT_REQUIRE_PASS") && is_unread("ERAFT_memory"));
        assert!(!["ERAFT_REQUIREPASS", "ERAFT_CONFIG", "PATH"].into_iter().any(is_unread));
    }

    #[test]
    fn the_first_to_say_something_is_heard() {
        let config = |redis: &str, zone: Option<&str>| Config {
            redis: Some(redis.parse().unwrap()),
            zone: zone.map(Into::into),
            ..Config::default()
        };
        let merged = config("a:1", None).or(config("b:2", Some("z"))).with_defaults();
        assert_eq!(merged.redis, Some("a:1".parse().unwrap()));
        assert_eq!(merged.zone.as_deref(), Some("z"));
        assert_eq!(merged.http, Some("127.0.0.1:8080".parse().unwrap()));
    }
}
