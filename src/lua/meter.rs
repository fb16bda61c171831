//! What a script uses: steps, [time](crate::effort), and bytes that it holds. All are counted the same way on every
//! replica, so that a script that goes too far fails on all of them or on none.
//!
//! Also sees to the end of tables and functions. Those that hold each other in a circle are emptied when the
//! script is over; and long chains fall apart one by one, not as deep as they are long.

use crate::effort::{Cost, Effort};
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::{Rc, Weak};

/// How far a script may go.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Steps: instructions, and what costs as much.
    pub steps: u64,
    /// Units of [`Effort`].
    pub effort: u64,
    /// Whether [toil](Meter::toil) counts among them.
    pub counts_toil: bool,
    /// Whether it runs as in earlier releases, which count less memory and differ from Redis in
    /// small things. `kv/machine/tests/quirks.rs` has each.
    pub has_quirks: bool,
    /// Whether the values that a function unpacks count as held while it gathers them.
    pub bounds_results: bool,
    /// Whether it does as the Lua of Redis where the language leaves a result open: the order of fields, the length of a
    /// table with holes, ties in a sort, the numbers behind a seed, the bits of huge numbers, and the sign of `0/0`.
    /// And in corners of its libraries: `kv/machine/tests/levels/scripts.rs` has each.
    pub follows_lua: bool,
    /// Whether all of a text counts also where only a part of it is looked at, or none, as in earlier releases.
    pub counts_whole_texts: bool,
    /// Whether it finds `coroutine`.
    pub has_coroutines: bool,
    /// Whether a call pays for a function with many registers.
    pub counts_registers: bool,
    /// Bytes held at a time.
    pub bytes: usize,
}

/// It went too far. No `pcall` catches this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Excess {
    /// Too many steps, or too much effort.
    #[error("it ran for too long")]
    Steps,
    /// Too many bytes.
    #[error("it took too much memory")]
    Bytes,
    /// The host goes on no more.
    #[error("the host ended it")]
    Host,
}

/// Something that may hold others.
pub(super) trait Part {
    /// Lets go of all that it holds.
    fn empty(&self);
}

/// See the module's first lines.
pub struct Meter {
    limits: Limits,
    /// Those of steps and of effort, as they are by now.
    most: Cell<[u64; 2]>,
    steps: Cell<u64>,
    effort: Effort,
    bytes: Cell<usize>,
    last_name: Cell<u64>,
    parts: RefCell<Vec<Weak<dyn Part>>>,
    /// With so many parts those that are gone are forgotten.
    parts_max: Cell<usize>,
    falling: RefCell<Vec<Rc<dyn Part>>>,
    is_clearing: Cell<bool>,
}

/// Bytes that count until it is dropped.
pub(super) struct Account {
    pub(super) meter: Rc<Meter>,
    bytes: Cell<usize>,
}

impl Account {
    pub(super) fn new(meter: &Rc<Meter>) -> Self {
        Self { meter: meter.clone(), bytes: Cell::new(0) }
    }

    #[inline]
    pub(super) fn hold(&self, bytes: usize) -> Result<(), Excess> {
        self.meter.hold(bytes)?;
        self.bytes.set(self.bytes.get() + bytes);
        Ok(())
    }

    pub(super) fn release(&self, bytes: usize) {
        self.bytes.set(self.bytes.get().saturating_sub(bytes));
        self.meter.release(bytes);
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.meter.release(self.bytes.get());
    }
}

/// Bytes that a step may move.
pub(super) const BYTES_PER_STEP: usize = 64;
const PARTS_MIN: usize = 1024;

impl Meter {
    pub(super) fn new(limits: Limits) -> Rc<Self> {
        Rc::new(Self {
            limits,
            most: Cell::new([limits.steps, limits.effort]),
            steps: Cell::new(0),
            effort: Effort::default(),
            bytes: Cell::new(0),
            last_name: Cell::new(0),
            parts: RefCell::default(),
            parts_max: Cell::new(PARTS_MIN),
            falling: RefCell::default(),
            is_clearing: Cell::new(false),
        })
    }

    /// See [`Limits::has_quirks`].
    #[must_use]
    pub fn has_quirks(&self) -> bool {
        self.limits.has_quirks
    }

    /// See [`Limits::follows_lua`].
    #[must_use]
    pub fn follows_lua(&self) -> bool {
        self.limits.follows_lua
    }

    /// Counts a text of so many bytes that is not gone through, [if that counts](Limits::counts_whole_texts).
    pub(super) fn pass_by(&self, bytes: usize) -> Result<(), Excess> {
        if self.counts_whole_texts() { self.walk(bytes) } else { Ok(()) }
    }

    pub(super) fn counts_whole_texts(&self) -> bool {
        self.limits.counts_whole_texts
    }

