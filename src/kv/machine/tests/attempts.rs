//! A script that fails at a limit leaves nothing behind, and costs the other commands of its entry nothing.

use super::closed::{drawn, patterns, replica, word};
use super::moves::begin;
use super::runaways::together;
use super::{Dice, Replica, START, b, bulk, error, get, line, parsed};
use crate::ids::{Bucket, GroupId};
use crate::kv::entry::DISCARDING_LEVEL;
use crate::kv::migration::Ranges;
use crate::kv::{Command, EntryBuilder, EventClasses, Interest, Reply, ScriptCommand, SessionRef};
use crate::limits::BUCKETS;
use crate::shard::{LEVEL_NEWEST, bucket_of};
use crate::time::UnixMillis;
use bytes::Bytes;

/// Calls the commands that stand in its arguments, each behind the number of its words, and asks for too much memory.
const GREEDY: &str = "local at = 1 while ARGV[at] do local last = at + ARGV[at] \
                      redis.pcall(unpack(ARGV, at + 1, last)) at = last + 1 end return ('x'):rep(2^27)";
/// Besides those of `closed.txt`.
const PATTERNS: [&str; 7] =
    ["DEL K", "PUBLISH c V", "TIME", "MOVE K 1", "SELECT 2", "FLUSHDB", "FLUSHALL"];

fn greedy(calls: &[Vec<Bytes>]) -> Command {
    let Command::Eval(mut eval) = parsed(&["EVAL", GREEDY, "0"]) else { panic!("it is one") };
    let counted = |words: &Vec<Bytes>| [&[b(&words.len().to_string())], &words[..]].concat();
    eval.arguments = calls.iter().flat_map(counted).collect();
    Command::Eval(eval)
}

#[test]
fn it_is_taken_back_from_level_35_on() {
    for (level, words, left) in [(34, "stays", bulk("v")), (35, "changed nothing", Reply::Nil)] {
        let mut replica = Replica::new();
        let reply = replica.run_at(level, &greedy(&[["SET", "k", "v"].map(b).to_vec()]));
        assert!(error(&reply).contains(words), "{reply:?}");
        assert_eq!(replica.read(&get("k")), left);
    }
}

#[test]
fn so_it_is_at_other_limits_but_not_at_errors_of_redis_or_of_its_own() {
    let others = (0..BUCKETS).filter(|bucket| *bucket != bucket_of(b"elsewhere").0);
    for (last, code, stays) in [
        ("redis.call('set', 'elsewhere', 1)", "CROSSSLOT", false),
        ("redis.call('append', 'k', ('x'):rep(200))", "ERR", false),
        ("error('no: ' .. redis.pcall('get', 'elsewhere').err)", "ERR", false),
        ("redis.call('sadd', 's', ('x'):rep(2^24 + 1))", "ERR", false),
        ("local x = ('x'):rep(2^24) return {x, x, x, x, x}", "ERR", false),
        ("redis.call('lpop', 'k')", "WRONGTYPE", true),
        ("return redis.error_reply('CROSSSLOT made up')", "CROSSSLOT", true),
        ("redis.pcall('set', 'elsewhere', 1) error('its own')", "ERR", true),
    ] {
        let mut replica = Replica::with_buckets(others.clone());
        let text = format!("redis.call('set', 'k', 'v') redis.call('publish', 'c', 'm') {last}");
        let reply = replica.run_at(LEVEL_NEWEST, &parsed(&["EVAL", &text, "0"]));
        assert!(error(&reply).starts_with(code), "{last}: {reply:?}");
        let left = (replica.read(&get("k")) != Reply::Nil, !replica.machine.take_said().is_empty());
        assert_eq!(left, (stays, stays), "{last}");
    }
}

#[test]
fn below_level_41_the_next_script_of_its_transaction_sees_nothing_of_it() {
    let others = (0..BUCKETS).filter(|bucket| *bucket != bucket_of(b"elsewhere").0);
    let commands = [
        "redis.call('set', 'k', 'v') error('no: ' .. redis.pcall('get', 'elsewhere').err)",
        "redis.call('set', 'j', 'v') return redis.call('get', 'k') and ('x'):rep(2^27) or 'fine'",
    ];
    let commands = commands.map(|text| parsed(&["EVAL", text, "0"])).to_vec();
    let reply = Replica::with_buckets(others).run_at(40, &together(commands));
    assert!(matches!(&reply, Reply::Array(replies) if replies[1] == bulk("fine")), "{reply:?}");
}

