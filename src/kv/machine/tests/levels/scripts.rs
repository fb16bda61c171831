//! What the levels change in scripts and functions.

use crate::kv::functions::{FunctionCommand, Policy};
use crate::kv::machine::tests::{Replica, b, bulk, error, get, parsed, words};
use crate::kv::script::library;
use crate::kv::{Command, Reply, ScriptCommand};
use crate::rdb;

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

/// Restores thirty libraries, each of which does this with a text `s` of 1 MiB while it loads.
fn restore(work: &str) -> Command {
    let mut writer = rdb::Writer::default();
    for at in 0..30 {
        writer.library(&b(&format!(
            "#!lua name=l{at}\nredis.register_function('f{at}', type) \
             local s = 'x' for i = 1, 20 do s = s .. s end {work}"
        )));
    }
    let dump = rdb::sealed(writer.bytes, rdb::VERSION_OF_FUNCTIONS).into();
    FunctionCommand::Restore(dump, Policy::Append).into()
}

#[test]
fn the_libraries_of_a_dump_share_their_steps() {
    let (mut replica, restore) = (Replica::new(), restore("for i = 1, 25 do local t = s .. s end"));
    assert!(error(&replica.run_at(8, &restore)).contains("too long together"));
    assert_eq!(replica.run_at(7, &restore), Reply::Ok);
}

#[test]
fn the_libraries_of_a_dump_share_their_effort() {
    let (mut replica, restore) = (Replica::new(), restore("for i = 1, 400 do rawequal(s, s) end"));
    assert!(error(&replica.run_at(12, &restore)).contains("too long together"));
    assert_eq!(replica.run_at(11, &restore), Reply::Ok);
}

#[test]
fn scripts_have_any_number_of_statements() {
    let calls = "redis.call('incr', 'count')\n".repeat(1_000);
    let library = format!("#!lua name=l\nredis.register_function('f', function() {calls} end)");
    for command in [
        parsed(&["EVAL", &calls, "0"]),
        parsed(&["EVAL_RO", &format!("if false then {calls} end"), "0"]),
        parsed(&["EVAL", "assert(loadstring(ARGV[1]))()", "0", &calls]),
        Command::Script(ScriptCommand::Load(b(&calls))),
        FunctionCommand::Load(b(&library), Policy::Append).into(),
    ] {
        let [before, now] = [9, 10].map(|level| Replica::new().run_at(level, &command));
        assert!(error(&before).contains("too many parts"), "{before:?}");
        assert!(!matches!(now, Reply::Error(_)), "{now:?}");
    }
}

#[test]
fn a_script_ends_when_its_commands_have_taken_too_long() {
    let mut replica = Replica::new();
    let script = parsed(&["EVAL", "for _ = 1, 90000 do redis.pcall('scan', 0) end return 1", "0"]);
    assert_eq!(replica.run_at(10, &script), Reply::Integer(1));
    assert!(error(&replica.run_at(11, &script)).contains("ran for too long"));
}

#[test]
fn what_libraries_of_lua_go_through_counts() {
    let mut replica = Replica::new();
    // It takes no step for the bytes of its format.
    let text =
        "local f = ('x'):rep(8e6) for _ = 1, 40 do pcall(struct.size, 's' .. f) end return 1";
    let script = parsed(&["EVAL", text, "0"]);
    assert_eq!(replica.run_at(10, &script), Reply::Integer(1));
    assert!(error(&replica.run_at(11, &script)).contains("ran for too long"));
}

#[test]
fn what_one_step_of_a_script_goes_through_counts() {
    let text = "local s = ('x'):rep(8e6) for _ = 1, 1300 do rawequal(s, s) end return 1";
    let script = parsed(&["EVAL", text, "0"]);
    assert_eq!(Replica::new().run_at(11, &script), Reply::Integer(1));
    assert!(error(&Replica::new().run_at(12, &script)).contains("ran for too long"));
}

#[test]
fn a_reply_that_takes_too_long_to_make_is_not_cut_short() {
    // Each walk through the set takes a step for eight fields that are gone.
    let text = "local set, all = {}, {} for i = 1, 4e5 do set[-i] = true end
        for i = 2, 4e5 - 1 do set[-i] = nil end
        for i = 1, 500 do all[i] = {set = set} end return all";
    let script = parsed(&["EVAL", text, "0"]);
    let Reply::Array(sets) = Replica::new().run_at(11, &script) else { panic!("no list") };
    assert_ne!(sets.first(), sets.last(), "old entries are applied as they were");
    assert!(error(&Replica::new().run_at(12, &script)).contains("took too long to make"));
}

