//! What a feature level changes, entries of the one before do not.

mod scripts;

use super::{Replica, START, b, bulk, error, get, parsed, set, set_for, words};
use crate::database::stored;
use crate::kv::machine::budget::Budget;
use crate::kv::{ClusterWide, Command, EntryBuilder, Reply, SessionRef, Words};
use crate::time::UnixMillis;
use bytes::Bytes;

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
fn a_difference_costs_what_its_sets_hold() {
    for (add, store) in [("SADD", "'sdiffstore', 'to'"), ("ZADD", "'zdiffstore', 'to', #KEYS")] {
        let mut replica = Replica::new();
        let mut fill = |key: &str, members: &mut dyn Iterator<Item = usize>| {
            let score = if add == "ZADD" { "1 " } else { "" };
            let members = Vec::from_iter(members.map(|at| format!("{score}member:{at}")));
            replica.run(words(&format!("{add} {key} {}", members.join(" "))));
        };
        fill("first", &mut (0..12_000));
        fill("larger", &mut (11_000..25_000));
        let small = Vec::from_iter((0..60).map(|at| format!("small:{at}")));
        for (at, key) in small.iter().enumerate() {
            fill(key, &mut (at * 10..at * 10 + 300).chain([99_999]));
        }
        let text = format!("return redis.call({store}, unpack(KEYS))");
        let mut script = vec!["EVAL", &text, "63", "first", "missing", "larger"];
        script.extend(small.iter().map(String::as_str));
        assert!(error(&replica.run_at(9, &parsed(&script))).contains("ran for too long"));
        let before = replica.read(&words("DUMP to"));
        assert_eq!(replica.run_at(10, &parsed(&script)), Reply::Integer(11_000 - 890));
        assert!(replica.read(&words("DUMP to")) == before, "{add}");
    }
}

#[test]
fn what_has_a_limit_reads_no_further() {
    let mut replica = Replica::new();
    let members = Vec::from_iter((0..5_000).map(|at| format!("{at} member:{at}"))).join(" ");
    for line in [format!("ZADD sorted {members}"), format!("RPUSH list {members}")] {
        replica.run(words(&line));
    }
    let windows = ["0 3", "4997 9", "9998 -1", "10000 1", "-2 2", "7 0"];
    let orders = ["sorted ASC", "sorted DESC", "list ASC", "list DESC"];
    let sorts = orders.map(|key| windows.map(|it| format!("SORT {key} BY nosort LIMIT {it}")));
    for line in
        sorts.iter().flatten().map(String::as_str).chain(["ZINTERCARD 2 sorted sorted LIMIT 3"])
    {
        let [(before, many), (now, few)] = [9, 10].map(|level| {
            let gets = replica.rows.gets.get();
            (replica.run_at(level, &words(line)), replica.rows.gets.get() - gets)
        });
        assert_eq!(before, now, "{line}");
        assert!(many > 80 && few < 20, "{line}: {many} and {few} rows");
    }
}

#[test]
fn what_a_command_goes_through_counts_though_its_reply_is_short() {
    let mut replica = Replica::new();
    let numbers = Vec::from_iter((0..200).map(|at| format!("{at} {at}"))).join(" ");
    for add in ["RPUSH list", "SADD set", "ZADD sorted"] {
        replica.run_at(11, &words(&format!("{add} {numbers}")));
    }
    let mut effort = |line: &str| {
        let Replica { machine, rows, .. } = &mut replica;
        machine.budget = Budget::of_level(11);
        machine.effort.take();
        machine.run(rows, &parsed(&Vec::from_iter(line.split(' ')))).unwrap();
        machine.clear_desk(rows);
        machine.effort.take()
    };
    let of_one = effort("ZADD other 1 one");
    for line in [
        "LPOS list none",
        "SORT list LIMIT 0 1",
        "SINTERCARD 2 set set",
        "SUNIONSTORE to set",
        "SSCAN set 0 MATCH none COUNT 999",
        "ZINTERCARD 2 sorted set",
        "ZSCORE sorted none",
        "LTRIM list 0 0",
    ] {
        assert!(effort(line) > 3 * of_one, "{line}");
    }
}

#[test]
fn a_transaction_that_needs_all_keys_does_nothing_where_other_groups_have_some() {
    let flush = Command::Whole { what: ClusterWide::FlushAll, database: 0, random: 0 };
    let both = Command::Together { watched: Vec::new(), commands: vec![set("k", "v"), flush] };
    let mut replica = Replica::with_buckets(0..crate::limits::BUCKETS - 1);
    assert!(error(&replica.run_at(12, &both)).starts_with("CROSSSLOT"));
    assert_eq!(replica.read(&get("k")), Reply::Nil);
    assert!(matches!(replica.run_at(11, &both), Reply::Array(_)));
}

