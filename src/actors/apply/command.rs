//! What the apply thread is asked, and what it tells.

use super::publication::Publication;
use crate::actors::group::event::{Applied, ApplyItem, Call, ConfirmedRead, ReplyTo};
use crate::actors::snapshots::View;
use crate::ids::{Bucket, Epoch, Generation, GroupId, Index};
use crate::kv::migration::Moves;
use crate::kv::{Genesis, Interest, Machine, Moment, Notices, OpenError, Programs};
use crate::limits::BUCKETS;
use crate::net::message::{Answer, UnitId, Wanted};
use crate::raft::{Membership, SnapshotMeta};
use crate::rows::RowGeneration;
use crate::shard::{BucketRange, OwnerClaim, Table};
use crate::store::state::{BatchNumber, Command, StateView};
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// What a replica's state is when it is born.
#[derive(Clone, Debug)]
pub enum Birth {
    /// The config group: no table.
    Config,
    /// A data group.
    Keys(Box<Genesis>),
}

impl Birth {
    /// That of a replica which is no founder.
    #[must_use]
    pub fn without_buckets(&self) -> Self {
        let mut birth = self.clone();
        if let Self::Keys(genesis) = &mut birth {
            genesis.buckets.clear();
        }
        birth
    }
}

/// A replica's state, as found.
#[derive(Clone, Debug)]
pub struct Opened {
    /// How far it is.
    pub applied: Applied,
    /// Which life of the rows is in use.
    pub row_generation: RowGeneration,
    /// The newest life that any rows in the store belong to: of a snapshot that was never completed.
    pub newest_rows: RowGeneration,
    /// The snapshot it began with, if it did.
    pub installed: Option<SnapshotMeta>,
    /// The group's membership as the newest entry applied leaves it.
    pub membership: Membership,
}

/// An answer that may be given on the apply or the state thread.
pub(super) type Reply<T> = Box<dyn FnOnce(T) + Send>;

/// See the variants. In order per group.
pub enum ApplyCommand {
    /// Start (or go on) serving a group for a new life of its driver. Earlier work of it is done then.
    Open {
        /// The group.
        group: GroupId,
        /// The driver's life.
        generation: Generation,
        /// The state if there is none yet.
        birth: Birth,
        /// The group's membership then.
        founders: Membership,
        /// Where it stands.
        reply: Reply<Result<Opened, String>>,
    },
    /// Entries and reads of a driver.
    Work {
        /// The group.
        group: GroupId,
        /// The driver's life.
        generation: Generation,
        /// In this order.
        items: Vec<ApplyItem>,
    },
    /// A view of everything applied so far.
    View {
        /// The group.
        group: GroupId,
        /// The view.
        reply: Reply<Result<View, String>>,
    },
    /// Rows of a snapshot, for a life of the rows that is not in use yet.
    Ingest {
        /// The group.
        group: GroupId,
        /// That life.
        row_generation: RowGeneration,
        /// Keys without prefix, and values.
        rows: Vec<(Bytes, Bytes)>,
        /// They are in the store (not synced).
        done: Box<dyn FnOnce() + Send>,
    },
    /// No snapshot up to this life of the rows will be installed any more.
    Abandon {
        /// The group.
        group: GroupId,
        /// That life.
        through: RowGeneration,
    },
    /// All rows of a snapshot are ingested: make them the state.
    Install {
        /// The group.
        group: GroupId,
        /// The driver's life.
        generation: Generation,
        /// The life of the rows.
        row_generation: RowGeneration,
        /// What it stands for.
        meta: SnapshotMeta,
        /// It is the state, synced.
        reply: Reply<Result<(SnapshotMeta, Applied), String>>,
    },
    /// Forget all rows of a group, for a replica that is no more, or is about to be born anew. Where there
    /// are none nothing happens.
    Reset {
        /// The group.
        group: GroupId,
        /// No rows of it were ever written to a later life than this.
        newest_rows: RowGeneration,
        /// It is forgotten, synced.
        reply: Reply<Result<(), String>>,
    },
    /// Get everything applied so far onto the disk, and say so by [`ApplySink::persisted`].
    Persist,
    /// From the state thread: batches are written.
    Written(BatchNumber),
    /// From the state thread: everything is synced that was written before this token.
    Persisted(u64, Vec<(GroupId, Index)>),
    /// Freeze what is left, and end.
    Stop,
}

