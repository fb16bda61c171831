//! What the page shows, made from a look.

use super::look::Look;
use crate::ids::{GroupId, NodeId};
use crate::net::message::{Latencies, Sample};
use crate::report::document::{Group, Node};
use crate::report::health::{Health, lines};
use crate::report::moves;
use crate::shard::{LEVEL_NEWEST, Run};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// So many problems are told, the worst first; `/api/v1/status` has all.
const LINES_MAX: usize = 50;

/// The cluster, its nodes and their work.
pub(super) fn overview(look: &Look) -> Value {
    let (health, table) = (look.health(), look.table.as_deref());
    let nodes = look.status.nodes.iter().map(|one| node(look, &health, one));
    json!({
        "time_ms": look.time,
        "seen_by": look.by,
        "removed": health.is_dismissed(look.by),
        "cluster": look.status.cluster,
        "config": table.map(|table| table.version),
        "feature_level": look.status.feature_level,
        "feature_level_newest": LEVEL_NEWEST,
        "untold": look.untold,
        "problems": first(lines(&look.status.problems)),
        "nodes": nodes.collect::<Vec<_>>(),
        "commands": commands(look),
        "errors": errors(look),
        "moves": table.map(|table| moves::document(table, &look.said)),
    })
}

fn first(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > LINES_MAX {
        let more = lines.split_off(LINES_MAX).len();
        lines.push(format!("and {more} more"));
    }
    lines
}

#[derive(Serialize)]
struct NodeRow<'a> {
    #[serde(flatten)]
    status: &'a Node,
    zone: Option<&'a str>,
    draining: bool,
    /// Why it must not be stopped.
    obstacles: Vec<String>,
    /// Of its replica that is furthest behind.
    lag: Option<u64>,
    disk_size_bytes: Option<u64>,
    sync_p99_micros: Option<u32>,
    certificates: Option<&'a BTreeMap<String, f64>>,
    sample: Option<Point>,
}

fn node<'a>(look: &'a Look, health: &Health<'_>, status: &'a Node) -> NodeRow<'a> {
    let id = NodeId(status.id.unwrap_or_default());
    let (table, vitals) = (look.table.as_deref(), look.vitals.get(&id));
    let replicas = look.status.groups.iter().flat_map(|group| &group.replicas);
    NodeRow {
        status,
        zone: table.and_then(|table| table.nodes.get(&id)?.zone.as_deref()),
        draining: table.is_some_and(|table| table.draining.contains(&id)),
        obstacles: first(lines(&health.obstacles(id))),
        lag: replicas.filter(|one| one.node == id.0).map(|one| one.lag).max(),
        disk_size_bytes: vitals.map(|vitals| vitals.disk_size_bytes),
        sync_p99_micros: vitals.and_then(|vitals| vitals.activity.syncs.quantile_micros(0.99)),
        certificates: vitals.map(|vitals| &vitals.certificates),
        sample: vitals.and_then(|vitals| vitals.sample).map(point),
    }
}

/// Commands of the last minute, on all nodes together.
fn commands(look: &Look) -> Vec<Value> {
    let mut all: BTreeMap<&str, (Latencies, f64, u64)> = BTreeMap::new();
    for vitals in look.vitals.values() {
        for (name, own) in &vitals.activity.commands {
            let (times, rate, errors) = all.entry(name).or_default();
            *times = times.plus(own);
            *rate += own.count() as f64 / vitals.seconds.max(1.0);
            *errors =
                errors.saturating_add(vitals.activity.failures.get(name).copied().unwrap_or(0));
        }
    }
    let row = |(name, (times, rate, errors)): (&str, (Latencies, f64, u64))| {
        json!({
            "name": name,
            "calls": times.count(),
            "per_second": rate,
            "errors": errors,
            "p50_micros": times.quantile_micros(0.5),
            "p99_micros": times.quantile_micros(0.99),
        })
    };
    all.into_iter().map(row).collect()
}

/// Errors of the last minute, by kind.
fn errors(look: &Look) -> BTreeMap<&str, u64> {
    let mut all: BTreeMap<&str, u64> = BTreeMap::new();
    for (kind, count) in look.vitals.values().flat_map(|vitals| &vitals.activity.errors) {
        let sum = all.entry(kind).or_default();
        *sum = sum.saturating_add(*count);
    }
    all
}

/// A group in short: there may be thousands.
#[derive(Serialize)]
pub(super) struct GroupRow<'a> {
    id: u32,
    leader: Option<u32>,
    /// How many more failures it survives; none if it does not serve.
    spare: Option<usize>,
    buckets: u32,
    keys: u64,
    bytes: u64,
    /// By node: the role of its replica, `secretary` or `missing`.
    roles: BTreeMap<u32, &'a str>,
}

pub(super) fn groups<'a>(look: &'a Look) -> Vec<GroupRow<'a>> {
    let (health, shares) = (look.health(), look.shares());
    let row = |group: &'a Group| {
        let secretaries = group.secretaries.iter().filter(|one| one.present);
        let roles = secretaries
            .map(|one| (one.node, "secretary"))
            .chain(group.missing.iter().map(|node| (*node, "missing")))
            .chain(group.replicas.iter().map(|one| (one.node, &*one.role)));
        GroupRow {
            id: group.id,
            leader: group.leader,
            spare: health.spare(GroupId(group.id)),
            buckets: shares.get(&GroupId(group.id)).copied().unwrap_or(0),
            keys: group.keys,
            bytes: group.bytes,
            roles: roles.collect(),
        }
    };
    look.status.groups.iter().map(row).collect()
}

/// Neighbouring buckets: the first, the last, who owns them, who should.
pub(super) fn ranges(look: &Look) -> Vec<impl Serialize> {
    let row = |Run { range, owner }: &Run| {
        (range.first, range.last, owner.actual.map(|actual| actual.group), owner.desired)
    };
    look.table.iter().flat_map(|table| table.owners.runs()).map(row).collect()
}

/// A sample without the names of its fields, which would be most of an hour's bytes.
type Point = (u64, f64, f64, Option<u32>, Option<u32>, u32, u32);

const COLUMNS: [&str; 7] =
    ["time", "commands", "errors", "p99_micros", "sync_p99_micros", "memory_mib", "disk_mib"];

fn point(sample: Sample) -> Point {
    let Sample { time, commands, errors, p99_micros, sync_p99_micros, memory_mib, disk_mib } =
        sample;
    let short = |rate: f32| (f64::from(rate) * 10.0).round() / 10.0;
    (
        time.0 / 1_000,
        short(commands),
        short(errors),
        p99_micros,
        sync_p99_micros,
        memory_mib,
        disk_mib,
    )
}

pub(super) fn series(samples: BTreeMap<NodeId, Vec<Sample>>) -> Value {
    let points =
        |(node, samples): (NodeId, Vec<_>)| (node.0, samples.into_iter().map(point).collect());
    let nodes: BTreeMap<u32, Vec<Point>> = samples.into_iter().map(points).collect();
    json!({ "columns": COLUMNS, "nodes": nodes })
}
