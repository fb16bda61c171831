//! The scripts that the group knows by their names, and how one of them runs. Their texts are part of the
//! replicated state, so that all replicas know the same ones, also after a restart.
//!
//! There is room for so many: those that were not used since they came last in the row go first.

use super::fault::{Answer, OpenError};
use super::layout::Layout;
use super::state::{Machine, Programs};
use crate::codec;
use crate::kv::eval::{
    Digest, Eval, Prepared, SCRIPT_BYTES_MAX, ScriptCommand, grammar_of, grammar_of_stored,
};
use crate::kv::reply::{Reply, ReplyError};
use crate::lua::Grammar;
use crate::rows::Rows;
use bytes::Bytes;
use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

const NAME: &[u8] = b"script";
/// Scripts that are known at a time, and bytes of their texts.
const KNOWN_MAX: usize = 1_000;
const KNOWN_BYTES_MAX: usize = 16 * SCRIPT_BYTES_MAX;
/// From this feature level on a script does not make room for itself, and to load it again is a use.
const NEWCOMER_LEVEL: u32 = 13;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Scripts {
    known: BTreeMap<Digest, Known>,
    /// By when they came, or came anew.
    row: BTreeMap<u64, Digest>,
    bytes: usize,
    dirty: BTreeSet<Digest>,
}

#[derive(Debug)]
struct Known {
    place: u64,
    was_used: bool,
    text: Bytes,
    /// Read when it first runs here: by each grammar.
    prepared: [OnceLock<Result<Prepared, ReplyError>>; Grammar::Full as usize + 1],
    /// The grammar by which it was found to be a script, without being kept: every group is given
    /// every script that is loaded, and it takes many times its text.
    checked: Cell<Option<Grammar>>,
}

impl Known {
    fn check(&self, level: u32) -> Result<(), ReplyError> {
        let grammar = grammar_of_stored(level);
        if self.checked.get() != Some(grammar) {
            Prepared::new(&self.text, grammar)?;
            self.checked.set(Some(grammar));
        }
        Ok(())
    }

    fn prepared(&self, level: u32) -> Result<Prepared, ReplyError> {
        let grammar = grammar_of_stored(level);
        let prepared = &self.prepared[grammar as usize];
        prepared.get_or_init(|| Prepared::new(&self.text, grammar)).clone()
    }
}

impl Scripts {
    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, OpenError> {
        let (mut scripts, mut trouble) = (Self::default(), None);
        let (from, to) = layout.meta_range(NAME);
        rows.range(&from, &to, &mut |row, value| {
            let name = row.get(from.len()..).and_then(|name| name.try_into().ok()).map(Digest);
            trouble = match name {
                Some(name) => scripts.read(name, value).err(),
                None => Some(super::DamagedRow("scripts").into()),
            };
            trouble.is_none()
        });
        trouble.map_or(Ok(scripts), Err)
    }

    fn read(&mut self, name: Digest, value: &[u8]) -> Result<(), OpenError> {
        let (place, was_used, text) =
            codec::decode(value).map_err(|error| OpenError::Row { row: "script", error })?;
        self.insert(name, place, was_used, text);
        Ok(())
    }

    /// It is as it was when it was written last.
    pub(super) fn revert(&mut self, layout: Layout, rows: &impl Rows) -> Result<(), OpenError> {
        // All go before any comes back: one may have taken the place of another.
        for known in self.dirty.iter().filter_map(|name| self.known.remove(name)) {
            self.row.remove(&known.place);
            self.bytes -= known.text.len();
        }
        for name in std::mem::take(&mut self.dirty) {
            if let Some(value) = rows.get(&layout.meta(NAME, &name.0)) {
                self.read(name, &value)?;
            }
        }
        Ok(())
    }

    /// Writes the rows that changed.
    pub(super) fn flush(&mut self, layout: Layout, rows: &mut impl Rows) {
        for name in std::mem::take(&mut self.dirty) {
            let row = layout.meta(NAME, &name.0);
            match self.known.get(&name) {
                Some(known) => {
                    let value = codec::encode(&(known.place, known.was_used, &known.text));
                    rows.put(row, Bytes::from(value));
                }
                None => rows.delete(row),
            }
        }
    }