    pub(super) fn has_coroutines(&self) -> bool {
        self.limits.has_coroutines
    }

    pub(super) fn counts_registers(&self) -> bool {
        self.limits.counts_registers
    }

    /// Whether a function may gather so many values to return.
    ///
    /// # Errors
    /// When they have no room.
    pub fn may_return(&self, values: usize) -> Result<(), Excess> {
        // That of a value, fixed here since it decides what a script does.
        const BYTES: usize = 16;
        if self.limits.bounds_results { self.has_room(values * BYTES) } else { Ok(()) }
    }

    /// Counts steps.
    ///
    /// # Errors
    /// When there were too many.
    pub fn step(&self, steps: u64) -> Result<(), Excess> {
        let total = self.steps.get().saturating_add(steps);
        self.steps.set(total);
        let [steps_max, effort_max] = self.most.get();
        let is_over = total > steps_max || self.effort.spent() > effort_max;
        if is_over { Err(Excess::Steps) } else { Ok(()) }
    }

    /// Lets it take so many times its limits of steps and of effort, unless it may take more already.
    pub fn prolong(&self, times: u64) {
        let most = [self.limits.steps, self.limits.effort].map(|most| most.saturating_mul(times));
        self.most.set(most.max(self.most.get()));
    }

    /// Counts what takes longer than its steps say. Too much of it ends the script with its next step.
    pub fn spend(&self, cost: Cost) {
        self.effort.spend(cost);
    }

    /// The same for what a single step goes through, which entries of early feature levels do not count.
    pub fn toil(&self, cost: Cost) {
        if self.limits.counts_toil {
            self.spend(cost);
        }
    }

    /// Counts the steps that it takes to go through so many bytes.
    ///
    /// # Errors
    /// When there were too many.
    pub fn walk(&self, bytes: usize) -> Result<(), Excess> {
        self.step((bytes / BYTES_PER_STEP) as u64)
    }

    /// Counts bytes that are held from now on.
    ///
    /// # Errors
    /// When there are too many.
    pub fn hold(&self, bytes: usize) -> Result<(), Excess> {
        let total = self.bytes.get().saturating_add(bytes);
        if total > self.limits.bytes {
            return Err(Excess::Bytes);
        }
        self.bytes.set(total);
        Ok(())
    }

    /// Counts bytes that are no value, while the script goes on: it may do the same again meanwhile.
    pub(super) fn keep(self: &Rc<Self>, bytes: usize) -> Result<Account, Excess> {
        let account = Account::new(self);
        account.hold(if self.has_quirks() { 0 } else { bytes })?;
        Ok(account)
    }

    /// Whether there is room for so many bytes.
    ///
    /// # Errors
    /// When there is not.
    pub fn has_room(&self, bytes: usize) -> Result<(), Excess> {
        let total = self.bytes.get().saturating_add(bytes);
        if total > self.limits.bytes { Err(Excess::Bytes) } else { Ok(()) }
    }

    /// Bytes held now.
    #[must_use]
    pub fn held(&self) -> usize {
        self.bytes.get()
    }

    /// Steps taken so far.
    #[must_use]
    pub fn steps_taken(&self) -> u64 {
        self.steps.get()
    }

    /// Units of effort so far.
    #[must_use]
    pub fn effort_spent(&self) -> u64 {
        self.effort.spent()
    }

    pub(super) fn release(&self, bytes: usize) {
        self.bytes.set(self.bytes.get().saturating_sub(bytes));
    }

    /// What a table or function is called when it is shown: no address, which each replica has its own of.
    pub(super) fn name(&self) -> u64 {
        self.last_name.set(self.last_name.get() + 1);
        self.last_name.get()
    }

    /// Remembers what may become part of a circle.
    pub(super) fn know(&self, part: Weak<dyn Part>) {
        let mut parts = self.parts.borrow_mut();
        if parts.len() >= self.parts_max.get() {
            parts.retain(|part| part.strong_count() > 0);
            self.parts_max.set((parts.len() * 2).max(PARTS_MIN));
        }
        parts.push(part);
    }

    /// Takes what somebody held who is gone.
    pub(super) fn drop_later(&self, parts: impl Iterator<Item = Rc<dyn Part>>) {
        self.falling.borrow_mut().extend(parts);
        if self.is_clearing.replace(true) {
            return;
        }
        loop {
            let next = self.falling.borrow_mut().pop();
            let Some(next) = next else { break };
            // It may bring others here.
            drop(next);
        }
        self.is_clearing.set(false);
    }

    /// The script is over.
    pub(super) fn clear(&self) {
        let parts = std::mem::take(&mut *self.parts.borrow_mut());
        for part in parts {
            if let Some(part) = part.upgrade() {
                part.empty();
            }
        }
    }
}

impl fmt::Debug for Meter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} steps, {} bytes", self.steps.get(), self.bytes.get())
    }
}
