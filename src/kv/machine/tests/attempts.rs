//! A script that fails at a limit leaves nothing behind, and costs the other commands of its entry nothing.

use super::closed::{drawn, patterns, replica, word};
use super::moves::begin;
use super::{Dice, Replica, START, b, bulk, error, get, line, parsed};
use crate::ids::{Bucket, GroupId};
use crate::kv::migration::Ranges;
use crate::kv::{Command, EntryBuilder, EventClasses, Interest, Reply, SessionRef};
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

/// The commands of an entry for who has scripts with calls, and for who has the same ones without.
fn twin_commands(patterns: &[&str], dice: &mut Dice) -> [Vec<Command>; 2] {
    let mut common = drawn(patterns, dice);
    common.insert(0, Command::Watch { keys: vec![word("K", dice)] });
    let mut twins = [common.clone(), common];
    for _ in 0..dice.below(4) {
        let call = |_| {
            let among = if dice.chance(8) { &PATTERNS[..] } else { patterns };
            let pattern = among[dice.below(among.len() as u64) as usize];
            Vec::from_iter(pattern.split(' ').map(|pattern| word(pattern, dice)))
        };
        let calls = Vec::from_iter((0..12).map(call));
        let (at, is_queued) = (dice.below(twins[0].len() as u64) as usize, dice.chance(3));
        for (commands, calls) in twins.iter_mut().zip([&calls[..], &[]]) {
            let queued = || vec![line("RPUSH l0 before"), greedy(calls), line("RPUSH l0 behind")];
            let together = || Command::Together { watched: Vec::new(), commands: queued() };
            commands.insert(at, if is_queued { together() } else { greedy(calls) });
        }
    }
    twins
}

#[test]
fn whatever_it_has_called_all_is_as_if_it_had_called_nothing() {
    let (patterns, mut dice, mut twins) =
        (patterns(LEVEL_NEWEST), Dice::new(7), [replica(), replica()]);
    let leaving = Ranges::of((0..BUCKETS / 2).map(Bucket)).unwrap();
    for twin in &mut twins {
        begin(twin, &mut Replica::of_group(GroupId(9), []), &leaving);
        let events = EventClasses::parse(b"KEAn").unwrap();
        twin.machine.set_interest(Interest { events, changes: true, calls: false });
    }
    for sequence in 1..=400 {
        let (commands, time) =
            (twin_commands(&patterns, &mut dice), twins[0].time + dice.below(20));
        let expires = UnixMillis(time + 1_000);
        let request =
            |client| SessionRef { client, sequence, lowest_unanswered: sequence, expires };
        let [with, without] = [0, 1].map(|twin| {
            let mut entry = EntryBuilder::new(UnixMillis(time)).of_level(LEVEL_NEWEST);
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
        if sequence % 20 == 0 {
            let [with, without] = twins.each_mut().map(Replica::dump);
            assert!(with == without, "the rows behind entry {sequence}");
        }
    }
}
