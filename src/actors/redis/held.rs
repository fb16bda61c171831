//! The room for large requests: what connections hold of them, from their headers to their answers, is bounded
//! for the node as a whole. Who finds no room waits, and the client's bytes stay in its socket. Large answers have
//! a room of their own, which is taken before they are asked for, as far as can be told then. So have open
//! transactions, with the requests that come within them, and pipelines that are read on, which never wait for it.
//!
//! What must always hold:
//! - room is given to those who wait in turn, for a whole request at once, so far as its headers tell;
//! - some is set aside, and given only for what has a medium size so far: a few clients that stall within huge
//!   values take all the rest, and more of them are next in turn. An MSET that grows on keeps what it has of it;
//! - one request at a time goes on without room. So nobody waits for ever: one request may be larger than all
//!   room, and all room may be taken by halves of requests (an MSET tells each value's length only when it comes);
//! - who has room and sends nothing is let go if others wait.

use crate::limits::{ASIDE_BYTES, MEDIUM_BYTES_MAX};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until};

/// So much of a request, or of an answer, takes no room, bytes: nearly all never cost a look at what all threads
/// share.
pub(super) const FREE_BYTES: usize = 32 * 1024;
/// Room is given in pieces of so many bytes.
const PIECE_BYTES: usize = 4 * 1024;
/// While others wait: how long a client may send nothing, or take to send what goes on without room.
const PATIENCE: Duration = Duration::from_secs(15);

/// See the module's first lines.
#[derive(Debug)]
pub(crate) struct Room {
    /// Each is given to those who wait in turn.
    pieces: Arc<Semaphore>,
    aside: Arc<Semaphore>,
    extra: Arc<Semaphore>,
    /// Of all pieces together, but for those aside.
    bytes: usize,
    waiting: AtomicUsize,
    patience: Duration,
}

impl Room {
    /// For so many bytes.
    pub(crate) fn new(bytes: usize) -> Self {
        Self {
            pieces: Arc::new(Semaphore::new(bytes / PIECE_BYTES)),
            aside: Arc::new(Semaphore::new(0)),
            extra: Arc::new(Semaphore::new(1)),
            bytes: bytes / PIECE_BYTES * PIECE_BYTES,
            waiting: AtomicUsize::new(0),
            patience: PATIENCE,
        }
    }

    /// For so many bytes, and [`ASIDE_BYTES`] more.
    pub(crate) fn with_aside(bytes: usize) -> Self {
        Self { aside: Arc::new(Semaphore::new(ASIDE_BYTES / PIECE_BYTES)), ..Self::new(bytes) }
    }

    /// Connections that wait.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.load(Relaxed)
    }

    /// Resolves when somebody has been kept waiting for long.
    pub(super) async fn crowded(&self) {
        loop {
            sleep(self.patience).await;
            if self.waiting() > 0 {
                return;
            }
        }
    }
}

/// Counts one who waits, also if it gives up.
struct Waiting<'a>(&'a Room);

impl<'a> Waiting<'a> {
    fn new(room: &'a Room) -> Self {
        room.waiting.fetch_add(1, Relaxed);
        Self(room)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Relaxed);
    }
}

/// Some of one semaphore.
#[derive(Default)]
struct Pieces(Option<OwnedSemaphorePermit>);

impl Pieces {
    fn count(&self) -> usize {
        self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }

    fn add(&mut self, more: OwnedSemaphorePermit) {
        match &mut self.0 {
            Some(taken) => taken.merge(more),
            none => *none = Some(more),
        }
    }

    fn try_add(&mut self, of: &Arc<Semaphore>, count: u32) -> bool {
        of.clone().try_acquire_many_owned(count).map(|more| self.add(more)).is_ok()
    }
}

/// What one connection has of the room. Gives everything back when dropped.
pub(super) struct Held {
    room: Arc<Room>,
    taken: Pieces,
    aside: Pieces,
    /// It goes on without room; its patience runs from then.
    extra: Option<(OwnedSemaphorePermit, Instant)>,
}

