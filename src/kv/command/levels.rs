//! From which feature level on all nodes know a command.

use super::{Command, Describe};
use crate::kv::audience::AUDIENCE_LEVEL;
use crate::kv::eval::ScriptCommand;
use crate::kv::flow::{ALL_READS_LEVEL, BRIEF_BYTES_MAX, LISTS_LEVEL};
use crate::kv::pubsub::SAID_LEVEL;
use crate::kv::whole::ClusterWide;
use crate::kv::words::Words;

/// The feature level from which on all nodes know [`Command::IncrByDecimal`].
const DECIMALS_LEVEL: u32 = 2;
/// The same for [`Command::Words`], [`Command::Together`] and [`Command::Watch`].
const TYPES_LEVEL: u32 = 3;
/// The same for [`Command::Eval`] and all that follow it.
const SCRIPTS_LEVEL: u32 = 4;
/// The first feature level at which replicas are compared.
const COMPARE_LEVEL: u32 = 5;
/// The first feature level at which values are dumped and backed up.
const DUMPS_LEVEL: u32 = 6;
/// The first feature level with functions, users, and all of OBJECT.
const FUNCTIONS_LEVEL: u32 = 7;
/// The first feature level with SWAPDB and [`Command::Traced`].
const SWAP_LEVEL: u32 = 8;
/// The first feature level with [`Command::ServedSizes`].
const SERVED_LEVEL: u32 = 17;
/// The first feature level with [`Command::At`].
const AT_LEVEL: u32 = 31;

impl Command {
    /// Makes it the command that a cluster of this feature level has for the same.
    pub fn renew(&mut self, level: u32) {
        if level >= DECIMALS_LEVEL
            && let Self::IncrByFloat { key, by } = self
        {
            *self = Self::IncrByDecimal { key: std::mem::take(key), by: std::mem::take(by) };
        }
        if let Self::Together { commands, .. } = self {
            commands.iter_mut().for_each(|command| command.renew(level));
        }
    }

    /// Whether a cluster would do it better at a later feature level than this, or only then.
    #[must_use]
    pub fn awaits(&self, level: u32) -> bool {
        !self.is_known(level) || level < DECIMALS_LEVEL && matches!(self, Self::IncrByFloat { .. })
    }

    /// Whether all nodes of a cluster of this feature level know it.
    #[must_use]
    pub fn is_known(&self, level: u32) -> bool {
        match self {
            Self::Whole { what: ClusterWide::Swap(..), .. } => level >= SWAP_LEVEL,
            Self::Traced(command) => level >= SWAP_LEVEL && command.is_known(level),
            Self::Heard { command, .. } => level >= AUDIENCE_LEVEL && command.is_known(level),
            Self::Limited { command, .. } => level >= FUNCTIONS_LEVEL && command.is_known(level),
            Self::Call { .. } | Self::Script(ScriptCommand::Function(_)) => {
                level >= FUNCTIONS_LEVEL
            }
            Self::Eval(_)
            | Self::Script(_)
            | Self::Whole { .. }
            | Self::Move { .. }
            | Self::DbSizes
            | Self::RandomKeyOf { .. }
            | Self::FlushDatabase { .. } => level >= SCRIPTS_LEVEL,
            Self::Together { commands, .. } => {
                level >= TYPES_LEVEL && commands.iter().all(|command| command.is_known(level))
            }
            Self::Words(words) => level >= words.spec().level,
            Self::Within { words, .. } => level >= LISTS_LEVEL.max(words.spec().level),
            Self::Watch { .. } => level >= TYPES_LEVEL,
            Self::Compare { .. } => level >= COMPARE_LEVEL,
            Self::ServedSizes => level >= SERVED_LEVEL,
            Self::Publish(_) => level >= SAID_LEVEL,
            Self::At(_) => level >= AT_LEVEL,
            Self::Save { .. } => level >= DUMPS_LEVEL,
            Self::Describe { what: Describe::Encoding | Describe::Memory, .. } => true,
            Self::Describe { .. } => level >= FUNCTIONS_LEVEL,
            _ => true,
        }
    }

    /// Whether it is a script with keys, and all nodes know [`Command::Traced`].
    #[must_use]
    pub fn is_traceable(&self, level: u32) -> bool {
        /// The trace names them, beside a reply that may be as large as any.
        const KEYS_BYTES_MAX: usize = 64 * 1024;
        let (Self::Eval(eval) | Self::Call { eval, .. }) = self else { return false };
        let bytes: usize = eval.keys.iter().map(|key| key.len() + 1).sum();
        level >= SWAP_LEVEL && (1..=KEYS_BYTES_MAX).contains(&bytes)
    }

    /// The same that asks for a short reply, if the reply may be of any size and all nodes know how to go on then.
    #[must_use]
    pub fn briefly(self, level: u32) -> Self {
        match self {
            Self::Words(words)
                if words.spec().brief_level.is_some_and(|first| level >= first)
                    && words.patience().is_none() =>
            {
                Self::Within { words, bytes: BRIEF_BYTES_MAX }
            }
            command => command,
        }
    }

    /// A write that stores nothing, as the read that answers the same: that needs no entry in the log.
    #[must_use]
    pub fn preferring_read(self, level: u32) -> Self {
        let read = self.is_write().then(|| self.as_long_read(level)).flatten();
        read.map_or(self, Self::Words)
    }

    /// By which words its reply can be told at any size, if all nodes know how.
    #[must_use]
    pub fn as_long_read(&self, level: u32) -> Option<Words> {
        match self {
            Self::Words(words) if level >= ALL_READS_LEVEL => words.as_read(),
            _ => None,
        }
    }
}
