//! `verify`: whether the replicas of each group are the same.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::look::{id, look};
use crate::reach::{Reach, refused};
use eraft::ids::{Bucket, GroupId, Index, NodeId};
use eraft::kv::StateDigest;
use eraft::kv::migration::Ranges;
use eraft::net::message::{AdminRequest, AdminResponse, Comparison};
use eraft::shard::GroupInfo;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two looks at how far the nodes are.
const LOOK: Duration = Duration::from_millis(200);
/// How often who waits is told for whom.
const WORD: Duration = Duration::from_secs(5);
/// How long a node may take to answer.
const ANSWER: Duration = Duration::from_secs(5);
const SILENT: &str = "it does not answer";
const BEHIND: &str = "it has not come to the entry at which the others were read";
const PASSED: &str = "it has passed the entry unread, by a restart or a snapshot";
/// So often a group is compared at most, while a replica passes the entry.
const ROUNDS_MAX: usize = 3;

/// What was found of a group; `--json` prints a list of these.
#[derive(Debug, PartialEq, Serialize)]
struct Report {
    group: u32,
    /// The entry at which the replicas were compared; of the config group, the version of its table.
    entry: Option<u64>,
    /// Nodes whose replicas are the same: most of them, if not all.
    equal: Vec<u32>,
    /// Those whose replicas differ from these.
    different: Vec<Different>,
    /// Whether more than half of the replicas are the same, so that they are right.
    is_clear: bool,
    /// Nodes whose replicas could not be compared.
    missing: Vec<Missing>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Different {
    node: u32,
    /// The buckets in which it differs.
    buckets: Vec<String>,
    /// It differs in what belongs to no bucket, such as sessions.
    others: bool,
}

#[derive(Debug, PartialEq, Serialize)]
struct Missing {
    node: u32,
    why: String,
}

/// Compares one group after the other.
pub(crate) async fn run(reach: &Reach, only: Option<GroupId>) -> Result<Answer, Trouble> {
    let seen = look(reach, ANSWER.min(reach.timeout)).await?;
    let table = seen.table.as_ref().map_err(|why| {
        Trouble::new(format!("the config table is not known: {why}; see `eraftctl status`"))
    })?;
    let mut addresses: BTreeMap<NodeId, &str> = seen
        .said
        .iter()
        .filter(|(_, status)| status.is_ok())
        .filter_map(|said| Some((id(said)?, &*said.0.address)))
        .collect();
    let mut groups: Vec<_> =
        table.groups.iter().filter(|(group, _)| only.is_none_or(|only| only == **group)).collect();
    groups.sort_by_key(|(group, _)| **group == GroupId::CONFIG);
    if groups.is_empty() {
        return Err(Trouble::new("there is no such group; `eraftctl query` lists them"));
    }
    let mut reports = Vec::new();
    for (group, info) in groups {
        let mut rounds = 0;
        let found = loop {
            rounds += 1;
            let name = getrandom::u64().map_err(|error| Trouble::new(error.to_string()))?;
            let mut trouble = None;
            if *group != GroupId::CONFIG {
                match reach
                    .client()
                    .await?
                    .ask(&AdminRequest::Compare { group: *group, name })
                    .await
                {
                    Ok(AdminResponse::Started) => {}
                    Ok(AdminResponse::Refused(why)) => return refused(reach, &why),
                    Ok(_) => trouble = Some("an answer that does not fit the question".to_owned()),
                    Err(error) => trouble = Some(error.to_string()),
                }
            }
            if let Some(why) = trouble {
                break Some(info.replicas.iter().map(|node| (*node, Err(why.clone()))).collect());
            }
            let found = wait(reach, &mut addresses, (*group, name), info).await;
            let passed =
                found.iter().flatten().find(|(_, it)| it.as_ref().is_err_and(|why| why == PASSED));
            match passed.filter(|_| rounds < ROUNDS_MAX) {
                Some((node, _)) => {
                    say(&format!("group {}: once more, for node {}: {PASSED}", group.0, node.0))
                }
                None => break found,
            }
        };
        let Some(found) = found else {
            let why = "the config group is compared once all its nodes run a newer program";
            if only.is_some() {
                return refused(reach, &why);
            }
            say(why);
            continue;
        };
        let report = judge(*group, found);
        if !reach.json {
            print(report.text())?;
        }
        reports.push(report);
    }
    if reach.json {
        print_json(&reports)?;
    }
    if reports.iter().any(|report| !report.different.is_empty()) {
        return Ok(Answer::No);
    }
    match reports.iter().flat_map(|report| &report.missing).next() {
        None => Ok(Answer::Yes),
        Some(missing) => Err(Trouble::new(format!(
            "not all replicas were compared: node {}: {}",
            missing.node, missing.why
        ))),
    }
}

type Found = BTreeMap<NodeId, Result<(Index, StateDigest), String>>;

/// Asks all nodes of a group until each has read its replica; `None` if one is too old for that. One that is
/// silent throughout loses its address, and is not waited for with each of the other groups.
async fn wait(
    reach: &Reach,
    addresses: &mut BTreeMap<NodeId, &str>,
    (group, name): (GroupId, u64),
    info: &GroupInfo,
) -> Option<Found> {
    let (deadline, mut told) = (Instant::now() + reach.timeout, Instant::now());
    let mut left: Vec<NodeId> = info.replicas.iter().chain(&info.observers).copied().collect();
    let (mut found, mut heard, mut unread) = (Found::new(), BTreeSet::new(), BTreeSet::new());
    let one = Reach { timeout: ANSWER.min(reach.timeout), ..reach.clone() };
    loop {
        let is_last = Instant::now() + LOOK >= deadline;
        for node in std::mem::take(&mut left) {
            let Some(address) = addresses.get(&node) else {
                found.insert(node, Err(SILENT.into()));
                continue;
            };
            // Before the question: one that comes to the entry in between is being read.
            let entry = found.values().flatten().map(|(index, _)| *index).next();
            let is_beyond = entry.is_some()
                && unread.contains(&node)
                && applied(&one, address, group).await >= entry;
            let request = AdminRequest::Compared { group, name };
            let (done, waits_for) = match one.ask(address, &request).await {
                Ok(AdminResponse::Compared(Comparison::Read { index, digest })) => {
                    (Some(Ok((index, digest))), "")
                }
                Ok(
                    AdminResponse::Compared(Comparison::Failed(why)) | AdminResponse::Failed(why),
                ) => (Some(Err(why)), ""),
                Ok(AdminResponse::Compared(Comparison::Reading)) => (None, "it is still reading"),
                Ok(_) if group == GroupId::CONFIG => return None,
                Ok(_) if is_beyond => (Some(Err(PASSED.into())), ""),
                Ok(_) => (None, BEHIND),
                Err(_) => (None, SILENT),
            };
            if waits_for == BEHIND {
                unread.insert(node);
            } else {
                unread.remove(&node);
            }
            if waits_for != SILENT {
                heard.insert(node);
            } else if is_last && !heard.contains(&node) {
                addresses.remove(&node);
            }
            match done {
                Some(done) => drop(found.insert(node, done)),
                None if is_last => drop(found.insert(node, Err(waits_for.into()))),
                None => left.push(node),
            }
        }
        // What was read at two points says nothing. Only the config group is read anew for each question.
        for node in behind(&found) {
            found.insert(node, Err(BEHIND.into()));
            left.extend((!is_last && group == GroupId::CONFIG).then_some(node));
        }
        if left.is_empty() {
            return Some(found);
        }
        if told.elapsed() > WORD {
            let names: Vec<_> = left.iter().map(|node| node.0.to_string()).collect();
            say(&format!("group {}: waiting for node {}", group.0, names.join(", ")));
            told = Instant::now();
        }
        sleep(LOOK).await;
    }
}

/// How far a node's replica of a group is, if it says.
async fn applied(reach: &Reach, address: &str, group: GroupId) -> Option<Index> {
    let Ok(AdminResponse::Status(status)) = reach.ask(address, &AdminRequest::Status).await else {
        return None;
    };
    status.groups.iter().find(|one| one.group == group).map(|one| one.applied)
}

/// Those that were read at an earlier point than another.
fn behind(found: &Found) -> Vec<NodeId> {
    let read = || found.iter().filter_map(|(node, found)| Some((found.as_ref().ok()?.0, *node)));
    let newest = read().map(|(index, _)| index).max();
    read().filter(|(index, _)| Some(*index) < newest).map(|(_, node)| node).collect()
}

/// Who is like whom.
fn judge(group: GroupId, found: Found) -> Report {
    let mut alike: Vec<((Index, StateDigest), Vec<u32>)> = Vec::new();
    let (mut missing, mut compared) = (Vec::new(), 0);
    for (node, found) in found {
        match found {
            Err(why) => missing.push(Missing { node: node.0, why }),
            Ok(state) => {
                compared += 1;
                match alike.iter_mut().find(|(known, _)| *known == state) {
                    Some((_, nodes)) => nodes.push(node.0),
                    None => alike.push((state, vec![node.0])),
                }
            }
        }
    }
    // Most first; of as many those with the smallest node.
    alike.sort_by_key(|(_, nodes)| std::cmp::Reverse(nodes.len()));
    let mut alike = alike.into_iter();
    let Some(((index, state), equal)) = alike.next() else {
        return Report {
            group: group.0,
            entry: None,
            equal: Vec::new(),
            different: Vec::new(),
            is_clear: false,
            missing,
        };
    };
    let is_clear = equal.len() * 2 > compared;
    let mut different = Vec::new();
    for ((_, other), nodes) in alike {
        let buckets = runs(&state, &other);
        for node in nodes {
            let (buckets, others) = (buckets.clone(), state.others != other.others);
            different.push(Different { node, buckets, others });
        }
    }
    Report { group: group.0, entry: Some(index.0), equal, different, is_clear, missing }
}

/// The buckets in which two states differ, as `5` and `7-9`.
fn runs(one: &StateDigest, other: &StateDigest) -> Vec<String> {
    let all: BTreeSet<Bucket> = one.buckets.keys().chain(other.buckets.keys()).copied().collect();
    let differs = |bucket: &Bucket| one.buckets.get(bucket) != other.buckets.get(bucket);
    let runs = Ranges::of(all.into_iter().filter(differs)).map_or_else(Vec::new, Vec::from);
    runs.iter().map(ToString::to_string).collect()
}

fn names(nodes: &[u32]) -> String {
    let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
    match &nodes[..] {
        [one] => format!("node {one}"),
        [first @ .., last] => format!("nodes {} and {last}", first.join(", ")),
        [] => "no node".into(),
    }
}

impl Report {
    fn text(&self) -> String {
        let group = self.group;
        let (point, others) = if GroupId(group) == GroupId::CONFIG {
            ("version", "the config table")
        } else {
            ("entry", "what belongs to no bucket")
        };
        let mut lines = Vec::new();
        if let Some(entry) = self.entry
            && self.different.is_empty()
        {
            let alone = if self.equal.len() == 1 { ", but no other copy was read" } else { "" };
            lines.push(format!(
                "group {group}: the same on {} at {point} {entry}{alone}",
                names(&self.equal)
            ));
        }
        for one in &self.different {
            let buckets = match &one.buckets[..] {
                [] => others.to_owned(),
                few if few.len() <= 10 => format!("buckets {}", few.join(", ")),
                many => format!("buckets {} and more", many[..10].join(", ")),
            };
            let (node, equal) = (one.node, names(&self.equal));
            let next = if self.is_clear {
                format!(
                    "give it a new copy: `eraftctl replica remove {group} {node} --wait`, then \
                     `eraftctl replica add {group} {node} --wait`"
                )
            } else {
                "which of them is right cannot be told from so few: compare the keys there"
                    .to_owned()
            };
            lines.push(format!(
                "group {group}: node {node} differs from {equal} in {buckets}; {next}"
            ));
        }
        for one in &self.missing {
            lines.push(format!("group {group}: node {} was not compared: {}", one.node, one.why));
        }
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(buckets: &[(u16, u64)], others: u64) -> Result<(Index, StateDigest), String> {
        let buckets = buckets.iter().map(|(bucket, sum)| (Bucket(*bucket), *sum)).collect();
        Ok((Index(7), StateDigest { buckets, others }))
    }

    fn report(states: Vec<Result<(Index, StateDigest), String>>) -> Report {
        judge(GroupId(1), (1..).map(NodeId).zip(states).collect())
    }

    #[test]
    fn most_are_right_and_the_others_are_named_with_their_buckets() {
        let most = || state(&[(1, 1), (2, 2), (3, 3)], 0);
        let all = report(vec![most(), most(), most()]);
        assert_eq!(
            (all.equal.clone(), all.different.len(), all.is_clear),
            (vec![1, 2, 3], 0, true)
        );
        assert_eq!(all.text(), "group 1: the same on nodes 1, 2 and 3 at entry 7");

        let one = report(vec![state(&[(2, 2), (3, 4), (9, 9)], 0), most(), most()]);
        assert_eq!((one.equal.clone(), one.is_clear), (vec![2, 3], true));
        let buckets = ["1", "3", "9"].map(String::from).to_vec();
        assert_eq!(one.different, [Different { node: 1, buckets, others: false }]);
        assert!(one.text().contains("replica remove 1 1"), "{}", one.text());
    }

    #[test]
    fn of_two_nobody_is_right() {
        let two = report(vec![state(&[(1, 1), (2, 1)], 0), state(&[], 5), Err("away".into())]);
        assert_eq!((two.equal.clone(), two.is_clear), (vec![1], false));
        assert_eq!(two.different[0].buckets, ["1-2"]);
        assert!(two.different[0].others && two.text().contains("node 3 was not compared: away"));
        assert_eq!(report(vec![Err("away".into())]).entry, None);
    }
}
