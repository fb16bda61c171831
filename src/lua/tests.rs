//! Scripts and what they return.

mod charges;
mod coroutines;
mod library;
mod slots;

use super::*;

struct Alone;

impl Host for Alone {
    fn global(&mut self, _: &[u8]) -> Option<Value> {
        None
    }

    fn call(
        &mut self,
        _: &std::rc::Rc<Meter>,
        name: &str,
        _: Vec<Value>,
    ) -> Result<Vec<Value>, Trouble> {
        Err(name.into())
    }
}

const LIMITS: Limits = Limits {
    steps: 5_000_000,
    effort: 50_000_000,
    counts_toil: true,
    has_quirks: false,
    bounds_results: true,
    follows_lua: true,
    counts_whole_texts: false,
    has_coroutines: true,
    counts_registers: true,
    bytes: 16 * 1024 * 1024,
};

const EARLIER: Limits = Limits { follows_lua: false, counts_whole_texts: true, ..LIMITS };

fn run(text: &str) -> Result<String, String> {
    run_within(LIMITS, text)
}

fn run_within(limits: Limits, text: &str) -> Result<String, String> {
    let script = Script::new(text.as_bytes()).map_err(|wrong| wrong.to_string())?;
    let words = [Bytes::from_static(b"one"), Bytes::from_static(b"two")];
    let run = Run { name: "test", lists: &[("ARGV", &words)], seed: 7, limits };
    script.run(&mut Alone, &run, |result| match result {
        Ok(value) => Ok(shown(value)),
        Err(Trouble::Error(value, _)) => Err(shown(&value)),
        Err(Trouble::Text(text)) => Err(text),
        Err(Trouble::Excess(excess)) => Err(excess.to_string()),
    })
}

fn shown(value: &Value) -> String {
    match value {
        Value::Text(text) => String::from_utf8_lossy(text.bytes()).into_owned(),
        Value::Number(number) => number::show(*number),
        Value::Bool(yes) => yes.to_string(),
        Value::Table(table) => {
            let mut key = Value::Nil;
            let mut all = Vec::new();
            while let Ok(Some((next, value))) = table.next(&key) {
                all.push(shown(&value));
                key = next;
            }
            format!("{{{}}}", all.join(","))
        }
        other => other.kind().to_owned(),
    }
}

/// Each line: a script, and what it returns.
fn check(lines: &[(&str, &str)]) {
    for (script, result) in lines {
        let found = run(script).unwrap_or_else(|trouble| format!("error: {trouble}"));
        assert_eq!(found, *result, "{script}");
    }
}

#[test]
fn expressions_and_statements() {
    check(&[
        ("return 1 + 2 * 3 ^ 2 - 10 / 4 % 2", "18.5"),
        ("return -2 ^ 2", "-4"),
        ("return 2 ^ 3 ^ 2", "512"),
        ("return 1 .. 2 .. 'x' == '12x'", "true"),
        ("return not nil == true", "true"),
        ("return 1 < 2 and 'a' < 'b' and 2 >= 2 and not (3 > 4)", "true"),
        ("return nil and 1 or 2", "2"),
        ("return false or nil", "nil"),
        ("return '10' + 5", "15"),
        ("return 0x10 + .5", "16.5"),
        ("return -5 % 3", "1"),
        ("return #'abc' + #{1, 2, nil, 4}", "7"),
        ("local a, b, c = 1, 2 return a, b, c", "1"),
        ("local a, b = 1, 2 a, b = b, a return a .. b", "21"),
        ("local t = {1} local i = 1 i, t[i] = i + 1, 20 return t[1] .. i", "202"),
        ("local a = {1} a = {a, a[1]} return a[1][1] + a[2]", "2"),
        ("local s = 0 for i = 10, 1, -3 do s = s + i end return s", "22"),
        ("local s = 0 for i = 1, 0 do s = s + i end return s", "0"),
        (
            "local s = '' for i, v in ipairs({'a', 'b', nil, 'd'}) do s = s .. i .. v end return s",
            "1a2b",
        ),
        (
            "local s = '' for k, v in pairs({5, x = 1, y = 2}) do s = s .. k .. v end return s",
            "15y2x1",
        ),
        ("local i = 0 while true do i = i + 1 if i > 5 then break end end return i", "6"),
        ("local i = 0 repeat local j = i i = i + 1 until j == 3 return i", "4"),
        ("if nil then return 1 elseif 0 then return 2 else return 3 end", "2"),
        (
            "local function f(n) if n < 2 then return 1 end return n * f(n - 1) end return f(10)",
            "3628800",
        ),
        (
            "local function f(...) local a, b = ... return select('#', ...) + a + b end return f(1, 2, nil)",
            "6",
        ),
        ("local function f(...) return ... end return {f(1, 2), f(3, 4)}", "{1,3,4}"),
        ("local function f(...) return ... end return {f(1, 2), (f(3, 4))}", "{1,3}"),
        (
            "local t = {} function t.a.b() end",
            "error: test:1: attempt to index field 'a' (a nil value)",
        ),
        ("local t = {x = 1} function t:get(d) return self.x + d end return t:get(2)", "3"),
        ("return ('x'):rep(3) .. #'é'", "xxx2"),
        ("return [[\na]] .. [==[b]]]==]", "ab]]"),
        ("return '\\65\\n\\'' --[[ a\n comment ]] -- and another", "A\n'"),
        ("local t = {} t[1.5] = 1 t['x'] = 2 t[true] = 3 return t[1.5] + t.x + t[true]", "6"),
        ("return ARGV[1] .. #ARGV", "one2"),
    ]);
}