impl Held {
    /// Nothing yet.
    pub(super) fn new(room: Arc<Room>) -> Self {
        Self { room, taken: Pieces::default(), aside: Pieces::default(), extra: None }
    }

    /// Whether it has taken any room.
    pub(super) fn is_holding(&self) -> bool {
        self.pieces() > 0 || self.extra.is_some()
    }

    /// All requests that were whole are answered.
    pub(super) fn answered(&mut self) {
        (self.taken, self.aside, self.extra) = Default::default();
    }

    /// Whether it has room for so many bytes, or gets it at once.
    pub(super) fn try_hold(&mut self, bytes: usize) -> bool {
        let missing = self.missing(bytes);
        if bytes <= FREE_BYTES || missing == 0 || self.extra.is_some() {
            return true;
        }
        self.taken.try_add(&self.room.pieces, missing)
            || (bytes <= MEDIUM_BYTES_MAX && self.aside.try_add(&self.room.aside, missing))
    }

    /// Waits until a request of so many bytes, as far as is known, may be read on.
    pub(super) async fn hold(&mut self, bytes: usize) {
        if self.try_hold(bytes) {
            return;
        }
        let (room, missing) = (self.room.clone(), self.missing(bytes));
        let _waiting = Waiting::new(&room);
        tokio::select! {
            biased;
            // Not if they can never be enough: the first who waits would gather all that come free.
            more = room.pieces.clone().acquire_many_owned(missing), if bytes <= room.bytes => {
                self.taken.add(more.expect("it is never closed"));
            }
            more = room.aside.clone().acquire_many_owned(missing), if bytes <= MEDIUM_BYTES_MAX => {
                self.aside.add(more.expect("it is never closed"));
            }
            extra = room.extra.clone().acquire_owned() => {
                self.extra = Some((extra.expect("it is never closed"), Instant::now()));
            }
        }
    }

    fn pieces(&self) -> usize {
        self.taken.count() + self.aside.count()
    }

