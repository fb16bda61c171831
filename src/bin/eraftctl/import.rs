//! `import`: the keys of a Redis, from its dump file.
//!
//! ```text
//! a thread reads the file ─► steps: batches of small keys, large ones in pieces ─► up to eight batches under way
//! ```

mod functions;
mod keys;
mod lapses;
mod report;
mod steps;
mod value;

use crate::answer::{Answer, Trouble, print, print_json};
use crate::args::Import;
use crate::backup::refuse_as_dump;
use crate::progress::Progress;
use crate::reach::{Reach, newest};
use eraft::client::{Client, ClientError};
use eraft::kv::Reply;
use eraft::kv::parse::COMMAND_BYTES_MAX;
use eraft::limits::VALUE_BYTES_MAX;
use eraft::rdb::{DumpFile, RdbError, Record};
use functions::Libraries;
pub(crate) use functions::change_functions;
pub(crate) use keys::Choice;
use keys::Reader;
pub(crate) use lapses::{Lapses, now};
pub(crate) use report::Counts;
use std::fs::File;
use std::path::Path;
use steps::{Batch, Named, Piece, Step};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// From this feature level on nodes know RESTORE.
const LEVEL: u32 = 6;
/// Batches that are under way at a time.
const BATCHES_MAX: usize = 8;

/// Imports a file, and says what became of its keys.
pub(crate) async fn run(reach: &Reach, import: &Import) -> Result<Answer, Trouble> {
    let mut counts = Counts::default();
    let choice = Choice { replaces: import.replace, ..Choice::default() };
    let name = import.file.display().to_string();
    refuse_as_dump(&import.file)?;
    // A pipe can be read only once.
    if import.file.is_file() {
        check(&import.file).map_err(|error| match error {
            RdbError::Unsupported(why) => Trouble::new(format!("cannot read {name}: {why}")),
            error => Trouble::new(format!(
                "{name} is damaged or cannot be read, and nothing was imported: {error}"
            )),
        })?;
    }
    let loaded = load(reach, &import.file, choice, &mut counts).await;
    conclude(reach, &counts, &name, loaded)
}

/// Reads all of a file: only its end tells whether any value is damaged.
fn check(path: &Path) -> Result<(), RdbError> {
    let file = File::open(path)?;
    let mut progress = Progress::new(file.metadata()?.len());
    let mut file = DumpFile::new(file)?;
    while let Some(record) = file.next_record()? {
        if let Record::Key { kind, .. } = record {
            file.skip(kind)?;
        }
        progress.tell(file.position(), "checking the file");
    }
    Ok(())
}

/// Says what became of the keys, if anything did, and whether all are there.
pub(crate) fn conclude(
    reach: &Reach,
    counts: &Counts,
    from: &str,
    loaded: Result<(), Trouble>,
) -> Result<Answer, Trouble> {
    if loaded.is_ok() || counts.written > 0 {
        if reach.json { print_json(counts) } else { print(counts.text(from)) }?;
    }
    loaded?;
    counts.answer()
}

/// A dump file, and how it is called.
pub(crate) struct Opened {
    pub(crate) file: File,
    pub(crate) name: String,
}

/// Loads a dump file.
pub(crate) async fn load(
    reach: &Reach,
    path: &Path,
    choice: Choice,
    counts: &mut Counts,
) -> Result<(), Trouble> {
    let name = path.display().to_string();
    let file = File::open(path);
    let file = file.map_err(|error| Trouble::new(format!("cannot read {name}: {error}")))?;
    let loaded = load_opened(reach, Opened { file, name }, choice, counts).await;
    loaded.map_err(|trouble| match counts.written {
        0 => trouble,
        _ => Trouble::new(format!(
            "{trouble}. Say the same again to go on; without --replace, the keys that were \
             written count as being there already"
        )),
    })
}

/// The same of a file that is open.
pub(crate) async fn load_opened(
    reach: &Reach,
    Opened { file, name }: Opened,
    choice: Choice,
    counts: &mut Counts,
) -> Result<(), Trouble> {
    let trouble =
        |error: &dyn std::fmt::Display| Trouble::new(format!("cannot read {name}: {error}"));
    let bytes = file.metadata().map_err(|error| trouble(&error))?.len();
    let file = DumpFile::new(file).map_err(|error| trouble(&error))?;
    let client = reach.client().await?;
    let level = newest(&client).await?.feature_level;
    if level < LEVEL {
        return Err(Trouble::new(format!(
            "the cluster is at feature level {level} and cannot import before {LEVEL}: run the newer program on all \
             nodes, then `eraftctl upgrade`"
        )));
    }
    let (sender, steps) = mpsc::channel(BATCHES_MAX);
    let reader = Reader::new(file, choice, sender);
    let reading = tokio::task::spawn_blocking(move || reader.run());
    let mut loading = Loading::new(client, bytes, counts);
    let loaded = loading.load(steps).await;
    let read = reading.await.map_err(|error| Trouble::new(error.to_string()))?;
    loaded?;
    read.map_err(|error| {
        let what = match error {
            RdbError::Unsupported(_) => "cannot be read to its end",
            _ => "is damaged",
        };
        Trouble::new(format!("{name} {what}, and what follows was not imported: {error}"))
    })
}

