//! How a node finds out that its listeners have missed messages, from feature level 34 on.

use crate::limits::BUCKETS;
use crate::shard::bucket_of;
use serde::{Deserialize, Serialize};

/// Patterns are told apart by so many bytes at their start.
const START_BYTES: usize = 4;

/// Goes the way of the messages, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The sender's.
    pub count: Count,
    /// The receiver's that has come last.
    pub settled: Option<Count>,
    /// The channels since the last count that the receiver has settled; without them, any.
    pub channels: Option<Channels>,
}

/// How many frames of messages a node has had for all its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    /// Drawn by its process.
    pub life: u64,
    /// Since that began.
    pub frames: u64,
}

/// A bit for each bucket: some channels, and others that happen to share their places.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Channels(#[serde(with = "serde_bytes")] Vec<u8>);

impl Channels {
    /// The places of a channel: for those who name it, and for patterns.
    #[must_use]
    pub fn places(channel: &[u8]) -> [usize; 2] {
        [channel, &channel[..channel.len().min(START_BYTES)]].map(place)
    }

    /// Those are among them, too.
    pub fn add(&mut self, others: &Self) {
        self.0.iter_mut().zip(&others.0).for_each(|(byte, other)| *byte |= other);
    }

    /// Whether this channel may be among them.
    #[must_use]
    pub fn may_have(&self, channel: &[u8]) -> bool {
        let place = place(channel);
        self.0.get(place / 8).is_none_or(|byte| byte & (1 << (place % 8)) != 0)
    }

    /// Whether this pattern may match one of them.
    #[must_use]
    pub fn may_match(&self, pattern: &[u8]) -> bool {
        let is_plain = |start: &&[u8]| !start.iter().any(|byte| br"*?[\".contains(byte));
        pattern.get(..START_BYTES).filter(is_plain).is_none_or(|start| self.may_have(start))
    }
}

impl FromIterator<usize> for Channels {
    fn from_iter<I: IntoIterator<Item = usize>>(places: I) -> Self {
        let mut bits = vec![0; usize::from(BUCKETS) / 8];
        places.into_iter().for_each(|place| bits[place / 8] |= 1 << (place % 8));
        Self(bits)
    }
}

fn place(name: &[u8]) -> usize {
    bucket_of(name).0.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_listener_of_a_channel_is_overlooked_and_most_others_are_told_apart() {
        let channels = Channels::from_iter(Channels::places(b"news.sport"));
        assert_eq!(
            [&b"news.sport"[..], b"news.art"].map(|it| channels.may_have(it)),
            [true, false]
        );
        for pattern in ["news.*", "news", "*", "n?ws*", "[mn]ews*", r"\news*", "new*"] {
            assert!(channels.may_match(pattern.as_bytes()), "{pattern}");
        }
        assert!(!channels.may_match(b"__keyevent@*"));
    }
}
