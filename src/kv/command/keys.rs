//! The keys of a command, and so the buckets that it needs.

use super::Command;
use crate::database::{shown, split, stored};
use crate::ids::Bucket;
use crate::kv::eval::ScriptCommand;
use crate::kv::{ReplyError, exceeded};
use crate::shard::bucket_of;
use bytes::Bytes;
use std::collections::BTreeSet;

/// Where each command has its keys, for those who read them and for those who change them.
macro_rules! any_key {
    ($command:expr, $is_wanted:expr, $iter:ident, $any_key:ident) => {
        match $command {
            Self::Get { key }
            | Self::Set { key, .. }
            | Self::SetNx { key, .. }
            | Self::GetDel { key }
            | Self::GetEx { key, .. }
            | Self::Append { key, .. }
            | Self::Strlen { key }
            | Self::GetRange { key, .. }
            | Self::SetRange { key, .. }
            | Self::IncrBy { key, .. }
            | Self::IncrByFloat { key, .. }
            | Self::IncrByDecimal { key, .. }
            | Self::Type { key }
            | Self::Expire { key, .. }
            | Self::Ttl { key, .. }
            | Self::Persist { key }
            | Self::Describe { key, .. } => $is_wanted(key),
            Self::Rename { from, to, .. }
            | Self::Copy { from, to, .. }
            | Self::Move { from, to } => $is_wanted(from) || $is_wanted(to),
            Self::MGet { keys }
            | Self::Del { keys }
            | Self::Exists { keys }
            | Self::Touch { keys }
            | Self::Watch { keys } => keys.$iter().any(&mut *$is_wanted),
            Self::MSet { pairs } | Self::MSetNx { pairs } => {
                pairs.$iter().any(|(key, _)| $is_wanted(key))
            }
            Self::Words(words) | Self::Within { words, .. } => words.$any_key(&mut *$is_wanted),
            Self::Eval(eval) | Self::Call { eval, .. } => eval.keys.$iter().any(&mut *$is_wanted),
            Self::Limited { command, .. } | Self::Heard { command, .. } | Self::Traced(command) => {
                command.$any_key(&mut *$is_wanted)
            }
            Self::Together { watched, commands } => {
                watched.$iter().any(|(key, _)| $is_wanted(key))
                    || commands.$iter().any(|command| command.$any_key(&mut *$is_wanted))
            }
            Self::Scan(_)
            | Self::RandomKey { .. }
            | Self::DbSize
            | Self::Flush
            | Self::Script(_)
            | Self::Whole { .. }
            | Self::DbSizes
            | Self::ServedSizes
            | Self::RandomKeyOf { .. }
            | Self::FlushDatabase { .. }
            | Self::CountKeys { .. }
            | Self::KeysInBucket { .. }
            | Self::Compare { .. }
            | Self::Save { .. }
            | Self::At(_)
            | Self::Publish(_) => false,
        }
    };
}

impl Command {
    /// Makes it one on the same keys of another database than 0.
    pub fn place_in(&mut self, database: u8) {
        if let Self::Eval(eval) | Self::Call { eval, .. } = self {
            eval.database = database;
        }
        if database > 0 {
            self.any_key_mut(&mut |key| {
                *key = stored(database, key);
                false
            });
        }
    }

    /// Shows its keys until one is as wanted; whether one is.
    pub(in crate::kv) fn any_key<'a>(
        &'a self,
        is_wanted: &mut dyn FnMut(&'a Bytes) -> bool,
    ) -> bool {
        any_key!(self, is_wanted, iter, any_key)
    }

    /// The same to change them.
    fn any_key_mut(&mut self, is_wanted: &mut dyn FnMut(&mut Bytes) -> bool) -> bool {
        any_key!(self, is_wanted, iter_mut, any_key_mut)
    }

    /// The bucket it belongs to; `None` if it concerns a whole group.
    #[must_use]
    pub fn bucket(&self) -> Option<Bucket> {
        match self {
            Self::CountKeys { bucket } | Self::KeysInBucket { bucket, .. } | Self::At(bucket) => {
                Some(*bucket)
            }
            Self::Together { commands, .. } if matches!(commands[..], [Self::At(_), ..]) => {
                commands[0].bucket()
            }
            Self::Limited { command, .. } | Self::Heard { command, .. } | Self::Traced(command) => {
                command.bucket()
            }
            Self::Script(ScriptCommand::Function(command)) => Some(command.bucket()),
            // Without a key they are anybody's who has the first bucket.
            Self::Eval(_) | Self::Call { .. } | Self::Whole { .. } | Self::Together { .. } => {
                Some(self.first_key().map_or(Bucket(0), |key| bucket_of(key)))
            }
            _ => self.first_key().map(|key| bucket_of(key)),
        }
    }

