//! Units for whose replies the sessions of a group have no room.
//!
//! A client with large replies sends its next command when it has the last, and that takes the room which it gives
//! back. A unit that is sent again may come behind it every time. So one that was refused goes first, and newer writes
//! to its group stay here until it has its answer. Older ones go on, or one client could be the first again and again.

use super::{Flight, Inner};
use crate::actors::router::sessions::Sessions;
use crate::ids::GroupId;
use crate::kv::{Reply, ReplyError};
use crate::net::message::{Ask, UnitId, Work};

pub(super) fn lacks_room(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(error) if *error == ReplyError::sessions_full())
}

impl Inner {
    /// A unit that was refused goes before the newer writes to its group, unless an older one does.
    pub(super) fn let_go_first(&mut self, id: UnitId, group: GroupId) {
        if !self.stands_back(id, group) {
            self.firsts.insert(group, id);
        }
    }

    /// Whether another unit goes first. One that follows its bucket holds up nobody.
    pub(super) fn stands_back(&self, id: UnitId, group: GroupId) -> bool {
        let first = self.firsts.get(&group).filter(|first| first.is_older_than(id));
        first.and_then(|first| self.flights.get(first)).is_some_and(|first| first.redirects == 0)
    }
}

impl Flight {
    /// What has numbers already is not held back: receipts and native clients may acknowledge what is in the way.
    pub(super) fn needs_numbers(&self) -> bool {
        let is_new = |ask: &Ask| ask.command.is_write() && ask.session.is_none();
        matches!(&self.work, Work::Keys(asks) if asks.iter().any(is_new))
    }

    /// Whether no write of it was done for want of room in our sessions, and it cannot be numbered anew: a copy is on
    /// its way, or some of its buckets are. A native client asks again by itself, and acknowledges more then.
    pub(super) fn waits_under_its_numbers(&self, replies: &[Reply], sessions: &Sessions) -> bool {
        let Work::Keys(asks) = &self.work else { return false };
        let is_elsewhere = |reply: &Reply| matches!(reply, Reply::Redirect(_));
        let mut writes = asks.iter().zip(replies).filter(|(ask, _)| ask.command.is_write());
        self.numbered.is_some()
            && replies.iter().any(lacks_room)
            && (self.open > 0 || replies.iter().any(is_elsewhere))
            && writes.all(|(_, reply)| lacks_room(reply) || is_elsewhere(reply))
            && sessions.has_numbered(self.numbered, asks)
    }
}
