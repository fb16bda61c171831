//! Whose turn it is among the worker threads to take a new connection. All of them accept, but mostly the same one is
//! the first to wake, and would keep all of an application's pool.

use crate::lock::locked;
use std::sync::{Mutex, MutexGuard};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// See the module's first lines. What is on its way has a place among the node's connections, so it is bounded.
pub(super) struct Rota<T>(Mutex<Workers<T>>);

struct Workers<T> {
    all: Vec<UnboundedSender<T>>,
    turns: usize,
}

impl<T> Rota<T> {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Workers { all: Vec::new(), turns: 0 }))
    }

    /// A worker takes part from now on: its number, and what others hand to it.
    pub(super) fn join(&self) -> (usize, UnboundedReceiver<T>) {
        let ((sender, handed), mut workers) = (unbounded_channel(), self.workers());
        workers.all.push(sender);
        (workers.all.len() - 1, handed)
    }

    /// Who is next, unless that is the worker of this number itself.
    pub(super) fn next_but(&self, own: usize) -> Option<UnboundedSender<T>> {
        let mut workers = self.workers();
        workers.turns = (workers.turns + 1) % workers.all.len();
        (workers.turns != own).then(|| workers.all[workers.turns].clone())
    }

    fn workers(&self) -> MutexGuard<'_, Workers<T>> {
        locked(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_worker_gets_its_share_whoever_accepts() {
        let rota = Rota::new();
        let workers = [(); 3].map(|()| rota.join());
        for other in (0..30).filter_map(|_| rota.next_but(1)) {
            other.send(()).unwrap();
        }
        assert_eq!(
            workers.map(|(number, handed)| (number, handed.len())),
            [(0, 10), (1, 0), (2, 10)]
        );
    }
}
