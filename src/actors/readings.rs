//! Replies of any size on their way out: each is read by a thread of its own from one view of the state, and
//! leaves in pieces that its asker fetches one after the other.
//!
//! What must always hold: however slow a client is, no more than [`AHEAD_BYTES`] and a piece of its reply are in
//! memory, besides its outline (see [`crate::kv::flow`]), what [`Viewed`] keeps, and [`SORTED_BYTES`] of what is sorted;
//! and a reader for whose pieces nobody asks any more ends, since its view keeps old rows alive.

#[cfg(test)]
mod tests;

use crate::actors::apply::{OnView, Source};
use crate::actors::group::event::ReplyTo;
use crate::actors::supervision::guarded;
use crate::codec;
use crate::ids::{BootId, GroupId};
use crate::kv::flow::{Head, Hearer, Told};
use crate::kv::{Machine, Reply};
use crate::lock::locked;
use crate::net::message::{Answer, Outcome, Piece, UnitId, Wanted};
use crate::store::state::Viewed;
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Bytes of a piece; a larger element goes alone.
const PIECE_BYTES: usize = 256 * 1024;
/// With so many bytes that are ready, or on their way, a reader waits.
const AHEAD_BYTES: usize = 2 * PIECE_BYTES;
/// Readers at a time, beside those that [rest](Pieces::rests); others wait for their turn.
const ACTIVE_MAX: usize = 8;
/// The same with those that rest.
const READERS_MAX: usize = 64;
/// A client that has not asked for a piece for so long is slow.
const SLOW: Duration = Duration::from_millis(100);
/// A reader that keeps more bytes of its reply does not rest.
const RESTING_BYTES_MAX: usize = 2 * 1024 * 1024;
/// About what a command keeps of each key that it goes through: a leaf, and the way to it.
const KEY_BYTES: usize = 4 * 1024;
/// Whoever waits for a piece hears at least so often that it is still to come.
const LATER: Duration = Duration::from_secs(1);
/// Elements and nodes between two looks at the time.
const STEPS_PER_LOOK: u64 = 64;
/// Bytes that a reader keeps of what has to be sorted.
const SORTED_BYTES: usize = 32 * 1024 * 1024;
/// A client may take nothing for a minute; this is somewhat longer.
const PATIENCE: Duration = Duration::from_secs(75);

/// Brings an answer on its way.
pub(super) type Tell = Arc<dyn Fn(ReplyTo, Answer) + Send + Sync>;

/// The process of an asker's node; `None` if that is this one, or lost.
pub(super) type Life = Box<dyn Fn(ReplyTo) -> Option<BootId> + Send>;

/// Hears that a row of this group could not be read.
pub(super) type Alarm = Arc<dyn Fn(GroupId) + Send + Sync>;

/// The long replies of one apply thread's groups.
pub(super) struct Readings {
    tell: Tell,
    life: Life,
    alarm: Alarm,
    open: Arc<Mutex<BTreeMap<u64, Arc<Reading>>>>,
}

/// One reply.
struct Reading {
    tell: Tell,
    /// Drawn by lot, and told before each piece: another reader of the same name has another view.
    mark: i64,
    pieces: Mutex<Pieces>,
    changed: Condvar,
}

struct Pieces {
    /// The number of the first one that is ready.
    first: u32,
    ready: VecDeque<Bytes>,
    /// Who waits for which one, since when.
    asker: Option<(u32, (ReplyTo, UnitId), Instant)>,
    asked: Instant,
    /// Who has asked last, if at another node, and its process.
    owner: Option<(ReplyTo, BootId)>,
    is_wanted: bool,
    /// Bytes that the reader keeps besides those that are ready, while it waits for its client.
    waits_with: Option<usize>,
}

impl Pieces {
    fn bytes(&self) -> usize {
        self.ready.iter().map(Bytes::len).sum()
    }

    /// Whether its reader waits for a slow client, with little in its hands.
    fn rests(&self) -> bool {
        self.asked.elapsed() >= SLOW
            && self.waits_with.is_some_and(|bytes| bytes + self.bytes() <= RESTING_BYTES_MAX)
    }
}

fn answer(tell: &Tell, (to, unit): (ReplyTo, UnitId), outcome: Outcome) {
    tell(to, Answer { unit, outcome });
}

fn piece(piece: &Piece) -> Outcome {
    Outcome::Done(vec![Reply::encoded(piece)])
}

