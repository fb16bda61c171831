//! FUNCTION: one group decides, and all others have a change before its client hears of it. What a node
//! leaves half done is ended by `catch_up`, one of the chores.

use super::caller::Caller;
use crate::actors::beat;
use crate::actors::liveness::PeerState;
use crate::actors::router::{Mode, Router, Target};
use crate::kv::functions::{FunctionCommand, HOME, Policy, Spreading, file_of, no_library};
use crate::kv::{Reply, ReplyError};
use crate::net::message::{Ask, Work};
use crate::shard::{SETTINGS_LEVEL, Table};
use std::time::Duration;

/// Between two looks whether a change may have been left half done.
const LOOK: Duration = Duration::from_secs(1);

pub(super) async fn run(caller: &Caller, mut command: FunctionCommand) -> Reply {
    if !command.is_change() {
        return ask(&caller.router, command).await;
    }
    // Clients of a Redis Cluster send a change to every master, and expect each to accept it.
    let is_repeated = caller.is_on_cluster_port();
    if let FunctionCommand::Load(_, policy) | FunctionCommand::Restore(_, policy) = &mut command
        && is_repeated
        && *policy == Policy::Append
    {
        *policy = Policy::Repeat;
    }
    let reply = ask(&caller.router, command).await;
    if matches!(&reply, Reply::Error(error) if error.code != "ERR") {
        return reply;
    }
    // Also after a refusal: this may be the second try of a change that had not reached all.
    if let Err(error) = spread(&caller.router, &mut Spreading::default()).await {
        return error.into();
    }
    if is_repeated && reply == no_library().into() { Reply::Ok } else { reply }
}

/// A group that is not reached keeps them from no other.
async fn spread(router: &Router, spreading: &mut Spreading) -> Result<(), ReplyError> {
    let (mut unreached, mut outcome) = (Vec::new(), Ok(()));
    while let Some(question) =
        spreading.question_among(|it| !unreached.contains(&router.group_of(it)))
    {
        let (bucket, is_first) = (question.bucket(), question == FunctionCommand::Fetch);
        match spreading.hear(&ask(router, question).await) {
            Ok(()) => {}
            Err(error) if is_first => return Err(error),
            Err(error) => {
                unreached.push(router.group_of(bucket));
                outcome = Err(error);
            }
        }
    }
    outcome
}

/// Ends what nodes have left half done. Who leads the deciding group spreads its libraries anew when it has come to
/// lead, and whenever a node has gone or started, or a group was recovered. Runs for as long as the node does.
pub(super) async fn catch_up(router: &Router) {
    let (mut seen, mut spreading, mut looks) = (None, Spreading::default(), beat::every(LOOK));
    let mut recoveries = 0;
    loop {
        looks.tick().await;
        if !router.leads(HOME) || router.level() < SETTINGS_LEVEL {
            seen = None;
            continue;
        }
        let health = router.shared().health();
        let living = health.peers.values().filter(|peer| peer.state == PeerState::Well);
        let boots = Some(Vec::from_iter(living.map(|peer| peer.boot)));
        if boots != seen {
            seen = boots;
            spreading.renew();
        }
        let eras = |table: &Table| table.groups.values().map(|info| info.era().number).sum();
        let now = router.routing().map_or(0, |routing| eras(routing.table()));
        if std::mem::replace(&mut recoveries, now) != now {
            // That one may have lost what had reached all.
            spreading = Spreading::default();
        }
        // All libraries go into the log of each group.
        let has_room = health.have_all_room();
        let has_others = || router.routing().is_some_and(|it| it.table().needed_groups().len() > 1);
        if has_room && spreading.question().is_some() && has_others() {
            // After a failure it goes on at the next look.
            let _ = spread(router, &mut spreading).await;
        }
    }
}

/// A dump file with all libraries and no keys, for `redis-cli --functions-rdb`.
pub(super) async fn dump_file(caller: &Caller) -> Reply {
    match ask(&caller.router, FunctionCommand::Dump).await {
        Reply::Bulk(dump) => file_of(&dump).map_or_else(Reply::from, Reply::Bulk),
        trouble => trouble,
    }
}

async fn ask(router: &Router, command: FunctionCommand) -> Reply {
    let target = Target::Bucket(command.bucket());
    let work = Work::Keys(vec![Ask { command: command.into(), session: None }]);
    let mut settled = router.submit([(target, work)], Mode::Anywhere).await;
    settled.pop().and_then(|one| one.into_replies(1).pop()).unwrap_or(Reply::Nil)
}
