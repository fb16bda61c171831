//! ACL: users are read here, and changed in the config group.

use super::caller::Caller;
use super::settings::{self, Plan};
use crate::actors::policy::Policy;
use crate::kv::acl::{DEFAULT_USER, Denial, User};
use crate::kv::parse::{AclCommand, resolve};
use crate::kv::spec::lookup;
use crate::kv::{Reply, ReplyError};
use bytes::Bytes;
use std::collections::BTreeSet;

pub(super) async fn run(caller: &Caller, command: AclCommand) -> Result<Reply, ReplyError> {
    let (login, denials) = (&caller.login, &caller.port.registry.denials);
    let names = login.policy.users.keys();
    Ok(match command {
        AclCommand::SetUser { name, rules } => {
            settings::change(caller, |policy| set_user(caller, policy, &name, &rules)).await?;
            Reply::Ok
        }
        AclCommand::DelUser(names) => {
            let count = settings::change(caller, |policy| delete_users(policy, &names)).await?;
            Reply::Integer(i64::try_from(count).unwrap_or(i64::MAX))
        }
        AclCommand::GetUser(name) => login.user(&name).map_or(Reply::Nil, |user| user.described()),
        AclCommand::List => {
            let users = names.filter_map(|name| login.user(name.as_bytes()));
            Reply::Array(users.map(|user| Reply::text(user.line())).collect())
        }
        AclCommand::Users => Reply::Array(names.map(Reply::text).collect()),
        AclCommand::WhoAmI => Reply::text(login.name()),
        AclCommand::DryRun { name, words } => {
            dry_run(&login.user(&name).ok_or_else(|| not_found("User", &name))?, &words)?
        }
        AclCommand::GenPass { digits } => {
            let mut random = vec![0; digits];
            getrandom::fill(&mut random).map_err(ReplyError::not_done)?;
            Reply::Bulk(
                random.iter().map(|byte| b"0123456789abcdef"[usize::from(byte % 16)]).collect(),
            )
        }
        AclCommand::Log { count } => {
            denials.told(count, caller.router.shared().wall(), login.limits())
        }
        AclCommand::LogReset => {
            denials.reset();
            Reply::Ok
        }
    })
}

fn set_user(
    caller: &Caller,
    policy: &Policy,
    name: &[u8],
    rules: &[Bytes],
) -> Result<Plan, ReplyError> {
    let known = policy.user(name, caller.port.settings.password.as_deref());
    let channels = policy.tuning.opens_channels.then_some(Bytes::from_static(b"allchannels"));
    let mut all = Vec::from_iter(channels.clone().filter(|_| known.is_none()));
    for rule in rules {
        all.push(match (&channels, rule.strip_prefix(b"(")) {
            (Some(_), Some(selector)) => [b"(allchannels ", selector].concat().into(),
            _ => rule.clone(),
        });
        all.extend(channels.clone().filter(|_| rule.eq_ignore_ascii_case(b"reset")));
    }
    let user = known.map_or_else(|| User::new(name), Ok)?.after(&all)?;
    let name = user.rights().user().to_owned();
    Ok(Plan {
        summary: format!("ACL SETUSER {name}"),
        values: vec![Policy::setting(&name, Some(user))],
    })
}

fn delete_users(policy: &Policy, names: &[Bytes]) -> Result<Plan, ReplyError> {
    let names: BTreeSet<_> =
        names.iter().filter_map(|name| std::str::from_utf8(name).ok()).collect();
    if names.contains(DEFAULT_USER) {
        return Err(ReplyError::err("The 'default' user cannot be removed"));
    }
    let known: Vec<_> = names.into_iter().filter(|name| policy.users.contains_key(*name)).collect();
    let values = known.iter().map(|name| Policy::setting(name, None)).collect();
    Ok(Plan { summary: format!("ACL DELUSER {}", known.join(" ")), values })
}

fn dry_run(user: &User, words: &[Bytes]) -> Result<Reply, ReplyError> {
    if let Some(name) = words.first().filter(|name| lookup(name).is_none()) {
        return Err(not_found("Command", name));
    }
    let found = resolve(words)?;
    Ok(match user.rights().check(found, words) {
        Ok(()) => Reply::Ok,
        // As in Redis: it fails whoever sends it.
        Err(Denial::Key(..)) if found.spec().counts_too_many(words) => Reply::Ok,
        Err(denial) => Reply::text(denial.explained(user.rights().user())),
    })
}

fn not_found(what: &str, name: &[u8]) -> ReplyError {
    ReplyError::err(format!("{what} '{}' not found", String::from_utf8_lossy(name)))
}
