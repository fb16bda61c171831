//! The page of a node's metrics, and those that change seldom enough to be looked up by name.

mod handles;
mod kept;
mod table;

use crate::actors::histograms::{self, Histograms};
use crate::ids::{Bucket, GroupId, Index, NodeId};
use crate::kv::StateDigest;
use crate::kv::migration::drive::{MovePhase, MoveReport};
use crate::net::message::Activity;
use crate::shard::{LEVEL_NEWEST, Table};
pub use handles::{
    ApplyMetrics, GroupMetrics, LivenessMetrics, LogMetrics, PeerFigures, PortMetrics,
    RouterMetrics,
};
use kept::{Kept, OUR_KINDS};
use metrics::{Counter, Histogram, Recorder, SetRecorderError, counter, gauge, histogram};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use table::*;
pub use table::{Kind, TABLE};

/// What `/metrics` says.
pub struct Page {
    others: PrometheusHandle,
    histograms: Arc<Histograms>,
}

impl Page {
    /// The text as of now.
    #[must_use]
    pub fn render(&self) -> String {
        let kept = Kept::get();
        for (command, count) in &kept.failures {
            counter!(FAILURES, "command" => *command).absolute(*count);
        }
        for (kind, count) in &kept.errors {
            counter!(ERRORS, "kind" => kind.clone()).absolute(*count);
        }
        drop(kept);
        let mut page = without_gone(&self.others.render());
        let help = |name: &str| TABLE.iter().find(|row| row.0 == name).map_or("", |row| row.4);
        self.histograms.render(&mut page, help);
        page
    }

    /// What has happened since the start.
    #[must_use]
    pub fn totals(&self) -> Activity {
        let commands = self.histograms.latencies(COMMANDS);
        let syncs = self.histograms.latencies(WAL_SYNC).into_values().next().unwrap_or_default();
        let kept = Kept::get();
        let failures = kept.failures.iter().map(|(name, count)| ((*name).to_owned(), *count));
        Activity { commands, failures: failures.collect(), errors: kept.errors.clone(), syncs }
    }
}

/// Installs the recorder of the process.
///
/// # Errors
/// When a recorder is installed already.
pub fn install() -> Result<Page, SetRecorderError<impl Recorder>> {
    let others = PrometheusBuilder::new().build_recorder();
    let page = Page { others: others.handle(), histograms: Arc::default() };
    let histograms = Arc::clone(&page.histograms);
    metrics::set_global_recorder(histograms::Recorder { others, histograms })?;
    for (name, kind, unit, _, help) in TABLE {
        match kind {
            Kind::Counter => metrics::describe_counter!(*name, *unit, *help),
            Kind::Gauge => metrics::describe_gauge!(*name, *unit, *help),
            Kind::Histogram => metrics::describe_histogram!(*name, *unit, *help),
        }
    }
    Kept::get().errors.extend(OUR_KINDS.map(|kind| (kind.to_owned(), 0)));
    Ok(page)
}

/// The value of a gauge whose thing is gone. The exporter itself could only forget what has no news
/// for a while, and a group that sleeps has none.
const GONE: f64 = f64::NAN;

/// The page without the gauges of what is gone.
#[must_use]
fn without_gone(page: &str) -> String {
    page.split_inclusive('\n').filter(|line| !line.trim_end().ends_with(" NaN")).collect()
}

/// A worker has polled for so long.
pub(super) fn polled(time: Duration) {
    counter!(POLLED).increment(time.as_micros() as u64);
}

/// What the leader of a group says of moves to it.
pub fn moves(group: GroupId, moves: &[MoveReport], waiting: u32) {
    let name = group.0.to_string();
    let set = |metric: &'static str, value: u64| {
        gauge!(metric, "group" => name.clone()).set(as_f64(value));
    };
    set(MOVES, moves.len() as u64);
    set(MOVES_WAITING, waiting.into());
    set(MOVES_RATE, moves.iter().map(|one| one.rate).sum());
    set(MOVES_TAKEN, moves.iter().map(|one| one.bytes).sum());
    set(MOVES_SIZE, moves.iter().map(|one| one.total.unwrap_or(one.bytes)).sum());
    for phase in MovePhase::ALL {
        let count = moves.iter().filter(|one| one.phase == phase).count();
        gauge!(MOVES_IN_PHASE, "group" => name.clone(), "phase" => phase.words())
            .set(as_f64(count as u64));
    }
}

/// Buckets have come to a group, and nobody could write them for so many milliseconds, if that is known.
pub fn move_pause(group: GroupId, millis: Option<u64>) {
    if let Some(millis) = millis {
        let pause = histogram!(MOVE_PAUSE, "group" => group.0.to_string());
        pause.record(as_f64(millis) / 1_000.0);
    }
}

