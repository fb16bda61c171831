//! A reply that is told at any size is the one that is given at once.

use super::{Dice, Replica, b, words};
use crate::kv::flow::{Hearer, Shape, Told};
use crate::kv::spec::{COMMANDS, flag};
use crate::kv::{Command, Reply, Words};
use crate::shard::LEVEL_NEWEST;
use crate::time::UnixMillis;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

/// Hears all parts, or goes after so many steps.
struct Ear {
    parts: RefCell<Vec<Reply>>,
    steps: Cell<u64>,
}

impl Ear {
    fn for_steps(steps: u64) -> Self {
        Self { parts: RefCell::default(), steps: Cell::new(steps) }
    }
}

impl Hearer for Ear {
    /// What is sorted here takes several passes.
    fn room(&self) -> usize {
        30_000
    }

    fn waits(&self) -> bool {
        self.steps.replace(self.steps.get().saturating_sub(1)) > 0
    }

    fn hears(&self, part: Reply) -> bool {
        self.parts.borrow_mut().push(part);
        self.waits()
    }
}

/// The reply of which these are the parts.
fn joined(parts: &mut dyn Iterator<Item = Reply>) -> Reply {
    let head = match parts.next().expect("as many as were announced") {
        Reply::Begins(head) => head,
        whole => return whole,
    };
    let mut next = || joined(parts);
    let mut pairs = || (0..head.elements / 2).map(|_| (next(), next())).collect();
    match head.shape {
        Shape::Map => Reply::Map(pairs()),
        Shape::Pairs => Reply::Pairs(pairs()),
        Shape::Lists => Reply::Lists(pairs()),
        Shape::Array => Reply::Array((0..head.elements).map(|_| next()).collect()),
        Shape::Set => Reply::Set((0..head.elements).map(|_| next()).collect()),
        Shape::Text => {
            let mut text = Vec::new();
            while text.len() < head.elements as usize {
                let Reply::Bulk(part) = next() else { panic!("a string has strings") };
                text.extend(part);
            }
            Reply::Bulk(text.into())
        }
    }
}

fn words_of(line: &str) -> Words {
    let Command::Words(mut words) = words(line) else { panic!("it is one of those") };
    words.draw(7);
    words
}

impl Replica {
    /// The reply as it is told at length.
    pub(super) fn told(&self, line: &str) -> Reply {
        let (ear, read) = (Ear::for_steps(u64::MAX), words_of(line).as_read().expect("a read"));
        match self.machine.flow(&self.rows, &read, UnixMillis(self.time), &ear) {
            Told::Short(reply) => reply,
            Told::BrokenOff => panic!("{line} broke off"),
            Told::All => {
                let mut parts = ear.parts.take().into_iter();
                let reply = joined(&mut parts);
                assert_eq!(parts.next(), None, "{line}");
                reply
            }
        }
    }
}

/// Collections of several nodes each, with elements that are equal or have equal scores.
fn filled() -> Replica {
    let (mut replica, mut dice) = (Replica::new(), Dice::new(3));
    for at in 1..=700 {
        let [one, other, small] = [900, 900, 9].map(|bound| dice.below(bound));
        for line in [
            format!("RPUSH list {one} {small}"),
            format!("SADD set {one} {other}"),
            format!("SADD fewer {}", at % 300),
            format!("HSET hash {one} {}", "v".repeat(200)),
            format!("HSET about:{one} weight {small}"),
            format!("ZADD sorted {small}.1 {other}"),
            format!("GEOADD places 13.{small} 52.{} {one}", other % 7),
            format!("XADD stream {at}-1 field {one}"),
        ] {
            assert!(!matches!(replica.run_at(11, &words(&line)), Reply::Error(_)), "{line}");
        }
    }
    for line in [
        "ZADD few 0.7 1 inf 2 -inf 3 0 none",
        "XADD other 1-1 a b",
        "SADD fewest 1 2 3 4 5 none",
        "XGROUP CREATE stream one 0",
        "XGROUP CREATE stream idle 0",
        "XGROUP CREATE stream two 0",
        "XREADGROUP GROUP one ann COUNT 300 STREAMS stream >",
        "XGROUP CREATECONSUMER stream one ben",
        "XREADGROUP GROUP one cay COUNT 200 STREAMS stream >",
        "XREADGROUP GROUP two ann COUNT 5 STREAMS stream >",
        "PFADD counted a b c",
        "SETBIT bits 77 1",
    ] {
        assert!(!matches!(replica.run_at(11, &words(line)), Reply::Error(_)), "{line}");
    }
    let fields = String::from_iter((0..400).map(|at| format!(" {at:040} {at}")));
    replica.run_at(LEVEL_NEWEST, &words(&format!("HSET small{fields}")));
    replica
}

