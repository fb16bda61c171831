//! The sections of INFO that tell of this process. What Redis counts and never happens here (forks, evictions,
//! dump files) is told as by a Redis in which it has not happened yet. What is not measured is left out.

use crate::actors::redis::caller::Caller;
use crate::actors::redis::memory::{Memory, human};
use crate::actors::redis::tallies::Counter;
use crate::kv::{REDIS_VERSION, Topic};
use nix::sys::resource::{UsageWho, getrusage};
use std::fmt::{Display, Write};
use std::sync::atomic::Ordering::Relaxed;

/// The text of INFO.
#[derive(Default)]
pub(super) struct Lines(pub(super) String);

impl Lines {
    pub(super) fn begin(&mut self, title: &str) {
        let gap = if self.0.is_empty() { "" } else { "\r\n" };
        self.0.extend([gap, "# ", title, "\r\n"]);
    }

    pub(super) fn add(&mut self, name: &str, value: impl Display) {
        // Writing into a String cannot fail.
        let _ = write!(self.0, "{name}:{value}\r\n");
    }

    /// Fields of one value, their names apart by blanks.
    pub(super) fn each(&mut self, names: &str, value: impl Display) {
        names.split(' ').for_each(|name| self.add(name, &value));
    }

    fn bytes(&mut self, name: &str, bytes: u64) {
        self.add(name, bytes);
        self.add(&format!("{name}_human"), human(bytes));
    }
}

pub(super) fn server(caller: &Caller, out: &mut Lines) {
    let shared = caller.router.shared();
    let (seconds, local) = (shared.mono().0 / 1_000, caller.entry.local);
    out.add("redis_version", REDIS_VERSION);
    out.add("eraft_version", env!("CARGO_PKG_VERSION"));
    out.add("redis_git_sha1", "00000000");
    out.each("redis_git_dirty redis_build_id io_threads_active", 0);
    out.add("redis_mode", if caller.port.kind.is_cluster() { "cluster" } else { "standalone" });
    out.add("os", std::env::consts::OS);
    out.add("arch_bits", usize::BITS);
    out.add("multiplexing_api", "epoll");
    out.add("process_id", std::process::id());
    out.add("process_supervised", "no");
    out.add("run_id", format!("{:040x}", caller.port.run_id));
    out.add("tcp_port", local.port());
    out.add("server_time_usec", shared.wall().0.saturating_mul(1_000));
    out.add("uptime_in_seconds", seconds);
    out.add("uptime_in_days", seconds / 86_400);
    out.each("hz configured_hz", 10);
    out.add("executable", std::env::current_exe().unwrap_or_default().display());
    out.add("config_file", "");
    out.add("listener0", format!("name=tcp,bind={},port={}", local.ip(), local.port()));
    out.add("node", shared.node);
}

pub(super) fn clients(caller: &Caller, out: &mut Lines) {
    let (shared, registry) = (caller.router.shared(), &caller.port.registry);
    let entries = registry.entries();
    let largest = |way: usize| entries.iter().map(|entry| entry.buffers()[way]).max().unwrap_or(0);
    out.add("connected_clients", registry.count());
    out.add("cluster_connections", shared.peers.connected().len());
    out.add("maxclients", registry.connections_max);
    out.add("client_recent_max_input_buffer", largest(0));
    out.add("client_recent_max_output_buffer", largest(1));
    out.add("blocked_clients", registry.blocked.load(Relaxed));
    out.add("tracking_clients", shared.trackers.counts()[0]);
    let (keys, ending) = registry.awaited_keys();
    out.add("total_blocking_keys", keys);
    out.add("total_blocking_keys_on_nokey", ending);
}

pub(super) fn memory(caller: &Caller, out: &mut Lines) {
    let (memory, registry) = (Memory::of(caller), &caller.port.registry);
    out.bytes("used_memory", memory.resident);
    out.bytes("used_memory_rss", memory.resident);
    out.bytes("used_memory_peak", memory.peak);
    out.add("used_memory_peak_perc", format!("{:.2}%", memory.percent_of_peak()));
    out.add("used_memory_dataset", memory.dataset);
    out.bytes("total_system_memory", memory.limit);
    // A script's memory goes with it.
    out.bytes("used_memory_lua", 0);
    out.bytes("maxmemory", 0);
    out.add("maxmemory_policy", "noeviction");
    // What is resident by what is used, which are one number here.
    out.add("mem_fragmentation_ratio", "1.00");
    out.add("mem_clients_normal", memory.clients);
    out.add("mem_allocator", "mimalloc");
    out.each("mem_fragmentation_bytes mem_not_counted_for_evict mem_replication_backlog mem_clients_slaves \
         active_defrag_running lazyfree_pending_objects lazyfreed_objects", 0);
    out.add("memory_limit", memory.limit);
    out.add("clients_waiting_for_memory", registry.room.waiting() + registry.answers.waiting());
}

