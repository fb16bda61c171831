//! The GC worker: keeps what is stored in bounds. It has the state persisted, so that logs may
//! forget; has the space of dead rows given back; and watches the disk's free space, and memory.
//!
//! What died is estimated, from what was forgotten and from how much less is alive than once was.
//! The store looks for itself what is worth a rewrite; this only says when to look.

use crate::actors::apply::{ApplyInboxes, Forgotten};
use crate::actors::beat;
use crate::actors::group::event::{Event, Fullness};
use crate::actors::metrics;
use crate::actors::process;
use crate::actors::shared::Shared;
use crate::actors::supervision::{Restarts, guarded};
use crate::limits;
use crate::store::home::{Home, RESERVE_FROM_BYTES, free_bytes};
use crate::store::state::{Command, OverlayRoom, StateHandle};
use crate::time::MonoMillis;
use actix::prelude::*;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Between two looks at the disk, while it may fill up soon …
const DISK_STEP: Duration = Duration::from_millis(100);
/// … which it cannot from so much room on, at a gigabyte in a second.
const NEAR_BYTES: u64 = limits::DISK_LOW_BYTES + (1 << 30);
/// Looks at the disk for each at everything.
const DISK_STEPS: u32 = 10;
/// Between two persists while something is written, milliseconds. What is not persisted is replayed
/// from the log after a crash.
const PERSIST_MILLIS: u64 = 3_000;
/// Between two reclaims, milliseconds. Each rewrites tables that are mostly alive, and whoever
/// waits for the disk meanwhile waits longer; so it has to be worth its while.
const RECLAIM_MILLIS: u64 = 20_000;
/// The same while the disk is short of room: whoever deletes is waiting for it.
const RECLAIM_IN_NEED_MILLIS: u64 = 5_000;
/// After the start: by then it is known what is alive.
const RECLAIM_FIRST_MILLIS: u64 = 30_000;
/// It is worth it from so many dead bytes on, and this share of what is alive.
const RECLAIM_BYTES: u64 = 64 * 1024 * 1024;
const RECLAIM_SHARE: u64 = 8;
/// Where so little is alive that a reclaim costs little, less is given back after this time as
/// well.
const RECLAIM_LITTLE_BYTES: u64 = 256 * 1024 * 1024;
const RECLAIM_LITTLE_MILLIS: u64 = 15 * 60_000;
/// So many looks at everything take longer than an overlay and the state thread keep a delete from the store.
const LOOKS_UNSTORED: usize = 7;
/// The disk counts as roomy again this far above the watermark, bytes.
const ROOMY_BYTES: u64 = limits::DISK_LOW_BYTES + limits::DISK_LOW_BYTES / 4;

/// Below this a node takes only little from leaders elsewhere. What it has taken and not yet stored
/// still fits.
const FULL_BYTES: u64 = limits::DISK_LOW_BYTES / 2;
/// Scripts are refused from here down: what is left above [`FULL_BYTES`] is for those under way.
const SCANT_BYTES: u64 = limits::DISK_LOW_BYTES / 4 * 3;
/// So much at a time: deletes, which make room.
const LITTLE_BYTES: usize = 64 * 1024;
/// Below this a node takes nothing.
const NOTHING_BYTES: u64 = limits::DISK_RESERVE_BYTES / 4;

/// What the worker decides: a plain struct.
#[derive(Debug, Default)]
pub(super) struct Gc {
    persisted_work: u64,
    persisted_at: MonoMillis,
    reclaimed: Forgotten,
    reclaimed_at: MonoMillis,
    /// Whether space was given back at all: what died before the start is in no figure.
    has_reclaimed: bool,
    started_at: Option<MonoMillis>,
    /// The most that was alive since space was last given back.
    living_most: u64,
    /// What was alive at the last looks.
    living_lately: [u64; LOOKS_UNSTORED],
    room: Room,
}

