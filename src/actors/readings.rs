//! Replies of any size on their way out: each is read by a thread of its own from one view of the state, and
//! leaves in pieces that its asker fetches one after the other.
//!
//! What must always hold: however slow a client is, no more than [`AHEAD_BYTES`] and a piece of its reply are in
//! memory, besides its outline (see [`crate::kv::flow`]), what [`Viewed`] keeps, and [`SORTED_BYTES`] of what is sorted;
//! and a reader for whose pieces nobody asks any more ends, since its view keeps old rows alive.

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
/// Readers at a time; others wait for their turn.
const READERS_MAX: usize = 8;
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
        if open.len() >= READERS_MAX {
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
                    own.put(&Piece::Gone);
                }
                own.linger();
                locked(&everyone).remove(&name);
            };
            if std::thread::Builder::new().name("reader".into()).spawn(read).is_err() {
                reading.put(&Piece::Gone);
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

    /// Makes the next piece ready once there is room for it; whether anybody still wants it.
    fn put(&self, piece: &Piece) -> bool {
        let bytes = Bytes::from(codec::encode(piece));
        let bytes_of = |pieces: &Pieces| pieces.ready.iter().map(Bytes::len).sum::<usize>();
        let mut pieces = self.wait(|pieces| bytes_of(pieces) >= AHEAD_BYTES);
        pieces.ready.push_back(bytes);
        self.serve(&mut pieces);
        pieces.is_wanted
    }

    /// After the last piece: it may be asked for again.
    fn linger(&self) {
        drop(self.wait(|_| true));
    }

    fn wait(&self, on: impl Fn(&Pieces) -> bool) -> MutexGuard<'_, Pieces> {
        let mut pieces = locked(&self.pieces);
        while pieces.is_wanted && on(&pieces) {
            let left = PATIENCE.saturating_sub(pieces.asked.elapsed());
            pieces.is_wanted &= !left.is_zero();
            let woken = self.changed.wait_timeout(pieces, left);
            pieces = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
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
        let told = machine.flow(rows, &wanted.words, source.now, &teller);
        if rows.has_failed() || !teller.is_wanted.get() {
            return false;
        }
        match told {
            Told::Short(reply) => self.put(&Piece::Whole(reply)),
            Told::All => self.put(&teller.take_part(true)),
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
        }
    }

    fn take_part(&self, is_last: bool) -> Piece {
        self.bytes.set(0);
        Piece::Part { head: self.head.take(), elements: self.part.take(), is_last }
    }
}

