//! Scripts in the machine: what they write, what ends them, and who knows them. What each function answers, a
//! real Redis says (`tests/e2e/redis_scripts.txt`).

use super::{Replica, b, bulk, del, error, get, set, words};
use crate::kv::{
    Command, Digest, EntryBuilder, Eval, Reply, ReplyError, ScriptCommand, SessionRef,
};
use crate::time::UnixMillis;

fn eval(text: &str, keys: &[&str], arguments: &[&str]) -> Command {
    let words = |words: &[&str]| words.iter().map(|word| b(word)).collect();
    Command::Eval(Box::new(Eval {
        name: Digest::of(text.as_bytes()),
        text: Some(b(text)),
        keys: words(keys),
        arguments: words(arguments),
        is_read_only: false,
        random: 7,
        database: 0,
    }))
}

/// The same by its name alone.
fn known(command: &Command) -> Command {
    let Command::Eval(eval) = command else { panic!("{command:?}") };
    Command::Eval(Box::new(Eval { text: None, ..(**eval).clone() }))
}

#[test]
fn a_script_sees_what_it_wrote_and_keeps_it_when_it_fails() {
    let mut replica = Replica::new();
    let text = "redis.call('rpush', KEYS[1], 'a', 'b') redis.call('set', KEYS[2], redis.call('llen', KEYS[1])) \
                return redis.call('incr', KEYS[2])";
    assert_eq!(replica.run(eval(text, &["list", "count"], &[])), Reply::Integer(3));
    let text = "redis.call('set', KEYS[1], 'kept') redis.call('incr', KEYS[1])";
    let trouble = error(&replica.run(eval(text, &["text"], &[])));
    assert!(trouble.starts_with("ERR value is not an integer"), "{trouble}");
    assert_eq!(replica.read(&get("text")), bulk("kept"));
    replica.check_parts();
}

#[test]
fn its_error_is_not_taken_for_a_refusal_also_when_it_is_told_again() {
    let mut replica = Replica::new();
    let text = "redis.call('incr', KEYS[1]) return redis.error_reply('TRYAGAIN later')";
    let expires = UnixMillis(replica.time + 1_000);
    let session = SessionRef { client: 1, sequence: 1, lowest_unanswered: 1, expires };
    let own = Reply::Published(Vec::new(), Box::new(ReplyError::new("TRYAGAIN", "later").into()));
    for _ in 0..2 {
        assert_eq!(replica.run_under(eval(text, &["count"], &[]), Some(session)), own);
    }
    assert_eq!(replica.read(&get("count")), bulk("1"));
}

#[test]
fn what_never_ends_or_breaks_harms_itself_alone() {
    let mut replica = Replica::new();
    for text in [
        "redis.call('set', KEYS[1], 'before') while true do end",
        "while true do pcall(redis.call, 'ping') end",
        "local s = 'x' while true do s = s .. s end",
        "local t = {} t[1] = t return cjson.encode(t)",
        "error({})",
    ] {
        error(&replica.run(eval(text, &["key"], &[])));
        assert_eq!(replica.run(set("next", "fine")), Reply::Ok);
    }
    let nested = "local a = {} a[1] = a return a";
    assert!(matches!(replica.run(eval(nested, &[], &[])), Reply::Array(_)));
    let wide = "local t = {'x'} for i = 1, 60 do t = {t, t} end return t";
    assert_eq!(
        error(&replica.run(eval(wide, &[], &[]))),
        "ERR reply too large, ask for less at a time"
    );
    assert_eq!(replica.read(&get("key")), bulk("before"));
}

#[test]
fn scripts_are_known_by_their_names_also_after_a_restart() {
    let mut replica = Replica::new();
    let add = eval("return redis.call('incrby', KEYS[1], ARGV[1])", &["n"], &["5"]);
    assert!(error(&replica.run(known(&add))).starts_with("NOSCRIPT"));
    assert_eq!(replica.run(add.clone()), Reply::Integer(5));
    let mut replica = replica.reopened();
    assert_eq!(replica.run(known(&add)), Reply::Integer(10));
    let name = Digest::of(b"return 1");
    assert_eq!(
        replica.run(Command::Script(ScriptCommand::Load(b("return 1")))),
        bulk(&name.to_string())
    );
    let exists = Command::Script(ScriptCommand::Exists(vec![name, Digest([0; 20])]));
    assert_eq!(replica.read(&exists), Reply::Array(vec![Reply::Integer(1), Reply::Integer(0)]));
    assert_eq!(replica.run(Command::Script(ScriptCommand::Flush)), Reply::Ok);
    let mut replica = replica.reopened();
    assert!(error(&replica.run(known(&add))).starts_with("NOSCRIPT"));
}

