//! Readers on a store in memory, and clients that ask for their pieces.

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

    /// Takes the first piece of a reply and no more of it, long before any reader's time is over.
    fn begin_another(&mut self, store: &ModelStore, line: &[&str]) {
        let begun = Instant::now();
        while self.piece(store, line, 0) == Piece::Later {
            assert!(begun.elapsed() < PATIENCE / 2, "no room for reader {}", self.reply);
            std::thread::sleep(SLOW / 10);
        }
        self.reply += 1;
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        locked(&self.readings.open).values().for_each(|reading| reading.end());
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
        let (flaky, client) = (Flaky { store: store.clone(), ..Flaky::default() }, Client::new());
        let (flaky, wanted) =
            (Arc::new(flaky), Wanted { reply: 0, words: words(line), number: None });
        assert!(Reading::new(client.readings.tell.clone()).read(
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
fn readers_of_slow_clients_make_room_for_others_unless_they_keep_much() {
    let large = "e".repeat(RESTING_BYTES_MAX);
    let large = store_after([words(&["RPUSH", "list", &large, &large])]);
    let name = |at| format!("{at:-<1500}");
    let consumer = |at| words(&["XGROUP", "CREATECONSUMER", "s", "g", &name(at)]);
    let group = words(&["XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"]);
    let consumers = store_after([group].into_iter().chain((0..1_000).map(consumer)));
    for (store, line, most) in [
        (store(2_000), &["LRANGE", "list", "0", "-1"][..], READERS_MAX),
        (store(2_000), &["SORT", "list", "ALPHA"], ACTIVE_MAX),
        (large, &["LRANGE", "list", "0", "-1"], ACTIVE_MAX),
        (consumers, &["XINFO", "STREAM", "s", "FULL"], ACTIVE_MAX),
    ] {
        let mut client = Client::new();
        (0..most).for_each(|_| client.begin_another(&store, line));
        std::thread::sleep(2 * SLOW);
        assert_eq!(client.piece(&store, line, 0), Piece::Later, "{line:?}");
    }
}

#[test]
fn readers_for_a_process_that_is_gone_make_room() {
    let (store, line) = (store(10), ["LRANGE", "list", "0", "-1"]);
    let mut client = Client::new();
    for _ in 0..ACTIVE_MAX {
        assert_ne!(client.piece(&store, &line, 0), Piece::Later, "so many begin at once");
        client.reply += 1;
    }
    (ACTIVE_MAX..READERS_MAX).for_each(|_| client.begin_another(&store, &line));
    assert_eq!(client.piece(&store, &line, 0), Piece::Later);
    *locked(&client.life) = Some(BootId(2));
    client.begin_another(&store, &line);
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
