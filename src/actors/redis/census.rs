//! What INFO's section `keyspace` says: how many keys there are, how many of them expire, and when.

use crate::kv::Reply;
use std::time::Instant;
use tokio::sync::Mutex;

/// What INFO says of the keys that a port speaks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Census {
    /// As DBSIZE counts them.
    pub(super) keys: u64,
    pub(super) expires: u64,
    /// How long those have left on average, milliseconds.
    pub(super) average_ttl: u64,
}

/// The newest census of each database, and when it was taken.
pub(super) type Newest = Mutex<Option<(Instant, Vec<Census>)>>;

/// What the time left of some keys says of all.
pub(super) fn judge(total: u64, answers: &[Reply]) -> Census {
    let left = |reply: &Reply| match reply {
        Reply::Integer(left) => u64::try_from(*left).ok(),
        _ => None,
    };
    // -2 or nil: it has gone meanwhile.
    let there =
        answers.iter().filter(|reply| !matches!(reply, Reply::Integer(-2) | Reply::Nil)).count()
            as u64;
    let left: Vec<u64> = answers.iter().filter_map(left).collect();
    let expiring = left.len() as u64;
    let sum = left.iter().fold(0, |sum: u64, left| sum.saturating_add(*left));
    Census {
        keys: total,
        expires: (total * expiring + there / 2).checked_div(there).unwrap_or(0),
        average_ttl: sum.checked_div(expiring).unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_keys_stand_for_all() {
        let judge = |total, left: &[i64]| {
            let answers: Vec<Reply> = left.iter().map(|left| Reply::Integer(*left)).collect();
            let Census { keys, expires, average_ttl } = judge(total, &answers);
            (keys, expires, average_ttl)
        };
        assert_eq!(judge(0, &[]), (0, 0, 0));
        assert_eq!(judge(3, &[-1, 100, 200]), (3, 2, 150));
        assert_eq!(judge(3, &[-1, -2, -2]), (3, 0, 0));
        assert_eq!(judge(9_000, &[-1, -1, 5, -2]), (9_000, 3_000, 5));
        assert_eq!(judge(2, &[i64::MAX, i64::MAX, i64::MAX]), (2, 2, u64::MAX / 3));
    }
}
