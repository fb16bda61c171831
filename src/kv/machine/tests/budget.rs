//! Small commands that ask for a great deal, many in one entry.

use super::{
    GENERATION, GROUP, MemoryRows, Replica, START, b, del, error, genesis, get, parsed, set,
};
use crate::kv::machine::budget::{REPLY_BYTES_MAX, ROW_BYTES_MAX};
use crate::kv::machine::desk::CHANGED_BYTES_MAX;
use crate::kv::{Command, Genesis, Machine, Reply, Words};
use crate::rdb;
use crate::time::UnixMillis;
use bytes::Bytes;

const LARGE: usize = 8 * 1024 * 1024;

/// A replica with a large value under "large".
pub(super) fn replica() -> Replica {
    let mut rows = MemoryRows::default();
    let genesis = Genesis { value_bytes_max: LARGE as u64, ..genesis(0..crate::limits::BUCKETS) };
    let machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis);
    let mut replica = Replica { group: GROUP, rows, machine, time: START };
    let grow = Command::SetRange { key: b("large"), offset: LARGE as u64 - 1, value: b("x") };
    assert_eq!(replica.run(grow), Reply::Integer(LARGE as i64));
    replica
}

#[test]
fn one_entry_writes_only_so_much_and_removes_what_it_likes() {
    let mut replica = replica();
    let fit = ROW_BYTES_MAX / LARGE;
    let touch = Command::SetRange { key: b("large"), offset: 0, value: b("y") };
    let persist = Command::GetEx { key: b("large"), expiry: crate::kv::GetExpiry::Persist };
    let mut commands = vec![touch; fit + 3];
    commands.extend([set("small", "1"), persist, get("small"), del("large")]);
    let replies = replica.run_all(&commands);
    assert!(replies[..fit].iter().all(|reply| *reply == Reply::Integer(LARGE as i64)));
    for reply in &replies[fit..fit + 5] {
        assert!(error(reply).starts_with("TRYAGAIN the commands sent together"), "{reply:?}");
    }
    assert_eq!(replies[fit + 5..], [Reply::Nil, Reply::Integer(1)]);
    assert_eq!(replica.run(set("small", "1")), Reply::Ok, "the next entry begins anew");
}

#[test]
fn a_script_that_writes_too_much_is_not_called_not_done() {
    let text = "while true do redis.call('copy', 'large', 'to', 'replace') end";
    let script = parsed(&["EVAL", text, "0"]);
    let refusal = error(&replica().run_at(12, &script));
    assert!(refusal.starts_with("ERR") && refusal.contains("written stays"), "{refusal}");
    // Earlier entries keep their words, but no router takes them for the group's.
    let Reply::Published(_, reply) = replica().run_at(11, &script) else { panic!("not wrapped") };
    assert!(error(&reply).starts_with("TRYAGAIN the commands sent together"), "{reply:?}");
}

#[test]
fn the_replies_of_one_entry_carry_only_so_much() {
    let mut replica = replica();
    let fit = REPLY_BYTES_MAX / LARGE;
    let mut commands = vec![get("large"); fit + 1];
    let take = Command::GetDel { key: b("large") };
    commands.extend([set("small", "1"), take.clone(), get("small")]);
    let replies = replica.run_all(&commands);
    assert!(replies[..fit].iter().all(|reply| matches!(reply, Reply::Bulk(_))));
    assert!(error(&replies[fit]).starts_with("ERR reply too large"));
    assert_eq!(replies[fit + 1], Reply::Ok);
    assert!(error(&replies[fit + 2]).starts_with("ERR reply too large"));
    assert!(error(&replies[fit + 3]).starts_with("ERR reply too large"));
    // What was refused was not done.
    assert!(matches!(replica.run(take), Reply::Bulk(value) if value.len() == LARGE));
}

