//! An orderly stop, in an order in which clients see no more of it than a connection that ends.
//!
//! 1. The peers hear that this node is no place for leads.
//! 2. Its leads go to others, while both Redis ports are served as before.
//! 3. When the others know who leads, the listeners close, and then the connections, each between two
//!    commands, when what it has begun is answered. Whoever connects again finds another node.
//! 4. What could not be handed over is given up.
//!
//! A node that is about to be removed does the same, and its process goes on (`admin.rs`).
//!
//! Must always hold: the whole of it takes less than the time after which others lose their patience and
//! kill the node, however many groups there are.

use crate::actors::group::event::Event;
use crate::actors::liveness::PeerState;
use crate::actors::shared::Shared;
use crate::ids::{GroupId, NodeId};
use crate::limits;
use crate::shard::{LeaderPlan, Table};
use crate::time::MonoMillis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Until the peers have heard and acted on it: a pulse, and a look at it.
const ANNOUNCED: Duration =
    Duration::from_millis(limits::TICK.as_millis() as u64 * (limits::PULSE_TICKS as u64 + 2));
/// How long leads are handed over. What has nobody to go to is not waited for.
const HAND_OVER: Duration = Duration::from_secs(4);
/// Between two looks at it.
const LOOK: Duration = Duration::from_millis(10);
/// Leads on their way at one time: each wakes its group and writes to the disks of its members.
const AT_ONCE: usize = 64;
/// A lead that is still here after so long is offered again, milliseconds, to the next.
const AGAIN_MILLIS: u64 = 250;
/// How long the new leaders may take to be heard of here.
const HEARD: Duration = Duration::from_secs(1);
/// After that the last of the others has heard of them too.
const HEARD_BY_ALL: Duration = Duration::from_millis(100);
/// Commands that are under way are waited for until so long after the stop began. `docker stop` kills after 10 s,
/// `eraftd dev` after 8 s.
const ANSWERED: Duration = Duration::from_secs(6);

/// Stops serving; see the module's first lines.
pub(super) async fn stop(shared: &Shared) {
    let began = Instant::now();
    shared.closing.stopping.store(true, Relaxed);
    let given = match shared.peers.connected().is_empty() {
        true => BTreeSet::new(),
        false => {
            sleep(ANNOUNCED).await;
            hand_over(shared).await
        }
    };
    let patience = async {
        while began.elapsed() < ANSWERED && !is_left_alone(shared) {
            sleep(LOOK).await;
        }
    };
    let cut_off = shared.closing.doors.close(patience).await;
    if cut_off > 0 {
        tracing::warn!(connections = cut_off, "clients did not finish in time and are cut off");
    }
    let left = leads(shared);
    tracing::info!(handed_over = given.len(), kept = left.len(), "nobody is served any more");
    for (_, replica) in shared.replicas() {
        replica.addr.do_send(Event::Stop.into());
    }
}

/// As when a whole cluster stops: then no answer will come.
fn is_left_alone(shared: &Shared) -> bool {
    shared.peers.connected().is_empty()
        && shared.routing().is_none_or(|routing| routing.table().nodes.len() > 1)
}

fn leads(shared: &Shared) -> BTreeSet<GroupId> {
    let boards = shared.boards().into_iter();
    boards.filter(|(_, board)| board.leads()).map(|(group, _)| group).collect()
}

/// Gives the leads of this node to peers that are fit for them; answers which it had.
async fn hand_over(shared: &Shared) -> BTreeSet<GroupId> {
    let (mut leaving, mut given) = (Leaving::default(), BTreeSet::new());
    let handing = async {
        loop {
            let led = leads(shared);
            given.extend(led.iter().copied());
            let Some(routing) = shared.routing() else { return };
            let heirs = Heirs::new(routing.table(), &fit(shared), shared);
            let Some(transfers) = leaving.next(&led, &heirs, shared.mono()) else { return };
            for (group, to) in transfers {
                // Full: it is offered again.
                let _ = shared.try_send(group, Event::Transfer(to));
            }
            sleep(LOOK).await;
        }
    };
    let _ = timeout(HAND_OVER, handing).await;
    let heard = async {
        let boards = shared.boards();
        let boards = || given.iter().filter_map(|group| boards.get(group));
        while boards().any(|board| board.leader().is_none()) {
            sleep(LOOK).await;
        }
    };
    let _ = timeout(HEARD, heard).await;
    if !given.is_empty() {
        sleep(HEARD_BY_ALL).await;
    }
    given
}

