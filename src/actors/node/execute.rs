//! Commands of native clients, to the groups of their keys: each write on its own, and the reads
//! for one group together, so that their replies have one bound.
//!
//! These clients number their writes themselves, and say by their own clocks until when a write may
//! be sent again. A group judges that by its own time, which may be hours ahead of all clocks:
//! they were wrong and have been set right. Who is refused because of it is asked again for as long
//! as was meant.

use crate::actors::config;
use crate::actors::redis::standing;
use crate::actors::rounds::Round;
use crate::actors::router::{Mode, Recall, Router, Target};
use crate::kv::{News, Reply, ReplyError, refused_by_time};
use crate::limits;
use crate::net::message::{AdminResponse, Ask, Outcome, Refusal, Work};
use crate::time::UnixMillis;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};

/// A frame, but for the wrapping of all outcomes.
const REPLIES_BYTES_MAX: usize = limits::FRAME_BYTES_MAX - 64 * limits::PIPELINE_COMMANDS_MAX;
/// What is settled waits so long for the rest: less than a client does, which asks again for that alone. So a
/// group that is away does not keep back what the others have done.
const PATIENCE: Duration = Duration::from_millis(1_500);
/// So long a request waits for groups that have lost their majority. Its client has few streams, also for the other
/// groups, and asks again after a pause.
const BRIEF: Duration = Duration::from_millis(20);
/// Within this time the pulses of the other nodes have told their clocks.
const HEARD: Duration = limits::TICK.saturating_mul(limits::ELECTION_TICKS);

/// Answers with an outcome for each. Once the asker is `gone`, its units are recalled.
pub(super) async fn execute(
    router: &Router,
    asks: Vec<Ask>,
    gone: impl Future<Output = ()>,
) -> AdminResponse {
    let recall = Recall::default();
    let mut answer = pin!(answer(router, asks, &recall));
    tokio::select! {
        answer = &mut answer => return answer,
        () = gone => recall.pull(),
    }
    // A script that is answered yet has its messages sent.
    answer.await
}

async fn answer(router: &Router, asks: Vec<Ask>, recall: &Recall) -> AdminResponse {
    if asks.len() > limits::PIPELINE_COMMANDS_MAX {
        return AdminResponse::Failed("too many commands at once".into());
    }
    let mut outcomes = vec![Outcome::Unknown; asks.len()];
    let (mut units, mut places): (Vec<(Target, Work)>, Vec<Vec<usize>>) = Default::default();
    let (mut reading, level) = (BTreeMap::new(), tokio::sync::OnceCell::new());
    for (place, mut ask) in asks.into_iter().enumerate() {
        let Some(bucket) = ask.command.bucket() else {
            return AdminResponse::Failed("a command without a key".into());
        };
        // A node that does not know a command would stop at it. And those of a new cluster may hear of its level
        // after the client has.
        if !router.has(&ask.command).await {
            let text = "the cluster does not have this command before `eraftctl upgrade`";
            let level = level.get_or_init(|| config::level(router)).await;
            if !level.as_ref().is_ok_and(|level| !ask.command.is_known(*level)) {
                // This node may have missed that, and the client asks another.
                return AdminResponse::Failed(text.into());
            }
            outcomes[place] = Outcome::Done(vec![ReplyError::err(text).into()]);
            continue;
        }
        if let Err(error) = ask.command.check_marks() {
            outcomes[place] = Outcome::Done(vec![error.into()]);
            continue;
        }
        // Without the system's chance there would be no connection.
        ask.command.draw(&mut || getrandom::u64().unwrap_or_default());
        let group = router.group_of(bucket).filter(|_| !ask.command.is_write());
        let unit = group.map_or(units.len(), |group| *reading.entry(group).or_insert(units.len()));
        if let Some((_, Work::Keys(reads))) = units.get_mut(unit) {
            reads.push(ask);
            places[unit].push(place);
        } else {
            units.push((Target::Bucket(bucket), Work::Keys(vec![ask])));
            places.push(vec![place]);
        }
    }
    for (outcome, places) in carry_out(router, units, recall).await.into_iter().zip(places) {
        for (outcome, place) in apart(outcome, places.len()).into_iter().zip(places) {
            outcomes[place] = outcome;
        }
    }
    fit(&mut outcomes);
    AdminResponse::Executed(outcomes)
}

async fn carry_out(router: &Router, units: Vec<(Target, Work)>, recall: &Recall) -> Vec<Outcome> {
    let mut outcomes = submit(router, units.clone(), recall).await;
    let cured = |clock: &dyn Fn(Target) -> UnixMillis| -> (Vec<usize>, Vec<_>) {
        let all = units.iter().zip(&outcomes).enumerate();
        all.filter_map(|(place, ((target, work), outcome))| {
            Some((place, (*target, in_group_time(outcome, work, || clock(*target))?)))
        })
        .unzip()
    };
    let began = Instant::now();
    let (places, again) = loop {
        let by_group = cured(&|target| router.clock_of(target));
        // If this node's clock is right and that of most is not, they may just have been set, and not have said so yet.
        let may_come = || !cured(&|_| router.shared().wall()).0.is_empty();
        if !by_group.0.is_empty() || !may_come() || began.elapsed() >= HEARD {
            break by_group;
        }
        tokio::time::sleep(limits::TICK).await;
    };
    if !again.is_empty() {
        for (place, outcome) in places.into_iter().zip(submit(router, again, recall).await) {
            outcomes[place] = outcome;
        }
    }
    outcomes
}

