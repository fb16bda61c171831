//! Commands that read formats of their own, damaged: HyperLogLogs, libraries and their dumps, bit
//! fields, coordinates. Each is answered, and the machine goes on.

use crate::memory::Memory;
use crate::mutate::{Chance, damage};
use bytes::Bytes;
use eraft::codec::{decode, encode};
use eraft::ids::Bucket;
use eraft::kv::parse::{Parsed, parse, resolve};
use eraft::kv::{Command, EntryBuilder, Reply};
use eraft::limits::BUCKETS;
use eraft::rdb::sealed;
use eraft::shard::{LEVEL_NEWEST, bucket_of};
use eraft::time::UnixMillis;

/// Words are parted by commas. What a command has answered last stands in place of `?`.
const LINES: [&str; 19] = [
    "PFADD,{k}p,a,b,c,d,e,f",
    "GET,{k}p",
    "SET,{k}p,?",
    "PFADD,{k}p,g,h,i",
    "PFMERGE,{k}q,{k}p",
    "PFCOUNT,{k}p,{k}q",
    "BITFIELD,{k}b,SET,i64,#9,-9223372036854775808,OVERFLOW,SAT,INCRBY,u63,599999,77",
    "BITPOS,{k}b,1,-9223372036854775808,99,BIT",
    "GEOADD,{k}g,180,85.05112878,a,-1e-9,0,b",
    "GEOSEARCH,{k}g,FROMMEMBER,a,BYBOX,inf,1e300,km,COUNT,1,WITHCOORD",
    "HSET,{k}h,a,1,b,2",
    "HPEXPIRE,{k}h,3,FIELDS,1,a",
    "DUMP,{k}h",
    "RESTORE,{k}i,0,?",
    "FUNCTION,LOAD,#!lua name=l\nredis.register_function{function_name='f'; flags={'no-writes'}; callback=function(k) return type(k) end}",
    "FUNCTION,DUMP",
    "FUNCTION,RESTORE,?,REPLACE",
    "FCALL,f,0",
    "HGETALL,{k}i",
];

/// The command of a line, after `change` has seen each word.
fn command(line: &str, last: &[u8], mut change: impl FnMut(&mut Vec<u8>)) -> Option<Command> {
    let word = |word: &str| {
        let mut bytes = if word == "?" { last } else { word.as_bytes() }.to_vec();
        // A wrong checksum would hide all other damage.
        let is_sealed = word == "?" && line.contains("RESTORE");
        bytes.truncate(bytes.len().saturating_sub(if is_sealed { 10 } else { 0 }));
        change(&mut bytes);
        Bytes::from(if is_sealed { sealed(bytes, 12) } else { bytes })
    };
    let words: Vec<_> = line.split(',').map(word).collect();
    match parse(resolve(&words).ok()?, &words).ok()? {
        Parsed::Data(command) => Some(command),
        Parsed::Script(command) => Some(Command::Script(command)),
        _ => None,
    }
}

/// Commands are let into a transaction, an entry and a frame by what they say of their size.
pub(crate) fn assert_estimate(command: &Command) {
    assert!(encode(command).len() <= 32 + command.bytes(), "{command:?}");
}

pub(crate) fn commands(chance: &mut Chance) {
    let (mut rows, mut last, mut is_whole) = (Memory::default(), Bytes::new(), true);
    let mut machine = rows.machine(vec![Bucket(0), bucket_of(b"k")]);
    for (time, line) in (1..).zip(LINES) {
        let change = |word: &mut Vec<u8>| {
            if chance.below(if word.len() > 12 { 3 } else { 40 }) == 0 {
                damage(chance, word);
                is_whole = false;
            }
        };
        let Some(command) = command(line, &last, change) else { continue };
        let mut entry = EntryBuilder::new(UnixMillis(time)).of_level(LEVEL_NEWEST);
        entry.push(&command, None);
        let replies = machine.apply(&mut rows, machine.applied().next(), &entry.finish());
        match replies.expect("no command stops a replica").pop().expect("a reply") {
            Reply::Bulk(bytes) => last = bytes,
            Reply::Error(error) => assert!(!is_whole, "{line}: {error}"),
            _ => {}
        }
    }
}

/// Those that native clients make of fields, without the parser's checks.
const BUILT: [&str; 16] = [
    "SET,k,12,PX,500",
    "SETRANGE,k,3,abc",
    "GETRANGE,k,1,-1",
    "INCRBYFLOAT,n,1.5",
    "GETEX,k,PXAT,9",
    "PEXPIRE,k,7,GT",
    "COPY,{k}a,{k}b",
    "ZADD,z,1,a",
    "XADD,s,MAXLEN,2,*,f,v",
    "EVAL,return redis.call('dbsize'),1,k",
    "EVAL,return redis.call('randomkey'),1,k",
    "EVAL,return redis.call('scan'; 0),1,k",
    "EVAL,return redis.call('keys'; '*'),1,k",
    "EVAL,return redis.call('move'; KEYS[1]; 1),1,k",
    "EVAL,return redis.call('set'; KEYS[1]; 1),1,k",
    "EVAL,return redis.call('flushdb'),1,k",
];

/// Whatever a node can decode may get into the log.
pub(crate) fn built(chance: &mut Chance) {
    let mut rows = Memory::default();
    let mut machine = rows.machine((0..BUCKETS).map(Bucket).collect());
    for time in 1..200 {
        let commas = |word: &mut Vec<u8>| {
            word.iter_mut().filter(|it| **it == b';').for_each(|it| *it = b',')
        };
        let mut command =
            command(BUILT[chance.below(BUILT.len())], b"", commas).expect("it is one");
        if let Command::Eval(eval) = &mut command {
            eval.database = chance.below(32) as u8;
        }
        let mut bytes = encode(&command);
        if chance.below(4) > 0 {
            damage(chance, &mut bytes);
        }
        let Ok(command) = decode::<Command>(&bytes) else { continue };
        assert_estimate(&command);
        let mut entry = EntryBuilder::new(UnixMillis(time)).of_level(LEVEL_NEWEST);
        entry.push(&command, None);
        let replies = machine.apply(&mut rows, machine.applied().next(), &entry.finish());
        replies.expect("no command stops a replica");
    }
}
