//! The users and settings that are in force at this node's Redis ports, and how sure it is of them.

use crate::codec;
use crate::ids::TableVersion;
use crate::kv::acl::{DEFAULT_USER, User};
use crate::kv::tuning::Tuning;
use crate::shard::{Settings, Table, TableStamp};
use crate::time::MonoMillis;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How the names of users begin among the settings.
const USER: &str = "user ";
/// So long a peer's word counts that it has a newer table: it says so ten times a second.
const OFFER_MILLIS: u64 = 1_000;

/// The settings of a table, understood.
#[derive(Debug)]
pub(crate) struct Policy {
    pub(crate) users: BTreeMap<String, User>,
    pub(crate) tuning: Tuning,
}

impl Policy {
    /// A user who cannot be read is not there, not even the default one.
    pub(crate) fn of(settings: &Settings) -> Self {
        let mut policy = Self::default();
        for (name, value) in &settings.values {
            let is_read = if let Some(name) = name.strip_prefix(USER) {
                policy.users.remove(name);
                codec::decode(value).map(|user| policy.users.insert(name.into(), user)).is_ok()
            } else {
                policy.tuning.set(name, value).is_ok()
            };
            if !is_read {
                tracing::error!(
                    "the setting {name:?} cannot be read and is left aside: set it anew"
                );
            }
        }
        policy
    }

    /// A user, at a node with this `--requirepass`.
    pub(crate) fn user(&self, name: &[u8], password: Option<&str>) -> Option<User> {
        Some(self.users.get(std::str::from_utf8(name).ok()?)?.clone().at_node(password))
    }

    /// The setting that makes a user, or takes one away.
    pub(crate) fn setting(name: &str, user: Option<User>) -> (String, Option<Bytes>) {
        (format!("{USER}{name}"), user.map(|user| codec::encode(&user.at_node(None)).into()))
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self { users: [(DEFAULT_USER.into(), User::first())].into(), tuning: Tuning::default() }
    }
}

/// See the module's first line.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    known: Mutex<Known>,
    /// Raised with each change, so that connections can keep a copy.
    revision: AtomicU64,
    /// The bits of `notify-keyspace-events`, which are read for each entry.
    pub(crate) events: AtomicU32,
}

#[derive(Debug, Default)]
struct Known {
    policy: Arc<Policy>,
    settings: Arc<Settings>,
    /// The newest table that is known to have them.
    stamp: Option<TableStamp>,
    /// A version that the config group called its newest, in this life of the process.
    confirmed: Option<TableVersion>,
    /// A newer table that a peer has, and when it said so.
    offered: Option<(TableStamp, MonoMillis)>,
}

impl Policies {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn current(&self) -> Arc<Policy> {
        self.known().policy.clone()
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// Takes the settings of a table, unless newer ones are known.
    pub(crate) fn adopt(&self, table: &Table) {
        let mut known = self.known();
        if table.lacks_settings() || known.stamp >= Some(table.stamp()) {
            return;
        }
        known.stamp = Some(table.stamp());
        let settings = table.settings.clone().unwrap_or_default();
        if settings != known.settings {
            (known.policy, known.settings) = (Arc::new(Policy::of(&settings)), settings);
            self.events.store(known.policy.tuning.events.bits(), Ordering::Relaxed);
            self.revision.fetch_add(1, Ordering::Release);
        }
    }

    /// The config group has said that this is its newest version.
    pub(crate) fn confirm(&self, newest: TableVersion) {
        self.known().confirmed = Some(newest);
    }

    /// A peer has this table.
    pub(crate) fn offered(&self, stamp: TableStamp, now: MonoMillis) {
        let mut known = self.known();
        if known.stamp < Some(stamp) {
            known.offered = Some((stamp, now));
        }
    }

    /// Whether nothing is missing of what was changed before this process began.
    pub(crate) fn is_confirmed(&self) -> bool {
        let known = self.known();
        known.stamp.zip(known.confirmed).is_some_and(|(own, newest)| own.version >= newest)
    }

    /// Whether none are known, or a peer may know newer ones.
    pub(crate) fn is_behind(&self, now: MonoMillis) -> bool {
        let known = self.known();
        let offered = known.offered.filter(|(_, at)| now.since(*at) < OFFER_MILLIS);
        known.stamp.is_none() || known.stamp < offered.map(|(stamp, _)| stamp)
    }
}
