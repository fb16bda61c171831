//! What a Redis tells its replicas, made into commands for groups that have their own order each.
//!
//! Commands on one bucket keep their order; those on different ones may be carried out side by side. A command on
//! several waits for all before it, and all behind it wait for it. Where one group has all keys, everything keeps its
//! order and goes together.

use super::rewritten::{in_our_words, written_keys};
use bytes::Bytes;
use eraft::database::{split, stored};
use eraft::ids::Bucket;
use eraft::kv::functions::FunctionCommand;
use eraft::kv::parse::{Parsed, Split, across, chosen, parse, resolve};
use eraft::kv::{Command, ReplyError, ScriptCommand};
use eraft::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use std::collections::BTreeMap;

/// A round has at most so many commands: what goes together has one budget of work.
const COMMANDS_MAX: usize = 256;
/// They have so many bytes together, unless there is only one.
const ROUND_BYTES: usize = 1024 * 1024;
/// They change no key. What is published there is not published here.
const PASSED_OVER: [&[u8]; 5] = [b"PING", b"REPLCONF", b"PUBLISH", b"SPUBLISH", b"SCRIPT"];

/// Commands that may be carried out in any order.
pub(super) type Round = Vec<Command>;

/// See the module's first lines.
#[derive(Default)]
pub(super) struct Stream {
    pub(super) has_one_group: bool,
    database: i32,
    /// Between MULTI and EXEC.
    transaction: Option<Vec<Command>>,
    open: BTreeMap<Bucket, Vec<Command>>,
    count: usize,
    bytes: usize,
    rounds: Vec<Round>,
    /// Changes of libraries. No command waits for them: Redis sends what a function did, not its call.
    pub(super) functions: Vec<FunctionCommand>,
}

impl Stream {
    /// For a cluster in which one group has all keys, or one in which that may be otherwise.
    pub(super) fn new(has_one_group: bool, database: i32) -> Self {
        Self { has_one_group, database, ..Self::default() }
    }

    /// The rounds for commands that cannot go together.
    pub(super) fn apart(commands: Vec<Command>) -> Vec<Round> {
        let mut stream = Self::default();
        commands.into_iter().for_each(|command| stream.add(vec![command]));
        stream.rounds()
    }

    /// The next command; an error if it cannot be carried over.
    pub(super) fn take(&mut self, words: &[Bytes]) -> Result<(), ReplyError> {
        let is = |name: &[u8]| words.first().is_some_and(|word| word.eq_ignore_ascii_case(name));
        if PASSED_OVER.iter().any(|name| is(name)) {
            return Ok(());
        }
        if is(b"MULTI") {
            self.transaction = Some(Vec::new());
            return Ok(());
        }
        if is(b"EXEC") {
            let commands = self.transaction.take().unwrap_or_default();
            self.add(commands);
            return Ok(());
        }
        match in_our_words(words) {
            Some(commands) => commands.iter().try_for_each(|words| self.take_ours(words)),
            None => self.take_ours(words),
        }
    }

    /// The keys, as they are stored, that a command has written which was not taken; if that is known, and they have a
    /// place here.
    pub(super) fn written_by(&self, words: &[Bytes]) -> Option<Vec<Bytes>> {
        let database = chosen(self.database).ok()?;
        let fitting = |name: &Bytes| {
            let key = stored(database, name);
            (split(name).0 == 0 && key.len() <= KEY_BYTES_MAX).then_some(key)
        };
        written_keys(words)?.into_iter().map(fitting).collect()
    }

    fn take_ours(&mut self, words: &[Bytes]) -> Result<(), ReplyError> {
        let commands = match parse(resolve(words)?, words)? {
            Parsed::Connection(eraft::kv::parse::ConnectionCommand::Select(number)) => {
                self.database = number;
                return Ok(());
            }
            Parsed::Data(mut command) if !matches!(command, Command::Whole { .. }) => {
                command.place_in(chosen(self.database)?);
                vec![command]
            }
            Parsed::Across(command, to) => vec![across(command, chosen(self.database)?, to)?],
            Parsed::Split(Split { parts, .. }) => {
                let database = chosen(self.database)?;
                let mut commands: Vec<_> = parts.into_iter().map(|part| part.command).collect();
                commands.iter_mut().for_each(|command| command.place_in(database));
                if self.transaction.is_none() {
                    commands.into_iter().for_each(|command| self.add(vec![command]));
                    return Ok(());
                }
                commands
            }
            Parsed::Script(ScriptCommand::Function(change)) => {
                self.functions.push(*change);
                return Ok(());
            }
            _ => {
                return Err(ReplyError::err(
                    "it names no keys, and could hit those of others here",
                ));
            }
        };
        match &mut self.transaction {
            Some(transaction) => transaction.extend(commands),
            None => self.add(commands),
        }
        Ok(())
    }

