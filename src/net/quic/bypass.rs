//! A way past a long frame. Only whole frames are delivered, so one that takes seconds on a slow link
//! would make its sender seem dead to the other side, which would elect another leader.
//!
//! While a frame of the Raft lane is long in coming, its receiver says so by empty datagrams. Its sender
//! may then put small frames into datagrams, which quinn sends before the data of any stream
//! (`Connection::populate_packet`). They may be lost, and overtake others. Nodes of earlier releases
//! take no datagrams, and get none.
//!
//! Must always hold: what goes this way also goes on the lane, and does no harm early or twice.
//! `actors/outbox.rs` and the warden choose it.

use super::inbound::Inbound;
use crate::ids::NodeId;
use crate::limits;
use crate::lock::locked;
use crate::net::wire::Lane;
use bytes::Bytes;
use quinn::Connection;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// Datagrams that wait to be sent, and to be read, bytes.
pub(super) const BUFFER_BYTES: usize = 64 * 1024;
/// After so long a frame is long in coming; that is said again as often.
const LONG: Duration = Duration::from_millis(100);
/// For so long after it was said last the way is open.
const OPEN: Duration = Duration::from_secs(1);
/// After so long its sender is of no use for now, though it lives: as long as a node may be silent.
const LATE: Duration = limits::TICK.saturating_mul(limits::ELECTION_TICKS);

/// The way to one peer.
#[derive(Debug, Default)]
pub(super) struct Bypass {
    is_open: AtomicBool,
    connection: Mutex<Option<Connection>>,
    /// A frame from the peer has been coming for long.
    is_late: AtomicBool,
}

impl Bypass {
    pub(super) fn is_open(&self) -> bool {
        self.is_open.load(Relaxed)
    }

    pub(super) fn is_late(&self) -> bool {
        self.is_late.load(Relaxed)
    }

    pub(super) fn send(&self, frame: Bytes) {
        if let Some(connection) = &*self.connection() {
            // One that is too large for a packet is lost, as any may be.
            let _ = connection.send_datagram(frame);
        }
    }

    /// The connection is gone.
    pub(super) fn end(&self) {
        self.set(None);
        self.is_late.store(false, Relaxed);
    }

    fn set(&self, connection: Option<Connection>) {
        self.is_open.store(connection.is_some(), Relaxed);
        *self.connection() = connection;
    }

    fn connection(&self) -> MutexGuard<'_, Option<Connection>> {
        locked(&self.connection)
    }

    /// Reads the datagrams of a connection.
    pub(super) async fn serve(
        self: Arc<Self>,
        connection: Connection,
        from: NodeId,
        inbound: Arc<dyn Inbound>,
    ) {
        let mut asked_at = Instant::now();
        loop {
            let next = connection.read_datagram();
            let left = OPEN.saturating_sub(asked_at.elapsed());
            let datagram = if self.is_open() { timeout(left, next).await } else { Ok(next.await) };
            match datagram {
                Ok(Ok(frame)) if frame.is_empty() => {
                    asked_at = Instant::now();
                    self.set(Some(connection.clone()));
                }
                Ok(Ok(frame)) => inbound.frames(from, Lane::Raft, vec![frame]),
                Ok(Err(_)) => return,
                Err(_) => self.set(None),
            }
        }
    }
}

/// The receiver's side.
pub(super) struct Wait {
    bypass: Arc<Bypass>,
    connection: Connection,
    /// When a part of the present frame came first, and when its sender was told last.
    since: Option<(Instant, Instant)>,
}

impl Wait {
    pub(super) fn new(bypass: Arc<Bypass>, connection: Connection) -> Self {
        Self { bypass, connection, since: None }
    }

    /// Bytes of the Raft lane have come, which did or did not end a frame.
    pub(super) fn came(&mut self, has_ended: bool) {
        if has_ended {
            if self.since.take().is_some() {
                self.bypass.is_late.store(false, Relaxed);
            }
            return;
        }
        let now = Instant::now();
        let (began, told) = self.since.get_or_insert((now, now));
        if now - *told >= LONG {
            *told = now;
            self.bypass.is_late.store(now - *began >= LATE, Relaxed);
            // Lost: it is said again.
            let _ = self.connection.send_datagram(Bytes::new());
        }
    }
}
