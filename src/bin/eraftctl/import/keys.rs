//! Reads a dump file, and says what is to be done with its keys.

use super::lapses::{Fleeting, Lapses, now};
use super::steps::{Batch, Named, Step, Stop};
use super::value::{Value, WHOLE_BYTES_MAX};
use eraft::database::{DATABASES, prefix, split, stored};
use eraft::ids::Bucket;
use eraft::kv::Command;
use eraft::kv::functions::Policy;
use eraft::limits::{KEY_BYTES_MAX, PIPELINE_COMMANDS_MAX, VALUE_BYTES_MAX};
use eraft::rdb::{DumpFile, Part, RdbError, Record, sealed};
use eraft::shard::bucket_of;
use std::collections::BTreeSet;
use std::fs::File;
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;

/// A batch is sent with so many bytes.
const BATCH_BYTES: usize = 512 * 1024;

/// Which keys are taken over, and how.
#[derive(Clone, Debug, Default)]
pub(crate) struct Choice {
    /// In place of what is there already.
    pub(crate) replaces: bool,
    /// Only those of these buckets.
    pub(crate) buckets: Option<BTreeSet<Bucket>>,
    /// Where deadlines are remembered, if commands will follow.
    pub(crate) lapses: Option<Arc<Mutex<Lapses>>>,
}

impl Choice {
    fn note(&self, name: &Named, what: Fleeting, deadline: i64) {
        if let Some(lapses) = &self.lapses {
            let key = stored(u8::try_from(name.database).expect("others are refused"), &name.name);
            lapses.lock().expect("nobody else holds it").note(&key, what, deadline);
        }
    }
}

/// See the module's first lines.
pub(super) struct Reader {
    file: DumpFile<File>,
    choice: Choice,
    steps: mpsc::Sender<Step>,
    batch: Batch,
    bytes: usize,
}

impl Reader {
    pub(super) fn new(file: DumpFile<File>, choice: Choice, steps: mpsc::Sender<Step>) -> Self {
        Self { file, choice, steps, batch: Vec::new(), bytes: 0 }
    }

    /// Reads all of it.
    pub(super) fn run(mut self) -> Result<(), RdbError> {
        match self.read_all() {
            Ok(()) | Err(Stop::Unheard) => Ok(()),
            Err(Stop::Damaged(error)) => Err(error),
        }
    }

    fn say(&self, step: Step) -> Result<(), Stop> {
        Ok(self.steps.blocking_send(step)?)
    }

    fn read_all(&mut self) -> Result<(), Stop> {
        while let Some(record) = self.file.next_record()? {
            match record {
                Record::Key { database, key, deadline, kind } => {
                    self.read_key(Named { database, name: key }, deadline, kind)?;
                }
                // An earlier backup of a chain: the newest has all functions.
                Record::Functions(_) if self.choice.buckets.is_some() => {}
                Record::Functions(text) => {
                    let policy =
                        if self.choice.replaces { Policy::Replace } else { Policy::Repeat };
                    self.say(Step::Library(text, policy))?;
                }
            }
        }
        self.flush()
    }

    fn read_key(&mut self, name: Named, deadline: Option<i64>, kind: u8) -> Result<(), Stop> {
        let wanted = &self.choice.buckets;
        if wanted.as_ref().is_some_and(|wanted| !wanted.contains(&bucket_of(&name.name))) {
            return Ok(self.file.skip(kind)?);
        }
        // Numbers and lengths take a few bytes more than they do in our parts.
        self.file.keep(4 * WHOLE_BYTES_MAX, kind);
        if let Some(why) = obstacle(&name) {
            self.file.skip(kind)?;
            return self.say(Step::Refused(format!("{name}: {why}")));
        }
        if let Some(deadline) = deadline {
            self.choice.note(&name, Fleeting::Key, deadline);
            if deadline <= now() {
                self.file.skip(kind)?;
                return self.say(Step::Expired);
            }
        }
        let mut value = Value::new(&name, self.choice.replaces, deadline);
        let (steps, mut too_large) = (&self.steps, None);
        let read = self.file.read(kind, &mut |part| match part {
            Part::Text(text) if text.len() > VALUE_BYTES_MAX => {
                too_large = Some(text.len());
                Ok(())
            }
            Part::ExpiringField(.., deadline) => {
                let deadline = deadline.cast_signed();
                self.choice.note(&name, Fleeting::Field, deadline);
                if deadline <= now() { Ok(()) } else { value.take(part, steps) }
            }
            part => value.take(part, steps),
        });
        let refusal = match (read, too_large) {
            (Ok(_), Some(bytes)) => {
                format!("it has {bytes} bytes, and a value may have {VALUE_BYTES_MAX}")
            }
            (Ok(_), None) => {
                let whole = self.file.kept().map(|value| sealed(value, self.file.version()));
                let command = value.finish(whole, &self.steps)?;
                return command.map_or(Ok(()), |command| self.add(name, command));
            }
            (Err(Stop::Damaged(RdbError::Unsupported(why))), _) => why.to_owned(),
            (Err(stop), _) => return Err(stop),
        };
        self.say(Step::Refused(format!("{name}: {refusal}")))
    }

    fn add(&mut self, name: Named, command: Command) -> Result<(), Stop> {
        let bytes = command.bytes();
        if self.batch.len() == PIPELINE_COMMANDS_MAX || self.bytes + bytes > BATCH_BYTES {
            self.flush()?;
        }
        self.batch.push((name, command));
        self.bytes += bytes;
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Stop> {
        self.bytes = 0;
        let batch = std::mem::take(&mut self.batch);
        if !batch.is_empty() {
            self.say(Step::Batch(batch))?;
        }
        self.say(Step::At(self.file.position()))
    }
}

/// Why a key has no place here.
fn obstacle(name: &Named) -> Option<String> {
    if name.database >= u64::from(DATABASES) {
        return Some(format!("the last database is {}", DATABASES - 1));
    }
    // A large value would be put together under a short name first, and stay there.
    let most = KEY_BYTES_MAX - prefix(name.database as u8).len();
    if name.name.len() > most {
        return Some(format!("key is larger than {most} bytes"));
    }
    (split(&name.name).0 > 0).then(|| "keys that begin so are reserved".to_owned())
}
