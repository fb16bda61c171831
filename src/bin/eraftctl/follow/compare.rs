//! Whether keys are the same here and there while both change: those that differ are looked at again.

use super::address::Address;
use super::portions::{PORTION_BYTES, portions, weigh};
use super::upstream::Upstream;
use crate::answer::Trouble;
use bytes::Bytes;
use eraft::client::{Client, ClientError};
use eraft::database::{DATABASES, stored};
use eraft::kv::{Command, Reply, Words};
use eraft::rdb::{Part, RdbError, opened, read_value, translated};
use eraft::text::{Lines, printable};
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Keys that are looked at together.
const KEYS: &[u8] = b"200";
/// A key that differs is looked at so often, …
const TRIES_MAX: u32 = 30;
/// … and not at once: what was written there is on its way.
const PAUSE: Duration = Duration::from_millis(50);
/// Larger values are not compared: they would have to be held in memory.
const BYTES_MAX: usize = 1024 * 1024;
const NAMED_MAX: usize = 10;

/// What was found, in a sentence; and the keys that differ, as they are stored.
pub(super) async fn compare(
    client: Client,
    address: Address,
) -> Result<(String, Vec<Bytes>), Trouble> {
    let blocking = |error: tokio::task::JoinError| Trouble::new(error.to_string());
    let own = address.clone();
    let mut redis = spawn_blocking(move || Upstream::for_keys(&own)).await.map_err(blocking)??;
    let (mut same, mut large, mut different) = (0_u64, 0_u64, Vec::new());
    for database in 0..DATABASES {
        let mut cursor = Bytes::from_static(b"0");
        loop {
            let page = cursor.clone();
            let scan = move || scan(redis, database, &page);
            let (back, next, keys) = spawn_blocking(scan).await.map_err(blocking)??;
            (redis, cursor) = (back, next);
            let mut left = keys;
            for attempt in 0..TRIES_MAX {
                if left.is_empty() {
                    break;
                }
                if attempt > 0 {
                    sleep(PAUSE).await;
                }
                let look = move || dump(redis, left);
                let (back, theirs) = spawn_blocking(look).await.map_err(blocking)??;
                redis = back;
                let count = theirs.len();
                left = differing(&client, database, theirs, &mut large).await?;
                same += (count - left.len()) as u64;
            }
            different.extend(left.into_iter().map(|key| (database, key)));
            if cursor == "0" {
                break;
            }
        }
    }
    let mut text = format!("{} keys are the same", same - large);
    if large > 0 {
        text += &format!(", {large} are too large to be compared");
    }
    if !different.is_empty() {
        let name = |(database, key): &(u8, Bytes)| {
            format!("\"{}\" of database {database}", printable(key, Lines::Joined))
        };
        let names: Vec<_> = different.iter().take(NAMED_MAX).map(name).collect();
        text += &format!(
            ", and {} differ, or change all the time: {}",
            different.len(),
            names.join(", ")
        );
    }
    Ok((text, different.iter().map(|(database, key)| stored(*database, key)).collect()))
}

/// Some keys of a database, and where the next ones are.
fn scan(
    mut redis: Upstream,
    database: u8,
    cursor: &[u8],
) -> Result<(Upstream, Bytes, Vec<Bytes>), Trouble> {
    redis.send(&[b"SELECT", database.to_string().as_bytes()])?;
    match redis.receive()? {
        Reply::Error(error) if database == 0 => return Err(redis.trouble(error)),
        // It may have fewer databases.
        Reply::Error(_) => return Ok((redis, Bytes::from_static(b"0"), Vec::new())),
        _ => {}
    }
    let page = redis.ask(&[b"SCAN", cursor, b"COUNT", KEYS])?;
    let Reply::Array(page) = page else { return Err(redis.trouble("it has no SCAN")) };
    let [Reply::Bulk(next), Reply::Array(keys)] = &page[..] else {
        return Err(redis.trouble("it answers SCAN with something else"));
    };
    let text = |reply: &Reply| match reply {
        Reply::Bulk(key) => Some(key.clone()),
        _ => None,
    };
    Ok((redis, next.clone(), keys.iter().filter_map(text).collect()))
}