#[test]
fn a_popped_value_that_begins_like_a_key_of_a_database_comes_whole() {
    let (key, value) = (stored(1, &b("list")), stored(1, &b("x")));
    let command = |words: &[Bytes]| Command::Words(Words::new(words.to_vec()).unwrap());
    for (level, wanted) in [(12, value.clone()), (11, b("x"))] {
        let mut replica = Replica::new();
        replica.run(command(&[b("RPUSH"), key.clone(), value.clone()]));
        let popped = replica.run_at(level, &command(&[b("BLPOP"), key.clone(), b("0")]));
        assert_eq!(popped, Reply::Array(vec![bulk("list"), Reply::Bulk(wanted)]));
    }
}

#[test]
fn a_stream_that_is_named_twice_delivers_each_entry_once() {
    for (level, wanted) in [(12, 2), (11, 3)] {
        let mut replica = Replica::new();
        for line in ["XADD s 1 a b", "XADD s 2 a b", "XGROUP CREATE s g 0"] {
            replica.run(words(line));
        }
        let read = words("XREADGROUP GROUP g c COUNT 1 STREAMS s s s > > >");
        let Reply::Lists(shares) = replica.run_at(level, &read) else { panic!("nothing is read") };
        assert_eq!((shares.len(), shares[0] == shares[1]), (wanted, level == 11));
    }
}

#[test]
fn what_is_sorted_or_stored_is_bounded_however_it_is_made() {
    let mut replica = Replica::new();
    replica.run(words(&format!("RPUSH list {}", ["1"; 2_100].join(" "))));
    let sort = format!("SORT list {} STORE to", ["GET none"; 2_100].join(" "));
    let sort = parsed(&Vec::from_iter(sort.split(' ')));
    assert!(error(&replica.run_at(13, &sort)).contains("too large"));

    replica.machine.meta.value_bytes_max = 1 << 20;
    for number in 0..70 {
        let member = format!("{number}{}", "m".repeat(1_000_000));
        replica.run_at(13, &parsed(&["ZADD", "z", "1", &member]));
    }
    assert!(error(&replica.run_at(13, &words("ZRANGESTORE to z 0 -1"))).contains("too large"));
    assert_eq!(replica.run_at(13, &words("ZRANGESTORE to z 0 2")), Reply::Integer(3));
}

#[test]
fn large_ranges_are_removed_alike_in_portions() {
    for level in [12, 13] {
        let mut replica = Replica::new();
        let members = Vec::from_iter((0..10_000).map(|number| format!("{number} m{number}")));
        replica.run_at(level, &words(&format!("ZADD z {}", members.join(" "))));
        let mut run = |line| replica.run_at(level, &words(line));
        assert_eq!(run("ZREMRANGEBYSCORE z 1 9000"), Reply::Integer(9_000));
        assert_eq!(run("ZRANGE z 0 1"), Reply::Array(vec![bulk("m0"), bulk("m9001")]));
        assert_eq!(run("ZREMRANGEBYRANK z 0 -1"), Reply::Integer(1_000));
        assert_eq!(run("ZCARD z"), Reply::Integer(0));
        replica.tick(1);
        replica.check_parts();
    }
}

#[test]
fn scripts_and_pops_answer_no_more_than_there_is_room_for() {
    let mut replica = Replica::new();
    replica.machine.meta.value_bytes_max = 1 << 20;
    let large = "v".repeat(60_000);
    let keys = Vec::from_iter((0..1_200).map(|number| format!("k{number}")));
    keys.iter().for_each(|key| drop(replica.run_at(13, &set(key, &large))));
    let script = "local keys = {} for n = 0, 1199 do keys[n + 1] = 'k' .. n end \
                  return redis.pcall('mget', unpack(keys)).err";
    let reply = replica.run_at(13, &parsed(&["EVAL", script, "0"]));
    assert_eq!(reply, bulk("ERR reply too large, ask for less at a time"));

    let script = "local text = string.rep('x', 1e6) for n = 1, 99 do \
                  if type(redis.pcall('publish', 'c', text)) == 'table' then return n end end";
    let Reply::Published(news, _) = replica.run_at(13, &parsed(&["EVAL", script, "0"])) else {
        panic!("nothing was published");
    };
    assert_eq!(news.len(), 68);

    let element = "e".repeat(1_000_000);
    (0..280).for_each(|_| drop(replica.run_at(13, &parsed(&["RPUSH", "list", &element]))));
    let commands = vec![words("LPOP list"); 280];
    replica.run_at(13, &Command::Together { watched: Vec::new(), commands });
    assert_eq!(replica.run_at(13, &words("LLEN list")), Reply::Integer(7));
}

