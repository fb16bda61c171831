//! `replica add` and `replica remove`: change what the config table wishes, and wait, if asked to, until the
//! group's leader has brought it about.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::change::{self, Sent};
use crate::reach::{Reach, newest, refused};
use eraft::report::plan;
use eraft::report::replica::{Wished, is_so};
use eraft::report::said::everyone;
use eraft::shard::ConfigCommand;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two looks at how far it is.
const LOOK: Duration = Duration::from_millis(100);

/// Asks, and prints.
pub(crate) async fn run(reach: &Reach, wished: Wished) -> Result<Answer, Trouble> {
    let Wished { group, node, wanted, wait } = wished;
    let deadline = reach.deadline;
    let command = ConfigCommand::Replica { group, node, wanted };
    let client = reach.client().await?;
    let before = newest(&client).await?;
    let warnings = match before.after(&command) {
        Ok(after) => plan::warnings(&before, &after, &change::survey(reach, &before, &after).await),
        Err(_) => Vec::new(),
    };
    let (version, changed) = match change::send(&client, &command).await? {
        Sent::So { version, new } => (version, new),
        Sent::Refused(refusal) => return refused(reach, &refusal),
    };
    warnings.iter().for_each(|warning| say(warning));
    // The leader may be on a node that was not named.
    let nodes = everyone(&reach.endpoints, &before);
    let mut done = false;
    while wait && !done {
        let said = reach.statuses(nodes.clone(), deadline).await;
        done = is_so(&said, wished);
        if !done && Instant::now() + LOOK >= deadline {
            let what = if wanted { "no voter" } else { "still there" };
            return Err(Trouble::new(format!(
                "the table (v{}) wishes so, but after {} s the replica of group {} on node {} is {what}; the \
                 group's leader goes on with it: see `eraftctl status` (is the node alive and has it room, \
                 has the group a leader?)",
                version.0,
                reach.timeout.as_secs_f32(),
                group.0,
                node.0
            )));
        }
        sleep(LOOK).await;
    }
    if reach.json {
        print_json(&json!({
            "group": group.0,
            "node": node.0,
            "wanted": wanted,
            "version": version.0,
            "changed": changed,
            "done": if wait { Some(done) } else { None },
        }))?;
    } else {
        let should = if wanted { "has a replica" } else { "has no replica" };
        let text = match (done, changed) {
            (true, _) => format!("group {} {should} on node {}", group.0, node.0),
            (false, true) => format!(
                "group {}: its leader will see to it that it {should} on node {} (table v{}); \
                 `eraftctl status` shows how far it is",
                group.0, node.0, version.0
            ),
            (false, false) => format!(
                "the table (v{}) wishes already that group {} {should} on node {}",
                version.0, group.0, node.0
            ),
        };
        print(text)?;
    }
    Ok(Answer::Yes)
}
