//! The sections of INFO that tell of this process. What Redis counts and never happens here (forks, evictions,
//! dump files) is told as by a Redis in which it has not happened yet.

use crate::actors::process;
use crate::actors::redis::caller::Caller;
use crate::actors::redis::memory::{Memory, human};
use crate::actors::tallies::{self, Counter};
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
    let (seconds, local) = (shared.mono().0 / 1_000, caller.port.settings.address);
    out.add("redis_version", REDIS_VERSION);
    out.add("eraft_version", env!("CARGO_PKG_VERSION"));
    out.add("redis_git_sha1", "00000000");
    out.each("redis_git_dirty redis_build_id io_threads_active", 0);
    out.add("redis_mode", caller.server_mode());
    out.add("os", std::env::consts::OS);
    out.add("arch_bits", usize::BITS);
    out.add("monotonic_clock", "POSIX clock_gettime");
    out.add("multiplexing_api", "epoll");
    out.add("atomicvar_api", "rust-std");
    // As of a Redis that another compiler has built.
    out.add("gcc_version", "0.0.0");
    out.add("process_id", std::process::id());
    let is_supervised = std::env::var_os("NOTIFY_SOCKET").is_some();
    out.add("process_supervised", if is_supervised { "systemd" } else { "no" });
    out.add("run_id", format!("{:040x}", caller.port.run_id));
    out.add("tcp_port", local.port());
    out.add("server_time_usec", shared.wall().0.saturating_mul(1_000));
    out.add("uptime_in_seconds", seconds);
    out.add("uptime_in_days", seconds / 86_400);
    out.each("hz configured_hz", 10);
    out.add("lru_clock", shared.wall().0 / 1_000 % (1 << 24));
    out.add("executable", std::env::current_exe().unwrap_or_default().display());
    out.add("config_file", "");
    out.add("listener0", format!("name=tcp,bind={},port={}", local.ip(), local.port()));
    if let Some(socket) = &caller.port.settings.socket {
        out.add("listener1", format!("name=unix,bind={}", socket.path.display()));
    }
    out.add("node", shared.node);
}

pub(super) fn clients(caller: &Caller, out: &mut Lines) {
    let (shared, registry) = (caller.router.shared(), &caller.port.registry);
    let buffers = registry.buffers();
    let largest = |way: usize| buffers.iter().map(|both| both[way]).max().unwrap_or(0);
    out.add("connected_clients", registry.count());
    out.add("cluster_connections", shared.peers.connected().len());
    out.add("maxclients", registry.connections_max);
    out.add("client_recent_max_input_buffer", largest(0));
    out.add("client_recent_max_output_buffer", largest(1));
    out.add("blocked_clients", registry.blocked.load(Relaxed));
    out.add("tracking_clients", shared.trackers.counts()[0]);
    out.add("clients_in_timeout_table", registry.impatient.load(Relaxed));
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
    out.add("used_memory_overhead", memory.overhead());
    out.add("used_memory_startup", memory.startup);
    out.add("used_memory_dataset", memory.dataset);
    out.add("used_memory_dataset_perc", format!("{:.2}%", memory.dataset_percent()));
    out.bytes("total_system_memory", memory.limit);
    programs(&memory, out);
    out.bytes("maxmemory", 0);
    out.add("maxmemory_policy", "noeviction");
    allocator(memory.resident, out);
    out.add("mem_clients_normal", memory.clients);
    out.each("mem_clients_slaves mem_total_replication_buffers", memory.replication);
    out.add("mem_cluster_links", memory.links);
    out.each(
        "mem_not_counted_for_evict mem_replication_backlog mem_aof_buffer active_defrag_running \
         lazyfree_pending_objects lazyfreed_objects",
        0,
    );
    out.add("memory_limit", memory.limit);
    let rooms = [&registry.room, &registry.queued, &registry.answers];
    out.add("clients_waiting_for_memory", rooms.iter().map(|room| room.waiting()).sum::<usize>());
}

fn programs(memory: &Memory, out: &mut Lines) {
    // No interpreter outlasts its script.
    out.bytes("used_memory_lua", 0);
    out.each("used_memory_vm_eval used_memory_vm_functions", 0);
    out.bytes("used_memory_vm_total", 0);
    out.add("used_memory_scripts_eval", memory.programs.script_bytes);
    out.add("number_of_cached_scripts", memory.programs.scripts);
    out.add("number_of_functions", memory.programs.functions);
    out.add("number_of_libraries", memory.programs.libraries);
    out.add("used_memory_functions", memory.programs.library_bytes);
    out.bytes("used_memory_scripts", memory.program_bytes());
}

