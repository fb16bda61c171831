//! The moment that is backed up, and the replicas that keep it.

use crate::answer::Trouble;
use crate::look::{Seen, id};
use crate::reach::Reach;
use eraft::ids::{GroupId, NodeId};
use eraft::limits::PROMOTION_LAG_MAX;
use eraft::net::message::{AdminRequest, AdminResponse, GroupStatus, NodeStatus};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Leaders may be changing, and buckets between two groups.
const TRIES_MAX: usize = 10;
const PAUSE: Duration = Duration::from_millis(300);

/// See the module's first lines.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(super) struct Moment {
    pub(super) name: u64,
    /// Since 1970.
    pub(super) taken: Duration,
    pub(super) replicas: Vec<Replica>,
}

/// A replica that is to be read.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(super) struct Replica {
    pub(super) group: GroupId,
    pub(super) node: NodeId,
    pub(super) address: String,
    /// Of keys and values.
    pub(super) bytes: u64,
    /// How far its group's time is ahead of the nodes' clocks, milliseconds.
    pub(super) ahead: i64,
}

/// Has all groups name one, at replicas that are not `damaged`; or why the cluster refuses that.
pub(super) async fn name(
    reach: &Reach,
    seen: &Seen,
    damaged: &[(GroupId, NodeId)],
) -> Result<Result<Moment, String>, Trouble> {
    let mut replicas = replicas(seen, damaged)?;
    let mut trouble = String::new();
    for attempt in 0..TRIES_MAX {
        // A new name, asked once: a replica that lags still has the moment of the try before, which is of no use.
        let name = getrandom::u64().map_err(|error| Trouble::new(error.to_string()))?;
        let nodes = replicas.iter().map(|replica| (replica.group, replica.node)).collect();
        let taken = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let Some(asked) = replicas.iter().cycle().nth(attempt) else { break };
        trouble = match reach.ask(&asked.address, &AdminRequest::Save { name, nodes }).await {
            Ok(AdminResponse::Saving(ahead)) => {
                let ahead = BTreeMap::from_iter(ahead);
                for replica in &mut replicas {
                    replica.ahead = ahead.get(&replica.group).copied().unwrap_or_default();
                }
                return Ok(Ok(Moment { name, taken, replicas }));
            }
            Ok(AdminResponse::Refused(why)) => return Ok(Err(why)),
            Ok(AdminResponse::Failed(why)) => why,
            Ok(_) => "the node gave an answer that does not fit the question".into(),
            Err(why) => why.to_string(),
        };
        tokio::time::sleep(PAUSE).await;
    }
    Err(Trouble::new(trouble))
}

/// One of each data group that keeps up with it: a follower if there is one, since leaders have more to do, and on
/// nodes that read little else.
fn replicas(seen: &Seen, damaged: &[(GroupId, NodeId)]) -> Result<Vec<Replica>, Trouble> {
    let table = seen.table.as_ref().map_err(|why| {
        Trouble::new(format!("the config table is not known: {why}; see `eraftctl status`"))
    })?;
    let (mut found, mut reads) = (Vec::new(), BTreeMap::<NodeId, u32>::new());
    let (owners, needed) = (table.owning_groups(), table.needed_groups());
    for group in table.groups.keys().filter(|group| **group != GroupId::CONFIG) {
        let all = seen.said.iter().filter_map(|said| said.1.as_ref().ok());
        let all = all.flat_map(|it| &it.groups).filter(|one| one.group == *group);
        let may_serve = |one: &GroupStatus| {
            one.role == "leader" || (one.role == "follower" && needed.contains(group))
        };
        // It may be lost. If it has buckets after all, no moment is named: each must be somebody's.
        if !owners.contains(group) && !all.clone().any(may_serve) {
            continue;
        }
        let newest = all.map(|one| one.applied.0).max();
        let replicas = seen.said.iter().filter_map(|said| {
            let (node, status) = (id(said)?, said.1.as_ref().ok()?);
            let own = status.groups.iter().find(|one| one.group == *group)?;
            let rank = match &*own.role {
                _ if damaged.contains(&(*group, node)) => return None,
                "follower" | "observer" => 1,
                "leader" => 0,
                _ => return None,
            };
            let (address, bytes) = (said.0.address.clone(), own.bytes);
            let replica = Replica { group: *group, node, address, bytes, ahead: 0 };
            let reads = reads.get(&node).copied().unwrap_or_default();
            let keeps_up = newest? - own.applied.0 <= PROMOTION_LAG_MAX
                && (own.role == "leader" || is_fed(status, own));
            Some(((keeps_up, rank, std::cmp::Reverse(reads), own.applied), replica))
        });
        let Some((_, best)) = replicas.max_by_key(|(rank, _)| *rank) else {
            return Err(Trouble::new(format!(
                "{group} has no replica that answers and can be read: see `eraftctl status`"
            )));
        };
        *reads.entry(best.node).or_default() += 1;
        found.push(best);
    }
    Ok(found)
}

/// Whether a replica that does not lead will get the next entry.
fn is_fed(node: &NodeStatus, replica: &GroupStatus) -> bool {
    replica.leader.is_some() && !node.disk_low && !node.disk_slow
}
