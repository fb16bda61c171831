//! How the group stands to each bucket, in which epoch, and how much each of them holds.
//!
//! ```text
//!            BeginMove           Handoff          Forget
//!   Served ───────────► Leaving ─────────► Left ─────────► Away
//!     ▲  ◄─────────────                                   ▲ │
//!     │      Cancel                              Discard  │ │ Pull
//!     └─────────────────────────────── Coming ────────────┘ │
//!                   Accept                   ◄──────────────┘
//! ```
//!
//! Must always hold: an epoch only grows; the counts are those of the rows in the living epoch, expired
//! ones that were not removed yet included; the totals are the sums of the counts of what is served.

use super::fault::{DamagedRow, OpenError};
use super::layout::Layout;
use crate::codec;
use crate::controls::{Control, active};
use crate::ids::{Bucket, Epoch, GroupId};
use crate::kv::reply::Redirect;
use crate::limits::BUCKETS;
use crate::rows::Rows;
use crate::shard::{BucketRange, FIRST_EPOCH};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

const NAME: &[u8] = b"buckets";
/// Buckets in one row.
const CHUNK: u16 = 128;

/// How the group stands to a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Ownership {
    /// Nothing of it is here.
    #[default]
    Away,
    /// Served.
    Served,
    /// Served, and what changes is marked: it is being copied to another group.
    Leaving,
    /// Handed to another group. The rows are there until that has accepted.
    Left,
    /// Being copied from another group.
    Coming,
}

impl Ownership {
    /// Whether commands on the bucket are carried out here.
    pub(super) fn is_served(self) -> bool {
        matches!(self, Self::Served | Self::Leaving)
    }
}

/// One bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BucketState {
    pub(super) ownership: Ownership,
    /// 0: it was never here.
    pub(super) epoch: Epoch,
    pub(super) keys: u64,
    /// Bytes of keys and values.
    pub(super) bytes: u64,
}

impl BucketState {
    /// Begins a new life without rows: those of the old one are forgotten.
    pub(super) fn renew(&mut self, epoch: Epoch) {
        assert!(epoch > self.epoch, "epochs grow: {} after {}", epoch, self.epoch);
        (self.epoch, self.keys, self.bytes) = (epoch, 0, 0);
    }

    /// Whether its keys of that epoch are removed when they are due. What has left is not touched: it may still be copied
    /// as it was handed off. What is coming is looked at, and mostly postponed (`sweep.rs`).
    pub(super) fn is_swept_in(&self, epoch: Epoch) -> bool {
        self.ownership != Ownership::Left && self.epoch == epoch
    }

    /// The epoch after this one.
    pub(super) fn next_epoch(&self) -> Epoch {
        Epoch(self.epoch.0.checked_add(1).expect("fewer than 2^31 lives of a bucket"))
    }
}

/// To whom a bucket went that was here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Forward {
    pub(super) to: GroupId,
    /// That group's epoch, or an earlier one that was never this group's.
    pub(super) epoch: Epoch,
}

/// See the module's first lines.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Buckets {
    states: Vec<BucketState>,
    /// The epoch of each. They change seldom, and are told with every persist.
    epochs: Arc<Vec<Epoch>>,
    /// Of buckets that left and did not come back.
    forwards: BTreeMap<Bucket, Forward>,
    /// A bit for each chunk that changed since it was written.
    dirty: u128,
    keys: u64,
    bytes: u64,
    served: u32,
    /// Bytes of keys and values that were forgotten with their bucket's epoch or their tree, in this life.
    pub(super) forgotten: u64,
    /// While changes may have to be reverted.
    before: Option<Before>,
}

/// How it was.
#[derive(Debug, Default, PartialEq, Eq)]
struct Before {
    /// For each chunk, a bit for each bucket that is among `states`.
    saved: Vec<u128>,
    states: Vec<(Bucket, BucketState)>,
    /// Once any has changed.
    forwards: Option<BTreeMap<Bucket, Forward>>,
    forgotten: u64,
}

/// A row: neighbouring buckets, and where those of them went that left.
type Chunk = (Vec<BucketState>, Vec<(Bucket, Forward)>);

impl Buckets {
    /// These buckets are served from the beginning, and empty. All rows are still to be written.
    ///
    /// # Panics
    /// When there is no such bucket.
    pub(super) fn of_birth(served: &[Bucket]) -> Self {
        let mut states = vec![BucketState::default(); usize::from(BUCKETS)];
        for bucket in served {
            let state = &mut states[usize::from(bucket.0)];
            state.ownership = Ownership::Served;
            state.epoch = FIRST_EPOCH;
        }
        Self { dirty: u128::MAX, ..Self::of_states(states, BTreeMap::new()) }
    }

