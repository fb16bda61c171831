//! How the errors begin that come of limits which Redis does not have.
//!
//! A transaction that meets one is discarded, and a script that fails with one is taken back. They are known by these
//! words, since a script passes on nothing else of an error. So those of [`is_one`], [`is_of_words`] and
//! [`is_of_batch`] are part of the replicated state machine, and stay as they are.

pub(super) const REPLY: &str = "reply too large, ask for less at a time";
pub(super) const VALUE: &str = "value is larger than ";
pub(super) const COPY: &str = "collections of more than ";
pub(super) const RESTORE: &str = "the value is too large to be restored";
pub(super) const TIME: &str = "the command takes too long";
pub(crate) const SCRIPT: &str = "the script was ended";
pub(super) const SCRIPT_MESSAGES: &str = "the script publishes too much";
pub(super) const SCRIPT_WRITES: &str = "the script and the commands sent with it write too much";
pub(super) const SWAP: &str = "SWAPDB goes through ";
pub(super) const FLUSH: &str = "the database has more than ";
pub(super) const KEY: &str = "key is larger than ";
/// Within those of scripts that are not taken back.
pub(super) const STAYS: &str = "What it had written stays";

/// From this feature level on SWAP, FLUSH and KEY count, and so do keys of several groups and a full disk.
const MORE_LEVEL: u32 = 24;

/// Whether an error stops a transaction of this feature level.
pub(super) fn is_one(code: &str, text: &str, level: u32) -> bool {
    let is_among = |starts: &[&str]| starts.iter().any(|start| text.starts_with(start));
    code == "TRYAGAIN"
        || is_among(&[REPLY, VALUE, COPY, RESTORE, TIME, SCRIPT, SCRIPT_MESSAGES, SCRIPT_WRITES])
        || level >= MORE_LEVEL
            && (is_among(&[SWAP, FLUSH, KEY]) || matches!(code, "CROSSSLOT" | "OOM"))
}

// Of words that are refused before any key is looked at. `is_one` does not go by these.
pub(super) const RESERVED: &str = "keys that begin so are reserved";
pub(super) const COMMAND: &str = "command is larger than ";
pub(super) const NAME: &str = "a member, group or consumer has ";
pub(super) const SCRIPT_TEXT: &str = "script is larger than ";
pub(crate) const DATABASES: &str = "the cluster has one database yet";
pub(super) const MERGED: &str = "more than ";

/// Whether Redis would have taken the words that get this error. Their transaction is discarded, their script taken
/// back.
pub(crate) fn is_of_words(text: &str) -> bool {
    [KEY, RESERVED, COMMAND, NAME, SCRIPT_TEXT, DATABASES, MERGED]
        .iter()
        .any(|start| text.starts_with(start))
}

// Of commands that are not begun. Routers take these for certain, so a session must keep each (`apply_once`).
pub(super) const RUNAWAYS: &str = "scripts just before this one had to be ended";
pub(super) const BATCH_TIME: &str =
    "the commands sent together take too long, send fewer at a time";
pub(super) const BATCH_WRITES: &str =
    "the commands sent together write too much, send fewer at a time";
pub(super) const BATCH_REPLIES: &str =
    "the commands sent together answer too much, send fewer at a time";

/// Whether a command was not begun because of those before it in its entry.
pub(super) fn is_of_batch(text: &str) -> bool {
    [RUNAWAYS, BATCH_TIME, BATCH_WRITES, BATCH_REPLIES].iter().any(|start| text.starts_with(start))
}
