//! Scripts at work: what they ask for is carried out by the machine that runs them.

use super::budget::Budget;
use super::fault::{Answer, DamagedRow, Fault};
use super::state::Machine;
use crate::controls::{Control, active, wall};
use crate::effort::Cost;
use crate::ids::Bucket;
use crate::kv::acl::Rights;
use crate::kv::calls::{Call, Logged};
use crate::kv::command::Command;
use crate::kv::entry::REVERTIBLE_LEVEL;
use crate::kv::eval::{Digest, Eval};
use crate::kv::reply::Reply;
use crate::kv::script::{self, Keeper};
use crate::kv::trace::Trace;
use crate::rows::Rows;
use crate::shard::bucket_of;
use crate::time::UnixMillis;
use bytes::Bytes;

/// From this feature level on no two scripts that may write are told the same time: rate limiters make members of
/// it, and count them. A whole entry has one stamp, of milliseconds.
const OWN_TIME_LEVEL: u32 = 23;
/// The row of the time that was told last.
const TOLD: &[u8] = b"told";

/// A script that writes, as part of an entry.
struct Writing<'a, R> {
    machine: &'a mut Machine,
    rows: &'a mut R,
    /// What it has written has to be taken back.
    is_void: bool,
}

impl<R: Rows> Keeper for Writing<'_, R> {
    fn carry(&mut self, command: &Command) -> Answer {
        if active(Control::ScriptDiffers) && wall().0.is_multiple_of(4) {
            return Ok(Reply::Nil);
        }
        // What the script reads is no part of the entry's reply.
        let before = self.machine.budget;
        let admitted = before.admit_in_script(command).map_err(Fault::from);
        let answer = admitted.and_then(|()| self.machine.run(self.rows, command));
        self.machine.budget = before.with_rows_of(self.machine.budget);
        answer
    }

    fn note(&self, call: &Call<'_>) {
        self.machine.note(call);
    }

    fn log(&self, line: &dyn Fn() -> Logged) {
        self.machine.notes.logged(line);
    }

    fn work(&mut self) -> u64 {
        self.machine.take_work()
    }

    fn effort(&mut self) -> u64 {
        self.machine.effort.take()
    }

    fn ended(&self, effort: Cost, ran_away: bool) {
        self.machine.script_ended(effort, ran_away);
    }

    fn keys(&self) -> u64 {
        self.machine.buckets.keys()
    }

    fn run_id(&self) -> Digest {
        self.machine.run_id()
    }

    fn micros(&mut self) -> Result<u64, DamagedRow> {
        let now = self.machine.micros(self.rows, self.machine.meta.time)?;
        if self.level() >= OWN_TIME_LEVEL {
            let row = self.machine.layout.meta(TOLD, &[]);
            self.rows.put(row, Bytes::copy_from_slice(&now.to_le_bytes()));
        }
        Ok(now)
    }

    fn room(&self) -> usize {
        self.machine.budget.room()
    }

    fn level(&self) -> u32 {
        self.machine.budget.level()
    }

    fn take_back(&mut self, has_written: bool) -> bool {
        self.is_void = has_written;
        self.machine.runaways.script_met_limit.set(true);
        self.machine.attempts.is_some()
    }

    fn may_grow(&self) -> bool {
        !self.machine.budget.has_no_room
    }
}

/// A script that only reads.
struct Reading<'a, R> {
    machine: &'a Machine,
    rows: &'a R,
    now: UnixMillis,
}

impl<R: Rows> Keeper for Reading<'_, R> {
    fn carry(&mut self, command: &Command) -> Answer {
        self.machine.answer(self.rows, command, self.now)
    }

    fn note(&self, call: &Call<'_>) {
        self.machine.note(call);
    }

    fn log(&self, line: &dyn Fn() -> Logged) {
        self.machine.notes.logged(line);
    }

    fn work(&mut self) -> u64 {
        self.machine.take_work()
    }

    fn effort(&mut self) -> u64 {
        self.machine.effort.take()
    }

    fn ended(&self, effort: Cost, ran_away: bool) {
        self.machine.script_ended(effort, ran_away);
    }

    fn keys(&self) -> u64 {
        self.machine.buckets.keys()
    }

    fn run_id(&self) -> Digest {
        self.machine.run_id()
    }

    fn micros(&mut self) -> Result<u64, DamagedRow> {
        self.machine.micros(self.rows, self.now)
    }

    fn room(&self) -> usize {
        Budget::default().room()
    }

    fn level(&self) -> u32 {
        self.machine.budget.for_read().level()
    }

    fn take_back(&mut self, _has_written: bool) -> bool {
        self.machine.runaways.script_met_limit.set(true);
        // The level of an entry is that of its version, which is the same for 34 and 35.
        self.level() >= REVERTIBLE_LEVEL || self.machine.attempts.is_some()
    }

    fn may_grow(&self) -> bool {
        false
    }
}