impl Readings {
    /// None yet; answers go this way.
    pub(super) fn new(tell: Tell, life: Life, alarm: Alarm) -> Self {
        Self { tell, life, alarm, open: Arc::default() }
    }

    /// A piece is wanted: it is answered as soon as it is there. What this answers has to be called with a view.
    pub(super) fn ask(
        &self,
        asker: (ReplyTo, UnitId),
        source: Source,
        wanted: Wanted,
    ) -> Option<OnView> {
        let mut open = locked(&self.open);
        let Some(number) = wanted.number else {
            if let Some(reading) = open.remove(&wanted.reply) {
                reading.end();
            }
            answer(&self.tell, asker, Outcome::Done(vec![Reply::Ok]));
            return None;
        };
        let life = (self.life)(asker.0);
        if let Some(reading) = open.get(&wanted.reply) {
            reading.ask(number, asker, life);
            return None;
        }
        if number > 0 {
            answer(&self.tell, asker, piece(&Piece::Gone));
            return None;
        }
        let active = open.values().filter(|reading| !locked(&reading.pieces).rests());
        if open.len() >= READERS_MAX || active.count() >= ACTIVE_MAX {
            // A node that dies does not say that it wants no more.
            let is_orphan = |reading: &&Arc<Reading>| {
                let owner = locked(&reading.pieces).owner;
                owner.is_some_and(|(asker, life)| (self.life)(asker) != Some(life))
            };
            open.values().filter(is_orphan).for_each(|reading| reading.end());
            answer(&self.tell, asker, piece(&Piece::Later));
            return None;
        }
        let reading = Arc::new(Reading::new(self.tell.clone()));
        reading.ask(number, asker, life);
        open.insert(wanted.reply, reading.clone());
        let (all, alarm) = (self.open.clone(), self.alarm.clone());
        Some(Box::new(move |view| {
            let name = wanted.reply;
            let (everyone, own) = (all.clone(), reading.clone());
            let read = move || {
                let rows = Viewed::new(view);
                let told = guarded(|| own.read(source, &wanted, &rows));
                if rows.has_failed() {
                    alarm(source.group);
                }
                drop(rows);
                if !matches!(told, Ok(true)) {
                    own.put(Piece::Gone, 0);
                }
                own.linger();
                locked(&everyone).remove(&name);
            };
            if std::thread::Builder::new().name("reader".into()).spawn(read).is_err() {
                reading.put(Piece::Gone, 0);
                locked(&all).remove(&name);
            }
        }))
    }
}

impl Reading {
    fn new(tell: Tell) -> Self {
        let pieces = Pieces {
            first: 0,
            ready: VecDeque::new(),
            asker: None,
            asked: Instant::now(),
            owner: None,
            is_wanted: true,
            waits_with: None,
        };
        let mark = RandomState::new().hash_one(()).cast_signed();
        Self { tell, mark, pieces: Mutex::new(pieces), changed: Condvar::new() }
    }

    /// Those before this one have come.
    fn ask(&self, number: u32, asker: (ReplyTo, UnitId), life: Option<BootId>) {
        let mut pieces = locked(&self.pieces);
        while pieces.first < number && pieces.ready.pop_front().is_some() {
            pieces.first += 1;
        }
        (pieces.asked, pieces.owner) = (Instant::now(), life.map(|life| (asker.0, life)));
        pieces.asker = Some((number, asker, pieces.asked));
        self.serve(&mut pieces);
        drop(pieces);
        self.changed.notify_all();
    }

    fn serve(&self, pieces: &mut Pieces) {
        let Some((number, asker, _)) = pieces.asker else { return };
        let at = number.checked_sub(pieces.first).map(|at| at as usize);
        if let Some(found) = at.and_then(|at| pieces.ready.get(at)) {
            pieces.asker = None;
            let replies = vec![Reply::Integer(self.mark), Reply::Bulk(found.clone())];
            answer(&self.tell, asker, Outcome::Done(replies));
        }
    }

    fn end(&self) {
        locked(&self.pieces).is_wanted = false;
        self.changed.notify_all();
    }

    /// Whoever has waited for a while hears that it goes on; whether anybody still wants it.
    fn look(&self) -> bool {
        let mut pieces = locked(&self.pieces);
        if let Some((_, asker, since)) = pieces.asker
            && since.elapsed() >= LATER
        {
            pieces.asker = None;
            answer(&self.tell, asker, piece(&Piece::Later));
        }
        pieces.is_wanted &= pieces.asked.elapsed() < PATIENCE;
        pieces.is_wanted
    }

