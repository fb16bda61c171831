//! A bounded number of places for connections, so that silence keeps nobody out.
//!
//! Who comes when all are taken gets the place of the one that has been quiet for longest. Those
//! that are being answered keep theirs, or go last ([`Spares`]).

use crate::lock::locked;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};
use tokio::sync::oneshot;

/// What happens when all places are taken by connections that are being answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Spares {
    /// A new one gets none.
    TheBusy,
    /// The one that has been answered for longest goes: it does not read.
    Nobody,
}

/// See the module's first lines.
#[derive(Debug)]
pub(crate) struct Places {
    most: usize,
    spares: Spares,
    taken: Mutex<Taken>,
}

/// Whether it is being answered, and a number that grows: the first one has been quiet for longest.
type Rank = (bool, u64);

#[derive(Debug, Default)]
struct Taken {
    last: u64,
    ranks: BTreeMap<Rank, oneshot::Sender<()>>,
}

impl Taken {
    fn seat(&mut self, busy: bool, holder: oneshot::Sender<()>) -> Rank {
        self.last += 1;
        let rank = (busy, self.last);
        self.ranks.insert(rank, holder);
        rank
    }
}

impl Places {
    /// So many places, all free.
    pub(crate) fn new(most: usize, spares: Spares) -> Arc<Self> {
        Arc::new(Self { most, spares, taken: Mutex::default() })
    }

    /// A place; `None` when all are taken by connections that are spared.
    pub(crate) fn take(self: &Arc<Self>) -> Option<Place> {
        let mut taken = self.taken();
        if taken.ranks.len() >= self.most {
            let first = taken.ranks.first_entry()?;
            if first.key().0 && self.spares == Spares::TheBusy {
                return None;
            }
            // Dropping its end tells the holder.
            first.remove();
        }
        let (holder, lost) = oneshot::channel();
        let rank = taken.seat(false, holder);
        Some(Place { places: self.clone(), rank, lost: Some(lost) })
    }

    /// How many are taken.
    pub(crate) fn count(&self) -> usize {
        self.taken().ranks.len()
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        locked(&self.taken)
    }
}

/// A place, free again when dropped.
#[derive(Debug)]
pub(crate) struct Place {
    places: Arc<Places>,
    rank: Rank,
    /// `None` once it is known to be lost.
    lost: Option<oneshot::Receiver<()>>,
}

impl Place {
    /// Says whether the connection is being answered. Quiet begins anew each time that it was.
    pub(crate) fn set_busy(&mut self, busy: bool) {
        if self.rank.0 != busy {
            let mut taken = self.places.taken();
            if let Some(holder) = taken.ranks.remove(&self.rank) {
                self.rank = taken.seat(busy, holder);
            }
        }
    }

    /// Ready once somebody else has got the place.
    pub(crate) fn poll_lost(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(lost) = &mut self.lost {
            std::task::ready!(Pin::new(lost).poll(context)).unwrap_or_default();
            self.lost = None;
        }
        Poll::Ready(())
    }

    /// Resolves once somebody else has got the place.
    pub(crate) async fn lost(&mut self) {
        poll_fn(|context| self.poll_lost(context)).await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.taken().ranks.remove(&self.rank);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_lost(place: &mut Place) -> bool {
        place.poll_lost(&mut Context::from_waker(std::task::Waker::noop())).is_ready()
    }

    #[test]
    fn the_longest_quiet_goes_first_and_the_busy_are_spared() {
        let places = Places::new(3, Spares::TheBusy);
        let mut all: Vec<Place> = (0..3).map(|_| places.take().unwrap()).collect();
        all[0].set_busy(true);
        let mut fourth = places.take().unwrap();
        assert_eq!([0, 1, 2].map(|one| is_lost(&mut all[one])), [false, true, false]);
        // It was answered, and is quiet since a moment ago.
        all[0].set_busy(false);
        let mut fifth = places.take().unwrap();
        assert_eq!([0, 1, 2].map(|one| is_lost(&mut all[one])), [false, true, true]);
        // Who has lost its place gets none by being busy, and frees none by going.
        all[1].set_busy(true);
        assert!(is_lost(&mut all[1]));
        drop(all.split_off(1));
        assert_eq!(places.count(), 3);

        for place in [&mut all[0], &mut fourth, &mut fifth] {
            place.set_busy(true);
        }
        assert!(places.take().is_none());
        drop(fourth);
        assert!(places.take().is_some());
    }

    #[test]
    fn where_nobody_is_spared_there_is_always_a_place() {
        let places = Places::new(2, Spares::Nobody);
        let mut all: Vec<Place> = (0..2).map(|_| places.take().unwrap()).collect();
        all.iter_mut().for_each(|place| place.set_busy(true));
        let _third = places.take().unwrap();
        assert!(is_lost(&mut all[0]) && !is_lost(&mut all[1]));
    }
}
