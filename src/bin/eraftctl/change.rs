//! The words that change the config table: planned on the newest version, shown or sent, and waited for.
//!
//! The plan is made here by the code that the config group judges by, so a dry run says what would happen. If
//! nodes, groups or owners change between the plan and its arrival, it is refused and planned anew, unless the
//! operator said on which version it was to be carried out.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::reach::{Endpoint, Reach, newest, refused};
use crate::wait;
use crate::words::{Cancel, DrainNode, Group, How, Join, Leave, Move, Plan, Rate};
use eraft::client::Client;
use eraft::ids::{GroupId, TableVersion};
use eraft::net::message::{AdminRequest, AdminResponse, NodeStatus};
use eraft::report::goal::Goal;
use eraft::report::plan::{Document, places_replicas, warnings};
use eraft::report::said::{Said, everyone};
use eraft::report::{absence, count};
use eraft::shard::{ConfigCommand, ConfigRefusal, ConfigReply, NodeInfo, Pair, Table, stillborn};
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// Times that a change is planned anew.
const PLANS_MAX: usize = 5;
/// How long a dry run may count keys.
const COUNT: Duration = Duration::from_secs(5);
/// How long nodes are waited for to tell how they are: one may be dead.
const SURVEY: Duration = Duration::from_secs(1);

/// In the place of the version that a plan is made on, until it is made.
const LATER: TableVersion = TableVersion(0);

/// `join`.
pub(crate) async fn join(reach: &Reach, join: &Join) -> Result<Answer, Trouble> {
    let (groups, replicas) = (join.groups.clone(), join.place.placement());
    run(reach, ConfigCommand::Join { groups, replicas, planned_on: LATER }, join.how).await
}

/// `leave`.
pub(crate) async fn leave(reach: &Reach, leave: &Leave) -> Result<Answer, Trouble> {
    let groups = leave.groups.clone();
    run(reach, ConfigCommand::Leave { groups, planned_on: LATER }, leave.how).await
}

/// `move`.
pub(crate) async fn shift(reach: &Reach, shift: &Move) -> Result<Answer, Trouble> {
    let (ranges, to) = (shift.ranges.0.clone(), shift.group);
    run(reach, ConfigCommand::Move { ranges, to, planned_on: LATER }, shift.how).await
}

/// `rebalance`.
pub(crate) async fn rebalance(reach: &Reach, how: How) -> Result<Answer, Trouble> {
    run(reach, ConfigCommand::Rebalance { planned_on: LATER }, how).await
}

/// `pause`.
pub(crate) async fn pause(reach: &Reach, pair: Pair) -> Result<Answer, Trouble> {
    run(reach, ConfigCommand::PauseMoves(pair), How::default()).await
}

/// `resume`.
pub(crate) async fn resume(reach: &Reach, pair: Pair) -> Result<Answer, Trouble> {
    run(reach, ConfigCommand::ResumeMoves(pair), How::default()).await
}

/// `cancel`.
pub(crate) async fn cancel(reach: &Reach, cancel: &Cancel) -> Result<Answer, Trouble> {
    let command = ConfigCommand::CancelMoves(cancel.only.pair());
    let plan = Plan { dry_run: cancel.dry_run, planned_on: None };
    run(reach, command, How { plan, wait: false }).await
}

/// `rate`.
pub(crate) async fn rate(reach: &Reach, rate: &Rate) -> Result<Answer, Trouble> {
    let client = reach.client().await?;
    if let Some(limit) = rate.rate {
        let command = ConfigCommand::SetMoveRate(limit.0);
        if let Sent::Refused(refusal) = send(&client, &command).await? {
            return refused(reach, &refusal);
        }
    }
    let limit = newest(&client).await?.moves.bytes_per_second;
    if reach.json {
        print_json(&json!({ "bytes_per_second": limit }))?;
    } else {
        match limit {
            Some(limit) => print(format!("{}/s", eraft::report::table::bytes(limit)))?,
            None => print("unlimited")?,
        }
    }
    Ok(Answer::Yes)
}

