//! Helpers are killed at random moments and started again, while clients use the leader.

use std::time::Duration;

use anyhow::Result;
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use super::cluster::{Cluster, HELPERS, LEADER, address};
use crate::load::{self, Load};
use crate::session::Protocol;

/// From one kill to the next, on average.
const GAP: Duration = Duration::from_millis(650);
/// One of so many kills takes the disk too.
const DISK_ODDS: u32 = 10;

/// What came of it.
#[derive(Debug, Serialize)]
pub struct Kills {
    /// Those that hit a helper which had done something for the data group since its start.
    pub at_work: u32,
    /// Commands that were answered well.
    pub done: u64,
    /// The others.
    pub errors: u64,
    /// The longest wait of a client.
    pub slowest_ms: u64,
    /// By how much the data group's log has grown.
    pub entries: u64,
    /// And its term.
    pub elections: u64,
}

/// So many kills under this load.
pub async fn measure(cluster: &mut Cluster, count: u32, load: &Load) -> Result<Kills> {
    let before = cluster.wait_until_level().await?;
    let load = Load { warm_up: Duration::ZERO, time: GAP * (count + 4), ..load.clone() };
    let leader = [address(LEADER)];
    cluster.hosts.enter(LEADER)?;
    let clients = load::drive(Protocol::Resp, &leader, &load, || ());
    let ((outcome, ..), at_work) = tokio::try_join!(clients, kill(cluster, count))?;
    let after = cluster.wait_until_level().await?;
    let grown = |name: &str| after[name].as_u64().unwrap_or(0) - before[name].as_u64().unwrap_or(0);
    Ok(Kills {
        at_work,
        done: outcome.done,
        errors: outcome.errors,
        slowest_ms: outcome.latency.max() / 1000,
        entries: grown("commit"),
        elections: grown("term"),
    })
}

async fn kill(cluster: &mut Cluster, count: u32) -> Result<u32> {
    let (begun, mut at_work) = (Instant::now(), 0);
    for (number, node) in (0..count).zip(HELPERS.into_iter().cycle()) {
        sleep_until(begun + GAP * number + GAP.mul_f64(2.0 * fastrand::f64())).await;
        let work = cluster.metric(node, "raft_relayed_bytes_total").await
            + cluster.metric(node, "raft_messages_sent_total").await;
        at_work += u32::from(work > 0.0);
        cluster.kill(node, fastrand::u32(..DISK_ODDS) == 0)?;
        cluster.start(node)?;
    }
    Ok(at_work)
}