/// How much room the disk has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Room {
    /// Enough.
    #[default]
    Ample,
    /// Leaders here take no writes that grow data; their leads are better elsewhere.
    Low,
    /// Replicas here take only little from leaders elsewhere.
    Little,
    /// They take nothing.
    None,
}

/// What the worker sees.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seen {
    /// The time.
    pub now: MonoMillis,
    /// A number that grows with everything applied.
    pub work: u64,
    /// What was forgotten so far.
    pub forgotten: Forgotten,
    /// Bytes of keys and values that are alive.
    pub living: u64,
    /// Free bytes on the disk.
    pub free: u64,
}

/// What to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GcStep {
    /// Have the state persisted.
    Persist,
    /// Have the space of dead rows given back.
    Reclaim,
    /// The disk has more or less room than before.
    Room(Room),
}

impl Gc {
    /// What to do now.
    pub(super) fn step(&mut self, seen: Seen) -> Vec<GcStep> {
        let mut steps: Vec<_> = self.look_at_disk(seen.free).into_iter().collect();
        self.started_at.get_or_insert(seen.now);
        self.living_most = self.living_most.max(seen.living);
        if seen.work != self.persisted_work && seen.now.since(self.persisted_at) >= PERSIST_MILLIS {
            self.persisted_work = seen.work;
            self.persisted_at = seen.now;
            steps.push(GcStep::Persist);
        }
        if self.should_reclaim(&seen) {
            steps.push(GcStep::Reclaim);
        }
        steps
    }

    /// What the store may still take to be alive. To ask it for space earlier would be in vain.
    fn stored(&mut self, living: u64, has_litter: bool) -> u64 {
        let is_still_there = has_litter && !self.is_low();
        let living = if is_still_there { living.max(self.living_lately[0]) } else { living };
        self.living_lately.rotate_right(1);
        self.living_lately[0] = living;
        self.living_lately.into_iter().fold(0, u64::max)
    }

    /// Whether the disk has become fuller, or has room again.
    fn look_at_disk(&mut self, free: u64) -> Option<GcStep> {
        let below = |low, enough, is_below| free < if is_below { enough } else { low };
        let room = if below(NOTHING_BYTES, NOTHING_BYTES / 4 * 5, self.room == Room::None) {
            Room::None
        } else if below(FULL_BYTES, limits::DISK_RELIEVED_BYTES, self.room >= Room::Little) {
            Room::Little
        } else if below(limits::DISK_LOW_BYTES, ROOMY_BYTES, self.is_low()) {
            Room::Low
        } else {
            Room::Ample
        };
        (std::mem::replace(&mut self.room, room) != room).then_some(GcStep::Room(room))
    }

    fn is_low(&self) -> bool {
        self.room > Room::Ample
    }

    /// Space is being given back; until this is said, it is a step to take.
    pub(super) fn reclaims(&mut self, seen: &Seen) {
        self.reclaimed = seen.forgotten;
        self.reclaimed_at = seen.now;
        self.has_reclaimed = true;
        self.living_most = seen.living;
    }

    fn should_reclaim(&self, seen: &Seen) -> bool {
        let waited = seen.now.since(self.reclaimed_at);
        let up = self.started_at.map_or(0, |at| seen.now.since(at));
        let first = if self.is_low() { RECLAIM_IN_NEED_MILLIS } else { RECLAIM_FIRST_MILLIS };
        if !self.has_reclaimed && up >= first {
            return true;
        }
        let deleted = self.living_most - seen.living;
        // What was forgotten with its bucket may count among what is alive no more.
        let bytes = deleted.max(seen.forgotten.bytes - self.reclaimed.bytes);
        let much = bytes >= RECLAIM_BYTES.max(seen.living / RECLAIM_SHARE);
        let costs_little = seen.living <= RECLAIM_LITTLE_BYTES;
        (seen.forgotten.times > self.reclaimed.times || deleted > 0)
            && (self.is_low() && waited >= RECLAIM_IN_NEED_MILLIS
                || waited >= RECLAIM_MILLIS
                    && (much || seen.forgotten.groups > self.reclaimed.groups)
                || waited >= RECLAIM_LITTLE_MILLIS && costs_little)
    }
}

