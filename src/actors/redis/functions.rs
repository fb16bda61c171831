//! FUNCTION: one group decides, and all others have a change before its client hears of it.

use super::caller::Caller;
use crate::actors::router::{Mode, Target};
use crate::kv::Reply;
use crate::kv::functions::{FunctionCommand, Policy, Spreading, file_of, no_library};
use crate::net::message::{Ask, Work};

pub(super) async fn run(caller: &Caller, mut command: FunctionCommand) -> Reply {
    if !command.is_change() {
        return ask(caller, command).await;
    }
    // Clients of a Redis Cluster send a change to every master, and expect each to accept it.
    let is_repeated = caller.is_on_cluster_port();
    if let FunctionCommand::Load(_, policy) | FunctionCommand::Restore(_, policy) = &mut command
        && is_repeated
        && *policy == Policy::Append
    {
        *policy = Policy::Repeat;
    }
    let reply = ask(caller, command).await;
    if matches!(&reply, Reply::Error(error) if error.code != "ERR") {
        return reply;
    }
    // Also after a refusal: this may be the second try of a change that had not reached all.
    let mut spreading = Spreading::default();
    while let Some(question) = spreading.question() {
        if let Err(error) = spreading.hear(&ask(caller, question).await) {
            return error.into();
        }
    }
    if is_repeated && reply == no_library().into() { Reply::Ok } else { reply }
}

/// A dump file with all libraries and no keys, for `redis-cli --functions-rdb`.
pub(super) async fn dump_file(caller: &Caller) -> Reply {
    match ask(caller, FunctionCommand::Dump).await {
        Reply::Bulk(dump) => file_of(&dump).map_or_else(Reply::from, Reply::Bulk),
        trouble => trouble,
    }
}

async fn ask(caller: &Caller, command: FunctionCommand) -> Reply {
    let target = Target::Bucket(command.bucket());
    let work = Work::Keys(vec![Ask { command: command.into(), session: None }]);
    let mut settled = caller.router.submit([(target, work)], Mode::Anywhere).await;
    settled.pop().and_then(|one| one.into_replies(1).pop()).unwrap_or(Reply::Nil)
}
