//! What happens to keys, for those who listen: key events (`notify-keyspace-events`), the keys that
//! clients may have cached, and counts for INFO. No part of the replicated state.

use super::calls::Calls;
use super::pubsub::News;
use crate::database;
use bytes::Bytes;
use std::fmt::{self, Write};

/// The letters of the setting, a bit for each, in the order in which Redis shows them (`notify.c`).
const LETTERS: &[u8] = b"g$lshzxetdnKEm";
/// What `A` stands for: the letters before `n`.
const USUAL: u32 = (1 << 10) - 1;

/// A class of events, by its letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::kv) enum Class {
    Generic = b'g',
    String = b'$',
    List = b'l',
    Set = b's',
    Hash = b'h',
    SortedSet = b'z',
    Expired = b'x',
    Stream = b't',
    New = b'n',
    Miss = b'm',
}

/// The value of `notify-keyspace-events`; by default nothing is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventClasses(u32);

impl EventClasses {
    /// As CONFIG SET takes it; `None` if a letter means nothing.
    #[must_use]
    pub fn parse(text: &[u8]) -> Option<Self> {
        let bits = |letter| if letter == b'A' { Some(USUAL) } else { bit_of(letter) };
        text.iter().try_fold(0, |all, letter| Some(all | bits(*letter)?)).map(Self)
    }

    /// As a number.
    #[must_use]
    pub fn bits(self) -> u32 {
        self.0
    }

    /// Of what [`EventClasses::bits`] gave.
    #[must_use]
    pub fn from_bits(bits: u32) -> Self {
        Self(bits)
    }

    /// The messages that tell of an event: on the key's channel, on the event's, or on both.
    pub fn news(self, event: &KeyEvent) -> impl Iterator<Item = News> + use<> {
        let (database, key) = database::split(&event.key);
        let news = |kind: &str, topic: &[u8], payload: &[u8]| News {
            channel: [format!("__{kind}@{database}__:").as_bytes(), topic].concat().into(),
            payload: Bytes::copy_from_slice(payload),
            is_sharded: false,
        };
        let by_key = self.has(b'K').then(|| news("keyspace", key, event.name.as_bytes()));
        let by_event = self.has(b'E').then(|| news("keyevent", event.name.as_bytes(), key));
        by_key.into_iter().chain(by_event)
    }

    /// Whether events of this class are sent.
    pub(in crate::kv) fn sends(self, class: Class) -> bool {
        self.0 != 0 && self.has(class as u8) && (self.has(b'K') || self.has(b'E'))
    }

    /// All of them but one.
    pub(in crate::kv) fn without(self, class: Class) -> Self {
        Self(self.0 & !bit_of(class as u8).unwrap_or(0))
    }

    fn has(self, letter: u8) -> bool {
        bit_of(letter).is_some_and(|bit| self.0 & bit != 0)
    }
}

fn bit_of(letter: u8) -> Option<u32> {
    LETTERS.iter().position(|known| *known == letter).map(|at| 1 << at)
}

impl fmt::Display for EventClasses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = *self;
        if rest.0 & USUAL == USUAL {
            f.write_char('A')?;
            rest.0 &= !USUAL;
        }
        let mut letters = LETTERS.iter().filter(|letter| rest.has(**letter));
        letters.try_for_each(|letter| f.write_char(char::from(*letter)))
    }
}

/// Something happened to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyEvent {
    /// As Redis calls it.
    pub name: &'static str,
    /// As it is stored, with the mark of its database.
    pub key: Bytes,
}

/// What a machine is to note besides its counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interest {
    /// Key events.
    pub events: EventClasses,
    /// Which keys change.
    pub changes: bool,
    /// The words of the commands of scripts.
    pub calls: bool,
}

/// What a machine has noted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notices {
    /// In the order in which they happened.
    pub events: Vec<KeyEvent>,
    /// Keys as they are stored, once for each command that changed them.
    pub changed: Vec<Bytes>,
    /// Any key may have changed.
    pub all_changed: bool,
    /// All keys of a database are gone, or of all.
    pub flushed: bool,
    /// Keys that reads have found.
    pub hits: u64,
    /// Keys that reads have not found.
    pub misses: u64,
    /// Keys that were removed because their time had come.
    pub expired: u64,
    /// The same for fields of hashes.
    pub expired_fields: u64,
    /// Entries that had to leave expired keys to the next one.
    pub sweeps_cut: u64,
    /// What scripts have asked for.
    pub calls: Calls,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_reads_as_it_is_shown() {
        for classes in (0..1 << LETTERS.len()).map(EventClasses) {
            assert_eq!(EventClasses::parse(classes.to_string().as_bytes()), Some(classes));
        }
        assert_eq!(EventClasses::parse(b"EgKA").unwrap().to_string(), "AKE");
        assert_eq!(EventClasses::parse(b"KEq"), None);
    }
}
