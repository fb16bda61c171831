//! Values go to a real Redis and come from it, one by one and as a dump file.

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::outside::{Redis, text};
use crate::redis_random::command;
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::{gate, redis_compare::sorted};

pub(crate) fn client(address: &str) -> Client {
    Client::connect(address).expect("it listens")
}

/// Sends many commands without waiting for each reply.
pub(crate) fn send(redis: &mut Client, commands: &[Vec<String>]) {
    for together in commands.chunks(200) {
        let bytes = together
            .iter()
            .flat_map(|words| request(&words.iter().map(String::as_bytes).collect::<Vec<_>>()));
        redis.send(&bytes.collect::<Vec<_>>()).expect("it takes commands");
        together.iter().for_each(|_| drop(redis.read().expect("a reply")));
    }
}

/// Keys of all types, small and large, as random commands and some long ones leave them.
pub(crate) fn fill(redis: &mut Client, seed: u64) {
    let mut chance = Chance::new(seed, 0);
    for database in ["3", "0"] {
        let selected = redis.command(&["SELECT", database]);
        assert!(selected.is_ok(), "{selected}");
        let commands: Vec<_> = (0..2_000).map(|_| command(&mut chance)).collect();
        send(redis, &commands);
    }
    for verb in ["RPUSH", "SADD", "HSET", "ZADD"] {
        let name = format!("large:{verb}");
        for part in 0..20 {
            let mut words = vec![verb.to_owned(), name.clone()];
            for n in part * 2_000..(part + 1) * 2_000 {
                if verb == "ZADD" {
                    words.push((n % 777).to_string());
                }
                words.push(format!("{n}:{}", "text".repeat(n % 20)));
                if verb == "HSET" {
                    words.push(n.to_string());
                }
            }
            redis.command(&words.iter().map(String::as_str).collect::<Vec<_>>());
        }
    }
    assert!(redis.command(&["SET", "long", &"0123456789".repeat(300_000)]).is_ok());
    redis.command(&["SETRANGE", "binary", "70", "\r\n\u{1}"]);
    redis.command(&["RPUSH", "one", &"element".repeat(200_000)]);
    redis.command(&["PEXPIRE", "one", "10000000"]);
    let entry = |n: usize| {
        let words =
            ["XADD", "large:stream", &format!("{}-{n}", n / 3), "field", &"v".repeat(n % 200)];
        words.map(str::to_owned).to_vec()
    };
    send(redis, &(0..12_000).map(entry).collect::<Vec<_>>());
    for line in [
        "XGROUP CREATE large:stream g 0",
        "XREADGROUP GROUP g one COUNT 500 STREAMS large:stream >",
        "XREADGROUP GROUP g two COUNT 700 STREAMS large:stream >",
        "XDEL large:stream 1500-4500 3000-9000",
        "XGROUP CREATE empty g $ MKSTREAM",
        "PEXPIRE large:HSET 100000000",
    ] {
        assert!(!redis.line(line).is_error(), "{line}");
    }
}

/// What XINFO tells of a consumer group.
const GROUP: &[&str] =
    &["name", "consumers", "pending", "last-delivered-id", "entries-read", "lag"];
/// The part of it that Redis 7.0 tells its replicas in each case. They may lack a consumer that has got nothing yet, and
/// may not know how many entries were read.
const GROUP_TOLD: &[&str] = &["name", "pending", "last-delivered-id"];

