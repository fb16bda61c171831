//! `upgrade`: lets the cluster use what all its nodes' programs know.

use crate::answer::{Answer, Trouble, print, print_json};
use crate::leader::leader;
use crate::reach::{Endpoint, Reach, Said, newest, refused};
use crate::words::Upgrade;
use eraft::ids::GroupId;
use eraft::net::message::{AdminRequest, AdminResponse};
use eraft::report::said::everyone;
use eraft::shard::LEVEL_NEWEST;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Nodes that were just started may need a moment to find each other; after that a no is the answer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(3);
/// Between two looks at who leads the config group.
const LOOK: Duration = Duration::from_millis(200);

/// Asks the node that leads the config group, wherever that is.
pub(crate) async fn run(reach: &Reach, upgrade: Upgrade) -> Result<Answer, Trouble> {
    let patience = reach.timeout.min(PATIENCE);
    let deadline = Instant::now() + patience;
    let table = newest(&reach.client().await?).await?;
    let nodes = everyone(&reach.endpoints, &table);
    loop {
        // Each look has its own time: a dead node uses that up.
        let said = reach.statuses(nodes.clone(), Instant::now() + patience).await;
        let why = match leader(&said, GroupId::CONFIG) {
            None => "the config group has no leader; see `eraftctl status`".to_owned(),
            Some((node, address)) => {
                let question = AdminRequest::Upgrade { dry_run: upgrade.dry_run };
                match reach.ask(&address, &question).await? {
                    AdminResponse::Upgraded { from, to } if from < to || to >= LEVEL_NEWEST => {
                        if from < to && !upgrade.dry_run {
                            // It is done, whoever is late to hear of it.
                            let there = said.into_iter().filter(|one| one.1.is_ok());
                            let there = there.map(|one| one.0).collect();
                            let _ = timeout(patience, heard(reach, there)).await;
                        }
                        return done(reach, upgrade, from, to);
                    }
                    AdminResponse::Refused(why) => why,
                    // A program that knows no later level, or not even the question.
                    AdminResponse::Upgraded { .. } | AdminResponse::Failed(_) => format!(
                        "node {}, which leads the config group, runs an older program: start it with the newer one",
                        node.0
                    ),
                    _ => {
                        return Err(Trouble::new(
                            "the node gave an answer that does not fit the question",
                        ));
                    }
                }
            }
        };
        if Instant::now() + LOOK >= deadline {
            return refused(reach, &why);
        }
        sleep(LOOK).await;
    }
}

/// Ends when those of these nodes that answer know the newest table: until then they refuse what is new.
pub(crate) async fn heard(reach: &Reach, mut late: Vec<Endpoint>) -> Result<(), Trouble> {
    let version = newest(&reach.client().await?).await?.version;
    while !late.is_empty() {
        sleep(LOOK / 4).await;
        let said = reach.statuses(late, Instant::now() + PATIENCE).await.into_iter();
        let is_late = |one: &Said| one.1.as_ref().is_ok_and(|status| status.table < version);
        late = said.filter(is_late).map(|one| one.0).collect();
    }
    Ok(())
}

fn done(reach: &Reach, upgrade: Upgrade, from: u32, to: u32) -> Result<Answer, Trouble> {
    if reach.json {
        print_json(&json!({ "from": from, "to": to, "dry_run": upgrade.dry_run }))?;
    } else if from == to {
        print(format!("the cluster is at feature level {to} already"))?;
    } else if upgrade.dry_run {
        print(format!("every node is ready for feature level {to}; the cluster is at {from}"))?;
    } else {
        print(format!("feature level {to} (was {from}); programs that know less are refused now"))?;
    }
    Ok(Answer::Yes)
}