/// What the actor is built from.
#[derive(Clone)]
pub(super) struct GcSeed {
    /// The node.
    pub shared: Arc<Shared>,
    /// The apply threads.
    pub apply: ApplyInboxes,
    /// The state thread.
    pub state: StateHandle,
    /// Which prefixes of rows are alive.
    pub live: Arc<crate::actors::apply::Live>,
    /// What the row caches may take.
    pub room: Arc<OverlayRoom>,
    /// The data directory.
    pub home: Arc<Home>,
    /// Its path.
    pub dir: PathBuf,
}

/// The shell around [`Gc`].
pub(super) struct GcWorker {
    seed: GcSeed,
    gc: Gc,
    restarts: Restarts,
    /// Free bytes, and looks at them since the last one at everything.
    free: u64,
    looks: u32,
    /// What the replicas know.
    told: Fullness,
}

impl GcWorker {
    /// Starts the worker, supervised, on this thread.
    pub(super) fn start_here(seed: GcSeed) -> Addr<Self> {
        let (gc, restarts, told) = (Gc::default(), Restarts::default(), Fullness::Roomy);
        Supervisor::start(move |_| Self { seed, gc, restarts, free: u64::MAX, looks: 0, told })
    }

    /// A disk may fill up between two looks at everything.
    fn look(&mut self) {
        self.looks += 1;
        let is_time = self.looks >= DISK_STEPS;
        if !is_time && self.free > NEAR_BYTES {
            return;
        }
        let before = std::mem::replace(&mut self.free, free_bytes(&self.seed.dir));
        if before <= RESERVE_FROM_BYTES && self.free > RESERVE_FROM_BYTES {
            self.beside(Home::fill_reserve);
        }
        self.seed.shared.disk.room.store(self.free.saturating_sub(limits::DISK_LOW_BYTES), Relaxed);
        self.seed.shared.disk.scant.store(self.free < SCANT_BYTES, Relaxed);
        if is_time {
            self.looks = 0;
            self.step();
        } else if let Some(GcStep::Room(room)) = self.gc.look_at_disk(self.free) {
            self.tell(room);
        }
        let fullness = self.seed.shared.disk.fullness();
        if std::mem::replace(&mut self.told, fullness) != fullness {
            for replica in self.seed.shared.replicas().values() {
                replica.addr.do_send(Event::Disk(fullness).into());
            }
        }
    }

    fn step(&mut self) {
        let shared = self.seed.shared.clone();
        let free = self.free;
        let stats: Vec<_> = shared.boards().values().map(|board| board.stats()).collect();
        let living = stats.iter().map(|stats| stats.bytes).sum();
        let seen = Seen {
            now: shared.mono(),
            work: shared.work.load(Relaxed),
            forgotten: self.seed.live.so_far(),
            living: self.gc.stored(living, stats.iter().any(|stats| stats.has_litter)),
            free,
        };
        for step in self.gc.step(seen) {
            self.carry_out(step, &seen);
        }
        let version = shared.routing().map_or(0, |routing| routing.table().version.0);
        let resident = process::resident_bytes();
        metrics::process(resident, free, self.gc.is_low(), version);
        if self.seed.room.heed(resident, shared.budgets.memory) {
            tracing::info!(resident, "memory is short: fewer rows are cached for a while");
            // So those hear of it that have no work.
            self.seed.apply.persist();
        }
    }

    fn carry_out(&mut self, step: GcStep, seen: &Seen) {
        match step {
            GcStep::Persist => self.seed.apply.persist(),
            GcStep::Reclaim => match self.seed.state.submit(Command::Reclaim) {
                Ok(()) => self.gc.reclaims(seen),
                // The state thread has too much to do: it is not the time for it now.
                Err(refused) => tracing::debug!("space is given back later: {refused}"),
            },
            GcStep::Room(room) => self.tell(room),
        }
    }

