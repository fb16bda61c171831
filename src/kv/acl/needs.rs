//! What a command needs besides the right to run it, judged from its words, and what is said when that is lacking.

use crate::kv::ReplyError;
use crate::kv::spec::{Found, KeySpec, Name};
use bytes::Bytes;

/// Ways to use a key, as bits. Neither: to learn that it is there, its type or its length.
pub(super) const READ: u8 = 1;
pub(super) const WRITE: u8 = 2;

/// Why a user may not do something. Of several reasons the greatest is told.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Denial {
    /// Not this command, by its full name.
    Command(String),
    /// Not the key that stands at this place.
    Key(usize, Bytes),
    /// Not the channel that stands at this place.
    Channel(usize, Bytes),
    /// This command tells of all keys, or changes them.
    AllKeys(String),
    /// This option of SORT reads keys that the command does not name.
    Sort(&'static str),
}

impl Denial {
    /// The reason and its object, as ACL LOG has them.
    #[must_use]
    pub fn logged(&self) -> (&'static str, Bytes) {
        match self {
            Self::Command(name) => ("command", name.clone().into()),
            Self::Key(_, key) => ("key", key.clone()),
            Self::Channel(_, channel) => ("channel", channel.clone()),
            Self::AllKeys(_) | Self::Sort(_) => ("key", Bytes::from_static(b"*")),
        }
    }

    /// In the words of ACL DRYRUN, which name keys and channels.
    #[must_use]
    pub fn explained(&self, user: &str) -> String {
        let (kind, object) = self.logged();
        let object = String::from_utf8_lossy(&object);
        match self {
            Self::Command(_) => {
                format!("User {user} has no permissions to run the '{object}' {kind}")
            }
            Self::Key(..) | Self::Channel(..) => {
                format!("User {user} has no permissions to access the '{object}' {kind}")
            }
            Self::AllKeys(name) => {
                format!("No permissions to access a key: the '{name}' command concerns all keys")
            }
            Self::Sort(option) => {
                format!("{option} option of SORT denied due to insufficient ACL permissions.")
            }
        }
    }

    /// What the user is told.
    #[must_use]
    pub fn error(&self, user: &str) -> ReplyError {
        match self {
            Self::Key(..) => ReplyError::new("NOPERM", "No permissions to access a key"),
            Self::Channel(..) => ReplyError::new("NOPERM", "No permissions to access a channel"),
            Self::Command(_) | Self::AllKeys(_) => ReplyError::new("NOPERM", self.explained(user)),
            Self::Sort(_) => ReplyError::err(self.explained(user)),
        }
    }

    /// What a script of the user is told.
    #[must_use]
    pub fn in_script(&self, user: &str) -> ReplyError {
        ReplyError::err(format!("{IN_SCRIPT}{}", self.error(user).text))
    }

    /// The denial with which a script ended, if it did. Its error names no key and no channel.
    #[must_use]
    pub fn of_script(error: &ReplyError) -> Option<Self> {
        let text = error.text.strip_prefix(IN_SCRIPT)?;
        Some(match text.split_once("to run the '") {
            Some((_, rest)) => Self::Command(rest.split_once('\'')?.0.to_owned()),
            None if text.contains("a channel") => Self::Channel(0, Bytes::new()),
            None => Self::Key(0, Bytes::new()),
        })
    }
}

const IN_SCRIPT: &str = "ACL failure in script: ";

/// The places of a command's keys, each with how it is used.
pub(super) fn keys(level: u32, found: Found, words: &[Bytes]) -> impl Iterator<Item = (usize, u8)> {
    let spec = found.spec();
    spec.keys.iter().filter(|keys| !keys.flags.contains(&"not_key")).flat_map(move |keys| {
        let uses = spec.key_uses(level, keys, words).iter().fold(0, |uses, flag| match *flag {
            "access" => uses | READ,
            "insert" | "update" | "delete" => uses | WRITE,
            _ => uses,
        });
        keys.positions(words).chain(further(keys, words)).map(move |place| (place, uses))
    })
}

/// The word that announces keys may stand several times, also as the value of another option. Whichever of them
/// the command obeys, its keys are among these.
fn further(keys: &KeySpec, words: &[Bytes]) -> Vec<usize> {
    let Some(word) = keys.behind else { return Vec::new() };
    let mut places = Vec::new();
    for first in usize::from(keys.first) + 1..words.len() {
        if words[first - 1].eq_ignore_ascii_case(word.as_bytes()) {
            let count = if keys.last < 0 { (words.len() - first) / 2 } else { 1 };
            let new = places.last().map_or(first, |last| first.max(last + 1));
            places.extend(new..first + count);
        }
    }
    places
}

/// The places of the channels that a command sends to or begins to listen to.
pub(super) fn channels(found: Found, words: &[Bytes]) -> std::ops::Range<usize> {
    match found.command.id {
        Name::Publish | Name::SPublish => 1..words.len().min(2),
        Name::Subscribe | Name::PSubscribe | Name::SSubscribe => 1..words.len(),
        _ => 0..0,
    }
}

/// How a command uses keys that it does not name, if it does, and what is said to who may not use all keys so.
/// Redis asks this of SORT alone. KEYS and SCAN are not here: their replies are screened.
pub(super) fn all_keys(found: Found, words: &[Bytes]) -> Option<(u8, Denial)> {
    let uses = match (found.command.name, found.spec().name) {
        ("sort" | "sort_ro", _) => return Some((READ, Denial::Sort(sort_option(words)?))),
        ("flushall" | "flushdb", _) => WRITE,
        ("swapdb", _) => READ | WRITE,
        ("monitor", _) | ("slowlog", "get") => READ,
        ("dbsize" | "randomkey", _) | ("cluster", "countkeysinslot" | "getkeysinslot") => 0,
        _ => return None,
    };
    Some((uses, Denial::AllKeys(found.full_name())))
}

/// The first option of SORT that reads other keys: a pattern without a star names none.
fn sort_option(words: &[Bytes]) -> Option<&'static str> {
    words.windows(2).skip(2).filter(|pair| pair[1].contains(&b'*')).find_map(|pair| {
        ["BY", "GET"].into_iter().find(|option| pair[0].eq_ignore_ascii_case(option.as_bytes()))
    })
}