const READS: &str = "
    LRANGE list 3 -2; LRANGE list 9 1; LINDEX list 5; LLEN list; LPOS list 3; LPOS list 3 RANK -2 COUNT 0
    LPOS list 3 RANK 3 COUNT 9 MAXLEN 900; LPOS list none COUNT 0
    HGETALL hash; HKEYS hash; HVALS hash; HMGET hash 1 2 3 none; HGET hash 1; HLEN hash; HEXISTS hash 1
    HSTRLEN hash 1; HSCAN hash 0 COUNT 300; HSCAN hash 0 MATCH 1* COUNT 9999 NOVALUES; HGETALL list
    HGETALL small; HSCAN small 0; DUMP small; SMEMBERS fewer; SSCAN fewer 0 MATCH 1*
    HRANDFIELD hash; HRANDFIELD hash 0; HRANDFIELD hash 50; HRANDFIELD hash -2000 WITHVALUES
    HTTL hash FIELDS 1 1; HPTTL hash FIELDS 1 1; HEXPIRETIME hash FIELDS 1 1; HPEXPIRETIME hash FIELDS 1 1
    SMEMBERS set; SCARD set; SISMEMBER set 1; SMISMEMBER set 1 2; SSCAN set 0 COUNT 9999; SSCAN none 0
    SRANDMEMBER set; SRANDMEMBER set 9999; SRANDMEMBER set -3; SRANDMEMBER none -3
    SUNION set none; SINTER set set; SINTER set fewer set; SINTER set fewest; SDIFF set none; SINTERCARD 2 set set
    ZRANGE sorted 0 -1 WITHSCORES; ZREVRANGE sorted 0 9; ZRANGEBYSCORE sorted 2 5; ZREVRANGEBYSCORE sorted 5 2
    ZRANGEBYLEX few - +; ZREVRANGEBYLEX few + -; ZCARD few; ZCOUNT sorted 1 3; ZLEXCOUNT few - +; ZSCORE few 1
    ZMSCORE few 1 2; ZRANK few 1; ZREVRANK few 1; ZSCAN sorted 0 COUNT 400; ZSCAN few 0
    ZRANDMEMBER sorted; ZRANDMEMBER sorted 40 WITHSCORES; ZRANDMEMBER sorted -40
    ZUNION 4 sorted few none set WEIGHTS 0.1 0 3 -7 WITHSCORES; ZUNION 2 set sorted AGGREGATE MAX; ZUNION 1 none
    ZINTER 3 sorted places set WEIGHTS 0.1 1e-9 0.7 WITHSCORES; ZINTER 3 set few set AGGREGATE MIN WITHSCORES
    ZDIFF 3 sorted few set WITHSCORES; ZDIFF 2 few set WITHSCORES; ZDIFF 2 none set; ZDIFF 2 set set
    ZINTERCARD 2 set sorted; ZINTERCARD 2 set sorted LIMIT 5; ZINTERCARD 2 set none; ZUNION 2 set list
    SORT_RO list; SORT list DESC LIMIT 400 700; SORT list ALPHA DESC; SORT set BY none; SORT list LIMIT 0 0
    SORT list BY about:*->weight GET # GET about:*->weight; SORT set BY about:*->weight ALPHA DESC
    SORT list BY none DESC LIMIT 3 -1 GET about:*->weight; SORT sorted BY none; SORT few LIMIT 0 0; SORT none
    ZINTER 10 few sorted set set set set set set set set WITHSCORES; SDIFF set set; SDIFF set fewer fewer
    SORT hash; SORT list LIMIT 1390 20 GET about:*->weight; SORT list LIMIT 1390 20
    GEOSEARCH places FROMLONLAT 13 52 BYRADIUS 500 km; GEOSEARCH places FROMLONLAT 13 52 BYBOX 90 90 km DESC
    GEORADIUS places 13 52 500 km COUNT 400 WITHDIST WITHCOORD; GEORADIUS_RO places 13 52 500 km COUNT 9 ANY ASC
    GEORADIUS places 13 52 500 km COUNT 9 ANY; GEORADIUS places 0 0 1 m ASC; GEORADIUSBYMEMBER few 1 1 m
    GEORADIUSBYMEMBER_RO places none 1 m; GEOPOS places 1 2; GEOHASH places 1; GEODIST places 1 2
    XRANGE stream - +; XREVRANGE stream + - COUNT 9; XLEN stream; XREAD STREAMS stream other $ $
    XREAD STREAMS stream none other stream 5 0 0 690; XPENDING stream one; XPENDING stream one - + 400
    XPENDING stream one - + 9999 cay; XINFO STREAM stream; XINFO STREAM stream FULL
    XINFO STREAM stream FULL COUNT 0; XINFO GROUPS stream; XINFO CONSUMERS stream one
    DUMP hash; DUMP stream; DUMP bits; DUMP none
    GETBIT bits 77; BITCOUNT bits; BITPOS bits 1; BITFIELD_RO bits GET u8 72; PFCOUNT counted; LCS bits bits";

fn reads() -> impl Iterator<Item = &'static str> {
    READS.split([';', '\n']).map(str::trim).filter(|line| !line.is_empty())
}