    fn of_states(states: Vec<BucketState>, forwards: BTreeMap<Bucket, Forward>) -> Self {
        let served = || states.iter().filter(|state| state.ownership.is_served());
        let keys = served().map(|state| state.keys).sum();
        let bytes = served().map(|state| state.bytes).sum();
        let served = u32::try_from(served().count()).expect("at most 16,384");
        let epochs = Arc::new(states.iter().map(|state| state.epoch).collect());
        Self { states, epochs, forwards, dirty: 0, keys, bytes, served, forgotten: 0, before: None }
    }

    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, OpenError> {
        let mut states = Vec::with_capacity(usize::from(BUCKETS));
        let mut forwards = BTreeMap::new();
        let mut before = Bytes::new();
        for chunk in 0..chunks() {
            let row = rows.get(&layout.meta(NAME, &[chunk])).ok_or(DamagedRow("buckets"))?;
            // Most are alike, above all of groups that have few buckets.
            if row == before {
                states.extend_from_within(states.len() - usize::from(CHUNK)..);
                continue;
            }
            let (part, left): Chunk =
                codec::decode(&row).map_err(|error| OpenError::Row { row: "buckets", error })?;
            if part.len() != usize::from(CHUNK) {
                return Err(DamagedRow("buckets").into());
            }
            states.extend(part);
            forwards.extend(left);
            before = row;
        }
        Ok(Self::of_states(states, forwards))
    }

    /// Writes the rows that changed.
    pub(super) fn flush(&mut self, layout: Layout, rows: &mut impl Rows) {
        let mut before: Option<(&[BucketState], Bytes)> = None;
        let dirty = std::mem::take(&mut self.dirty);
        for chunk in (0..chunks()).filter(|chunk| dirty >> chunk & 1 == 1) {
            let first = u16::from(chunk) * CHUNK;
            let forwards = self.forwards.range(Bucket(first)..Bucket(first + CHUNK));
            let forwards: Vec<_> = forwards.map(|(bucket, forward)| (*bucket, *forward)).collect();
            let states = &self.states[usize::from(first)..usize::from(first + CHUNK)];
            let row = match before {
                Some((alike, row)) if forwards.is_empty() && alike == states => row,
                _ => Bytes::from(codec::encode(&(states, &forwards))),
            };
            rows.put(layout.meta(NAME, &[chunk]), row.clone());
            before = forwards.is_empty().then_some((states, row));
        }
    }

    /// Whether changes from now on may have to be [reverted](Buckets::revert).
    pub(super) fn set_revertible(&mut self, yes: bool) {
        let saved = || vec![0; chunks().into()];
        self.before =
            yes.then(|| Before { saved: saved(), forgotten: self.forgotten, ..Before::default() });
    }

    /// All is as it was when they became revertible, which they stay.
    pub(super) fn revert(&mut self) {
        let Some(Before { states, forwards, forgotten, .. }) = self.before.take() else { return };
        states
            .into_iter()
            .for_each(|(bucket, before)| self.change(bucket, |state| *state = before));
        self.forwards = forwards.unwrap_or_else(|| std::mem::take(&mut self.forwards));
        self.forgotten = forgotten;
        self.set_revertible(true);
    }

    /// A bucket is about to change.
    fn touch(&mut self, bucket: Bucket) {
        let chunk = chunk_of(bucket);
        self.dirty |= 1 << chunk;
        let Some(before) = &mut self.before else { return };
        let (saved, bit) = (&mut before.saved[usize::from(chunk)], 1 << (bucket.0 % CHUNK));
        if *saved & bit == 0 {
            *saved |= bit;
            before.states.push((bucket, self.states[usize::from(bucket.0)]));
        }
    }

    /// The bucket; `None` if there is no such bucket.
    pub(super) fn get(&self, bucket: Bucket) -> Option<BucketState> {
        self.states.get(usize::from(bucket.0)).copied()
    }

    /// The bucket, if commands on it are carried out here; else where it is.
    pub(super) fn served(&self, bucket: Bucket) -> Result<BucketState, Redirect> {
        let is_served = |ownership: Ownership| {
            ownership.is_served()
                || (active(Control::ServeAfterHandoff) && ownership == Ownership::Left)
        };
        match self.get(bucket) {
            Some(state) if is_served(state.ownership) => Ok(state),
            Some(BucketState { ownership: Ownership::Coming, .. }) => {
                Err(Redirect::NotYet { bucket })
            }
            _ => Err(match self.forwards.get(&bucket) {
                Some(&Forward { to, epoch }) => Redirect::Moved { bucket, to, epoch },
                None => Redirect::NotHere { bucket },
            }),
        }
    }

    /// All buckets in order.
    pub(super) fn states(&self) -> &[BucketState] {
        &self.states
    }

    /// The epoch of each bucket, in order.
    pub(super) fn epochs(&self) -> &Arc<Vec<Epoch>> {
        &self.epochs
    }

