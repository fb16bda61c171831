//! CONFIG GET and SET, and the way of any change of users or settings to all nodes.

use super::caller::Caller;
use super::{audit, fixed};
use crate::actors::config;
use crate::actors::policy::Policy;
use crate::actors::rounds::{Round, await_peers};
use crate::kv::acl::{DEFAULT_USER, User};
use crate::kv::tuning::{self, VALUE_LIMIT};
use crate::kv::{Reply, ReplyError, VALUE_LIMIT_LEVEL, glob};
use crate::limits::REQUEST_TIMEOUT;
use crate::net::message::PortMessage;
use crate::shard::{
    ConfigCommand, ConfigQuery, ConfigRefusal, ConfigReply, ConfigRequest, SETTINGS_LEVEL,
    SettingsChange, Table,
};
use bytes::Bytes;
use std::time::Instant;

/// Stands for the passwords of the default user.
const REQUIREPASS: &str = "requirepass";
const NOT_YET: &str = "the cluster cannot do this yet: when all nodes run this release, `eraftctl upgrade` \
                       lets it use what is new";

/// What is to change.
pub(super) struct Plan {
    /// For the history and the audit log.
    pub(super) summary: String,
    pub(super) values: Vec<(String, Option<Bytes>)>,
}

/// Refuses what not all nodes know yet.
pub(super) async fn check_level(caller: &Caller) -> Result<(), ReplyError> {
    caller.router.grow(|level| level >= SETTINGS_LEVEL).await;
    if caller.router.level() >= SETTINGS_LEVEL {
        return Ok(());
    }
    Err(ReplyError::err(NOT_YET))
}

/// Makes a change that is worked out from the newest users and settings, and waits until it is in force at all nodes
/// that can be reached. Answers how many values it names.
pub(super) async fn change(
    caller: &Caller,
    plan: impl Fn(&Policy) -> Result<Plan, ReplyError>,
) -> Result<usize, ReplyError> {
    check_level(caller).await?;
    // Asked before the lock: while the config group is away, changes would time out one after the other.
    newest(caller).await.map_err(ReplyError::not_done)?;
    // Changes of one node take turns, or all but one would be planned in vain.
    let _turn = caller.port.registry.changing.lock().await;
    let began = Instant::now();
    while began.elapsed() < REQUEST_TIMEOUT {
        let before =
            newest(caller).await.map_err(ReplyError::not_done)?.settings.unwrap_or_default();
        let Plan { summary, values } = plan(&Policy::of(&before))?;
        let count = values.len();
        let change = SettingsChange {
            planned_on: Some(before.changed),
            summary: format!("{summary:.512}"),
            values,
        };
        let request =
            ConfigRequest { by: caller.author(), command: ConfigCommand::Configure(change) };
        match config::change(&caller.router, &request).await {
            Ok(ConfigReply::Refused(ConfigRefusal::Stale { .. })) => {}
            Ok(ConfigReply::Refused(refusal)) => return Err(ReplyError::err(refusal.to_string())),
            Ok(_) => {
                audit::record(caller, &summary);
                return spread(caller).await.map(|()| count).map_err(ReplyError::outcome_unknown);
            }
            Err(trouble) => {
                audit::record(caller, &format!("{summary} (outcome unknown)"));
                return Err(ReplyError::outcome_unknown(trouble));
            }
        }
    }
    Err(ReplyError::not_done("others keep changing users or settings"))
}

async fn newest(caller: &Caller) -> Result<Table, String> {
    config::table(&caller.router, &ConfigQuery::WithSettings).await
}

/// The pollers would bring it too, some tenths of a second later.
async fn spread(caller: &Caller) -> Result<(), String> {
    let (shared, table) = (caller.router.shared(), newest(caller).await?);
    shared.policies.adopt(&table);
    await_peers(&shared).await;
    Round::among_ports(&shared, PortMessage::Settings(table.encode_with_settings().into()))
        .finish()
        .await;
    Ok(())
}

/// The settings that CONFIG SET takes only as they are.
fn immutable(caller: &Caller) -> Vec<(&'static str, String)> {
    let (is_cluster, given) = (caller.is_on_cluster_port(), &caller.port.settings);
    let port = |with_tls| if given.tls.is_some() == with_tls { given.address.port() } else { 0 };
    let socket = given.socket.as_ref();
    let mut all = vec![
        ("bind", given.address.ip().to_string()),
        ("cluster-enabled", if is_cluster { "yes" } else { "no" }.into()),
        ("databases", if is_cluster { "1" } else { "16" }.into()),
        ("maxclients", caller.port.registry.connections_max.to_string()),
        ("port", port(false).to_string()),
        ("tls-port", port(true).to_string()),
        ("unixsocket", socket.map_or_else(String::new, |it| it.path.display().to_string())),
        ("unixsocketperm", format!("{:o}", socket.map_or(0, |it| it.mode))),
    ];
    all.extend(
        fixed::SETTINGS.iter().chain(fixed::HIDDEN).map(|(name, value)| (*name, (*value).into())),
    );
    all
}

