//! The words of a command as others may see them, in SLOWLOG and MONITOR.

use crate::kv::parse::Resolved;
use bytes::Bytes;

/// Settings whose values are secrets.
const SECRETS: [&str; 5] =
    ["requirepass", "masterauth", "masteruser", "tls-key-file-pass", "tls-client-key-file-pass"];

pub(super) fn words(found: Resolved, words: &[Bytes]) -> impl Iterator<Item = &[u8]> {
    let is = |place: usize, word: &str| words[place].eq_ignore_ascii_case(word.as_bytes());
    let is_secret = move |place: usize| match (found.command.name, found.spec().name) {
        ("auth", _) => place > 0,
        ("hello", _) => place > 2 && (is(place - 1, "auth") || is(place - 2, "auth")),
        ("acl", "setuser") => place > 1,
        ("config", "set") => place > 2 && SECRETS.iter().any(|name| is(place - 1, name)),
        _ => false,
    };
    words
        .iter()
        .enumerate()
        .map(move |(place, word)| if is_secret(place) { b"(redacted)" } else { &word[..] })
}