impl Machine {
    fn note(&self, call: &Call<'_>) {
        self.notes.called(call);
        if let Some(trace) = &mut *self.trace.borrow_mut() {
            trace.note(call);
        }
    }

    /// The key of hashes is drawn for each cluster, and its digest does not give it away.
    fn run_id(&self) -> Digest {
        Digest::of(&self.meta.hash_key)
    }

    /// This time in microseconds, or the first that no script has been told.
    fn micros(&self, rows: &impl Rows, now: UnixMillis) -> Result<u64, DamagedRow> {
        let now = now.0.saturating_mul(1_000);
        let Some(told) = rows.get(&self.layout.meta(TOLD, &[])) else { return Ok(now) };
        let told = told[..].try_into().map_err(|_| DamagedRow("the time"))?;
        Ok(now.max(u64::from_le_bytes(told).saturating_add(1)))
    }

    pub(super) fn script_ended(&self, effort: Cost, ran_away: bool) {
        self.effort.spend(effort);
        if ran_away {
            self.runaways.count();
        }
    }

    pub(super) fn begin_trace(&self, script: &Command) {
        self.trace.replace(Some(Trace::new(script.shown_keys())));
    }

    pub(super) fn end_trace(&self, answer: Answer) -> Answer {
        let trace = self.trace.take().unwrap_or_default();
        Ok(trace.beside(answer?))
    }

    fn serves(&self, eval: &Eval) -> Result<(), Fault> {
        if eval.keys.is_empty() {
            self.buckets.served(Bucket(0))?;
        }
        for key in &eval.keys {
            self.buckets.served(bucket_of(key))?;
        }
        Ok(())
    }

    /// Carries out a script or a function that may write, within these rights if there are any.
    pub(super) fn eval(
        &mut self,
        rows: &mut impl Rows,
        command: &Command,
        rights: Option<&Rights>,
    ) -> Answer {
        let (command, audience) = match command {
            Command::Heard { audience, command } => (&**command, Some(audience)),
            command => (command, None),
        };
        let (Command::Eval(eval) | Command::Call { eval, .. }) = command else {
            return self.run(rows, command);
        };
        self.serves(eval)?;
        self.runaways.admit(command, self.budget.level())?;
        let prepared = match command {
            Command::Call { function, .. } => {
                self.functions.find(function, false, self.budget.level())?
            }
            _ => self.scripts.take(eval, self.budget.level())?,
        };
        self.work.set(0);
        self.effort.take();
        self.attempt(rows, |machine, rows| {
            let mut keeper = Writing { machine, rows, is_void: false };
            Ok((script::run(&prepared, eval, rights, audience, &mut keeper)?, keeper.is_void))
        })
    }

    /// The same for one that only reads.
    pub(super) fn eval_read_only(
        &self,
        rows: &impl Rows,
        command: &Command,
        rights: Option<&Rights>,
        now: UnixMillis,
    ) -> Answer {
        let (Command::Eval(eval) | Command::Call { eval, .. }) = command else {
            return self.answer(rows, command, now);
        };
        self.serves(eval)?;
        self.runaways.admit(command, self.budget.level())?;
        let prepared = match command {
            Command::Call { function, .. } => {
                self.functions.find(function, true, self.budget.level())?
            }
            _ => self.scripts.find(eval, self.budget.level())?,
        };
        self.work.set(0);
        self.effort.take();
        script::run(&prepared, eval, rights, None, &mut Reading { machine: self, rows, now })
    }
}
