//! What the Redis ports of a node do without being asked.

use super::context::PortContext;
use super::login::Login;
use super::registry::Registry;
use super::{audit, functions, sentinel, standing};
use crate::actors::policy::Policy;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::actors::tallies;
use crate::actors::{beat, ear};
use crate::ids::GroupId;
use crate::kv::parse::KillFilter;
use crate::limits::REQUEST_TIMEOUT;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Between two looks at the other nodes, and at the clock.
const STEP: Duration = Duration::from_millis(250);
/// Between two questions for the changes of keys.
const FOLLOW: Duration = Duration::from_millis(500);
/// How long a connection may stay without the password, where there is one.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(60);
/// Tracked keys may take this part of the node's memory.
const TRACKING_SHARE: u64 = 32;

/// Runs for as long as the node does.
pub(super) async fn run(port: Arc<PortContext>, router: Router) {
    let shared = router.shared();
    tokio::join!(
        functions::catch_up(&router),
        each_step(&shared),
        watch_policy(&port.registry, &shared),
        each_second(&port, &shared),
        watch_majority(&port.registry, &shared),
        follow(&port.registry, &shared)
    );
}

async fn each_step(shared: &Shared) {
    let (mut fit, mut steps) = (BTreeMap::new(), beat::every(STEP));
    loop {
        steps.tick().await;
        sentinel::announce(shared, &mut fit);
        shared.uses.tick(shared.mono());
    }
}

async fn watch_policy(registry: &Registry, shared: &Shared) {
    loop {
        shared.policies.changed.notified().await;
        // Silent connections, too, find out whether they may stay.
        registry.stir_all();
        trim_tracked(shared, &shared.policies.current());
    }
}

async fn each_second(port: &PortContext, shared: &Shared) {
    let (mut was_dismissed, mut seconds) = (false, beat::every(Duration::from_secs(1)));
    loop {
        let began = Instant::now();
        seconds.tick().await;
        tallies::sample(began.elapsed());
        audit::next_second();
        let newcomer = Login::new(shared.policies.current(), port.settings.password.clone());
        if !newcomer.is_in() {
            port.registry.end_strangers(AUTHENTICATION_TIMEOUT);
        }
        // Who listens or waits here would never hear anything again.
        let is_dismissed = shared.is_dismissed();
        if !std::mem::replace(&mut was_dismissed, is_dismissed) && is_dismissed {
            port.registry.kill(0, &KillFilter::default());
        }
    }
}

/// Who listens or waits at a node that is cut off gets no error, and PING answers: so after the time in which a
/// command gets one he is let go, and may find another node.
async fn watch_majority(registry: &Registry, shared: &Shared) {
    let (mut seconds, mut cut_off) = (beat::every(Duration::from_secs(1)), 0);
    loop {
        seconds.tick().await;
        let is_in_touch =
            standing::reaches_somehow(shared, GroupId::CONFIG) || sentinel::serves(shared);
        cut_off = if is_in_touch { 0 } else { cut_off + 1 };
        if cut_off == REQUEST_TIMEOUT.as_secs() {
            cut_off = 0;
            let entries = registry.entries();
            let clients = entries.iter().filter(|it| it.is_passive()).map(|it| it.kill()).count();
            if clients > 0 {
                tracing::warn!(
                    clients,
                    "no majority is reached: those who listen or wait are let go"
                );
            }
        }
    }
}

async fn follow(registry: &Registry, shared: &Arc<Shared>) {
    let mut steps = beat::every(FOLLOW);
    loop {
        steps.tick().await;
        if shared.trackers.is_any() {
            registry.following.renew(shared).await;
        }
        if shared.trackers.is_any() || shared.monitors.is_any() {
            let entries = registry.entries();
            ear::thin_out(entries.iter().map(|entry| &*entry.ear), shared.budgets.seldom);
        }
    }
}

/// Holds the tracked keys within their limits.
pub(super) fn trim_tracked(shared: &Shared, policy: &Policy) {
    let keys_max = Some(policy.tuning.tracked_keys_max).filter(|most| *most > 0);
    let bytes_max = usize::try_from(shared.budgets.memory / TRACKING_SHARE);
    shared.trackers.trim(keys_max.unwrap_or(usize::MAX), bytes_max.unwrap_or(usize::MAX));
}
