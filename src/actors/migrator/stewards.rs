//! Which migrators of a node are awake, what the config group is told of the owners of buckets, and when a source ends
//! a move by itself.

use super::actor::{MigratorSeed, ShardMigrator, Wake, takes};
use super::ask::steps;
use super::orphans;
use crate::actors::board::Board;
use crate::actors::config;
use crate::actors::router::{Mode, Router};
use crate::actors::shared::Shared;
use crate::ids::GroupId;
use crate::kv::migration::{MoveId, MoveRecord, Orphan};
use crate::shard::{Author, ConfigCommand, ConfigReply, ConfigRequest, OwnerClaim, Table};
use actix::prelude::*;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Ranges of one report; the rest is told with the next.
const CLAIMS_MAX: usize = 4_096;
/// After so long it is seen whether orphans have ended. Their groups can sleep in between.
const ORPHANS_AGAIN: Duration = Duration::from_secs(5);

/// See the module's first lines. Looks at everything when something has changed, and again while there are orphans.
pub(crate) struct Stewards {
    shared: Arc<Shared>,
    router: Router,
    /// With the board of the replica that each was started for.
    running: BTreeMap<GroupId, (Arc<Board>, Addr<ShardMigrator>)>,
    /// The counts of changes at the last look; `None`: another is due.
    seen: Rc<Cell<Option<(u64, u64, u64)>>>,
    /// A report is on its way.
    reporting: Rc<Cell<bool>>,
    /// Orphans are being ended.
    ending: Rc<Cell<bool>>,
}

impl Stewards {
    /// Of a node on which nothing moves yet.
    pub(crate) fn new(shared: Arc<Shared>, router: Router) -> Self {
        let (running, seen, reporting, ending) = Default::default();
        Self { shared, router, running, seen, reporting, ending }
    }

    /// Wakes who is needed, and tells the config group what it does not know.
    pub(crate) fn step(&mut self) {
        let shared = self.shared.clone();
        // Read before the rest: what changes meanwhile is seen the next time.
        let now = (
            shared.revision(),
            shared.life.lead_changes.load(Relaxed),
            shared.moving.holdings_changes.load(Relaxed),
        );
        if self.seen.get() == Some(now) {
            return;
        }
        let Some(routing) = shared.routing() else { return };
        let table = routing.table();
        let boards = shared.boards();
        // A replica may have been destroyed and made anew since the last step.
        self.running
            .retain(|group, (own, _)| boards.get(group).is_some_and(|it| Arc::ptr_eq(it, own)));
        let led =
            boards.iter().filter(|(group, board)| **group != GroupId::CONFIG && board.leads());
        let (mut claims, mut orphans) = (Vec::new(), Vec::new());
        for (group, board) in led {
            let comes = board.holdings().moves.incoming().next().is_some();
            if comes || takes(*group, table) {
                self.wake(*group, board);
            }
            claims.extend(board.holdings().claims(*group, table));
            orphans.extend(orphans::of(*group, board, table));
        }
        // Also of moves that are over, by a leader that did not see them: others send clients here already.
        for claim in &claims {
            for bucket in claim.range.buckets() {
                shared.finding.hints.learn(bucket, claim.group, claim.epoch, table);
            }
        }
        self.give_up(&boards, table);
        if !orphans.is_empty() && !self.ending.replace(true) {
            self.end(orphans);
        }
        claims.truncate(CLAIMS_MAX);
        if claims.is_empty() {
            self.seen.set(Some(now));
        } else if !self.reporting.replace(true) {
            self.report(claims);
        }
    }

    fn wake(&mut self, group: GroupId, board: &Arc<Board>) {
        let (shared, router) = (self.shared.clone(), self.router.clone());
        let (_, migrator) = self.running.entry(group).or_insert_with(|| {
            let seed = MigratorSeed { group, shared, board: board.clone(), router };
            (board.clone(), ShardMigrator::start_here(seed))
        });
        // Full: it is awake.
        let _ = migrator.try_send(Wake);
    }

    /// Ends moves that the table does not want any more and whose destination may never have heard of them.
    /// After a hand-off that is refused.
    fn give_up(&self, boards: &BTreeMap<GroupId, Arc<Board>>, table: &Table) {
        for (&source, board) in boards.iter().filter(|(_, board)| board.leads()) {
            let moves = &board.holdings().moves;
            for number in moves.unwanted(table.stamp(), |bucket| table.owners.get(bucket).desired) {
                let (router, id) = (self.router.clone(), MoveId { source, number });
                actix_rt::spawn(async move {
                    // Lost: at the next change of anything.
                    steps(&router, source, vec![MoveRecord::Cancel { id }], Mode::Here).await;
                });
            }
        }
    }

    fn end(&self, orphans: Vec<Orphan>) {
        let (router, seen, ending) = (self.router.clone(), self.seen.clone(), self.ending.clone());
        actix_rt::spawn(async move {
            orphans::end(&router, orphans).await;
            tokio::time::sleep(ORPHANS_AGAIN).await;
            seen.set(None);
            ending.set(false);
        });
    }

    fn report(&self, claims: Vec<OwnerClaim>) {
        let (router, reporting) = (self.router.clone(), self.reporting.clone());
        let by = Author::Node(self.shared.node);
        actix_rt::spawn(async move {
            let request = ConfigRequest { by, command: ConfigCommand::OwnerReport(claims) };
            match config::change(&router, &request).await {
                Ok(ConfigReply::Refused(refusal)) => {
                    tracing::error!("the config group does not take who owns what: {refusal}");
                }
                Ok(_) => {}
                // It is told again.
                Err(trouble) => tracing::info!("who owns what is not told yet: {trouble}"),
            }
            reporting.set(false);
        });
    }
}
