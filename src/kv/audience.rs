//! What PUBLISH answers in a script. All replicas have to tell it the same, long before anybody hears the message. So
//! its client's node counts its own listeners, as in Redis Cluster, for each word of the script that may be a channel.
//!
//! Redisson stops telling of expired entries at a 0 (`MapCacheEvictionTask`), and waits for as many listeners as it is
//! told (`JCache.waitSync`). So no constant will do, and too few are better than too many.

use super::eval::Eval;
use super::pubsub::News;
use crate::database::shown;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The first feature level with [`super::Command::Heard`].
pub const AUDIENCE_LEVEL: u32 = 31;
/// So many of the first keys, and of the first arguments, may be channels. Part of the format of entries.
const WORDS_MAX: usize = 32;

/// See the module's first lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audience(Vec<Listeners>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Listeners {
    /// Which of the [`words`] is their channel.
    word: u8,
    is_sharded: bool,
    count: u32,
}

/// How many listen to a channel, by SSUBSCRIBE or else.
pub(crate) type Counter<'a> = &'a dyn Fn(&Bytes, bool) -> usize;

impl Audience {
    /// `None` if there is nobody.
    pub(super) fn of(eval: &Eval, counter: Counter<'_>) -> Option<Self> {
        let mut all = Vec::new();
        for (word, channel) in words(eval) {
            for is_sharded in [false, true] {
                let count = u32::try_from(counter(&channel, is_sharded)).unwrap_or(u32::MAX);
                all.extend((count > 0).then_some(Listeners { word, is_sharded, count }));
            }
        }
        (!all.is_empty()).then_some(Self(all))
    }

    /// How many of them listen to a message of that script.
    pub(super) fn count(&self, eval: &Eval, news: &News) -> u32 {
        let word = words(eval).find(|(_, channel)| *channel == news.channel).map(|(word, _)| word);
        let is_theirs = |it: &&Listeners| Some(it.word) == word && it.is_sharded == news.is_sharded;
        self.0.iter().find(is_theirs).map_or(0, |it| it.count)
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(self.0.as_slice())
    }
}

/// As the script sees them, and numbered.
fn words(eval: &Eval) -> impl Iterator<Item = (u8, Bytes)> {
    let keys = eval.keys.iter().take(WORDS_MAX).map(shown);
    (0..).zip(keys.chain(eval.arguments.iter().take(WORDS_MAX).cloned()))
}
