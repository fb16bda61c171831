//! Single keys of a Redis as they are now.

use super::address::Address;
use super::portions::{portions, weigh};
use super::position::Position;
use super::upstream::Upstream;
use crate::answer::Trouble;
use crate::import::now;
use bytes::Bytes;
use eraft::database::split;
use eraft::kv::{Command, Reply, Words};
use eraft::rdb::translated;

/// Keys that are asked for together.
const KEYS_MAX: usize = 100;
/// They are handed over when they have so many bytes.
const ROUND_BYTES: usize = 8 * 1024 * 1024;

/// Whether that Redis takes the commands for it from this user: they may be renamed, or forbidden.
pub(super) fn try_out(address: &Address) -> Result<(), Trouble> {
    let mut redis = Upstream::for_keys(address)?;
    redis.ask(&[b"SELECT", b"0"])?;
    for name in [b"PTTL", b"DUMP"] {
        redis.send(&[name, b"eraft:import"])?;
        // A shard may say that the key is another one's.
        if let Reply::Error(error) = redis.receive()?
            && (error.code == "ERR" || error.code == "NOPERM")
        {
            return Err(redis.trouble(error));
        }
    }
    Ok(())
}

/// Hands over the commands that make these keys what they are there, some at a time, until nobody takes them.
pub(super) fn copy(
    address: &Address,
    history: &str,
    keys: &[Bytes],
    mut take: impl FnMut(Vec<Command>) -> bool,
) -> Result<(), Trouble> {
    let mut redis = Upstream::for_keys(address)?;
    // One that has come back empty would have them all deleted.
    Position::ask(&mut redis)?.within(history, address)?;
    for keys in keys.chunk_by(|one, other| split(one).0 == split(other).0) {
        redis.ask(&[b"SELECT", split(&keys[0]).0.to_string().as_bytes()])?;
        for keys in keys.chunks(KEYS_MAX) {
            for keys in portions(weigh(&mut redis, keys, |key| split(key).1)?) {
                if !copy_some(&mut redis, &keys, &mut take)? {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

/// Whether they were taken.
fn copy_some(
    redis: &mut Upstream,
    keys: &[Bytes],
    take: &mut impl FnMut(Vec<Command>) -> bool,
) -> Result<bool, Trouble> {
    let names = keys.iter().map(|key| split(key).1);
    redis.send_all(names.flat_map(|name| [[&b"PTTL"[..], name], [b"DUMP", name]]))?;
    let (mut round, mut bytes, asked) = (Vec::new(), 0, now());
    for (left, key) in (0..keys.len()).rev().zip(keys) {
        let command = copy_of(redis, key, asked)?;
        bytes += command.bytes();
        round.push(command);
        if left == 0 || bytes >= ROUND_BYTES {
            bytes = 0;
            if !take(std::mem::take(&mut round)) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

fn copy_of(redis: &mut Upstream, key: &Bytes, asked: i64) -> Result<Command, Trouble> {
    let (deadline, value) = match (redis.receive()?, redis.receive()?) {
        (Reply::Integer(-1), Reply::Bulk(value)) => (0, value),
        (Reply::Integer(left @ 0..), Reply::Bulk(value)) => (asked + left, value),
        (Reply::Error(error), _) | (_, Reply::Error(error)) => return Err(redis.trouble(error)),
        _ => return Ok(Command::Del { keys: vec![key.clone()] }),
    };
    // What has no translation is refused, and named.
    let value = translated(&value).unwrap_or(value);
    let deadline = deadline.to_string().into();
    let words = ["RESTORE".into(), key.clone(), deadline, value, "ABSTTL".into(), "REPLACE".into()];
    Ok(Command::Words(Words::new(words.into()).expect("there is RESTORE")))
}
