//! From a merged configuration to the settings of a node: what is missing or makes no sense is said here, with
//! the flag's name, before anything is opened.

mod addresses;

use crate::config::Config;
use crate::host_port::{Cluster, HostPort};
use crate::trouble::Trouble;
use addresses::{announced, own_entry, refuse_public, refuse_same, resolved, unix_socket};
use eraft::actors::node::{DashboardPort, NodeSettings, Published, RedisTls};
use eraft::ids::NodeId;
use eraft::limits;
use eraft::net::tls::Role;
use eraft::shard::ZONE_BYTES_MAX;
use nix::sched::{CpuSet, sched_getaffinity};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// Above the plain port by this much is the cluster port, unless another is given.
pub(crate) const CLUSTER_PORT_ABOVE: u16 = 1000;

/// Attempts at a password of the dashboard are limited only for each address, so it has to be long.
const PASSWORD_CHARS_MIN: usize = 12;

/// Where the cluster port is, given or not.
pub(crate) fn cluster_port(config: &Config) -> Result<Option<HostPort>, Trouble> {
    let (None, Some(redis)) = (&config.redis_cluster, &config.redis) else {
        return Ok(config.redis_cluster.clone());
    };
    let port = redis.port.checked_add(CLUSTER_PORT_ABOVE).ok_or_else(|| {
        Trouble::new(format!(
            "--redis {redis} leaves no port {CLUSTER_PORT_ABOVE} above it; give --redis-cluster"
        ))
    })?;
    Ok(Some(HostPort { host: redis.host.clone(), port }))
}