/// What a key has, in words that are the same wherever it is the same.
fn content(client: &mut Client, key: &[u8], group: &[&str]) -> String {
    let mut ask = |words: &[&[u8]]| client.try_command(words).expect("a reply");
    let kind = ask(&[b"TYPE", key]).to_string();
    let expires = ask(&[b"PTTL", key]).integer() > 0;
    let value = match kind.as_str() {
        "+string" => ask(&[b"GET", key]),
        "+list" => ask(&[b"LRANGE", key, b"0", b"-1"]),
        "+set" => sorted(&ask(&[b"SMEMBERS", key])),
        "+zset" => ask(&[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"]),
        "+hash" => {
            let all = ask(&[b"HGETALL", key]);
            let pairs = all.items().chunks(2).map(|pair| Reply::Array(pair.to_vec()));
            sorted(&Reply::Array(pairs.collect()))
        }
        "+stream" => Reply::Array(stream(&mut ask, key, group)),
        other => panic!("{other}"),
    };
    format!("{kind} {expires} {value}")
}

fn stream(ask: &mut dyn FnMut(&[&[u8]]) -> Reply, key: &[u8], told: &[&str]) -> Vec<Reply> {
    let mut found = vec![ask(&[b"XRANGE", key, b"-", b"+"])];
    let info = ask(&[b"XINFO", b"STREAM", key]);
    let facts = ["length", "last-generated-id", "max-deleted-entry-id", "entries-added"];
    found.extend(facts.map(|fact| info.get(fact).expect(fact).clone()));
    for group in ask(&[b"XINFO", b"GROUPS", key]).items() {
        let Some(Reply::Bulk(name)) = group.get("name") else { panic!("{group}") };
        for pending in ask(&[b"XPENDING", key, name, b"-", b"+", b"9999"]).items() {
            // All but the time since then.
            let [id, consumer, _, deliveries] = pending.items() else { panic!("{pending}") };
            found.extend([id, consumer, deliveries].map(Reply::clone));
        }
        found.extend(told.iter().map(|fact| group.get(fact).expect(fact).clone()));
    }
    found
}

fn keys(client: &mut Client) -> Vec<Vec<u8>> {
    let all = sorted(&client.command(&["KEYS", "*"]));
    let bytes = all.items().iter().map(|key| match key {
        Reply::Bulk(key) => key.clone(),
        other => panic!("{other}"),
    });
    bytes.collect()
}

pub(crate) fn assert_same(one: &mut Client, other: &mut Client) {
    assert_same_in(one, other, GROUP);
}

/// The same for what Redis told a replica.
pub(crate) fn assert_told(redis: &mut Client, replica: &mut Client) {
    assert_same_in(redis, replica, GROUP_TOLD);
}

fn assert_same_in(one: &mut Client, other: &mut Client, group: &[&str]) {
    let all = keys(one);
    assert!(all.len() > 3 && all == keys(other), "the same keys are there");
    for key in all {
        let (wanted, found) = (content(one, &key, group), content(other, &key, group));
        let at = wanted.bytes().zip(found.bytes()).take_while(|(one, other)| one == other).count();
        let around =
            |text: &str| text.chars().skip(at.saturating_sub(40)).take(120).collect::<String>();
        let name = String::from_utf8_lossy(&key);
        assert!(wanted == found, "{name}: {} became {}", around(&wanted), around(&found));
    }
}

/// Dumps all keys of one and restores them in the other.
fn carry(from: &mut Client, to: &mut Client) {
    assert!(to.command(&["FLUSHALL"]).is_ok());
    for key in keys(from) {
        let Ok(Reply::Bulk(value)) = from.try_command(&[b"DUMP", &key]) else {
            panic!("{key:?} is not dumped");
        };
        let life = from.try_command(&[b"PTTL", &key]).expect("a reply").integer().max(0);
        let life = life.to_string();
        let restored = to.try_command(&[b"RESTORE", &key, life.as_bytes(), &value]);
        let restored = restored.expect("a reply");
        assert!(restored.is_ok(), "{}: {restored}", String::from_utf8_lossy(&key));
    }
}

#[test]
fn values_go_to_redis_and_back() {
    let (Some(redis), Some(second)) = (Redis::start(), Redis::start()) else { return };
    let cluster = Cluster::start_plain(gate::half());
    let [mut redis, mut second] = [redis, second].map(|redis| (client(&redis.address), redis));
    let mut ours = client(&cluster.plain(1));
    fill(&mut redis.0, 1);
    carry(&mut redis.0, &mut ours);
    assert_same(&mut redis.0, &mut ours);
    carry(&mut ours, &mut second.0);
    assert_same(&mut redis.0, &mut second.0);
}

#[test]
fn a_dump_may_be_larger_than_a_value() {
    let cluster = Cluster::start_plain(gate::half());
    let mut ours = client(&cluster.plain(1));
    let element = "e".repeat(5 << 20);
    assert_eq!(ours.command(&["RPUSH", "list", &element, &element]).text(), "2");
    let Reply::Bulk(dump) = ours.line("DUMP list") else { panic!("no dump") };
    assert!(dump.len() > 8 << 20);
    assert!(ours.try_command(&[b"restore", b"copy", b"0", &dump]).expect("a reply").is_ok());
    assert!(ours.line("LINDEX copy 1").text() == element);
}

/// Lets a Redis write its dump file; where that is.
fn save(redis: &mut Client) -> String {
    assert!(redis.command(&["SAVE"]).is_ok());
    format!("{}/dump.rdb", redis.command(&["CONFIG", "GET", "dir"]).items()[1].text())
}

#[test]
fn a_dump_file_is_imported() {
    let Some(redis) = Redis::start() else { return };
    let mut theirs = client(&redis.address);
    fill(&mut theirs, 2);
    assert!(theirs.command(&["SET", "short", "v", "PX", "1"]).is_ok());
    let file = &save(&mut theirs);

    // Several groups: each key goes to its own.
    let cluster = Cluster::start_with(gate::half(), &[]);
    let imported = cluster.ctl(&["import", file]);
    assert!(imported.status.success(), "{}", text(&imported));
    for database in ["0", "3"] {
        let mut ours = client(&cluster.plain(2));
        for client in [&mut theirs, &mut ours] {
            assert!(client.command(&["SELECT", database]).is_ok());
        }
        assert_same(&mut theirs, &mut ours);
    }

    // Again: what is there stays, unless it is to be replaced.
    let mut ours = client(&cluster.plain(3));
    assert!(ours.command(&["SET", "large:HSET", "mine"]).is_ok());
    assert!(ours.command(&["SET", "long", "mine"]).is_ok());
    let again = cluster.ctl(&["import", file]);
    assert_eq!(again.status.code(), Some(1), "{}", text(&again));
    assert!(text(&again).contains("0 keys imported"), "{}", text(&again));
    assert_eq!(ours.command(&["GET", "large:HSET"]).text(), "mine");
    let replaced = cluster.ctl(&["import", "--replace", file]);
    assert!(replaced.status.success(), "{}", text(&replaced));
    assert!(theirs.command(&["SELECT", "0"]).is_ok());
    assert_same(&mut theirs, &mut ours);
}

#[test]
fn large_values_are_imported_whatever_their_shape_and_name() {
    let Some(redis) = Redis::start() else { return };
    let (mut theirs, name) = (client(&redis.address), "k".repeat(32 * 1024));
    theirs.command(&["RPUSH", &name, &"e".repeat(1_100_000)]);
    // A stream that is large by its consumers alone.
    theirs.line("XGROUP CREATE drained g 0 MKSTREAM");
    // A count of deliveries beyond what RETRYCOUNT takes.
    for line in [
        "XADD drained 5-1 field value",
        "XGROUP CREATE drained tireless 0",
        "XCLAIM drained tireless one 0 5-1 FORCE RETRYCOUNT 9223372036854775807",
        "XCLAIM drained tireless one 0 5-1",
        "XSETID drained 7-1",
    ] {
        assert!(!theirs.line(line).is_error(), "{line}");
    }
    for number in 0..120 {
        let consumer = format!("{number}{}", "c".repeat(10_000));
        theirs.command(&["XGROUP", "CREATECONSUMER", "drained", "g", &consumer]);
    }
    // Each of its claims repeats a long name: together they fit in no entry.
    let owner = "o".repeat(100_000);
    (0..700).for_each(|_| drop(theirs.line("XADD owned * field value")));
    theirs.line("XGROUP CREATE owned g 0");
    theirs.command(&["XREADGROUP", "GROUP", "g", &owner, "STREAMS", "owned", ">"]);
    theirs.command(&["XADD", "owned", "*", "field", &"v".repeat(1_100_000)]);
    let cluster = Cluster::start_plain(gate::half());
    let import = || cluster.ctl(&["import", "--once", &format!("redis://{}", redis.address)]);
    let imported = import();
    assert!(imported.status.success(), "{}", text(&imported));
    let mut ours = cluster.client(1);
    assert_eq!(ours.line("XPENDING owned g").items()[0].text(), "700");
    assert_eq!(ours.command(&["LLEN", &name]).text(), "1");
    assert_eq!(ours.line("XINFO CONSUMERS drained g").items().len(), 120);
    assert_eq!(ours.line("XPENDING drained tireless - + 9").items().len(), 1);
    assert!(ours.line("XADD drained 7-1 field value").is_error());
    assert_eq!(ours.line("DBSIZE").text(), "3");

    theirs.line("FLUSHALL");
    theirs.command(&["RPUSH", &format!("{name}k"), &"e".repeat(1_100_000)]);
    assert!(text(&import()).contains("key is larger than"));
    assert_eq!(ours.line("DBSIZE").text(), "3", "none of its pieces stay");
}

#[test]
fn a_large_key_comes_whole_or_not_at_all_whatever_others_do() {
    const ELEMENTS: usize = 200_000;
    let Some(redis) = Redis::start() else { return };
    let mut theirs = client(&redis.address);
    let push = format!("RPUSH list {}", ["element"; 1_000].join(" "));
    (0..ELEMENTS / 1_000).for_each(|_| drop(theirs.line(&push)));
    let file = save(&mut theirs);
    let cluster = Cluster::start_plain(gate::half());
    let (mut ours, import) = (cluster.client(1), || cluster.ctl(&["import", &file]));
    let elements = |ours: &mut Client| ours.line("LLEN list").text().parse::<usize>().unwrap();

    let flushed = std::thread::scope(|scope| {
        let running = scope.spawn(import);
        while !running.is_finished() && ours.line("DBSIZE").text() == "0" {}
        for half in ours.line("KEYS eraft:import:*").items() {
            ours.command(&["DEL", &half.text()]);
        }
        running.join().unwrap()
    });
    let is_whole = flushed.status.success();
    assert!(is_whole || text(&flushed).contains("removed its pieces"), "{}", text(&flushed));
    assert_eq!(elements(&mut ours), if is_whole { ELEMENTS } else { 0 });
    assert_eq!(ours.line("DBSIZE").text(), u8::from(is_whole).to_string());

    ours.line("FLUSHALL");
    std::thread::scope(|scope| {
        let running = scope.spawn(import);
        while !running.is_finished() && ours.line("DBSIZE").text() == "0" {}
        import();
    });
    assert_eq!((elements(&mut ours), &*ours.line("DBSIZE").text()), (ELEMENTS, "1"));
}

#[test]
fn what_is_no_dump_file_is_told_so() {
    let cluster = Cluster::shared();
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("file");
    for (content, wanted) in [
        (&b"*3\r\n$3\r\nSET"[..], "append-only"),
        (b"\x1f\x8b\x08\0\0\0\0\0\0\x03\0", "gzip"),
        (b"", "no dump file"),
        (b"REDIS0019\x40", "do not write"),
        (b"REDIS0009\0\x01a\x01b", "damage"),
        (b"REDIS0009\0\x01a\x01b\xff12345678", "nothing was imported"),
        (b"REDIS0009\xfa\x0caof-preamble\xc0\x01\xff\0\0\0\0\0\0\0\0*1", "append-only"),
        // A library without functions.
        (b"REDIS0011\xf5\x0f#!lua name=fun\n\xff\0\0\0\0\0\0\0\0", "No functions"),
    ] {
        std::fs::write(&file, content).expect("written");
        let tried = cluster.ctl(&["import", file.to_str().expect("a plain name")]);
        assert_eq!(tried.status.code(), Some(2), "{}", text(&tried));
        assert!(text(&tried).contains(wanted), "{}", text(&tried));
    }
}
