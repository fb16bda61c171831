//! Scripts that clients have sent to this node, for transactions that name them in another group.
//!
//! Clients take the plain port for one Redis: ioredis sends a script's text once on each connection, and then its
//! name. Within a transaction `-NOSCRIPT` comes too late to send the text again, since the rest is carried out.

use crate::ids::GroupId;
use crate::kv::{Command, Digest, Eval, Reply, SCRIPT_BYTES_MAX, ScriptCommand};
use crate::lock::locked;
use bytes::Bytes;
use indexmap::IndexMap;
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

/// So many are kept, as in a group, and so many bytes.
const TEXTS_MAX: usize = 1_000;
const BYTES_MAX: usize = 4 * 1024 * 1024;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Texts(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    texts: IndexMap<Digest, Text>,
    bytes: usize,
}

#[derive(Debug)]
struct Text {
    text: Bytes,
    /// The first group that has run it since a client last sent it. It does without the text, as a Redis would; others
    /// get it each time, since they may forget it and no client would know.
    home: Option<GroupId>,
}

/// A text without a home that is on its way to a group.
pub(super) type Lesson = (Digest, GroupId);

impl Texts {
    /// A command is about to go to this group; to none that is certain, if its slot moves.
    pub(super) fn see(
        &self,
        command: &mut Command,
        group: impl FnOnce() -> Option<GroupId>,
    ) -> Vec<Lesson> {
        match command {
            Command::Eval(eval) if eval.text.is_some() => {
                Vec::from_iter(self.known().sent(eval, group()))
            }
            Command::Traced(script) => self.see(script, group),
            Command::Together { commands, .. } if commands.iter().any(is_of_scripts) => {
                self.known().complete(commands, group())
            }
            _ => Vec::new(),
        }
    }

    /// The command that carried it was answered so.
    pub(super) fn answered(&self, (name, group): Lesson, reply: &Reply) {
        let has_run = match reply {
            Reply::Error(_) | Reply::NilArray => false,
            Reply::Array(replies) => !replies.iter().any(|it| matches!(it, Reply::Error(_))),
            _ => true,
        };
        if has_run && let Some(text) = self.known().texts.get_mut(&name) {
            text.home.get_or_insert(group);
        }
    }

    /// SCRIPT FLUSH.
    pub(super) fn forget(&self) {
        *self.known() = Known::default();
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        locked(&self.0)
    }
}

fn is_of_scripts(command: &Command) -> bool {
    matches!(command, Command::Eval(_) | Command::Script(ScriptCommand::Flush))
}

impl Known {
    fn sent(&mut self, eval: &Eval, group: Option<GroupId>) -> Option<Lesson> {
        let text = eval.text.as_ref().filter(|text| text.len() <= SCRIPT_BYTES_MAX)?;
        let home = &mut self.learn(eval.name, text).home;
        home.take_if(|home| Some(*home) != group);
        // A group learns nothing by EVAL_RO.
        group.filter(|_| home.is_none() && !eval.is_read_only).map(|group| (eval.name, group))
    }

    fn learn(&mut self, name: Digest, text: &[u8]) -> &mut Text {
        while !self.texts.contains_key(&name)
            && let Some(place) = self.next_to_go(text.len())
            && let Some((_, gone)) = self.texts.shift_remove_index(place)
        {
            self.bytes -= gone.text.len();
        }
        self.texts.entry(name).or_insert_with(|| {
            self.bytes += text.len();
            Text { text: Bytes::copy_from_slice(text), home: None }
        })
    }

    /// Which text makes room for one of so many bytes, if any has to.
    fn next_to_go(&self, bytes: usize) -> Option<usize> {
        if self.bytes + bytes > BYTES_MAX {
            return (0..self.texts.len()).max_by_key(|place| self.texts[*place].text.len());
        }
        // An application's own scripts come first, or with its next version; between them are those that it makes up.
        (self.texts.len() >= TEXTS_MAX).then_some(TEXTS_MAX / 2)
    }

    /// The first use of each script gets its text, unless it is at home.
    fn complete(&mut self, commands: &mut [Command], group: Option<GroupId>) -> Vec<Lesson> {
        let (mut seen, mut lessons) = (BTreeSet::new(), Vec::new());
        for command in commands {
            match command {
                Command::Script(ScriptCommand::Flush) => {
                    (*self, seen, lessons) = Default::default();
                }
                Command::Eval(eval) if eval.is_read_only => _ = self.sent(eval, group),
                Command::Eval(eval) if eval.text.is_some() => {
                    seen.insert(eval.name);
                    lessons.extend(self.sent(eval, group));
                }
                Command::Eval(eval) if seen.insert(eval.name) => {
                    let Some(Text { text, home }) = self.texts.get(&eval.name) else { continue };
                    eval.text = (home.is_none() || *home != group).then(|| text.clone());
                    lessons
                        .extend(group.filter(|_| home.is_none()).map(|group| (eval.name, group)));
                }
                _ => {}
            }
        }
        lessons
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::ReplyError;
    use crate::kv::parse::{Parsed, parse, resolve};

    fn command(line: &str) -> Command {
        let words = Vec::from_iter(line.split(' ').map(|word| Bytes::from(word.to_owned())));
        let Ok(Parsed::Data(command)) = parse(resolve(&words).unwrap(), &words) else { panic!() };
        command
    }

    #[test]
    fn a_text_goes_along_but_to_the_first_group_that_has_run_it() {
        let texts = Texts::default();
        let goes_along = |group: Option<u32>, reply: Reply| {
            let commands = vec![command(&format!("EVALSHA {} 0", Digest::of(b"return")))];
            let mut all = Command::Together { watched: Vec::new(), commands };
            let before = all.clone();
            for lesson in texts.see(&mut all, || group.map(GroupId)) {
                texts.answered(lesson, &reply);
            }
            all != before
        };
        let done = || Reply::Array(vec![Reply::Nil]);
        texts.see(&mut command("EVAL return 0"), || Some(GroupId(2)));
        assert!(goes_along(Some(2), Reply::NilArray));
        assert!(goes_along(Some(2), ReplyError::not_done("busy").into()));
        assert!(goes_along(Some(2), done()) && !goes_along(Some(2), done()));
        assert!([None, None, Some(1), Some(1)].into_iter().all(|it| goes_along(it, done())));
        texts.see(&mut command("EVAL return 0"), || Some(GroupId(1)));
        assert!(goes_along(Some(2), done()));
    }

    #[test]
    fn scripts_that_are_made_up_do_not_pile_up_nor_push_out_the_first_and_the_last() {
        let mut known = Known::default();
        for length in [1, 100_000] {
            for number in 0..2 * TEXTS_MAX {
                let name = Digest::of(format!("{length} {number}").as_bytes());
                known.learn(name, &vec![b' '; length]);
                assert!(known.texts.len() <= TEXTS_MAX && known.bytes <= BYTES_MAX);
            }
        }
        for number in [0, TEXTS_MAX / 2 - 1, 2 * TEXTS_MAX - 10] {
            assert!(known.texts.contains_key(&Digest::of(format!("1 {number}").as_bytes())));
        }
    }
}
