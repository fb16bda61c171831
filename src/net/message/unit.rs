//! A *unit*: the commands that one connection sent to one group in one turn, in order. It is carried,
//! proposed, answered and retried as a whole, which is what keeps a connection's commands in order.

use crate::ids::{GroupId, NodeId};
use crate::kv::flow::Head;
use crate::kv::migration::{MoveLook, MoveRecord};
use crate::kv::{Command, Reply, SessionRef, Words};
use crate::time::UnixMillis;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Names a unit to whoever sent it. Others know nothing of it but its [sequel](UnitId::sequel), and whether
/// it [yields](UnitId::yielding).
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct UnitId(pub u64);

impl UnitId {
    /// A unit's number begins with its router's, so that answers of other nodes find the right one.
    pub(crate) const WORKER_SHIFT: u32 = 48;
    /// No sender counts so far.
    const HAS_SEQUEL: u64 = 1 << 47;
    const YIELDS: u64 = 1 << 46;

    /// Where a router begins to count. Answers go to a node, whichever process that is by then: one
    /// for the process before must find no unit of its name.
    pub(crate) fn before_first(worker: u16, random: u64) -> u64 {
        (u64::from(worker) << Self::WORKER_SHIFT) | (random % (Self::YIELDS / 2))
    }

    /// Whether its router has named it before the other.
    pub(crate) fn is_older_than(self, other: Self) -> bool {
        self.0 % Self::YIELDS < other.0 % Self::YIELDS
    }

    /// The name of a unit that may be held back for clients who wait, since none behind it counts on its place. That
    /// is so for a turn of a Redis connection, and not for the writes of a native client, which are a unit each.
    #[must_use]
    pub fn yielding(self) -> Self {
        Self(self.0 | Self::YIELDS)
    }

    /// Whether it is such a name. Earlier releases, and nodes that pass a unit on, do not say it.
    pub(crate) fn yields(self) -> bool {
        self.0 & Self::YIELDS != 0
    }

    /// The name of a [`Work::Await`] whose client will send its command under this name.
    #[must_use]
    pub fn prelude(self) -> Self {
        Self(self.0 | Self::HAS_SEQUEL)
    }

    /// The other way round. Earlier releases, and nodes that pass a unit on, do not say it.
    #[must_use]
    pub fn sequel(self) -> Option<Self> {
        (self.0 & Self::HAS_SEQUEL != 0).then_some(Self(self.0 & !Self::HAS_SEQUEL))
    }
}

/// What a command is charged with besides its keys and values, bytes.
const COMMAND_WRAPPING_BYTES: usize = 80;

/// One command of a unit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ask {
    /// What to do.
    pub command: Command,
    /// For a write that may be sent again: the session that makes it apply once.
    pub session: Option<SessionRef>,
}

impl Ask {
    /// Its part of [`Work::bytes`].
    #[must_use]
    pub fn bytes(&self) -> usize {
        Self::bytes_of(&self.command)
    }

    /// The same, of one that is not made yet.
    pub(crate) fn bytes_of(command: &Command) -> usize {
        COMMAND_WRAPPING_BYTES + command.bytes()
    }
}

/// What a unit asks for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Work {
    /// Commands on keys of one data group.
    Keys(Vec<Ask>),
    /// A change of the config table, encoded by `shard`; config group only.
    Change(Bytes),
    /// A question about the config table, encoded by `shard`; config group only.
    Query(Bytes),
    /// Steps in the lives of moves, each answered with a [`crate::kv::migration::MoveReply`]; data groups
    /// only.
    Steps(Vec<MoveRecord>),
    /// A look at a move, answered with a [`crate::kv::migration::MoveSight`]; data groups only.
    Look(MoveLook),
    /// Answered with 1 when the command would find something to take, and with nil when the time is up; data
    /// groups only, from feature level 4 on. Nothing is taken.
    Await(Await),
    /// Whoever sent these [`Work::Await`] does not wait any more; answered with OK.
    Forget(Vec<UnitId>),
    /// A piece of a reply of any size, answered with a [`Piece`]; data groups only, from feature level 5 on.
    /// The piece is the answer's last reply; its reader's mark, a number, may stand before it.
    Piece(Wanted),
    /// Writes of the group are to wait for others, or to go on; answered with 1 if they have waited until now. Data
    /// groups only, from feature level 6 on.
    Hold(Hold),
}