/// The peers that may be given leads.
fn fit(shared: &Shared) -> BTreeSet<NodeId> {
    let health = shared.health();
    let is_fit = |node: &NodeId| {
        let peer = health.peers.get(node);
        peer.is_some_and(|peer| peer.state == PeerState::Well && !peer.disk_slow)
    };
    shared.peers.connected().into_iter().filter(is_fit).collect()
}

/// Who could lead each group instead, the best first.
struct Heirs(BTreeMap<GroupId, Vec<NodeId>>);

impl Heirs {
    fn new(table: &Table, fit: &BTreeSet<NodeId>, shared: &Shared) -> Self {
        let leaders = shared.boards().into_iter();
        let leaders = leaders.filter_map(|(group, board)| Some((group, board.leader()?))).collect();
        Self::among(table, fit, &leaders)
    }

    /// First whom the others would choose once this node is gone: then the lead moves once.
    fn among(table: &Table, fit: &BTreeSet<NodeId>, leaders: &BTreeMap<GroupId, NodeId>) -> Self {
        let plan = LeaderPlan::new(table, fit, leaders);
        let heirs = table.groups.iter().map(|(&group, info)| {
            let best = plan.leader(group);
            let others = info.replicas.iter().copied();
            let others = others.filter(|node| fit.contains(node) && Some(*node) != best);
            (group, best.into_iter().chain(others).collect())
        });
        Self(heirs.collect())
    }
}

/// The leads of this node that are on their way to others: when each was offered last, and how often.
#[derive(Debug, Default)]
struct Leaving(BTreeMap<GroupId, (MonoMillis, usize)>);

impl Leaving {
    /// Which leads to offer now, and to whom; `None` when none is left that anybody could take.
    fn next(
        &mut self,
        led: &BTreeSet<GroupId>,
        heirs: &Heirs,
        now: MonoMillis,
    ) -> Option<Vec<(GroupId, NodeId)>> {
        self.0.retain(|group, _| led.contains(group));
        let heirs_of = |group: &GroupId| heirs.0.get(group).filter(|heirs| !heirs.is_empty());
        let mut open = led.iter().filter_map(|group| Some((*group, heirs_of(group)?))).peekable();
        open.peek()?;
        let is_under_way = |(at, _): &(MonoMillis, usize)| now.since(*at) < AGAIN_MILLIS;
        let room = AT_ONCE.saturating_sub(self.0.values().filter(|one| is_under_way(one)).count());
        let mut offers = Vec::new();
        for (group, heirs) in open {
            if offers.len() >= room {
                break;
            }
            let (at, count) = self.0.entry(group).or_insert((MonoMillis(0), 0));
            if *count == 0 || now.since(*at) >= AGAIN_MILLIS {
                offers.push((group, heirs[*count % heirs.len()]));
                (*at, *count) = (now, *count + 1);
            }
        }
        Some(offers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn heirs(groups: std::ops::Range<u32>, nodes: &[u32]) -> Heirs {
        let nodes: Vec<NodeId> = nodes.iter().copied().map(NodeId).collect();
        Heirs(groups.map(|group| (GroupId(group), nodes.clone())).collect())
    }

    fn led(groups: std::ops::Range<u32>) -> BTreeSet<GroupId> {
        groups.map(GroupId).collect()
    }

    #[test]
    fn a_thousand_leads_go_a_few_at_a_time() {
        let (mut leaving, mut led) = (Leaving::default(), led(0..1_000));
        let (heirs, mut now) = (heirs(0..1_000, &[2, 3]), 0);
        while let Some(offers) = leaving.next(&led, &heirs, MonoMillis(now)) {
            assert!(offers.len() <= AT_ONCE);
            // Each takes 30 ms.
            now += 30;
            led.retain(|group| !offers.iter().any(|offer| offer.0 == *group));
        }
        assert!(led.is_empty() && now < 1_000, "{} are left after {now} ms", led.len());
    }

    #[test]
    fn who_does_not_take_it_is_followed_by_the_next() {
        let (mut leaving, led, heirs) = (Leaving::default(), led(1..2), heirs(1..2, &[2, 3]));
        let mut offered = |now| leaving.next(&led, &heirs, MonoMillis(now)).expect("it is there");
        assert_eq!(offered(5), [(GroupId(1), NodeId(2))]);
        assert_eq!(offered(6), []);
        assert_eq!(offered(5 + AGAIN_MILLIS), [(GroupId(1), NodeId(3))]);
    }

    #[test]
    fn what_nobody_could_take_is_not_waited_for() {
        let mut leaving = Leaving::default();
        assert_eq!(leaving.next(&led(1..3), &heirs(1..3, &[]), MonoMillis(1)), None);
        assert_eq!(leaving.next(&led(0..0), &heirs(0..3, &[2]), MonoMillis(1)), None);
    }
}