/// Bytes that a secretary of a group passes on.
pub fn relayed_bytes(group: GroupId) -> Counter {
    counter!(RELAYED_BYTES, "group" => group.0.to_string())
}

/// The latency histogram of one command.
pub fn command(name: &'static str) -> Histogram {
    histogram!(COMMANDS, "command" => name)
}

/// A command was answered with an error.
pub fn command_failed(name: &'static str) {
    *Kept::get().failures.entry(name).or_default() += 1;
}

/// A client got an error that begins with this word.
pub fn error(kind: &str) {
    Kept::get().count_error(kind);
}

/// Commands with keys in both of these slots; `None`: in others.
pub fn slots_together(slots: Option<(Bucket, Bucket)>) -> Counter {
    let name = slots.map_or_else(|| "others".to_owned(), |(one, other)| format!("{one}+{other}"));
    counter!(TOGETHER, "slots" => name)
}

/// Units that other nodes forwarded to this one.
pub fn served() -> Counter {
    counter!(SERVED)
}

/// Messages of peers that a full mailbox had no room for.
pub fn messages_dropped(group: GroupId, messages: usize) {
    counter!(RAFT_DROPPED, "group" => group.0.to_string()).increment(messages as u64);
}

/// Peers' messages that did not fit.
pub fn messages_rejected(group: GroupId, messages: usize) {
    if messages > 0 {
        counter!(RAFT_REJECTED, "group" => group.0.to_string()).increment(messages as u64);
    }
}

/// What a replica was at the entry at which it was compared.
pub fn compared(group: GroupId, index: Index, digest: &StateDigest) {
    let sum = digest.buckets.values().fold(digest.others, |sum, one| sum.wrapping_add(*one));
    let group = group.0.to_string();
    gauge!(COMPARED, "group" => group.clone()).set(as_f64(index.0));
    // So much of it a double holds exactly.
    gauge!(COMPARED_DIGEST, "group" => group).set(as_f64(sum >> 12));
}

/// Snapshots on their way from here.
pub fn snapshots_active(transfers: usize) {
    gauge!(SNAPSHOTS_ACTIVE).set(as_f64(transfers as u64));
}

/// Whether a peer is connected.
pub fn peer_connected(peer: NodeId, connected: bool) {
    gauge!(PEER_CONNECTED, "peer" => peer.0.to_string()).set(f64::from(u8::from(connected)));
}

/// A peer is (not) connected with another disk than the one that belongs to the cluster.
pub fn peer_stranger(peer: NodeId, stranger: bool) {
    gauge!(PEER_STRANGER, "peer" => peer.0.to_string()).set(f64::from(u8::from(stranger)));
}

/// A node was removed from the cluster.
pub fn peer_gone(peer: NodeId) {
    for metric in [PEER_CONNECTED, PEER_STRANGER] {
        gauge!(metric, "peer" => peer.0.to_string()).set(GONE);
    }
}

/// Days that a certificate has left, and whether it is due; `None` when it is not in use any more.
pub fn certificate(file: &Path, number: usize, life: Option<(f64, bool)>) {
    let file = file.display().to_string();
    match life {
        Some((days, _)) => Kept::get().certificates.insert((file.clone(), number), days),
        None => Kept::get().certificates.remove(&(file.clone(), number)),
    };
    let (days, due) = life.map_or((GONE, GONE), |(days, is_due)| (days, u8::from(is_due).into()));
    let labels = [("file", file), ("number", number.to_string())];
    gauge!(CERTIFICATE, &labels).set(days);
    gauge!(CERTIFICATE_DUE, &labels).set(due);
}

/// How far this machine's clock is ahead of the others.
pub fn clock_ahead(millis: i64) {
    gauge!(CLOCK).set(as_f64(millis.unsigned_abs()) / if millis < 0 { -1_000.0 } else { 1_000.0 });
}

/// Days that the first certificate to end has left, by file.
#[must_use]
pub fn certificates() -> BTreeMap<String, f64> {
    let mut files = BTreeMap::new();
    for ((file, _), days) in &Kept::get().certificates {
        let least = files.entry(file.clone()).or_insert(*days);
        *least = days.min(*least);
    }
    files
}

/// Which node and program this is.
pub fn program(node: NodeId) {
    let (node, level) = (node.0.to_string(), LEVEL_NEWEST.to_string());
    gauge!(PROGRAM, "node" => node, "version" => env!("CARGO_PKG_VERSION"), "level" => level)
        .set(1);
}

/// Bytes of the data directory, and of its disk.
pub fn disk(used: u64, size: u64) {
    gauge!(DISK_USED).set(as_f64(used));
    gauge!(DISK_SIZE).set(as_f64(size));
}