#[test]
fn a_script_adds_fractions_as_clients_do() {
    let text = "redis.call('set', 'k', '1e30') return redis.call('incrbyfloat', 'k', 1)";
    let sums = [10, 11].map(|level| Replica::new().run_at(level, &parsed(&["EVAL", text, "0"])));
    assert_eq!(sums, ["0", "1"].map(|last| bulk(&format!("1{}{last}", "0".repeat(29)))));
}

#[test]
fn a_script_that_clears_up_may_run_for_longer() {
    // About 1,200 steps for each key.
    let clears =
        "for key = 1, 20000 do for idle = 1, 1200 do end redis.call('DEL', key) end return 1";
    let churns = "while true do redis.call('SET', 'new', 1) redis.call('DEL', 'new') \
                  for idle = 1, 1000 do end redis.call('INCR', 'turns') end";
    let [before, now] = [16, 17].map(|level| {
        let mut replica = Replica::new();
        let mut run = |text| replica.run_at(level, &parsed(&["EVAL", text, "0"]));
        run("for key = 1, 20000 do redis.call('SET', key, 1) end");
        run(churns);
        (run(clears) == Reply::Integer(1), replica.read(&get("turns")))
    });
    assert_eq!((before.0, now.0), (false, true));
    let Reply::Bulk(turns) = &now.1 else { panic!("{:?}", now.1) };
    assert!(turns.len() >= "10000".len(), "too few removals to earn anything: {turns:?}");
    assert_eq!(before.1, now.1, "to remove what it has made earns nothing");
}

#[test]
fn a_function_with_dots_has_arg() {
    let mut replica = Replica::new();
    let script = parsed(&["EVAL", "return (function(...) return arg.n end)(1, nil)", "0"]);
    assert!(error(&replica.run_at(18, &script)).contains("nonexistent global variable 'arg'"));
    assert_eq!(replica.run_at(19, &script), Reply::Integer(2));
}

#[test]
fn a_script_may_go_through_a_list_for_as_long_as_it_has_time() {
    let (mut replica, item) = (Replica::new(), "x".repeat(200));
    replica.run(words(&format!("RPUSH l{}", format!(" {item}").repeat(25_000))));
    let text = "for i = 1, 100 do redis.call('lrem','l',1,'absent') end return 1";
    let replies = [21, 22].map(|level| replica.run_at(level, &parsed(&["EVAL", text, "0"])));
    assert!(matches!(replies, [Reply::Error(_), Reply::Integer(1)]), "{replies:?}");
}

#[test]
fn a_script_hears_of_info_what_is_alike_everywhere() {
    let ask = |level, words: &str| {
        let text = format!("return redis.pcall({words})");
        Replica::new().run_at(level, &parsed(&["EVAL", &text, "0"]))
    };
    assert_eq!(error(&ask(31, "'info'")), "ERR This Redis command is not allowed from script");
    let all = "# Server\r\nredis_version:7.2.4\r\nrun_id:7ee8b9b443515808dc6e2fcdd2606cf8677a3b3d\r\n\r\n\
               # Memory\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\n\r\n\
               # Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\n";
    assert_eq!([ask(32, "'info'"), ask(32, "'info', 'ALL'")], [bulk(all), bulk(all)]);
    assert_eq!(ask(32, "'INFO', 'Replication', 'cpu'"), bulk("# Replication\r\nrole:master\r\n"));
}

/// What level 33 answers is what Redis 7 does.
#[test]
fn what_lua_leaves_open_comes_out_as_in_redis() {
    for (text, before, now) in [
        (
            "return cjson.encode({queue = 1, id = 2, at = 3})",
            r#"{"queue":1,"id":2,"at":3}"#,
            r#"{"id":2,"at":3,"queue":1}"#,
        ),
        ("local t = {} t[1] = 1 t[2] = 1 t[4] = 1 return #t .. ''", "2", "4"),
        ("return #cmsgpack.unpack('\\148\\1\\2\\192\\3') .. ''", "2", "4"),
        (
            "local t = {'a1', 'a2', 'a3', 'a4', 'a5'} \
             table.sort(t, function(a, b) return #a < #b end) return table.concat(t)",
            "a1a2a3a4a5",
            "a1a4a3a2a5",
        ),
        ("return tostring((pcall(cjson.encode, {[1700000000123] = 1})))", "false", "true"),
        ("return bit.band(2^52 + 5, 255) .. ''", "5", "2"),
        ("math.randomseed(42) return math.random(1e6) .. ''", "741565", "744526"),
    ] {
        let at = |level| Replica::new().run_at(level, &parsed(&["EVAL", text, "0"]));
        assert_eq!([at(32), at(33)], [bulk(before), bulk(now)], "{text}");
    }
}