/// Replicas of earlier releases count the same.
#[test]
fn constants_count_from_when_their_function_is_made_until_it_goes() {
    let script = "local function held() return collectgarbage('count') * 1024 end
        local start = held()
        local function unused() return 'some text', 'more', 7 end
        local defined = held() - start
        local function loaded() return loadstring('if ... then return \"kept\" end return \"gone\"')(1) end
        local kept = loaded()
        local called = held() - start
        kept = nil
        return {defined, called, held() - start}";
    assert_eq!(run_within(EARLIER, script).as_deref(), Ok("{301,766,858}"));
    check(&[(script, "{301,710,802}")]);
}

#[test]
fn functions_share_their_variables() {
    check(&[
        ("local n = 0 local function up() n = n + 1 return n end up() up() return n", "2"),
        (
            "local fs = {} for i = 1, 3 do fs[i] = function() i = i + 10 return i end end \
             return fs[1]() + fs[1]() + fs[2]()",
            "44",
        ),
        (
            "local fs = {} for _, v in ipairs({1, 2}) do local w = v * 2 fs[v] = function() return w + v end end \
             return fs[1]() .. fs[2]()",
            "36",
        ),
        (
            "local function f(a) return function() a = a + 1 return a end end local g = f(1) g() return g()",
            "3",
        ),
        (
            "local function a() return function() return function() return ARGV end end end return #a()()()",
            "2",
        ),
        ("local x = 1 do local x = 2 end return x", "1"),
        (
            "local x = x return x",
            "error: test:1: Script attempted to access nonexistent global variable 'x'",
        ),
    ]);
}