/// What the table wants, and how many groups lack something of it.
pub fn cluster(table: &Table, is_lost: impl Fn(NodeId) -> bool) {
    gauge!(LEVEL).set(table.feature_level);
    for (group, info) in &table.groups {
        gauge!(REPLICAS, "group" => group.0.to_string()).set(as_f64(info.replicas.len() as u64));
    }
    let weak = table.groups.values().filter(|info| info.replicas.iter().copied().any(&is_lost));
    gauge!(WEAK).set(as_f64(weak.count() as u64));
}

/// How many replicas here are given up.
pub(crate) fn given_up(count: usize) {
    gauge!(GIVEN_UP).set(as_f64(count as u64));
}

/// Whether a read of the state has failed.
pub(crate) fn unreadable(has_failed: bool) {
    gauge!(UNREADABLE).set(f64::from(u8::from(has_failed)));
}

/// How many groups the newest table has.
pub fn groups(count: usize) {
    gauge!(GROUPS).set(as_f64(count as u64));
}

/// The process as a whole; called now and then.
pub fn process(memory: u64, disk_free: u64, disk_low: bool, table: u64) {
    gauge!(MEMORY).set(as_f64(memory));
    gauge!(DISK_FREE).set(as_f64(disk_free));
    gauge!(DISK_LOW).set(f64::from(u8::from(disk_low)));
    gauge!(TABLE_VERSION).set(as_f64(table));
}

/// A count as a gauge's value; exact up to 2^53.
#[expect(clippy::cast_precision_loss, reason = "Prometheus' values are doubles")]
#[must_use]
pub fn as_f64(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Bucket;
    use crate::kv::migration::{MoveId, Ranges};

    #[test]
    fn moves_to_a_group_are_told_together() {
        let report = |number, phase, bytes, total| MoveReport {
            id: MoveId { source: GroupId(2), number },
            ranges: Ranges::of([Bucket(7)]).unwrap(),
            phase,
            stall: None,
            bytes,
            total,
            rate: 10,
            eta_millis: None,
        };
        let two = [
            report(1, MovePhase::Copying, 100, Some(400)),
            report(2, MovePhase::CatchingUp, 50, None),
        ];
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        let told = |reports: &[MoveReport]| {
            metrics::with_local_recorder(&recorder, || moves(GroupId(1), reports, 3));
            handle.render()
        };
        let text = told(&two);
        for line in [
            "eraft_moves{group=\"1\"} 2",
            "eraft_moves_buckets_waiting{group=\"1\"} 3",
            "eraft_moves_bytes_per_second{group=\"1\"} 20",
            "eraft_moves_taken_bytes{group=\"1\"} 150",
            "eraft_moves_size_bytes{group=\"1\"} 450",
            "eraft_moves_in_phase{group=\"1\",phase=\"copying\"} 1",
            "eraft_moves_in_phase{group=\"1\",phase=\"catching up\"} 1",
            "eraft_moves_in_phase{group=\"1\",phase=\"accepted\"} 0",
        ] {
            assert!(text.lines().any(|found| found == line), "no {line} in\n{text}");
        }
        let text = told(&[]);
        let over = "eraft_moves_in_phase{group=\"1\",phase=\"copying\"} 0";
        assert!(text.lines().any(|found| found == over), "{text}");
    }

    #[test]
    fn what_is_gone_is_told_no_more() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        let page = || without_gone(&handle.render());
        metrics::with_local_recorder(&recorder, || {
            let mut group = GroupMetrics::new(GroupId(1));
            let figures = |lag| PeerFigures { lag: Some(lag), needed: Some(lag == 0) };
            let both = [(NodeId(2), figures(0)), (NodeId(3), figures(7))];
            group.set_peers(&both.into());
            group.keys.set(5.0);
            peer_connected(NodeId(2), true);
            let lag = |peer: u32| {
                let name = "eraft_raft_replication_lag_entries";
                format!("{name}{{group=\"1\",peer=\"{peer}\"}} ")
            };
            assert!(page().contains(&lag(2)) && page().contains(&lag(3)), "{}", page());
            group.set_peers(&[both[0]].into());
            assert!(page().contains(&lag(2)) && !page().contains(&lag(3)), "{}", page());
            group.gone();
            peer_gone(NodeId(2));
            let left = page();
            assert!(!left.contains("peer=") && !left.contains("eraft_keys{"), "{left}");
            // It comes back by the same handles.
            group.keys.set(6.0);
            group.set_peers(&both.into());
            assert!(page().contains("eraft_keys{group=\"1\"} 6") && page().contains(&lag(3)));
        });
    }

    #[test]
    fn names_are_what_prometheus_expects() {
        for (name, kind, _, _, help) in TABLE {
            assert!(name.starts_with("eraft_"), "{name}");
            assert_eq!(name.ends_with("_total"), *kind == Kind::Counter, "{name}");
            assert!(help.ends_with('.'), "{name}");
        }
        let mut names: Vec<_> = TABLE.iter().map(|row| row.0).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), TABLE.len());
    }
}
