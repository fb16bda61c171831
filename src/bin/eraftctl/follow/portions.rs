//! How many values are asked of a Redis at once.
//!
//! It makes all replies of a pipeline before it serves anybody else, and they count towards its `maxmemory`: too
//! many would stall the application, and evict its keys.

use super::upstream::Upstream;
use crate::answer::Trouble;
use bytes::Bytes;
use eraft::kv::Reply;

/// The keys of a portion take so much of its memory, unless there is only one.
pub(super) const PORTION_BYTES: u64 = 16 * 1024 * 1024;

/// Each key with the memory that it takes there; 0 if it has gone, or this user may not ask.
pub(super) fn weigh(
    redis: &mut Upstream,
    keys: &[Bytes],
    name: impl Fn(&Bytes) -> &[u8],
) -> Result<Vec<(Bytes, u64)>, Trouble> {
    redis.send_all(keys.iter().map(|key| [&b"MEMORY"[..], b"USAGE", name(key)]))?;
    let weighed = keys.iter().map(|key| match redis.receive()? {
        Reply::Integer(bytes) => Ok((key.clone(), bytes.unsigned_abs())),
        _ => Ok((key.clone(), 0)),
    });
    weighed.collect()
}

/// The keys, in their order.
pub(super) fn portions(weighed: Vec<(Bytes, u64)>) -> Vec<Vec<Bytes>> {
    let (mut portions, mut sum) = (Vec::<Vec<Bytes>>::new(), 0_u64);
    for (key, bytes) in weighed {
        sum = sum.saturating_add(bytes);
        match portions.last_mut() {
            Some(portion) if sum <= PORTION_BYTES => portion.push(key),
            _ => {
                portions.push(vec![key]);
                sum = bytes;
            }
        }
    }
    portions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_values_go_together_and_large_ones_alone() {
        let counts = |sizes: &[u64]| {
            let weighed = sizes.iter().map(|mebibytes| (Bytes::new(), mebibytes << 20));
            Vec::from_iter(portions(weighed.collect()).iter().map(Vec::len))
        };
        assert!(counts(&[]).is_empty());
        assert_eq!(counts(&[5, 5, 5, 5, 0, 11]), [3, 3]);
        assert_eq!(counts(&[100, 0, 1, 100]), [1, 2, 1]);
    }
}