#[test]
fn an_entry_removes_as_many_keys_that_are_due_as_it_sets_deadlines() {
    let left = [15, 16].map(|level| {
        let mut replica = Replica::new();
        let apply = |replica: &mut Replica, round: u64, keys: u64| {
            let mut entry = EntryBuilder::new(UnixMillis(START + round)).of_level(level);
            (0..keys).for_each(|key| entry.push(&set_for(&format!("{round}:{key}"), "v", 1), None));
            if keys == 0 {
                entry.push_tick();
            }
            replica.apply(&entry.finish());
            replica.machine.stats().keys
        };
        let mut left = Vec::from_iter((0..3).map(|round| apply(&mut replica, round, 1_000)));
        left.push(apply(&mut replica, 3, 0));
        left
    });
    assert_eq!(left, [[1_000, 1_936, 2_872, 2_808], [1_000, 1_000, 1_000, 680]]);
}

#[test]
fn pending_entries_of_one_consumer_do_not_cost_the_names_of_all() {
    let mut replica = Replica::new();
    replica.run(words("XGROUP CREATE s g 0 MKSTREAM"));
    (0..1_000)
        .for_each(|name| drop(replica.run(words(&format!("XGROUP CREATECONSUMER s g {name}")))));
    replica.run(words("XADD s 1 f v"));
    replica.run(words("XREADGROUP GROUP g 7 STREAMS s >"));
    for line in ["XPENDING s g - + 10 7", "XPENDING s g IDLE 1000 - + 10"] {
        let [(before, all), (now, few)] = [15, 16].map(|level| {
            replica.rows.gets.set(0);
            (replica.run_at(level, &words(line)), replica.rows.gets.get())
        });
        assert!(before == now && 2 * few < all, "{line}: {few} rows, {all} before");
    }
}

#[test]
fn scores_are_added_from_the_smallest_set_on() {
    let sums = [16, 17].map(|level| {
        let mut replica = Replica::new();
        for line in
            ["ZADD a 0.1 m 0 x 0 y", "ZADD b 0.2 m 0 x", "ZADD c 0.3 m", "ZINTERSTORE d 3 a b c"]
        {
            replica.run_at(level, &words(line));
        }
        replica.read(&words("ZCOUNT d 0.6 0.6"))
    });
    assert_eq!(sums, [Reply::Integer(0), Reply::Integer(1)]);
}

#[test]
fn a_loose_trim_leaves_few_large_entries() {
    for (level, bytes, left) in [(18, 1_000, 99), (19, 1_000, 11), (19, 10, 99)] {
        let (mut replica, value) = (Replica::new(), "v".repeat(bytes));
        for id in 1..100 {
            replica.run_at(level, &words(&format!("XADD s MAXLEN ~ 10 {id}-1 f {value}")));
        }
        assert_eq!(replica.read(&words("XLEN s")), Reply::Integer(left));
    }
}

#[test]
fn a_group_does_not_lag_by_what_was_trimmed_before_it() {
    let lag = parsed(&["EVAL", "return redis.call('xinfo','groups','s')[1][12]", "0"]);
    for (level, lags) in [(18, [4, 1]), (19, [3, 0])] {
        let mut replica = Replica::new();
        (1..=10).for_each(|id| _ = replica.run(words(&format!("XADD s {id}-1 f v"))));
        replica.run(words("XGROUP CREATE s g 0"));
        replica.run(words("XREADGROUP GROUP g c COUNT 6 STREAMS s >"));
        let found = ["XTRIM s MAXLEN 3", "XREADGROUP GROUP g c STREAMS s >"].map(|line| {
            replica.run_at(level, &words(line));
            replica.run_at(level, &lag)
        });
        assert_eq!(found, lags.map(Reply::Integer));
    }
}

#[test]
fn corners_of_sorted_sets_are_as_in_redis() {
    let mut replica = Replica::new();
    replica.run(words("ZADD a 5 m"));
    replica.run(words("ZADD b inf m 1 x"));
    let mut both = |line| [21, 22].map(|level| replica.run_at(level, &words(line)));
    assert!(matches!(both("ZADD b NX INCR -inf m"), [Reply::Error(_), Reply::Nil]));
    let scores =
        |scores: [f64; 2]| scores.map(|it| Reply::Pairs(vec![(bulk("m"), Reply::Double(it))]));
    assert_eq!(both("ZINTER 2 a b WEIGHTS 1 0 WITHSCORES"), scores([5.0, 0.0]));
    assert_eq!(both("ZINTER 2 a b WEIGHTS 1 0 AGGREGATE MIN WITHSCORES"), scores([0.0, 5.0]));
}