/// For how long a group's writes wait, so that one moment of several groups can be seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// Drawn by who asks.
    pub name: u64,
    /// Milliseconds; 0: they go on.
    pub millis: u32,
    /// Said by the group's leader: they wait, or have waited since this name was told.
    pub was_held: bool,
}

/// Which piece of which reply is wanted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Wanted {
    /// Names the reply; drawn by who asks.
    pub reply: u64,
    /// The read.
    pub words: Words,
    /// The piece, from 0, which begins to read. Those before it have come. `None`: no more are wanted.
    pub number: Option<u32>,
}

/// A piece of a reply.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Piece {
    /// It is not there yet: ask again.
    Later,
    /// The reply is a short one, or no list.
    Whole(Reply),
    /// The next elements.
    Part {
        /// With the first.
        head: Option<Head>,
        /// The elements; those of one that [begins](Reply::Begins) follow it.
        elements: Vec<Reply>,
        /// No more follow.
        is_last: bool,
    },
    /// It cannot be gone on with: its reader is no more.
    Gone,
}

/// A client that waits for something to take.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Await {
    /// What it will send then.
    pub command: Command,
    /// Since when it waits, by most clocks: who has waited longest is told first.
    pub since: UnixMillis,
    /// How long it is kept, milliseconds.
    pub millis: u64,
}

impl Work {
    /// Those on keys, if it has such.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &Command> {
        let asks = if let Self::Keys(asks) = self { &asks[..] } else { &[] };
        asks.iter().map(|ask| &ask.command)
    }

    /// Whether it reads keys and does nothing else: then it has no order among other units.
    #[must_use]
    pub fn reads_keys(&self) -> bool {
        matches!(self, Self::Keys(_)) && self.is_read()
    }

    /// Whether this read looks at no keys but those that it names.
    #[must_use]
    pub(crate) fn reads_named_keys(&self) -> bool {
        matches!(self, Self::Keys(asks) if asks.iter().all(|ask| ask.command.reads_named_keys()))
    }

    /// Whether nothing in it changes state, so that it need not go through the log.
    #[must_use]
    pub fn is_read(&self) -> bool {
        match self {
            Work::Keys(asks) => asks.iter().all(|ask| !ask.command.is_write()),
            Work::Change(_) | Work::Steps(_) => false,
            Work::Query(_)
            | Work::Look(_)
            | Work::Await(_)
            | Work::Forget(_)
            | Work::Piece(_)
            | Work::Hold(_) => true,
        }
    }

    /// Whether it goes on with a long reply, or ends one. That has its view already, so it does not
    /// matter who leads by now.
    #[must_use]
    pub(crate) fn goes_on(&self) -> bool {
        matches!(self, Work::Piece(wanted) if wanted.number != Some(0))
    }

    /// Whether it must not wait to share an entry with others: nobody serves its buckets meanwhile.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        matches!(self, Work::Steps(steps) if steps.iter().any(MoveRecord::is_awaited))
    }

    /// Whether all nodes of a cluster of this feature level know its commands.
    pub(crate) fn is_known(&self, level: u32) -> bool {
        self.commands().all(|command| command.is_known(level))
    }

    /// Whether it names the moment for which others wait.
    #[must_use]
    pub fn is_moment(&self) -> bool {
        self.commands().any(|command| matches!(command, Command::Save { .. }))
    }

    /// An upper bound of what it takes in an entry or a frame, bytes: a command's fields besides its
    /// keys and values, with its session, take less than `COMMAND_WRAPPING_BYTES`.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Work::Keys(asks) => asks.iter().map(Ask::bytes).sum(),
            Work::Change(bytes) | Work::Query(bytes) => COMMAND_WRAPPING_BYTES + bytes.len(),
            Work::Steps(steps) => steps.iter().map(MoveRecord::bytes).sum(),
            Work::Look(look) => look.bytes(),
            Work::Await(wait) => COMMAND_WRAPPING_BYTES + wait.command.bytes(),
            Work::Forget(units) => COMMAND_WRAPPING_BYTES + units.len() * 10,
            Work::Piece(wanted) => COMMAND_WRAPPING_BYTES + wanted.words.bytes(),
            Work::Hold(_) => COMMAND_WRAPPING_BYTES,
        }
    }

    /// How many replies it gets.
    #[must_use]
    pub fn replies(&self) -> usize {
        match self {
            Work::Keys(asks) => asks.len(),
            Work::Steps(steps) => steps.len(),
            Work::Change(_)
            | Work::Query(_)
            | Work::Look(_)
            | Work::Await(_)
            | Work::Forget(_)
            | Work::Piece(_)
            | Work::Hold(_) => 1,
        }
    }
}