/// Checks a configuration and resolves its names.
pub(crate) fn check(config: Config) -> Result<NodeSettings, Trouble> {
    let missing = |flag: &str, what: &str| {
        let name = flag.trim_start_matches('-').replace('-', "_");
        Trouble::new(format!(
            "{flag} is missing ({what}); give the flag, the environment variable ERAFT_{}, or a file by --config",
            name.to_uppercase()
        ))
    };
    let redis_cluster = cluster_port(&config)?;
    let node = node_id(&config)?.ok_or_else(|| missing("--node-id", "which node this is"))?;
    if node == 0 {
        return Err(Trouble::new("node ids count from 1"));
    }
    let dashboard = dashboard(&config, NodeId(node))?;
    let data_dir = config.data_dir.filter(|dir| !dir.as_os_str().is_empty());
    let data_dir = data_dir.ok_or_else(|| missing("--data-dir", "where the data is kept"))?;
    let certs_dir =
        config.certs.ok_or_else(|| missing("--certs", "the folder with the certificates"))?;
    let mut join: Vec<String> =
        config.join.unwrap_or_default().iter().map(ToString::to_string).collect();
    let cluster = match config.cluster {
        Some(_) if !join.is_empty() => {
            return Err(Trouble::new(
                "--cluster is for nodes that found a cluster, --join for those that come later; give one of them",
            ));
        }
        // All pods of a set have the same settings.
        Some(founders) if config.pod_name.is_some() && !founders.0.contains_key(&node) => {
            join = founders.0.values().map(ToString::to_string).collect();
            Cluster::default()
        }
        Some(cluster) => cluster,
        None if !join.is_empty() => Cluster(BTreeMap::new()),
        None => {
            let what = "the nodes that found the cluster; a node that comes later takes --join";
            return Err(missing("--cluster", what));
        }
    };
    let helper = config.helper == Some(true);
    if helper && join.is_empty() {
        return Err(Trouble::new("--helper goes with --join: the founders of a cluster vote"));
    }
    let own = if join.is_empty() { Some(own_entry(&cluster, node)?) } else { None };

    let redis_tls = match (config.redis_tls_cert, config.redis_tls_key, config.redis_tls_ca) {
        (Some(certificate), Some(key), client_ca) => Some(RedisTls { certificate, key, client_ca }),
        (None, None, None) => None,
        _ => {
            return Err(Trouble::new(
                "--redis-tls-cert and --redis-tls-key go together, and --redis-tls-ca with them",
            ));
        }
    };
    let password = config.requirepass;
    if password.as_deref() == Some("") {
        return Err(Trouble::new("--requirepass is empty; leave it out for no password"));
    }
    if password.as_deref() == Some("…") {
        return Err(Trouble::new("requirepass is the \"…\" of the manual: put a password there"));
    }

    let asked = [
        ("--quic", config.quic),
        ("--redis", config.redis),
        ("--redis-cluster", redis_cluster),
        ("--http", config.http),
    ];
    let mut listen = Vec::new();
    let mut announce = Vec::new();
    for (flag, asked) in asked {
        let asked = asked.ok_or_else(|| missing(flag, "where to listen"))?;
        let address = resolved(flag, &asked)?;
        announce.push(announced(flag, &asked, address, own, config.advertise.as_deref())?);
        listen.push(address);
    }
    let listen: [SocketAddr; 4] = listen.try_into().expect("four of four");
    let is_guarded =
        config.insecure_public == Some(true) || password.is_some() && redis_tls.is_some();
    let published = published(config.redis_published, config.published)?;
    let redis_sentinel =
        config.redis_sentinel.map(|asked| resolved("--redis-sentinel", &asked)).transpose()?;
    let mut ports = vec![("--redis", listen[1]), ("--redis-cluster", listen[2])];
    ports.extend(published.as_ref().map(|it| ("--redis-published", it.listen)));
    ports.extend(redis_sentinel.map(|address| ("--redis-sentinel", address)));
    if !is_guarded {
        ports.iter().try_for_each(|(_, address)| refuse_public(*address))?;
    }
    ports.push(("--http", listen[3]));
    refuse_same(&ports)?;
    Ok(NodeSettings {
        node: NodeId(node),
        data_dir,
        certs_dir,
        listen,
        announce: announce.try_into().expect("four of four"),
        cluster: by_node(cluster),
        redis_sentinel,
        redis_socket: unix_socket(config.redis_socket, config.redis_socket_access)?,
        published,
        join,
        helper,
        notice: config.notice.map(notice).transpose()?,
        password,
        redis_tls,
        http_changes: config.http_changes == Some(true),
        dashboard,
        workers: config.workers.unwrap_or(1).max(1),
        zone: zone(config.zone)?,
        memory: config.memory.map(|size| size.0),
        snapshot_bytes_per_second: snapshot_rate(config.snapshot_rate)?,
        lease_reads: config.lease_reads == Some(true),
        thrift_millis: thrift(config.thrift)?,
        busy_poll_micros: busy_poll(config.busy_poll)?,
        debug_commands: config.debug_commands == Some(true),
    })
}

/// A template whose variable is not set gives an empty one.
fn zone(name: Option<String>) -> Result<Option<String>, Trouble> {
    match name {
        Some(name) if name.len() > ZONE_BYTES_MAX => Err(Trouble::new(format!(
            "--zone {name:?} is too long: {ZONE_BYTES_MAX} bytes at most"
        ))),
        name => Ok(name.filter(|name| !name.is_empty())),
    }
}

fn thrift(millis: Option<u64>) -> Result<u64, Trouble> {
    let (millis, most) = (millis.unwrap_or(limits::THRIFT_MILLIS), limits::THRIFT_MILLIS_MAX);
    if millis > most {
        return Err(Trouble::new(format!(
            "--thrift {millis} is too long: 0 to {most} milliseconds"
        )));
    }
    Ok(millis)
}

fn busy_poll(micros: Option<u64>) -> Result<u64, Trouble> {
    match (micros, limits::BUSY_POLL_MICROS_MAX) {
        (Some(micros), most) if micros > most => {
            Err(Trouble::new(format!("--busy-poll {micros} is too long: 0 to {most} microseconds")))
        }
        (Some(micros), _) => Ok(micros),
        (None, _) => Ok(if has_time_to_spare() { limits::BUSY_POLL_MICROS } else { 0 }),
    }
}