impl fmt::Debug for ApplyCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Open { .. } => "Open",
            Self::Work { .. } => "Work",
            Self::View { .. } => "View",
            Self::Ingest { .. } => "Ingest",
            Self::Abandon { .. } => "Abandon",
            Self::Install { .. } => "Install",
            Self::Reset { .. } => "Reset",
            Self::Persist => "Persist",
            Self::Written(_) => "Written",
            Self::Persisted(..) => "Persisted",
            Self::Stop => "Stop",
        })
    }
}

/// Counts of one group's state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Keys.
    pub keys: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
    /// Buckets owned.
    pub buckets: u32,
    /// Sessions remembered.
    pub sessions: u64,
    /// Scripts and functions.
    pub programs: Programs,
    /// Nodes of deleted collections are still being removed.
    pub has_litter: bool,
}

/// What a data group owns and what moves, as one replica has applied it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// The buckets that the group serves, as runs of one epoch, in their order.
    pub owned: Vec<(BucketRange, Epoch)>,
    /// What it remembers of its moves.
    pub moves: Moves,
}

impl Holdings {
    /// The epoch in which the group serves a bucket, if it does.
    pub(crate) fn epoch_of(&self, bucket: Bucket) -> Option<Epoch> {
        let (run, epoch) = self.owned.get(self.owned.partition_point(|it| it.0.last < bucket))?;
        (run.first <= bucket).then_some(*epoch)
    }

    /// Buckets of which the group has missed that they came or left, as one that was recovered may have.
    #[must_use]
    pub fn missed(&self, group: GroupId, table: &Table) -> usize {
        let is_missed = |bucket: &Bucket| {
            let owner = table.owners.get(*bucket);
            let settled = owner.actual.filter(|actual| owner.desired == Some(actual.group));
            settled.is_some_and(|actual| match self.epoch_of(*bucket) {
                Some(epoch) => actual.group != group && epoch < actual.epoch,
                None => actual.group == group && self.moves.number_of(*bucket).is_none(),
            })
        };
        (0..BUCKETS).map(Bucket).filter(is_missed).count()
    }

    /// What the group owns and the table does not say.
    #[must_use]
    pub fn claims(&self, group: GroupId, table: &Table) -> Vec<OwnerClaim> {
        let is_news = |range: BucketRange, epoch: Epoch| {
            let actual = |bucket| table.owners.get(bucket).actual;
            range.buckets().any(|bucket| actual(bucket).is_none_or(|known| known.epoch < epoch))
        };
        let news = self.owned.iter().filter(|(range, epoch)| is_news(*range, *epoch));
        news.map(|(range, epoch)| OwnerClaim { range: *range, group, epoch: *epoch }).collect()
    }
}

/// Why the machine of a group is out of service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// This program cannot read an entry, however often it tries: a newer one wrote it.
    #[error("{0}; start this node with the program that the other nodes run")]
    Unreadable(String),
    /// What may be better when the state is opened again.
    #[error("{0}")]
    Other(String),
}

impl Failure {
    /// The same, with the entry at which it happened.
    pub(super) fn at(self, index: Index) -> Self {
        match self {
            Self::Unreadable(why) => Self::Unreadable(format!("entry {index}: {why}")),
            Self::Other(why) => Self::Other(format!("entry {index}: {why}")),
        }
    }
}

/// What begins to read once there is a view.
pub type OnView = Box<dyn FnOnce(Box<dyn StateView>) + Send>;

/// Where the rows of a group are, and by which time they are read.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The group.
    pub group: GroupId,
    /// The life of its rows.
    pub rows: RowGeneration,
    /// The time by which the rest of a key's life is told.
    pub now: UnixMillis,
    /// The group's time is so many milliseconds ahead of the nodes' clocks.
    pub ahead: i64,
    /// What was applied when the view was asked for.
    pub applied: Index,
}

