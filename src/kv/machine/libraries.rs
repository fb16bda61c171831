//! The group's libraries of functions, in one row. How groups agree on them says
//! [`crate::kv::functions`].

use super::fault::{Answer, OpenError};
use super::layout::Layout;
use super::state::Machine;
use crate::effort::Effort;
use crate::kv::eval::{NO_WRITES, Prepared, grammar_of, grammar_of_stored};
use crate::kv::functions::{FunctionCommand, LIBRARIES_BYTES_MAX, Libraries, Policy, no_library};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::script::library::{RESTORE_STEPS_MAX, compile, load};
use crate::lua::{Grammar, Script};
use crate::rows::Rows;
use crate::{codec, rdb};
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

const NAME: &[u8] = b"functions";
/// From this feature level on the steps of all libraries of a dump count together.
const ALL_STEPS_LEVEL: u32 = 8;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Functions {
    pub(super) libraries: Libraries,
    /// Those that were called here, by name.
    compiled: RefCell<BTreeMap<(Bytes, Grammar), Script>>,
}

impl Functions {
    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, OpenError> {
        let Some(row) = rows.get(&layout.meta(NAME, &[])) else { return Ok(Self::default()) };
        let libraries =
            codec::decode(&row).map_err(|error| OpenError::Row { row: "functions", error })?;
        Ok(Self { libraries, ..Self::default() })
    }

    /// The function of this name, for FCALL or `FCALL_RO`.
    pub(super) fn find(
        &self,
        name: &[u8],
        only_reads: bool,
        level: u32,
    ) -> Result<Prepared, ReplyError> {
        let found = self.libraries.find(name);
        let (name, library, function) =
            found.ok_or_else(|| ReplyError::err("Function not found"))?;
        let is_read_only = function.flags.iter().any(|flag| flag == NO_WRITES);
        if only_reads && !is_read_only {
            return Err(ReplyError::err(
                "Can not execute a script with write flag using *_ro command.",
            ));
        }
        let grammar = grammar_of_stored(level);
        let script = match self.compiled.borrow_mut().entry((name.clone(), grammar)) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => new.insert(compile(&library.text, grammar)?.1).clone(),
        };
        Ok(Prepared { script, is_read_only, function: Some(function.name.clone()) })
    }
}

impl Machine {
    /// Takes these libraries if they are newer than its own.
    pub(super) fn adopt(&mut self, rows: &mut impl Rows, libraries: Libraries) {
        if libraries.version > self.functions.libraries.version {
            let row = codec::encode(&libraries);
            self.budget.wrote(row.len());
            rows.put(self.layout.meta(NAME, &[]), row.into());
            self.functions = Functions { libraries, ..Functions::default() };
        }
    }

    pub(super) fn change_functions(
        &mut self,
        rows: &mut impl Rows,
        command: &FunctionCommand,
    ) -> Answer {
        self.buckets.served(command.bucket())?;
        let (mut next, mut reply) = (self.functions.libraries.clone(), Reply::Ok);
        match command {
            FunctionCommand::Adopt(_, libraries) => {
                self.adopt(rows, libraries.clone());
                return self.served_ranges();
            }
            FunctionCommand::Load(text, policy) => {
                let grammar = grammar_of(self.budget.level());
                let (name, script) = compile(text, grammar)?;
                if !make_room(&mut next, &name, text, *policy) {
                    return Err(taken(format_args!("'{}'", name.escape_ascii())).into());
                }
                next.add(name.clone(), load(text, &script, self.budget.level(), &self.effort)?.0)?;
                reply = Reply::Bulk(name);
            }
            FunctionCommand::Restore(payload, policy) => {
                restore(&mut next, payload, *policy, self.budget.level(), &self.effort)?
            }
            FunctionCommand::Delete(name) => {
                drop(next.by_name.remove(name).ok_or_else(no_library)?)
            }
            FunctionCommand::Flush => next.by_name.clear(),
            reads => return self.tell_functions(reads),
        }
        if next != self.functions.libraries {
            // By the time, so that it is the newest also if this group lost entries in a recovery.
            next.version = next.version.saturating_add(1).max(self.meta.time.0);
            self.adopt(rows, next);
        }
        Ok(reply)
    }

    pub(super) fn tell_functions(&self, command: &FunctionCommand) -> Answer {
        self.buckets.served(command.bucket())?;
        let libraries = &self.functions.libraries;
        match command {
            FunctionCommand::List { pattern, with_code } => {
                Ok(libraries.list(pattern.as_deref(), *with_code))
            }
            FunctionCommand::Stats => Ok(libraries.stats()),
            FunctionCommand::Dump => {
                let mut writer = rdb::Writer::default();
                libraries.write(&mut writer);
                Ok(Reply::Bulk(rdb::sealed(writer.bytes, rdb::VERSION_OF_FUNCTIONS).into()))
            }
            FunctionCommand::Fetch => {
                let served: Vec<_> = self.owned_runs().into_iter().map(|(run, _)| run).collect();
                Ok(Reply::encoded(&(libraries, served)))
            }
            _ => Err(ReplyError::not_done("a write was sent as a read").into()),
        }
    }
}

fn taken(name: impl std::fmt::Display) -> ReplyError {
    ReplyError::err(format!("Library {name} already exists"))
}

/// Removes what is in the way of a library; whether it was allowed to.
fn make_room(libraries: &mut Libraries, name: &Bytes, text: &Bytes, policy: Policy) -> bool {
    libraries.by_name.remove(name).is_none_or(|before| match policy {
        Policy::Append => false,
        Policy::Repeat => before.text == text,
        Policy::Replace | Policy::Flush => true,
    })
}

fn restore(
    libraries: &mut Libraries,
    payload: &Bytes,
    policy: Policy,
    level: u32,
    effort: &Effort,
) -> Result<(), ReplyError> {
    let texts = rdb::libraries(payload, LIBRARIES_BYTES_MAX)
        .map_err(|error| ReplyError::err(error.to_string()))?;
    if policy == Policy::Flush {
        libraries.by_name.clear();
    }
    // All old ones go first: a function may have moved from one library to another.
    let (mut new, mut all_steps) = (Libraries::default(), 0);
    for text in texts {
        let (name, script) = compile(&text, grammar_of(level))?;
        if new.by_name.contains_key(&name) || !make_room(libraries, &name, &text, policy) {
            return Err(taken(name.escape_ascii()));
        }
        let (library, steps) = load(&text, &script, level, effort)?;
        all_steps += steps;
        if level >= ALL_STEPS_LEVEL && all_steps > RESTORE_STEPS_MAX {
            return Err(ReplyError::err(
                "the libraries take too long together: load them one by one",
            ));
        }
        new.add(name, library)?;
    }
    new.by_name.into_iter().try_for_each(|(name, library)| libraries.add(name, library))
}
