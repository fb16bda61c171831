//! This router as a client of the groups: the sessions under which it forwards writes, and the
//! reads that stand before them in a unit.
//!
//! Each is for one group, under a client id of its own. A group forgets a session's replies up to the
//! lowest unanswered request; with one session for all, a group that does not answer would keep the
//! others from forgetting anything. It keeps only so many replies for a session, and would refuse
//! the rest of a unit: where one is full, the next is taken. Its room for replies is shared by all
//! sessions, so one that has had much and sends nothing more says so by a receipt.
//!
//! A group judges how old a request is by its own time, which may be hours away from the nodes'
//! clocks: these were wrong and have been set right. Who is refused because of it is told that
//! time, and goes by it from then on.

use crate::chance::mixed;
use crate::ids::GroupId;
use crate::kv::{Command, Reply, SessionRef, kept_bytes, refused_by_time};
use crate::limits;
use crate::net::message::{Ask, Work};
use crate::time::{MonoMillis, UnixMillis};
use std::collections::{BTreeMap, BTreeSet};

/// How long a forwarded write may be retried and is remembered by its group, milliseconds of
/// replicated time. Well above the router's own deadline, clocks that differ included.
pub(super) const REMEMBERED_MILLIS: u64 = 60_000;
/// Replies of so many bytes are worth a receipt: a thousand idle routers then take half of a group's room.
const RECEIPT_BYTES: usize = limits::SESSION_BYTES_MAX / 2048;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Sessions {
    base: u64,
    groups: BTreeMap<GroupId, AtGroup>,
    /// Those at which a receipt may be due.
    owed: BTreeSet<GroupId>,
}

#[derive(Debug, Default)]
struct AtGroup {
    /// Mostly one.
    sessions: Vec<Session>,
    /// The group's time, and when it was told.
    told: Option<(UnixMillis, MonoMillis)>,
}

#[derive(Debug)]
struct Session {
    client: u64,
    next: u64,
    unanswered: BTreeSet<u64>,
    /// Of the replies that have come since it last acknowledged all.
    kept_bytes: usize,
}

impl Session {
    /// Names the next request, which acknowledges what is answered.
    fn take(&mut self, now: UnixMillis) -> SessionRef {
        if self.unanswered.is_empty() {
            self.kept_bytes = 0;
        }
        let (client, sequence, lowest_unanswered) =
            (self.client, self.next, self.lowest_unanswered());
        let expires = UnixMillis(now.0.saturating_add(REMEMBERED_MILLIS));
        self.next += 1;
        SessionRef { client, sequence, lowest_unanswered, expires }
    }

    /// Up to here its group may forget.
    fn lowest_unanswered(&self) -> u64 {
        self.unanswered.first().copied().unwrap_or(self.next)
    }
}

impl Sessions {
    /// Sessions whose client ids are made of this number, fresh and random for each router.
    pub(super) fn new(base: u64) -> Self {
        Self { base, groups: BTreeMap::new(), owed: BTreeSet::new() }
    }

    /// Numbers what must not be carried out twice of a unit that is about to be forwarded to this
    /// group. What carries a session already (a native client's own) keeps it.
    pub(super) fn number(
        &mut self,
        group: GroupId,
        work: &mut Work,
        now: UnixMillis,
        replies_max: u64,
    ) {
        let Work::Keys(asks) = work else { return };
        let sessions = &mut self.groups.entry(group).or_default().sessions;
        // A read before a write, carried out again when the unit is sent again, would see that write, or what
        // others did after it.
        let Some(last_write) = asks.iter().rposition(|ask| ask.command.is_write()) else { return };
        for ask in asks[..=last_write].iter_mut().filter(|ask| ask.session.is_none()) {
            let has_room = |it: &Session| it.next - it.lowest_unanswered() < replies_max;
            let chosen = sessions.iter().position(has_room).unwrap_or_else(|| {
                let client = client_of(self.base, group, sessions.len());
                sessions.push(Session {
                    client,
                    next: 1,
                    unanswered: BTreeSet::new(),
                    kept_bytes: 0,
                });
                sessions.len() - 1
            });
            let request = sessions[chosen].take(now);
            sessions[chosen].unanswered.insert(request.sequence);
            ask.session = Some(request);
        }
    }

