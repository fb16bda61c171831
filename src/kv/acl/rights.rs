//! What a user may do, and may learn.

use super::needs::Denial;
use super::selector::Selector;
use crate::kv::spec::Found;
use crate::kv::{ClusterWide, Reply, Topic};
use crate::shard::LEVEL_NEWEST;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A user without passwords. A command is allowed if one selector allows all of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights {
    pub(super) user: String,
    pub(super) root: Selector,
    pub(super) others: Vec<Selector>,
}

impl Rights {
    /// Whose they are.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }

    fn selectors(&self) -> impl Iterator<Item = &Selector> {
        [&self.root].into_iter().chain(&self.others)
    }

    /// Whether nothing is denied.
    #[must_use]
    pub fn is_unlimited(&self) -> bool {
        self.selectors().any(Selector::is_unlimited)
    }

    /// Judges a command by its client's words.
    ///
    /// # Errors
    /// Why it is not allowed.
    pub fn check(&self, found: Found, words: &[Bytes]) -> Result<(), Denial> {
        self.check_at(LEVEL_NEWEST, found, words)
    }

    /// The same as scripts are judged at this feature level.
    pub(in crate::kv) fn check_at(
        &self,
        level: u32,
        found: Found,
        words: &[Bytes],
    ) -> Result<(), Denial> {
        let Err(mut nearest) = self.root.check(level, found, words) else { return Ok(()) };
        for selector in &self.others {
            let Err(denial) = selector.check(level, found, words) else { return Ok(()) };
            nearest = nearest.max(denial);
        }
        Err(nearest)
    }

    /// Whether the user may learn that this key is there.
    #[must_use]
    pub fn sees(&self, key: &[u8]) -> bool {
        self.selectors().any(|selector| selector.has_key(key, 0))
    }

    /// Whether that holds for all keys.
    #[must_use]
    pub fn sees_all(&self) -> bool {
        self.selectors().any(|selector| selector.has_all_keys(0))
    }

    /// Whether the user may listen to this.
    #[must_use]
    pub fn may_listen(&self, topic: Topic, name: &[u8]) -> bool {
        self.selectors().any(|selector| selector.has_channel(name, topic == Topic::Pattern))
    }

    /// Whether a message is no event of a key that the user does not see.
    #[must_use]
    pub fn may_hear(&self, channel: &[u8], payload: &[u8]) -> bool {
        self.sees_channel(channel) && (!channel.starts_with(b"__keyevent@") || self.sees(payload))
    }

    /// Whether a channel is not named after such a key.
    #[must_use]
    pub fn sees_channel(&self, channel: &[u8]) -> bool {
        let rest = channel.strip_prefix(b"__keyspace@").unwrap_or_default();
        rest.splitn(2, |byte| *byte == b':').nth(1).is_none_or(|key| self.sees(key))
    }

    /// Takes the keys that the user does not see out of a list.
    pub fn screen_keys(&self, keys: &mut Vec<Reply>) {
        keys.retain(|key| matches!(key, Reply::Bulk(key) if self.sees(key)));
    }

    /// The same for the reply to KEYS or SCAN.
    #[must_use]
    pub fn screen(&self, asked: &ClusterWide, mut reply: Reply) -> Reply {
        let keys = match (asked, &mut reply) {
            (ClusterWide::Keys { .. }, keys) => Some(keys),
            (ClusterWide::Scan { .. }, Reply::Array(page)) => page.last_mut(),
            _ => None,
        };
        if let Some(Reply::Array(keys)) = keys {
            self.screen_keys(keys);
        }
        reply
    }

    /// At least what they take when they are encoded.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.user.len() + self.selectors().map(Selector::bytes).sum::<usize>()
    }
}
