//! What a feature level changes, entries of the one before do not.

use super::{Replica, b, bulk, error, parsed, words};
use crate::kv::functions::{FunctionCommand, Policy};
use crate::kv::{Command, Reply};
use crate::rdb;

#[test]
fn names_are_found_among_different_scores() {
    let mut replica = Replica::new();
    replica.run(words("ZADD z 1 a 2 b 3 c 4 d"));
    let script = parsed(&["EVAL_RO", "return redis.call('zlexcount','z','(a','(d')", "0"]);
    for command in [&words("ZRANGESTORE to z [b [c BYLEX"), &script] {
        assert_eq!([8, 7].map(|level| replica.run_at(level, command)), [2, 0].map(Reply::Integer));
    }
    assert_eq!(replica.read(&script), Reply::Integer(2));
}

#[test]
fn scripts_are_answered_as_in_redis() {
    let mut replica = Replica::new();
    let mut both = |text| [7, 8].map(|level| replica.run_at(level, &parsed(&["EVAL", text, "0"])));
    assert!(matches!(both("return redis.call('wait',1,0)"), [Reply::Error(_), Reply::Integer(0)]));
    assert_eq!(both("return {big_number='1\\n2'}"), [bulk("1\n2"), Reply::BigNumber("1 2".into())]);
    let knows = both("return redis.call('command','info','swapdb')[1] and 1 or 0");
    assert_eq!(knows, [0, 1].map(Reply::Integer));
    let refusals = both("redis.call('cluster','reset')");
    assert_eq!(refusals.map(|it| error(&it).contains("not allowed")), [false, true]);
}

#[test]
fn a_function_registers_none() {
    let mut replica = Replica::new();
    let text =
        "#!lua name=l\nredis.register_function('f', function() redis.register_function() end)";
    replica.run_at(8, &FunctionCommand::Load(b(text), Policy::Append).into());
    let refusals = [8, 9].map(|level| replica.run_at(level, &parsed(&["FCALL", "f", "0"])));
    assert_eq!(refusals.map(|it| error(&it).contains("a nil value")), [false, true]);
}

#[test]
fn the_libraries_of_a_dump_share_their_steps() {
    let (mut replica, mut writer) = (Replica::new(), rdb::Writer::default());
    for at in 0..30 {
        writer.library(&b(&format!(
            "#!lua name=l{at}\nredis.register_function('f{at}', type) \
             local s = 'x' for i = 1, 20 do s = s .. s end for i = 1, 25 do local t = s .. s end"
        )));
    }
    let dump = rdb::sealed(writer.bytes, rdb::VERSION_OF_FUNCTIONS).into();
    let restore = Command::from(FunctionCommand::Restore(dump, Policy::Append));
    assert!(error(&replica.run_at(8, &restore)).contains("too long together"));
    assert_eq!(replica.run_at(7, &restore), Reply::Ok);
}
