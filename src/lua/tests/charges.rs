//! What scripts are charged is part of the replicated state: beside an older build, a quicker machine has to end them at
//! the same place. These numbers change only with a new feature level.

use super::*;

/// Each with what it returns, and the least steps, effort and bytes with which it does.
const CHARGES: &[(&str, &str, [u64; 3])] = &[
    // Few fields become many, and keep their order.
    (
        "local t, s = {}, '' for i = 1, 12 do t['k' .. 20 - i] = i end t.k19 = nil t[-0.0] = 0 \
         for k, v in pairs(t) do s = s .. v end return s .. t[0]",
        "2345678910111200",
        [168, 0, 3_018],
    ),
    (
        "local t, long = {a = 1}, ('x'):rep(2000) local n = t[long] or 0 t[long] = 2 \
         for i = 1, 50 do n = n + t[long] + t.a + (t[long .. i] or 0) end return n",
        "150",
        [5_364, 7_917, 7_848],
    ),
    (
        "local t = {} for i = 1, 200 do t[i + 0.5] = i t[i - 2.5] = nil end return next(t)",
        "198.5",
        [1_612, 0, 1_670],
    ),
    (
        "local t, n = {}, 0 for i = 300, 1, -1 do t[i] = {i} end \
         for i, v in ipairs(t) do n = n + v[1] end return n",
        "45150",
        [3_316, 0, 75_400],
    ),
    // `ipairs` needs the room of a call.
    (
        "local function deep(n) for _ in ipairs({1}) do end local fine, m = pcall(deep, n + 1) \
         return fine and m or n end return deep(1)",
        "99",
        [2_094, 8, 1_509],
    ),
    (
        "local t, n = setmetatable({}, {__index = function(_, k) return #k end}), 0 \
         for i = 1, 300 do n = n + t.abc + math.max(i, 2, 3) + select('#', unpack(ARGV)) \
         if i % 7 < 2 and tostring(i) ~= '7' then n = n + 1 end end return n",
        "46737",
        [8_795, 0, 2_483],
    ),
];

/// The least steps, effort and bytes with which a script returns.
fn least(script: &str, limits: Limits) -> [u64; 3] {
    let within: [&dyn Fn(u64) -> Limits; 3] =
        [&|steps| Limits { steps, ..limits }, &|effort| Limits { effort, ..limits }, &|bytes| {
            Limits { bytes: bytes as usize, ..limits }
        }];
    within.map(|within| {
        let (mut low, mut enough) = (0, 1 << 20);
        while low < enough {
            let middle = u64::midpoint(low, enough);
            match run_within(within(middle), script) {
                Ok(_) => enough = middle,
                Err(_) => low = middle + 1,
            }
        }
        assert_eq!(run_within(within(enough), script), run_within(limits, script), "{script}");
        enough
    })
}

#[test]
fn scripts_are_charged_as_they_always_were() {
    for (script, result, charges) in CHARGES {
        assert_eq!(run_within(EARLIER, script).as_deref(), Ok(*result), "{script}");
        assert_eq!(least(script, EARLIER), *charges, "{script}");
    }
}

#[test]
fn so_are_those_that_follow_lua() {
    let sorts = "local t = {1, 2, 3, 4} for i = 1, 300 do table.insert(t, 2, i * 7 % 31) end \
                 table.sort(t) while table.remove(t, 1) do end t[500] = 1 return #t";
    let scripts = CHARGES.iter().map(|(script, ..)| *script).chain([sorts]);
    let limits = Limits { counts_whole_texts: true, ..LIMITS };
    assert_eq!(
        Vec::from_iter(scripts.map(|script| least(script, limits))),
        [
            [168, 108, 2_850],
            [5_364, 17_469, 7_876],
            [1_611, 3_084, 1_278],
            [3_316, 2_207, 58_768],
            [2_094, 24, 1_565],
            [8_795, 20, 2_343],
            [16_929, 10_345, 9_375]
        ]
    );
}

#[test]
fn so_are_coroutines() {
    let script = "local function deep(n) return n > 0 and deep(n - 1) + 1 or coroutine.yield(1, 2) end \
                  local all = {} for i = 1, 20 do all[i] = coroutine.wrap(deep) all[i](i) end \
                  return all[20](1), coroutine.resume(coroutine.create(deep))";
    assert_eq!(least(script, LIMITS), [1_936, 551, 77_425]);
}

#[test]
fn of_a_text_counts_what_is_looked_at() {
    let charges = |work| {
        let script = format!(
            "local s = ('x'):rep(6400) local t, same, other, packed = {{[s] = 1}}, s .. '', \
             ('x'):rep(200) .. 'y' .. s, cmsgpack.pack(s, s) for i = 1, 100 do local _ = {work} end"
        );
        let [steps, effort, _] = least(&script, LIMITS);
        [least(&script, Limits { counts_whole_texts: true, ..LIMITS })[0], steps, effort]
    };
    // Steps in earlier releases; steps and effort now.
    for (work, charged) in [
        ("s == ''", [10_937, 837, 1_351]),
        ("s == s", [10_837, 737, 1_351]),
        ("s == same", [10_837, 737, 21_351]),
        ("t[s]", [10_837, 737, 1_351]),
        ("t[same]", [10_837, 737, 22_151]),
        ("s < other", [10_837, 1_037, 1_351]),
        ("s < same", [10_837, 10_737, 1_351]),
        ("tonumber(s)", [11_037, 937, 1_352]),
        ("cmsgpack.unpack_one(packed)", [81_237, 11_137, 11_351]),
    ] {
        assert_eq!(charges(work), charged, "{work}");
    }
}
