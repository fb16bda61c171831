//! What a script did with the keys that it declares, for a client that tracks them.

use super::calls::{Call, End};
use super::reply::Reply;
use super::spec::{Found, flag};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Declared keys, as the client knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    /// No command that only reads has named them.
    pub unread: BTreeSet<Bytes>,
    /// No command has [surely changed](surely_changes) them.
    pub unchanged: BTreeSet<Bytes>,
}

impl Trace {
    pub(super) fn new(keys: BTreeSet<Bytes>) -> Self {
        Self { unread: keys.clone(), unchanged: keys }
    }

    pub(super) fn note(&mut self, call: &Call<'_>) {
        let Some(found) = call.found.filter(|_| call.end != End::Rejected) else { return };
        let left = if found.spec().is(flag::READONLY) {
            &mut self.unread
        } else if call.end == End::Done && surely_changes(found, call.words) {
            &mut self.unchanged
        } else {
            return;
        };
        for key in found.spec().keys_of(call.words) {
            left.remove(key);
        }
    }

    /// The reply to [`super::Command::Traced`].
    pub(super) fn beside(&self, reply: Reply) -> Reply {
        Reply::Array(vec![reply, Reply::encoded(self)])
    }

    /// Takes that apart. An error that is not the script's has no trace.
    #[must_use]
    pub fn split(reply: Reply) -> (Reply, Option<Self>) {
        let Reply::Array(mut both) = reply else { return (reply, None) };
        let trace = both.pop().and_then(|trace| trace.decode().ok());
        (both.pop().unwrap_or(Reply::Nil), trace)
    }
}

/// Whether a command changes each of its keys unless it fails. Only such changes can be kept from who makes them.
/// Part of the replicated state machine.
#[must_use]
pub fn surely_changes(found: Found, words: &[Bytes]) -> bool {
    let is_condition = |word: &Bytes| {
        ["NX", "XX", "EXAT", "PXAT"].iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()))
    };
    match found.command.name {
        "set" => !words.iter().skip(3).any(is_condition),
        "setex" | "psetex" | "getset" | "mset" | "incr" | "decr" | "lpush" | "rpush" | "hset" => {
            true
        }
        _ => false,
    }
}
