//! What a client sends while its connection is busy with earlier commands.
//!
//! Many clients write a whole pipeline before they read a reply (redis-py's `execute`, for one). If it is not read
//! while replies are stuck, both sides wait for ever once the sockets are full. And only who reads hears that a
//! client has gone.
//!
//! What must always hold: beyond one piece for each connection, all of it is bounded for the node as a whole.

use bytes::{BufMut, BytesMut};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const PIECE_BYTES: usize = 64 * 1024;

/// What the connections of a node may read ahead.
#[derive(Clone, Debug)]
pub(super) struct AheadRoom {
    pieces: usize,
    free: Arc<Semaphore>,
}

impl AheadRoom {
    pub(super) fn new(bytes: usize) -> Self {
        let pieces = bytes / PIECE_BYTES;
        Self { pieces, free: Arc::new(Semaphore::new(pieces)) }
    }
}

/// See the module's first lines.
pub(super) struct Ahead {
    room: AheadRoom,
    full: VecDeque<(BytesMut, OwnedSemaphorePermit)>,
    last: BytesMut,
    /// When bytes came last.
    came_at: Option<Instant>,
}

impl Ahead {
    pub(super) fn new(room: AheadRoom) -> Self {
        Self { room, full: VecDeque::new(), last: BytesMut::new(), came_at: None }
    }

    pub(super) fn bytes(&self) -> usize {
        self.full.len() * PIECE_BYTES + self.last.len()
    }

    /// Whether it takes no more until there is room.
    pub(super) fn needs_room(&self) -> bool {
        self.last.len() == PIECE_BYTES
    }

    /// Whether it has more than half of the room.
    pub(super) fn has_most(&self) -> bool {
        2 * self.full.len() > self.room.pieces
    }

    /// Whether nothing has been read for so long.
    pub(super) fn is_silent_for(&self, time: Duration) -> bool {
        self.came_at.is_none_or(|at| at.elapsed() >= time)
    }

    /// Reads some more, once there is room; `false` if no more will come. Nothing is lost if it is not awaited.
    pub(super) async fn read(&mut self, from: &mut (impl AsyncRead + Unpin)) -> io::Result<bool> {
        if self.needs_room() {
            let room = self.room.free.clone().acquire_owned().await.expect("it is never closed");
            let full = std::mem::replace(&mut self.last, BytesMut::with_capacity(PIECE_BYTES));
            self.full.push_back((full, room));
        }
        let most = PIECE_BYTES - self.last.len();
        match from.read_buf(&mut (&mut self.last).limit(most)).await {
            // What rustls makes of a FIN without `close_notify`. Commands tell their own ends.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(error) => Err(error),
            Ok(0) => Ok(false),
            Ok(_) => {
                self.came_at = Some(Instant::now());
                Ok(true)
            }
        }
    }

    /// The piece that came first, if there is any.
    pub(super) fn take(&mut self) -> Option<BytesMut> {
        let full = self.full.pop_front().map(|(piece, _)| piece);
        full.or_else(|| (!self.last.is_empty()).then(|| std::mem::take(&mut self.last)))
    }
}