/// `group create`.
pub(crate) async fn group(
    reach: &Reach,
    Group::Create { group, place, how }: &Group,
) -> Result<Answer, Trouble> {
    let group = match group {
        Some(group) => *group,
        None => {
            let table = newest(&reach.client().await?).await?;
            let last = table.groups.keys().next_back().map_or(0, |group| group.0);
            let mut ids = last.checked_add(1).into_iter().chain(1..).map(GroupId);
            ids.find(|group| !table.groups.contains_key(group))
                .expect("there are more ids than groups")
        }
    };
    let replicas = place.placement();
    run(reach, ConfigCommand::CreateGroup { group, replicas, planned_on: LATER }, *how).await
}

/// `node drain`.
pub(crate) async fn drain(reach: &Reach, drain: &DrainNode) -> Result<Answer, Trouble> {
    let DrainNode { node, undo, how } = *drain;
    run(reach, ConfigCommand::DrainNode { node, undo, planned_on: LATER }, how).await
}

/// `node add`. The node itself says who it is.
pub(crate) async fn add(reach: &Reach, address: &str, dry_run: bool) -> Result<Answer, Trouble> {
    let endpoint = Endpoint { address: address.to_owned(), node: None };
    let said = reach.statuses(vec![endpoint], Instant::now() + reach.timeout / 2).await;
    let status = match said.into_iter().next() {
        Some((_, Ok(status))) => status,
        Some((_, Err(reason))) => {
            return Err(Trouble::new(format!(
                "no node answers at {address}: {reason}; start it first (`eraftd run`)"
            )));
        }
        None => return Err(Trouble::new("nobody was asked")),
    };
    let cluster = newest(&reach.client().await?).await?.cluster;
    if let Some(other) = status.cluster.filter(|other| *other != cluster) {
        let why = format!(
            "node {} at {address} belongs to cluster {other} and not to {cluster}; find out which of the two has \
             your data, and only if that node's can go, give it an empty data directory",
            status.node.0
        );
        return refused(reach, &why);
    }
    let NodeStatus { node, incarnation, addresses, zone, .. } = status;
    let [quic, redis, cluster_port, http] = addresses;
    let info = NodeInfo { incarnation, quic, redis, cluster_port, http, zone };
    let plan = Plan { dry_run, planned_on: None };
    run(reach, ConfigCommand::AddNode { node, info }, How { plan, wait: false }).await
}

/// What became of a command that was sent.
pub(crate) enum Sent {
    /// The table is at this version, and says what was asked for; `new` if it did not before.
    So {
        version: TableVersion,
        new: bool,
    },
    Refused(ConfigRefusal),
}

