//! A transaction that meets a limit does nothing, and costs the other commands of its entry nothing.

use super::runaways::{ENDLESS, outcomes, together};
use super::{GENERATION, Replica, START, b, budget, bulk, error, get, line, parsed};
use crate::kv::trace::Trace;
use crate::kv::{Command, EntryBuilder, Reply, SessionRef};
use crate::limits::BUCKETS;
use crate::shard::{LEVEL_NEWEST, bucket_of};
use crate::time::UnixMillis;

const DISCARDED: &str = "EXECABORT Transaction discarded because of: ";

fn script(text: &str) -> Command {
    parsed(&["EVAL", text, "0"])
}

/// Its value would be too large.
fn overlong() -> Command {
    parsed(&["APPEND", "log", &"x".repeat(999)])
}

fn entry() -> EntryBuilder {
    EntryBuilder::new(UnixMillis(START)).of_level(LEVEL_NEWEST)
}

#[test]
fn it_is_discarded_from_level_41_on() {
    let others = (0..BUCKETS).filter(|bucket| *bucket != bucket_of(b"elsewhere").0);
    for (refused, why) in [
        (overlong(), "value is larger"),
        (line("SORT l BY nosort GET else*"), "CROSSSLOT"),
        (script("redis.call('get', 'elsewhere')"), "CROSSSLOT"),
        (parsed(&["EVAL_RO", "redis.call('get', 'elsewhere')", "0"]), "CROSSSLOT"),
        (
            script("redis.call('del', 'k') error('no: ' .. redis.pcall('get', 'elsewhere').err)"),
            "no: ",
        ),
        (script(ENDLESS), "the script was ended"),
    ] {
        let all = together(vec![line("SET k v"), line("RPUSH l where"), refused, line("INCR n")]);
        for (level, left) in [(40, bulk("v")), (41, Reply::Nil)] {
            let mut replica = Replica::with_buckets(others.clone());
            let reply = replica.run_at(level, &all);
            assert_eq!(replica.read(&get("k")), left, "{all:?}");
            if level == 41 {
                let text = error(&reply);
                assert!(text.starts_with(DISCARDED) && text.contains(why), "{text}");
                assert_eq!(replica.read(&Command::DbSize), Reply::Integer(0));
            }
        }
    }
}

#[test]
fn so_is_one_that_writes_or_answers_too_much() {
    let mut replica = budget::replica();
    let copies = (0..20).map(|number| parsed(&["COPY", "large", &number.to_string()]));
    for (many, why) in [(copies.collect(), "write too much"), (vec![get("large"); 9], "reply too")]
    {
        let all = together([vec![line("SET k v")], many, vec![line("DEL large")]].concat());
        let mut replica = replica.copied(GENERATION);
        let text = error(&replica.run_at(LEVEL_NEWEST, &all));
        assert!(text.starts_with(DISCARDED) && text.contains(why), "{text}");
        assert!(!text.contains("TRYAGAIN"), "{text}");
        let left = [Command::DbSize, line("EXISTS large")].map(|command| replica.read(&command));
        assert_eq!(left, [Reply::Integer(1), Reply::Integer(1)]);
    }
}

#[test]
fn errors_that_redis_has_too_undo_nothing() {
    for failing in [
        line("LPOP k"),
        line("INCR k"),
        script("error('its own')"),
        script("return redis.error_reply('TRYAGAIN made up')"),
    ] {
        let (mut replica, all) = (Replica::new(), vec![line("SET k v"), failing, line("INCR n")]);
        // Reads are no part of what replicas share.
        replica.read(&parsed(&["EVAL_RO", ENDLESS, "0"]));
        let reply = replica.run_at(LEVEL_NEWEST, &together(all));
        let is_through =
            |it: &[Reply]| matches!(it, [Reply::Ok, Reply::Error(_), Reply::Integer(1)]);
        assert!(matches!(&reply, Reply::Array(replies) if is_through(replies)), "{reply:?}");
    }
}

#[test]
fn one_that_only_reads_answers_what_it_can() {
    let mut entry = entry();
    entry.push(&together(vec![line("SET k v")]), None);
    entry.push(&together(vec![get("k"), parsed(&["EVAL_RO", ENDLESS, "0"])]), None);
    let replies = Replica::new().apply(&entry.finish());
    assert!(matches!(&replies[1], Reply::Array(all) if outcomes(all) == "done ERR"), "{replies:?}");
}

#[test]
fn however_many_fail_all_others_are_carried_out_once() {
    let (mut replica, expires) = (Replica::new(), UnixMillis(START + 1_000));
    let request = |sequence| SessionRef { client: 1, sequence, lowest_unanswered: 1, expires };
    let three = [
        together(vec![line("RPUSH l never"), line("DEL l"), overlong()]),
        script("redis.call('lpop', 'l') redis.call('append', 'log', ('x'):rep(999))"),
        together(vec![line("RPUSH l x")]),
    ];
    let mut entry = entry();
    for (sequence, command) in (1..=300).zip(three.iter().cycle()) {
        entry.push(command, (sequence < 7).then(|| request(sequence)));
        if sequence % 10 == 0 {
            entry.begin_unit();
        }
    }
    entry.push(&three[2], Some(request(3)));
    let replies = replica.apply(&entry.finish());
    assert_eq!(outcomes(&replies), "EXECABORT ERR done ".repeat(100) + "done");
    assert_eq!(replica.read(&line("LLEN l")), Reply::Integer(100));
}

#[test]
fn scripts_that_never_end_still_count_within_it() {
    let mut entry = entry();
    (0..3).for_each(|_| entry.push(&together(vec![line("INCR n"), script(ENDLESS)]), None));
    assert_eq!(outcomes(&Replica::new().apply(&entry.finish())), "EXECABORT EXECABORT TRYAGAIN");
}

#[test]
fn a_script_that_is_taken_back_alone_has_changed_nothing_for_who_tracks() {
    let text = "redis.call('set', KEYS[1], 1) redis.call('append', 'log', ('x'):rep(999))";
    let (mut entry, traced) =
        (entry(), Command::Traced(Box::new(parsed(&["EVAL", text, "1", "k"]))));
    (0..2).for_each(|_| entry.push(&traced, None));
    let replies = Replica::new().apply(&entry.finish());
    assert_eq!(replies[0], replies[1]);
    for reply in replies {
        let (reply, trace) = Trace::split(reply);
        assert!(matches!(reply, Reply::Error(_)), "{reply:?}");
        assert_eq!(trace.expect("it has one").unchanged, [b("k")].into());
    }
}
