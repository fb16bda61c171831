//! How the operating system schedules a node's threads, and when the event loop sleeps.
//!
//! Linux lets a thread that wakes take the processor from one that works (`sched(7)`, wake-up preemption).
//! For a pipeline of threads that hand batches on, that is the worst order: each small event is handled at
//! once, and every hand-over costs a switch, a packet and a sync of its own. As `SCHED_BATCH` a woken thread
//! waits until the running one has finished its slice or sleeps, so that what arrives meanwhile is handled
//! together. Where a processor is idle, nothing waits.

use crate::actors::cycles;
use nix::libc;
use std::cell::RefCell;
use std::io;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};

/// A thread stands back for at most so many times as long as it works …
const YIELDED_PER_WORKED: f64 = 3.0;
/// … and saves up, or owes, no more than so many seconds of it.
const CREDIT_MAX: f64 = 0.05;

thread_local! {
    /// When this thread woke last, and what it may give away.
    static TURN: RefCell<(Instant, Credit)> = RefCell::new((Instant::now(), Credit(0.0)));
}

/// Seconds for which a thread may still leave the processor to others. A busy program beside the node keeps what it
/// is given for a whole time slice, and each step of each command would wait for that.
struct Credit(f64);

impl Credit {
    /// After a turn that took so long: stands back if it can afford that.
    fn spend(&mut self, worked: Duration, stand_back: impl FnOnce() -> Duration) {
        self.0 = (self.0 + worked.as_secs_f64() * YIELDED_PER_WORKED).min(CREDIT_MAX);
        if self.0 > 0.0 {
            self.0 = (self.0 - stand_back().as_secs_f64()).max(-CREDIT_MAX);
        }
    }
}

/// Has this thread, and those that it starts from now on, scheduled for throughput.
///
/// # Errors
/// When the operating system forbids it; then all works as before, at somewhat more cost.
#[expect(unsafe_code, reason = "no safe wrapper leaves the niceness alone")]
pub(super) fn in_batches() -> io::Result<()> {
    let parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: the call reads `parameters`, which outlives it, and writes nothing; 0 is this thread.
    match unsafe { libc::sched_setscheduler(0, libc::SCHED_BATCH, &raw const parameters) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// The runtime of a thread of actors. Before it sleeps it lets others have the processor: what they
/// hand it then is worth a turn together.
///
/// # Panics
/// When the operating system has no event queue to give.
pub(super) fn runtime() -> Runtime {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().on_thread_park(before_sleep);
    builder.on_thread_unpark(|| TURN.with_borrow_mut(|(woke, _)| *woke = Instant::now()));
    builder.build().expect("an event queue")
}

fn before_sleep() {
    let now = Instant::now();
    let stand_back = || {
        std::thread::yield_now();
        now.elapsed()
    };
    TURN.with_borrow_mut(|(woke, credit)| {
        cycles::end(now - *woke);
        credit.spend(now - *woke, stand_back);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy() -> String {
        let text = std::fs::read_to_string("/proc/thread-self/sched").expect("Linux tells it");
        let line = text.lines().find(|line| line.starts_with("policy")).expect("a policy");
        line.rsplit(' ').next().expect("a number").to_owned()
    }

    #[test]
    fn a_thread_seldom_stands_back_for_who_keeps_the_processor() {
        let of_a_thousand = |micros| {
            let (mut credit, mut times) = (Credit(0.0), 0);
            for _ in 0..1_000 {
                credit.spend(Duration::from_micros(30), || {
                    times += 1;
                    Duration::from_micros(micros)
                });
            }
            times
        };
        assert_eq!((of_a_thousand(80), of_a_thousand(4_000)), (1_000, 23));
    }

    #[test]
    fn threads_are_scheduled_as_the_one_that_started_them() {
        std::thread::spawn(|| {
            in_batches().expect("needs no privilege");
            assert_eq!(policy(), libc::SCHED_BATCH.to_string());
            let child = std::thread::spawn(policy).join().expect("it does not panic");
            assert_eq!(child, libc::SCHED_BATCH.to_string());
        })
        .join()
        .expect("it does not panic");
    }
}
