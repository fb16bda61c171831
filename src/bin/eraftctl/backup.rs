//! `backup`: one moment of all keys, as a dump file that Redis reads too.
//!
//! ```text
//! all groups name one moment ─► a replica of each reads it, followers first ─► pieces ─► dump.rdb ─► manifest.json
//! ```

mod fetch;
mod folder;
mod manifest;
mod moment;
mod notes;
mod output;

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::args::Backup;
use crate::look::look;
use crate::reach::{Reach, refused};
use eraft::ids::Bucket;
use eraft::kv::migration::Ranges;
use eraft::net::message::SavedPiece;
use eraft::report::table::bytes;
use fetch::{ANSWER, Fetches, Unreadable};
use folder::Folder;
pub(crate) use folder::{Chain, check, refuse_as_dump};
pub(crate) use manifest::Manifest;
use manifest::Since;
use notes::{Note, Notes, Subject};
use output::Output;
use std::collections::BTreeMap;

/// Takes a backup, and says what is in it.
pub(crate) async fn run(reach: &Reach, backup: &Backup) -> Result<Answer, Trouble> {
    let rate = backup.rate.and_then(|rate| rate.0);
    if rate == Some(0) {
        return Err(Trouble::new("with --rate 0 it would never end; for no limit, leave it out"));
    }
    let base = backup.since.as_deref().map(Chain::open).transpose()?;
    if base.as_ref().is_some_and(Chain::is_full) {
        return Err(Trouble::new("that backup needs too many others: take one without --since"));
    }
    base.as_ref().map_or(Ok(()), Chain::look)?;
    let base = base.as_ref().map(Chain::newest);
    let mut seen = look(reach, ANSWER.min(reach.timeout)).await?;
    let cluster = seen.said.iter().find_map(|(_, status)| status.as_ref().ok()?.cluster);
    let cluster = cluster.map(|cluster| cluster.to_string()).unwrap_or_default();
    if base.is_some_and(|(_, base)| base.cluster != cluster) {
        return Err(Trouble::new("--since names the backup of another cluster"));
    }
    let known = base.map(|(_, base)| base.digests.clone()).unwrap_or_default();
    let subject =
        (cluster.clone(), base.map(|(_, base)| format!("{} {}", base.checksum, base.taken)));
    let folder = Folder::begin(&backup.folder)?;
    let mut earlier = unfinished(reach, &folder, &subject, &known).await?;
    let mut damaged = Vec::new();
    let (output, goes_on) = loop {
        let goes_on = earlier.is_some();
        let mut output = Output::new(folder.files()?, earlier.take().unwrap_or_default(), rate)?;
        if !goes_on {
            match moment::name(reach, &seen, &damaged).await? {
                Ok(moment) => output.note(Note::Begun(subject.clone(), moment))?,
                Err(why) => return refused(reach, &why),
            }
        }
        match Fetches::new(reach, &output.notes, &known)?.run(output).await? {
            Ok(output) => break (output, goes_on),
            Err(Unreadable(group, node)) => {
                say(&format!(
                    "{group} at {node}: {}; beginning anew without it",
                    SavedPiece::UNREADABLE
                ));
                damaged.push((group, node));
            }
        }
        seen = look(reach, ANSWER.min(reach.timeout)).await?;
    };
    let (Notes { moment, keys, digests, .. }, length, checksum) = output.finish()?;
    let since = base.map(|(dir, base)| Since {
        dir: folder.name_of(dir),
        checksum: base.checksum.clone(),
        buckets: unchanged(&known, &digests),
    });
    let manifest = Manifest::new(cluster, moment.taken, (keys, length, checksum), since, digests);
    if goes_on {
        // What the earlier process wrote was not synced, and its machine may have lost power.
        folder.check(&manifest)?;
    }
    folder.finish(&manifest)?;
    if reach.json {
        print_json(&manifest.summary())?;
    } else {
        print(format!("{}: {keys} keys, {}", backup.folder.display(), bytes(length)))?;
    }
    Ok(Answer::Yes)
}

/// What a process that was ended has left in the folder, if it can be gone on with.
async fn unfinished(
    reach: &Reach,
    folder: &Folder,
    subject: &Subject,
    known: &BTreeMap<Bucket, u64>,
) -> Result<Option<Notes>, Trouble> {
    let notes = Notes::read(&folder.notes()?);
    let Some((length, _)) = notes.written else { return Ok(None) };
    let fits = notes.subject == *subject && folder.has(length);
    if !fits || !Fetches::new(reach, &notes, known)?.can_go_on().await {
        say("the unfinished backup there is too old, or another one: beginning anew");
        return Ok(None);
    }
    say(&format!("going on with the unfinished backup there, after {}", bytes(length)));
    Ok(Some(notes))
}

/// The buckets that stand in the earlier backup as they are now.
fn unchanged(known: &BTreeMap<Bucket, u64>, now: &BTreeMap<Bucket, u64>) -> String {
    let same = now.iter().filter(|(bucket, digest)| known.get(bucket) == Some(digest));
    let ranges = Ranges::of(same.map(|(bucket, _)| *bucket)).map_or_else(Vec::new, Vec::from);
    let ranges: Vec<_> = ranges.iter().map(ToString::to_string).collect();
    ranges.join(",")
}
