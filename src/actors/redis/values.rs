//! How many values a connection's commands may bring, and how large they are likely to be.

use super::sizes::Brought;
use crate::kv::{Command, Reply};
use bytes::Bytes;

/// About how many bytes of values one turn should bring. Well below what a group is ready to answer to
/// one unit, beyond which it answers with errors.
const VALUES_BYTES_TARGET: usize = 32 * 1024 * 1024;

/// How large a connection's values are, about: judged by those it got lately, and forgotten slowly.
pub(super) struct ValueSize {
    seen: usize,
    /// What they may have although it has got none so large.
    guess: usize,
}

impl ValueSize {
    /// Of a connection that has asked for none yet: as large as may be.
    pub(super) fn unknown(value_bytes_max: usize) -> Self {
        Self { seen: 0, guess: value_bytes_max }
    }

    /// The largest value of a turn, and the largest that is likely on this node. Down to that the guess falls
    /// quickly, or the first pipeline of a connection would take dozens of turns.
    pub(super) fn seen(&mut self, largest: usize, likely: usize) {
        let faded = |bytes: usize| bytes - bytes.div_ceil(8);
        self.seen = largest.max(faded(self.seen));
        self.guess = likely.clamp(self.guess / 8, faded(self.guess));
    }

    fn bytes(&self) -> usize {
        self.seen.max(self.guess)
    }

    /// Bytes of so many strings, and no more than a whole turn is likely to bring: else behind one large value an MGET
    /// of a hundred small ones would take all of the node's room.
    pub(super) fn of(&self, strings: usize, likely: Brought) -> usize {
        self.bytes().min(likely.string).saturating_mul(strings).min(likely.strings)
    }

    pub(super) fn per_turn(&self) -> usize {
        (VALUES_BYTES_TARGET / self.bytes().max(1)).max(1)
    }
}

/// How many values a command may bring.
pub(super) fn values_of(command: &Command) -> usize {
    match command {
        Command::Words(words) if !command.grows() => words.may_answer_values().into(),
        Command::Within { .. }
        | Command::Eval(_)
        | Command::Call { .. }
        | Command::Limited { .. }
        | Command::Heard { .. }
        | Command::Traced(_)
        | Command::Whole { .. } => 1,
        Command::Together { commands, .. } => commands.iter().map(values_of).sum(),
        command => string_keys(command).len(),
    }
}

/// The keys of those that are strings.
pub(super) fn string_keys(command: &Command) -> &[Bytes] {
    match command {
        Command::Get { key }
        | Command::GetDel { key }
        | Command::GetEx { key, .. }
        | Command::GetRange { key, .. }
        | Command::Set { key, get: true, .. } => std::slice::from_ref(key),
        Command::MGet { keys } => keys,
        _ => &[],
    }
}

/// Bytes of the values in a reply; of the largest alone, if each was counted.
pub(super) fn value_bytes(reply: &Reply, each: bool) -> usize {
    let one = |reply: &Reply| value_bytes(reply, each);
    match reply {
        Reply::Bulk(value) => value.len(),
        Reply::Array(items) if each => items.iter().map(one).max().unwrap_or(0),
        Reply::Array(items) | Reply::Set(items) => items.iter().map(one).sum(),
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Lists(pairs) => {
            pairs.iter().map(|(key, value)| one(key) + one(value)).sum()
        }
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Words;

    #[test]
    fn commands_that_answer_a_number_bring_no_value() {
        let values = |line| values_of(&Command::Words(Words::of_line(line)));
        assert_eq!(["XACK s g 1-1", "ZREM z m", "LREM l 1 v", "SCARD s"].map(values), [0; 4]);
        assert_eq!(
            ["LPOP l", "HGET h f", "XCLAIM s g c 0 1-1", "XINFO STREAM s"].map(values),
            [1; 4]
        );
    }

    #[test]
    fn many_large_strings_are_expected_only_at_a_node_that_has_had_such() {
        let size = ValueSize::unknown(8_000);
        let likely = |strings| Brought { value: 5_000, string: 1_000, strings };
        assert_eq!([1_000, usize::MAX].map(|it| size.of(100, likely(it))), [1_000, 100_000]);
    }
}