#[test]
fn a_read_only_one_beside_it_is_not_said_to_have_written() {
    for (level, write) in [(35, ["EVAL", "return 1", "0"]), (36, ["SET", "k", "v"])] {
        let mut entry = EntryBuilder::new(UnixMillis(START)).of_level(level);
        entry.push(&parsed(&write), None);
        entry.push(&parsed(&["EVAL_RO", "return ('x'):rep(2^27)", "0"]), None);
        let replies = Replica::new().apply(&entry.finish());
        assert!(error(&replies[1]).contains("changed nothing"), "{replies:?}");
    }
}

/// Many watches, scripts and buckets with keys of other databases may be stored.
#[test]
fn going_back_reads_no_range() {
    let mut replica = Replica::new();
    let calls = [["SELECT", "1"].map(b).to_vec(), ["SET", "k", "v"].map(b).to_vec()];
    let mut entry = EntryBuilder::new(UnixMillis(START)).of_level(35);
    entry.push(&Command::Watch { keys: vec![b("k")] }, None);
    entry.push(&greedy(&calls), None);
    let before = replica.rows.ranges.get();
    let replies = replica.apply(&entry.finish());
    assert!(error(&replies[1]).contains("changed nothing"), "{replies:?}");
    assert_eq!(replica.rows.ranges.get(), before);
}

#[test]
fn the_removal_of_trees_goes_on_from_where_it_stood() {
    let mut twins = [replica(), replica()];
    let element = "e".repeat(5_000);
    for twin in &mut twins {
        for (key, count) in [("{t}1", 70), ("{t}2", 3), ("{t}3", 300), ("{t}4", 70)] {
            let push = [&["RPUSH", key][..], &vec![&element[..]; count]].concat();
            twin.run_at(LEVEL_NEWEST, &parsed(&push));
        }
        (1..=4).for_each(|it| _ = twin.run_at(LEVEL_NEWEST, &line(&format!("DEL {{t}}{it}"))));
    }
    let calls = [["SET", "k", "v"].map(b).to_vec()];
    let mut entries = 0;
    while twins[1].machine.has_litter() {
        let [with, without] = [(0, &calls[..]), (1, &[])].map(|(twin, calls)| {
            let twin = &mut twins[twin];
            let before = twin.rows.ranges.get();
            twin.run_at(LEVEL_NEWEST, &greedy(calls));
            (twin.rows.ranges.get() - before, twin.dump())
        });
        assert!(with.1 == without.1, "the rows behind entry {entries}");
        assert_eq!(with.0, 2 * without.0, "the list is not read again");
        entries += 1;
    }
    assert!(entries > 3, "{entries}");
    twins[0].check_parts();
}

#[test]
fn scripts_that_their_client_has_given_up_make_no_more_attempts() {
    let (mut replica, expires) = (Replica::new(), UnixMillis(START + 1_000));
    let mut entry = EntryBuilder::new(UnixMillis(START)).of_level(35);
    for sequence in 1..=5 {
        let request = SessionRef { client: 1, sequence, lowest_unanswered: sequence, expires };
        entry.push(&greedy(&[["SET", "k", "v"].map(b).to_vec()]), Some(request));
    }
    let payload = entry.finish();
    assert_eq!(payload[0], 128 + 29);
    let replies = replica.apply(&payload);
    assert!(replies[2..].iter().all(|reply| error(reply).ends_with("(not done)")), "{replies:?}");
}

