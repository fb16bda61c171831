//! Commands on large collections whose rows are on a slow disk.

use super::{MemoryRows, Replica, parsed, words};
use crate::kv::{Command, EntryBuilder, Reply};
use crate::rows::Rows;
use crate::shard::LEVEL_NEWEST;
use crate::time::UnixMillis;
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

/// A larger row is never at hand.
const KEPT_BYTES_MAX: usize = 128 * 1024;

/// Rows that are at hand once they were read. Those that were foreseen together take one wait.
#[derive(Default)]
struct OnDisk {
    rows: MemoryRows,
    at_hand: RefCell<BTreeSet<Vec<u8>>>,
    announced: RefCell<Vec<Vec<u8>>>,
    waits: Cell<usize>,
    /// After so many of them it is known that the disk is slow.
    unnoticed: usize,
}

impl Rows for OnDisk {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        if !self.is_at_hand(key) {
            self.waits.set(self.waits.get() + 1);
            self.at_hand.borrow_mut().extend(self.announced.take().into_iter().chain([key.into()]));
        }
        self.rows.get(key)
    }

    fn range(&self, from: &[u8], to: &[u8], each: &mut dyn FnMut(&[u8], &[u8]) -> bool) {
        self.rows.range(from, to, each);
    }

    fn foresee(&self, keys: impl Iterator<Item: AsRef<[u8]>>) {
        self.announced.borrow_mut().extend(keys.map(|key| key.as_ref().to_vec()));
    }

    fn waits_for_disk(&self) -> bool {
        self.waits.get() >= self.unnoticed
    }

    fn is_at_hand(&self, key: &[u8]) -> bool {
        let is_small = || self.rows.get(key).is_none_or(|row| row.len() <= KEPT_BYTES_MAX);
        self.at_hand.borrow().contains(key) && is_small()
    }

    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.rows.put(key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.rows.delete(key);
    }
}

fn with_a_large_set() -> Replica {
    let mut replica = Replica::new();
    for first in (0..40_000).step_by(500) {
        let members = (first..first + 500).map(|at| format!("{at} m{at}"));
        replica.run(words(&format!("ZADD large {}", Vec::from_iter(members).join(" "))));
    }
    replica
}

#[test]
fn commands_wait_for_the_disk_together_and_do_the_same() {
    let (mut quick, mut slow) = (with_a_large_set(), with_a_large_set());
    let mut disk = OnDisk { rows: std::mem::take(&mut slow.rows), ..OnDisk::default() };
    let mut entry = EntryBuilder::new(UnixMillis(slow.time));
    for at in (0..40_000).step_by(1_250) {
        entry.push(&words(&format!("ZRANK large m{at}")), None);
        let commands = vec![words(&format!("ZADD large {} m{}", at + 800, at + 400))];
        entry.push(&Command::Together { watched: Vec::new(), commands }, None);
    }
    let entry = entry.finish();
    let replies = slow.machine.apply(&mut disk, slow.machine.applied().next(), &entry).unwrap();
    assert_eq!(replies, quick.apply(&entry));
    assert!(disk.at_hand.borrow().len() > 100 && disk.waits.get() < 15, "{:?}", disk.waits);
    assert_eq!(slow.machine.take_notices(), quick.machine.take_notices(), "hits count once");
    slow.rows = disk.rows;
    assert!(slow.dump() == quick.dump());
}