impl Source {
    /// The state that was opened in its view.
    ///
    /// # Errors
    /// If there is none, or an older one: a state that fails before the view is taken loses its newest rows.
    pub fn state(&self, opened: Result<Option<Machine>, OpenError>) -> Result<Machine, String> {
        let machine = opened.map_err(|error| error.to_string())?.ok_or("there is no state")?;
        if machine.applied() < self.applied {
            return Err("the replica has failed meanwhile: see the node's log".into());
        }
        Ok(machine)
    }
}

/// Where the apply thread's results go. Must not block.
pub trait ApplySink: Send {
    /// The time by the clock that leases are measured by, read now.
    fn clock(&mut self) -> MonoMillis;
    /// Replies for their askers.
    fn answers(&mut self, answers: Vec<(ReplyTo, Answer)>);
    /// For the group's driver, before the answers: see [`Event::Called`].
    ///
    /// [`Event::Called`]: crate::actors::group::event::Event::Called
    fn called(&mut self, group: GroupId, calls: Vec<Call>);
    /// Hands reads back to their group: see [`ConfirmedRead::unless_due`].
    fn overdue(&mut self, group: GroupId, reads: Vec<ConfirmedRead>);
    /// Entries of a group are applied.
    fn applied(&mut self, group: GroupId, applied: Applied, stats: Stats);
    /// What a data group owns, or what moves, has changed. Told again if it is not taken.
    fn holdings(&mut self, _group: GroupId, _holdings: Holdings) -> bool {
        true
    }
    /// The config table has a new version.
    fn table(&mut self, table: &Arc<Table>);
    /// The state of these groups up to these entries is on disk.
    fn persisted(&mut self, groups: Vec<(GroupId, Index)>);
    /// The machine of a group failed; its replica must be rebuilt, if that is of use.
    fn failed(&mut self, group: GroupId, generation: Generation, why: Failure);
    /// The apply thread itself failed and has ended; no group can go on without it.
    fn fatal(&mut self, why: String) {
        tracing::error!("{why}");
    }
    /// For the state thread; kept, in order, while that has no room.
    fn submit(&mut self, command: Command);
    /// Called once a turn: try again what the state thread had no room for.
    fn pump(&mut self);
    /// Whether there is any such thing.
    fn keeps_any(&self) -> bool {
        false
    }
    /// A piece of a long reply is wanted, which is answered when it is there. What is returned has to be called
    /// with a view of everything applied so far.
    fn piece(&mut self, _: (ReplyTo, UnitId), _: Source, _: Wanted) -> Option<OnView> {
        None
    }
    /// A group's state is wanted as this entry leaves it. What is returned has to be called with a view of just that.
    fn moment(&mut self, _: Source, _: Index, _: Moment) -> Option<OnView> {
        None
    }
    /// What is to be noted of what happens to keys. Asked before each entry and each batch of reads.
    fn interest(&mut self) -> Interest {
        Interest::default()
    }
    /// What was noted while a group's state came to this entry, or was read there; before the answers.
    fn notices(&mut self, _: GroupId, _: Index, _: Notices) {}
    /// Messages of a group that is led here, and whose time is so far ahead of the clocks. Where nobody listens, their
    /// answers need not wait.
    fn publish(&mut self, _: GroupId, _ahead: i64, publication: Publication) {
        let withheld = publication.withheld.into_iter();
        self.answers(withheld.map(|one| one.release(&BTreeMap::new())).collect());
    }
    /// So many units of reads were refused because their lease had ended: see [`Event::LeaseLate`].
    ///
    /// [`Event::LeaseLate`]: crate::actors::group::event::Event::LeaseLate
    fn leases_ended(&mut self, _: GroupId, _units: usize) {}
    /// The thread has paused for so long, because the store is behind.
    fn slowed(&mut self, _millis: u64) {}
    /// Counts for the metrics.
    fn worked(&mut self, entries: u64, commands: u64, overlay_bytes: usize);
}
