//! Libraries of functions (FUNCTION, FCALL), as they travel and are stored.
//!
//! Every group has all libraries, as one set with a version. Only the group that serves [`HOME`]
//! changes the set, so changes have one order. Who asked for one [spreads](Spreading) the result, and a
//! move of buckets takes the source's set along. A group takes a set only if it is newer than its own.

use super::glob;
use super::reply::{Reply, ReplyError};
use crate::ids::Bucket;
use crate::limits::BUCKETS;
use crate::rdb::{self, Writer};
use crate::shard::BucketRange;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The bucket whose group decides.
pub const HOME: Bucket = Bucket(0);
/// All libraries travel in one entry. These numbers are part of the replicated state machine.
const LIBRARIES_MAX: usize = 256;
/// Bytes of all their texts.
pub const LIBRARIES_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The only language.
const ENGINE: &str = "LUA";

/// FUNCTION.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FunctionCommand {
    /// Adds the library with this text; answers its name.
    Load(Bytes, Policy),
    /// Adds the libraries of a dump, all or none.
    Restore(Bytes, Policy),
    /// Removes the library of this name.
    Delete(Bytes),
    /// Removes all.
    Flush,
    /// Describes libraries.
    List {
        /// Only those whose names match this glob.
        pattern: Option<Bytes>,
        /// With their texts.
        with_code: bool,
    },
    /// All texts as Redis writes them.
    Dump,
    /// How many there are.
    Stats,
    /// Answers, encoded, the [`Libraries`] and the buckets that the group serves.
    Fetch,
    /// For the group of this bucket: takes these if they are newer. Answers, encoded, the buckets that
    /// it serves.
    Adopt(Bucket, Libraries),
}

/// What becomes of the libraries that are there when others are added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Policy {
    /// A name that is taken is refused.
    Append,
    /// The same, unless the text is the same, too.
    Repeat,
    /// One of the same name goes.
    Replace,
    /// All go.
    Flush,
}

impl FunctionCommand {
    /// Whether it makes a new version, which has to be spread.
    #[must_use]
    pub fn is_change(&self) -> bool {
        matches!(self, Self::Load(..) | Self::Restore(..) | Self::Delete(_) | Self::Flush)
    }

    pub(in crate::kv) fn is_write(&self) -> bool {
        self.is_change() || matches!(self, Self::Adopt(..))
    }

    /// The bucket to whose group it goes.
    #[must_use]
    pub fn bucket(&self) -> Bucket {
        if let Self::Adopt(bucket, _) = self { *bucket } else { HOME }
    }

    pub(in crate::kv) fn bytes(&self) -> usize {
        match self {
            Self::Load(text, _) | Self::Restore(text, _) | Self::Delete(text) => text.len(),
            Self::List { pattern, .. } => pattern.as_ref().map_or(0, Bytes::len),
            Self::Adopt(_, libraries) => libraries.bytes(),
            Self::Flush | Self::Dump | Self::Stats | Self::Fetch => 0,
        }
    }
}

/// The answer to FUNCTION DELETE of a name that no library has.
#[must_use]
pub fn no_library() -> ReplyError {
    ReplyError::err("Library not found")
}

/// The dump file that holds what FUNCTION DUMP answered.
///
/// # Errors
/// When that is damaged.
pub fn file_of(dump: &Bytes) -> Result<Bytes, ReplyError> {
    rdb::as_file(dump).map(Bytes::from).map_err(|error| ReplyError::err(error.to_string()))
}

/// All libraries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Libraries {
    /// Grows with each change; 0: there never was one.
    pub(in crate::kv) version: u64,
    pub(in crate::kv) by_name: BTreeMap<Bytes, Library>,
}

/// A library, and what it registered when it was loaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) struct Library {
    pub(in crate::kv) text: Bytes,
    /// By their names in lower case: as in Redis, FCALL finds them in any.
    pub(in crate::kv) functions: BTreeMap<Vec<u8>, Function>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) struct Function {
    pub(in crate::kv) name: Bytes,
    pub(in crate::kv) description: Option<Bytes>,
    pub(in crate::kv) flags: Vec<String>,
}

impl Libraries {
    /// Adds one whose name is free. After an error the set is of no more use.
    pub(in crate::kv) fn add(&mut self, name: Bytes, library: Library) -> Result<(), ReplyError> {
        if let Some((.., taken)) = library.functions.keys().find_map(|name| self.find(name)) {
            return Err(ReplyError::err(format!(
                "Function {} already exists",
                taken.name.escape_ascii()
            )));
        }
        self.by_name.insert(name, library);
        if self.by_name.len() > LIBRARIES_MAX || self.bytes() > LIBRARIES_BYTES_MAX {
            return Err(ReplyError::err(format!(
                "there is room for {LIBRARIES_MAX} libraries of {LIBRARIES_BYTES_MAX} bytes in all: \
                 remove some with FUNCTION DELETE"
            )));
        }
        Ok(())
    }