#[test]
fn so_do_wide_commands_ranges_and_removals_at_the_same_effort() {
    let (mut quick, mut slow) = (with_a_large_set(), with_a_large_set());
    let each = |line: &dyn Fn(u32) -> String| Vec::from_iter((0..40_000).step_by(250).map(line));
    let wide = |command, line| vec![format!("{command} large {}", each(line).join(" "))];
    for lines in [
        each(&|at| format!("ZRANK large m{at}")),
        each(&|at| format!("ZADD large {} m{}", at + 160, at + 80)),
        each(&|at| format!("ZCOUNT large {at} {}", at + 100)),
        wide("ZMSCORE", &|at| format!("m{at}")),
        wide("ZADD", &|at| format!("{} m{}", at + 30, at + 130)),
        vec!["ZRANGE large 0 -1".into()],
        vec!["ZREVRANGE large 0 -1".into()],
        vec!["ZDIFF 1 large".into()],
        vec!["ZREMRANGEBYRANK large 1000 1500".into()],
    ] {
        let mut entry = EntryBuilder::new(UnixMillis(slow.time));
        for (at, command) in lines.iter().map(|line| words(line)).enumerate() {
            let together =
                Command::Together { watched: Vec::new(), commands: vec![command.clone()] };
            entry.push(if at % 2 == 0 { &command } else { &together }, None);
        }
        let what = format!("{:.30}", lines[0]);
        let (read, waits) = apply([&mut quick, &mut slow], &entry.finish(), 0, &what);
        assert!(read > 100 && waits < read / 4, "{what}: {waits} waits for {read} rows");
        assert_eq!(slow.machine.take_notices(), quick.machine.take_notices(), "hits count once");
    }
    assert!(slow.dump() == quick.dump());
}

#[test]
fn so_does_a_command_that_is_the_first_to_meet_the_disk() {
    let members = |step| Vec::from_iter((0..40_000).step_by(step).map(|at| format!("m{at}")));
    let [mut quick, mut slow] = [(); 2].map(|()| {
        let mut replica = with_a_large_set();
        for some in members(1).chunks(500) {
            replica.run(words(&format!("SADD set {}", some.join(" "))));
        }
        replica.run(words(&format!("SADD few {}", members(100).join(" "))));
        replica.run(words(&format!("ZADD fewer 0 {}", members(200).join(" 0 "))));
        replica
    });
    let script = "EVAL return(redis.call('srem',KEYS[1],unpack(ARGV))) 1 set";
    for line in [
        format!("SMISMEMBER set {}", members(7).join(" ")),
        format!("ZREM large {}", members(201).join(" ")),
        format!("{script} {}", members(201).join(" ")),
        "SINTER few set".into(),
        "SDIFFSTORE rest few set".into(),
        "ZINTERSTORE both 3 few large set".into(),
        "ZINTERCARD 2 fewer large".into(),
        "SRANDMEMBER set 600".into(),
        "ZRANDMEMBER large -600".into(),
        "SPOP set 600".into(),
    ] {
        wait_together([&mut quick, &mut slow], &command(&line), 8);
    }
    assert!(slow.dump() == quick.dump());
}

#[test]
fn so_do_long_transactions_many_keys_of_a_slot_and_what_expires() {
    let each = |count, pattern: &str| {
        Vec::from_iter((0..count).map(|at: u32| pattern.replace('#', &at.to_string())))
    };
    let together = |lines: Vec<String>| {
        let commands = lines.iter().map(|line| command(line)).collect();
        Command::Together { watched: Vec::new(), commands }
    };
    let [mut quick, mut slow] = [(); 2].map(|()| {
        let mut replica = with_a_large_set();
        replica.run(together(each(2_000, "SET {k}# v PX 9000")));
        replica.run(together(each(20_000, "HSET hash f# a-value-of-some-length")));
        replica.run(together(each(500, "HPEXPIRE hash 19000 FIELDS 1 f1#")));
        replica
    });
    let limit = vec!["ZCARD large".into(), format!("SET k {}", "v".repeat(999))];
    for (command, unnoticed) in [
        (together(each(2_000, "APPEND {k}# v")), 8),
        (together(each(400, "ZINCRBY large 1 m#00")), 8),
        // Behind a limit the writes are not begun: what was tried for them must not count.
        (together([limit, each(400, "ZREM large m#99")].concat()), 0),
        (command(&format!("EXISTS {}", each(2_000, "{k}#").join(" "))), 0),
    ] {
        wait_together([&mut quick, &mut slow], &command, unnoticed);
    }
    // The keys go with an entry that gives as many deadlines, and later the fields with any.
    for command in [together(each(2_000, "SET # v PX 99000")), command("ZCARD large")] {
        (quick.time, slow.time) = (quick.time + 10_000, slow.time + 10_000);
        wait_together([&mut quick, &mut slow], &command, 8);
    }
    assert!(slow.dump() == quick.dump() && slow.machine.take_notices().expired_fields == 500);
}