/// As Redis does with an allocator that keeps no statistics: from what is used and what is resident, which are one
/// number here.
fn allocator(resident: u64, out: &mut Lines) {
    out.add("mem_allocator", "mimalloc");
    out.each("allocator_allocated allocator_active allocator_resident", resident);
    for name in ["allocator_frag", "allocator_rss", "rss_overhead", "mem_fragmentation"] {
        out.add(&format!("{name}_ratio"), "1.00");
        out.add(&format!("{name}_bytes"), 0);
    }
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
    out.add("aof_current_size", shared.disk.log_bytes.load(Relaxed));
    // The log is never rewritten, and no write or sync is put off.
    out.each("aof_base_size aof_pending_rewrite aof_buffer_length aof_pending_bio_fsync aof_delayed_fsync", 0);
    out.add("durability", "every acknowledged write is synced on a majority");
    out.add("disk_low", u8::from(shared.disk.low.load(Relaxed)));
    out.add("disk_slow", u8::from(shared.health().slow));
}

const COUNTERS: &[(&str, Counter)] = &[
    ("total_connections_received", Counter::Connections),
    ("total_commands_processed", Counter::Commands),
    ("total_net_input_bytes", Counter::BytesIn),
    ("total_net_output_bytes", Counter::BytesOut),
    ("total_net_repl_input_bytes", Counter::ReplicatedIn),
    ("total_net_repl_output_bytes", Counter::ReplicatedOut),
    ("total_reads_processed", Counter::Reads),
    ("total_writes_processed", Counter::Writes),
    ("reply_buffer_expands", Counter::BuffersGrown),
    ("reply_buffer_shrinks", Counter::BuffersShrunk),
    ("sync_full", Counter::SnapshotsSent),
    ("keyspace_hits", Counter::Hits),
    ("keyspace_misses", Counter::Misses),
    ("expired_keys", Counter::ExpiredKeys),
    ("expired_subkeys", Counter::ExpiredFields),
    ("expired_time_cap_reached_count", Counter::SweepsCut),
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
    out.add("instantaneous_input_repl_kbps", kilobytes(Counter::ReplicatedIn));
    out.add("instantaneous_output_repl_kbps", kilobytes(Counter::ReplicatedOut));
    // Keys go in the order of their deadlines: no samples are drawn.
    out.add("expired_stale_perc", "0.00");
    out.add("expire_cycle_cpu_milliseconds", Counter::ExpiryNanos.get() / 1_000_000);
    out.add("dump_payload_sanitizations", tallies::calls_of("restore"));
    event_loops(out);
    out.add("pubsub_channels", shared.hub.count(Topic::Channel));
    out.add("pubsub_patterns", shared.hub.count(Topic::Pattern));
    out.add("pubsubshard_channels", shared.hub.count(Topic::Sharded));
    let [_, keys, items, prefixes] = shared.trackers.counts();
    out.add("tracking_total_keys", keys);
    out.add("tracking_total_items", items);
    out.add("tracking_total_prefixes", prefixes);
    out.each("sync_partial_ok sync_partial_err evicted_keys evicted_clients total_eviction_exceeded_time \
         current_eviction_exceeded_time latest_fork_usec total_forks migrate_cached_sockets \
         slave_expires_tracked_keys active_defrag_hits active_defrag_misses active_defrag_key_hits \
         active_defrag_key_misses total_active_defrag_time current_active_defrag_time \
         unexpected_error_replies io_threaded_reads_processed io_threaded_writes_processed", 0);
    out.add("request_bytes_in_flight", shared.requests.bytes.load(Relaxed));
    out.add("forwarded_answers_lost", shared.requests.answers_lost.load(Relaxed));
}

fn event_loops(out: &mut Lines) {
    let cycles = Counter::Cycles.per_second();
    let nanos_each = Counter::CycleNanos.per_second() / cycles.max(1.0);
    out.add("eventloop_cycles", Counter::Cycles.get());
    out.add("eventloop_duration_sum", Counter::CycleNanos.get() / 1_000);
    out.add("eventloop_duration_cmd_sum", Counter::CommandNanos.get() / 1_000);
    out.add("instantaneous_eventloop_cycles_per_sec", cycles.round());
    out.add("instantaneous_eventloop_duration_usec", (nanos_each / 1_000.0).round());
}

pub(super) fn debug(_: &Caller, out: &mut Lines) {
    // The log has a thread of its own.
    out.add("eventloop_duration_aof_sum", 0);
    out.add("eventloop_duration_cron_sum", Counter::TickNanos.get() / 1_000);
    out.add("eventloop_duration_max", Counter::CycleNanosMax.get() / 1_000);
    out.add("eventloop_cmd_per_cycle_max", Counter::CycleCommandsMax.get());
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
    if let Some([system, user]) = process::main_thread_seconds() {
        out.add("used_cpu_sys_main_thread", format!("{system:.6}"));
        out.add("used_cpu_user_main_thread", format!("{user:.6}"));
    }
}