/// Plans, shows or sends, and waits.
pub(crate) async fn run(
    reach: &Reach,
    mut command: ConfigCommand,
    how: How,
) -> Result<Answer, Trouble> {
    let deadline = reach.deadline;
    let client = reach.client().await?;
    let Plan { dry_run, planned_on } = how.plan;
    let mut plans = 0;
    let (document, goal) = loop {
        let before = newest(&client).await?;
        command.plan_on(before.version);
        // What is so already may be the work of this very command, whose answer was lost.
        let is_so = before.after(&command).is_ok_and(|after| after.version == before.version);
        if let Some(version) = planned_on.filter(|version| !is_so || *version > before.version) {
            command.plan_on(version);
        }
        let after = match before.after(&command) {
            Ok(after) => after,
            Err(refusal) => return refused(reach, &refusal),
        };
        let said = survey(reach, &before, &after).await;
        let is_away = |node| absence::is_away(node, &said);
        if let Some(why) = stillborn(&command, (&before, &after), is_away) {
            return refused(reach, &why);
        }
        let placed = command.around(&before, is_away);
        let after = before.after(&placed).unwrap_or(after);
        let mut document = Document::new(&before, &after, dry_run);
        let warnings = warnings(&before, &after, &said);
        let goal = Goal::new(&placed, &before, &after);
        if dry_run {
            // A plan without numbers is a plan still.
            let _ =
                timeout(COUNT.min(reach.timeout / 2), count(reach, &client, &mut document)).await;
            print_document(reach, &document)?;
            warnings.iter().for_each(|warning| say(warning));
            warn_of_stalls(reach, &goal, &after, deadline).await;
            return Ok(Answer::Yes);
        }
        match send(&client, &placed).await? {
            Sent::So { version, .. } => {
                document.version = version.0;
                warnings.iter().for_each(|warning| say(warning));
                warn_of_stalls(reach, &goal, &after, deadline).await;
                break (document, goal);
            }
            Sent::Refused(ConfigRefusal::Stale { .. }) if plans < PLANS_MAX => plans += 1,
            Sent::Refused(refusal) => return refused(reach, &refusal),
        }
    };
    if how.wait {
        if !reach.json {
            print(document.text())?;
        }
        let again = match command {
            // Without the id it would make one more, and no group can be removed.
            ConfigCommand::CreateGroup { group, .. } => {
                format!("`eraftctl group create {}`", group.0)
            }
            _ => "the same command".to_owned(),
        };
        wait::until(reach, &client, &goal, deadline, &again).await?;
        if !reach.json {
            return print("done").map(|()| Answer::Yes);
        }
    }
    print_document(reach, &document)?;
    Ok(Answer::Yes)
}

/// What the nodes tell at once, if a change places replicas. To be asked before it is sent: a replica may be gone a
/// moment later.
pub(crate) async fn survey(reach: &Reach, before: &Table, after: &Table) -> Vec<Said> {
    if !places_replicas(before, after) {
        return Vec::new();
    }
    ask_all(reach, after).await
}

async fn ask_all(reach: &Reach, table: &Table) -> Vec<Said> {
    let deadline = Instant::now() + SURVEY.min(reach.timeout / 4);
    reach.statuses(everyone(&reach.endpoints, table), deadline).await
}

/// Not to be asked before a change is sent: its plan could grow stale while a dead node is waited for.
async fn warn_of_stalls(reach: &Reach, goal: &Goal, table: &Table, deadline: Instant) {
    let groups = goal.movers(table);
    if !groups.is_empty() {
        let said = timeout_at(deadline, ask_all(reach, table)).await.unwrap_or_default();
        absence::stalled(&groups, table, &said).iter().for_each(|warning| say(warning));
    }
}

fn print_document(reach: &Reach, document: &Document) -> Result<(), Trouble> {
    if reach.json { print_json(document) } else { print(document.text()) }
}

/// Asks for a change.
pub(crate) async fn send(client: &Client, command: &ConfigCommand) -> Result<Sent, Trouble> {
    match client.ask(&AdminRequest::Change(command.clone())).await? {
        AdminResponse::Config(ConfigReply::Changed(version)) => Ok(Sent::So { version, new: true }),
        AdminResponse::Config(ConfigReply::Unchanged(version)) => {
            Ok(Sent::So { version, new: false })
        }
        AdminResponse::Config(ConfigReply::Refused(refusal)) => Ok(Sent::Refused(refusal)),
        _ => Err(Trouble::new("the node gave an answer that does not fit the question")),
    }
}

/// Counts what the plan would move.
async fn count(reach: &Reach, client: &Client, plan: &mut Document) -> Result<(), Trouble> {
    let said = reach.statuses(reach.endpoints.clone(), Instant::now() + COUNT / 2).await;
    let mut counts = count::Counts::new();
    for buckets in plan.leaving().chunks(count::AT_ONCE) {
        counts.extend(count::counted(buckets, client.ask(&count::request(buckets)).await?));
        // The time may be over before the rest is counted.
        plan.weigh(&counts, &said);
    }
    Ok(())
}
