//! What an entry keeps in the hand is written seldom, and nobody can tell.

use super::closed::{drawn, patterns, replica};
use super::runaways::together;
use super::shares::entry;
use super::{Dice, Replica, b, parsed};
use crate::kv::{Command, Reply};
use crate::shard::LEVEL_NEWEST;

fn command(line: &str) -> Command {
    parsed(&Vec::from_iter(line.split(' ')))
}

#[test]
fn commands_that_share_an_entry_are_answered_as_if_each_had_its_own() {
    let mut patterns = patterns(LEVEL_NEWEST);
    patterns.extend([
        "DEL K",
        "SETNX K V",
        "MGET T",
        "MSET T V",
        "PEXPIRE K 0",
        "EVAL_RO return^redis.call('hlen','h0') 0",
        "EVAL redis.call('lpush',KEYS[1],1)^return^redis.call('dbsize') 1 L",
    ]);
    let (mut shared, mut alone, mut dice) = (replica(), replica(), Dice::new(2));
    for _ in 0..1_000 {
        let [first, second, third] = [(); 3].map(|()| drawn(&patterns, &mut dice));
        let mut run = |commands: &[Command]| {
            Vec::from_iter(commands.iter().map(|it| alone.run_at(LEVEL_NEWEST, it)))
        };
        let wanted = [run(&first), vec![Reply::Array(run(&second))], run(&third)].concat();
        let commands = [first, vec![together(second)], third].concat();
        let replies = entry(&mut shared, LEVEL_NEWEST, &[&commands]);
        for (at, command) in commands.iter().enumerate() {
            assert_eq!(replies[at], wanted[at], "{command:?}");
        }
        shared.time += dice.below(20);
        alone.time = shared.time;
    }
    shared.tidy();
}

#[test]
fn a_list_is_written_once_among_transactions_scripts_and_other_keys() {
    let push = || command("LPUSH list a b");
    let round = [
        together(vec![push()]),
        command("EXISTS other"),
        command("EVAL redis.call('lpush','list',redis.call('ttl','other')) 0"),
        command("BRPOP other list 0"),
    ];
    let mut replica = Replica::new();
    replica.rows.puts = 0;
    entry(&mut replica, LEVEL_NEWEST, &[&round[..]; 50]);
    assert_eq!(replica.rows.puts, 1);
    assert_eq!(replica.read(&command("LLEN list")), Reply::Integer(100));
}

#[test]
fn a_large_trim_is_not_left_for_another_client_to_write() {
    let puts = |between: &[Command]| {
        let (mut replica, push) = (Replica::new(), format!(" {:0600}", 0).repeat(1_000));
        let push = command(&format!("RPUSH list{push}"));
        (0..30).for_each(|_| drop(replica.run_at(LEVEL_NEWEST, &push)));
        replica.rows.puts = 0;
        let (trim, push) = ([command("LTRIM list 20000 -1")], [command("LPUSH list a")]);
        entry(&mut replica, LEVEL_NEWEST, &[&trim, between, &push]);
        replica.rows.puts
    };
    assert!(puts(&[command("EVAL return 0")]) > puts(&[command("SCARD other")]));
}

#[test]
fn a_watch_sees_what_is_not_written_yet() {
    let mut replica = Replica::new();
    let watch = Command::Watch { keys: vec![b("list")] };
    let push = together(vec![command("LPUSH list a")]);
    let replies = entry(&mut replica, LEVEL_NEWEST, &[&[push.clone(), watch]]);
    let Reply::Integer(since) = replies[1] else { panic!("{replies:?}") };
    let watched = vec![(b("list"), since.cast_unsigned())];
    let exec = Command::Together { watched, commands: vec![command("SET k v")] };
    let replies = entry(&mut replica, LEVEL_NEWEST, &[&[exec.clone(), push, exec]]);
    assert_eq!((&replies[0], &replies[2]), (&Reply::Array(vec![Reply::Ok]), &Reply::NilArray));
}