#[test]
fn errors_say_what_and_where() {
    check(&[
        (
            "return nosuch",
            "error: test:1: Script attempted to access nonexistent global variable 'nosuch'",
        ),
        ("x = 1", "error: test:1: Attempt to modify a readonly table"),
        ("\n\nlocal a\na.b = 1", "error: test:4: attempt to index local 'a' (a nil value)"),
        ("local a = {} a.b.c()", "error: test:1: attempt to index field 'b' (a nil value)"),
        ("local a = {} a.b()", "error: test:1: attempt to call field 'b' (a nil value)"),
        ("local a = {} a:b()", "error: test:1: attempt to call method 'b' (a nil value)"),
        (
            "local a = {} return a + 1",
            "error: test:1: attempt to perform arithmetic on local 'a' (a table value)",
        ),
        (
            "local a = {} return 'x' .. a",
            "error: test:1: attempt to concatenate local 'a' (a table value)",
        ),
        ("return {} < {}", "error: test:1: attempt to compare two table values"),
        ("return 1 < 'x'", "error: test:1: attempt to compare number with string"),
        ("return #5", "error: test:1: attempt to get length of a number value"),
        ("error('x')", "error: test:1: x"),
        ("local function f() error('x', 2) end\nf()", "error: test:2: x"),
        ("error('x', 0)", "error: x"),
        ("error({1, 2})", "error: {1,2}"),
        (
            "return {pcall(function() local a a() end)}",
            "{false,test:1: attempt to call local 'a' (a nil value)}",
        ),
        (
            "return {xpcall(function() error('a') end, function(e) return e .. '!' end)}",
            "{false,test:1: a!}",
        ),
        (
            "return ('x'):rep()",
            "error: test:1: bad argument #2 to 'rep' (number expected, got no value)",
        ),
        ("for i = 'a', 2 do end", "error: test:1: 'for' initial value must be a number"),
        (
            "return string.format('%d', 'x')",
            "error: test:1: bad argument #2 to 'format' (number expected, got string)",
        ),
        ("assert(false, 'no')", "error: test:1: no"),
        ("assert(nil)", "error: test:1: assertion failed!"),
    ]);
    for (script, wrong) in [
        ("return 1 +", "1: unexpected symbol near '<eof>'"),
        ("\nlocal = 1", "2: '<name>' expected near '='"),
        ("if x then", "1: 'end' expected near '<eof>'"),
        ("while 1 do\n", "2: 'end' expected (to close 'while' at line 1) near '<eof>'"),
        ("x = 'a", "1: unfinished string near '<eof>'"),
        ("break", "1: no loop to break near '<eof>'"),
        ("x = 1e", "1: malformed number near '1e'"),
        ("function f() return ... end", "1: cannot use '...' outside a vararg function near '...'"),
    ] {
        let found = Script::new(script.as_bytes()).map(drop).unwrap_err();
        assert_eq!(found.to_string(), wrong, "{script}");
    }
}

#[test]
fn metatables() {
    let class = "local C = {} C.__index = C function C.new(x) return setmetatable({x = x}, C) end \
                 function C:get() return self.x end \
                 C.__add = function(a, b) return C.new(a.x + b.x) end \
                 C.__eq = function(a, b) return a.x == b.x end C.__lt = function(a, b) return a.x < b.x end \
                 C.__call = function(self, y) return self.x * y end \
                 C.__tostring = function(s) return '<' .. s.x .. '>' end \
                 C.__concat = function(a, b) return 'c' end C.__unm = function(a) return -a.x end ";
    for (script, result) in [
        ("return (C.new(1) + C.new(2)):get()", "3"),
        ("return C.new(1) == C.new(1) and C.new(1) ~= C.new(2)", "true"),
        ("return C.new(1) < C.new(2) and C.new(2) >= C.new(1)", "true"),
        ("return C.new(3)(4)", "12"),
        ("return tostring(C.new(3)) .. string.format('%s', C.new(4))", "<3><4>"),
        ("return C.new(3) .. 'x'", "c"),
        ("return -C.new(3)", "-3"),
        ("return setmetatable({}, {__index = function(t, k) return k .. '?' end}).abc", "abc?"),
        (
            "local t = setmetatable({}, {__newindex = function(t, k, v) rawset(t, k, v * 2) end}) \
             t.a = 4 return t.a",
            "8",
        ),
        ("return getmetatable('').__index == string", "true"),
        ("getmetatable('').__index = nil", "error: test:1: Attempt to modify a readonly table"),
        ("return setmetatable(_G, {})", "error: test:1: Attempt to modify a readonly table"),
        ("string.rep = nil", "error: test:1: Attempt to modify a readonly table"),
    ] {
        check(&[(&(class.to_owned() + script), result)]);
    }
}

/// Each of these hung or crashed Lua somewhere.
#[test]
fn long_expressions_are_refused_before_they_are_too_deep() {
    for part in [" or 1", " + 1", " == 1"] {
        assert!(run(&format!("return 1{}", part.repeat(390))).is_ok(), "{part}");
        let trouble = run(&format!("return 1{}", part.repeat(100_000))).unwrap_err();
        assert!(trouble.contains("too many parts"), "{trouble}");
    }
    for chain in [".a", "[1]", "()", "'x'"] {
        let trouble = run(&format!("return x{}", chain.repeat(100_000))).unwrap_err();
        assert!(trouble.contains("too many parts"), "{trouble}");
    }
    assert!(run(&format!("function x{}() end", ".a".repeat(100_000))).is_err());
}