/// Redis 7.2 gives the same.
#[test]
fn corners_of_the_libraries_are_as_in_redis() {
    for (text, before, now) in [
        ("type(rawget(_G, 'redis')) .. type(rawget(_G, 'unpack'))", "nilnil", "tablefunction"),
        ("tostring(tonumber('12\\0\\0'))", "nil", "12"),
        ("tostring((pcall(cjson.decode, '[1]\\0')))", "false", "true"),
        ("select(2, pcall(string.gsub, 'b', 'b', '1%')):sub(1, 7)", "invalid", "1\0"),
        ("select('#', xpcall(error, function() return 1, 2 end)) .. ''", "3", "2"),
        ("tostring((pcall(xpcall, error, error)))", "false", "true"),
        ("tostring((pcall(redis.log, '2', 'x')))", "false", "true"),
        ("tostring((pcall(redis.setresp, '3')))", "false", "true"),
        ("tostring((pcall(redis.set_repl, '3')))", "false", "true"),
    ] {
        let script = format!("return {text}");
        let at = |level| Replica::new().run_at(level, &parsed(&["EVAL", &script, "0"]));
        assert_eq!([at(32), at(33)], [bulk(before), bulk(now)], "{text}");
    }
    for (text, before, now) in
        [("error(12, 0)", "number", "12"), ("error(true)", "boolean", "true")]
    {
        let at = |level| match Replica::new().run_at(level, &parsed(&["EVAL", text, "0"])) {
            Reply::Error(error) => error.text.split(' ').next().map(str::to_owned),
            _ => None,
        };
        assert_eq!([at(32), at(33)], [before, now].map(|word| Some(word.to_owned())), "{text}");
    }
}

#[test]
fn a_loop_does_not_pay_for_all_of_a_text_of_which_it_needs_little() {
    for work in [
        "if s == '' then break end",
        "seen[s] = i",
        "if tonumber(s) then break end",
        "if s > other then break end",
        "at = cmsgpack.unpack_one(s, at)",
    ] {
        let script = format!(
            "local s = cmsgpack.pack(('x'):rep(20)):rep(20000) \
             local at, seen, other = 0, {{}}, '\\255' .. s \
             for i = 1, 10000 do {work} end return 1"
        );
        let at = |level| Replica::new().run_at(level, &parsed(&["EVAL", &script, "0"]));
        assert!(error(&at(39)).contains("ran for too long"), "{work}");
        assert_eq!(at(40), Reply::Integer(1), "{work}");
    }
}

#[test]
fn a_text_that_is_searched_is_held_once() {
    let script = parsed(&["EVAL", "return ('x'):rep(4e7):gmatch('.')()", "0"]);
    let at = |level| Replica::new().run_at(level, &script);
    assert!(error(&at(39)).contains("too much memory"));
    assert_eq!(at(40), bulk("x"));
}

#[test]
fn scripts_find_coroutine_and_server() {
    for name in ["coroutine", "server"] {
        let at = |level, text: String| Replica::new().run_at(level, &parsed(&["EVAL", &text, "0"]));
        assert!(error(&at(41, format!("return type({name})"))).contains("nonexistent global"));
        assert_eq!(at(42, format!("return type({name})")), bulk("table"));
        let listed = [41, 42].map(|level| at(level, format!("return type(rawget(_G, '{name}'))")));
        assert_eq!(listed, ["nil", "table"].map(bulk));
    }
}

#[test]
fn a_library_of_valkey_is_loaded() {
    let text = "#!lua name=l\nserver.register_function('f', function(keys) \
                return {server.call('incr', keys[1]), server == redis, type(server.register_function)} end)";
    let (mut replica, load) =
        (Replica::new(), FunctionCommand::Load(b(text), Policy::Append).into());
    assert_eq!(library::check(text.as_bytes()), Ok(()), "a port takes it");
    assert!(error(&replica.run_at(41, &load)).contains("nonexistent global variable 'server'"));
    replica.run_at(42, &load);
    let reply = replica.run_at(42, &parsed(&["FCALL", "f", "1", "k"]));
    assert_eq!(reply, Reply::Array(vec![Reply::Integer(1), Reply::Integer(1), bulk("nil")]));
}

/// Replicas that run different programs would drift apart by a sentence.
#[test]
fn what_scripts_hear_of_commands_stays() {
    let script = "local all = {redis.call('command'), redis.call('command', 'docs')} \
        for _, it in ipairs(all[1]) do \
            if #it[10] > 0 then all[#all + 1] = redis.pcall(it[1], 'help') end \
        end \
        return redis.sha1hex(cjson.encode(all))";
    for level in [32, 33] {
        let heard = Replica::new().run_at(level, &parsed(&["EVAL", script, "0"]));
        assert_eq!(heard, bulk("f280b931a9102f2cc6917d9f6a700884095342c5"), "{level}");
    }
}