    fn insert(&mut self, name: Digest, place: u64, was_used: bool, text: Bytes) {
        self.bytes += text.len();
        self.row.insert(place, name);
        self.known.insert(
            name,
            Known { place, was_used, text, prepared: Default::default(), checked: Cell::default() },
        );
    }

    fn end(&self) -> u64 {
        self.row.last_key_value().map_or(0, |(place, _)| place + 1)
    }

    fn learn(&mut self, name: Digest, text: &Bytes, level: u32) {
        self.insert(name, self.end(), false, text.clone());
        self.dirty.insert(name);
        while (self.known.len() > KNOWN_MAX || self.bytes > KNOWN_BYTES_MAX)
            && let Some((_, first)) = self.row.pop_first()
        {
            let end = self.end();
            self.dirty.insert(first);
            match self.known.get_mut(&first) {
                // It has been of use: it goes to the end of the row.
                Some(known) if known.was_used || (first == name && level >= NEWCOMER_LEVEL) => {
                    (known.was_used, known.place) = (false, end);
                    self.row.insert(end, first);
                }
                _ => self.bytes -= self.known.remove(&first).map_or(0, |known| known.text.len()),
            }
        }
    }

    /// Texts of so many bytes at most: first those that were used, and of each kind the newest.
    pub(super) fn most_useful(&self, mut bytes: usize) -> Vec<Bytes> {
        let mut known = Vec::from_iter(self.known.values());
        known.sort_unstable_by_key(|known| Reverse((known.was_used, known.place)));
        let mut fits =
            |text: &Bytes| bytes.checked_sub(text.len()).map(|left| bytes = left).is_some();
        known.into_iter().map(|known| &known.text).filter(|text| fits(text)).cloned().collect()
    }

    /// Learns the scripts of another group, as far as none of its own has to go for them.
    pub(super) fn adopt(&mut self, texts: &[Bytes]) {
        for text in texts {
            let name = Digest::of(text);
            let fits = self.known.len() < KNOWN_MAX && self.bytes + text.len() <= KNOWN_BYTES_MAX;
            if fits && !self.known.contains_key(&name) {
                // Else it would keep its whole entry in memory.
                self.insert(name, self.end(), false, Bytes::copy_from_slice(text));
                self.dirty.insert(name);
            }
        }
    }

    /// The script that is asked for, which is learnt if its text came along.
    pub(super) fn take(&mut self, eval: &Eval, level: u32) -> Result<Prepared, ReplyError> {
        if !self.known.contains_key(&eval.name) {
            let text = eval.text.as_ref().ok_or_else(unknown)?;
            let prepared = Prepared::new(text, grammar_of(level))?;
            if Digest::of(text) != eval.name {
                return Err(ReplyError::err("the script has another name"));
            }
            self.learn(eval.name, text, level);
            return Ok(prepared);
        }
        self.used(eval.name).prepared(level)
    }

    /// One that is known has been of use.
    fn used(&mut self, name: Digest) -> &Known {
        let known = self.known.get_mut(&name).expect("it is known");
        if !std::mem::replace(&mut known.was_used, true) {
            self.dirty.insert(name);
        }
        known
    }

    pub(super) fn find(&self, eval: &Eval, level: u32) -> Result<Prepared, ReplyError> {
        match (self.known.get(&eval.name), &eval.text) {
            (Some(known), _) => known.prepared(level),
            (None, Some(text)) => Prepared::new(text, grammar_of(level)),
            (None, None) => Err(unknown()),
        }
    }
}

fn unknown() -> ReplyError {
    ReplyError::new("NOSCRIPT", "No matching script. Please use EVAL.")
}

impl Machine {
    pub(super) fn programs(&self) -> Programs {
        let libraries = &self.functions.libraries.by_name;
        Programs {
            scripts: self.scripts.known.len(),
            script_bytes: self.scripts.bytes,
            libraries: libraries.len(),
            library_bytes: libraries.values().map(|library| library.text.len()).sum(),
            functions: libraries.values().map(|library| library.functions.len()).sum(),
        }
    }

