//! What is known of a command before it is carried out: whether it writes or adds, and how large it is.

use super::{Command, GetExpiry, ScanPage};
use crate::kv::eval::ScriptCommand;
use crate::kv::functions::FunctionCommand;
use crate::kv::spec::flag;
use crate::kv::whole::ClusterWide;
use crate::shard::bucket_of;
use bytes::Bytes;

impl Command {
    /// Whether it may change state.
    #[must_use]
    pub fn is_write(&self) -> bool {
        match self {
            Self::Set { .. }
            | Self::SetNx { .. }
            | Self::GetDel { .. }
            | Self::Append { .. }
            | Self::SetRange { .. }
            | Self::IncrBy { .. }
            | Self::IncrByFloat { .. }
            | Self::IncrByDecimal { .. }
            | Self::MSet { .. }
            | Self::MSetNx { .. }
            | Self::Del { .. }
            | Self::Expire { .. }
            | Self::Persist { .. }
            | Self::Rename { .. }
            | Self::Copy { .. }
            | Self::Watch { .. }
            | Self::Flush => true,
            Self::GetEx { expiry, .. } => *expiry != GetExpiry::Keep,
            Self::Eval(eval) | Self::Call { eval, .. } => !eval.is_read_only,
            Self::Limited { command, .. } | Self::Heard { command, .. } | Self::Traced(command) => {
                command.is_write()
            }
            Self::Script(ScriptCommand::Function(command)) => command.is_write(),
            Self::Script(command) => !matches!(command, ScriptCommand::Exists(_)),
            Self::Whole { what, .. } => {
                matches!(
                    what,
                    ClusterWide::FlushAll | ClusterWide::FlushDatabase | ClusterWide::Swap(..)
                )
            }
            Self::Move { .. }
            | Self::FlushDatabase { .. }
            | Self::Compare { .. }
            | Self::Save { .. }
            | Self::Publish(_) => true,
            Self::DbSizes | Self::ServedSizes | Self::RandomKeyOf { .. } => false,
            Self::Words(words) | Self::Within { words, .. } => words.is_write(),
            Self::Together { commands, .. } => commands.iter().any(Self::is_write),
            Self::Get { .. }
            | Self::Strlen { .. }
            | Self::GetRange { .. }
            | Self::MGet { .. }
            | Self::Exists { .. }
            | Self::Touch { .. }
            | Self::Type { .. }
            | Self::Ttl { .. }
            | Self::Scan(_)
            | Self::RandomKey { .. }
            | Self::DbSize
            | Self::CountKeys { .. }
            | Self::KeysInBucket { .. }
            | Self::At(_)
            | Self::Describe { .. } => false,
        }
    }

    /// Whether it may add data; refused while the disk is nearly full.
    #[must_use]
    pub fn grows(&self) -> bool {
        self.may_grow(true)
    }

    /// The same where scripts are left to find that out as they run.
    #[must_use]
    pub fn grows_without_scripts(&self) -> bool {
        self.may_grow(false)
    }

    fn may_grow(&self, with_scripts: bool) -> bool {
        match self {
            Self::Words(words) => words.spec().is(flag::DENYOOM),
            Self::Limited { command, .. } | Self::Heard { command, .. } | Self::Traced(command) => {
                command.may_grow(with_scripts)
            }
            // A script that is refused would leave it half done.
            Self::Together { commands, .. } => commands.iter().any(Self::grows),
            Self::Eval(_) | Self::Call { .. } | Self::Script(ScriptCommand::Load(_)) => {
                with_scripts && self.is_write()
            }
            Self::Script(ScriptCommand::Function(command)) => {
                matches!(**command, FunctionCommand::Load(..) | FunctionCommand::Restore(..))
            }
            // Into another bucket a collection is copied.
            Self::Rename { from, to, .. } | Self::Move { from, to } => {
                bucket_of(from) != bucket_of(to)
            }
            Self::GetDel { .. }
            | Self::Del { .. }
            | Self::Expire { .. }
            | Self::Persist { .. }
            | Self::GetEx { .. }
            | Self::Watch { .. }
            | Self::Script(_)
            | Self::Whole { .. }
            | Self::FlushDatabase { .. }
            | Self::Compare { .. }
            | Self::Save { .. }
            | Self::Publish(_)
            | Self::Flush => false,
            _ => self.is_write(),
        }
    }

    /// Whether it runs a script or a function, by itself or within a transaction.
    #[must_use]
    pub fn has_script(&self) -> bool {
        match self {
            Self::Eval(_) | Self::Call { .. } => true,
            Self::Limited { command, .. } | Self::Heard { command, .. } | Self::Traced(command) => {
                command.has_script()
            }
            Self::Together { commands, .. } => commands.iter().any(Self::has_script),
            _ => false,
        }
    }

    /// Bytes of its keys and values: what it is charged with wherever bytes are limited.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Set { key, value, .. }
            | Self::SetNx { key, value }
            | Self::Append { key, value }
            | Self::SetRange { key, value, .. }
            | Self::IncrByFloat { key, by: value }
            | Self::IncrByDecimal { key, by: value } => key.len() + value.len(),
            Self::Rename { from, to, .. }
            | Self::Copy { from, to, .. }
            | Self::Move { from, to } => from.len() + to.len(),
            Self::MGet { keys }
            | Self::Del { keys }
            | Self::Exists { keys }
            | Self::Touch { keys }
            | Self::Watch { keys } => keys.iter().map(|key| key.len() + 8).sum(),
            Self::MSet { pairs } | Self::MSetNx { pairs } => {
                pairs.iter().map(|(key, value)| key.len() + value.len() + 16).sum()
            }
            Self::Scan(ScanPage { pattern, kind, .. })
            | Self::Whole { what: ClusterWide::Scan { pattern, kind, .. }, .. } => {
                16 + pattern.iter().chain(kind).map(Bytes::len).sum::<usize>()
            }
            Self::Words(words) | Self::Within { words, .. } => words.bytes(),
            Self::Publish(news) => news.bytes(),
            Self::Eval(eval) => eval.bytes(),
            Self::Call { function, eval } => function.len() + eval.bytes(),
            Self::Traced(command) => command.bytes(),
            Self::Heard { audience, command } => audience.bytes() + command.bytes(),
            Self::Limited { rights, command } => rights.bytes() + command.bytes(),
            Self::Script(ScriptCommand::Function(command)) => command.bytes(),
            Self::Script(ScriptCommand::Load(text)) => text.len(),
            Self::Script(ScriptCommand::Exists(names)) => names.len() * 20,
            Self::Whole { what: ClusterWide::Keys { pattern }, .. } => pattern.len(),
            Self::Together { watched, commands } => {
                let commands = commands.iter().map(|command| command.bytes() + 32);
                commands.sum::<usize>()
                    + watched.iter().map(|(key, _)| key.len() + 24).sum::<usize>()
            }
            _ => self.first_key().map_or(0, Bytes::len),
        }
    }
}
