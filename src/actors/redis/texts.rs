//! Scripts that clients have sent to this node, for transactions that name them in another group.
//!
//! Clients take the plain port for one Redis: ioredis sends a script's text once on each connection, and then its
//! name. Within a transaction `-NOSCRIPT` comes too late to send the text again, since the rest is carried out.

use crate::ids::GroupId;
use crate::kv::{Command, Digest, Eval, SCRIPT_BYTES_MAX, ScriptCommand};
use bytes::Bytes;
use indexmap::IndexMap;
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// So many are kept, as in a group, and so many bytes.
const TEXTS_MAX: usize = 1_000;
const BYTES_MAX: usize = 4 * 1024 * 1024;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Texts(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// Each with the group that was sent it last, if that has learnt it.
    texts: IndexMap<Digest, (Bytes, Option<GroupId>)>,
    bytes: usize,
}

impl Texts {
    /// A command is about to go to this group.
    pub(super) fn see(&self, command: &mut Command, group: impl FnOnce() -> Option<GroupId>) {
        match command {
            Command::Eval(eval) if eval.text.is_some() => self.known().sent(eval, group()),
            Command::Traced(script) => self.see(script, group),
            Command::Together { commands, .. } if commands.iter().any(is_of_scripts) => {
                self.known().complete(commands, group());
            }
            _ => {}
        }
    }

    /// SCRIPT FLUSH.
    pub(super) fn forget(&self) {
        *self.known() = Known::default();
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_of_scripts(command: &Command) -> bool {
    matches!(command, Command::Eval(_) | Command::Script(ScriptCommand::Flush))
}

impl Known {
    fn sent(&mut self, eval: &Eval, group: Option<GroupId>) {
        if let Some(text) = eval.text.as_ref().filter(|text| text.len() <= SCRIPT_BYTES_MAX) {
            self.learn(eval.name, text, group.filter(|_| !eval.is_read_only));
        }
    }

    fn learn(&mut self, name: Digest, text: &[u8], group: Option<GroupId>) {
        if let Some((_, last)) = self.texts.get_mut(&name) {
            *last = group;
            return;
        }
        // The last ones go: an application's own scripts come first, before those that it makes up as it runs.
        while (self.texts.len() >= TEXTS_MAX || self.bytes + text.len() > BYTES_MAX)
            && let Some((_, (last, _))) = self.texts.pop()
        {
            self.bytes -= last.len();
        }
        self.bytes += text.len();
        self.texts.insert(name, (Bytes::copy_from_slice(text), group));
    }

    /// The first use of each script gets its text, unless the group has had that.
    fn complete(&mut self, commands: &mut [Command], group: Option<GroupId>) {
        let mut seen = BTreeSet::new();
        for command in commands {
            match command {
                Command::Script(ScriptCommand::Flush) => *self = Self::default(),
                Command::Eval(eval) if eval.text.is_some() => self.sent(eval, group),
                // A group learns nothing by EVAL_RO: each would need the text.
                Command::Eval(eval) if !eval.is_read_only && seen.insert(eval.name) => {
                    let known = self.texts.get(&eval.name).filter(|(_, last)| *last != group);
                    eval.text = known.map(|(text, _)| text.clone());
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_that_are_made_up_do_not_pile_up_nor_push_out_the_first() {
        let mut known = Known::default();
        for length in [1, 100_000] {
            for number in 0..2 * TEXTS_MAX {
                let name = Digest::of(format!("{length} {number}").as_bytes());
                known.learn(name, &vec![b' '; length], None);
                assert!(known.texts.len() <= TEXTS_MAX && known.bytes <= BYTES_MAX);
            }
        }
        assert!(known.texts.contains_key(&Digest::of(b"1 0")));
    }
}