#[test]
fn the_last_id_that_there_can_be_is_delivered_once() {
    let mut replica = Replica::new();
    replica.run_at(22, &words(&format!("XADD s {0}-{0} f v", u64::MAX)));
    replica.run_at(22, &words("XGROUP CREATE s g 0"));
    let read = words("XREADGROUP GROUP g c STREAMS s >");
    let finds = [22, 22, 21].map(|level| replica.run_at(level, &read) != Reply::NilArray);
    assert_eq!(finds, [true, false, true]);
}

#[test]
fn a_request_that_came_at_the_end_of_its_life_is_known_when_it_comes_with_a_new_one() {
    let sums = [21, 22].map(|level| {
        let mut replica = Replica::new();
        let mut send = |time, life| {
            let expires = UnixMillis(time + life);
            let session = SessionRef { client: 1, sequence: 1, lowest_unanswered: 1, expires };
            let mut entry = EntryBuilder::new(UnixMillis(time)).of_level(level);
            entry.push(&parsed(&["INCR", "k"]), Some(session));
            replica.apply(&entry.finish()).pop().unwrap()
        };
        send(START, 1_000);
        send(START + 10_000, 50_000)
    });
    assert_eq!(sums, [2, 1].map(Reply::Integer));
}

#[test]
fn a_small_set_comes_in_one_step_of_a_scan() {
    let mut replica = Replica::new();
    replica.run(words("SADD s a b c d e f g h i j k l"));
    let script = parsed(&["EVAL", "return #redis.call('sscan','s',0)[2]", "0"]);
    assert_eq!([21, 22].map(|level| replica.run_at(level, &script)), [10, 12].map(Reply::Integer));
}

#[test]
fn an_empty_bound_is_zero() {
    let mut replica = Replica::new();
    replica.run(words("ZADD z -1 a 0 b 1 c"));
    for (bound, count) in [("", 2), ("(", 1), (" 1", 1), ("( -1", 2)] {
        let script = parsed(&["EVAL", "return redis.call('zcount','z',ARGV[1],9)", "0", bound]);
        for command in [script, parsed(&["ZRANGESTORE", "to", "z", bound, "9", "BYSCORE"])] {
            assert!(error(&replica.run_at(22, &command)).contains("min or max is not a float"));
            assert_eq!(replica.run_at(23, &command), Reply::Integer(count), "{bound:?}");
        }
    }
    for bound in [" ", "1 ", "(("] {
        let script = parsed(&["EVAL", "return redis.call('zcount','z',ARGV[1],9)", "0", bound]);
        assert!(error(&replica.run_at(23, &script)).contains("not a float"), "{bound:?}");
    }
}

#[test]
fn a_small_sorted_set_comes_in_one_step_of_a_scan() {
    let mut replica = Replica::new();
    (0..128).for_each(|at| _ = replica.run(words(&format!("ZADD z {at} {at:064}"))));
    let text = "local all = redis.call('zscan','z',0)[2] return {#all, all[#all] == '127'}";
    let [before, now] = [22, 23].map(|level| replica.run_at(level, &parsed(&["EVAL", text, "0"])));
    assert_eq!(before, Reply::Array(vec![Reply::Integer(20), Reply::Nil]));
    assert_eq!(now, Reply::Array(vec![Reply::Integer(256), Reply::Integer(1)]));
}

#[test]
fn entries_that_are_left_to_others_are_not_read() {
    let [(before, many), (now, few)] = [22, 23].map(|level| {
        let mut replica = Replica::new();
        let mut run = |line: &str| replica.run_at(level, &words(line));
        (1..=100).for_each(|at| _ = run(&format!("XADD s {at}-0 f {}", "v".repeat(2_000))));
        run("XGROUP CREATE s g 0");
        run("XREADGROUP GROUP g one STREAMS s >");
        run("XDEL s 5-0");
        run("XTRIM s MINID 3");
        let gets = replica.rows.gets.get();
        let reply = replica.run_at(level, &words("XAUTOCLAIM s g two 1000 0"));
        (reply, replica.rows.gets.get() - gets)
    });
    let gone = Reply::Array(["1-0", "2-0", "5-0"].map(bulk).into());
    assert_eq!(now, Reply::Array(vec![bulk("0-0"), Reply::Array(Vec::new()), gone]));
    assert!(before == now && many > few + 90, "{many}, {few}");
}

#[test]
fn a_score_of_nanoseconds_has_all_its_digits() {
    let mut replica = Replica::new();
    replica.run(words("ZADD z 1700000000000000000 m"));
    for text in ["return redis.call('zscore','z','m')", "return redis.call('zscan','z',0)[2][2]"] {
        let scores = [22, 23].map(|level| replica.run_at(level, &parsed(&["EVAL", text, "0"])));
        assert_eq!(scores, ["1.7e+18", "1700000000000000000"].map(bulk));
    }
}