/// The commands of an entry for who has scripts with many calls, or behind commands; for who has the same ones with one
/// write; and without any call.
fn twin_commands(level: u32, patterns: &[&str], dice: &mut Dice) -> [Vec<Command>; 3] {
    let mut common = drawn(patterns, dice);
    common.insert(0, Command::Watch { keys: vec![word("K", dice)] });
    let load = ScriptCommand::Load(b(&format!("return {}", dice.below(30))));
    common.insert(0, Command::Script(if dice.chance(20) { ScriptCommand::Flush } else { load }));
    let mut twins = [common.clone(), common.clone(), common];
    for _ in 0..dice.below(4) {
        let call = |_| {
            let among = if dice.chance(8) { &PATTERNS[..] } else { patterns };
            let pattern = among[dice.below(among.len() as u64) as usize];
            Vec::from_iter(pattern.split(' ').map(|pattern| word(pattern, dice)))
        };
        let write = ["SET", "one", "write"].map(b).to_vec();
        let calls = Vec::from_iter(std::iter::once(write).chain((0..12).map(call)));
        let (at, is_queued) = (dice.below(twins[0].len() as u64) as usize, dice.chance(3));
        let before = if level >= DISCARDING_LEVEL { drawn(patterns, dice) } else { Vec::new() };
        for (commands, (before, calls)) in
            twins.iter_mut().zip([(&before[..], &calls[..]), (&[], &calls[..1]), (&[], &[])])
        {
            let around = [line("RPUSH l0 before"), greedy(calls), line("RPUSH l0 behind")];
            let queued = || together([&around[..1], before, &around[1..]].concat());
            commands.insert(at, if is_queued { queued() } else { greedy(calls) });
        }
    }
    twins
}

#[test]
fn whatever_it_has_called_all_is_as_if_it_had_called_nothing() {
    [DISCARDING_LEVEL - 1, LEVEL_NEWEST].into_iter().for_each(twins_stay_alike);
}

fn twins_stay_alike(level: u32) {
    let (patterns, mut dice, mut twins) =
        (patterns(level), Dice::new(7), [(); 3].map(|()| replica()));
    let leaving = Ranges::of((0..BUCKETS / 2).map(Bucket)).unwrap();
    for twin in &mut twins {
        begin(twin, &mut Replica::of_group(GroupId(9), []), &leaving);
        let events = EventClasses::parse(b"KEAn").unwrap();
        twin.machine.set_interest(Interest { events, changes: true, calls: false });
    }
    for sequence in 1..=400 {
        let (commands, time) =
            (twin_commands(level, &patterns, &mut dice), twins[0].time + dice.below(20));
        let expires = UnixMillis(time + 1_000);
        let request =
            |client| SessionRef { client, sequence, lowest_unanswered: sequence, expires };
        let [with, least, without] = [0, 1, 2].map(|twin| {
            let mut entry = EntryBuilder::new(UnixMillis(time)).of_level(level);
            entry.push(&line("INCR once"), Some(request(1)));
            for (client, command) in (2..).zip(&commands[twin]) {
                entry.push(command, (client < 5 && command.has_script()).then(|| request(client)));
            }
            entry.push(&line("INCR once"), Some(request(1)));
            let twin = &mut twins[twin];
            twin.time = time;
            let replies = twin.apply(&entry.finish());
            let notices = twin.machine.take_notices();
            let told =
                (notices.events, notices.changed, notices.flushed, twin.machine.take_said().len());
            (replies, told, twin.machine.stats(), twin.machine.live_epochs().clone())
        });
        assert!(with == without, "entry {sequence}: {:?}\n{:?}", with.0, without.0);
        assert!(with == least, "entry {sequence}: {:?}\n{:?}", with.0, least.0);
        if sequence % 20 == 0 {
            let [with, least, without] = twins.each_mut().map(Replica::dump);
            assert!(with == least, "level {level}: the rows behind entry {sequence}");
            // A second attempt clears the desk more often, so watched keys get their moments in another order.
            let may_differ = |row: &[u8]| level >= DISCARDING_LEVEL && row.starts_with(b"\0watch");
            let mut pairs = with.iter().zip(&without);
            let are_alike = with.len() == without.len()
                && pairs.all(|(one, other)| one == other || one.0 == other.0 && may_differ(&one.0));
            assert!(are_alike, "level {level}: the rows behind entry {sequence}, without a write");
        }
    }
}
