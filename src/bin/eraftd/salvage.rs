//! `eraftd salvage`: a dump file of what a data directory has.
//!
//! Must always hold: a bucket is in the file whole or not at all, and one that is not is named.

use crate::log;
use crate::trouble::{Trouble, say};
use eraft::actors::salvage::Salvage;
use eraft::ids::{Bucket, GroupId};
use eraft::kv::migration::Ranges;
use eraft::limits::BUCKETS;
use eraft::rdb::DumpOutput;
use eraft::report::history::utc;
use eraft::report::number;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Between two words on how far it is.
const WORD: Duration = Duration::from_secs(5);

/// Writes the keys of a node that cannot serve them any more into a dump file.
///
/// The last resort, for a group whose only replica is damaged or was left behind. It reads the
/// state, and the later writes from the log as far as that is whole. Opening the state changes its
/// files: stop the node, and work on a copy.
///
///   cp -a /var/lib/eraft copy
///   eraftd salvage copy saved.rdb
///   eraftctl import saved.rdb       (into a new cluster)
///
/// Exit code 0: it has all buckets, or all of these groups. 1: it says what is missing. 2: no file.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct SalvageArguments {
    /// The node's data directory.
    data_dir: PathBuf,
    /// The dump file to make.
    file: PathBuf,
    /// Only the buckets of this group; may be given several times.
    #[arg(long, value_name = "GROUP", value_parser = number::group)]
    group: Vec<GroupId>,
    /// Leave the log out, and with it the writes of the last seconds before a crash: for when one of
    /// those has brought the node down.
    #[arg(long)]
    state_only: bool,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

/// What was read of one replica.
#[derive(Serialize)]
struct Replica {
    entry: u64,
    /// Of that entry, if the log tells it.
    term: Option<u64>,
    /// Of that entry, milliseconds since 1970.
    time: u64,
    buckets: u32,
    keys: u64,
}

#[derive(Default, Serialize)]
struct Document {
    groups: BTreeMap<GroupId, Replica>,
    /// Buckets that none of these has.
    elsewhere: Option<Ranges>,
    unreadable: Option<Ranges>,
    /// What else is missing.
    troubles: Vec<String>,
    /// What may be.
    doubts: Vec<String>,
}

pub(crate) fn run(arguments: &SalvageArguments, filter: &str) -> Result<ExitCode, Trouble> {
    log::start(filter, log::Format::Text)?;
    let salvage = Salvage::open(&arguments.data_dir, &arguments.group, !arguments.state_only);
    let mut salvage = salvage.map_err(Trouble::new)?;
    let path = &arguments.file;
    let file = OpenOptions::new().append(true).create_new(true).mode(0o600).open(path);
    let file = file.map_err(|error| Trouble::file("make", path, error))?;
    let mut document = write(&mut salvage, &file).map_err(|error| {
        // Without its end nobody reads it.
        let _ = fs::remove_file(path);
        Trouble::file("write", path, error)
    })?;
    document.elsewhere.take_if(|_| !arguments.group.is_empty());
    let text = match arguments.json {
        true => serde_json::to_string_pretty(&document).expect("numbers and texts"),
        false => document.lines().join("\n"),
    };
    // The file is there, whoever listens.
    let _ = writeln!(io::stdout(), "{text}");
    Ok(ExitCode::from(u8::from(!document.is_whole())))
}

fn write(salvage: &mut Salvage, file: &File) -> io::Result<Document> {
    let (mut dump, mut document) = (DumpOutput::new(file)?, Document::default());
    for (group, entry, term, time) in salvage.replicas() {
        let term = term.map(|term| term.0);
        let replica = Replica { entry: entry.0, term, time: time.0, buckets: 0, keys: 0 };
        document.groups.insert(group, replica);
    }
    dump.add(&salvage.libraries())?;
    (document.troubles, document.doubts) = (salvage.troubles().to_vec(), salvage.doubts().to_vec());
    let (mut elsewhere, mut unreadable, mut told) = (Vec::new(), Vec::new(), Instant::now());
    for bucket in (0..BUCKETS).map(Bucket) {
        let replica = salvage.group_of(bucket).and_then(|group| document.groups.get_mut(&group));
        let Some(replica) = replica else {
            elsewhere.push(bucket);
            continue;
        };
        let (before, mut added) = (dump.written(), Ok(()));
        let keys = salvage.keys(bucket, &mut |piece| {
            added = dump.add(piece);
            added.is_ok()
        });
        added?;
        match keys {
            Ok(keys) => {
                (replica.buckets, replica.keys) = (replica.buckets + 1, replica.keys + keys)
            }
            Err(why) => {
                tracing::error!("bucket {} is left out: {why}", bucket.0);
                unreadable.push(bucket);
                file.set_len(before.0)?;
                dump = DumpOutput::behind(file, before);
            }
        }
        if told.elapsed() >= WORD {
            told = Instant::now();
            say(&format!("{} of {BUCKETS} buckets", bucket.0 + 1));
        }
    }
    dump.finish()?;
    file.sync_all()?;
    (document.elsewhere, document.unreadable) = (Ranges::of(elsewhere), Ranges::of(unreadable));
    Ok(document)
}

impl Document {
    fn is_whole(&self) -> bool {
        self.elsewhere.is_none() && self.unreadable.is_none() && self.troubles.is_empty()
    }

    fn lines(&self) -> Vec<String> {
        let groups = self.groups.iter().map(|(group, replica)| {
            let Replica { entry, term, time, buckets, keys } = replica;
            let term = term.map_or_else(String::new, |term| format!(" of term {term}"));
            let moment = format!("entry {entry}{term}, {} UTC", utc(*time));
            format!("{group}: {keys} keys in {buckets} buckets, as of {moment}")
        });
        let missing =
            [(&self.elsewhere, "in no replica that was read"), (&self.unreadable, "damaged")];
        let missing = missing.into_iter().filter_map(|(buckets, why)| {
            let buckets = buckets.as_ref()?;
            Some(format!("missing ({why}): {} of the buckets, {buckets}", buckets.count()))
        });
        groups.chain(self.doubts.iter().chain(&self.troubles).cloned()).chain(missing).collect()
    }
}