    /// A unit that was numbered for this group is sent again: it acknowledges what was answered meanwhile, which may be
    /// in its way.
    pub(super) fn acknowledge(&self, group: GroupId, work: &mut Work) {
        let (Work::Keys(asks), Some(at)) = (work, self.groups.get(&group)) else { return };
        for request in asks.iter_mut().filter_map(|ask| ask.session.as_mut()) {
            if let Some(session) = at.sessions.iter().find(|it| it.client == request.client) {
                // A receipt does not count as unanswered.
                request.lowest_unanswered = session.lowest_unanswered().min(request.sequence);
            }
        }
    }

    /// A unit that was numbered for this group has these replies, which the group keeps.
    pub(super) fn answered(&mut self, group: GroupId, work: &Work, replies: &[Reply]) {
        let (Work::Keys(asks), Some(at)) = (work, self.groups.get_mut(&group)) else { return };
        for (ask, reply) in asks.iter().zip(replies) {
            let client = ask.session.map(|request| request.client);
            if let Some(session) = at.sessions.iter_mut().find(|it| Some(it.client) == client) {
                session.kept_bytes += kept_bytes(reply);
            }
        }
        if at.sessions.iter().any(|session| session.kept_bytes >= RECEIPT_BYTES) {
            self.owed.insert(group);
        }
    }

    /// Writes that change nothing, by which sessions at rest let their groups forget.
    pub(super) fn receipts(&mut self, clock: UnixMillis, now: MonoMillis) -> Vec<(GroupId, Work)> {
        let mut receipts = Vec::new();
        for group in std::mem::take(&mut self.owed) {
            let time = self.time(group, clock, now);
            let sessions = self.groups.get_mut(&group).into_iter().flat_map(|at| &mut at.sessions);
            for session in sessions.filter(|session| session.kept_bytes >= RECEIPT_BYTES) {
                if session.unanswered.is_empty() {
                    let command = Command::Del { keys: Vec::new() };
                    let ask = Ask { command, session: Some(session.take(time)) };
                    receipts.push((group, Work::Keys(vec![ask])));
                } else {
                    self.owed.insert(group);
                }
            }
        }
        receipts
    }

    /// The time by which a group judges its requests: its own if that was told, else the nodes'
    /// clock.
    pub(super) fn time(&self, group: GroupId, clock: UnixMillis, now: MonoMillis) -> UnixMillis {
        let told = self.groups.get(&group).and_then(|at| at.told);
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
        let mut writes = asks.iter().zip(replies).filter(|(ask, _)| ask.command.is_write());
        let mut told = None;
        let all = writes.all(|(ask, reply)| {
            let Reply::Error(error) = reply else { return false };
            let time = refused_by_time(error);
            told = told.or(time);
            let ours = ask.session.is_some_and(|request| self.is_ours(group, &request));
            ours && (time.is_some() || error.code == "TRYAGAIN")
        });
        if let (Some(time), Some(at)) = (told, self.groups.get_mut(&group)) {
            at.told = Some((time, now));
        }
        all && asks.len() == replies.len()
    }

    /// Takes the numbers back from a unit that was numbered for this group and was not carried out under
    /// them, nor ever can be. It may be numbered anew.
    pub(super) fn withdraw(&mut self, group: GroupId, work: &mut Work) {
        self.settle(group, work);
        let Work::Keys(asks) = work else { return };
        for ask in asks {
            ask.session = ask.session.filter(|request| !self.is_ours(group, request));
        }
    }

    /// Whether none of these has a number but those that it was given here, for this group if any.
    pub(super) fn has_numbered(&self, group: Option<GroupId>, asks: &[Ask]) -> bool {
        let is_ours = |request| group.is_some_and(|group| self.is_ours(group, &request));
        asks.iter().filter_map(|ask| ask.session).all(is_ours)
    }

    /// The unit, numbered for this group, will not be sent again.
    pub(super) fn settle(&mut self, group: GroupId, work: &Work) {
        let (Work::Keys(asks), Some(at)) = (work, self.groups.get_mut(&group)) else { return };
        for request in asks.iter().filter_map(|ask| ask.session) {
            if let Some(session) = at.sessions.iter_mut().find(|it| it.client == request.client) {
                session.unanswered.remove(&request.sequence);
            }
        }
    }

    fn is_ours(&self, group: GroupId, request: &SessionRef) -> bool {
        let at = self.groups.get(&group);
        at.is_some_and(|at| at.sessions.iter().any(|session| session.client == request.client))
    }
}

