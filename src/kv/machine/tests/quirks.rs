//! What scripts got wrong below feature level 14, and still do in the entries of those levels.

use super::{Replica, b, bulk, error, parsed};
use crate::kv::Reply;
use crate::kv::acl::User;

fn before_and_now(text: &str) -> [Reply; 2] {
    [13, 14].map(|level| Replica::new().run_at(level, &parsed(&["EVAL", text, "0"])))
}

#[test]
fn lua_answers_as_in_redis() {
    let cleared = "local n = 0 for k in pairs(t) do n = n + 1 t[k] = nil end return n";
    for (text, before, now) in [
        ("return tonumber(' +Inf') and 1 or 0", 0, 1),
        ("return tonumber('+-inf') and 1 or 0", 0, 0),
        (
            "return tonumber(('f'):rep(40), 16) == 2^64 and tonumber('-1', 16) == 2^64 and 1 or 0",
            0,
            1,
        ),
        ("return tonumber(('f'):rep(40) .. 'g', 16) and 1 or 0", 0, 0),
        ("return ('%x'):format(3 * 2^62):byte()", 0x37, 0x63),
        ("return ('abc'):find('', 10) or 0", 0, 4),
        ("return 10^-5 == 1e-5 and math.pow(10, -11) == 1e-11 and 1 or 0", 0, 1),
        ("return redis.sha1hex(0.1 + 0.2) == redis.sha1hex('0.3') and 1 or 0", 0, 1),
        ("return #[[a\r\nb]]", 4, 3),
        ("return #'a\rb'", 3, 3),
        ("return cmsgpack.pack({}):byte()", 0x80, 0x90),
        ("return #redis.call('command', 'getkeysandflags', 'hincrby', 'h', 'f', 1)[1][2]", 2, 3),
        ("return #redis.call('command', 'info', 'smismember')[1][9][1][2]", 1, 2),
        (
            "return select(2, xpcall(function() error{err='x', n=5} end, function(e) return e.n or 0 end))",
            0,
            5,
        ),
        ("local t = {1, 2} t[4] = 4 table.insert(t, 1, 0) return tonumber(t[4]) or -1", -1, 4),
        (
            &format!(
                "local t = {{}} for _, k in ipairs{{10, 20, 30, 2, 1}} do t[k] = 1 end {cleared}"
            ),
            2,
            5,
        ),
        // It was a field, then nothing, then an element.
        (&format!("local t = {{a = 1}} t[2] = 1 t[2] = nil t[1] = 1 t[2] = 1 {cleared}"), 2, 3),
        // And the other way round.
        (
            &format!("local t = {{1, 2, a = 1}} t[2] = nil t[1] = nil t[2] = 1 t.b = 1 {cleared}"),
            3,
            3,
        ),
    ] {
        assert_eq!(before_and_now(text), [before, now].map(Reply::Integer), "{text}");
    }
}

#[test]
fn a_variable_is_read_when_the_call_beside_it_is_over() {
    let begin = "local n, t = 1, {10, 20} local function f() n, t = 2, {30, 40} return 1 end";
    for (end, before, now) in [
        ("return n + f()", 2, 3),
        ("return n > f() and 1 or 0", 0, 1),
        ("return t[f()]", 10, 30),
        ("t.x = f() return t.x or 0", 0, 1),
        ("local u = {} u[n] = f() return (next(u))", 1, 2),
        ("local u = {} u[n], t = f() return (next(u))", 1, 2),
        ("local u = {} u[n], n = f() return (next(u))", 1, 1),
        ("return (next({[n] = f()}))", 1, 2),
        ("return tonumber(n .. f())", 11, 11),
    ] {
        // One that is known is read anew.
        let (mut replica, script) =
            (Replica::new(), parsed(&["EVAL", &format!("{begin} {end}"), "0"]));
        let replies = [13, 13, 14].map(|level| replica.run_at(level, &script));
        assert_eq!(replies, [before, before, now].map(Reply::Integer), "{end}");
    }
}

#[test]
fn texts_are_read_as_by_lua() {
    for text in ["return 0xE-13", "return #'\\\r\n'"] {
        let [before, now] = before_and_now(text);
        assert!(error(&before).contains("compiling"), "{text}");
        assert_eq!(now, Reply::Integer(1));
    }
}

#[test]
fn texts_in_the_making_and_loaded_code_count_as_memory() {
    let big = "local big, depth = ('x'):rep(2e7), 0";
    let deeper = "depth = depth + 1 if depth < 4 then";
    for text in [
        format!("{big} local function f() {deeper} local _ = ('ab'):gsub('.', function(c) if c == 'a' then return big end f() end) end end f()"),
        format!("{big} local function f() {deeper} local _ = ('ab'):gsub('.', setmetatable({{a = big}}, {{__index = f}})) end end f()"),
        format!("{big} local t = {{}} setmetatable(t, {{__tostring = function() {deeper} local _ = ('%s%s'):format(big, t) end return '' end}}) tostring(t)"),
        format!("{big} local function f() {deeper} local n = 0 pcall(load, function() n = n + 1 if n == 1 then return big end f() error() end) end end f()"),
        "local text, all = 'return function() end' .. (' '):rep(3e5), {} for i = 1, 4 do all[i] = loadstring(text)() end".to_owned(),
    ] {
        let [before, now] = before_and_now(&text);
        assert_eq!(before, Reply::Nil, "{text}");
        assert!(error(&now).contains("too much memory"), "{text}");
    }
    let dropped = "local text = (' '):rep(3e5) for i = 1, 8 do loadstring(text)() end";
    assert_eq!(before_and_now(dropped), [Reply::Nil, Reply::Nil]);
}

#[test]
fn an_error_has_a_bounded_size() {
    let lengths = before_and_now(r"error(('\255'):rep(1e6))").map(|reply| error(&reply).len());
    assert!(lengths[0] > 3_000_000 && lengths[1] < 200_000, "{lengths:?}");
    let [before, now] = before_and_now(r"return {ok = ('\255'):rep(25e6)}");
    assert!(matches!(before, Reply::Status(_)) && now.is_too_large());
}

#[test]
fn a_script_that_only_reads_publishes_nothing() {
    let [before, now] = before_and_now("#!lua flags=no-writes\nredis.call('publish', 'c', 'm')");
    assert!(matches!(before, Reply::Published(..)));
    assert!(error(&now).contains("not allowed from read-only scripts"));
}

#[test]
fn who_may_only_write_learns_no_value() {
    let user = User::new(b"u").unwrap().after(&[b("+@all"), b("%W~*")]).unwrap();
    let script = parsed(&["EVAL", "return redis.call('zincrby', 'z', 0, 'm')", "0"]);
    let script = script.limited(user.rights());
    assert_eq!(Replica::new().run_at(13, &script), bulk("0"));
    assert!(error(&Replica::new().run_at(14, &script)).contains("No permissions"));
}
