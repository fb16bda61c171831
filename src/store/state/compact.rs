//! Our own compaction thread, in place of fjall's. It also gives back the space of dead rows.
//!
//! fjall 3.1.14 sets one of its workers aside for flushing, and that worker spins on the queue for
//! as long as another one compacts: measured, a whole core beside the one that does the work. So
//! fjall gets one worker and a strategy that never merges anything ([`idle_strategy`]), which
//! leaves it the flushing, and this thread calls the tree's compaction with the real strategy until
//! there is nothing left to do. Between the steps it reads the guides to the tables that it has made (`guided.rs`).
//!
//! When it is asked to, it looks at a few rows of each table and rewrites what is worth it
//! (`reclaim.rs`): a small store whole, of a large one, or where room is short, a few tables at a
//! time, between the steps of ordinary compaction. What it finds depends on nothing that was
//! remembered, so it finds what died before a restart as well.
//!
//! Nothing is begun that does not fit on the disk, and what fails is cleared away. A damaged table ends a round of
//! giving back space, which can wait, and the store only when ordinary compaction needs it.

use super::options::FjallOptions;
use super::reclaim;
use super::space::KEPT_BYTES;
use super::store::StateError;
use super::tables::{Share, Tables};
use super::trickle;
use crate::limits;
use crate::store::background::come_last;
use crate::store::disk::is_full;
use crate::store::heap::{self, LONG_REST};
use ::fjall::compaction::Leveled;
use lsm_tree::TableId;
use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Between two looks at a flush that is under way.
const FLUSH_POLL: Duration = Duration::from_millis(20);
/// How long to wait for rows in memory to be flushed before space is given back without them.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(60);
/// Between two looks at whether there is room again.
const ROOM_POLL: Duration = Duration::from_secs(1);
/// After a compaction that took more room than there was.
const FULL_PAUSE: Duration = Duration::from_secs(10);
/// Runs in level 0 that are merged by themselves while ordinary compaction has no room. With more
/// of them writes would wait in the end, deletes too.
const LEVEL0_RUNS_SHORT: usize = 6;
/// Room is short below this. Well above where writes are refused, so that they are taken again.
const SHORT_BYTES: u64 = limits::DISK_LOW_BYTES / 2 * 3;
/// After so many bytes of writes dead rows are looked for without being asked: as much
/// may be deleted as is written, and then nobody notices.
const BYTES_PER_ROUND: u64 = 1 << 30;
/// Times that newer tables may come in between before a table is left for the next round.
const TRIES_MAX: u32 = 20;
/// Looks at all tables in one round: what has sunk to the last level may be dead there.
const LOOKS_MAX: u32 = 3;

/// A strategy for fjall's own worker under which no level is ever too large.
pub(super) fn idle_strategy() -> Leveled {
    Leveled::default().with_l0_threshold(u8::MAX).with_table_target_size(1 << 50)
}

/// The running thread. Dropping it ends a compaction that is under way.
pub(super) struct Compactor {
    wake: Option<SyncSender<()>>,
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    failure: OnceLock<String>,
    /// Ends a compaction that is under way as well.
    stop: Arc<AtomicBool>,
    /// As in the options.
    unreadable: Arc<AtomicBool>,
    /// One step follows the other.
    is_busy: AtomicBool,
    /// Space is to be given back.
    is_asked: AtomicBool,
    /// That is being done.
    is_reclaiming: AtomicBool,
    /// And that by rewriting tables of the last level.
    is_rewriting: AtomicBool,
    /// Another thread writes a table.
    is_writing: AtomicBool,
    /// Bytes that were written since the last round began.
    written: AtomicU64,
    rounds: AtomicU64,
}

impl Compactor {
    /// Starts the thread, which first looks whether a compaction was left over.
    pub(super) fn start(
        tables: Tables,
        options: &FjallOptions,
        stop: Arc<AtomicBool>,
    ) -> io::Result<Self> {
        let (whole_bytes_max, unreadable) =
            (options.reclaim_whole_bytes_max, Arc::clone(&options.unreadable));
        let shared = Arc::new(Shared { stop, unreadable, ..Shared::default() });
        let (wake, woken) = sync_channel(1);
        let ((busy, told), rows) = (channel(), tables.keyspace());
        let trickler = std::thread::Builder::new().name("trickle".to_string());
        let trickler = trickler.spawn(move || trickle::run(&rows, &told))?;
        let its = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("compact".to_string()).spawn(move || {
            come_last();
            let (shared, round, is_full) = (&*its, None, false);
            let work =
                || Worker { tables, whole_bytes_max, shared, round, is_full }.run(&woken, &busy);
            // Else writes would wait for room for ever.
            if catch_unwind(AssertUnwindSafe(work)).is_err() {
                let _ = shared.failure.set("the compaction thread panicked".into());
            }
        })?;
        Ok(Self { wake: Some(wake), shared, threads: vec![thread, trickler] })
    }