    fn tell(&self, room: Room) {
        let shared = &self.seed.shared;
        let low = room > Room::Ample;
        let was_low = shared.disk.low.swap(low, Relaxed);
        let append_max = match room {
            Room::Ample | Room::Low => None,
            Room::Little => Some(LITTLE_BYTES),
            Room::None => Some(0),
        };
        shared.watch().own_room(low, append_max);
        let dir = self.seed.dir.display();
        match room {
            Room::Little | Room::None => {
                tracing::error!(
                    %dir,
                    "the disk is {}: the replicas here fall behind, and their groups go on without \
                     them; free some space, delete keys, or drain this node",
                    if room == Room::None { "full" } else { "almost full" }
                );
                self.beside(Home::release_reserve);
            }
            Room::Low if was_low => tracing::info!(%dir, "the disk has some room: replicas go on"),
            Room::Low => {
                tracing::error!(
                    %dir,
                    "the disk is nearly full: writes that grow data are refused here, deletes are \
                     taken, and leads go to nodes with room; free some space"
                );
            }
            Room::Ample => tracing::info!(%dir, "the disk has room again: all writes are taken"),
        }
    }

    /// Changes the data directory on another thread: the disk may keep it waiting.
    fn beside(&self, change: fn(&Home)) {
        let home = self.seed.home.clone();
        tokio::task::spawn_blocking(move || change(&home));
    }
}

impl Actor for GcWorker {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        // Others are told of the room only when it changes.
        self.gc = Gc { room: self.gc.room, ..Gc::default() };
        context.run_interval_at(beat::next(), DISK_STEP, |worker, context| {
            if let Err(panicked) = guarded(|| worker.look()) {
                tracing::error!("the GC worker panicked and starts again: {}", panicked.0);
                if worker.restarts.died(worker.seed.shared.mono()).is_some() {
                    context.stop();
                }
            }
        });
    }
}