/// See the module's first lines.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Unit {
    /// The sender's name for it.
    pub id: UnitId,
    /// The group it is meant for.
    pub group: GroupId,
    /// What it asks for.
    pub work: Work,
}

/// Why a unit was not carried out. All of these mean *not done*: sending it again is safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// This replica does not lead; perhaps it knows who does.
    #[error("not the leader")]
    NotLeader(Option<NodeId>),
    /// This node has no running replica of the group.
    #[error("no replica of that group here")]
    NoReplica,
    /// The entry was overwritten by another leader's before it was committed.
    #[error("overwritten after a change of leader")]
    Overwritten,
    /// A limit of the group or the node is reached.
    #[error("busy")]
    Busy,
    /// The leader's clock is not yet confirmed by a majority (right after an election).
    #[error("the group's clock is not confirmed yet")]
    ClockUnsure,
    /// The disk is nearly full; writes that grow the data are refused, deletes are not.
    #[error("the disk is nearly full")]
    DiskLow,
    /// The node is stopping.
    #[error("stopping")]
    Stopping,
    /// Larger than an entry of the log may be. Sending it again is safe and of no use.
    #[error("larger than one entry of the log may be")]
    TooLarge,
    /// Its bucket is on its way from one group to another.
    #[error("its bucket is on the way to another group")]
    Moving,
}

impl Refusal {
    /// If it says that the group is not led where the unit was sent: who leads instead, if that is known.
    #[must_use]
    pub fn elsewhere(self) -> Option<Option<NodeId>> {
        match self {
            Self::NotLeader(named) => Some(named),
            Self::NoReplica | Self::Stopping => Some(None),
            _ => None,
        }
    }
}

/// What became of a unit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// Carried out: one reply per command.
    Done(Vec<Reply>),
    /// Certainly not carried out.
    NotDone(Refusal),
    /// It may or may not have been carried out.
    Unknown,
}

/// An outcome on its way back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    /// The unit, by its sender's name.
    pub unit: UnitId,
    /// What became of it.
    pub outcome: Outcome,
}

impl Answer {
    /// An upper bound of what it takes in a frame, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        const FIXED: usize = 32;
        match &self.outcome {
            Outcome::Done(replies) => FIXED + replies.iter().map(Reply::bytes).sum::<usize>(),
            Outcome::NotDone(_) | Outcome::Unknown => FIXED,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use crate::kv::{Condition, Deadline, Expiry};
    use crate::time::UnixMillis;

    #[test]
    fn what_a_unit_is_charged_with_is_not_less_than_what_it_takes() {
        let command = Command::Set {
            key: Bytes::from(vec![1; 300]),
            value: Bytes::from(vec![1; 70_000]),
            condition: Condition::IfPresent,
            expiry: Expiry::Set(Deadline::At(i64::MIN)),
            get: true,
        };
        let session = SessionRef {
            client: u64::MAX,
            sequence: u64::MAX,
            lowest_unanswered: u64::MAX,
            expires: UnixMillis(u64::MAX),
        };
        let work = Work::Keys(vec![Ask { command: command.clone(), session: Some(session) }]);
        assert!(codec::encode(&work).len() <= work.bytes());
        let mut entry = crate::kv::EntryBuilder::new(UnixMillis(0));
        let empty = entry.bytes();
        entry.push(&command, Some(session));
        assert!(entry.bytes() - empty <= work.bytes());

        let replies = vec![Reply::Bulk(Bytes::from(vec![1; 20_000])), Reply::Integer(i64::MIN)];
        let answer = Answer { unit: UnitId(u64::MAX), outcome: Outcome::Done(replies) };
        assert!(codec::encode(&answer).len() <= answer.bytes());
    }
}