/// The client id of one of the sessions at a group.
fn client_of(base: u64, group: GroupId, session: usize) -> u64 {
    // No two numbers are mixed to the same one: sessions of one router never share an id.
    mixed(base ^ (u64::from(group.0) << 32) ^ ((session as u64) << 16))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::ReplyError;
    use bytes::Bytes;

    /// Replies that a group keeps for a session.
    const ROOM: u64 = 3;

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
        sessions.number(GroupId(group), &mut work, UnixMillis(5), ROOM);
        work
    }

    #[test]
    fn a_read_is_numbered_if_a_write_follows() {
        let get = |key: &'static str| Command::Get { key: key.into() };
        let write = |key: &'static str| Command::GetDel { key: key.into() };
        let commands = [get("data"), write("lock"), get("lock")];
        let mut work = Work::Keys(commands.map(|command| Ask { command, session: None }).into());
        Sessions::new(7).number(GroupId(1), &mut work, UnixMillis(5), ROOM);
        let Work::Keys(asks) = work else { panic!() };
        let numbers = Vec::from_iter(asks.iter().map(|ask| ask.session.map(|it| it.sequence)));
        assert_eq!(numbers, [Some(1), Some(2), None]);
    }

    #[test]
    fn what_one_session_has_no_room_for_gets_another() {
        let mut sessions = Sessions::new(7);
        let works = [(); 4].map(|()| numbered(&mut sessions, 1));
        let [first, _, third, fourth] = works.each_ref().map(|work| session(work).unwrap());
        assert_eq!((third.client, third.sequence), (first.client, 3));
        assert!(fourth.client != first.client && fourth.sequence == 1);
        // The group keeps what lies behind an unanswered one.
        sessions.settle(GroupId(1), &works[1]);
        assert_eq!(session(&numbered(&mut sessions, 1)).unwrap().client, fourth.client);
        sessions.settle(GroupId(1), &works[0]);
        let again = session(&numbered(&mut sessions, 1)).unwrap();
        assert_eq!((again.client, again.lowest_unanswered), (first.client, 3));
    }

    #[test]
    fn large_replies_are_acknowledged_by_the_next_write_or_else_by_a_receipt() {
        let (mut sessions, group) = (Sessions::new(7), GroupId(1));
        let answer = |sessions: &mut Sessions, work: &Work, bytes| {
            sessions.answered(group, work, &[Reply::Bulk(vec![0; bytes].into())]);
            sessions.settle(group, work);
        };
        let receipts = |sessions: &mut Sessions| sessions.receipts(UnixMillis(5), MonoMillis(0));
        let [first, second] = [(); 2].map(|()| numbered(&mut sessions, 1));
        answer(&mut sessions, &second, RECEIPT_BYTES);
        assert_eq!(receipts(&mut sessions), [], "it would acknowledge nothing");
        answer(&mut sessions, &first, 0);
        let [(_, receipt)] = &receipts(&mut sessions)[..] else { panic!("one is due") };
        assert_eq!(session(receipt).unwrap().lowest_unanswered, 3);
        for bytes in [RECEIPT_BYTES, 0] {
            let work = numbered(&mut sessions, 1);
            answer(&mut sessions, &work, bytes);
        }
        assert_eq!(receipts(&mut sessions), []);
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
        sessions.number(GroupId(1), &mut work, UnixMillis(99), ROOM);
        assert_eq!(work, before);
        let command = Command::Get { key: Bytes::from_static(b"k") };
        let mut read = Work::Keys(vec![Ask { command, session: None }]);
        sessions.number(GroupId(1), &mut read, UnixMillis(5), ROOM);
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
        sessions.number(group, &mut work, UnixMillis(5), ROOM);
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
        sessions.number(GroupId(1), &mut work, UnixMillis(5), ROOM);
        let again = session(&work).unwrap();
        assert_eq!((again.sequence, again.lowest_unanswered), (2, 2));
    }

    #[test]
    fn routers_and_groups_have_different_ids() {
        let ids: BTreeSet<u64> = (0..8)
            .flat_map(|worker| {
                (0..100).map(move |group| client_of(1_000 + worker, GroupId(group), 0))
            })
            .collect();
        assert_eq!(ids.len(), 800);
    }
}
