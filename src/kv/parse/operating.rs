//! The commands of those who run the cluster and watch it.

use super::arguments::{Answer, integer, is, shown, timeout};
use super::parsed::{
    AclCommand, ConnectionCommand, LatencyCommand, Parsed, Resolved, SentinelCommand,
    ServerCommand, SlowLogCommand,
};
use crate::kv::spec::{Found, Name, category, help};
use crate::kv::{REDIS_VERSION, Reply, ReplyError, number};
use bytes::Bytes;

/// Entries of a log that are told, unless a number is given.
const ENTRIES_TOLD: usize = 10;
/// The longest password that ACL GENPASS makes, bits.
const PASSWORD_BITS_MAX: usize = 4096;

pub(super) fn parse(found: Resolved, arguments: &[Bytes]) -> Answer<Parsed> {
    let name = found.subcommand.map_or("", |subcommand| subcommand.name);
    let rest = &arguments[arguments.len().min(2)..];
    let answer = |reply| Ok(Parsed::Answer(reply));
    let command = match (found.command.id, name) {
        (_, "help") => return answer(help(found.command)),
        (Name::Acl, "cat") if rest.len() < 2 => return answer(categories(rest.first())?),
        (Name::Acl, "save") => return answer(Reply::Ok),
        (Name::Module, _) => return answer(Reply::Array(Vec::new())),
        (Name::Lolwut, _) => {
            return answer(Reply::Verbatim(format!("Redis ver. {REDIS_VERSION}\n")));
        }
        (Name::Monitor, _) => return Ok(Parsed::Connection(ConnectionCommand::Monitor)),
        (Name::ReplConf, _) => return replconf(&arguments[1..]),
        (Name::Sync, _) => return Ok(Parsed::Connection(ConnectionCommand::Sync)),
        (Name::Acl, _) => acl(name, rest)?.map(ServerCommand::Acl),
        (Name::SlowLog, _) => slowlog(name, rest)?.map(ServerCommand::SlowLog),
        (Name::Latency, _) => latency(name, rest).map(ServerCommand::Latency),
        (Name::Sentinel, _) => sentinel(name, rest).map(ServerCommand::Sentinel),
        (Name::Role, _) => Some(ServerCommand::Role),
        (Name::LastSave, _) => Some(ServerCommand::LastSave),
        _ => Some(wait_aof(arguments)?),
    };
    command.map(Parsed::Server).ok_or_else(|| {
        let (name, container) = (shown(&arguments[1]), found.command.name.to_ascii_uppercase());
        ReplyError::err(format!(
            "unknown subcommand or wrong number of arguments for '{name}'. Try {container} HELP."
        ))
    })
}

fn categories(name: Option<&Bytes>) -> Answer<Reply> {
    let Some(name) = name else {
        return Ok(Reply::Array(category::NAMES.map(|(_, name)| Reply::text(name)).into()));
    };
    let wanted = category::by_name(name);
    if wanted == 0 {
        return Err(ReplyError::err(format!("Unknown category '{:.128}'", shown(name))));
    }
    let all = Found::with_subcommands().filter(|found| found.spec().all_categories() & wanted != 0);
    Ok(Reply::Array(all.map(|found| Reply::text(found.full_name())).collect()))
}