#[test]
fn elements_of_a_table_have_their_places() {
    let many = "1,".repeat(49) + "nil," + &"2,".repeat(5);
    check(&[
        ("local t = {[1] = 'a', 'b'} return t[1]", "b"),
        ("local a, x = 2, 5 x = a + a + x return x", "9"),
        ("local a, x = 2, 5 local y = a * a + x - a * x return y", "-1"),
        ("local t = {'a', [2] = 'b'} return #t .. t[2]", "2b"),
        ("local t = {[2] = 'x', 'a', 'b'} t[2] = 'c' t[2] = nil return t[2]", "nil"),
        (&format!("local t = {{{many}}} return tostring(t[50]) .. t[51] .. t[55]"), "nil22"),
    ]);
}

#[test]
fn what_goes_too_far_ends() {
    for (script, result) in [
        ("while true do end", "it ran for too long"),
        ("while true do pcall(function() while true do end end) end", "it ran for too long"),
        ("local s = 'x' while true do s = s .. s end", "it took too much memory"),
        ("local t = {} while true do t[#t + 1] = {} end", "it took too much memory"),
        ("return ('x'):rep(1e9)", "it took too much memory"),
        ("local s = ('x'):rep(5e6) while true do local t = s .. 'y' end", "it ran for too long"),
        ("return ('a'):rep(28):match(('a?'):rep(28) .. ('a'):rep(28))", "it ran for too long"),
        ("return (('a'):rep(5000)):find('.-.-.-.-b')", "it ran for too long"),
        ("return ('a'):rep(1000):find(('a?'):rep(1000))", "test:1: pattern too complex"),
        ("local function f() return f() end return f()", "it ran for too long"),
        ("local function f() return 1 + f() end return f()", "test:1: stack overflow"),
        ("local function f() return pcall(f) end return {f()}", "{true,true"),
        ("local function f(...) return f(1, ...) end return f()", "it ran for too long"),
        ("local t = {} setmetatable(t, {__call = t}) t()", "test:1: attempt to call"),
        ("return (('x'):rep(1e6)):gsub('.*', ('%0'):rep(1e5))", "it took too much memory"),
        ("return loadstring(('x=1 '):rep(1e6))", "it took too much memory"),
        (
            "cjson.decode_max_depth(1e5) cjson.decode(('['):rep(1e5))",
            "test:1: Found too many nested",
        ),
        ("local function f(...) f(1, ...) end f()", "it took too much memory"),
        (
            "local t = setmetatable({}, {}) getmetatable(t).__index = t return t.x",
            "test:1: loop in gettable",
        ),
        ("return unpack({}, 1, 1e9)", "test:1: too many results to unpack"),
        ("return unpack({}, -2147483648, 2147483647)", "test:1: too many results to unpack"),
        ("return loadstring('\\27Lua')", "nil"),
        ("return type(loadstring(string.dump(function() end)))", "nil"),
        ("return loadstring(('('):rep(1000))", "nil"),
        ("return loadstring('return ' .. ('- '):rep(1000) .. '1')", "nil"),
        ("local t = {} for i = 1, 5e4 do t = {t} end return 'fell'", "fell"),
        (
            "local f = 1 for i = 1, 1e4 do local g = f f = function() return g end end return 'fell'",
            "fell",
        ),
        (
            "local t = {} for i = 1, 1e5 do t[i] = i end table.sort(t, function() return true end) return #t",
            "test:1: invalid order function",
        ),
        (
            "return string.format('%999d', 1)",
            "test:1: invalid format (width or precision too long)",
        ),
        ("return struct.pack('i99', 1)", "test:1: integral size 99 is larger than limit of 32"),
        ("return struct.pack('!2147483648', 1)", "test:1: integral size overflow"),
        ("return bit.tohex(65535, -2147483648)", "0000FFFF"),
    ] {
        let found = run(script).unwrap_or_else(|trouble| trouble);
        assert!(found.starts_with(result), "{script}: {found}");
    }
}

