//! A point within an entry, or before it, to which a machine can go back. Only the last one counts.

use super::desk::Desk;
use super::due::Due;
use super::fault::OpenError;
use super::libraries::Functions;
use super::notes::Noted;
use super::state::{Machine, Moment};
use crate::kv::trace::Trace;
use crate::rows::Rows;
use crate::time::UnixMillis;

/// What neither rows, buckets nor trees remember of it.
pub(super) struct Outset {
    time: UnixMillis,
    due: Due,
    /// The version of the libraries.
    functions: u64,
    noted: Noted,
    moment: Option<Moment>,
    trace: Option<Trace>,
}

impl Machine {
    /// The desk must be clear.
    pub(super) fn set_out(&mut self, rows: &mut impl Rows) -> Outset {
        self.flush_ledgers(rows);
        self.set_revertible(rows, true);
        Outset {
            time: self.meta.time,
            due: self.due.known(),
            functions: self.functions.libraries.version,
            noted: self.notes.noted(),
            moment: self.moment,
            trace: self.trace.get_mut().clone(),
        }
    }

    pub(super) fn set_revertible(&mut self, rows: &mut impl Rows, yes: bool) {
        rows.set_revertible(yes);
        self.buckets.set_revertible(yes);
        self.trees.set_revertible(yes);
    }

    /// Reads little: a program that names keys of another group gets here with each of its scripts.
    pub(super) fn go_back(&mut self, rows: &mut impl Rows, to: &Outset) -> Result<(), OpenError> {
        rows.revert();
        self.buckets.revert();
        self.due.revert(&to.due);
        self.moves.revert(self.layout, rows)?;
        self.watches.revert(self.layout, rows)?;
        self.scripts.revert(self.layout, rows)?;
        self.databases.revert(self.layout, rows)?;
        self.trees.revert(self.layout, rows)?;
        if self.functions.libraries.version != to.functions {
            self.functions = Functions::open(self.layout, rows)?;
        }
        self.notes.revert(&to.noted);
        self.trace.replace(to.trace.clone());
        (self.meta.time, self.desk, self.moment) = (to.time, Desk::default(), to.moment);
        Ok(())
    }
}
