//! The limits of coroutines. What they answer is compared with Redis, by `tests/e2e/redis_scripts.txt`.

use super::*;

const LONG: &str = "error: it ran for too long";
const LARGE: &str = "error: it took too much memory";

#[test]
fn none_catches_the_end_of_a_script() {
    check(&[
        ("return coroutine.resume(coroutine.create(function() while true do end end))", LONG),
        ("return pcall(coroutine.wrap(function() return ('x'):rep(1e9) end))", LARGE),
        ("for _ in coroutine.wrap(function() while 1 do coroutine.yield(1) end end) do end", LONG),
    ]);
}

#[test]
fn they_nest_as_deep_as_other_calls_of_ours() {
    let script = "local function f(n) local fine, m = coroutine.resume(coroutine.create(f), n + 1) \
                  return fine and m or n .. ' ' .. m end return f(1)";
    check(&[(script, "100 C stack overflow")]);
}

#[test]
fn calls_that_wait_count_as_held() {
    let deep = "local function deep(n, f) if n > 0 then deep(n - 1, f) else f() end end";
    let suspended =
        "local t = {} for i = 1, 20 do t[i] = coroutine.wrap(deep) t[i](1e4, coroutine.yield) end";
    let resuming = "local n = 0 local function more() n = n + 1 \
                    if n <= 20 then coroutine.wrap(deep)(1e4, more) end end more()";
    let dropped = "for i = 1, 20 do coroutine.wrap(deep)(1e4, coroutine.yield) end return 'gone'";
    for (script, result) in [(suspended, LARGE), (resuming, LARGE), (dropped, "gone")] {
        check(&[(&format!("{deep} {script}"), result)]);
    }
}

#[test]
fn long_chains_fall_apart() {
    for holder in ["function(before) coroutine.yield() end", "function(...) coroutine.yield() end"]
    {
        let script = format!(
            "local f, last = {holder} for i = 1, 15000 do local co = coroutine.create(f) \
             coroutine.resume(co, last) last = co end last = nil return 'fell'"
        );
        let small = std::thread::Builder::new().stack_size(256 * 1024);
        let done = small.spawn(move || run(&script)).unwrap().join().unwrap();
        assert_eq!(done.as_deref(), Ok("fell"));
    }
}

#[test]
fn one_that_holds_itself_goes_with_its_script() {
    let text = "coroutine.wrap(function() local own = coroutine.running() coroutine.yield() end)() \
                return 'x'";
    let run = Run { name: "test", lists: &[], seed: 7, limits: LIMITS };
    let script = Script::new(text.as_bytes()).unwrap();
    script.run(&mut Alone, &run, |result| assert!(result.is_ok()));
    assert_eq!(Arc::strong_count(&script.0.functions[0]), 1, "no call has its code any more");
}