#[test]
fn little_is_read_ahead_in_vain() {
    let [mut quick, mut slow] = [(); 2].map(|()| {
        let (mut replica, value) = (with_a_large_set(), "v".repeat(2 * KEPT_BYTES_MAX));
        let fields = Vec::from_iter((0..100).map(|at| format!("f{at} v")));
        let mut adds = |line: String, count| {
            assert_eq!(replica.run(command(&line)), Reply::Integer(count));
        };
        adds(format!("HSET mixed large {value} {}", fields.join(" ")), 101);
        (0..40).for_each(|at| adds(format!("HSET huge f{at} {value}"), 1));
        replica
    });
    let mut run = |command| apply_one([&mut quick, &mut slow], &command, 0);
    let (_, waits) = run(command(&format!("HMGET mixed{}", " large".repeat(20))));
    assert!((20..30).contains(&waits), "a value that is not kept is read {waits} times for 20");
    let fields = Vec::from_iter((0..40).map(|at| format!("f{at}")));
    let (read, _) = run(command(&format!("SMISMEMBER huge {}", fields.join(" "))));
    assert!(read < 5, "{read} large rows for a command that fails");
    let limit = ["ZCARD large".into(), format!("SET k {}", "v".repeat(999))];
    let lines =
        limit.into_iter().chain((0..40_000).step_by(10).map(|at| format!("ZREM large m{at}")));
    let commands = lines.map(|line| command(&line)).collect();
    let (read, _) = run(Command::Together { watched: Vec::new(), commands });
    assert!(read < 400, "{read} rows behind a limit");
}

fn command(line: &str) -> Command {
    parsed(&Vec::from_iter(line.split(' ')))
}

fn wait_together(both: [&mut Replica; 2], command: &Command, unnoticed: usize) {
    let (read, waits) = apply_one(both, command, unnoticed);
    assert!(read > 100 && waits < read / 3, "{}: {waits} waits for {read} rows", begin(command));
}

fn begin(command: &Command) -> String {
    format!("{:.150}", format!("{command:?}"))
}

fn apply_one(both: [&mut Replica; 2], command: &Command, unnoticed: usize) -> (usize, usize) {
    let mut entry = EntryBuilder::new(UnixMillis(both[1].time)).of_level(LEVEL_NEWEST);
    entry.push(command, None);
    apply(both, &entry.finish(), unnoticed, &begin(command))
}

/// Applies it to both, which must do the same at the same effort: to the second on a disk that is known to be slow
/// after so many waits. How many rows that one has read, and how often it has waited.
fn apply(
    [quick, slow]: [&mut Replica; 2],
    entry: &Bytes,
    unnoticed: usize,
    what: &str,
) -> (usize, usize) {
    let mut disk = OnDisk { rows: std::mem::take(&mut slow.rows), unnoticed, ..OnDisk::default() };
    let replies = slow.machine.apply(&mut disk, slow.machine.applied().next(), entry).unwrap();
    assert!(replies == quick.apply(entry), "{what}");
    let [spent, usual] = [&slow, &quick].map(|it| it.machine.runaways.spent.get());
    assert!(spent == usual && spent > 0, "{what}: {spent}, not {usual}");
    slow.rows = disk.rows;
    (disk.at_hand.into_inner().len(), disk.waits.get())
}