    /// Makes the next piece ready once there is room for it; whether anybody still wants it. The reader keeps so many
    /// bytes for later ones.
    fn put(&self, piece: Piece, kept: usize) -> bool {
        let bytes = Bytes::from(codec::encode(&piece));
        drop(piece);
        let mut pieces = self.wait(kept + bytes.len(), |pieces| pieces.bytes() >= AHEAD_BYTES);
        pieces.ready.push_back(bytes);
        self.serve(&mut pieces);
        pieces.is_wanted
    }

    /// After the last piece: it may be asked for again.
    fn linger(&self) {
        drop(self.wait(0, |_| true));
    }

    fn wait(&self, kept: usize, on: impl Fn(&Pieces) -> bool) -> MutexGuard<'_, Pieces> {
        let mut pieces = locked(&self.pieces);
        pieces.waits_with = Some(kept);
        while pieces.is_wanted && on(&pieces) {
            let left = PATIENCE.saturating_sub(pieces.asked.elapsed());
            pieces.is_wanted &= !left.is_zero();
            let woken = self.changed.wait_timeout(pieces, left);
            pieces = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
        pieces.waits_with = None;
        pieces
    }

    /// Reads all of it; whether it was told whole.
    fn read(&self, source: Source, wanted: &Wanted, rows: &Viewed) -> bool {
        let opened = Machine::open_to_read(source.group, source.rows, rows);
        let mut machine = match source.state(opened) {
            Ok(machine) if !rows.has_failed() => machine,
            _ => return false,
        };
        machine.set_ahead(source.ahead);
        let teller = Teller::of(self);
        teller.keeps(wanted.words.bytes() + wanted.words.keys().count() * KEY_BYTES);
        let told = machine.flow(rows, &wanted.words, source.now, &teller);
        if rows.has_failed() || !teller.is_wanted.get() {
            return false;
        }
        match told {
            Told::Short(reply) => self.put(Piece::Whole(reply), 0),
            Told::All => self.put(teller.take_part(true), 0),
            Told::BrokenOff => return false,
        };
        true
    }
}

/// Cuts what is read into pieces.
struct Teller<'a> {
    reading: &'a Reading,
    steps: Cell<u64>,
    is_wanted: Cell<bool>,
    has_begun: Cell<bool>,
    head: Cell<Option<Head>>,
    part: RefCell<Vec<Reply>>,
    bytes: Cell<usize>,
    /// Bytes that the command keeps until it is done, about.
    kept: Cell<usize>,
}

impl<'a> Teller<'a> {
    fn of(reading: &'a Reading) -> Self {
        Self {
            reading,
            steps: Cell::new(0),
            is_wanted: Cell::new(true),
            has_begun: Cell::new(false),
            head: Cell::new(None),
            part: RefCell::default(),
            bytes: Cell::new(0),
            kept: Cell::new(0),
        }
    }

    fn take_part(&self, is_last: bool) -> Piece {
        self.bytes.set(0);
        Piece::Part { head: self.head.take(), elements: self.part.take(), is_last }
    }
}

impl Hearer for Teller<'_> {
    fn room(&self) -> usize {
        self.keeps(SORTED_BYTES);
        SORTED_BYTES
    }

    fn keeps(&self, bytes: usize) {
        self.kept.set(self.kept.get().saturating_add(bytes));
    }

    fn waits(&self) -> bool {
        self.steps.set(self.steps.get() + 1);
        if self.is_wanted.get() && self.steps.get().is_multiple_of(STEPS_PER_LOOK) {
            self.is_wanted.set(self.reading.look());
        }
        self.is_wanted.get()
    }

    fn hears(&self, part: Reply) -> bool {
        if self.is_wanted.get() && self.bytes.get() >= PIECE_BYTES {
            let kept = self.kept.get().saturating_add(part.bytes());
            self.is_wanted.set(self.reading.put(self.take_part(false), kept));
        }
        match (self.has_begun.replace(true), part) {
            (false, Reply::Begins(head)) => self.head.set(Some(head)),
            (_, part) => {
                self.bytes.set(self.bytes.get() + part.bytes());
                self.part.borrow_mut().push(part);
            }
        }
        self.waits()
    }
}
