//! This router as a client of the groups: the sessions under which it forwards writes, and the
//! reads that stand before them in a unit.
//!
//! One for each group, under a client id of its own. A group forgets a session's replies up to the
//! lowest unanswered request; with one session for all, a group that does not answer would keep the
//! others from forgetting anything.
//!
//! A group judges how old a request is by its own time, which may be hours away from the nodes'
//! clocks: these were wrong and have been set right. Who is refused because of it is told that
//! time, and goes by it from then on.

use crate::chance::mixed;
use crate::ids::GroupId;
use crate::kv::{Reply, SessionRef, refused_by_time};
use crate::net::message::{Ask, Work};
use crate::time::{MonoMillis, UnixMillis};
use std::collections::{BTreeMap, BTreeSet};

/// How long a forwarded write may be retried and is remembered by its group, milliseconds of
/// replicated time. Well above the router's own deadline, clocks that differ included.
pub(super) const REMEMBERED_MILLIS: u64 = 60_000;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Sessions {
    base: u64,
    groups: BTreeMap<GroupId, Session>,
}

#[derive(Debug)]
struct Session {
    client: u64,
    next: u64,
    unanswered: BTreeSet<u64>,
    /// The group's time, and when it was told.
    told: Option<(UnixMillis, MonoMillis)>,
}

impl Sessions {
    /// Sessions whose client ids are made of this number, fresh and random for each router.
    pub(super) fn new(base: u64) -> Self {
        Self { base, groups: BTreeMap::new() }
    }

    /// Numbers what must not be carried out twice of a unit that is about to be forwarded to this
    /// group. What carries a session already (a native client's own) keeps it.
    pub(super) fn number(&mut self, group: GroupId, work: &mut Work, now: UnixMillis) {
        let Work::Keys(asks) = work else { return };
        let client = client_of(self.base, group);
        let session = self.groups.entry(group).or_insert_with(|| Session {
            client,
            next: 1,
            unanswered: BTreeSet::new(),
            told: None,
        });
        let overtaken = overtaken(asks);
        for (place, ask) in asks.iter_mut().enumerate() {
            if ask.session.is_some() || !(ask.command.is_write() || overtaken.contains(&place)) {
                continue;
            }
            let sequence = session.next;
            session.next += 1;
            session.unanswered.insert(sequence);
            ask.session = Some(SessionRef {
                client,
                sequence,
                lowest_unanswered: session.unanswered.first().copied().unwrap_or(sequence),
                expires: UnixMillis(now.0.saturating_add(REMEMBERED_MILLIS)),
            });
        }
    }

    /// The time by which a group judges its requests: its own if that was told, else the nodes'
    /// clock.
    pub(super) fn time(&self, group: GroupId, clock: UnixMillis, now: MonoMillis) -> UnixMillis {
        let told = self.groups.get(&group).and_then(|session| session.told);
        told.map_or(clock, |(time, at)| UnixMillis(time.0.saturating_add(now.since(at))))
    }

    /// Whether no write of a unit that was numbered for this group was carried out, because of our
    /// session there, of the group's time, or of where the bucket is. Learns that time.
    pub(super) fn refused(
        &mut self,
        group: GroupId,
        work: &Work,
        replies: &[Reply],
        now: MonoMillis,
    ) -> bool {
        let Work::Keys(asks) = work else { return false };
        let client = client_of(self.base, group);
        let mut writes = asks.iter().zip(replies).filter(|(ask, _)| ask.command.is_write());
        let mut told = None;
        let all = writes.all(|(ask, reply)| {
            let Reply::Error(error) = reply else { return false };
            let time = refused_by_time(error);
            told = told.or(time);
            let ours = ask.session.is_some_and(|session| session.client == client);
            ours && (time.is_some() || error.code == "TRYAGAIN")
        });
        if let (Some(time), Some(session)) = (told, self.groups.get_mut(&group)) {
            session.told = Some((time, now));
        }
        all && asks.len() == replies.len()
    }

    /// Takes the numbers back from a unit that was numbered for this group and was not carried out under
    /// them, nor ever can be. It may be numbered anew.
    pub(super) fn withdraw(&mut self, group: GroupId, work: &mut Work) {
        self.settle(group, work);
        let client = client_of(self.base, group);
        let Work::Keys(asks) = work else { return };
        for ask in asks {
            ask.session = ask.session.filter(|session| session.client != client);
        }
    }

    /// Whether none of these has a number but those that it was given here, for this group if any.
    pub(super) fn has_numbered(&self, group: Option<GroupId>, asks: &[Ask]) -> bool {
        let own = group.map(|group| client_of(self.base, group));
        asks.iter().filter_map(|ask| ask.session).all(|session| Some(session.client) == own)
    }

    /// The unit, numbered for this group, will not be sent again.
    pub(super) fn settle(&mut self, group: GroupId, work: &Work) {
        let (Work::Keys(asks), Some(session)) = (work, self.groups.get_mut(&group)) else { return };
        for request in asks.iter().filter_map(|ask| ask.session) {
            if request.client == session.client {
                session.unanswered.remove(&request.sequence);
            }
        }
    }
}

/// The places of reads with a write to one of their buckets behind them. Carried out again when the
/// unit is sent again, they would see it.
fn overtaken(asks: &[Ask]) -> BTreeSet<usize> {
    let first_read = asks.iter().position(|ask| !ask.command.is_write()).unwrap_or(asks.len());
    let (mut written, mut reads) = (BTreeSet::new(), BTreeSet::new());
    for (place, Ask { command, .. }) in asks.iter().enumerate().skip(first_read).rev() {
        if command.is_write() {
            written.extend(command.buckets());
        } else if !written.is_empty() && command.buckets().iter().any(|it| written.contains(it)) {
            reads.insert(place);
        }
    }
    reads
}