fn acl(name: &str, rest: &[Bytes]) -> Answer<Option<AclCommand>> {
    Ok(Some(match (name, rest) {
        ("setuser", [name, rules @ ..]) => {
            AclCommand::SetUser { name: name.clone(), rules: rules.to_vec() }
        }
        ("dryrun", [name, words @ ..]) => {
            AclCommand::DryRun { name: name.clone(), words: words.to_vec() }
        }
        ("deluser", names) => AclCommand::DelUser(names.to_vec()),
        ("getuser", [name]) => AclCommand::GetUser(name.clone()),
        ("list", _) => AclCommand::List,
        ("users", _) => AclCommand::Users,
        ("whoami", _) => AclCommand::WhoAmI,
        ("genpass", []) => AclCommand::GenPass { digits: 64 },
        ("genpass", [bits]) => match usize::try_from(integer(bits)?) {
            Ok(bits @ 1..=PASSWORD_BITS_MAX) => AclCommand::GenPass { digits: bits.div_ceil(4) },
            _ => {
                return Err(ReplyError::err(format!(
                    "ACL GENPASS argument must be the number of bits for the output password, a positive \
                 number up to {PASSWORD_BITS_MAX}"
                )));
            }
        },
        ("log", []) => AclCommand::Log { count: ENTRIES_TOLD },
        ("log", [word]) if is(word, "RESET") => AclCommand::LogReset,
        ("log", [count]) => AclCommand::Log { count: integer(count)?.try_into().unwrap_or(0) },
        _ => return Ok(None),
    }))
}

fn slowlog(name: &str, rest: &[Bytes]) -> Answer<Option<SlowLogCommand>> {
    Ok(Some(match (name, rest) {
        ("get", []) => SlowLogCommand::Get { count: ENTRIES_TOLD },
        ("get", [count]) => match number::integer(count) {
            Some(count @ -1..) => {
                SlowLogCommand::Get { count: count.try_into().unwrap_or(usize::MAX) }
            }
            _ => return Err(ReplyError::err("count should be greater than or equal to -1")),
        },
        ("len", _) => SlowLogCommand::Len,
        ("reset", _) => SlowLogCommand::Reset,
        _ => return Ok(None),
    }))
}

fn latency(name: &str, rest: &[Bytes]) -> Option<LatencyCommand> {
    Some(match (name, rest) {
        ("doctor", _) => LatencyCommand::Doctor,
        ("graph", [event]) => LatencyCommand::Graph(event.clone()),
        ("histogram", names) => LatencyCommand::Histogram(names.to_vec()),
        ("history", [event]) => LatencyCommand::History(event.clone()),
        ("latest", _) => LatencyCommand::Latest,
        ("reset", events) => LatencyCommand::Reset(events.to_vec()),
        _ => return None,
    })
}

fn sentinel(name: &str, rest: &[Bytes]) -> Option<SentinelCommand> {
    let master = rest.first().cloned();
    Some(match name {
        "ckquorum" => SentinelCommand::CkQuorum(master?),
        "get-master-addr-by-name" => SentinelCommand::GetMasterAddr(master?),
        "master" => SentinelCommand::Master(master?),
        "masters" => SentinelCommand::Masters,
        "myid" => SentinelCommand::MyId,
        "replicas" | "slaves" => SentinelCommand::Replicas(master?),
        "sentinels" => SentinelCommand::Sentinels(master?),
        _ => return None,
    })
}

fn wait_aof(arguments: &[Bytes]) -> Answer<ServerCommand> {
    let [_, local, replicas, millis] = arguments else { return Err(ReplyError::arity("waitaof")) };
    if !matches!(integer(local)?, 0 | 1) {
        return Err(ReplyError::err("value is out of range, value must between 0 and 1"));
    }
    if integer(replicas)? < 0 {
        return Err(ReplyError::err("value is out of range, must be positive"));
    }
    timeout(millis).map(|_| ServerCommand::WaitAof)
}

/// The options that `redis-cli` sends before SYNC.
fn replconf(options: &[Bytes]) -> Answer<Parsed> {
    let mut parsed = Parsed::Answer(Reply::Ok);
    for option in options.chunks(2) {
        let [name, value] = option else { return Err(ReplyError::syntax()) };
        if is(name, "RDB-FILTER-ONLY") && is(value, "FUNCTIONS") {
            parsed = Parsed::Connection(ConnectionCommand::OnlyFunctions);
        } else if !["CAPA", "RDB-ONLY", "RDB-FILTER-ONLY"].iter().any(|known| is(name, known)) {
            return Err(ReplyError::err(format!("Unrecognized REPLCONF option: {}", shown(name))));
        }
    }
    Ok(parsed)
}