/// CONFIG GET.
pub(super) fn get(caller: &Caller, asked: &[Bytes]) -> Reply {
    let all = caller.login.policy.tuning.shown().into_iter().chain(immutable(caller));
    Reply::Map(
        all.filter_map(|(name, value)| Some((asked_as(asked, name)?, Reply::text(value))))
            .collect(),
    )
}

/// The name of a setting in the answer of CONFIG GET: as it was asked for; `None` if it was not.
fn asked_as(asked: &[Bytes], name: &str) -> Option<Reply> {
    let literal = asked.iter().find(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    let is_hidden = fixed::HIDDEN.iter().any(|(hidden, _)| *hidden == name);
    let fits =
        |word: &Bytes| !is_hidden && glob::matches(&word.to_ascii_lowercase(), name.as_bytes());
    literal
        .map(|word| Reply::Bulk(word.clone()))
        .or_else(|| asked.iter().any(fits).then(|| Reply::text(name)))
}

/// CONFIG SET: all of it or nothing.
pub(super) async fn set(caller: &Caller, pairs: &[(Bytes, Bytes)]) -> Result<Reply, ReplyError> {
    if pairs.iter().any(|(name, _)| name.eq_ignore_ascii_case(VALUE_LIMIT.as_bytes())) {
        caller.router.grow(|level| level >= VALUE_LIMIT_LEVEL).await;
    }
    let plan = plan_set(caller, &caller.login.policy, pairs)?;
    // Below the level nothing was ever set, and what is as wanted needs no change.
    let is_as_wanted = |(name, value): &(String, Option<Bytes>)| {
        let shown = caller.login.policy.tuning.shown();
        shown.iter().any(|(known, now)| known == name && value.as_deref() == Some(now.as_bytes()))
    };
    if !plan.values.iter().all(|one| caller.router.level() < SETTINGS_LEVEL && is_as_wanted(one)) {
        change(caller, |policy| plan_set(caller, policy, pairs)).await?;
    }
    Ok(Reply::Ok)
}

fn plan_set(
    caller: &Caller,
    policy: &Policy,
    pairs: &[(Bytes, Bytes)],
) -> Result<Plan, ReplyError> {
    let (mut tuning, immutable) = (policy.tuning.clone(), immutable(caller));
    let (mut names, mut values) = (Vec::new(), Vec::new());
    for (given, value) in pairs {
        let given = String::from_utf8_lossy(given);
        let name = given.to_ascii_lowercase();
        let failed = |why: &str| {
            ReplyError::err(format!(
                "CONFIG SET failed (possibly related to argument '{given}') - {why}"
            ))
        };
        let is_same = |(other, _): &&(Bytes, Bytes)| other.eq_ignore_ascii_case(name.as_bytes());
        match immutable.iter().find(|(known, _)| *known == name) {
            _ if pairs.iter().filter(is_same).count() > 1 => {
                return Err(failed("duplicate parameter"));
            }
            _ if name == REQUIREPASS => values.push(default_user(policy, value)?),
            Some((_, now)) if means(value, now) => {}
            // Older programs do not know it as a setting.
            _ if name == VALUE_LIMIT && caller.router.level() < VALUE_LIMIT_LEVEL => {
                if *value != caller.router.value_bytes_max().to_string() {
                    return Err(failed(NOT_YET));
                }
            }
            None if !tuning.shown().iter().any(|(known, _)| *known == name) => {
                let text =
                    format!("Unknown option or number of arguments for CONFIG SET - '{given}'");
                return Err(ReplyError::err(text));
            }
            _ => {
                tuning.set(&name, value).map_err(|why| failed(&why))?;
                values.push((name.clone(), Some(value.clone())));
            }
        }
        names.push(name);
    }
    Ok(Plan { summary: format!("CONFIG SET {}", names.join(" ")), values })
}

/// Whether a value is another way to write that of a setting.
fn means(value: &[u8], now: &str) -> bool {
    let size = str::from_utf8(value).ok().and_then(|text| tuning::bytes(text).ok());
    now.as_bytes().eq_ignore_ascii_case(value) || size.is_some_and(|size| now.parse() == Ok(size))
}

/// The default user with this password alone; with an empty one, open to all.
fn default_user(policy: &Policy, password: &[u8]) -> Result<(String, Option<Bytes>), ReplyError> {
    let rule = if password.is_empty() { "nopass".into() } else { [b">", password].concat().into() };
    let user = policy.users.get(DEFAULT_USER).cloned().unwrap_or_else(User::first);
    Ok(Policy::setting(DEFAULT_USER, Some(user.after(&["resetpass".into(), rule])?)))
}
