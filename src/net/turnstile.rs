//! Keeps a thread's queue of tasks short while thousands have work.
//!
//! Tokio runs tasks in the order in which they were woken. A heartbeat passes through several, and would wait behind
//! all listeners of a channel at each of them, until peers take the node for lost. So they wait here instead.

use std::sync::Arc;
use tokio::sync::Semaphore;

/// Who gives out messages passes again behind so many, and who takes them behind twice as many: so they keep up.
pub(crate) const MESSAGES_MAX: usize = 64;
/// So many pass between two turns of the other tasks.
const AT_A_TIME: usize = 16;

thread_local! {
    static PLACES: Arc<Semaphore> = Arc::new(Semaphore::new(AT_A_TIME));
}

/// Ends when those who came before have passed, and the thread's other tasks have had their turn.
pub(crate) async fn pass() {
    let _place = PLACES.with(Arc::clone).acquire_owned().await;
    tokio::task::yield_now().await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    #[tokio::test]
    async fn few_pass_between_two_turns_of_another_task() {
        const TASKS: usize = 2_000;
        let passed = Arc::new(AtomicUsize::new(0));
        for passed in std::iter::repeat_n(passed.clone(), TASKS) {
            tokio::spawn(async move {
                for _ in 0..3 {
                    pass().await;
                    passed.fetch_add(1, Relaxed);
                }
            });
        }
        let other = tokio::spawn(async move {
            let (mut seen, mut most) = (0, 0);
            while seen < 3 * TASKS {
                tokio::task::yield_now().await;
                let before = std::mem::replace(&mut seen, passed.load(Relaxed));
                most = most.max(seen - before);
            }
            most
        });
        let most = other.await.unwrap();
        assert!(most <= 4 * AT_A_TIME, "{most}");
    }
}