    /// A memtable is being flushed or was, or somebody waits for level 0 to shrink.
    pub(super) fn wake(&self) {
        if let Some(wake) = &self.wake {
            // Full means that it will look anyway.
            let _ = wake.try_send(());
        }
    }

    /// False while it has nothing to do, or no room for it.
    pub(super) fn is_busy(&self) -> bool {
        self.shared.is_busy.load(Ordering::Relaxed)
    }

    /// So many bytes of rows are being written.
    pub(super) fn count(&self, bytes: usize) {
        self.shared.written.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Calls what writes a table, so that the table is synced on the way and looked at afterwards.
    pub(super) fn beside<T>(&self, write: impl FnOnce() -> T) -> T {
        self.shared.is_writing.store(true, Ordering::Release);
        self.wake();
        let written = write();
        self.shared.is_writing.store(false, Ordering::Release);
        self.wake();
        written
    }

    /// Whether a new table may have to wait for seconds, because space is given back. fjall's own thread flushes
    /// nothing while all is rewritten (`major_compaction_lock`), and nobody adds a table while some are.
    pub(super) fn keeps_out(&self, needs_flush: bool) -> bool {
        let Shared { is_reclaiming, is_rewriting, .. } = &*self.shared;
        (if needs_flush { is_reclaiming } else { is_rewriting }).load(Ordering::Acquire)
    }

    /// Asks for a round of giving back space. During one it means one more.
    pub(super) fn reclaim(&self) {
        self.shared.is_asked.store(true, Ordering::Release);
        self.wake();
    }

    /// Rounds that have ended.
    pub(super) fn rounds(&self) -> u64 {
        self.shared.rounds.load(Ordering::Acquire)
    }

    /// Why the thread gave up, if it did.
    pub(super) fn failure(&self) -> Option<&str> {
        self.shared.failure.get().map(String::as_str)
    }
}

impl Drop for Compactor {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        self.wake = None;
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// A round of giving back space.
struct Round {
    begun: Instant,
    bytes: u64,
    looks: u32,
    stage: Stage,
}

/// What a round does next.
enum Stage {
    /// Look at all tables.
    Look,
    /// Rewrite tables of the last level, which were so dead when they were looked at.
    Last { seen: BTreeMap<TableId, Share>, tries: u32 },
    /// Merge what is above into the last level, in so many steps at most.
    Upper { steps: usize },
}

/// What to do after a step.
enum Next {
    /// Another one.
    Step,
    /// Wait for so long, or until woken.
    Pause(Duration),
    /// Wait until woken.
    Rest,
}

struct Worker<'a> {
    tables: Tables,
    whole_bytes_max: u64,
    shared: &'a Shared,
    round: Option<Round>,
    /// The disk has no room to compact, and that was said.
    is_full: bool,
}

impl Worker<'_> {
    /// `busy` hears whether tables may be written.
    fn run(mut self, woken: &Receiver<()>, busy: &Sender<bool>) {
        self.read_guides();
        loop {
            self.shared.is_busy.store(true, Ordering::Relaxed);
            let _ = busy.send(true);
            let step = self.step();
            let _ = busy.send(self.is_flushing());
            self.shared.is_reclaiming.store(self.round.is_some(), Ordering::Release);
            let is_rewriting = matches!(self.round, Some(Round { stage: Stage::Last { .. }, .. }));
            self.shared.is_rewriting.store(is_rewriting, Ordering::Release);
            self.read_guides();
            if self.shared.stop.load(Ordering::Acquire) {
                return;
            }
            let next = match step {
                Ok(next) => next,
                Err(lsm_tree::Error::Io(error)) if is_full(&error) => {
                    self.clear_away();
                    Next::Pause(FULL_PAUSE)
                }
                Err(error) => {
                    let error = match error {
                        lsm_tree::Error::Io(error) => error.to_string(),
                        damage => self.note_damage(&damage).to_string(),
                    };
                    tracing::error!(%error, "state store: compaction failed");
                    let _ = self.shared.failure.set(format!("compaction failed: {error}"));
                    return;
                }
            };
            self.shared.is_busy.store(matches!(next, Next::Step), Ordering::Relaxed);
            let waited = match next {
                Next::Step => continue,
                Next::Pause(pause) => woken.recv_timeout(pause),
                Next::Rest => woken.recv_timeout(LONG_REST).or_else(|_| {
                    heap::give_back();
                    woken.recv().map_err(|_| RecvTimeoutError::Disconnected)
                }),
            };
            if waited == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }

    fn read_guides(&self) {
        while !self.shared.stop.load(Ordering::Acquire) && self.tables.read_guide() {}
    }

    /// Whether rows in memory are becoming a table.
    fn is_flushing(&self) -> bool {
        self.shared.is_writing.load(Ordering::Acquire) || self.tables.is_flushing()
    }

    /// After a compaction that found the disk full.
    fn clear_away(&mut self) {
        self.say_full(true);
        if self.round.take().is_some() {
            self.shared.is_asked.store(true, Ordering::Release);
        }
        self.remove_orphans();
    }

    fn remove_orphans(&self) {
        if let Err(error) = self.tables.remove_orphans() {
            tracing::warn!(%error, "state store: files of a compaction stay behind until a restart");
        }
    }

    fn note_damage(&self, damage: &lsm_tree::Error) -> StateError {
        self.shared.unreadable.store(true, Ordering::Relaxed);
        StateError::Unreadable(damage.to_string())
    }

    fn step(&mut self) -> lsm_tree::Result<Next> {
        let room = self.tables.free_bytes().saturating_sub(KEPT_BYTES);
        let has_room = self.tables.step_bytes() <= room;
        if has_room && self.tables.compact()? {
            self.say_full(false);
            return Ok(Next::Step);
        }
        if !has_room && self.tables.level0_runs() >= LEVEL0_RUNS_SHORT {
            self.tables.relieve_level0(room)?;
        }
        let is_flushing = self.is_flushing();
        self.begin_round();
        if let Some(round) = &mut self.round {
            // What is in memory may be what is to go.
            if is_flushing && round.begun.elapsed() < FLUSH_WAIT_MAX {
                return Ok(Next::Pause(FLUSH_POLL));
            }
            let in_need = room < SHORT_BYTES;
            match round.step(&self.tables, self.whole_bytes_max, room, in_need) {
                Ok(true) => return Ok(Next::Step),
                Ok(false) => {
                    let (before, after) = (round.bytes, self.tables.bytes());
                    tracing::info!(before, after, "state store: looked for space to give back");
                }
                // It may be of a write, after which nobody knows which list of tables is on the disk.
                Err(error @ lsm_tree::Error::Io(_)) => return Err(error),
                Err(damage) => {
                    let error = self.note_damage(&damage);
                    tracing::error!(%error, "state store: no space is given back");
                    self.remove_orphans();
                }
            }
            self.round = None;
            self.shared.rounds.fetch_add(1, Ordering::Release);
            return Ok(Next::Step);
        }
        if !has_room {
            self.say_full(true);
            return Ok(Next::Pause(ROOM_POLL));
        }
        Ok(if is_flushing { Next::Pause(FLUSH_POLL) } else { Next::Rest })
    }

    fn begin_round(&mut self) {
        let is_time = self.shared.written.load(Ordering::Relaxed) >= BYTES_PER_ROUND;
        if self.round.is_none() && (self.shared.is_asked.swap(false, Ordering::AcqRel) || is_time) {
            self.shared.written.store(0, Ordering::Relaxed);
            self.shared.is_reclaiming.store(true, Ordering::Release);
            let (begun, bytes) = (Instant::now(), self.tables.bytes());
            self.round = Some(Round { begun, bytes, looks: 0, stage: Stage::Look });
        }
    }

    fn say_full(&mut self, is_full: bool) {
        if std::mem::replace(&mut self.is_full, is_full) == is_full {
            return;
        }
        if is_full {
            let free = self.tables.free_bytes();
            tracing::warn!(free, "state store: no room to compact; it goes on when there is some");
        } else {
            tracing::info!("state store: there is room to compact again");
        }
    }
}

impl Round {
    /// One step; false if nothing is left that is worth it.
    fn step(
        &mut self,
        tables: &Tables,
        whole_bytes_max: u64,
        room: u64,
        in_need: bool,
    ) -> lsm_tree::Result<bool> {
        match &mut self.stage {
            Stage::Look => {
                self.looks += 1;
                let survey = tables.survey()?;
                let all = survey.all();
                if reclaim::cost(all) <= whole_bytes_max
                    && all.living() <= room
                    && reclaim::is_worth(all, in_need)
                {
                    tables.compact_whole()?;
                    return Ok(false);
                }
                let seen = survey.last.into_iter().collect();
                self.stage = Stage::Last { seen, tries: 0 };
            }
            Stage::Last { seen, tries } => {
                let ids = tables.last_level();
                let shares: Vec<Share> =
                    ids.iter().map(|id| seen.get(id).copied().unwrap_or_default()).collect();
                if let Some(chosen) = reclaim::choose(&shares, room, in_need) {
                    let ids = &ids[chosen];
                    *tries += 1;
                    if tables.rewrite(ids, room)? || *tries > TRIES_MAX {
                        seen.retain(|id, _| !ids.contains(id));
                        *tries = 0;
                    }
                    return Ok(true);
                }
                let survey = tables.survey()?;
                // All that is above is merged with nearly all that is below.
                let merged = Share { dead: survey.upper.dead, all: survey.all().all };
                let has_room = tables.step_bytes() <= room + survey.upper.dead;
                if self.looks >= LOOKS_MAX || !has_room || !reclaim::is_worth(merged, in_need) {
                    return Ok(false);
                }
                self.stage = Stage::Upper { steps: 2 * survey.upper_tables + 8 };
            }
            Stage::Upper { steps } => {
                *steps -= 1;
                if !tables.sink()? || *steps == 0 {
                    self.stage = Stage::Look;
                }
            }
        }
        Ok(true)
    }
}
