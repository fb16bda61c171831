//! From what is on disk to a driver.

use super::driver::Driver;
use super::era::Line;
use super::intake::Intake;
use super::payload::PayloadKind;
use super::recovered::{goes_with, restored};
use crate::actors::apply::{ApplyInbox, Birth, Opened};
use crate::actors::board::Board;
use crate::actors::shared::Shared;
use crate::ids::{Era, Generation, GroupId, Incarnation, NodeId};
use crate::limits;
use crate::raft::{self, Raft};
use crate::rows::RowGeneration;
use crate::store::wal::{self, RecoveredGroup};
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// Everything a replica is built from, again and again.
#[derive(Clone)]
pub struct GroupSeed {
    /// The group.
    pub group: GroupId,
    /// Its kind.
    pub kind: PayloadKind,
    /// What its state is at birth.
    pub birth: Birth,
    /// This node should lead the group.
    pub preferred: bool,
    /// Its members at birth, if this disk is among them; else none.
    pub founders: raft::Membership,
    /// The node's disk.
    pub disk: Incarnation,
    /// The node.
    pub shared: Arc<Shared>,
    /// The log thread.
    pub log: crate::actors::threads::LogHandle,
    /// The apply thread of the group.
    pub apply: ApplyInbox,
    /// What it publishes.
    pub board: Arc<Board>,
    /// The table wants a copy for reading here, and no member.
    pub observer: bool,
}

/// What a panic throws away.
pub(super) struct Core {
    pub(super) driver: Driver,
    pub(super) line: Line,
    pub(super) voters: Vec<NodeId>,
    pub(super) intake: Intake,
    pub(super) opened: Opened,
    /// The disk by which the replica is known to its group.
    pub(super) disk: Incarnation,
}

impl Core {
    pub(super) fn belongs(&self, own: NodeId) -> bool {
        self.driver.membership().holds(own, self.disk)
    }
}

/// Why a replica could not be built.
pub(super) enum BuildError {
    /// It may go better another time.
    Again(String),
    /// It never will with these settings.
    Final(String),
    /// The log has lost something. The disk by which the replica is known, as far as can be told.
    Forgotten(Incarnation),
    /// The group was recovered without it, and is in this era. The disk by which it was known.
    LeftBehind(Era, Incarnation),
}

impl From<String> for BuildError {
    fn from(trouble: String) -> Self {
        Self::Again(trouble)
    }
}

/// Makes sure that the replica lives in the log, and answers the disk by which it is known if that is not the
/// node's. One that lived here before is born as somebody else, who has promised nothing: without members, so
/// that it takes no part until its group has let it in.
async fn live(seed: &GroupSeed, generation: Generation) -> Result<Option<Incarnation>, BuildError> {
    let group = seed.group;
    match seed.log.find_or_found(group, generation, seed.founders.clone()).await? {
        (wal::Standing::Alive | wal::Standing::Unknown, identity) => Ok(identity),
        (wal::Standing::Damaged, identity) => {
            Err(BuildError::Forgotten(identity.unwrap_or(seed.disk)))
        }
        (wal::Standing::Dead, _) => {
            seed.apply.reset(group, RowGeneration(0)).await?;
            let random = getrandom::u64().map_err(|error| error.to_string())?;
            let identity = Incarnation(random.max(1));
            seed.log.born_again(group, generation, identity).await?;
            Ok(Some(identity))
        }
    }
}