/// A control group's quota is used up by polling as by work, and the node would then stand still. Of the processors
/// that it may run on, `available_parallelism` counts no more than that quota.
fn has_time_to_spare() -> bool {
    let Ok(allowed) = sched_getaffinity(Pid::this()) else { return false };
    let processors = (0..CpuSet::count()).filter(|cpu| allowed.is_set(*cpu) == Ok(true)).count();
    processors > 1 && std::thread::available_parallelism().is_ok_and(|it| it.get() >= processors)
}

fn node_id(config: &Config) -> Result<Option<u32>, Trouble> {
    let Some(name) = &config.pod_name else { return Ok(config.node_id) };
    if config.node_id.is_some() {
        return Err(Trouble::new("--node-id and --pod-name say the same; give one of them"));
    }
    let id =
        name.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse::<u32>().ok()?.checked_add(1));
    let wrong =
        || Trouble::new(format!("--pod-name {name:?} does not end in a number, as eraft-0 does"));
    id.map(Some).ok_or_else(wrong)
}

fn dashboard(config: &Config, node: NodeId) -> Result<Option<DashboardPort>, Trouble> {
    let Some(asked) = &config.dashboard else { return Ok(None) };
    let listen = resolved("--dashboard", asked)?;
    let password = config.dashboard_password.clone();
    let viewer_password = config.dashboard_viewer_password.clone();
    let shortest = password.iter().chain(&viewer_password).map(|one| one.chars().count()).min();
    if shortest.unwrap_or(0) < PASSWORD_CHARS_MIN || password == viewer_password {
        return Err(Trouble::new(format!(
            "--dashboard needs a login: --dashboard-password, another --dashboard-viewer-password, or both, each of \
             {PASSWORD_CHARS_MIN} characters or more"
        )));
    }
    let own = |end: &str| {
        config
            .certs
            .clone()
            .unwrap_or_default()
            .join(format!("{}{end}", Role::Node(node).file_stem()))
    };
    let of_redis = config.redis_tls_cert.clone().zip(config.redis_tls_key.clone());
    let (certificate, key) = match (&config.dashboard_tls_cert, &config.dashboard_tls_key) {
        (Some(certificate), Some(key)) => (certificate.clone(), key.clone()),
        (None, None) => of_redis.unwrap_or_else(|| (own(".pem"), own("-key.pem"))),
        _ => return Err(Trouble::new("--dashboard-tls-cert and --dashboard-tls-key go together")),
    };
    let tls = RedisTls { certificate, key, client_ca: None };
    Ok(Some(DashboardPort { listen, tls, password, viewer_password }))
}

fn by_node(nodes: Cluster) -> BTreeMap<NodeId, String> {
    let nodes = nodes.0.into_iter();
    nodes.map(|(node, address)| (NodeId(node), address.to_string())).collect()
}

fn published(
    listen: Option<HostPort>,
    nodes: Option<Cluster>,
) -> Result<Option<Published>, Trouble> {
    match (listen, nodes) {
        (None, None) => Ok(None),
        (Some(asked), Some(nodes)) => {
            let listen = resolved("--redis-published", &asked)?;
            Ok(Some(Published { listen, addresses: by_node(nodes) }))
        }
        _ => Err(Trouble::new(
            "--redis-published and --published go together: where to listen, and where clients are sent",
        )),
    }
}

fn notice(seconds: u32) -> Result<Duration, Trouble> {
    match seconds {
        15.. => Ok(Duration::from_secs(seconds.into())),
        _ => Err(Trouble::new("--notice is 15 seconds or more: 10 are kept for the stop itself")),
    }
}