#[test]
fn what_one_step_goes_through_counts() {
    let mut cheap = Vec::new();
    for (first, repeated) in [
        ("local p = '[' .. big .. 'y]*'", "('y'):match(p)"),
        ("local p, s = '[' .. ('x'):rep(400) .. 'y]*', ('y'):rep(100)", "s:match(p)"),
        ("local p = '[' .. big", "pcall(string.match, 'y', p)"),
        ("local by = ('%1'):rep(100)", "('y'):gsub('(x?)', by)"),
        ("local t = {a = 1}", "rawget(t, big)"),
        ("local t = {}", "rawset(t, big, 1)"),
        ("local t = {[big] = 1}", "next(t, big)"),
        ("local same = big .. ''", "rawequal(big, same)"),
        (
            "local t = {} for i = 1, 5e3 do t[-i] = 1 end for k in pairs(t) do t[k] = nil end",
            "next(t)",
        ),
        ("local f = loadstring('return {' .. ('nil,'):rep(200) .. '}')", "f()"),
        ("local t = {} for i = 1, 90 do t = setmetatable({}, {__index = t}) end", "local n = t[1]"),
        ("", "next(math) next(math)"),
        ("local t = {{}} for i = 2, 5e3 do t[i] = i end", "pcall(table.sort, t)"),
        ("local t = {big, {}}", "pcall(table.concat, t)"),
        ("local n = 0 local function f() n = n + 1 return n % 2 == 0 or big end", "pcall(load, f)"),
        ("local s = big:sub(1, 2e3)", "pcall(assert, false, s)"),
        ("local s = big:sub(1, 2e3)", "pcall(function() return _G[s] end)"),
        ("", "tonumber(big, 16)"),
        ("local s = '2.47032822920623272088284396e-324'", "local n = -s"),
        ("local s = '2.47032822920623272088284396e-324'", "cjson.decode(s)"),
        ("local n = 0.5", "local s = n .. n .. n .. n .. n .. n .. n .. n"),
        ("local t = {} for i = 1, 9 do t[i + 0.5] = true end", "cjson.encode(t)"),
        ("local f = ('%99d'):rep(12)", "f:format(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12)"),
    ] {
        let script =
            format!("local big = ('x'):rep(2e4) {first} for _ = 1, 200 do {repeated} end return 1");
        let [without, with] = [false, true].map(|counts_toil| {
            let limits = Limits { effort: 100_000, counts_toil, ..EARLIER };
            run_within(limits, &script).unwrap_or_else(|trouble| trouble)
        });
        assert_eq!([without, with], ["1", "it ran for too long"], "{script}");
        match run_within(Limits { effort: 100_000, ..LIMITS }, &script) {
            Ok(_) => cheap.push(repeated),
            Err(trouble) => assert_eq!(trouble, "it ran for too long", "{script}"),
        }
    }
    // Now a text is hashed once and not compared with itself, gone fields cost steps, nils are not stored, and a sort
    // copies nothing.
    assert_eq!(
        cheap,
        [
            "rawget(t, big)",
            "rawset(t, big, 1)",
            "next(t, big)",
            "next(t)",
            "f()",
            "pcall(table.sort, t)"
        ]
    );
}

#[test]
fn a_call_pays_for_many_registers() {
    for (names, counts_registers, ends) in
        [(190, true, true), (190, false, false), (30, true, false)]
    {
        let names = vec!["v"; names].join(",");
        let script = format!("local function f() local {names} end for _ = 1, 1e4 do f() end");
        let limits = Limits { effort: 100_000, counts_registers, ..LIMITS };
        assert_eq!(run_within(limits, &script).is_err(), ends, "{script}");
    }
}

#[test]
fn a_name_means_the_innermost_variable_that_can_be_seen() {
    check(&[
        ("local a = 1 local a = a + 1 do local a = 5 end return a", "2"),
        (
            "local a = 1 local function f(a) return function() return a end end return f(7)() + a",
            "8",
        ),
        (
            "local a = 1 return (function() local b = a local a = 4 return (function() return a + b end)() end)()",
            "5",
        ),
        ("local function f(ARGV) end for ARGV = 1, 2 do end return ARGV[1]", "one"),
        ("local n = 0 repeat local n = 3 until n == 3 return n", "0"),
    ]);
}