/// Recovers the log and the state, and puts a driver on top. `found` is told the disk by which the replica is known.
pub(super) async fn build(
    seed: GroupSeed,
    generation: Generation,
    found: Rc<Cell<Option<Incarnation>>>,
) -> Result<Core, BuildError> {
    let group = seed.group;
    let identity = live(&seed, generation).await?;
    let disk = identity.unwrap_or(seed.disk);
    found.set(Some(disk));
    let (birth, founders) = match identity {
        None => (seed.birth.clone(), seed.founders.clone()),
        Some(_) => (seed.birth.without_buckets(), raft::Membership::default()),
    };
    let opened = seed.apply.open(group, generation, birth, founders).await?;
    let applied = opened.applied.index;
    let recovered = seed.log.recover(group, applied).await?;
    let recovered =
        recovered.ok_or_else(|| "the log has lost a group that it just took".to_owned())?;
    if let Some(era) = recovered.left_behind {
        return Err(BuildError::LeftBehind(era, disk));
    }
    let mut recovered = finish_install(&seed, generation, &opened, recovered).await?;
    if opened.applied.index < recovered.base.index {
        // Its log starts behind its state: only a snapshot can help. It votes, and asks for one.
        tracing::warn!(
            %group, applied = %opened.applied.index, log = %recovered.base.index,
            "the state is older than the log's start; waiting for a snapshot from the leader"
        );
    }
    if opened.applied.index > recovered.last {
        // Only what was synced is applied: the tail that looked torn was damaged.
        tracing::error!(
            %group, applied = %opened.applied.index, log = %recovered.last,
            "the state is ahead of the log's end: the log has lost entries. Look after this disk"
        );
        return Err(BuildError::Forgotten(disk));
    }
    let node = seed.shared.node;
    let random = getrandom::u64().map_err(|error| error.to_string())?;
    let budgets = &seed.shared.budgets;
    let mut config = raft::Config::new(node, random);
    config.uncommitted_bytes_max = budgets.uncommitted;
    config.inflight_bytes_max = budgets.inflight;
    config.tail_bytes_max = budgets.log_tail;
    config.apply_bytes_max = budgets.apply;
    config.apply_inflight_bytes_max = 4 * budgets.apply;
    // Followers serve no reads, so they need not hear of each commit at once.
    config.eager_commit = false;
    config.quiet_ticks = Some(limits::QUIET_TICKS);
    // A member that is on its way out goes on voting: its group may need it until it is replaced.
    config.observer = seed.observer && !opened.membership.holds(node, disk);
    config.promotion_lag_max = Some(limits::PROMOTION_LAG_MAX);
    config.disk = Some(disk);
    if seed.shared.requests.on_leases.load(Relaxed) {
        let millis = u64::try_from(limits::LEASE.as_millis()).expect("a lease is short");
        config.lease = Some(raft::Lease { millis });
    }
    let sizes = std::mem::take(&mut recovered.sizes);
    let restored = restored(recovered, opened.applied.index, opened.membership.clone());
    let restored = restored.with_own_beginning(node, disk);
    let (line, voters) = (Line::of(&restored), restored.membership.voters.clone());
    let mut raft = Raft::new(config, restored).map_err(|error| match error {
        raft::RestoreError::Config(_) => BuildError::Final(error.to_string()),
        damage => {
            tracing::error!(%group, "{damage}. Look after this disk");
            BuildError::Forgotten(disk)
        }
    })?;
    if seed.preferred {
        // At birth, and after a start of the whole cluster, leads begin where they belong. A leader that
        // is there is heard long before this.
        raft.set_election_timeout(limits::ELECTION_TICKS / 2);
    }
    let mut driver = Driver::new(group, node, generation, seed.kind, raft, opened.applied, &sizes);
    driver.set_thrift(seed.shared.requests.thrift_millis.load(Relaxed));
    let intake = Intake::new(group, opened.newest_rows);
    Ok(Core { driver, line, voters, intake, opened, disk })
}

/// A snapshot whose rows are installed but whose mark did not reach the log before a crash.
async fn finish_install(
    seed: &GroupSeed,
    generation: Generation,
    opened: &Opened,
    recovered: RecoveredGroup,
) -> Result<RecoveredGroup, String> {
    match &opened.installed {
        Some(meta) if !goes_with(&recovered, meta) => {
            seed.log.mark_installed(seed.group, generation, meta.clone()).await?;
            let again = seed.log.recover(seed.group, opened.applied.index).await?;
            again.ok_or_else(|| "the log has lost a group that it just took".to_owned())
        }
        _ => Ok(recovered),
    }
}
