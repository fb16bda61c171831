//! All metrics of a node. `docs/metrics.md` is written from [`TABLE`] by a test.

use metrics::Unit;

/// What a metric counts in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Only grows.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Counts by size.
    Histogram,
}

macro_rules! table {
    ($( $konst:ident = $name:literal, $kind:ident, $unit:ident, $labels:literal, $help:literal; )*) => {
        $( pub(super) const $konst: &str = $name; )*
        /// Name, kind, unit, labels, meaning.
        pub const TABLE: &[(&str, Kind, Unit, &str, &str)] = &[
            $( ($name, Kind::$kind, Unit::$unit, $labels, $help), )*
        ];
    };
}

table! {
    TERM = "eraft_raft_term", Gauge, Count, "group", "The newest term this replica has seen.";
    LEADS = "eraft_raft_leader", Gauge, Count, "group", "1 if this replica leads its group, else 0.";
    COMMIT = "eraft_raft_commit_index", Gauge, Count, "group", "The newest entry known to be committed.";
    APPLIED = "eraft_raft_applied_index", Gauge, Count, "group", "The newest entry applied to the state.";
    LAST = "eraft_raft_last_index", Gauge, Count, "group", "The newest entry in this replica's log.";
    LAG = "eraft_raft_replication_lag_entries", Gauge, Count, "group, peer", "As a leader: entries that the peer is not known to have on disk.";
    NEEDED = "eraft_raft_replica_needed", Gauge, Count, "group, peer", "As a leader: 1 if the group would lose its majority if that node, this one among them, stopped now, else 0.";
    ELECTIONS = "eraft_raft_lead_changes_total", Counter, Count, "group", "Times this replica learned of a new leader or lost one.";
    PROPOSALS = "eraft_raft_proposals_total", Counter, Count, "group", "Entries proposed by this replica.";
    PROPOSED_UNITS = "eraft_raft_proposed_batches_total", Counter, Count, "group", "Client batches that went into these entries.";
    RAFT_OUT = "eraft_raft_messages_sent_total", Counter, Count, "group", "Raft messages sent.";
    APPEND_BYTES = "eraft_raft_append_sent_bytes_total", Counter, Bytes, "group", "As a leader: bytes of entries sent, to followers and to secretaries.";
    RELAYED_BYTES = "eraft_raft_relayed_bytes_total", Counter, Bytes, "group", "As a secretary: bytes of entries passed on to followers.";
    OBSERVERS = "eraft_raft_observers", Gauge, Count, "group", "As a leader: observers that are fed.";
    SECRETARIES = "eraft_raft_secretaries", Gauge, Count, "group", "As a leader: secretaries that answer.";
    RELAYED_PEERS = "eraft_raft_relayed_peers", Gauge, Count, "group", "As a leader: peers whose entries go by a secretary.";
    RAFT_DROPPED = "eraft_raft_messages_dropped_total", Counter, Count, "group", "Peers' messages dropped because the group's mailbox was full.";
    WITNESSED = "eraft_raft_witnessed_reads_total", Counter, Count, "group", "Client batches of reads for which the follower that passed them on made the quorum.";
    RAFT_REJECTED = "eraft_raft_messages_rejected_total", Counter, Count, "group", "Peers' messages that did not fit: stale, strange, or for another.";
    RAFT_OTHER_ERAS = "eraft_raft_messages_of_other_eras_total", Counter, Count, "group", "Batches of peers' messages refused because a recovery came between them and this replica.";
    SNAPSHOTS_SENT = "eraft_snapshots_sent_total", Counter, Count, "group", "Snapshots that a peer installed from here.";
    SNAPSHOTS_FAILED = "eraft_snapshots_failed_total", Counter, Count, "group", "Snapshot transfers that broke off.";
    SNAPSHOTS_INSTALLED = "eraft_snapshots_installed_total", Counter, Count, "group", "Snapshots installed here.";
    SNAPSHOTS_RESUMED = "eraft_snapshots_resumed_total", Counter, Count, "group", "Times a snapshot sent from here went on in the middle, after a broken link, a lost chunk or a new term.";
    SNAPSHOTS_ACTIVE = "eraft_snapshots_active", Gauge, Count, "", "Snapshots on their way from here.";
    SNAPSHOT_BYTES_OUT = "eraft_snapshot_sent_bytes_total", Counter, Bytes, "group", "Bytes of rows sent in snapshots.";
    SNAPSHOT_BYTES_IN = "eraft_snapshot_received_bytes_total", Counter, Bytes, "group", "Bytes of rows taken from snapshots.";
    RESTARTS = "eraft_actor_restarts_total", Counter, Count, "group", "Restarts of the group's actor after a panic.";
    KEYS = "eraft_keys", Gauge, Count, "group", "Keys stored.";
    DATA_BYTES = "eraft_data_bytes", Gauge, Bytes, "group", "Bytes of keys and values stored.";
    SESSIONS = "eraft_sessions", Gauge, Count, "group", "Client sessions remembered.";
    COMPARED = "eraft_verify_index", Gauge, Count, "group", "The entry at which `eraftctl verify` last compared this replica with the others.";
    COMPARED_DIGEST = "eraft_verify_digest", Gauge, Count, "group", "A number of the state that this replica had there: the same on all replicas.";
    WAL_SYNC = "eraft_wal_sync_seconds", Histogram, Seconds, "", "Time of one sync of the log.";
    WAL_WRITE = "eraft_wal_write_seconds", Histogram, Seconds, "", "Time of one write to the log, without its sync.";
    WAL_RECORDS = "eraft_wal_batch_records", Histogram, Count, "", "Records written by one sync.";
    WAL_BYTES = "eraft_wal_written_bytes_total", Counter, Bytes, "", "Bytes written to the log.";
    WAL_SYNCS = "eraft_wal_syncs_total", Counter, Count, "", "Syncs of the log.";
    APPLY_ENTRIES = "eraft_apply_entries_total", Counter, Count, "", "Entries applied.";
    APPLY_COMMANDS = "eraft_apply_commands_total", Counter, Count, "", "Commands applied or read.";
    APPLY_SLOWED = "eraft_apply_slowed_microseconds_total", Counter, Microseconds, "", "Time for which apply threads have paused because compaction is behind.";
    OVERLAY_BYTES = "eraft_state_overlay_bytes", Gauge, Bytes, "", "Rows applied and not yet written to the state store.";
    UNREADABLE = "eraft_state_unreadable", Gauge, Count, "", "1 if a table of the state store could not be read since the node started.";
    STATE_WRITES = "eraft_state_batches_total", Counter, Count, "", "Batches written to the state store.";
    POLLED = "eraft_busy_poll_microseconds_total", Counter, Microseconds, "", "Time in which a worker looked for more commands instead of sleeping (`--busy-poll`).";
    FORWARDED = "eraft_proxy_forwarded_total", Counter, Count, "", "Client batches forwarded to another node.";
    REDIRECTED = "eraft_proxy_redirected_total", Counter, Count, "", "Client batches sent on to another group, because their buckets had moved.";
    RETRIED = "eraft_proxy_retried_total", Counter, Count, "", "Client batches sent again.";
    SERVED = "eraft_proxy_served_total", Counter, Count, "", "Client batches received from other nodes.";
    MOVES = "eraft_moves", Gauge, Count, "group", "As a leader: moves of buckets to this group that are under way.";
    MOVES_WAITING = "eraft_moves_buckets_waiting", Gauge, Count, "group", "As a leader: buckets that should come and are in no move yet.";
    MOVES_RATE = "eraft_moves_bytes_per_second", Gauge, Bytes, "group", "As a leader: bytes of moving buckets taken in per second, lately.";
    MOVES_TAKEN = "eraft_moves_taken_bytes", Gauge, Bytes, "group", "As a leader: bytes taken in by the moves that are under way.";
    MOVES_SIZE = "eraft_moves_size_bytes", Gauge, Bytes, "group", "As a leader: bytes of these moves in all, as their sources said last; what has come, of a move whose source has not said it yet.";
    MOVES_IN_PHASE = "eraft_moves_in_phase", Gauge, Count, "group, phase", "As a leader: moves that are this far, in the words of `eraftctl moves`.";
    MOVE_PAUSE = "eraft_move_pause_seconds", Histogram, Seconds, "group", "For how long nobody could write the buckets of one move to this group, at most: from the question for the hand-off to the acceptance.";
    CONNECTIONS = "eraft_connections", Gauge, Count, "port", "Open client connections.";
    CONNECTED = "eraft_connections_total", Counter, Count, "port", "Client connections accepted.";
    REJECTED = "eraft_connections_rejected_total", Counter, Count, "port", "Client connections refused by the limit.";
    PROTOCOL_ERRORS = "eraft_protocol_errors_total", Counter, Count, "port", "Connections closed for a protocol error.";
    COMMANDS = "eraft_command_seconds", Histogram, Seconds, "command", "Time until the reply was ready, from when the command was taken up, with those of its pipeline that went with it. Blocking and the sending of replies do not count.";
    FAILURES = "eraft_command_failures_total", Counter, Count, "command", "Commands that were answered with an error.";
    ERRORS = "eraft_command_errors_total", Counter, Count, "kind", "The same by the first word of the error, such as `CLUSTERDOWN` or `WRONGTYPE`; `other` are those beyond 64 kinds, and what is no word in capitals.";
    TOGETHER = "eraft_command_slots_together_total", Counter, Count, "slots", "Commands, transactions and scripts on the plain port with keys in several slots, by two of them; `others` are those beyond the first 64 pairs. Their slots must stay with one group. Keys that a script does not declare and those of the patterns of SORT are not seen.";
    PEER_CONNECTED = "eraft_peer_connected", Gauge, Count, "peer", "1 if this node is connected to the peer, else 0.";
    PEER_STRANGER = "eraft_peer_stranger", Gauge, Count, "peer", "1 while that node is connected with another disk than the one that belongs to the cluster: it counts for nothing.";
    CERTIFICATE = "eraft_certificate_days_left", Gauge, Count, "file, number", "Days until a certificate ends that is in use here, by its file and its place in it; below 0 it has ended.";
    CERTIFICATE_DUE = "eraft_certificate_due", Gauge, Count, "file, number", "1 if it has less than a fifth of its life left, and less than 30 days, else 0.";
    CLOCK = "eraft_clock_ahead_seconds", Gauge, Seconds, "", "How far this machine's clock is ahead of the median of all nodes' clocks.";
    MEMORY = "eraft_memory_resident_bytes", Gauge, Bytes, "", "Resident memory of the process.";
    DISK_FREE = "eraft_disk_free_bytes", Gauge, Bytes, "", "Free space on the data directory's disk.";
    DISK_SIZE = "eraft_disk_size_bytes", Gauge, Bytes, "", "The size of that disk.";
    DISK_USED = "eraft_disk_used_bytes", Gauge, Bytes, "", "What the data directory takes of it.";
    DISK_LOW = "eraft_disk_low", Gauge, Count, "", "1 while this node's disk is nearly full. Writes that grow data are refused if their leader's is, or those of most voters.";
    PULSES = "eraft_liveness_messages_sent_total", Counter, Count, "", "Signs of life sent to other nodes.";
    AWAKE = "eraft_groups_awake", Gauge, Count, "", "Replicas here that do not sleep.";
    DISK_SLOW = "eraft_disk_slow", Gauge, Count, "", "1 while this node's disk keeps its log waiting, so that it should lead nothing.";
    LEASES = "eraft_lease_reads_enabled", Gauge, Count, "", "1 if this node serves reads on leases.";
    LEASED = "eraft_lease_reads_total", Counter, Count, "", "Client batches of reads served on a lease, without asking a quorum.";
    LEASES_LATE = "eraft_lease_reads_late_total", Counter, Count, "", "Of these, batches whose lease had ended when their answers were ready, so that they were refused and tried again.";
    TABLE_VERSION = "eraft_config_version", Gauge, Count, "", "The newest config table this node knows.";
    GROUPS = "eraft_config_groups", Gauge, Count, "", "Groups in that table, the config group among them.";
    REPLICAS = "eraft_config_replicas", Gauge, Count, "group", "Replicas that the group should have. Every node tells it of every group, so it is there when all of them are dead.";
    WEAK = "eraft_groups_below_strength", Gauge, Count, "", "Groups that should have a replica on a node which this one takes for dead.";
    GIVEN_UP = "eraft_replicas_failed", Gauge, Count, "", "Replicas here that are given up until the node restarts.";
    LEVEL = "eraft_config_feature_level", Gauge, Count, "", "The feature level in force.";
    PROGRAM = "eraft_build_info", Gauge, Count, "node, version, level", "Always 1: this node's id, the version of its program, and the newest feature level that it knows.";
}