pub(super) fn persistence(caller: &Caller, out: &mut Lines) {
    let shared = caller.router.shared();
    out.each("loading async_loading current_cow_peak current_cow_size current_cow_size_age current_fork_perc \
         current_save_keys_processed current_save_keys_total rdb_changes_since_last_save \
         rdb_bgsave_in_progress rdb_saves rdb_last_cow_size rdb_last_load_keys_expired \
         rdb_last_load_keys_loaded aof_rewrite_in_progress aof_rewrite_scheduled aof_rewrites \
         aof_rewrites_consecutive_failures aof_last_cow_size module_fork_in_progress \
         module_fork_last_cow_size", 0);
    out.each(
        "rdb_last_bgsave_time_sec rdb_current_bgsave_time_sec aof_last_rewrite_time_sec \
         aof_current_rewrite_time_sec",
        -1,
    );
    // A node whose disk fails stops.
    out.each("rdb_last_bgsave_status aof_last_bgrewrite_status aof_last_write_status", "ok");
    out.add("rdb_last_save_time", shared.wall().0 / 1_000);
    out.add("aof_enabled", 1);
    out.add("durability", "every acknowledged write is synced on a majority");
    out.add("disk_low", u8::from(shared.disk.low.load(Relaxed)));
    out.add("disk_slow", u8::from(shared.health().slow));
}

const COUNTERS: [(&str, Counter); 10] = [
    ("total_connections_received", Counter::Connections),
    ("total_commands_processed", Counter::Commands),
    ("total_net_input_bytes", Counter::BytesIn),
    ("total_net_output_bytes", Counter::BytesOut),
    ("rejected_connections", Counter::RejectedConnections),
    ("total_error_replies", Counter::Errors),
    ("acl_access_denied_auth", Counter::DeniedLogins),
    ("acl_access_denied_cmd", Counter::DeniedCommands),
    ("acl_access_denied_key", Counter::DeniedKeys),
    ("acl_access_denied_channel", Counter::DeniedChannels),
];

pub(super) fn stats(caller: &Caller, out: &mut Lines) {
    let shared = caller.router.shared();
    COUNTERS.iter().for_each(|(name, counter)| out.add(name, counter.get()));
    let kilobytes = |counter: Counter| format!("{:.2}", counter.per_second() / 1024.0);
    out.add("instantaneous_ops_per_sec", Counter::Commands.per_second().round());
    out.add("instantaneous_input_kbps", kilobytes(Counter::BytesIn));
    out.add("instantaneous_output_kbps", kilobytes(Counter::BytesOut));
    let names = ["keyspace_hits", "keyspace_misses", "expired_keys", "expired_subkeys"];
    names
        .iter()
        .zip(&shared.key_counts)
        .for_each(|(name, count)| out.add(name, count.load(Relaxed)));
    out.add("pubsub_channels", shared.hub.count(Topic::Channel));
    out.add("pubsub_patterns", shared.hub.count(Topic::Pattern));
    out.add("pubsubshard_channels", shared.hub.count(Topic::Sharded));
    let [_, keys, items, prefixes] = shared.trackers.counts();
    out.add("tracking_total_keys", keys);
    out.add("tracking_total_items", items);
    out.add("tracking_total_prefixes", prefixes);
    out.each("sync_full sync_partial_ok sync_partial_err evicted_keys evicted_clients total_eviction_exceeded_time \
         current_eviction_exceeded_time latest_fork_usec total_forks migrate_cached_sockets \
         slave_expires_tracked_keys active_defrag_hits active_defrag_misses active_defrag_key_hits \
         active_defrag_key_misses total_active_defrag_time current_active_defrag_time \
         unexpected_error_replies io_threaded_reads_processed io_threaded_writes_processed", 0);
    out.add("request_bytes_in_flight", shared.requests.bytes.load(Relaxed));
    out.add("forwarded_answers_lost", shared.requests.answers_lost.load(Relaxed));
}

pub(super) fn cpu(_: &Caller, out: &mut Lines) {
    for (whose, who) in [("", UsageWho::RUSAGE_SELF), ("_children", UsageWho::RUSAGE_CHILDREN)] {
        let Ok(usage) = getrusage(who) else { continue };
        for (mode, time) in [("sys", usage.system_time()), ("user", usage.user_time())] {
            out.add(
                &format!("used_cpu_{mode}{whose}"),
                format!("{}.{:06}", time.tv_sec(), time.tv_usec()),
            );
        }
    }
}
