//! How the Redis ports of a node that stops close: first nobody new is let in, then everybody is let go,
//! each between two commands. Whoever was let go and connects again at once finds another node.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::futures::OwnedNotified;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// How long the listeners may take to close: each thread has to take its turn.
const LISTENERS: Duration = Duration::from_secs(1);
/// How long connections may take to finish what they have begun. Then they are cut off.
const CONNECTIONS: Duration = Duration::from_secs(2);

/// See the module's first lines.
#[derive(Debug, Default)]
pub(crate) struct Doors {
    listeners: Door,
    connections: Door,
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

    /// Closes the listeners, then the connections, and waits for each; how many connections are left.
    pub(crate) async fn close(&self) -> usize {
        for (door, patience) in [(&self.listeners, LISTENERS), (&self.connections, CONNECTIONS)] {
            door.is_closed.send_replace(true);
            door.bell.notify_waiters();
            let _ = timeout(patience, door.is_closed.closed()).await;
        }
        self.connections.is_closed.receiver_count()
    }
}

impl Door {
    fn guest(&self) -> Guest {
        let bell = Box::pin(self.bell.clone().notified_owned());
        Guest { must_go: self.is_closed.subscribe(), bell }
    }
}

impl Guest {
    /// Whether it has to go.
    pub(crate) fn must_go(&self) -> bool {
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
        let (left, ()) = tokio::join!(doors.close(), guests);
        assert_eq!(left, 0);
        assert!(doors.enter().must_go(), "whoever comes later leaves at once");
    }
}