/// The outcome of each of a unit's commands. A read that found no room behind others is sent again, and so is
/// a write of which this node has a second copy on its way: clients take an error for the last word.
fn apart(outcome: Outcome, commands: usize) -> Vec<Outcome> {
    let Outcome::Done(replies) = outcome else { return vec![outcome; commands] };
    let own = |(place, reply): (usize, Reply)| {
        if place > 0 && reply.is_too_large() {
            Outcome::NotDone(Refusal::Busy)
        } else if matches!(&reply, Reply::Error(error) if error.is_doubted()) {
            Outcome::Unknown
        } else {
            Outcome::Done(vec![reply])
        }
    };
    replies.into_iter().enumerate().map(own).collect()
}

/// Leaves out replies for which the answer's one frame has no room. Their clients ask again; those
/// of writes are kept by their sessions.
fn fit(outcomes: &mut [Outcome]) {
    let mut room = REPLIES_BYTES_MAX;
    for outcome in outcomes {
        let Outcome::Done(replies) = outcome else { continue };
        match room.checked_sub(replies.iter().map(Reply::bytes).sum()) {
            Some(left) => room = left,
            None => *outcome = Outcome::Unknown,
        }
    }
}

async fn submit(router: &Router, units: Vec<(Target, Work)>, recall: &Recall) -> Vec<Outcome> {
    let targets = Vec::from_iter(units.iter().map(|(target, _)| *target));
    let are_lost = || targets.iter().all(|target| is_lost(router, *target));
    let mut ticket = router.submit(units, Mode::Anywhere);
    ticket.heed(recall.clone());
    let settled = loop {
        let all =
            tokio::time::timeout(if are_lost() { BRIEF } else { PATIENCE }, &mut ticket).await;
        if let Some(settled) = all.ok().or_else(|| ticket.so_far(is_final)) {
            break settled;
        }
        if are_lost() {
            recall.pull();
            return vec![Outcome::Unknown; targets.len()];
        }
    };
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

/// A group that is only slow is waited for: more copies would make it slower.
fn is_lost(router: &Router, target: Target) -> bool {
    let group = router.silent_group(target);
    group.is_some_and(|group| !standing::reaches_somehow(&router.shared(), group))
}

/// Whether the client will not send it again.
fn is_final(outcome: &Outcome) -> bool {
    let Outcome::Done(replies) = outcome else { return false };
    !matches!(replies.first(), Some(Reply::Error(error)) if error.code == "TRYAGAIN" || error.is_doubted())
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
/// alone. What is too old by the clocks of its nodes as well stays refused: it may have been carried out,
/// and be forgotten. So does what a group refuses that is behind: it is about to catch up, and would forget it then.
fn in_group_time(
    outcome: &Outcome,
    work: &Work,
    clock: impl FnOnce() -> UnixMillis,
) -> Option<Work> {
    let Outcome::Done(replies) = outcome else { return None };
    let [Reply::Error(error)] = replies.as_slice() else { return None };
    let (time, clock) = (refused_by_time(error)?, clock());
    let mut work = (time > clock).then(|| work.clone())?;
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
    fn replies_that_find_no_room_are_asked_for_again() {
        let too_large = || Reply::from(ReplyError::reply_too_large());
        let told = apart(Outcome::Done(vec![too_large(), too_large()]), 2);
        assert_eq!(told, [Outcome::Done(vec![too_large()]), Outcome::NotDone(Refusal::Busy)]);
        let half = Outcome::Done(vec![Reply::Bulk(vec![0; limits::FRAME_BYTES_MAX / 2].into())]);
        let mut outcomes = [half.clone(), half.clone(), Outcome::Done(vec![Reply::Ok])];
        fit(&mut outcomes);
        assert!(outcomes == [half, Outcome::Unknown, Outcome::Done(vec![Reply::Ok])]);
    }

    #[test]
    fn a_write_that_was_refused_while_a_copy_was_on_its_way_is_asked_for_again() {
        let answered = |error: ReplyError| Outcome::Done(vec![error.into()]);
        let doubted = answered(ReplyError::not_done("too many client sessions").doubted());
        assert!(!is_final(&doubted));
        assert_eq!(apart(doubted, 1), [Outcome::Unknown]);
        let forgotten = answered(ReplyError::outcome_unknown("the request is too old"));
        assert_eq!(apart(forgotten.clone(), 1), [forgotten]);
    }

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
        let moved = |outcome: &Outcome, at| in_group_time(outcome, &expires(at), || clock);
        assert_eq!(moved(&old, 70_000), Some(expires(7_260_000)));
        assert_eq!(moved(&old, 10_000), None, "it is too old by any clock");
        assert_eq!(moved(&old, 9_999_999), None, "its client's clock is wrong");
        let behind = refused("the request expires too late by the group's time, 5ms");
        assert_eq!(moved(&behind, 70_000), None);
        assert_eq!(moved(&refused("it was answered before"), 70_000), None);
        assert_eq!(moved(&Outcome::Done(vec![Reply::Ok]), 70_000), None);
    }
}