fn snapshot_rate(mib: Option<u32>) -> Result<u64, Trouble> {
    match mib {
        None => Ok(limits::SNAPSHOT_BYTES_PER_SECOND_DEFAULT),
        Some(0) => Err(Trouble::new(
            "--snapshot-rate is 0: no follower that fell far behind would ever catch up",
        )),
        Some(mib) => Ok(u64::from(mib) * 1024 * 1024),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> Config {
        Config {
            node_id: Some(2),
            data_dir: Some("/d".into()),
            certs: Some("/c".into()),
            cluster: Some("1=one:6379,2=two:7000".parse().unwrap()),
            ..Config::default()
        }
        .with_defaults()
    }

    fn host_port(text: &str) -> Option<HostPort> {
        Some(text.parse().unwrap())
    }

    fn refused(change: impl FnOnce(&mut Config)) -> String {
        let mut config = config();
        change(&mut config);
        check(config).expect_err("it makes no sense").to_string()
    }

    #[test]
    fn others_are_told_what_they_can_reach() {
        let settings = check(config()).unwrap();
        assert_eq!(settings.listen[2], ([127, 0, 0, 1], 7379).into());
        assert_eq!(settings.announce[0], "two:7000");
        assert_eq!(settings.announce[2], "127.0.0.1:7379");

        let everywhere = Config {
            quic: host_port("0.0.0.0:6379"),
            redis: host_port("0.0.0.0:6379"),
            insecure_public: Some(true),
            ..config()
        };
        let settings = check(everywhere.clone()).unwrap();
        assert_eq!(settings.announce[..3], ["two:7000", "two:6379", "two:7379"]);
        let as_host =
            |host: &str| check(Config { advertise: Some(host.into()), ..everywhere.clone() });
        assert_eq!(as_host("me").unwrap().announce, ["me:6379", "me:6379", "me:7379", "me:8080"]);
        for host in ["::1", "[::1]"] {
            assert_eq!(as_host(host).unwrap().announce[0], "[::1]:6379");
        }
        assert!(["me:6379", "[::1]:6379"].into_iter().all(|host| as_host(host).is_err()));
    }

    #[test]
    fn a_node_that_joins_needs_no_founders() {
        let join = Some(vec!["one:6379".parse().unwrap()]);
        let settings = check(Config { cluster: None, join, ..config() }).unwrap();
        assert_eq!(settings.join, ["one:6379"]);
        assert!(settings.cluster.is_empty());
        assert_eq!(settings.announce[0], "127.0.0.1:6379");
    }

    #[test]
    fn an_empty_data_dir_is_not_the_working_directory() {
        assert!(
            refused(|config| config.data_dir = Some("".into())).contains("--data-dir is missing")
        );
    }

    #[test]
    fn a_zone_is_one_that_the_table_takes() {
        let zone = |name: &str| check(Config { zone: Some(name.into()), ..config() }).unwrap().zone;
        assert_eq!([zone(""), zone("rack 1")], [None, Some("rack 1".into())]);
        assert!(refused(|config| config.zone = Some("z".repeat(65))).contains("64 bytes"));
    }

    #[test]
    fn a_public_port_needs_password_and_tls() {
        let public = |config: &mut Config| config.redis = host_port("0.0.0.0:6379");
        assert!(refused(public).contains("--insecure-public"));
        assert!(
            refused(|config| config.redis_cluster = host_port("[::]:7"))
                .contains("--insecure-public")
        );
        let half = |config: &mut Config| {
            public(config);
            config.requirepass = Some("p".into());
        };
        assert!(refused(half).contains("--insecure-public"));
        let mut whole = config();
        half(&mut whole);
        (whole.redis_tls_cert, whole.redis_tls_key) = (Some("/a".into()), Some("/b".into()));
        assert!(check(whole).is_ok());
        assert!(check(Config { redis: host_port("[::1]:6379"), ..config() }).is_ok());
    }

    #[test]
    fn a_published_port_knows_where_its_clients_find_the_nodes() {
        let published = |config: &mut Config| {
            config.redis_published = host_port("0.0.0.0:17379");
            config.published = Some("1=127.0.0.1:7379,2=127.0.0.1:7380".parse().unwrap());
        };
        assert!(refused(published).contains("--insecure-public"));
        let mut whole = Config { insecure_public: Some(true), ..config() };
        published(&mut whole);
        let settings = check(whole.clone()).unwrap().published.unwrap();
        assert_eq!(settings.listen, ([0, 0, 0, 0], 17379).into());
        assert_eq!(settings.addresses[&NodeId(2)], "127.0.0.1:7380");
        assert!(
            refused(|config| config.redis_published = host_port("[::1]:1")).contains("--published")
        );
        whole.redis_published = host_port("127.0.0.1:7379");
        assert!(check(whole).unwrap_err().to_string().contains("port of its own"));
    }

    #[test]
    fn a_sentinel_port_is_guarded_as_the_plain_one() {
        let at = |address| refused(|config| config.redis_sentinel = host_port(address));
        assert!(at("0.0.0.0:26379").contains("--insecure-public"));
        assert!(at("127.0.0.1:6379").contains("--redis and --redis-sentinel"));
    }

    #[test]
    fn what_is_missing_or_wrong_is_named() {
        assert!(refused(|config| config.node_id = None).contains("ERAFT_NODE_ID"));
        assert!(refused(|config| config.busy_poll = Some(10_001)).contains("0 to 10000"));
        assert!(refused(|config| config.cluster = None).contains("--cluster"));
        let join = || Some(vec!["one:6379".parse().unwrap()]);
        assert!(refused(|config| config.join = join()).contains("one of them"));
        let everywhere = |config: &mut Config| {
            (config.cluster, config.join) = (None, join());
            config.quic = host_port("0.0.0.0:6379");
        };
        assert!(refused(everywhere).contains("--advertise"));
        assert!(refused(|config| config.node_id = Some(3)).contains("names 1, 2"));
        assert!(
            refused(|config| config.cluster = Some("2=0.0.0.0:1".parse().unwrap()))
                .contains("0.0.0.0")
        );
        assert!(
            refused(|config| config.redis_tls_key = Some("/k".into())).contains("--redis-tls-cert")
        );
        assert!(
            refused(|config| config.requirepass = Some(String::new())).contains("--requirepass")
        );
        assert!(
            refused(|config| config.http = host_port("127.0.0.1:7379")).contains("--redis-cluster")
        );
        assert!(
            refused(|config| config.redis = host_port("127.0.0.1:65000"))
                .contains("--redis-cluster")
        );
        assert!(refused(|config| config.advertise = Some("a b".into())).contains("--advertise"));
        assert!(
            refused(|config| config.http = host_port("no-such-host.invalid:1")).contains("--http")
        );
    }

    fn of_founders(more: &str) -> Result<NodeSettings, Trouble> {
        let text = format!("data-dir = 'd'\ncerts = 'c'\ncluster = '1=a:1,2=b:1'\n{more}");
        check(toml::from_str::<Config>(&text).unwrap().with_defaults())
    }

    #[test]
    fn a_pod_founds_or_joins_by_its_number() {
        let [founder, late] =
            [1, 2].map(|number| of_founders(&format!("pod-name = 'my-db-{number}'")).unwrap());
        assert_eq!((founder.node, founder.cluster.len(), founder.join.len()), (NodeId(2), 2, 0));
        assert_eq!((late.node, late.cluster.len(), late.join.len()), (NodeId(3), 0, 2));
        for name in ["db", "db-", "db-4294967295"] {
            assert!(of_founders(&format!("pod-name = '{name}'")).is_err(), "{name}");
        }
    }

    #[test]
    fn a_weak_login_a_founding_helper_and_a_short_notice_are_refused() {
        for (more, words) in [
            ("dashboard = '127.0.0.1:1'", "needs a login"),
            ("dashboard = '127.0.0.1:1'\ndashboard-password = 'short'", "12 characters"),
            ("helper = true", "goes with --join"),
            ("notice = 14", "15 seconds"),
        ] {
            let why = of_founders(&format!("node-id = 1\n{more}")).unwrap_err().to_string();
            assert!(why.contains(words), "{why}");
        }
    }
}