/// The keys on their way into the cluster.
struct Loading<'a> {
    client: Client,
    under_way: JoinSet<Done>,
    counts: &'a mut Counts,
    progress: Progress,
}

/// The names of a batch's keys and what became of each.
type Done = Vec<(Named, Result<Reply, ClientError>)>;

impl<'a> Loading<'a> {
    fn new(client: Client, length: u64, counts: &'a mut Counts) -> Self {
        Self { client, under_way: JoinSet::new(), counts, progress: Progress::new(length) }
    }

    async fn load(&mut self, mut steps: mpsc::Receiver<Step>) -> Result<(), Trouble> {
        let mut libraries = Libraries::default();
        while let Some(step) = steps.recv().await {
            match step {
                Step::Batch(batch) => {
                    if self.under_way.len() == BATCHES_MAX {
                        self.settle_one().await?;
                    }
                    self.begin(batch);
                }
                Step::Large { name, pieces } => self.load_large(name, pieces).await?,
                Step::Library(text, policy) => {
                    self.counts.libraries.insert(text.clone());
                    if let Err(why) = libraries.load(&self.client, text, policy).await {
                        self.counts.refuse(why);
                    }
                }
                Step::Expired => self.counts.expired += 1,
                Step::Refused(what) => self.counts.refuse(what),
                Step::At(position) => {
                    self.progress.tell(position, format_args!("{} keys", self.counts.written));
                }
            }
        }
        for why in libraries.finish(&self.client).await {
            self.counts.refuse(why);
        }
        while !self.under_way.is_empty() {
            self.settle_one().await?;
        }
        Ok(())
    }

    fn begin(&mut self, batch: Batch) {
        let client = self.client.clone();
        self.under_way.spawn(async move {
            let (names, commands) = batch.into_iter().unzip::<_, _, Vec<_>, Vec<_>>();
            names.into_iter().zip(client.execute_all(commands).await).collect()
        });
    }

    async fn settle_one(&mut self) -> Result<(), Trouble> {
        let Some(done) = self.under_way.join_next().await else { return Ok(()) };
        for (name, result) in done.map_err(|error| Trouble::new(error.to_string()))? {
            self.settle(name, result)?;
        }
        Ok(())
    }

    fn settle(&mut self, name: Named, result: Result<Reply, ClientError>) -> Result<(), Trouble> {
        match result {
            // SET with NX, and RENAMENX.
            Ok(Reply::Nil | Reply::Integer(0)) => self.counts.there += 1,
            Ok(_) => self.counts.written += 1,
            Err(ClientError::Rejected(error)) if error.code == "BUSYKEY" => self.counts.there += 1,
            Err(ClientError::Rejected(error)) => self.counts.refuse(format!("{name}: {error}")),
            Err(error) => {
                return Err(Trouble::new(format!(
                    "stopped at {name}: {error}; {} keys are written",
                    self.counts.written
                )));
            }
        }
        Ok(())
    }

    /// Makes a large key piece by piece under another name, so that nobody sees a part of it.
    async fn load_large(
        &mut self,
        name: Named,
        mut pieces: mpsc::Receiver<Piece>,
    ) -> Result<(), Trouble> {
        // If the last piece never comes, the reader says why. Where this ends before, it sees that nobody wants them.
        while let Some(Piece { command, is_last }) = pieces.recv().await {
            if command.bytes() > COMMAND_BYTES_MAX {
                let why = format!("an element has more than about {VALUE_BYTES_MAX} bytes");
                self.counts.refuse(format!("{name}: {why}"));
                break;
            }
            match self.client.execute(command).await.and_then(as_one) {
                Ok(Reply::Array(replies)) if is_last => match &replies[..] {
                    [.., Reply::Integer(placed @ 0..)] => {
                        return self.settle(name, Ok(Reply::Integer(*placed)));
                    }
                    [Reply::Integer(1), ..] => self.counts.expired += 1,
                    _ => self.counts.refuse(format!("{name}: somebody has removed its pieces")),
                },
                Ok(_) => {}
                trouble => return self.settle(name, trouble),
            }
        }
        Ok(())
    }
}

/// An error of one of several commands is one of all.
fn as_one(reply: Reply) -> Result<Reply, ClientError> {
    let Reply::Array(replies) = &reply else { return Ok(reply) };
    let error = replies.iter().find_map(|reply| match reply {
        Reply::Error(error) => Some(error.clone()),
        _ => None,
    });
    error.map_or(Ok(reply), |error| Err(ClientError::Rejected(error)))
}
