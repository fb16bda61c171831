//! `node can-stop`: whether a node may be stopped now, without any group having to wait for its
//! return.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::look::look;
use crate::reach::Reach;
use crate::words::CanStop;
use eraft::ids::NodeId;
use eraft::report::health::{Health, Problem};
use eraft::report::stop::{document, text};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two looks.
const PAUSE: Duration = Duration::from_millis(300);
/// How long one look may take.
const LOOK: Duration = Duration::from_secs(5);

/// Asks, until the answer is yes if that is wanted, and prints.
pub(crate) async fn run(reach: &Reach, asked: &CanStop) -> Result<Answer, Trouble> {
    let deadline = reach.deadline;
    let mut told = String::new();
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let looked = obstacles(reach, asked.node, LOOK.min(left)).await;
        let Some(obstacles) = looked.transpose() else {
            return Err(Trouble::new(format!(
                "the cluster has no node {}; `eraftctl status` lists its nodes",
                asked.node.0
            )));
        };
        // A look without time would find that nobody answers.
        let is_last = !asked.wait || Instant::now() + 2 * PAUSE >= deadline;
        match obstacles {
            Ok(obstacles) if obstacles.is_empty() || is_last => {
                let can_stop = obstacles.is_empty();
                let document = document(asked.node, obstacles);
                if reach.json {
                    print_json(&document)?;
                } else {
                    print(text(&document))?;
                }
                return Ok(Answer::of(can_stop));
            }
            Err(trouble) if is_last => return Err(trouble),
            waits => {
                let why = waits.map_or_else(|trouble| trouble.to_string(), |why| why[0].text());
                if why != told {
                    say(&format!("not yet: {why}"));
                    told = why;
                }
            }
        }
        sleep(PAUSE).await;
    }
}

/// What would be wrong if the node stopped now; `None`: there is no such node.
async fn obstacles(
    reach: &Reach,
    node: NodeId,
    limit: Duration,
) -> Result<Option<Vec<Problem>>, Trouble> {
    let seen = look(reach, limit).await?;
    let table = seen.table.as_ref().ok();
    let is_there = table.is_none_or(|table| table.nodes.contains_key(&node));
    Ok(is_there.then(|| Health::new(table, &seen.said).obstacles(node)))
}