impl Hearer for Teller<'_> {
    fn room(&self) -> usize {
        SORTED_BYTES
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
            self.is_wanted.set(self.reading.put(&self.take_part(false)));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Index;
    use crate::kv::flow::Shape;
    use crate::kv::{Command, EntryBuilder, Genesis, Words};
    use crate::rows::RowGeneration;
    use crate::store::state::{Flaky, ModelStore, Overlay, StateStore};
    use crate::time::UnixMillis;
    use std::sync::mpsc::{Receiver, channel};

    const SOURCE: Source = Source {
        group: GroupId(1),
        rows: RowGeneration(1),
        now: UnixMillis(1_000),
        ahead: 0,
        applied: Index(1),
    };
    const ASKER: (ReplyTo, UnitId) = (ReplyTo::Worker(0), UnitId(7));

    fn words(line: &[&str]) -> Words {
        let words = line.iter().map(|word| Bytes::copy_from_slice(word.as_bytes()));
        Words::new(words.collect()).expect("a command")
    }

    /// A store with a list of so many elements of 1,000 bytes.
    fn store(elements: usize) -> ModelStore {
        let element = "e".repeat(1_000);
        store_after([words(&[&["RPUSH", "list"][..], &vec![element.as_str(); elements]].concat())])
    }

    fn store_after(commands: impl IntoIterator<Item = Words>) -> ModelStore {
        let store = ModelStore::default();
        let mut overlay = Overlay::new(Arc::new(store.clone()));
        let genesis = Genesis::of_everything();
        let mut machine = Machine::create(SOURCE.group, SOURCE.rows, &mut overlay, &genesis);
        let mut entry = EntryBuilder::new(UnixMillis(1));
        commands.into_iter().for_each(|words| entry.push(&Command::Words(words), None));
        machine.apply(&mut overlay, Index(1), &entry.finish()).expect("they are applied");
        machine.flush_meta(&mut overlay);
        let frozen = overlay.freeze().expect("rows");
        store.write(&[frozen.batch]).expect("a store in memory");
        store
    }

    struct Client {
        readings: Readings,
        heard: Receiver<Answer>,
        life: Arc<Mutex<Option<BootId>>>,
        reply: u64,
    }

    impl Client {
        fn new() -> Self {
            let (send, heard) = channel();
            let send = Mutex::new(send);
            let tell = move |_, answer| drop(locked(&send).send(answer));
            let life = Arc::new(Mutex::new(Some(BootId(1))));
            let told = life.clone();
            let readings =
                Readings::new(Arc::new(tell), Box::new(move |_| *locked(&told)), Arc::new(drop));
            Self { readings, heard, life, reply: 0 }
        }

        fn ask(&self, store: &ModelStore, line: &[&str], number: Option<u32>) -> Vec<Reply> {
            let wanted = Wanted { reply: self.reply, words: words(line), number };
            if let Some(begin) = self.readings.ask(ASKER, SOURCE, wanted) {
                begin(store.view());
            }
            let answer = self.heard.recv_timeout(Duration::from_secs(20)).expect("an answer");
            match answer.outcome {
                Outcome::Done(replies) => replies,
                other => panic!("{other:?}"),
            }
        }

        fn piece(&self, store: &ModelStore, line: &[&str], number: u32) -> Piece {
            self.ask(store, line, Some(number)).last().expect("a reply").decode().expect("a piece")
        }
    }

    #[test]
    fn a_long_list_comes_whole_and_piece_by_piece() {
        let (store, client) = (store(2_000), Client::new());
        let line = ["LRANGE", "list", "0", "-1"];
        let (mut count, mut number) = (0, 0);
        loop {
            let piece = client.piece(&store, &line, number);
            assert_eq!(piece, client.piece(&store, &line, number), "it may be asked for again");
            let Piece::Part { head, elements, is_last } = piece else { panic!("{piece:?}") };
            let begins = Head { shape: Shape::Array, elements: 2_000 };
            assert_eq!(head, (number == 0).then_some(begins));
            count += elements.len();
            number += 1;
            if is_last {
                break;
            }
        }
        assert!(count == 2_000 && number > 5, "{count} elements in {number} pieces");
        assert_eq!(client.ask(&store, &line, None), [Reply::Ok]);
        assert_eq!(client.piece(&store, &line, number), Piece::Gone, "nothing is kept of it");
    }

    #[test]
    fn members_that_are_looked_up_share_their_nodes_and_a_slow_disk_is_asked_ahead() {
        let add = |key, count| {
            let members = Vec::from_iter((0..count).map(|at| format!("member:{at}")));
            words(&Vec::from_iter(["SADD", key].into_iter().chain(members.iter().map(|it| &**it))))
        };
        let store = store_after([add("some", 2_000), add("more", 17_000)]).slow(true);
        for line in [&["SDIFF", "some", "more"][..], &["SRANDMEMBER", "more", "-8000"]] {
            let (flaky, client) =
                (Flaky { store: store.clone(), ..Flaky::default() }, Client::new());
            let (flaky, wanted) =
                (Arc::new(flaky), Wanted { reply: 0, words: words(line), number: None });
            assert!(Reading::new(client.readings.tell).read(
                SOURCE,
                &wanted,
                &Viewed::new(flaky.as_view())
            ));
            let asked = flaky.asked.lock().unwrap();
            let [reads, announced] = ['r', 'a'].map(|kind| asked.matches(kind).count());
            assert!((100..1_000).contains(&reads), "{line:?}: {reads}");
            assert!(announced > reads / 2, "{line:?}: {announced} of {reads}");
        }
    }

    #[test]
    fn two_readers_of_one_name_have_different_marks() {
        let (store, line) = (store(2_000), ["LRANGE", "list", "0", "-1"]);
        let [one, other] = [Client::new(), Client::new()]
            .map(|client| [0, 1].map(|number| client.ask(&store, &line, Some(number)).remove(0)));
        assert!(one[0] == one[1] && other[0] == other[1] && one != other, "{one:?}, {other:?}");
    }

    #[test]
    fn readers_for_a_process_that_is_gone_make_room() {
        let (store, line) = (store(10), ["LRANGE", "list", "0", "-1"]);
        let mut client = Client::new();
        for reply in 0..=READERS_MAX {
            client.reply = reply as u64;
            assert_eq!(client.piece(&store, &line, 0) == Piece::Later, reply == READERS_MAX);
        }
        *locked(&client.life) = Some(BootId(2));
        let begun = Instant::now();
        while client.piece(&store, &line, 0) == Piece::Later {
            assert!(begun.elapsed() < PATIENCE / 2, "they wait for their time to end");
            std::thread::yield_now();
        }
    }

    #[test]
    fn what_is_no_list_comes_as_it_is() {
        let (store, client) = (store(10), Client::new());
        let piece = client.piece(&store, &["HGETALL", "list"], 0);
        assert!(matches!(piece, Piece::Whole(Reply::Error(_))), "{piece:?}");
        client.ask(&store, &["HGETALL", "list"], None);
        let piece = client.piece(&store, &["SMEMBERS", "nothing"], 0);
        assert_eq!(piece, Piece::Whole(Reply::Set(Vec::new())));
    }
}