    /// Its first key.
    #[must_use]
    pub fn first_key(&self) -> Option<&Bytes> {
        let mut first = None;
        self.any_key(&mut |key| {
            first = Some(key);
            true
        });
        first
    }

    /// All its keys, as its client knows them.
    #[must_use]
    pub fn shown_keys(&self) -> BTreeSet<Bytes> {
        self.stored_keys().iter().map(shown).collect()
    }

    /// Its keys with their databases, in their order.
    #[must_use]
    pub fn stored_keys(&self) -> Vec<Bytes> {
        let mut keys = Vec::new();
        self.each_key(|key| keys.push(key.clone()));
        keys
    }

    /// Shows those one by one.
    pub(crate) fn each_key(&self, mut each: impl FnMut(&Bytes)) {
        self.any_key(&mut |key| {
            each(key);
            false
        });
    }

    /// For commands that have not come through the parser. A key may have its database's mark, but no second one:
    /// SWAPDB would take the first off, and bring its first row into another bucket than the rest.
    pub(crate) fn check_marks(&self) -> Result<(), ReplyError> {
        let is_reserved = self.any_key(&mut |key| split(split(key).1).0 > 0);
        if is_reserved { Err(ReplyError::err(exceeded::RESERVED)) } else { Ok(()) }
    }

    /// Whether this read is known to look at no other keys.
    pub(crate) fn reads_named_keys(&self) -> bool {
        match self {
            Self::Get { .. }
            | Self::GetEx { .. }
            | Self::MGet { .. }
            | Self::Strlen { .. }
            | Self::GetRange { .. }
            | Self::Exists { .. }
            | Self::Touch { .. }
            | Self::Type { .. }
            | Self::Describe { .. }
            | Self::Ttl { .. }
            | Self::Script(ScriptCommand::Exists(_)) => true,
            // The patterns of SORT stand for keys.
            Self::Words(words) | Self::Within { words, .. } => {
                !matches!(words.spec().name, "sort" | "sort_ro")
            }
            Self::Together { commands, .. } => commands.iter().all(Self::reads_named_keys),
            _ => false,
        }
    }

    /// Whether its client waits at them for something to take.
    pub(crate) fn waits(&self) -> bool {
        matches!(self, Self::Words(words) if words.patience().is_some())
    }

    /// How many keys it watches, if it is a transaction.
    #[must_use]
    pub fn watched(&self) -> usize {
        if let Self::Together { watched, .. } = self { watched.len() } else { 0 }
    }

    /// The buckets of all its keys, first those that it watches.
    #[must_use]
    pub fn buckets(&self) -> Vec<Bucket> {
        let mut buckets = Vec::new();
        self.add_buckets(&mut buckets);
        buckets
    }

    pub(in crate::kv) fn add_buckets(&self, buckets: &mut Vec<Bucket>) {
        if let Self::Together { watched, commands } = self {
            buckets.extend(watched.iter().map(|(key, _)| bucket_of(key)));
            return commands.iter().for_each(|command| command.add_buckets(buckets));
        }
        let before = buckets.len();
        self.any_key(&mut |key| {
            buckets.push(bucket_of(key));
            false
        });
        if buckets.len() == before {
            buckets.extend(self.bucket());
        }
    }

    /// Whether it has keys of several buckets that must be together.
    pub(crate) fn spans_buckets(&self) -> bool {
        self.has_several_keys() && self.buckets().windows(2).any(|two| two[0] != two[1])
    }

    /// Whether it may have keys of several buckets that must be together.
    #[must_use]
    pub fn has_several_keys(&self) -> bool {
        match self {
            Self::Words(words) | Self::Within { words, .. } => words.has_several_keys(),
            Self::Eval(eval) | Self::Call { eval, .. } => eval.keys.len() > 1,
            Self::Limited { command, .. } | Self::Heard { command, .. } | Self::Traced(command) => {
                command.has_several_keys()
            }
            Self::Rename { .. }
            | Self::Copy { .. }
            | Self::MSetNx { .. }
            | Self::Watch { .. }
            | Self::Together { .. } => true,
            _ => false,
        }
    }
}
