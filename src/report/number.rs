//! Ids as people write them: `2`, or the way they are shown (`g2`, `n2`, `v2`).

use crate::ids::{Bucket, GroupId, NodeId};
use crate::limits::BUCKETS;
use crate::shard::BucketRange;

/// Reads a number that may have this letter in front.
pub fn parse<T: std::str::FromStr>(text: &str, letter: char) -> Result<T, String> {
    let digits = text.strip_prefix(letter).unwrap_or(text);
    // `parse` would take "+2" as well.
    let all_digits = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let number = if all_digits { digits.parse().ok() } else { None };
    number.ok_or_else(|| format!("{text:?} is no number such as 2 or {letter}2"))
}

/// A node's id.
pub fn node(text: &str) -> Result<NodeId, String> {
    match parse(text, 'n')? {
        0 => Err("nodes count from 1".into()),
        id => Ok(NodeId(id)),
    }
}

/// A group's id.
pub fn group(text: &str) -> Result<GroupId, String> {
    parse(text, 'g').map(GroupId)
}

/// Ranges of buckets: `5,9,100-200`. Whether they make sense together is for the table to say.
pub fn ranges(text: &str) -> Result<Vec<BucketRange>, String> {
    let range = |word: &str| {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        let bucket = |digits: &str| match parse::<u16>(digits, 'b') {
            Ok(bucket) if bucket < BUCKETS => Ok(Bucket(bucket)),
            _ => Err(format!(
                "{word:?} is no range of buckets such as 0-4095; they count from 0 to 16383"
            )),
        };
        Ok::<_, String>(BucketRange { first: bucket(first)?, last: bucket(last)? })
    };
    text.split(',').map(range).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_are_read() {
        assert_eq!(parse::<u32>("2", 'g'), Ok(2));
        assert_eq!(parse::<u32>("g2", 'g'), Ok(2));
        for wrong in ["", "g", "n2", "-2", "+2", "2g", "99999999999"] {
            assert!(parse::<u32>(wrong, 'g').is_err(), "{wrong}");
        }
    }
}
