//! The users and settings that are in force at this node's Redis ports, and how sure it is of them.

use crate::codec;
use crate::ids::{NodeId, TableVersion};
use crate::kv::acl::{DEFAULT_USER, User};
use crate::kv::tuning::Tuning;
use crate::lock::locked;
use crate::shard::{Settings, Table, TableStamp, USER_PREFIX};
use crate::time::MonoMillis;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;

/// A peer says ten times a second which table it has. After so long without that, something may have been missed …
const SILENCE_MILLIS: u64 = 500;
/// … and for so long a newer table is waited for.
const DOUBT_MILLIS: u64 = 5_000;

/// The settings of a table, understood.
#[derive(Debug)]
pub(crate) struct Policy {
    pub(crate) users: BTreeMap<String, User>,
    pub(crate) tuning: Tuning,
    /// With which revision each user came to this node: one that was removed and made anew is another.
    pub(crate) came: BTreeMap<String, u64>,
}

impl Policy {
    /// A user who cannot be read is not there, not even the default one.
    pub(crate) fn of(settings: &Settings) -> Self {
        let mut policy = Self::default();
        for (name, value) in &settings.values {
            let is_read = if let Some(name) = name.strip_prefix(USER_PREFIX) {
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
        (format!("{USER_PREFIX}{name}"), user.map(|user| codec::encode(&user.at_node(None)).into()))
    }
}

impl Default for Policy {
    fn default() -> Self {
        let users = [(DEFAULT_USER.into(), User::first())].into();
        Self { users, tuning: Tuning::default(), came: [(DEFAULT_USER.into(), 0)].into() }
    }
}

/// See the module's first line.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    known: Mutex<Known>,
    /// These three follow from `known`.
    has_any: AtomicBool,
    is_confirmed: AtomicBool,
    doubt_until: AtomicU64,
    /// When any peer first spoke, when one last did, and when one did so after a silence of all; 0: never.
    met_at: AtomicU64,
    heard_at: AtomicU64,
    woken_at: AtomicU64,
    /// Raised with each change, so that connections can keep a copy.
    revision: AtomicU64,
    /// Told of each change. For one waiter.
    pub(crate) changed: Notify,
    /// The bits of `notify-keyspace-events`, which are read for each entry.
    pub(crate) events: AtomicU32,
    /// Likewise [`Tuning::value_limit`]; 0 for none.
    value_limit: AtomicU32,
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
    /// When each peer last spoke, and when one last did so after a silence.
    heard: BTreeMap<NodeId, MonoMillis>,
    reunited: MonoMillis,
}

impl Policies {
    fn known(&self) -> MutexGuard<'_, Known> {
        locked(&self.known)
    }

    pub(crate) fn current(&self) -> Arc<Policy> {
        self.known().policy.clone()
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// See [`Tuning::value_limit`].
    pub(crate) fn value_limit(&self) -> Option<u32> {
        Some(self.value_limit.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)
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
            let (mut policy, next) = (Policy::of(&settings), self.revision() + 1);
            let came =
                |name: &String| (name.clone(), *known.policy.came.get(name).unwrap_or(&next));
            policy.came = policy.users.keys().map(came).collect();
            (known.policy, known.settings) = (Arc::new(policy), settings);
            self.events.store(known.policy.tuning.events.bits(), Ordering::Relaxed);
            self.value_limit.store(known.policy.tuning.value_limit.unwrap_or(0), Ordering::Relaxed);
            self.revision.fetch_add(1, Ordering::Release);
            self.changed.notify_one();
        }
        self.publish(&known);
    }

    /// The config group has said that this is its newest version.
    pub(crate) fn confirm(&self, newest: TableVersion) {
        let mut known = self.known();
        known.confirmed = Some(newest);
        self.publish(&known);
    }

    /// A peer has this table. Changes of settings are brought at once to all that are there, so a newer table is a
    /// reason for doubt only after a silence.
    pub(crate) fn offered(&self, peer: NodeId, stamp: TableStamp, now: MonoMillis) {
        let mut known = self.known();
        if self.is_in_silence(now) {
            self.woken_at.store(now.0, Ordering::Release);
        }
        if self.heard_at.swap(now.0, Ordering::AcqRel) == 0 {
            self.met_at.store(now.0, Ordering::Release);
        }
        if known.heard.insert(peer, now).is_none_or(|last| now.since(last) >= SILENCE_MILLIS) {
            known.reunited = now;
        }
        if known.stamp < Some(stamp) && now.since(known.reunited) < DOUBT_MILLIS {
            known.offered = Some((stamp, now));
            self.publish(&known);
        }
    }

    /// Tells those who ask with each command, and so take no lock.
    fn publish(&self, known: &Known) {
        let is_confirmed =
            known.stamp.zip(known.confirmed).is_some_and(|(own, newest)| own.version >= newest);
        let newer = known.offered.filter(|(stamp, _)| known.stamp < Some(*stamp));
        self.doubt_until.store(newer.map_or(0, |(_, at)| at.0 + DOUBT_MILLIS), Ordering::Release);
        self.is_confirmed.fetch_or(is_confirmed, Ordering::AcqRel);
        self.has_any.store(known.stamp.is_some(), Ordering::Release);
    }

    /// Whether nothing is missing of what was changed before this process began.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Acquire)
    }

    /// When it first heard a peer; without any, the node's start.
    pub(crate) fn met_at(&self) -> MonoMillis {
        MonoMillis(self.met_at.load(Ordering::Acquire))
    }

    fn is_in_silence(&self, now: MonoMillis) -> bool {
        let heard_at = self.heard_at.load(Ordering::Acquire);
        heard_at > 0 && now.since(MonoMillis(heard_at)) >= SILENCE_MILLIS
    }

    /// Whether it has heard nobody for a while, or that is only just over. A node that was frozen takes its peers for
    /// well, and first reads what they said long ago.
    pub(crate) fn may_have_slept(&self, now: MonoMillis) -> bool {
        self.is_in_silence(now) || {
            let woken_at = self.woken_at.load(Ordering::Acquire);
            woken_at > 0 && self.heard_at.load(Ordering::Acquire) < woken_at + SILENCE_MILLIS
        }
    }

    /// When it has last heard nobody for a while; `None` if never.
    pub(crate) fn out_of_touch_at(&self, now: MonoMillis) -> Option<MonoMillis> {
        // In this order: a silence may end between the two.
        if self.is_in_silence(now) {
            return Some(now);
        }
        Some(MonoMillis(self.woken_at.load(Ordering::Acquire))).filter(|at| at.0 > 0)
    }

    /// Whether none are known, or a peer may know newer ones.
    pub(crate) fn is_behind(&self, now: MonoMillis) -> bool {
        !self.has_any.load(Ordering::Acquire) || now.0 < self.doubt_until.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_heard_nobody_is_not_sure_until_it_has_heard_them_for_a_while() {
        let policies = Policies::default();
        let hear = |at| policies.offered(NodeId(2), TableStamp::default(), MonoMillis(at));
        let doubts = |at| policies.may_have_slept(MonoMillis(at));
        hear(1_000);
        assert_eq!([1_000, 1_499, 1_500].map(doubts), [false, false, true]);
        [3_000, 3_400].into_iter().for_each(hear);
        assert!(doubts(3_500));
        hear(3_500);
        assert!(!doubts(3_500));
        assert_eq!(policies.met_at(), MonoMillis(1_000));
    }
}
