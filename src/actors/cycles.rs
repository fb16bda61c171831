//! Counts the cycles of the event loops, for INFO. A cycle lasts from a thread's waking to its next sleep.

use super::tallies::Counter;
use std::cell::Cell;
use std::time::Duration;

thread_local! {
    /// Commands of the present cycle.
    static COMMANDS: Cell<u64> = const { Cell::new(0) };
}

/// This thread has taken so many commands from a client.
pub(super) fn took(commands: usize) {
    Counter::Commands.add(commands);
    COMMANDS.set(COMMANDS.get() + commands as u64);
}

/// This thread is about to sleep.
pub(super) fn end(worked: Duration) {
    Counter::Cycles.add(1);
    Counter::CycleNanos.add_time(worked);
    Counter::CycleNanosMax.raise_to(worked.as_nanos() as u64);
    if let commands @ 1.. = COMMANDS.take() {
        Counter::CommandNanos.add_time(worked);
        Counter::CycleCommandsMax.raise_to(commands);
    }
}
