//! How the Redis ports of a node that stops close: first nobody new is let in, then everybody is let go,
//! each between two commands: at once if it has sent all, else after a grace. Whoever was let go and connects again
//! at once finds another node.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::futures::OwnedNotified;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// How long the listeners may take to close: each thread has to take its turn.
const LISTENERS: Duration = Duration::from_secs(1);
/// How long the rest of a pipeline or a transaction is still taken from a client.
const GRACE: Duration = Duration::from_millis(1_500);
/// No connection is cut off before this time: a little more than [`GRACE`] and the half second for which it lingers.
const CONNECTIONS: Duration = Duration::from_millis(2_250);

/// See the module's first lines.
#[derive(Debug, Default)]
pub(crate) struct Doors {
    listeners: Door,
    connections: Door,
    /// The end of [`GRACE`].
    last_call: OnceLock<Instant>,
}

#[derive(Debug, Default)]
struct Door {
    /// Each guest has a receiver.
    is_closed: watch::Sender<bool>,
    bell: Arc<Notify>,
}

/// What a listener or a connection holds for as long as it is there.
#[derive(Debug)]
pub(crate) struct Guest {
    must_go: watch::Receiver<bool>,
    /// One for all its waits: to join or leave those who wait touches their memory, under a lock.
    bell: Pin<Box<OwnedNotified>>,
}

impl Doors {
    /// A listener opens.
    pub(crate) fn listen(&self) -> Guest {
        self.listeners.guest()
    }

    /// A connection begins.
    pub(crate) fn enter(&self) -> Guest {
        self.connections.guest()
    }

    /// Whether no further command is to be taken, unless it belongs to a transaction that is open.
    pub(crate) fn are_shut(&self) -> bool {
        self.last_call.get().is_some_and(|at| *at <= Instant::now())
    }

    /// Resolves when a connection that waits for its client has to end: later if that has more to send.
    pub(crate) async fn show_out(&self, guest: &mut Guest, has_more: bool) {
        guest.told_to_go().await;
        if let Some(at) = self.last_call.get().filter(|_| has_more) {
            sleep_until(*at).await;
        }
    }

    /// Closes the listeners, then the connections, and waits for those until its patience is over; how many are left.
    pub(crate) async fn close(&self, patience: impl Future<Output = ()>) -> usize {
        let _ = timeout(LISTENERS, self.listeners.close()).await;
        self.last_call.get_or_init(|| Instant::now() + GRACE);
        let given_up = async {
            sleep(CONNECTIONS).await;
            patience.await;
        };
        tokio::select! {
            () = self.connections.close() => {}
            () = given_up => {}
        }
        self.connections.is_closed.receiver_count()
    }
}

impl Door {
    /// Resolves when the last guest has left.
    async fn close(&self) {
        self.is_closed.send_replace(true);
        self.bell.notify_waiters();
        self.is_closed.closed().await;
    }

    fn guest(&self) -> Guest {
        let bell = Box::pin(self.bell.clone().notified_owned());
        Guest { must_go: self.is_closed.subscribe(), bell }
    }
}

impl Guest {
    fn must_go(&self) -> bool {
        *self.must_go.borrow()
    }

    /// Resolves when it has to go.
    pub(crate) async fn told_to_go(&mut self) {
        // It hears what was rung since it came, also if it did not wait then (`Notify::notified_owned`).
        if !self.must_go() {
            self.bell.as_mut().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_are_let_go_when_the_last_listener_has_closed() {
        let doors = Doors::default();
        let (mut listener, mut connection) = (doors.listen(), doors.enter());
        let guests = async {
            listener.told_to_go().await;
            tokio::time::sleep(Duration::from_millis(20)).await;
            assert!(!connection.must_go(), "somebody may still come in");
            drop(listener);
            connection.told_to_go().await;
            drop(connection);
        };
        let (left, ()) = tokio::join!(doors.close(std::future::pending()), guests);
        assert_eq!(left, 0);
        assert!(doors.enter().must_go(), "whoever comes later leaves at once");
    }

    #[tokio::test]
    async fn what_is_under_way_is_waited_for_after_nothing_is_taken_any_more() {
        let doors = Doors::default();
        let (mut connection, _stuck) = (doors.enter(), doors.enter());
        let (there, is_gone) = tokio::sync::oneshot::channel::<()>();
        let begun = Instant::now();
        let guest = async {
            doors.show_out(&mut connection, true).await;
            assert!(doors.are_shut() && begun.elapsed() >= GRACE);
            sleep(CONNECTIONS - GRACE / 2).await;
            drop((connection, there));
        };
        let (left, ()) = tokio::join!(doors.close(async { _ = is_gone.await }), guest);
        assert_eq!(left, 1);
    }
}