    /// The function of this name, with its library and the name of that.
    pub(in crate::kv) fn find(&self, name: &[u8]) -> Option<(&Bytes, &Library, &Function)> {
        let name = name.to_ascii_lowercase();
        self.by_name
            .iter()
            .find_map(|(own, library)| Some((own, library, library.functions.get(&name)?)))
    }

    fn functions(&self) -> impl Iterator<Item = &Function> {
        self.by_name.values().flat_map(|library| library.functions.values())
    }

    /// Bytes that they take, at most.
    pub(in crate::kv) fn bytes(&self) -> usize {
        const FIXED: usize = 80;
        let texts = self.by_name.iter().map(|(name, library)| name.len() + library.text.len());
        let facts = self
            .functions()
            .map(|one| 2 * one.name.len() + one.description.as_ref().map_or(0, Bytes::len));
        texts.chain(facts).map(|bytes| FIXED + bytes).sum()
    }

    /// Writes them as they stand in a dump.
    pub(in crate::kv) fn write(&self, writer: &mut Writer) {
        self.by_name.values().for_each(|library| writer.library(&library.text));
    }

    /// FUNCTION LIST.
    pub(in crate::kv) fn list(&self, pattern: Option<&[u8]>, with_code: bool) -> Reply {
        let pattern = pattern.unwrap_or(b"*").to_ascii_lowercase();
        let wanted = self
            .by_name
            .iter()
            .filter(|(name, _)| glob::matches(&pattern, &name.to_ascii_lowercase()));
        let shown = wanted.map(|(name, library)| {
            let functions = library.functions.values().map(Function::shown).collect();
            let code = with_code.then(|| ("library_code", Reply::Bulk(library.text.clone())));
            let facts = [
                ("library_name", Reply::Bulk(name.clone())),
                ("engine", Reply::text(ENGINE)),
                ("functions", Reply::Array(functions)),
            ];
            map(facts.into_iter().chain(code))
        });
        Reply::Array(shown.collect())
    }

    /// FUNCTION STATS. No function runs while its group answers.
    pub(in crate::kv) fn stats(&self) -> Reply {
        let counts = map([
            ("libraries_count", Reply::Integer(self.by_name.len() as i64)),
            ("functions_count", Reply::Integer(self.functions().count() as i64)),
        ]);
        map([("running_script", Reply::Nil), ("engines", map([(ENGINE, counts)]))])
    }
}

impl Function {
    fn shown(&self) -> Reply {
        map([
            ("name", Reply::Bulk(self.name.clone())),
            ("description", self.description.clone().map_or(Reply::Nil, Reply::Bulk)),
            ("flags", Reply::Set(self.flags.iter().cloned().map(Reply::Status).collect())),
        ])
    }
}

fn map(pairs: impl IntoIterator<Item = (&'static str, Reply)>) -> Reply {
    Reply::Map(pairs.into_iter().map(|(name, value)| (Reply::text(name), value)).collect())
}

/// Brings the newest libraries to whoever serves a bucket, one group after the other.
#[derive(Debug)]
pub struct Spreading {
    libraries: Option<Libraries>,
    left: BTreeSet<Bucket>,
    /// The version that all have had before.
    everywhere: u64,
}

impl Default for Spreading {
    fn default() -> Self {
        Self { libraries: None, left: (0..BUCKETS).map(Bucket).collect(), everywhere: 0 }
    }
}

impl Spreading {
    /// Begins anew. What has reached all by now is not sent again.
    pub fn renew(&mut self) {
        let spread = self.libraries.as_ref().filter(|_| self.left.is_empty());
        let everywhere = spread.map_or(self.everywhere, |libraries| libraries.version);
        *self = Self { everywhere, ..Self::default() };
    }

    /// What to send next; `None` when all have them.
    #[must_use]
    pub fn question(&self) -> Option<FunctionCommand> {
        self.question_among(|_| true)
    }

    /// The same as far as these buckets go.
    pub fn question_among(&self, counts: impl Fn(Bucket) -> bool) -> Option<FunctionCommand> {
        Some(match &self.libraries {
            None => FunctionCommand::Fetch,
            Some(libraries) if libraries.version == self.everywhere => return None,
            Some(libraries) => FunctionCommand::Adopt(
                *self.left.iter().find(|it| counts(**it))?,
                libraries.clone(),
            ),
        })
    }

    /// The reply to that.
    ///
    /// # Errors
    /// What to tell who asked for the change, if a group was not reached.
    pub fn hear(&mut self, reply: &Reply) -> Result<(), ReplyError> {
        let unreached =
            |_| ReplyError::outcome_unknown("not all groups have the functions yet: send it again");
        let served: Vec<BucketRange> = if self.libraries.is_some() {
            reply.decode().map_err(unreached)?
        } else {
            let (libraries, served) = reply.decode().map_err(unreached)?;
            self.libraries = Some(libraries);
            served
        };
        for bucket in served.into_iter().flat_map(BucketRange::buckets) {
            self.left.remove(&bucket);
        }
        Ok(())
    }
}