    /// Adds commands between which nothing may come, if they are on one bucket.
    fn add(&mut self, commands: Vec<Command>) {
        if commands.is_empty() {
            return;
        }
        let bytes = commands.iter().map(Command::bytes).sum::<usize>();
        // No request could carry them together.
        if bytes > VALUE_BYTES_MAX && commands.len() > 1 {
            return commands.into_iter().for_each(|command| self.add(vec![command]));
        }
        if self.count + commands.len() > COMMANDS_MAX || self.bytes + bytes > ROUND_BYTES {
            self.end_round();
        }
        let mut buckets = commands.iter().flat_map(Command::buckets);
        let first = if self.has_one_group { Some(Bucket(0)) } else { buckets.next() };
        let are_one = |first: &Bucket| self.has_one_group || buckets.all(|one| one == *first);
        if let Some(first) = first.filter(are_one) {
            self.count += commands.len();
            self.bytes += bytes;
            self.open.entry(first).or_default().extend(commands);
            return;
        }
        self.end_round();
        self.rounds.push(vec![as_one(commands)]);
    }

    fn end_round(&mut self) {
        (self.count, self.bytes) = (0, 0);
        let round: Round = std::mem::take(&mut self.open).into_values().map(as_one).collect();
        if !round.is_empty() {
            self.rounds.push(round);
        }
    }

    /// All that has come, one round after the other.
    pub(super) fn rounds(&mut self) -> Vec<Round> {
        self.end_round();
        std::mem::take(&mut self.rounds)
    }
}

pub(super) fn as_one(mut commands: Vec<Command>) -> Command {
    match commands.len() {
        1 => commands.remove(0),
        _ => Command::Together { watched: Vec::new(), commands },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many commands each part of each round has, in order of size.
    fn rounds(lines: &[&str]) -> Vec<Vec<usize>> {
        rounds_of(Stream::default(), lines)
    }

    fn rounds_of(mut stream: Stream, lines: &[&str]) -> Vec<Vec<usize>> {
        for line in lines {
            let words: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
            stream.take(&words).unwrap();
        }
        let size = |command: &Command| match command {
            Command::Together { commands, .. } => commands.len(),
            _ => 1,
        };
        let sizes = |round: &Round| {
            let mut sizes: Vec<_> = round.iter().map(size).collect();
            sizes.sort_unstable();
            sizes
        };
        stream.rounds().iter().map(sizes).collect()
    }

    #[test]
    fn what_belongs_together_keeps_its_order() {
        assert_eq!(rounds(&["SELECT 0", "SET a 1", "PING"]), [[1]]);
        assert_eq!(rounds(&["INCR a", "INCR a", "INCR b", "INCR a"]), [[1, 3]]);
        // b and then both, which has to wait for it.
        assert_eq!(rounds(&["INCR b", "RENAME a b", "INCR a"]), [[1], [1], [1]]);
        assert_eq!(rounds(&["MULTI", "INCR a", "INCR a", "EXEC"]), [[2]]);
        assert_eq!(rounds(&["MULTI", "INCR a", "INCR b", "EXEC", "INCR a"]), [vec![2], vec![1]]);
        assert_eq!(rounds(&["MULTI", "EXEC"]), Vec::<Vec<usize>>::new());
        assert_eq!(rounds(&["DEL a b", "INCR a"]), [[1, 2]], "nobody sees the order of these");
        assert_eq!(rounds_of(Stream::new(true, 0), &["INCR b", "RENAME a b", "INCR a"]), [[3]]);
        let many: Vec<String> = (0..3_000).map(|n| format!("SET {n} v")).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        assert_eq!(rounds(&many).len(), 12);
    }

    #[test]
    fn a_transaction_that_no_request_could_carry_goes_in_parts() {
        let set = format!("SET a {}", "v".repeat(VALUE_BYTES_MAX / 2));
        assert_eq!(rounds(&["MULTI", &set, &set, "INCR a", "EXEC"]), [[1], [1], [1]]);
    }

    #[test]
    fn a_trim_is_taken_as_redis_has_rewritten_it() {
        let lines =
            ["XADD s NOMKSTREAM MAXLEN = 5 LIMIT 100 1-1 LIMIT 1", "XTRIM s LIMIT 9 MINID = 1"];
        assert_eq!(rounds(&lines), [[2]]);
    }

    #[test]
    fn what_is_on_no_key_is_refused() {
        let mut stream = Stream::default();
        for line in ["FLUSHALL", "SWAPDB 0 1", "NONSENSE"] {
            let words: Vec<_> = line.split(' ').map(Bytes::from).collect();
            assert!(stream.take(&words).is_err(), "{line}");
        }
        assert!(stream.rounds().is_empty());
    }
}
