//! A disk that was put back from an old copy: what others remember of it finds it out. What is
//! decided stands in [`crate::age`]; here it is told, kept and carried out.

use crate::actors::group::message::GroupMessage;
use crate::actors::identity::Kinship;
use crate::actors::shared::Shared;
use crate::actors::threads::LogHandle;
use crate::age::{Memory, Reach};
use crate::ids::NodeId;
use crate::net::message::{AGES_PROTOCOL, PeerMessage};
use crate::store::home::{Home, HomeError};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Between two looks at whether there is anything to tell or to keep.
const LOOK: Duration = Duration::from_millis(250);
/// What is kept of processes that go on is at least so old. Folders that are copied one after the
/// other within that time, while no node starts, are one backup: none of them remembers more of
/// another than its copy holds.
const KEPT_AFTER: Duration = Duration::from_secs(3600);

/// This node's disk had once come so far, and has not now: nothing that its replicas know counts
/// any more.
pub(super) fn begin_anew(shared: &Arc<Shared>, log: &LogHandle, past: Reach) {
    if !shared.ages().doubt() {
        return;
    }
    tracing::error!(
        "the data directory is older than what this node said of it: it was put back from an old copy, or the \
         disk has lost what it had synced. Nothing in it counts; the groups let the replicas here in anew and \
         give them all data again. For a group without other replicas see docs/recovery.md"
    );
    let done = shared.clone();
    log.distrust(past, move |reach| done.ages().begin_anew(reach));
    shared.disk.unsure.store(true, Relaxed);
    // They look into the log behind what was just handed to it.
    for replica in shared.replicas().into_values() {
        replica.addr.do_send(GroupMessage::OldDisk);
    }
}

/// Tells a peer how far disks have come, if it can read that. Lost: the next hello says it again.
pub(super) fn tell(shared: &Shared, peer: NodeId, ages: Memory) {
    if shared.peers.speaks(peer, AGES_PROTOCOL) {
        let _ = shared.peers.control(peer, &PeerMessage::Ages(ages));
    }
}

/// Tells the peers how far this node's disk has come, and which processes it has heard of; keeps
/// that on disk.
pub(super) async fn remember(shared: Arc<Shared>, home: Arc<Home>) {
    let (mut told, mut heard) = (Reach::default(), 0);
    let (mut earlier, mut looked_at) = (shared.ages().others().clone(), Instant::now());
    loop {
        // What is new is kept at once: its process may soon be all that remembers some write.
        let _ = timeout(LOOK, shared.disk.boots.notified()).await;
        let (reach, boots) = {
            let ages = shared.ages();
            (ages.reach(), ages.boots())
        };
        if (reach, boots) != (told, heard) {
            let ages = if boots == heard {
                shared.ages().told_of(|_| false)
            } else {
                forget_the_barred(&shared);
                shared.ages().told()
            };
            for peer in shared.peers.connected() {
                tell(&shared, peer, ages.clone());
            }
        }
        if boots != heard {
            earlier = shared.ages().others().clone();
            let boots = shared.ages().past().clone();
            keep(&home, move |home| home.remember_boots(&boots)).await;
            let ages = earlier.clone();
            keep(&home, move |home| home.remember_ages(&ages)).await;
        } else if looked_at.elapsed() >= KEPT_AFTER {
            let now = shared.ages().others().clone();
            let ages = std::mem::replace(&mut earlier, now);
            keep(&home, move |home| home.remember_ages(&ages)).await;
            looked_at = Instant::now();
        }
        (told, heard) = (reach, boots);
    }
}

async fn keep(
    home: &Arc<Home>,
    write: impl FnOnce(&Home) -> Result<(), HomeError> + Send + 'static,
) {
    let home = home.clone();
    if let Ok(Err(error)) = tokio::task::spawn_blocking(move || write(&home)).await {
        tracing::warn!("how far disks had come is not kept: {error}");
    }
}

/// They are refused by name.
fn forget_the_barred(shared: &Shared) {
    if let Some(routing) = shared.routing() {
        let is_barred = |node, disk| Kinship::of(routing.table(), node, disk) == Kinship::Barred;
        shared.ages().forget(is_barred);
    }
}
