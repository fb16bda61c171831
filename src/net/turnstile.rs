//! Keeps a thread's queue of tasks short while thousands of connections have work.
//!
//! Tokio runs tasks in the order in which they were woken. A heartbeat passes through several, and would wait behind
//! all connections at each of them, until peers take the node for lost. So connections get a slice of time between two
//! turns of the other tasks, and those for which it was not enough wait in a line here.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, Waker, ready};
use std::time::{Duration, Instant};
use tokio::task::yield_now;

/// Who gives out messages lets listeners that are behind [`pass`] after so many at most.
pub(crate) const MESSAGES_MAX: usize = 64;
/// With more bytes of messages that are not taken, listeners are behind.
pub(crate) const BEHIND_BYTES: usize = 1024 * 1024;
/// For connections that have just got work. Those of the line get as much again, so neither kind starves.
const SLICE: Duration = Duration::from_millis(10);
/// So many of the line are woken at a time.
const CALLED_MAX: usize = 256;

thread_local! {
    static LINE: RefCell<Line> = RefCell::default();
}

#[derive(Default)]
struct Line {
    /// Since all other tasks have had a turn: by connections that have just got work, and by those of the line.
    spent: [Duration; 2],
    /// [`keep`] runs. It does whenever somebody waits.
    is_kept: bool,
    /// By the number of each [`Place`].
    waiting: BTreeMap<u64, Waker>,
    drawn: u64,
}

impl Line {
    /// Whether [`keep`] has to be started: early, so that nobody waits unless the queue is long.
    fn spend(&mut self, kind: usize, time: Duration) -> bool {
        self.spent[kind] += time;
        self.spent[kind] >= SLICE / 2 && !std::mem::replace(&mut self.is_kept, true)
    }

    /// Begins a slice: those who are next.
    fn call(&mut self) -> Vec<Waker> {
        (self.spent, self.is_kept) = ([Duration::ZERO; 2], !self.waiting.is_empty());
        self.waiting.values().take(CALLED_MAX).cloned().collect()
    }
}

/// A place in the line, once it has a number.
#[derive(Default)]
struct Place(Option<u64>);

impl Place {
    /// Leaves the line if it may go on; else it joins, or stays.
    fn poll(&mut self, waker: &Waker, may_go: impl Fn(&Line, Option<u64>) -> bool) -> Poll<()> {
        LINE.with_borrow_mut(|line| {
            if may_go(line, self.0) {
                self.leave(line);
                return Poll::Ready(());
            }
            line.drawn += 1;
            line.waiting.insert(*self.0.get_or_insert(line.drawn), waker.clone());
            Poll::Pending
        })
    }

    fn leave(&mut self, line: &mut Line) {
        if let Some(number) = self.0.take() {
            line.waiting.remove(&number);
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        // The line may have gone first, with its thread.
        let _ = LINE.try_with(|line| self.leave(&mut line.borrow_mut()));
    }
}

/// Goes through the queue like any task, and so knows when all others have had a turn.
async fn keep() {
    loop {
        let called = LINE.with_borrow_mut(Line::call);
        if called.is_empty() {
            return;
        }
        called.into_iter().for_each(Waker::wake);
        yield_now().await;
    }
}

/// The work of a connection, done in its turn. For a task of a `LocalSet`.
pub(crate) fn in_turn<F: Future + Unpin>(mut work: F) -> impl Future<Output = F::Output> {
    let mut place = Place::default();
    poll_fn(move |context| {
        let kind = usize::from(place.0.is_some());
        ready!(place.poll(context.waker(), |line, _| line.spent[kind] < SLICE));
        let began = Instant::now();
        let polled = Pin::new(&mut work).poll(context);
        if LINE.with_borrow_mut(|line| line.spend(kind, began.elapsed())) {
            tokio::task::spawn_local(keep());
        }
        polled
    })
}

/// Whether connections wait for their turn.
pub(crate) fn has_line() -> bool {
    LINE.with_borrow(|line| !line.waiting.is_empty())
}

/// Ends when the connections that have work now have had their turn: so listeners keep up with messages.
pub(crate) async fn pass() {
    yield_now().await;
    let mut place = Place::default();
    let is_first = |line: &Line, number| line.waiting.keys().next().copied() == number;
    poll_fn(|context| place.poll(context.waker(), is_first)).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::rc::Rc;
    use tokio::task::{LocalSet, spawn_local};

    const TASKS: u32 = 600;
    /// What a step takes at least. If it takes longer, fewer fit into a slice.
    const STEP: Duration = Duration::from_micros(500);

    /// Starts connections that take so many steps each, and counts those.
    fn busy(steps: u32) -> Rc<Cell<u32>> {
        let taken = Rc::new(Cell::new(0));
        for taken in std::iter::repeat_n(taken.clone(), TASKS as usize) {
            spawn_local(in_turn(Box::pin(async move {
                for _ in 0..steps {
                    std::thread::sleep(STEP);
                    taken.set(taken.get() + 1);
                    yield_now().await;
                }
            })));
        }
        taken
    }

    #[tokio::test]
    async fn few_work_between_two_turns_of_another_task_and_all_in_the_end() {
        let other = || async {
            let (taken, mut seen, mut most) = (busy(2), 0, 0);
            let counting = spawn_local(async move {
                while seen < 2 * TASKS {
                    yield_now().await;
                    let before = std::mem::replace(&mut seen, taken.get());
                    most = most.max(seen - before);
                }
                most
            });
            counting.await.unwrap()
        };
        let most = LocalSet::new().run_until(other()).await;
        assert!(most * STEP <= 4 * SLICE, "{most}");
    }

    #[tokio::test]
    async fn who_lets_others_pass_comes_behind_them() {
        let giver = || async {
            let taken = busy(1);
            let passing = spawn_local(async move {
                pass().await;
                taken.get()
            });
            passing.await.unwrap()
        };
        assert_eq!(LocalSet::new().run_until(giver()).await, TASKS);
    }
}
