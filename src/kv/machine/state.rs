//! The machine itself: what it keeps in memory, how it is born and opened, and writes that down.

use super::attempts::Attempts;
use super::bells::Bells;
use super::buckets::Buckets;
use super::budget::Budget;
use super::databases::Databases;
use super::desk::Desk;
use super::due::Due;
use super::fault::OpenError;
use super::layout::Layout;
use super::ledger::MoveLedger;
use super::libraries::Functions;
use super::lots::Lots;
use super::meta::Meta;
use super::notes::Notes;
use super::queue::Queue;
use super::runaways::Runaways;
use super::scripts::Scripts;
use super::shares::Written;
use super::trees::Trees;
use super::watches::Watches;
use crate::controls::{Control, active};
use crate::effort::Effort;
use crate::ids::{Bucket, Epoch, GroupId, Index, NodeId};
use crate::kv::events::{Interest, Notices};
use crate::kv::migration::{LiveMarks, Moves};
use crate::kv::pubsub::Said;
use crate::kv::session::{SessionLimits, Sessions};
use crate::kv::trace::Trace;
use crate::rows::{RowGeneration, Rows};
use crate::shard::BucketRange;
use crate::time::UnixMillis;
use std::cell::{Cell, RefCell};
use std::sync::Arc;

/// With what a data group is born: equal on all its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Genesis {
    /// The key of the hash that orders keys; the same in the whole cluster.
    pub hash_key: [u8; 16],
    /// The buckets it owns at birth, all empty.
    pub buckets: Vec<Bucket>,
    /// Where replicated time begins.
    pub time: UnixMillis,
    /// The largest value, bytes.
    pub value_bytes_max: u64,
    /// How much it remembers of its clients.
    pub sessions: SessionLimits,
}

#[cfg(test)]
impl Genesis {
    /// A group of tests has all buckets.
    pub(crate) fn of_everything() -> Self {
        Self {
            hash_key: [3; 16],
            buckets: (0..crate::limits::BUCKETS).map(Bucket).collect(),
            time: UnixMillis(0),
            value_bytes_max: crate::limits::VALUE_BYTES_MAX_DEFAULT as u64,
            sessions: SessionLimits { sessions: 10, replies: 10, bytes: 1_000 },
        }
    }
}

/// How much a machine holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MachineStats {
    /// Keys, expired ones that were not removed yet included.
    pub keys: u64,
    /// Bytes of those keys and their values.
    pub bytes: u64,
    /// Buckets that it serves.
    pub buckets: u32,
    /// Sessions that it remembers.
    pub sessions: u64,
    /// Its scripts and functions.
    pub programs: Programs,
}

/// How much Lua a machine holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Programs {
    /// Scripts.
    pub scripts: usize,
    /// Bytes of their texts.
    pub script_bytes: usize,
    /// Libraries.
    pub libraries: usize,
    /// Bytes of their texts.
    pub library_bytes: usize,
    /// Their functions.
    pub functions: usize,
}

/// What a state is wanted for as one entry leaves it, under a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The replicas are compared.
    Compare(u64),
    /// This node backs it up.
    Save(u64, NodeId),
}

/// The replicated state of one data group. See the module's first lines.
#[derive(Debug)]
pub struct Machine {
    pub(super) layout: Layout,
    pub(super) meta: Meta,
    pub(super) buckets: Buckets,
    pub(super) sessions: Sessions,
    pub(super) moves: MoveLedger,
    pub(super) trees: Trees,
    pub(super) watches: Watches,
    pub(super) scripts: Scripts,
    pub(super) functions: Functions,
    pub(super) databases: Databases,
    pub(super) bells: Bells,
    pub(super) notes: Notes,
    /// Of the script that runs, if its client wants one.
    pub(super) trace: RefCell<Option<Trace>>,
    /// While a unit of reads is answered, during which nothing changes.
    pub(super) lots: RefCell<Option<Lots>>,
    /// Collections that the present entry has changed.
    pub(super) desk: Desk,
    pub(super) due: Due,
    /// What the present entry has cost.
    pub(super) budget: Budget,
    /// The rows that it has written, once they are many.
    pub(super) written: Written,
    /// How far replicated time is ahead of the nodes' clocks, milliseconds. No part of the state:
    /// only answers that tell a point in time depend on it.
    pub(super) ahead: i64,
    /// What the state is wanted for as the present entry leaves it.
    pub(super) moment: Option<Moment>,
    /// What the present entry has published.
    pub(super) said: Vec<Said>,
    /// Steps that the present command has cost besides its words and its reply.
    pub(super) work: Cell<u64>,
    /// What they have taken in time.
    pub(super) effort: Effort,
    pub(super) runaways: Runaways,
    pub(super) queue: Queue,
    /// While an entry with scripts or transactions is applied.
    pub(super) attempts: Option<Attempts>,
}

