//! How far the moves of buckets are.

use super::room::full_groups;
use super::said::Said;
use super::table::{bytes, plain};
use crate::ids::GroupId;
use crate::net::message::{MoveProgress, NodeStatus};
use crate::shard::Table;
use serde::Serialize;
use std::collections::BTreeSet;

/// What is told of all moves.
#[derive(Debug, Serialize)]
pub struct Document {
    /// The version of the config table.
    config: u64,
    /// Moves that have begun.
    pub moves: Vec<Move>,
    /// What the table wants to move, whether it has begun or not.
    pub pending: Vec<Pending>,
    /// What all moves to one group may take together, if there is a limit.
    bytes_per_second_max: Option<u64>,
}

/// A move that has begun.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "each is explained in MoveProgress")]
pub struct Move {
    pub id: String,
    pub from: u32,
    pub to: u32,
    pub buckets: u32,
    pub ranges: String,
    pub phase: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stands_still: Option<String>,
    pub bytes: u64,
    pub bytes_total: Option<u64>,
    pub bytes_per_second: u64,
    pub milliseconds_left: Option<u64>,
}

/// Buckets that are not yet where they should be.
#[derive(Debug, Serialize)]
pub struct Pending {
    range: String,
    buckets: u32,
    from: u32,
    to: u32,
    paused: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    stands_still: Option<String>,
}

/// What the table wants, beside what the leaders say.
pub fn document(table: &Table, said: &[Said]) -> Document {
    let known: Vec<&NodeStatus> =
        said.iter().filter_map(|(_, status)| status.as_ref().ok()).collect();
    let groups = known.iter().flat_map(|status| &status.groups);
    let led: BTreeSet<GroupId> =
        groups.filter(|one| one.role == "leader").map(|one| one.group).collect();
    let mut moves: Vec<MoveProgress> =
        known.into_iter().flat_map(|status| status.moves.clone()).collect();
    moves.sort_by_key(|one| (one.from, one.number));
    moves.dedup_by_key(|one| (one.from, one.number));
    let full = full_groups(said);
    let without_room = |group: GroupId| {
        full.contains(&group).then(|| format!("the disks of group {} are nearly full", group.0))
    };
    for one in moves.iter_mut().filter(|one| one.phase == "copying" && one.stands_still.is_none()) {
        one.stands_still = without_room(one.to);
        one.millis_left = one.millis_left.filter(|_| one.stands_still.is_none());
    }
    let pending = table.pending().into_iter().map(|pending| Pending {
        range: pending.range.to_string(),
        buckets: pending.range.count(),
        from: pending.from.0,
        to: pending.to.0,
        paused: table.moves.is_paused(pending.from, pending.to),
        stands_still: [pending.from, pending.to]
            .into_iter()
            .find(|group| !led.contains(group))
            .map(|group| format!("no leader of group {} answers", group.0))
            .or_else(|| without_room(pending.to)),
    });
    Document {
        config: table.version.0,
        moves: moves.into_iter().map(one).collect(),
        pending: pending.collect(),
        bytes_per_second_max: table.moves.bytes_per_second,
    }
}

fn one(told: MoveProgress) -> Move {
    let ranges: Vec<String> = told.ranges.iter().map(ToString::to_string).collect();
    Move {
        id: format!("{}/{}", told.from.0, told.number),
        from: told.from.0,
        to: told.to.0,
        buckets: told.ranges.iter().map(|range| range.count()).sum(),
        ranges: ranges.join(","),
        phase: told.phase,
        stands_still: told.stands_still,
        bytes: told.bytes,
        bytes_total: told.total,
        bytes_per_second: told.bytes_per_second,
        milliseconds_left: told.millis_left,
    }
}

/// For people.
pub fn text(document: &Document) -> String {
    if document.moves.is_empty() && document.pending.is_empty() {
        return "every bucket is where it should be".into();
    }
    let mut table =
        plain(&["MOVE", "FROM", "TO", "BUCKETS", "PHASE", "DONE", "OF", "RATE", "LEFT", "STALL"]);
    for one in &document.moves {
        table.add_row([
            one.id.clone(),
            one.from.to_string(),
            one.to.to_string(),
            one.buckets.to_string(),
            one.phase.clone(),
            bytes(one.bytes),
            one.bytes_total.map_or_else(|| "-".into(), bytes),
            format!("{}/s", bytes(one.bytes_per_second)),
            one.milliseconds_left.map_or_else(|| "-".into(), |left| format!("{} s", left / 1_000)),
            one.stands_still.clone().unwrap_or_default(),
        ]);
    }
    let mut text = if document.moves.is_empty() { String::new() } else { table.trim_fmt() };
    for pending in &document.pending {
        let Pending { range, buckets, from, to, paused, stands_still } = pending;
        text.push_str(&format!("\n{range} ({buckets} buckets): group {from} → group {to}"));
        let paused = paused.then_some("paused");
        for why in paused.into_iter().chain(stands_still.as_deref()) {
            text.push_str(&format!(" ({why})"));
        }
    }
    text.trim_start().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moves_are_shown_with_what_is_left() {
        let empty = Document {
            config: 3,
            moves: Vec::new(),
            pending: Vec::new(),
            bytes_per_second_max: None,
        };
        assert_eq!(text(&empty), "every bucket is where it should be");
        let told = Move {
            id: "1/4".into(),
            from: 1,
            to: 2,
            buckets: 6,
            ranges: "0-5".into(),
            phase: "copying".into(),
            stands_still: None,
            bytes: 1_024,
            bytes_total: Some(4_096),
            bytes_per_second: 512,
            milliseconds_left: Some(6_000),
        };
        let waits = Pending {
            range: "0-9".into(),
            buckets: 10,
            from: 1,
            to: 2,
            paused: true,
            stands_still: Some("no leader of group 1 answers".into()),
        };
        let document = Document { moves: vec![told], pending: vec![waits], ..empty };
        let shown = text(&document);
        for words in ["1/4", "copying", "4.0 KiB", "6 s", "0-9 (10 buckets)", "(paused) (no leader"]
        {
            assert!(shown.contains(words), "{words}: {shown}");
        }
    }
}
