//! This node's memory, for INFO and MEMORY. Keys live on disk: memory holds caches and what is under way.

use super::caller::Caller;
use crate::actors::process;
use crate::kv::{Programs, Reply};
use crate::net::wire::Lane;
use nix::sys::resource::{UsageWho, getrusage};

/// In bytes.
pub(super) struct Memory {
    pub(super) resident: u64,
    pub(super) peak: u64,
    /// What the node may take.
    pub(super) limit: u64,
    /// Requests that are not whole, and replies that are not taken.
    pub(super) clients: u64,
    /// Keys and values of the replicas here; 0 for who may not know.
    pub(super) dataset: u64,
    keys: u64,
    pub(super) startup: u64,
    /// What waits to be sent to other nodes: for replicas, and all else.
    pub(super) replication: u64,
    pub(super) links: u64,
    pub(super) programs: Programs,
}

impl Memory {
    pub(super) fn of(caller: &Caller) -> Self {
        let (shared, resident) = (caller.router.shared(), process::resident_bytes());
        // Linux counts it in KiB.
        let peak = getrusage(UsageWho::RUSAGE_SELF).map_or(0, |usage| usage.max_rss() * 1024);
        let boards = if caller.tells_of_keys() { shared.boards() } else { Default::default() };
        let stats: Vec<_> = boards.values().map(|board| board.stats()).collect();
        let programs = stats.iter().map(|stats| stats.programs).fold(Programs::default(), together);
        // A group without buckets runs none, and its replica here hears of SCRIPT FLUSH a heartbeat late.
        let serving = boards.values().filter(|board| !board.holdings().owned.is_empty());
        let scripts = serving.map(|board| board.stats().programs.scripts).max().unwrap_or(0);
        let buffers = caller.port.registry.buffers().into_iter().flatten();
        Self {
            resident,
            peak: resident.max(peak.try_into().unwrap_or(0)),
            limit: shared.budgets.memory,
            clients: buffers.sum::<usize>() as u64,
            dataset: stats.iter().map(|stats| stats.bytes).sum(),
            keys: stats.iter().map(|stats| stats.keys).sum(),
            startup: caller.port.registry.startup_bytes,
            replication: shared.peers.queued_bytes(Lane::Raft)
                + shared.peers.queued_bytes(Lane::Bulk),
            links: shared.peers.queued_bytes(Lane::Control),
            programs: Programs { scripts, ..programs },
        }
    }

    pub(super) fn percent_of_peak(&self) -> f64 {
        100.0 * self.resident as f64 / self.peak.max(1) as f64
    }

    pub(super) fn program_bytes(&self) -> u64 {
        (self.programs.script_bytes + self.programs.library_bytes) as u64
    }

    /// What is known to hold no keys.
    pub(super) fn overhead(&self) -> u64 {
        self.startup + self.clients + self.replication + self.links + self.program_bytes()
    }

    /// Above 100 where the keys take more on disk than the node has taken since its start.
    pub(super) fn dataset_percent(&self) -> f64 {
        100.0 * self.dataset as f64 / self.resident.saturating_sub(self.startup).max(1) as f64
    }

    /// MEMORY STATS.
    pub(super) fn stats(&self) -> Reply {
        let numbers = [
            ("peak.allocated", self.peak),
            ("total.allocated", self.resident),
            ("startup.allocated", self.startup),
            ("replication.backlog", 0),
            ("clients.slaves", self.replication),
            ("clients.normal", self.clients),
            ("cluster.links", self.links),
            ("aof.buffer", 0),
            ("lua.caches", self.programs.script_bytes as u64),
            ("functions.caches", self.programs.library_bytes as u64),
            ("overhead.total", self.overhead()),
            ("keys.count", self.keys),
            ("keys.bytes-per-key", self.dataset / self.keys.max(1)),
            ("dataset.bytes", self.dataset),
        ];
        let mut fields = numbers
            .map(|(name, number)| (Reply::text(name), Reply::Integer(number.cast_signed())))
            .to_vec();
        fields.push((Reply::text("dataset.percentage"), Reply::Double(self.dataset_percent())));
        fields.push((Reply::text("peak.percentage"), Reply::Double(self.percent_of_peak())));
        // As in INFO: what is used and what is resident are one. Clients that take the reply apart count on these.
        for name in ["allocator.allocated", "allocator.active", "allocator.resident"] {
            fields.push((Reply::text(name), Reply::Integer(self.resident.cast_signed())));
        }
        for (ratio, bytes) in [
            ("allocator-fragmentation.ratio", "allocator-fragmentation.bytes"),
            ("allocator-rss.ratio", "allocator-rss.bytes"),
            ("rss-overhead.ratio", "rss-overhead.bytes"),
            ("fragmentation", "fragmentation.bytes"),
        ] {
            fields.push((Reply::text(ratio), Reply::Double(1.0)));
            fields.push((Reply::text(bytes), Reply::Integer(0)));
        }
        Reply::Map(fields)
    }

    /// MEMORY DOCTOR.
    pub(super) fn report(&self) -> String {
        let [resident, peak, limit, dataset] =
            [self.resident, self.peak, self.limit, self.dataset].map(human);
        format!(
            "This node takes {resident} of the {limit} that it may (--memory), and took {peak} at most. Its \
             replicas keep {dataset} of keys and values on disk; nothing is evicted.\n"
        )
    }
}

/// Of two groups, which have copies of the same.
fn together(one: Programs, other: Programs) -> Programs {
    Programs {
        scripts: one.scripts.max(other.scripts),
        script_bytes: one.script_bytes + other.script_bytes,
        libraries: one.libraries.max(other.libraries),
        library_bytes: one.library_bytes + other.library_bytes,
        functions: one.functions.max(other.functions),
    }
}

/// Bytes as Redis writes them for people.
pub(super) fn human(bytes: u64) -> String {
    match (bytes | 1).ilog(1024) {
        0 => format!("{bytes}B"),
        power => {
            let unit = char::from(b"BKMGTPE"[power as usize]);
            format!("{:.2}{unit}", bytes as f64 / 1024_u64.pow(power) as f64)
        }
    }
}
