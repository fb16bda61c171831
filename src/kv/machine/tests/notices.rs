//! What a machine notes. Which event each command has, a real Redis says (`tests/e2e/key_events.rs`).

use super::shares::entry;
use super::{Replica, b, get, parsed, set, set_for, words};
use crate::kv::{Command, EventClasses, Interest, Notices, Reply, Words};
use crate::shard::LEVEL_NEWEST;

fn listening() -> Replica {
    let mut replica = Replica::new();
    let events = EventClasses::parse(b"AEn").unwrap();
    replica.machine.set_interest(Interest { events, changes: true, calls: true });
    replica
}

fn events_of(notices: &Notices, key: &str) -> Vec<&'static str> {
    notices.events.iter().filter(|event| event.key == key).map(|event| event.name).collect()
}

#[test]
fn a_key_expires_once_also_if_it_is_written_before_the_sweep_comes() {
    let (mut heard, mut unheard) = (listening(), Replica::new());
    for replica in [&mut heard, &mut unheard] {
        (0..200).for_each(|at| drop(replica.run(set_for(&at.to_string(), "v", 1))));
        replica.run(set_for("list", "v", 2));
        replica.run(set_for("text", "v", 2));
        replica.machine.take_notices();
        replica.time += 2;
        replica.run(words("RPUSH list v"));
        replica.run(set("text", "v"));
        replica.run(words("HSET hash field v"));
        replica.run(words("HPEXPIRE hash 1 FIELDS 1 field"));
        replica.tick(1);
    }
    let notices = heard.machine.take_notices();
    assert_eq!(events_of(&notices, "7"), ["expired"]);
    assert_eq!(events_of(&notices, "list"), ["expired", "new", "rpush"]);
    assert_eq!(events_of(&notices, "text"), ["expired", "new", "set"]);
    assert_eq!(events_of(&notices, "hash"), ["new", "hset", "hexpire", "hexpired", "del"]);
    assert_eq!(notices.expired, 202);
    let sweeps_cut = notices.sweeps_cut;
    assert!(sweeps_cut > 0, "so many do not go with one entry");
    let counts = Notices { expired: 202, expired_fields: 1, sweeps_cut, ..Notices::default() };
    assert_eq!(unheard.machine.take_notices(), counts);
    assert!(heard.dump() == unheard.dump(), "listening changes no row");
}

#[test]
fn writes_that_change_something_are_changes_and_reads_are_counted() {
    let mut replica = listening();
    for command in [
        set_for("a", "v", 9),
        words("SADD s m"),
        words("SADD s m"),
        words("SREM s other"),
        get("a"),
        get("none"),
        words("SCARD s"),
    ] {
        replica.run(command);
    }
    let waiting = Words::of_line("XREAD BLOCK 0 STREAMS none 0");
    assert_eq!(
        replica.machine.rehearse(&replica.rows).run(&waiting, None),
        crate::kv::Finding::Nothing
    );
    let Notices { changed, all_changed, hits, misses, .. } = replica.machine.take_notices();
    assert_eq!((changed, all_changed, hits, misses), (vec![b("a"), b("s")], false, 2, 1));
    replica.run(Command::Flush);
    assert!(replica.machine.take_notices().flushed);
}

#[test]
fn a_key_that_is_set_too_late_expires_and_writes_that_read_are_counted() {
    let mut replica = listening();
    for line in ["SET k v", "GETEX k EX 9", "SET k w PXAT 1 GET", "GETEX k EX 9", "GETDEL k"] {
        replica.run(parsed(&Vec::from_iter(line.split(' '))));
    }
    let notices = replica.machine.take_notices();
    assert_eq!(events_of(&notices, "k"), ["new", "set", "expire", "set", "expire", "expired"]);
    assert_eq!((notices.hits, notices.misses), (2, 2));
}

#[test]
fn a_key_is_new_when_another_is_renamed_copied_or_restored_over_it() {
    let mut replica = listening();
    for line in ["SET a v", "SET b v", "COPY a b REPLACE", "RENAME a b"] {
        replica.run(parsed(&Vec::from_iter(line.split(' '))));
    }
    let Reply::Bulk(dump) = replica.run_at(LEVEL_NEWEST, &words("DUMP b")) else { panic!("none") };
    let restore = Words::new(vec![b("RESTORE"), b("b"), b("0"), dump, b("REPLACE")]);
    replica.run_at(LEVEL_NEWEST, &Command::Words(restore.expect("a command")));
    let events = events_of(&replica.machine.take_notices(), "b");
    assert_eq!(events, ["new", "set", "new", "copy_to", "new", "rename_to", "new", "restore"]);
}

#[test]
fn a_flush_rings_all_bells_and_invalidates_where_keys_can_be() {
    for buckets in [0, 1] {
        let mut replica = Replica::with_buckets(0..buckets);
        replica.machine.set_interest(Interest { changes: true, ..Interest::default() });
        replica.machine.listen(&"k".into(), true);
        replica.run(Command::Flush);
        assert_eq!(replica.machine.take_rung().len(), 1);
        assert_eq!(replica.machine.take_notices().flushed, buckets > 0);
    }
}

#[test]
fn the_consumers_of_a_stream_ring_no_bell_by_their_work() {
    let (mut replica, poll) = (Replica::new(), "XREADGROUP GROUP g c STREAMS s >");
    replica.machine.listen(&"s".into(), true);
    for (lines, rings) in [
        (&["XGROUP CREATE s g 0 MKSTREAM"][..], true),
        (&[poll, "XADD s 1-1 f v", poll], true),
        (&[poll, "XCLAIM s g d 0 1-1", "XAUTOCLAIM s g c 0 0", "XACK s g 1-1", "XLEN s"], false),
        (&["XGROUP SETID s g 0", poll], true),
        (&[poll, "DEL s"], true),
    ] {
        let commands = lines.iter().map(|line| parsed(&Vec::from_iter(line.split(' '))));
        replica.time += 1;
        let replies = entry(&mut replica, LEVEL_NEWEST, &[&Vec::from_iter(commands)]);
        assert!(!replies.iter().any(|it| matches!(it, Reply::Error(_))), "{replies:?}");
        assert_eq!(replica.machine.take_rung().len(), usize::from(rings), "{lines:?}");
    }
}

#[test]
fn a_swap_makes_no_key_new() {
    let mut replica = listening();
    replica.run(set("k", "v"));
    replica.machine.take_notices();
    replica.run_at(8, &parsed(&["SWAPDB", "0", "1"]));
    let notices = replica.machine.take_notices();
    assert!(notices.events.is_empty() && notices.all_changed, "{notices:?}");
}

#[test]
fn a_swap_tells_of_expired_keys_that_it_replaces() {
    // More than the sweep of one entry removes.
    const KEYS: usize = 100;
    let mut replica = listening();
    for key in (0..KEYS).map(|number| number.to_string()) {
        let mut fleeting = set_for(&key, "v", 10);
        fleeting.place_in(1);
        replica.run(fleeting);
        replica.run(set(&key, "v"));
    }
    replica.machine.take_notices();
    replica.time += 20;
    replica.run_at(8, &parsed(&["SWAPDB", "0", "1"]));
    let names = Vec::from_iter(replica.machine.take_notices().events.iter().map(|it| it.name));
    assert_eq!(names, ["expired"; KEYS]);
}