#[test]
fn every_read_is_told_as_it_is_answered() {
    let (mut replica, mut tried) = (filled(), BTreeSet::new());
    for line in reads() {
        let (read, told) = (Command::Words(words_of(line)), replica.told(line));
        assert!(replica.run_at(LEVEL_NEWEST, &read) == told, "{line}");
        // Cursors have had other forms, and integers another order.
        for level in [10, 11].into_iter().filter(|_| !line.contains("SCAN ")) {
            match (&replica.run_at(level, &read), &told) {
                (Reply::Set(then), Reply::Set(now)) => {
                    let is_alike =
                        then.len() == now.len() && now.iter().all(|it| then.contains(it));
                    assert!(is_alike, "{line} at level {level}");
                }
                (then, now) => assert!(then == now, "{line} at level {level}"),
            }
        }
        tried.insert(words_of(line).spec().name);
    }
    let all = COMMANDS.iter().flat_map(|spec| spec.subcommands.iter().chain([spec]));
    for spec in all.filter(|spec| spec.run.is_some() && !spec.is(flag::WRITE)) {
        assert!(tried.contains(spec.name) || spec.name == "help", "{} is not tried", spec.name);
    }
}

#[test]
fn a_list_whose_length_is_known_is_not_read_to_be_counted() {
    let replica = filled();
    let lines = "LRANGE list 3 -2; HGETALL hash; HKEYS hash; HMGET hash 1 2 3; SMEMBERS set; \
                 ZRANGE sorted 0 -1 WITHSCORES; SRANDMEMBER set 40; ZRANDMEMBER sorted 9999";
    for line in lines.split("; ") {
        replica.rows.gets.set(0);
        let read = Command::Words(words_of(line));
        let _ = replica.machine.read(&replica.rows, &read, UnixMillis(replica.time));
        let at_once = replica.rows.gets.take();
        replica.told(line);
        assert_eq!(replica.rows.gets.get(), at_once + 1, "{line}: only its key is read twice");
    }
}

#[test]
fn fields_that_are_hidden_and_not_yet_swept_are_not_counted() {
    let mut replica = Replica::new();
    for first in (0..9_000).step_by(500) {
        let fields = Vec::from_iter((first..first + 500).map(|at| at.to_string()));
        replica.run(words(&format!("HSET hash kept v {} v", fields.join(" v "))));
        replica.run(words(&format!("HPEXPIRE hash 1000 FIELDS 500 {}", fields.join(" "))));
    }
    // One sweep does not get through them.
    replica.tick(2_000);
    assert!((1..9_000).contains(&replica.machine.take_notices().expired_fields));
    let [field, value] = ["kept", "v"].map(Reply::text);
    assert_eq!(replica.told("HGETALL hash"), Reply::Map(vec![(field.clone(), value)]));
    for line in ["HKEYS hash", "HRANDFIELD hash 9"] {
        assert_eq!(replica.told(line), Reply::Array(vec![field.clone()]));
    }
}

#[test]
fn what_nobody_waits_for_ends_and_is_not_taken_for_whole() {
    let replica = filled();
    let endless = ["SRANDMEMBER set -4000000000000", "HRANDFIELD hash -4000000000000 WITHVALUES"];
    for line in reads().chain(endless) {
        let read = words_of(line).as_read().expect("a read");
        for steps in [0, 3, 500, 1_500] {
            let ear = Ear::for_steps(steps);
            match replica.machine.flow(&replica.rows, &read, UnixMillis(replica.time), &ear) {
                Told::All => {
                    let heard = joined(&mut ear.parts.take().into_iter());
                    assert!(heard == replica.told(line), "{line}");
                }
                _ if ear.steps.get() == 0 => {}
                told => assert_eq!(told, Told::Short(replica.told(line)), "{line}"),
            }
        }
    }
}

#[test]
fn what_stores_has_no_read() {
    for line in [
        "SORT list STORE to",
        "GEORADIUS places 1 1 1 m STOREDIST to",
        "BITFIELD bits SET u8 0 1",
        "BITFIELD bits GET u8 0 INCRBY u8 0 1",
        "LPOP list 9",
    ] {
        assert_eq!(words_of(line).as_read(), None, "{line}");
    }
}

#[test]
fn a_large_sample_is_drawn_from_everywhere_in_one_walk() {
    let mut replica = Replica::new();
    let members = Vec::from_iter((0..150_000).map(|at| b(&format!("{at:06}"))));
    let scored = members.iter().flat_map(|member| [b("0"), member.clone()]);
    let add = Words::new([b("ZADD"), b("all")].into_iter().chain(scored).collect());
    replica.run(Command::Words(add.expect("a command")));
    let gets = replica.rows.gets.get();
    let Reply::Array(drawn) = replica.run_at(11, &words("ZRANDMEMBER all 120000")) else {
        panic!("no list")
    };
    assert!(replica.rows.gets.get() - gets < 10_000);
    let drawn = BTreeSet::from_iter(drawn.into_iter().map(|member| match member {
        Reply::Bulk(member) => member,
        other => panic!("{other:?}"),
    }));
    assert_eq!(drawn.len(), 120_000);
    for tenth in members.chunks(15_000) {
        let taken = tenth.iter().filter(|member| drawn.contains(*member)).count();
        assert!(taken.abs_diff(12_000) < 300, "{taken}");
    }
}