const SESSION: &[u8] = b"session";

impl Machine {
    /// The state of a newborn group, at index 0. Its meta rows are written at once.
    ///
    /// # Panics
    /// When a bucket of the genesis does not exist.
    pub fn create(
        group: GroupId,
        generation: RowGeneration,
        rows: &mut impl Rows,
        genesis: &Genesis,
    ) -> Self {
        let meta = Meta {
            applied: Index(0),
            time: genesis.time,
            value_bytes_max: genesis.value_bytes_max,
            session_limits: genesis.sessions,
            hash_key: genesis.hash_key,
        };
        let buckets = Buckets::of_birth(&genesis.buckets);
        let mut machine = Self::with(Layout { group, generation }, meta, buckets);
        machine.flush_meta(rows);
        machine
    }

    /// The state in these rows; `None` if there is none.
    ///
    /// # Errors
    /// When a row is missing or cannot be read.
    pub fn open(
        group: GroupId,
        generation: RowGeneration,
        rows: &impl Rows,
    ) -> Result<Option<Self>, OpenError> {
        let layout = Layout { group, generation };
        let Some(machine) = Self::open_to_read(group, generation, rows)? else { return Ok(None) };
        Ok(Some(Self {
            sessions: open_sessions(layout, rows)?,
            moves: MoveLedger::open(layout, rows)?,
            trees: Trees::open(layout, rows)?,
            watches: Watches::open(layout, rows)?,
            scripts: Scripts::open(layout, rows)?,
            functions: Functions::open(layout, rows)?,
            databases: Databases::open(layout, rows)?,
            due: Due::open(layout, rows)?,
            ..machine
        }))
    }

    /// The state in rows that stay as they are: all that reads of keys need, and no more. `None` if there is
    /// none.
    ///
    /// # Errors
    /// When a row is missing or cannot be read.
    pub fn open_to_read(
        group: GroupId,
        generation: RowGeneration,
        rows: &impl Rows,
    ) -> Result<Option<Self>, OpenError> {
        let layout = Layout { group, generation };
        let Some(meta) = Meta::read(layout, rows)? else { return Ok(None) };
        Ok(Some(Self::with(layout, meta, Buckets::open(layout, rows)?)))
    }

    /// These buckets, and nothing else that is remembered.
    fn with(layout: Layout, meta: Meta, buckets: Buckets) -> Self {
        Self {
            layout,
            meta,
            buckets,
            sessions: Sessions::default(),
            moves: MoveLedger::new(),
            trees: Trees::default(),
            watches: Watches::default(),
            scripts: Scripts::default(),
            functions: Functions::default(),
            databases: Databases::default(),
            bells: Bells::default(),
            notes: Notes::default(),
            trace: RefCell::default(),
            lots: RefCell::default(),
            desk: Desk::default(),
            due: Due::default(),
            budget: Budget::default(),
            written: Written::default(),
            ahead: 0,
            moment: None,
            said: Vec::new(),
            work: Cell::new(0),
            effort: Effort::default(),
            runaways: Runaways::default(),
            queue: Queue::default(),
            attempts: None,
        }
    }

