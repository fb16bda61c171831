//! `init`: nodes that run for the first time become a cluster.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::args::Init;
use crate::reach::Reach;
use crate::upgrade::heard;
use eraft::net::message::{AdminRequest, AdminResponse, TableAnswer};
use eraft::report::said::everyone;
use eraft::shard::{TOGETHER, Table};
use serde::Serialize;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Between two attempts.
const PAUSE: Duration = Duration::from_secs(1);
/// Time enough for the first election and one entry.
const RAISING: Duration = Duration::from_secs(10);
/// Nodes that are restarted before that leave it to a person.
const NOT_RAISED: &str =
    "the feature level is still the first; `eraftctl upgrade` raises it, or says why not";

#[derive(Serialize)]
struct Document {
    cluster: String,
    existed: bool,
}

/// Asks, until it is done if that is wanted.
pub(crate) async fn run(reach: &Reach, init: &Init) -> Result<Answer, Trouble> {
    let deadline = reach.deadline;
    let mut told = String::new();
    loop {
        let why = match attempt(reach, init).await {
            Err(trouble) if init.wait && Instant::now() + PAUSE < deadline => trouble.to_string(),
            done => return done,
        };
        if why != told {
            say(&format!("not yet: {why}"));
            told = why;
        }
        sleep(PAUSE).await;
    }
}

/// Asks the first node that answers; that one speaks with the others.
async fn attempt(reach: &Reach, init: &Init) -> Result<Answer, Trouble> {
    let (data_groups, replication) = (init.groups.unwrap_or(TOGETHER), init.replication);
    let request = AdminRequest::Init { data_groups, replication };
    let deadline = Instant::now() + reach.timeout / 2;
    let said = reach.statuses(reach.endpoints.clone(), deadline).await;
    let mut reasons = Vec::new();
    for (endpoint, status) in said {
        if let Err(reason) = status {
            reasons.push(reason);
            continue;
        }
        let (cluster, existed) = match reach.ask(&endpoint.address, &request).await? {
            AdminResponse::Initialised { cluster, existed } => (cluster.to_string(), existed),
            AdminResponse::Failed(reason) => return Err(Trouble::new(reason)),
            _ => {
                return Err(Trouble::new("the node gave an answer that does not fit the question"));
            }
        };
        if !existed {
            spread_level(reach, &endpoint.address).await;
        } else if let Ok(Some(table)) = timeout(PAUSE, table(reach, &endpoint.address)).await
            && table.feature_level == 1
        {
            say(NOT_RAISED);
        }
        if reach.json {
            print_json(&Document { cluster, existed })?;
        } else if existed {
            print(format!("cluster {cluster} exists already; nothing was changed"))?;
        } else {
            print(match data_groups {
                TOGETHER => format!("made cluster {cluster}; one group has all keys"),
                number => format!("made cluster {cluster} with {number} data groups"),
            })?;
        }
        return Ok(Answer::Yes);
    }
    Err(Trouble::new(format!("no node answered: {}", reasons.join("; "))))
}

/// Waits until a new cluster has raised its feature level, and a little for its nodes to hear of it.
async fn spread_level(reach: &Reach, address: &str) {
    match timeout(RAISING.min(reach.timeout), raised(reach, address)).await {
        Ok(table) => _ = timeout(PAUSE, heard(reach, everyone(&reach.endpoints, &table))).await,
        Err(_) => say(NOT_RAISED),
    }
}

async fn raised(reach: &Reach, address: &str) -> Box<Table> {
    loop {
        match table(reach, address).await {
            Some(table) if table.feature_level > 1 => return table,
            _ => sleep(PAUSE / 20).await,
        }
    }
}

async fn table(reach: &Reach, address: &str) -> Option<Box<Table>> {
    match reach.ask(address, &AdminRequest::Table(None)).await {
        Ok(AdminResponse::Table(TableAnswer::Found(table))) => Some(table),
        _ => None,
    }
}
