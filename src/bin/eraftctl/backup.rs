//! `backup`: one moment of all keys, as a dump file that Redis reads too.
//!
//! ```text
//! all groups name one moment ─► a replica of each reads it, followers first ─► pieces ─► dump.rdb ─► manifest.json
//! ```

mod folder;
mod manifest;
mod output;

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::args::Backup;
use crate::look::{id, look};
use crate::reach::{Reach, refused};
use eraft::codec;
use eraft::ids::{Bucket, GroupId, NodeId};
use eraft::kv::migration::Ranges;
use eraft::net::message::{AdminRequest, AdminResponse, SavedPiece, SavedPlan};
use eraft::net::quic;
use eraft::report::table::bytes;
use folder::Folder;
pub(crate) use folder::{Chain, check};
pub(crate) use manifest::Manifest;
use manifest::Since;
use output::Output;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// How long a node may take to answer.
const ANSWER: Duration = Duration::from_secs(5);
/// A node that does not answer, or whose replica does not come to the moment, is waited for so long. It keeps what it
/// reads for a little longer.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);

/// Takes a backup, and says what is in it.
pub(crate) async fn run(reach: &Reach, backup: &Backup) -> Result<Answer, Trouble> {
    let folder = Folder::begin(&backup.folder)?;
    let base = backup.since.as_deref().map(Chain::open).transpose()?;
    let base = base.as_ref().map(Chain::newest);
    let seen = look(reach, ANSWER.min(reach.timeout)).await?;
    let replicas = replicas(&seen)?;
    let cluster = seen.said.iter().find_map(|(_, status)| status.as_ref().ok()?.cluster);
    let cluster = cluster.map(|cluster| cluster.to_string()).unwrap_or_default();
    if base.is_some_and(|(_, base)| base.cluster != cluster) {
        return Err(Trouble::new("--since names the backup of another cluster"));
    }
    let name = getrandom::u64().map_err(|error| Trouble::new(error.to_string()))?;
    let nodes = replicas.iter().map(|replica| (replica.group, replica.node)).collect();
    let taken = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let ahead = match reach.client().await?.ask(&AdminRequest::Save { name, nodes }).await? {
        AdminResponse::Saving(ahead) => ahead.into_iter().collect::<BTreeMap<_, _>>(),
        AdminResponse::Refused(why) => return refused(reach, &why),
        AdminResponse::Failed(why) => return Err(Trouble::new(why)),
        _ => return Err(Trouble::new("the node gave an answer that does not fit the question")),
    };
    let known = base.map(|(_, base)| base.digests.clone()).unwrap_or_default();
    let length = replicas.iter().map(|replica| replica.bytes).sum();
    let rate = backup.rate.and_then(|rate| rate.0);
    let output = Arc::new(Mutex::new(Output::new(folder.file()?, length, rate)?));
    let mut fetching = JoinSet::new();
    for replica in replicas {
        let ahead = ahead.get(&replica.group).copied().unwrap_or_default();
        let plan = SavedPlan { ahead, known: known.clone() };
        fetching.spawn(Fetch::new(reach, &replica, name)?.run(plan, output.clone()));
    }
    let (keys, digests) = all(fetching).await?;
    let output = Arc::into_inner(output).expect("all have ended").into_inner();
    let (length, checksum) = output.finish()?;
    let since = base.map(|(dir, base)| Since {
        dir: folder.name_of(dir),
        checksum: base.checksum.clone(),
        buckets: unchanged(&known, &digests),
    });
    let manifest = Manifest::new(cluster, taken, (keys, length, checksum), since, digests);
    folder.finish(&manifest)?;
    if reach.json {
        print_json(&manifest.summary())?;
    } else {
        print(format!("{}: {keys} keys, {}", backup.folder.display(), bytes(length)))?;
    }
    Ok(Answer::Yes)
}

/// What all groups have, once all has come.
async fn all(mut fetching: JoinSet<Result<Fetched, Trouble>>) -> Result<Fetched, Trouble> {
    let (mut keys, mut digests) = (0, BTreeMap::new());
    while let Some(done) = fetching.join_next().await {
        let (count, of) = done.map_err(|error| Trouble::new(error.to_string()))??;
        keys += count;
        digests.extend(of);
    }
    Ok((keys, digests))
}

/// The buckets that stand in the earlier backup as they are now.
fn unchanged(known: &BTreeMap<Bucket, u64>, now: &BTreeMap<Bucket, u64>) -> String {
    let same = now.iter().filter(|(bucket, digest)| known.get(bucket) == Some(digest));
    let ranges = Ranges::of(same.map(|(bucket, _)| *bucket)).map_or_else(Vec::new, Vec::from);
    let ranges: Vec<_> = ranges.iter().map(ToString::to_string).collect();
    ranges.join(",")
}

