//! The numbers of a session: how a retry of a write is told from another write.
//!
//! A group keeps only so many replies behind a session's lowest unanswered request, which may be at another group that
//! is away. So where one session is full, the next is taken.
//!
//! Must always hold: a number is given once; a request is "unanswered" from the moment it is numbered until
//! its caller has an answer or waits no more, and only then may later requests acknowledge it.

use crate::kv::SessionRef;
use crate::limits::SESSION_REPLIES_MAX;
use crate::lock::locked;
use crate::time::UnixMillis;
use std::collections::BTreeSet;
use std::sync::Mutex;

/// Of one client. With more, it could fill the room that a group has for the replies of all.
const SESSIONS: usize = 8;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Numbers {
    /// The id of the first session; the others follow.
    client: u64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    sessions: [Session; SESSIONS],
    /// Kept while it has room: only a session's own requests let groups forget its replies.
    current: usize,
}

#[derive(Debug, Default)]
struct Session {
    /// The last number.
    last: u64,
    unanswered: BTreeSet<u64>,
}

impl Session {
    fn has_room(&self) -> bool {
        self.unanswered.first().is_none_or(|low| self.last + 1 - low < SESSION_REPLIES_MAX as u64)
    }
}

/// A numbered request. Dropped, it is no longer waited for, and the group may forget its reply.
#[derive(Debug)]
pub(super) struct Numbered<'a> {
    numbers: &'a Numbers,
    session: usize,
    sequence: u64,
    expires: UnixMillis,
}

impl Numbers {
    /// Sessions from this client id on, which nobody else may use.
    pub(super) fn new(client: u64) -> Self {
        Self { client, state: Mutex::default() }
    }

    /// Numbers a request that may be forgotten at `expires`.
    pub(super) fn take(&self, expires: UnixMillis) -> Numbered<'_> {
        let State { sessions, current } = &mut *locked(&self.state);
        let mut round = (*current..SESSIONS).chain(0..*current);
        *current = round.find(|it| sessions[*it].has_room()).unwrap_or(*current);
        let Session { last, unanswered } = &mut sessions[*current];
        *last += 1;
        unanswered.insert(*last);
        Numbered { numbers: self, session: *current, sequence: *last, expires }
    }
}

impl Numbered<'_> {
    /// Its name, which is the same in every retry, and what may be forgotten by now.
    pub(super) fn session(&self) -> SessionRef {
        let Self { numbers, session, sequence, expires } = *self;
        let unanswered = &locked(&numbers.state).sessions[session].unanswered;
        let lowest_unanswered = *unanswered.first().expect("this one is among them");
        let client = numbers.client.wrapping_add(session as u64);
        SessionRef { client, sequence, lowest_unanswered, expires }
    }
}

impl Drop for Numbered<'_> {
    fn drop(&mut self) {
        let unanswered = &mut locked(&self.numbers.state).sessions[self.session].unanswered;
        assert!(unanswered.remove(&self.sequence), "a number is given once");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_nobody_waits_for_is_acknowledged() {
        let numbers = Numbers::new(7);
        let take = || numbers.take(UnixMillis(1));
        let (first, second) = (take(), take());
        assert_eq!((first.session().sequence, first.session().lowest_unanswered), (1, 1));
        assert_eq!((second.session().sequence, second.session().lowest_unanswered), (2, 1));
        drop(second);
        let third = take();
        assert_eq!((third.session().sequence, third.session().lowest_unanswered), (3, 1));
        drop(first);
        let fourth = take();
        assert_eq!((fourth.session().sequence, fourth.session().lowest_unanswered), (4, 3));
        assert_eq!(fourth.session().client, 7);
        assert_eq!(third.session().lowest_unanswered, 3, "a retry makes room for itself");
    }

    #[test]
    fn a_full_session_is_left_for_the_next_of_a_few() {
        let numbers = Numbers::new(0);
        let take = || numbers.take(UnixMillis(1));
        let mut stuck = Vec::new();
        for client in 0..SESSIONS as u64 {
            stuck.push(take());
            assert!((1..SESSION_REPLIES_MAX).all(|_| take().session().client == client));
        }
        assert_eq!(take().session().client, SESSIONS as u64 - 1);
        stuck.remove(1);
        assert_eq!(take().session().client, 1);
        stuck.clear();
        assert_eq!(take().session().client, 1, "receipts go where their writes went");
    }
}