    /// The last entry that was applied.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.meta.applied
    }

    /// The replicated time: the latest stamp of all entries.
    #[must_use]
    pub fn time(&self) -> UnixMillis {
        self.meta.time
    }

    /// When a key must be removed next, or earlier, never later. The leader then moves time on
    /// by an entry.
    #[must_use]
    pub fn next_due(&self) -> Option<UnixMillis> {
        self.due.next
    }

    /// From now on answers name points in time as clocks do that replicated time is so far ahead
    /// of.
    pub fn set_ahead(&mut self, millis: i64) {
        self.ahead = millis;
    }

    /// What [`Machine::set_ahead`] has said last.
    #[must_use]
    pub fn ahead(&self) -> i64 {
        self.ahead
    }

    /// From now on this is noted of what happens to keys.
    pub fn set_interest(&mut self, interest: Interest) {
        self.notes.interest = interest;
    }

    /// What was noted since this was asked last.
    pub fn take_notices(&mut self) -> Notices {
        self.notes.take()
    }

    /// Writes down what is kept in memory, so that the rows are all there is to know.
    pub fn flush_meta(&mut self, rows: &mut impl Rows) {
        self.buckets.flush(self.layout, rows);
        self.flush_ledgers(rows);
        self.sessions.flush(|name, row| match row {
            Some(row) => rows.put(self.layout.meta(SESSION, name), row),
            None => rows.delete(self.layout.meta(SESSION, name)),
        });
        if active(Control::ApplyTwice) && self.meta.applied > Index(0) {
            let applied = self.meta.applied.prev();
            return Meta { applied, ..self.meta }.write(self.layout, rows);
        }
        self.meta.write(self.layout, rows);
    }

    /// That part of it which costs no more to write than what has changed.
    pub(super) fn flush_ledgers(&mut self, rows: &mut impl Rows) {
        self.moves.flush(self.layout, rows);
        self.trees.flush(self.layout, rows);
        self.watches.flush(self.layout, rows);
        self.scripts.flush(self.layout, rows);
        self.databases.flush(self.layout, rows);
    }

    /// What the state is wanted for as the entry that was applied last leaves it.
    pub fn take_moment(&mut self) -> Option<Moment> {
        self.moment.take()
    }

    /// What the entry that was applied last has published, in order.
    pub fn take_said(&mut self) -> Vec<Said> {
        std::mem::take(&mut self.said)
    }

    /// The epoch of each bucket, by bucket: data rows of earlier ones are forgotten.
    #[must_use]
    pub fn live_epochs(&self) -> &Arc<Vec<Epoch>> {
        self.buckets.epochs()
    }

    /// What it remembers of its moves.
    #[must_use]
    pub fn moves(&self) -> &Moves {
        self.moves.get()
    }

    /// Grows with every change of [`Machine::moves`] in this life of the machine.
    #[must_use]
    pub fn moves_revision(&self) -> u64 {
        self.moves.revision()
    }

    /// Bytes of keys and values that were forgotten with their bucket's epoch or their tree since this state was opened.
    #[must_use]
    pub fn forgotten_bytes(&self) -> u64 {
        self.buckets.forgotten
    }

    /// Which marks of changes are alive: data rows that mark changes of other moves are forgotten.
    #[must_use]
    pub fn live_marks(&self) -> LiveMarks {
        self.moves.get().live_marks()
    }

    /// The buckets that it serves, as runs of one epoch, by bucket: what the config table is told.
    #[must_use]
    pub fn owned_runs(&self) -> Vec<(BucketRange, Epoch)> {
        self.buckets.owned_runs()
    }

    /// How much it holds.
    #[must_use]
    pub fn stats(&self) -> MachineStats {
        MachineStats {
            keys: self.buckets.keys(),
            bytes: self.buckets.bytes(),
            buckets: self.buckets.count_served(),
            sessions: self.sessions.len() as u64,
            programs: self.programs(),
        }
    }
}

fn open_sessions(layout: Layout, rows: &impl Rows) -> Result<Sessions, OpenError> {
    let mut sessions = Sessions::default();
    let mut is_whole = true;
    let (from, to) = layout.meta_range(SESSION);
    rows.range(&from, &to, &mut |row, value| {
        is_whole = sessions.restore(&row[from.len()..], value).is_some();
        is_whole
    });
    if is_whole { Ok(sessions) } else { Err(super::DamagedRow("sessions").into()) }
}
