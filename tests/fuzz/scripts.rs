//! Scripts that others wrote, damaged: whatever they say, they end, within their limits, and the same each time.

use crate::mutate::{Chance, damage};
use bytes::Bytes;
use eraft::lua::{Host, Limits, Meter, Run, Script, Trouble, Value};
use std::rc::Rc;

const LIMITS: Limits = Limits {
    steps: 200_000,
    effort: 3_000_000,
    counts_toil: true,
    has_quirks: false,
    bounds_results: true,
    follows_lua: true,
    counts_whole_texts: false,
    has_coroutines: true,
    counts_registers: true,
    bytes: 4 * 1024 * 1024,
};

/// Valid ones, of all that the language and its library have.
const SCRIPTS: [&str; 15] = [
    "local n = 0 for i = 1, 50 do if i % 3 == 0 then n = n + i elseif i > 40 then break end end return n",
    "local t = {1, 2, x = 'a', [5] = {}} for k, v in pairs(t) do t[k] = nil end return #t",
    "local function f(a, ...) if a == 0 then return ... end return f(a - 1, a, ...) end return {f(20)}",
    "local t = setmetatable({}, {__index = function(t, k) return k .. '!' end, __call = f}) return t.a",
    "return {pcall(error, {err = 'x'})}",
    "return string.format('%5.2f %s %q %x %g', 1.5, ARGV[1], 'a\\n', 255, 1e100)",
    "return string.gsub(ARGV[1], '(%w+)%s*(.-)$', '%2 %1')",
    "for a, b in string.gmatch(ARGV[1], '([^=]*)=([^;]*);?') do t = a end return string.find(ARGV[1], '%b()%f[%a]', 2)",
    "local t = cjson.decode(ARGV[1]) t.more = {1, cjson.null, true} return cjson.encode(t)",
    "return {cmsgpack.unpack(cmsgpack.pack({a = 1.5}, 'b', -70000, {1, 2})), pcall(cmsgpack.unpack, ARGV[1])}",
    "return {struct.pack('>I2 s i8 d', 1, 'ab', -5, 0.5), pcall(struct.unpack, '<i4c0Hl', ARGV[1])}",
    "local t = {} for i = 1, 30 do t[i] = (i * 7919) % 31 end table.sort(t, function(a, b) return a > b end) \
     return table.concat(t, ',', 2, #t)",
    "return bit.bor(bit.lshift(1, 5), bit.band(0xff, tonumber('7f', 16)), bit.bnot(0)) + math.floor(-2.5) ^ 2",
    "local s = [==[long\n]] text]==] --[[ a remark ]] repeat local x = not s until x or #s > 3 return s:rep(3):upper()",
    "local c, y = coroutine, coroutine.yield local f = c.wrap(function(...) for i = 1, 3 do \
     local a, b = y(i, ...) pcall(y, c.resume(c.create(function() return y(c.running()) end), a)) end end) \
     for n in f do f(n, c.status(c.create(function() end))) end return f()",
];
const ARGUMENTS: [&str; 4] = [
    "{\"a\": [1, 2.5e3, \"\\u00e9\\n\"], \"b\": {}}",
    "one=1;two=(2);",
    "\u{92}\u{c3}\u{1}",
    "-0x1p4 nan",
];

struct Alone;

impl Host for Alone {
    fn global(&mut self, _: &[u8]) -> Option<Value> {
        None
    }

    fn call(&mut self, _: &Rc<Meter>, _: &str, _: Vec<Value>) -> Result<Vec<Value>, Trouble> {
        Ok(Vec::new())
    }
}

fn run(script: &Script, argument: &Bytes) -> String {
    let lists = [("ARGV", std::slice::from_ref(argument))];
    let run = Run { name: "script", lists: &lists, seed: 7, limits: LIMITS };
    script.run(&mut Alone, &run, |result| match result {
        Ok(Value::Text(text)) => format!("{:?}", text.bytes()),
        Ok(Value::Number(number)) => number.to_string(),
        Ok(value) => value.kind().to_owned(),
        Err(Trouble::Error(value, line)) => format!("{} {line:?}", value.kind()),
        Err(Trouble::Text(text)) => text,
        Err(Trouble::Excess(excess)) => excess.to_string(),
    })
}

pub(crate) fn scripts(chance: &mut Chance) {
    let mut text = SCRIPTS[chance.below(SCRIPTS.len())].as_bytes().to_vec();
    if chance.below(3) == 0 {
        text.push(b' ');
        text.extend_from_slice(SCRIPTS[chance.below(SCRIPTS.len())].as_bytes());
    }
    let mut argument = ARGUMENTS[chance.below(ARGUMENTS.len())].as_bytes().to_vec();
    damage(chance, &mut argument);
    if chance.below(4) > 0 {
        damage(chance, &mut text);
    }
    if let Ok(script) = Script::new(&text) {
        let argument = Bytes::from(argument);
        assert_eq!(run(&script, &argument), run(&script, &argument));
    }
}