    pub(super) fn change_scripts(
        &mut self,
        rows: &mut impl Rows,
        command: &ScriptCommand,
    ) -> Answer {
        match command {
            ScriptCommand::Load(text) => {
                // Some clients load their scripts with every connection, or pipeline.
                let (name, level) = (Digest::of(text), self.budget.level());
                if let Some(known) = self.scripts.known.get(&name) {
                    known.check(level)?;
                    if level >= NEWCOMER_LEVEL {
                        self.scripts.used(name);
                    }
                } else {
                    Prepared::new(text, grammar_of(level))?;
                    self.scripts.learn(name, text, level);
                }
                Ok(Reply::text(name.to_string()))
            }
            ScriptCommand::Exists(names) => self.know_scripts(names),
            ScriptCommand::Function(command) => self.change_functions(rows, command),
            ScriptCommand::Flush => {
                let known = std::mem::take(&mut self.scripts.known);
                self.scripts.dirty.extend(known.into_keys());
                self.scripts.row.clear();
                self.scripts.bytes = 0;
                Ok(Reply::Ok)
            }
        }
    }

    pub(super) fn know_scripts(&self, names: &[Digest]) -> Answer {
        let known = names.iter().map(|name| Reply::flag(self.scripts.known.contains_key(name)));
        Ok(Reply::Array(known.collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::LEVEL_NEWEST;

    #[test]
    fn those_of_use_go_to_another_group_first_and_push_out_none_of_its_own() {
        let [mut from, mut to] = [(); 2].map(|()| Scripts::default());
        let texts =
            |name, count| Vec::from_iter((0..count).map(|it| Bytes::from(format!("{name}{it}"))));
        from.adopt(&texts("from", 4));
        from.used(Digest::of(b"from1"));
        let given = from.most_useful(17);
        assert_eq!(given, ["from1", "from3", "from2"]);
        to.adopt(&[texts("own", KNOWN_MAX - 2), vec![given[0].clone()]].concat());
        to.adopt(&given);
        let knows = |text: &str| to.known.contains_key(&Digest::of(text.as_bytes()));
        assert_eq!(["own0", "from1", "from3", "from2"].map(knows), [true, true, true, false]);
        assert_eq!(to.row.len(), KNOWN_MAX);
    }

    #[test]
    fn scripts_that_are_of_use_are_kept() {
        let mut scripts = Scripts::default();
        let text = |number: usize| Bytes::from(format!("return {number}"));
        let eval = |number, with_text: bool| Eval {
            database: 0,
            name: Digest::of(&text(number)),
            text: with_text.then(|| text(number)),
            keys: Vec::new(),
            arguments: Vec::new(),
            is_read_only: false,
            random: 0,
        };
        for number in 0..KNOWN_MAX {
            scripts.take(&eval(number, true), LEVEL_NEWEST).unwrap();
        }
        scripts.take(&eval(0, false), LEVEL_NEWEST).unwrap();
        scripts.take(&eval(KNOWN_MAX, true), LEVEL_NEWEST).unwrap();
        assert_eq!(scripts.known.len(), KNOWN_MAX);
        assert!(scripts.take(&eval(0, false), LEVEL_NEWEST).is_ok());
        assert_eq!(scripts.take(&eval(1, false), LEVEL_NEWEST).unwrap_err().code, "NOSCRIPT");
        let bytes: usize = scripts.known.values().map(|known| known.text.len()).sum();
        assert_eq!((scripts.bytes, scripts.row.len()), (bytes, KNOWN_MAX));
        // As clients do who load a script and then call it by its name.
        for number in 2 * KNOWN_MAX..4 * KNOWN_MAX {
            scripts.learn(Digest::of(&text(number)), &text(number), LEVEL_NEWEST);
            scripts.take(&eval(number, false), LEVEL_NEWEST).unwrap();
        }
    }
}