    /// Neighbouring buckets that are served in one epoch, in order.
    pub(super) fn owned_runs(&self) -> Vec<(BucketRange, Epoch)> {
        let mut runs: Vec<(BucketRange, Epoch)> = Vec::new();
        for (bucket, state) in (0..BUCKETS).map(Bucket).zip(&self.states) {
            if !state.ownership.is_served() {
                continue;
            }
            match runs.last_mut() {
                Some((range, epoch)) if range.last.0 + 1 == bucket.0 && *epoch == state.epoch => {
                    range.last = bucket;
                }
                _ => runs.push((BucketRange { first: bucket, last: bucket }, state.epoch)),
            }
        }
        runs
    }

    /// The first bucket from `from` to before `until` that is served and has keys, or that is not served here.
    pub(super) fn next_filled(
        &self,
        from: Bucket,
        until: u16,
    ) -> Option<Result<(Bucket, BucketState), Redirect>> {
        (from.0..until.min(BUCKETS)).map(Bucket).find_map(|bucket| {
            let state = self.states[usize::from(bucket.0)];
            match state.ownership {
                Ownership::Served | Ownership::Leaving if state.keys > 0 => {
                    Some(Ok((bucket, state)))
                }
                Ownership::Served | Ownership::Leaving => None,
                Ownership::Away
                    if active(Control::PassOverElsewhere)
                        && !self.forwards.contains_key(&bucket) =>
                {
                    None
                }
                _ => self.served(bucket).err().map(Err),
            }
        })
    }

    /// A key came, went or changed: what it counted before and what it counts now, in bytes. Only for
    /// `Machine::count`, which also marks the change. Answers how the group stands to the bucket.
    pub(super) fn count(
        &mut self,
        bucket: Bucket,
        before: Option<u64>,
        after: Option<u64>,
    ) -> Ownership {
        self.touch(bucket);
        let state = &mut self.states[usize::from(bucket.0)];
        let mut counts = [Some((&mut state.keys, &mut state.bytes)), None];
        if state.ownership.is_served() {
            counts[1] = Some((&mut self.keys, &mut self.bytes));
        }
        for (keys, bytes) in counts.into_iter().flatten() {
            // First what is added, so that nothing falls below zero on the way.
            *keys = *keys + u64::from(after.is_some()) - u64::from(before.is_some());
            *bytes = *bytes + after.unwrap_or(0) - before.unwrap_or(0);
        }
        state.ownership
    }

    /// Changes a bucket.
    pub(super) fn change(&mut self, bucket: Bucket, change: impl FnOnce(&mut BucketState)) {
        self.touch(bucket);
        if let Some(before) = &mut self.before {
            before.forwards.get_or_insert_with(|| self.forwards.clone());
        }
        let state = &mut self.states[usize::from(bucket.0)];
        let before = *state;
        if state.ownership.is_served() {
            self.keys -= state.keys;
            self.bytes -= state.bytes;
            self.served -= 1;
        }
        change(state);
        if state.epoch != before.epoch {
            Arc::make_mut(&mut self.epochs)[usize::from(bucket.0)] = state.epoch;
            self.forgotten += before.bytes;
        }
        if state.ownership.is_served() {
            self.keys += state.keys;
            self.bytes += state.bytes;
            self.served += 1;
            self.forwards.remove(&bucket);
        }
    }

    /// A bucket leaves for this group; its rows stay.
    pub(super) fn leave(&mut self, bucket: Bucket, to: GroupId) {
        self.change(bucket, |state| state.ownership = Ownership::Left);
        let epoch = self.states[usize::from(bucket.0)].next_epoch();
        self.forwards.insert(bucket, Forward { to, epoch });
    }

    /// Forgets all keys: each bucket that has some begins a new epoch. Answers which of them are leaving.
    pub(super) fn forget_all(&mut self) -> Vec<Bucket> {
        let all = (0..BUCKETS).map(Bucket);
        all.filter(|bucket| self.forget(*bucket)).collect()
    }

    /// Forgets the keys of a bucket; whether it is leaving and had some.
    pub(super) fn forget(&mut self, bucket: Bucket) -> bool {
        let state = self.states[usize::from(bucket.0)];
        let has_keys = state.ownership.is_served() && state.keys > 0;
        if has_keys {
            self.change(bucket, |state| state.renew(state.next_epoch()));
        }
        has_keys && state.ownership == Ownership::Leaving
    }

    /// How many keys the served buckets have.
    pub(super) fn keys(&self) -> u64 {
        self.keys
    }

    /// Bytes of those.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// How many are served.
    pub(super) fn count_served(&self) -> u32 {
        self.served
    }
}

fn chunks() -> u8 {
    u8::try_from(BUCKETS / CHUNK).expect("128 chunks of 128 buckets")
}

fn chunk_of(bucket: Bucket) -> u8 {
    u8::try_from(bucket.0 / CHUNK).expect("a bucket below 16,384")
}