    /// Pieces.
    fn missing(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.div_ceil(PIECE_BYTES).saturating_sub(self.pieces())).unwrap_or(u32::MAX)
    }

    /// Resolves when the client has kept others waiting for too long. To be asked anew after each read.
    pub(super) async fn outstayed(&mut self) {
        let has_pieces = self.pieces() > 0;
        match &mut self.extra {
            Some((_, since)) => loop {
                sleep_until(*since + self.room.patience).await;
                if self.room.waiting() > 0 {
                    return;
                }
                *since = Instant::now();
            },
            None if has_pieces => self.room.crowded().await,
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::future::Future;
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};
    use tokio::time::timeout;

    const MIB: usize = 1024 * 1024;

    /// One whose patience is short.
    pub(in crate::actors::redis) fn room(bytes: usize) -> Arc<Room> {
        Arc::new(Room { patience: Duration::from_millis(20), ..Room::new(bytes) })
    }

    /// Of 10 MiB.
    fn taken(room: &Room) -> usize {
        10 * MIB - room.pieces.available_permits() * PIECE_BYTES
    }

    /// Looks once whether it is done.
    fn is_done(future: Pin<&mut impl Future<Output = ()>>) -> bool {
        future.poll(&mut Context::from_waker(Waker::noop())) == Poll::Ready(())
    }

    #[tokio::test]
    async fn what_is_large_takes_room_and_gives_it_back() {
        let room = room(10 * MIB);
        let mut one = Held::new(room.clone());
        one.hold(FREE_BYTES).await;
        assert_eq!(taken(&room), 0);
        for (bytes, all) in [(MIB, MIB), (4 * MIB, 4 * MIB), (2 * MIB, 4 * MIB)] {
            one.hold(bytes).await;
            assert_eq!(taken(&room), all);
        }
        one.answered();
        assert_eq!(taken(&room), 0);
        one.hold(MIB).await;
        drop(one);
        assert_eq!(taken(&room), 0);
    }

    #[tokio::test]
    async fn halves_of_requests_that_take_all_room_are_finished_one_by_one() {
        let room = room(10 * MIB);
        let (mut one, mut two) = (Held::new(room.clone()), Held::new(room.clone()));
        one.hold(5 * MIB).await;
        two.hold(5 * MIB).await;
        one.hold(8 * MIB).await;
        {
            let mut second = pin!(two.hold(8 * MIB));
            assert!(!is_done(second.as_mut()));
            assert_eq!((taken(&room), room.waiting()), (10 * MIB, 1));
            one.answered();
            assert!(is_done(second.as_mut()));
        }
        two.answered();
        assert_eq!((taken(&room), room.waiting()), (0, 0));
    }

    #[tokio::test]
    async fn those_who_wait_go_on_in_turn() {
        let room = room(10 * MIB);
        let mut all: Vec<_> = (0..5).map(|_| Held::new(room.clone())).collect();
        let [one, two, three, four, five] = &mut all[..] else { panic!("five of five") };
        one.hold(10 * MIB).await;
        two.hold(MIB).await;
        let mut third = pin!(three.hold(8 * MIB));
        let mut fourth = pin!(four.hold(8 * MIB));
        let mut fifth = pin!(five.hold(MIB));
        assert!(!is_done(third.as_mut()) && !is_done(fourth.as_mut()) && !is_done(fifth.as_mut()));
        one.answered();
        assert!(!is_done(fifth.as_mut()), "it would have room, and is not the next");
        assert!(is_done(third.as_mut()));
        assert!(!is_done(fourth.as_mut()));
        two.answered();
        assert!(is_done(fourth.as_mut()), "it goes on without room");
        assert!(is_done(fifth.as_mut()));
    }

    #[tokio::test]
    async fn what_has_a_medium_size_waits_for_its_like_alone() {
        let room = Arc::new(Room::with_aside(10 * MIB));
        let [mut one, mut two, mut three, mut late] = [(); 4].map(|()| Held::new(room.clone()));
        one.hold(10 * MIB).await;
        two.hold(8 * MIB).await;
        assert!(!three.try_hold(MEDIUM_BYTES_MAX + 1));
        let mut third = pin!(three.hold(MEDIUM_BYTES_MAX + 1));
        assert!(!is_done(third.as_mut()));
        let mut medium =
            Vec::from_iter((0..ASIDE_BYTES / MEDIUM_BYTES_MAX).map(|_| Held::new(room.clone())));
        for held in &mut medium {
            assert!(held.try_hold(FREE_BYTES + 1) && held.is_holding());
            assert!(held.try_hold(MEDIUM_BYTES_MAX));
        }
        let mut last = pin!(late.hold(MEDIUM_BYTES_MAX));
        assert!(!is_done(last.as_mut()));
        medium[0].answered();
        assert!(!is_done(third.as_mut()) && is_done(last.as_mut()));
    }

    #[tokio::test]
    async fn what_is_larger_than_all_room_goes_alone() {
        let room = room(MIB);
        let [mut one, mut two, mut three] = [(); 3].map(|()| Held::new(room.clone()));
        one.hold(64 * MIB).await;
        let mut second = pin!(two.hold(64 * MIB));
        assert!(!is_done(second.as_mut()));
        assert!(three.try_hold(MIB), "who waits for that keeps nobody from the room");
        one.answered();
        second.await;
    }

    #[tokio::test]
    async fn who_is_silent_is_let_go_if_others_wait() {
        let room = room(MIB);
        let [mut one, mut two, mut three] = [(); 3].map(|()| Held::new(room.clone()));
        let long = 10 * room.patience;
        assert!(timeout(long, one.outstayed()).await.is_err(), "it holds nothing");
        one.hold(MIB).await;
        assert!(timeout(long, one.outstayed()).await.is_err(), "nobody waits");
        two.hold(MIB).await;
        assert!(timeout(long, two.outstayed()).await.is_err(), "nor for who goes on without room");
        let mut third = pin!(three.hold(MIB));
        assert!(!is_done(third.as_mut()));
        timeout(long, one.outstayed()).await.expect("somebody waits");
        timeout(long, two.outstayed()).await.expect("it goes on without room for too long");
    }
}