/// The client id for one group.
fn client_of(base: u64, group: GroupId) -> u64 {
    // No two numbers are mixed to the same one: groups of one router never share an id.
    mixed(base ^ (u64::from(group.0) << 32))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{Command, ReplyError};
    use bytes::Bytes;

    fn write() -> Work {
        let command = Command::IncrBy { key: Bytes::from_static(b"k"), by: 1 };
        Work::Keys(vec![Ask { command, session: None }])
    }

    fn session(work: &Work) -> Option<SessionRef> {
        let Work::Keys(asks) = work else { panic!() };
        asks[0].session
    }

    fn numbered(sessions: &mut Sessions, group: u32) -> Work {
        let mut work = write();
        sessions.number(GroupId(group), &mut work, UnixMillis(5));
        work
    }

    #[test]
    fn a_read_is_numbered_if_a_write_to_its_bucket_follows() {
        let get = |key: &'static str| Command::Get { key: key.into() };
        let write = |key: &'static str| Command::GetDel { key: key.into() };
        let commands = [write("a"), get("a"), get("{b}1"), get("c"), write("{b}2"), get("{b}2")];
        let mut work = Work::Keys(commands.map(|command| Ask { command, session: None }).into());
        Sessions::new(7).number(GroupId(1), &mut work, UnixMillis(5));
        let Work::Keys(asks) = work else { panic!() };
        let numbers = Vec::from_iter(asks.iter().map(|ask| ask.session.map(|it| it.sequence)));
        assert_eq!(numbers, [Some(1), None, Some(2), None, Some(3), None]);
    }

    #[test]
    fn a_group_that_does_not_answer_holds_up_no_other() {
        let mut sessions = Sessions::new(7);
        let stuck = session(&numbered(&mut sessions, 1)).unwrap();
        let first = numbered(&mut sessions, 2);
        sessions.settle(GroupId(2), &first);
        let second = session(&numbered(&mut sessions, 2)).unwrap();
        assert_ne!(stuck.client, second.client);
        assert_eq!((second.sequence, second.lowest_unanswered), (2, 2));
        let next = session(&numbered(&mut sessions, 1)).unwrap();
        assert_eq!((next.sequence, next.lowest_unanswered), (2, 1));
    }

    #[test]
    fn what_is_numbered_keeps_its_number_and_reads_get_none() {
        let mut sessions = Sessions::new(7);
        let mut work = numbered(&mut sessions, 1);
        let before = work.clone();
        sessions.number(GroupId(1), &mut work, UnixMillis(99));
        assert_eq!(work, before);
        let command = Command::Get { key: Bytes::from_static(b"k") };
        let mut read = Work::Keys(vec![Ask { command, session: None }]);
        sessions.number(GroupId(1), &mut read, UnixMillis(5));
        assert_eq!(session(&read), None);
    }

    #[test]
    fn a_group_whose_time_is_another_is_met_at_its_own() {
        let (mut sessions, group) = (Sessions::new(7), GroupId(1));
        let mut work = numbered(&mut sessions, 1);
        let (clock, now) = (UnixMillis(5), MonoMillis(1_000));
        assert_eq!(sessions.time(group, clock, now), clock);
        // A read beside it was answered, and is asked again with it.
        let read = Ask { command: Command::Get { key: Bytes::from_static(b"k") }, session: None };
        let Work::Keys(asks) = &mut work else { panic!() };
        asks.push(read);
        let old =
            ReplyError::outcome_unknown("the request is too old by the group's time, 7200000ms");
        assert!(sessions.refused(group, &work, &[old.into(), Reply::Nil], now));
        assert_eq!(sessions.time(group, clock, MonoMillis(1_500)), UnixMillis(7_200_500));
        assert_eq!(sessions.time(GroupId(2), clock, now), clock, "it is another's");
    }

    #[test]
    fn what_was_carried_out_in_part_was_not_refused() {
        let (mut sessions, group, now) = (Sessions::new(7), GroupId(1), MonoMillis(0));
        let (Work::Keys(mut asks), Work::Keys(more)) = (write(), write()) else { panic!() };
        asks.extend(more);
        let mut work = Work::Keys(asks);
        sessions.number(group, &mut work, UnixMillis(5));
        let busy = || Reply::from(ReplyError::not_done("too many client sessions"));
        let unknown = || Reply::from(ReplyError::outcome_unknown("it was answered before"));
        assert!(sessions.refused(group, &work, &[busy(), busy()], now));
        assert!(!sessions.refused(group, &work, &[busy(), Reply::Integer(1)], now));
        assert!(!sessions.refused(group, &work, &[busy(), unknown()], now));
        assert!(!sessions.refused(group, &work, &[busy()], now));
        assert!(!sessions.refused(GroupId(2), &work, &[busy(), busy()], now), "not ours there");
    }

    #[test]
    fn a_withdrawn_number_is_never_used_again() {
        let mut sessions = Sessions::new(7);
        let mut work = numbered(&mut sessions, 1);
        sessions.withdraw(GroupId(1), &mut work);
        assert_eq!(session(&work), None);
        sessions.number(GroupId(1), &mut work, UnixMillis(5));
        let again = session(&work).unwrap();
        assert_eq!((again.sequence, again.lowest_unanswered), (2, 2));
    }

    #[test]
    fn routers_and_groups_have_different_ids() {
        let ids: BTreeSet<u64> = (0..8)
            .flat_map(|worker| (0..100).map(move |group| client_of(1_000 + worker, GroupId(group))))
            .collect();
        assert_eq!(ids.len(), 800);
    }
}