/// Their values there; nil if a key has gone.
type Dumped = Vec<(Bytes, Option<Bytes>)>;

fn dump(mut redis: Upstream, keys: Vec<Bytes>) -> Result<(Upstream, Dumped), Trouble> {
    let weighed = weigh(&mut redis, &keys, |key| key)?.into_iter();
    // Those are not even asked for: Redis serves nobody while it makes a dump.
    let (huge, asked): (Vec<_>, _) = weighed.partition(|(_, bytes)| *bytes > PORTION_BYTES);
    let mut dumped: Dumped = huge.into_iter().map(|(key, _)| (key, Some(Bytes::new()))).collect();
    for portion in portions(asked) {
        redis.send_all(portion.iter().map(|key| [&b"DUMP"[..], key]))?;
        for key in portion {
            let value = match redis.receive()? {
                // Only whether it is large counts then.
                Reply::Bulk(value) if value.len() > BYTES_MAX => Some(Bytes::new()),
                Reply::Bulk(value) => Some(value),
                Reply::Nil => None,
                _ => return Err(redis.trouble("it does not answer DUMP")),
            };
            dumped.push((key, value));
        }
    }
    Ok((redis, dumped))
}

/// Those that are something else here.
async fn differing(
    client: &Client,
    database: u8,
    theirs: Dumped,
    large: &mut u64,
) -> Result<Vec<Bytes>, Trouble> {
    let is_large = |value: &Option<Bytes>| value.as_ref().is_some_and(Bytes::is_empty);
    let before = theirs.len();
    let small: Dumped = theirs.into_iter().filter(|(_, value)| !is_large(value)).collect();
    *large += (before - small.len()) as u64;
    let ask = |(key, _): &(Bytes, Option<Bytes>)| {
        let words = Words::new(vec!["DUMP".into(), key.clone()]).expect("there is DUMP");
        let mut command = Command::Words(words);
        command.place_in(database);
        command
    };
    let ours = client.execute_all(small.iter().map(ask).collect()).await;
    let mut differing = Vec::new();
    for ((key, theirs), ours) in small.into_iter().zip(ours) {
        let ours = match ours {
            Ok(Reply::Bulk(value)) => Some(value),
            Ok(_) | Err(ClientError::Rejected(_)) => None,
            Err(error) => return Err(error.into()),
        };
        let digests = [&theirs, &ours].map(|value| value.as_ref().map(digest));
        if digests[0] != digests[1] {
            differing.push(key);
        }
    }
    Ok(differing)
}

/// Values that are the same have the same, however they are packed.
fn digest(payload: &Bytes) -> Option<u64> {
    let (kind, mut value) = opened(&translated(payload).ok()?).ok()?;
    let (mut sum, mut place) = (0_u64, 0);
    let read = read_value(kind, &mut value, &mut |part| {
        place += 1;
        // Sets and hashes have no order.
        let part = match part {
            // Redis' PFCOUNT leaves its result in bytes 8 to 15 of a HyperLogLog; ours is a read.
            Part::Text(text) if text.len() >= 16 && text.starts_with(b"HYLL") => {
                xxh3_64_with_seed(&text[16..], xxh3_64(&text[..8]))
            }
            Part::Text(text) => xxh3_64(&text),
            Part::Element(element) => xxh3_64_with_seed(&element, place),
            Part::Member(member) => xxh3_64_with_seed(&member, 1 << 32),
            Part::Field(field, value) | Part::ExpiringField(field, value, _) => {
                xxh3_64_with_seed(&value, xxh3_64(&field)).rotate_left(1)
            }
            Part::Scored(member, score) => xxh3_64_with_seed(&member, score.to_bits() | 1),
            Part::Entry(id, pairs) => {
                pairs.fold(id as u64 ^ (id >> 64) as u64, |sum, text| xxh3_64_with_seed(&text, sum))
            }
            Part::History(history) => history.last as u64,
            // What consumers did last is told in times of their own.
            Part::Group(name, _) => xxh3_64_with_seed(&name, 2 << 32),
            Part::Consumer(..) | Part::Pending(..) => 0,
        };
        sum = sum.wrapping_add(part);
        Ok::<_, RdbError>(())
    });
    read.ok().map(|_| sum)
}
