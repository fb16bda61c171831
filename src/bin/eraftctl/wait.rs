//! `--wait`: until the cluster is as the table says, as far as a command has touched it.

use crate::answer::{Trouble, say};
use crate::reach::{Endpoint, Reach, Said, newest};
use eraft::client::Client;
use eraft::ids::GroupId;
use eraft::report::goal::Goal;
use eraft::report::health::Health;
use eraft::shard::Table;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Between two looks.
pub(crate) const LOOK: Duration = Duration::from_millis(200);
/// Between two lines about how far it is.
const TELL: Duration = Duration::from_secs(1);
/// How long all nodes together may take to say how they are.
pub(crate) const STATUS: Duration = Duration::from_secs(2);

/// Returns when all of it is so. `again` says how to wait on.
pub(crate) async fn until(
    reach: &Reach,
    client: &Client,
    goal: &Goal,
    deadline: Instant,
    again: &str,
) -> Result<(), Trouble> {
    let mut left = None;
    // With a dead node a look takes longer than a command may overrun its time.
    let watched = timeout_at(deadline, watch(reach, client, goal, &mut left)).await;
    watched.unwrap_or_else(|_| {
        let left = left.map_or_else(String::new, |words| format!(": {words}"));
        Err(Trouble::new(format!(
            "not done after {} s, and going on{left}. `eraftctl query` and `eraftctl status` show how it \
             stands; {again} with --wait and more --timeout waits on",
            reach.timeout.as_secs_f32()
        )))
    })
}

/// Says how far it is, and keeps in `left` what was not so at the last look.
async fn watch(
    reach: &Reach,
    client: &Client,
    goal: &Goal,
    left: &mut Option<String>,
) -> Result<(), Trouble> {
    let (mut told, mut told_at, mut told_paused) = (String::new(), None::<Instant>, false);
    loop {
        let table = newest(client).await?;
        *left = missing(reach, goal, &table).await;
        let Some(words) = left else { return Ok(()) };
        if *words != told && told_at.is_none_or(|at| at.elapsed() >= TELL) {
            say(words);
            told.clone_from(words);
            told_at = Some(Instant::now());
        }
        if !told_paused && goal.is_paused(&table) {
            say("some of these moves are paused; `eraftctl resume` lets them go on");
            told_paused = true;
        }
        sleep(LOOK).await;
    }
}

/// What is not so yet, in words.
async fn missing(reach: &Reach, goal: &Goal, table: &Table) -> Option<String> {
    let (all, left) = goal.buckets_left(table);
    if left > 0 {
        let done = all - left;
        let percent = u64::from(done) * 100 / u64::from(all.max(1));
        return Some(format!("{done} of {all} buckets have moved ({percent} %)"));
    }
    if !goal.led.is_empty() {
        let said = statuses(reach, table).await;
        let is_led = |group: &GroupId| {
            let mut groups = said.iter().filter_map(|(_, status)| status.as_ref().ok());
            groups.any(|status| {
                status.groups.iter().any(|one| one.group == *group && one.role == "leader")
            })
        };
        if let Some(group) = goal.led.iter().find(|group| !is_led(group)) {
            return Some(format!("group {} has no leader yet", group.0));
        }
    }
    for node in &goal.empty {
        let said = statuses(reach, table).await;
        let health = Health::new(Some(table), &said);
        if let Some(why) = health.why_held(*node, &health.holding(*node)) {
            return Some(why);
        }
    }
    None
}

/// All nodes of the table.
pub(crate) async fn statuses(reach: &Reach, table: &Table) -> Vec<Said> {
    let nodes = table.nodes.iter();
    let endpoints = nodes
        .map(|(node, info)| Endpoint { address: info.quic.clone(), node: Some(*node) })
        .collect();
    reach.statuses(endpoints, Instant::now() + STATUS.min(reach.timeout)).await
}