impl Supervised for GcWorker {}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(now: u64, work: u64, free: u64) -> Seen {
        let (forgotten, living) = (Forgotten::default(), 0);
        Seen { now: MonoMillis(now), work, forgotten, living, free }
    }

    #[test]
    fn space_is_given_back_when_that_is_worth_a_rewrite() {
        const MIB: u64 = 1024 * 1024;
        // A step until it is taken: the state thread may have too much to do.
        let is_reclaim = |step: &GcStep| *step == GcStep::Reclaim;
        let mut gc = Gc { has_reclaimed: true, ..Gc::default() };
        let mut now = 0;
        let mut step = |millis, (groups, mib), living, free| {
            now += millis;
            let (times, bytes) = (groups + mib, mib * MIB);
            let forgotten = Forgotten { times, groups, bytes, unremoved_bytes: bytes };
            let (now, living) = (MonoMillis(now), living * MIB);
            let seen = Seen { now, work: 0, forgotten, living, free };
            // Only what is forgotten counts here.
            gc.living_most = 0;
            let steps = gc.step(seen);
            assert_eq!(gc.step(seen), steps.iter().copied().filter(is_reclaim).collect::<Vec<_>>());
            if steps.iter().any(is_reclaim) {
                gc.reclaims(&seen);
            }
            steps
        };
        assert_eq!(step(60_000, (0, 63), 0, u64::MAX), []);
        assert_eq!(step(1, (0, 64), 0, u64::MAX), [GcStep::Reclaim]);
        assert_eq!(step(20_000, (0, 164), 1_000, u64::MAX), [], "an eighth of 1,000 is more");
        assert_eq!(step(1, (1, 164), 1_000, u64::MAX), [GcStep::Reclaim], "a group is gone");
        assert_eq!(step(1_000_000, (1, 165), 257, u64::MAX), [], "too much for too little");
        assert_eq!(step(1, (1, 165), 256, u64::MAX), [GcStep::Reclaim], "in the end");
        assert_eq!(step(1_000_000, (1, 165), 256, u64::MAX), [], "nothing new");
        let low = limits::DISK_LOW_BYTES - 1;
        let both = [GcStep::Room(Room::Low), GcStep::Reclaim];
        assert_eq!(step(1, (1, 166), 1_000, low), both, "every byte counts");
    }

    #[test]
    fn deletes_give_space_back() {
        const MIB: u64 = 1024 * 1024;
        let mut gc = Gc::default();
        let mut step = |now, living: u64, free| {
            let seen = Seen { living: living * MIB, ..seen(now, 0, free) };
            let is_asked = gc.step(seen).contains(&GcStep::Reclaim);
            if is_asked {
                gc.reclaims(&seen);
            }
            is_asked
        };
        assert!(!step(50_000, 1_000, u64::MAX));
        assert!(step(80_000, 1_000, u64::MAX), "what died before the start");
        assert!(!step(180_000, 1_000, u64::MAX), "once");
        assert!(!step(181_000, 900, u64::MAX), "too little");
        assert!(step(182_000, 800, u64::MAX));
        assert!(!step(183_000, 100, u64::MAX), "too soon");
        assert!(step(202_000, 100, u64::MAX));
        let low = limits::DISK_LOW_BYTES - 1;
        assert!(!step(300_000, 100, low), "nothing new");
        assert!(step(301_000, 99, low), "every byte counts");
        assert!(!step(302_000, 98, low) && step(306_000, 98, low));
    }

    #[test]
    fn deletes_count_once_the_store_has_them() {
        let mut gc = Gc::default();
        let stored = [5, 9, 1, 1, 1, 1, 1, 1, 1].map(|living| gc.stored(living, false));
        assert_eq!(stored, [5, 9, 9, 9, 9, 9, 9, 9, 1]);
        let swept: Vec<_> = (0..20).map(|look| gc.stored(0, look < 10)).collect();
        assert_eq!(swept, [&[1; 16][..], &[0; 4]].concat(), "a collection once it is swept");
    }

    #[test]
    fn an_idle_node_persists_nothing() {
        let mut gc = Gc { has_reclaimed: true, ..Gc::default() };
        assert_eq!(gc.step(seen(5_000, 1, u64::MAX)), [GcStep::Persist]);
        assert_eq!(gc.step(seen(50_000, 1, u64::MAX)), []);
        assert_eq!(gc.step(seen(50_001, 2, u64::MAX)), [GcStep::Persist]);
        assert_eq!(gc.step(seen(50_002, 3, u64::MAX)), [], "not too often");
    }

    #[test]
    fn a_full_disk_is_told_once_and_clears_itself() {
        let mut gc = Gc { has_reclaimed: true, ..Gc::default() };
        let low = limits::DISK_LOW_BYTES - 1;
        assert_eq!(gc.step(seen(1, 0, low)), [GcStep::Room(Room::Low)]);
        assert_eq!(gc.step(seen(2, 0, low)), []);
        assert_eq!(gc.step(seen(3, 0, limits::DISK_LOW_BYTES + 1)), [], "not at the first byte");
        assert_eq!(gc.step(seen(4, 0, FULL_BYTES - 1)), [GcStep::Room(Room::Little)]);
        assert_eq!(gc.step(seen(4, 0, NOTHING_BYTES - 1)), [GcStep::Room(Room::None)]);
        assert_eq!(gc.step(seen(4, 0, FULL_BYTES - 1)), [GcStep::Room(Room::Little)]);
        assert_eq!(gc.step(seen(5, 0, FULL_BYTES + 1)), []);
        assert_eq!(gc.step(seen(6, 0, low)), [GcStep::Room(Room::Low)]);
        assert_eq!(gc.step(seen(7, 0, ROOMY_BYTES)), [GcStep::Room(Room::Ample)]);
    }
}
