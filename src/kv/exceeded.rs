//! How the errors begin that come of limits which Redis does not have.
//!
//! A transaction writes nothing behind one. It knows them by these words, since a script passes on nothing else of
//! an error. So they are part of the replicated state machine, and stay as they are.

pub(super) const REPLY: &str = "reply too large, ask for less at a time";
pub(super) const VALUE: &str = "value is larger than ";
pub(super) const COPY: &str = "collections of more than ";
pub(super) const RESTORE: &str = "the value is too large to be restored";
pub(super) const TIME: &str = "the command takes too long";
pub(super) const SCRIPT: &str = "the script was ended";
pub(super) const SCRIPT_MESSAGES: &str = "the script publishes too much";
pub(super) const SCRIPT_WRITES: &str = "the script and the commands sent with it write too much";

pub(super) const ALL: [&str; 8] =
    [REPLY, VALUE, COPY, RESTORE, TIME, SCRIPT, SCRIPT_MESSAGES, SCRIPT_WRITES];