/// A replica that is to be read.
struct Replica {
    group: GroupId,
    node: NodeId,
    address: String,
    /// Of keys and values.
    bytes: u64,
}

/// One of each data group: a follower if there is one, since leaders have more to do, and on nodes that read little
/// else.
fn replicas(seen: &crate::look::Seen) -> Result<Vec<Replica>, Trouble> {
    let table = seen.table.as_ref().map_err(|why| {
        Trouble::new(format!("the config table is not known: {why}; see `eraftctl status`"))
    })?;
    let (mut found, mut reads) = (Vec::new(), BTreeMap::<NodeId, u32>::new());
    for group in table.groups.keys().filter(|group| **group != GroupId::CONFIG) {
        let replicas = seen.said.iter().filter_map(|said| {
            let (node, status) = (id(said)?, said.1.as_ref().ok()?);
            let own = status.groups.iter().find(|one| one.group == *group)?;
            let rank = match &*own.role {
                "follower" | "observer" => 1,
                "leader" => 0,
                _ => return None,
            };
            let bytes = own.bytes;
            let replica = Replica { group: *group, node, address: said.0.address.clone(), bytes };
            let reads = reads.get(&node).copied().unwrap_or_default();
            Some(((rank, std::cmp::Reverse(reads), own.applied), replica))
        });
        let Some((_, best)) = replicas.max_by_key(|(rank, _)| *rank) else {
            return Err(Trouble::new(format!(
                "{group} has no replica that answers: see `eraftctl status`"
            )));
        };
        *reads.entry(best.node).or_default() += 1;
        found.push(best);
    }
    Ok(found)
}

/// Gets the pieces of one group.
struct Fetch {
    node: quic::Client,
    group: GroupId,
    name: u64,
}

/// Its keys, and the digests of its buckets.
type Fetched = (u64, BTreeMap<Bucket, u64>);

impl Fetch {
    fn new(reach: &Reach, replica: &Replica, name: u64) -> Result<Self, Trouble> {
        let node = quic::Client::new(&replica.address, &reach.identity, Some(replica.node), None);
        let node = node.map_err(|error| Trouble::new(error.to_string()))?;
        Ok(Self { node, group: replica.group, name })
    }

    async fn run(self, plan: SavedPlan, output: Arc<Mutex<Output>>) -> Result<Fetched, Trouble> {
        let (mut plan, mut begun) = (Some(plan), None);
        for number in 0.. {
            match self.piece(number, plan.take()).await? {
                SavedPiece::Keys { bytes, goes_on } => {
                    // No other group may come between the pieces of one value.
                    let mut output = match begun.take() {
                        Some(output) => output,
                        None => output.clone().lock_owned().await,
                    };
                    output.add(&bytes).await?;
                    begun = goes_on.then_some(output);
                }
                SavedPiece::End { keys, digests } => return Ok((keys, digests)),
                SavedPiece::Failed(why) => return Err(self.trouble(&why)),
                SavedPiece::Later | SavedPiece::Unknown => unreachable!("these are waited for"),
            }
        }
        unreachable!("there is no end of numbers")
    }

    fn trouble(&self, why: &str) -> Trouble {
        let (group, address) = (self.group, self.node.address());
        Trouble::new(format!("{group} at {address}: {why}; nothing is kept, try again"))
    }

    /// The next piece, however often it has to be asked for.
    async fn piece(&self, number: u64, plan: Option<SavedPlan>) -> Result<SavedPiece, Trouble> {
        let (group, name) = (self.group, self.name);
        let request = codec::encode(&AdminRequest::Saved { group, name, number, plan });
        let (mut heard, mut told) = (Instant::now(), false);
        loop {
            let why = match self.node.request(request.clone(), ANSWER).await {
                Err(error) => error.to_string(),
                Ok(frame) => match codec::decode(&frame) {
                    Ok(AdminResponse::Saved(SavedPiece::Later)) => {
                        heard = Instant::now();
                        continue;
                    }
                    Ok(AdminResponse::Saved(SavedPiece::Unknown)) => {
                        "it has not come to the moment that is backed up".into()
                    }
                    Ok(AdminResponse::Saved(piece)) => return Ok(piece),
                    Ok(AdminResponse::Failed(why)) => return Err(self.trouble(&why)),
                    _ => return Err(self.trouble("it gives an answer that does not fit")),
                },
            };
            if heard.elapsed() > PATIENCE {
                return Err(self.trouble(&why));
            }
            if heard.elapsed() > ANSWER && !std::mem::replace(&mut told, true) {
                say(&format!("waiting for {group} at {}: {why}", self.node.address()));
            }
            sleep(PAUSE).await;
        }
    }
}