#[test]
fn who_only_reads_is_answered_without_an_entry_and_may_not_write() {
    let mut replica = Replica::new();
    replica.run(words("HSET hash a 1"));
    let read_only = |text| {
        let Command::Eval(eval) = eval(text, &["hash"], &[]) else { panic!("it is one") };
        Command::Eval(Box::new(Eval { is_read_only: true, ..*eval }))
    };
    assert_eq!(replica.read(&read_only("return redis.call('hget', KEYS[1], 'a')")), bulk("1"));
    let trouble = error(&replica.read(&read_only("return redis.call('del', KEYS[1])")));
    assert!(trouble.starts_with("ERR Write commands are not allowed"), "{trouble}");
    let said = eval("#!lua flags=no-writes\nreturn redis.call('del', KEYS[1])", &["hash"], &[]);
    assert!(error(&replica.run(said)).contains("@user_script:2"));
    assert_eq!(replica.run(del("hash")), Reply::Integer(1));
}

#[test]
fn all_replicas_draw_the_same_numbers() {
    let text = "local t = {} for i = 1, 5 do t[i] = tostring(math.random()) end \
                redis.call('sadd', 's', 'a', 'b', 'c', 'd', 'e') t[6] = redis.call('spop', 's') return t";
    let (mut one, mut other) = (Replica::new(), Replica::new());
    assert_eq!(one.run(eval(text, &["s"], &[])), other.run(eval(text, &["s"], &[])));
}

#[test]
fn without_room_a_script_may_not_begin_with_what_grows() {
    let mut replica = Replica::new();
    replica.run(set("old", "1"));
    let grows = eval("redis.call('get', 'old') return redis.call('set', 'new', 1)", &[], &[]);
    let swaps = eval("redis.call('del', 'old') return redis.call('incr', 'new')", &[], &[]);
    let mut entry = EntryBuilder::new(UnixMillis(replica.time)).without_room();
    entry.push(&grows, None);
    entry.push(&swaps, None);
    let replies = replica.apply(&entry.finish());
    assert!(matches!(&replies[0], Reply::Error(error) if error.code == "OOM"), "{replies:?}");
    assert_eq!(replies[1], Reply::Integer(1));
    assert!(!matches!(replica.run(grows), Reply::Error(_)), "the next entry has room");
}

#[test]
fn who_only_reads_is_told_the_time_of_its_read() {
    let replica = Replica::new();
    let Command::Eval(mut time) = eval("return redis.call('time')[1]", &[], &[]) else { panic!() };
    time.is_read_only = true;
    let later = UnixMillis(replica.time + 60_000);
    let told = replica.machine.read(&replica.rows, &Command::Eval(time), later);
    assert_eq!(told, bulk(&(later.0 / 1_000).to_string()));
}

#[test]
fn neither_deep_replies_nor_unpacked_values_outgrow_their_room() {
    let deep = "local e, r, t = {}, {}, {} for i = 1, 1500 do r[i] = e t[i] = r end \
                for i = 1, 98 do t = {t} end return t";
    assert!(Replica::new().run_at(20, &eval(deep, &[], &[])).is_too_large());
    assert!(matches!(Replica::new().run_at(19, &eval(deep, &[], &[])), Reply::Array(_)));
    for text in ["cmsgpack.unpack(('a'):rep(5e6))", "struct.unpack(('b'):rep(5e6), ('a'):rep(5e6))"]
    {
        let run = |level| Replica::new().run_at(level, &eval(text, &[], &[]));
        assert!(error(&run(20)).contains("too much memory"), "{text}");
        assert_eq!(run(19), Reply::Nil);
    }
}

#[test]
fn no_two_that_may_write_are_told_the_same_time() {
    let text = "local t = redis.call('time') assert(t[2] == redis.call('time')[2]) return t[1] * 1e6 + t[2]";
    let (script, mut replica) = (eval(text, &[], &[]), Replica::new());
    let start = replica.time.cast_signed() * 1_000;
    let mut told = Vec::from([22, 22, 23, 23].map(|level| replica.run_at(level, &script)));
    replica = replica.reopened();
    told.push(replica.run_at(23, &script));
    let reading = super::parsed(&["EVAL_RO", text, "0"]);
    assert_eq!(replica.read(&reading), Reply::Integer(start + 3), "time does not run back");
    replica.tick(1);
    told.push(replica.run_at(23, &script));
    assert_eq!(told, [0, 0, 0, 1, 2, 1_000].map(|later| Reply::Integer(start + later)));
}

#[test]
fn an_error_of_keys_in_several_slots_is_raised() {
    let script =
        eval("redis.call('mset','a',1,'b',string.rep('x',999)) return 'went on'", &[], &[]);
    let mut replica = Replica::new();
    assert_eq!(replica.run_at(22, &script), bulk("went on"));
    assert!(error(&replica.run_at(23, &script)).contains("user_script:1"));
}