#[test]
fn the_replies_of_one_unit_of_reads_carry_only_so_much() {
    let replica = replica();
    let fit = REPLY_BYTES_MAX / LARGE;
    let read =
        |commands: &[Command]| replica.machine.read_all(&replica.rows, commands, UnixMillis(0));
    let replies = read(&vec![get("large"); fit + 2]);
    assert!(matches!(&replies[fit - 1], Reply::Bulk(value) if value.len() == LARGE));
    assert!(replies[fit..].iter().all(|reply| error(reply).starts_with("ERR reply too large")));
    let many = Command::MGet { keys: vec![Bytes::from_static(b"large"); fit + 1] };
    assert!(error(&read(&[many])[0]).starts_with("ERR reply too large"));
    let few = Command::MGet { keys: vec![Bytes::from_static(b"large"); 2] };
    assert!(matches!(&read(&[few])[0], Reply::Array(values) if values.len() == 2));
}

#[test]
fn short_commands_do_not_fill_the_memory_with_nodes() {
    const PART: usize = 16 * 1024;
    let (mut replica, mut commands) = (replica(), Vec::new());
    for key in (0..=CHANGED_BYTES_MAX / LARGE).map(|key| key.to_string()) {
        replica.run_at(15, &parsed(&["SETRANGE", &key, &(LARGE - 1).to_string(), "x"]));
        let bits = (0..LARGE).step_by(PART).map(|byte| (byte * 8).to_string());
        commands.extend(bits.map(|bit| parsed(&["SETBIT", &key, &bit, "1"])));
    }
    let mut done = |commands| {
        let reply = replica.run_at(15, &Command::Together { watched: Vec::new(), commands });
        let Reply::Array(replies) = reply else { panic!("{reply:?}") };
        replies.iter().filter(|reply| matches!(reply, Reply::Integer(_))).count()
    };
    assert!((16_000..=CHANGED_BYTES_MAX / PART).contains(&done(commands)));
    // A node counts once, however often it is changed.
    let again = ["0", "1"].iter().cycle().map(|value| parsed(&["SETBIT", "0", "0", value]));
    assert_eq!(done(again.take(20_000).collect()), 20_000);
}

fn restore(elements: u32) -> Command {
    // A plain list with its length in 32 bits; each element has 60 bytes behind its length.
    let all = [60; 61].repeat(elements as usize);
    let list = [&[1, 0x80][..], &elements.to_be_bytes(), &all].concat();
    let dump = rdb::sealed(list, rdb::version_of(rdb::Kind::List));
    Command::Words(Words::new(vec![b("RESTORE"), b("list"), b("0"), dump.into()]).unwrap())
}

#[test]
fn each_element_counts_when_a_key_is_restored() {
    let mut replica = Replica::new();
    assert!(error(&replica.run_at(15, &restore(1_080_000))).contains("too large"));
    assert_eq!(replica.run_at(15, &restore(1_000)), Reply::Ok);
    assert_eq!(Replica::new().run_at(14, &restore(1_080_000)), Reply::Ok, "their bytes alone fit");
}

/// The other limits are in `fitting`.
#[test]
fn a_transaction_removes_nothing_behind_what_was_too_much() {
    let script = |step| {
        let text = format!("local m = ('x'):rep(1e6) for n = 1, 99 do redis.call({step}) end");
        parsed(&["EVAL", &text, "0"])
    };
    let (name, pattern) = ("a".repeat(10_000), format!("*[a]b{}", "c".repeat(2 << 20)));
    for (refused, why) in [
        (restore(1_080_000), "ERR the value is too large to be restored at once"),
        (parsed(&["SSCAN", "set", "0", "MATCH", &pattern]), "ERR the command takes too long"),
        (script("'publish', 'c', m"), "ERR the script publishes too much"),
        (script("'copy', 'large', n"), "ERR the script and the commands sent with"),
    ] {
        let (mut replica, commands) = (replica(), vec![refused, del("large")]);
        replica.run_at(23, &parsed(&["SADD", "set", &name]));
        let reply = replica.run_at(23, &Command::Together { watched: Vec::new(), commands });
        let Reply::Array(replies) = reply.without_news(&mut Vec::new()) else { panic!("{why}") };
        assert!(error(&replies[0]).starts_with(why), "{:?}", replies[0]);
        assert!(error(&replies[1]).contains("has met a limit"), "{why}");
        assert_eq!(replica.read(&parsed(&["STRLEN", "large"])), Reply::Integer(LARGE as i64));
    }
}
