use super::runaways::together;
use super::{GENERATION, Replica, b, bulk, error, get, parsed, set, set_for, words};
use crate::kv::scan::pattern_in;
use crate::kv::{ClusterWide, Command, Reply, ScanPage, Words};
use crate::limits::BUCKETS;
use crate::time::UnixMillis;

fn placed(mut command: Command, database: u8) -> Command {
    command.place_in(database);
    command
}

fn size(replica: &Replica, database: u8) -> Reply {
    replica.read(&Command::Whole { what: ClusterWide::DbSize, database, random: 0 })
}

fn keys(replica: &Replica, database: u8) -> Reply {
    let pattern = pattern_in(database, None);
    let page = ScanPage { cursor: 0, until: BUCKETS, count: 100, pattern, kind: None };
    match replica.read(&Command::Scan(page)) {
        Reply::Array(mut parts) => parts.pop().unwrap(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_database_has_its_own_keys() {
    let mut replica = Replica::new();
    for (database, value) in [(0, "zero"), (1, "one"), (15, "fifteen")] {
        assert_eq!(replica.run(placed(set("k", value), database)), Reply::Ok);
        assert_eq!(replica.read(&placed(get("k"), database)), bulk(value));
    }
    replica.run(placed(set_for("short", "lived", 50), 1));
    assert_eq!([0, 1, 2, 15].map(|it| size(&replica, it)), [1, 2, 0, 1].map(Reply::Integer));
    replica.tick(60);
    assert_eq!([0, 1, 15].map(|it| size(&replica, it)), [1; 3].map(Reply::Integer));
    for database in [0, 1, 15] {
        assert_eq!(keys(&replica, database), Reply::Array(vec![bulk("k")]));
        assert_eq!(replica.read(&Command::RandomKeyOf { database, random: 9 }), bulk("k"));
    }
    assert_eq!(replica.read(&Command::RandomKeyOf { database: 2, random: 9 }), Reply::Nil);
}

#[test]
fn a_key_moves_only_where_there_is_none() {
    let mut replica = Replica::new();
    let to = |database| {
        let command =
            Command::Move { from: b("k"), to: crate::database::stored(database, &b("k")) };
        (command, Reply::flag(true), Reply::flag(false))
    };
    let (command, moved, stayed) = to(4);
    assert_eq!(replica.run(command.clone()), stayed);
    replica.run(set("k", "first"));
    assert_eq!(replica.run(command.clone()), moved);
    replica.run(set("k", "second"));
    assert_eq!(replica.run(command), stayed);
    assert_eq!(replica.read(&placed(get("k"), 4)), bulk("first"));
}

#[test]
fn one_database_is_forgotten_and_the_others_stay() {
    let mut replica = Replica::new();
    for number in 0..30_000 {
        replica.run(placed(set(&format!("{{same}}{number}"), "v"), 7));
    }
    replica.run(set("{same}", "stays"));
    let flush = Command::FlushDatabase { database: 7 };
    let mut rounds = 0;
    // One entry does not stop everything for long.
    while let Reply::Integer(_) = replica.run(flush.clone()) {
        rounds += 1;
    }
    assert!(rounds > 0);
    replica = replica.reopened();
    assert_eq!([0, 7].map(|it| size(&replica, it)), [1, 0].map(Reply::Integer));
    assert_eq!(replica.read(&get("{same}")), bulk("stays"));
    replica.run(placed(set("alone", "v"), 7));
    let all = Command::Whole { what: ClusterWide::FlushDatabase, database: 7, random: 0 };
    assert_eq!(replica.run(all), Reply::Ok);
    assert_eq!([0, 7].map(|it| size(&replica, it)), [1, 0].map(Reply::Integer));
}

#[test]
fn a_database_of_moderate_size_is_forgotten_at_one_moment() {
    let mut replica = Replica::new();
    for number in 0..12_000 {
        replica.run(placed(set(&format!("{{same}}{number}"), "v"), 7));
    }
    replica.run(set("{same}", "stays"));
    // The one key is found among those of the other database.
    for random in 0..20 {
        assert_eq!(replica.read(&Command::RandomKey { random }), bulk("{same}"));
    }
    replica.run_at(14, &Command::FlushDatabase { database: 7 });
    assert_eq!([0, 7].map(|it| size(&replica, it)), [1, 0].map(Reply::Integer));
}

#[test]
fn no_pattern_of_database_0_reaches_another() {
    let mut replica = Replica::new();
    replica.run(placed(set("k", "secret"), 1));
    replica.run(words("RPUSH names k"));
    let pattern = crate::database::stored(1, &b("*"));
    let sort = ["SORT", "names", "BY", "nosort", "GET"].map(b).into_iter().chain([pattern.clone()]);
    let sort = Command::Words(Words::new(sort.collect()).unwrap());
    let keys = Command::Whole { what: ClusterWide::Keys { pattern }, database: 0, random: 0 };
    let mut both = |command| [13, 14].map(|level| replica.run_at(level, command));
    assert_eq!(both(&sort), [vec![bulk("secret")], vec![Reply::Nil]].map(Reply::Array));
    assert_eq!(both(&keys), [vec![bulk("k")], vec![]].map(Reply::Array));
}

#[test]
fn keys_are_swapped_with_their_trees_and_deadlines() {
    let (mut replica, swap) = (Replica::new(), parsed(&["SWAPDB", "0", "3"]));
    replica.run(words(&format!("RPUSH both{}", " element".repeat(5_000))));
    replica.run(placed(set_for("both", "short", 50), 3));
    replica.run(set("alone", "v"));
    replica.run(placed(set("both", "stays"), 4));
    assert_eq!(replica.run_at(8, &swap), Reply::Ok);
    assert_eq!(replica.read(&get("both")), bulk("short"));
    replica.tick(60);
    replica.check_parts();
    assert_eq!([0, 3, 4].map(|it| size(&replica, it)), [0, 2, 1].map(Reply::Integer));
    assert_eq!(replica.read(&placed(words("LINDEX both 2500"), 3)), bulk("element"));
    // Its name has no room for the mark of a database: nothing is done.
    replica.run(set(&"k".repeat(crate::limits::KEY_BYTES_MAX), "v"));
    assert!(error(&replica.run_at(8, &swap)).contains("key is larger"));
    assert_eq!([0, 3].map(|it| size(&replica, it)), [1, 2].map(Reply::Integer));
}

#[test]
fn a_small_database_is_scanned_without_the_keys_of_a_large_one() {
    let mut replica = Replica::new();
    for at in 0..1_000 {
        replica.run(set(&format!("large:{at}"), "v"));
    }
    replica.run(placed(set("small", "v"), 1));
    let ranges = replica.rows.ranges.get();
    assert_eq!(keys(&replica, 1), Reply::Array(vec![bulk("small")]));
    assert_eq!(replica.rows.ranges.get() - ranges, 1);
}

#[test]
fn draws_of_one_unit_are_those_that_each_would_be_alone() {
    let mut replica = Replica::new();
    for round in 0..2 {
        for number in 0..200 {
            replica.run(placed(set(&format!("{round}:{number}"), "v"), number % 3));
        }
        let draw = |random: u64| Command::RandomKeyOf {
            database: (random / 50) as u8,
            random: 7 * random,
        };
        let draws = Vec::from_iter((0..200).map(draw));
        let together = replica.machine.read_all(&replica.rows, &draws, UnixMillis(replica.time));
        assert_eq!(together, Vec::from_iter(draws.iter().map(|draw| replica.read(draw))));
        assert!(together[..150].iter().all(|key| *key != Reply::Nil));
    }
}

#[test]
fn a_transaction_removes_nothing_behind_a_swap_or_a_flush_that_is_too_large() {
    let mut replica = Replica::new();
    let pairs = (0..=crate::kv::FLUSHED_MAX).map(|at| (b(&format!("{{t}}{at}")), b("v"))).collect();
    replica.run(placed(Command::MSet { pairs }, 1));
    replica.run(set("k", "v"));
    let whole = |what| Command::Whole { what, database: 1, random: 0 };
    let long = placed(set(&"k".repeat(crate::limits::KEY_BYTES_MAX), "v"), 1);
    for refused in [whole(ClusterWide::Swap(0, 1)), whole(ClusterWide::FlushDatabase), long] {
        for (level, left) in [(23, 0), (24, 1)] {
            let mut replica = replica.copied(GENERATION);
            replica.run_at(level, &together(vec![refused.clone(), super::del("k")]));
            assert_eq!(size(&replica, 0), Reply::Integer(left), "{level}");
        }
    }
}
