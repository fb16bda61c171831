//! Commands of native clients, each on its own, to the group of its key.
//!
//! These clients number their writes themselves, and say by their own clocks until when a write may
//! be sent again. A group judges that by its own time, which may be hours away from all clocks:
//! they were wrong and have been set right. Who is refused because of it is asked again for as long
//! as was meant.

use crate::actors::rounds::Round;
use crate::actors::router::{Mode, Router, Target};
use crate::kv::{News, Reply, ReplyError, refused_by_time};
use crate::limits;
use crate::net::message::{AdminResponse, Ask, Outcome, Work};
use crate::time::UnixMillis;

/// Up to this feature level, clients see to it themselves that the cluster knows their commands.
const CHECKED_BY_CLIENTS: u32 = 6;

/// Answers with an outcome for each.
pub(super) async fn execute(router: &Router, asks: Vec<Ask>) -> AdminResponse {
    if asks.len() > limits::PIPELINE_COMMANDS_MAX {
        return AdminResponse::Failed("too many commands at once".into());
    }
    let mut units = Vec::with_capacity(asks.len());
    for ask in asks {
        let Some(bucket) = ask.command.bucket() else {
            return AdminResponse::Failed("a command without a key".into());
        };
        // A node that does not know a command would stop at it. And those of a new cluster may hear of its level
        // after the client has.
        if !router.has(&ask.command).await && !ask.command.is_known(CHECKED_BY_CLIENTS) {
            let text = "the cluster does not have this command before `eraftctl upgrade`";
            return AdminResponse::Failed(text.into());
        }
        units.push((Target::Bucket(bucket), Work::Keys(vec![ask])));
    }
    let mut outcomes = submit(router, units.clone()).await;
    let clock = router.clock();
    let (places, again): (Vec<usize>, Vec<_>) = units
        .into_iter()
        .enumerate()
        .filter_map(|(place, (target, work))| {
            Some((place, (target, in_group_time(&outcomes[place], work, clock)?)))
        })
        .unzip();
    if !again.is_empty() {
        for (place, outcome) in places.into_iter().zip(submit(router, again).await) {
            outcomes[place] = outcome;
        }
    }
    AdminResponse::Executed(outcomes)
}

async fn submit(router: &Router, units: Vec<(Target, Work)>) -> Vec<Outcome> {
    let settled = router.submit(units, Mode::Cluster).await;
    let mut news = Vec::new();
    let mut shown = |outcome| match outcome {
        Outcome::Done(replies) => {
            Outcome::Done(replies.into_iter().map(|reply| for_client(reply, &mut news)).collect())
        }
        other => other,
    };
    let outcomes = settled.into_iter().map(|one| shown(one.outcome)).collect();
    Round::send(&router.shared(), news);
    outcomes
}

/// Takes out what a script has published. Clients of all releases take an error for the group's
/// verdict by its first word, so that of a script gets another one.
fn for_client(reply: Reply, news: &mut Vec<News>) -> Reply {
    let is_of_script = matches!(reply, Reply::Published(..));
    match reply.without_news(news) {
        Reply::Error(error) if is_of_script && error.is_verdict() => {
            ReplyError::err(error.to_string()).into()
        }
        reply => reply,
    }
}

/// The work as the group should have been given it, if it was refused because of the group's time
/// alone. What is too old by the nodes' clocks as well stays refused: it may have been carried out,
/// and be forgotten.
fn in_group_time(outcome: &Outcome, mut work: Work, clock: UnixMillis) -> Option<Work> {
    let Outcome::Done(replies) = outcome else { return None };
    let [Reply::Error(error)] = replies.as_slice() else { return None };
    let time = refused_by_time(error)?;
    let Work::Keys(asks) = &mut work else { return None };
    let session = asks.first_mut()?.session.as_mut()?;
    let left = session.expires.0.checked_sub(clock.0)?;
    if left == 0 || left > limits::SESSION_LIFE_MAX_MILLIS {
        return None;
    }
    session.expires = UnixMillis(time.0.saturating_add(left));
    Some(work)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{Command, SessionRef};
    use bytes::Bytes;

    #[test]
    fn what_the_group_finds_too_old_and_the_clocks_do_not_lives_as_long_as_was_meant() {
        let expires = |at| {
            let expires = UnixMillis(at);
            let session = SessionRef { client: 1, sequence: 1, lowest_unanswered: 1, expires };
            let command = Command::GetDel { key: Bytes::from_static(b"k") };
            Work::Keys(vec![Ask { command, session: Some(session) }])
        };
        let refused = |why: &str| Outcome::Done(vec![ReplyError::outcome_unknown(why).into()]);
        let old = refused("the request is too old by the group's time, 7200000ms");
        let clock = UnixMillis(10_000);
        let moved = |outcome: &Outcome, at| in_group_time(outcome, expires(at), clock);
        assert_eq!(moved(&old, 70_000), Some(expires(7_260_000)));
        assert_eq!(moved(&old, 10_000), None, "it is too old by any clock");
        assert_eq!(moved(&old, 9_999_999), None, "its client's clock is wrong");
        assert_eq!(moved(&refused("it was answered before"), 70_000), None);
        assert_eq!(moved(&Outcome::Done(vec![Reply::Ok]), 70_000), None);
    }
}
