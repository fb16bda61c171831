//! Gets the pieces of all groups into the dump file.

use super::notes::{Note, Notes};
use super::output::Output;
use crate::answer::{Trouble, say};
use crate::reach::Reach;
use eraft::codec;
use eraft::ids::{Bucket, GroupId, NodeId};
use eraft::net::message::{AdminRequest, AdminResponse, SavedPiece, SavedPlan};
use eraft::net::quic;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// How long a node may take to answer.
pub(super) const ANSWER: Duration = Duration::from_secs(5);
/// A node that does not answer, or whose replica does not come to the moment, is waited for so long.
const PATIENCE: Duration = Duration::from_secs(60);
/// A node forgets a backup of which nobody has asked for five minutes.
const REMINDER: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);

/// A replica that has met a row which it cannot read.
pub(super) struct Unreadable(pub(super) GroupId, pub(super) NodeId);

/// The groups of which something is still to come.
pub(super) struct Fetches(Vec<Fetch>);

impl Fetches {
    /// Buckets that still have the `known` digest are left out.
    pub(super) fn new(
        reach: &Reach,
        notes: &Notes,
        known: &BTreeMap<Bucket, u64>,
    ) -> Result<Self, Trouble> {
        let left = notes.moment.replicas.iter().filter(|one| !notes.ended.contains(&one.group));
        let fetches = left.map(|one| {
            let node = quic::Client::new(&one.address, &reach.identity, Some(one.node), None);
            Ok(Fetch {
                node: node.map_err(|error| Trouble::new(error.to_string()))?,
                at: one.node,
                group: one.group,
                name: notes.moment.name,
                number: notes.pieces.get(&one.group).copied().unwrap_or_default(),
                plan: SavedPlan { ahead: one.ahead, known: known.clone() },
            })
        });
        fetches.collect::<Result<_, _>>().map(Self)
    }

    /// Whether the nodes still keep the moment, which is a recent one then.
    pub(super) async fn can_go_on(&self) -> bool {
        for fetch in &self.0 {
            if let Err(_) | Ok(SavedPiece::Unknown | SavedPiece::Failed(_)) =
                fetch.ask(ANSWER).await
            {
                return false;
            }
        }
        !self.0.is_empty()
    }

    pub(super) async fn run(self, output: Output) -> Result<Result<Output, Unreadable>, Trouble> {
        let within = output.notes.within;
        let output = Arc::new(Mutex::new(output));
        let mut first = Some(output.clone().lock_owned().await);
        let mut fetching = JoinSet::new();
        for fetch in self.0 {
            let held = first.take_if(|_| within == Some(fetch.group));
            fetching.spawn(fetch.run(output.clone(), held));
        }
        drop(first);
        while let Some(done) = fetching.join_next().await {
            if let Err(unreadable) = done.map_err(|error| Trouble::new(error.to_string()))?? {
                fetching.shutdown().await;
                return Ok(Err(unreadable));
            }
        }
        Ok(Ok(Arc::into_inner(output).expect("all have ended").into_inner()))
    }
}

/// One group.
struct Fetch {
    node: quic::Client,
    at: NodeId,
    group: GroupId,
    name: u64,
    /// Of its next piece.
    number: u64,
    plan: SavedPlan,
}

impl Fetch {
    /// The file is `held` between the pieces of one value: no other group may come between them.
    async fn run(
        mut self,
        output: Arc<Mutex<Output>>,
        mut held: Option<OwnedMutexGuard<Output>>,
    ) -> Result<Result<(), Unreadable>, Trouble> {
        let group = self.group;
        loop {
            let piece = self.piece().await?;
            let mut output = match held.take() {
                Some(output) => output,
                None => self.turn(&output).await,
            };
            match piece {
                SavedPiece::Keys { bytes, goes_on } => {
                    output.add(group, &bytes, goes_on).await?;
                    held = goes_on.then_some(output);
                }
                SavedPiece::End { keys, digests } => {
                    return output.note(Note::End { group, keys, digests }).map(Ok);
                }
                SavedPiece::Failed(why) if why == SavedPiece::UNREADABLE => {
                    return Ok(Err(Unreadable(group, self.at)));
                }
                SavedPiece::Failed(why) => return Err(self.trouble(&why)),
                SavedPiece::Later | SavedPiece::Unknown => unreachable!("these are waited for"),
            }
            self.number += 1;
        }
    }

    /// The file, once the others are done with it.
    async fn turn(&self, output: &Arc<Mutex<Output>>) -> OwnedMutexGuard<Output> {
        let mut turn = pin!(output.clone().lock_owned());
        loop {
            match timeout(REMINDER, &mut turn).await {
                Ok(output) => return output,
                // It tells the same piece again. If it is gone, the next question shows that.
                Err(_) => drop(self.ask(ANSWER).await),
            }
        }
    }

    fn trouble(&self, why: &str) -> Trouble {
        let (group, address) = (self.group, self.node.address());
        Trouble::new(format!("{group} at {address}: {why}; nothing is kept, try again"))
    }

    /// What the node says of the next piece, or why it says nothing.
    async fn ask(&self, within: Duration) -> Result<SavedPiece, String> {
        let Self { group, name, number, .. } = *self;
        let plan = (number == 0).then(|| self.plan.clone());
        let request = codec::encode(&AdminRequest::Saved { group, name, number, plan });
        let frame = self.node.request(request, within).await.map_err(|error| error.to_string())?;
        Ok(match codec::decode(&frame) {
            Ok(AdminResponse::Saved(piece)) => piece,
            Ok(AdminResponse::Failed(why)) => SavedPiece::Failed(why),
            _ => SavedPiece::Failed("it gives an answer that does not fit".into()),
        })
    }

    /// The next piece, however often it has to be asked for.
    async fn piece(&self) -> Result<SavedPiece, Trouble> {
        let (mut heard, mut told) = (Instant::now(), false);
        loop {
            // Longer each time: the link may be slow.
            let why = match self.ask(ANSWER + heard.elapsed()).await {
                Ok(SavedPiece::Later) => {
                    heard = Instant::now();
                    continue;
                }
                Ok(SavedPiece::Unknown) => "it has not come to the moment that is backed up".into(),
                Ok(piece) => return Ok(piece),
                Err(why) => why,
            };
            if heard.elapsed() > PATIENCE {
                return Err(self.trouble(&why));
            }
            if heard.elapsed() > ANSWER && !std::mem::replace(&mut told, true) {
                say(&format!("waiting for {} at {}: {why}", self.group, self.node.address()));
            }
            sleep(PAUSE).await;
        }
    }
}
