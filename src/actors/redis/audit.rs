//! The audit log: lines of the node's log with the target `audit`. They hold no passwords and no hashes.

use super::caller::Caller;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Failed logins that get a line, each second: anybody can cause them. The rest are counted.
const FAILURES_MAX: u64 = 20;

static FAILURES: AtomicU64 = AtomicU64::new(0);

/// A client does something that operators want to know of.
pub(super) fn record(caller: &Caller, what: &str) {
    tracing::info!(target: "audit", user = caller.login.name(), client = %caller.entry.address, "{what}");
}

pub(super) fn failed_login(caller: &Caller, user: &[u8]) {
    if FAILURES.fetch_add(1, Relaxed) < FAILURES_MAX {
        let user = String::from_utf8_lossy(&user[..user.len().min(256)]);
        tracing::warn!(target: "audit", user = &*user, client = %caller.entry.address, "failed login");
    }
}

/// A second is over.
pub(super) fn next_second() {
    if let Some(more @ 1..) = FAILURES.swap(0, Relaxed).checked_sub(FAILURES_MAX) {
        tracing::warn!(target: "audit", "{more} more failed logins within a second");
    }
}
