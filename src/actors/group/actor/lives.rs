//! How a life of the driver begins and ends: built from the disk, failed and built again, given up, or destroyed.
//! Whatever ends one tells the units that wait for it what is known of them.

use super::GroupActor;
use crate::actors::group::building::{BuildError, Core, build};
use crate::actors::group::caretaker::Wish;
use crate::actors::group::driver::Driver;
use crate::actors::group::event::{Event, Lead};
use crate::actors::group::intake::Intake;
use crate::actors::supervision::{Panicked, guarded, guarded_future};
use crate::ids::{Incarnation, Index};
use crate::raft::Role;
use actix::prelude::*;
use std::sync::atomic::Ordering::Relaxed;

impl GroupActor {
    /// Builds the driver from what is on disk. First both threads finish the dead generation's work, so
    /// that nothing it promised can come to light afterwards.
    pub(in crate::actors::group) fn rebuild(&mut self, context: &mut Context<Self>) {
        if self.gone || self.seed.board.failed.load(Relaxed) {
            return;
        }
        self.generation.0 += 1;
        let (seed, generation) = (self.seed.clone(), self.generation);
        let building = guarded_future(build(seed, generation, self.found_disk.clone()));
        let building = building.into_actor(self).map(move |built, actor, context| {
            if actor.generation != generation {
                return;
            }
            match built {
                Ok(Ok(core)) => actor.begin(core, context),
                Ok(Err(BuildError::Forgotten(disk))) => actor.fall_silent(disk),
                Ok(Err(BuildError::LeftBehind(era, disk))) => {
                    actor.end_in(era, None, context);
                    actor.seed.board.set_disk(disk);
                    actor.seed.shared.life.lead_changes.fetch_add(1, Relaxed);
                }
                Ok(Err(BuildError::Final(trouble))) => {
                    tracing::error!(group = %actor.seed.group, "the replica cannot start: {trouble}");
                    actor.stay_failed();
                }
                Ok(Err(BuildError::Again(trouble))) => {
                    actor.died(&format!("it cannot start: {trouble}"), context);
                }
                Err(Panicked(words)) => actor.died(&format!("it panicked: {words}"), context),
            }
        });
        context.spawn(building);
    }

    fn begin(&mut self, mut core: Core, context: &mut Context<Self>) {
        self.newest_rows = self.newest_rows.max(core.opened.newest_rows);
        core.intake = Intake::new(self.seed.group, self.newest_rows);
        let status = core.driver.status();
        tracing::info!(
            group = %self.seed.group,
            term = %status.term,
            last = %status.last,
            applied = %status.applied,
            voters = ?status.membership.voters.iter().map(|v| v.0).collect::<Vec<_>>(),
            "replica is up"
        );
        self.seed.board.belongs.store(core.belongs(self.seed.shared.node), Relaxed);
        self.seed.board.observer.store(core.driver.is_observer(), Relaxed);
        self.set_line(core.line);
        // Nobody speaks for it before all that is known, and the poller looks when a lead is published.
        self.seed.board.set_disk(core.disk);
        self.publish(core.driver.lead());
        (self.core, self.offered) = (Some(core), Index(0));
        self.abandon_snapshots();
        self.median = None;
        if let Some(era) = self.heard_era.take() {
            self.left_behind(era, None, context);
        }
        self.keep_time(context);
        let health = self.seed.shared.health();
        self.run(Event::Health { health, spread_ticks: 1 }, context);
        if let Some(routing) = self.seed.shared.routing()
            && let Some(wish) = Wish::of(routing.table(), self.seed.group)
        {
            self.run(Event::Wish(wish), context);
        }
        // What it was not told while it was built.
        if let Some(helpers) = self.helpers() {
            self.run(helpers, context);
        }
        if let Some(routing) = self.seed.shared.routing() {
            self.run(Event::Level(routing.table().feature_level), context);
        }
        let fullness = self.seed.shared.disk.fullness();
        if fullness.is_low() {
            self.run(Event::Disk(fullness), context);
        }
        if self.seed.shared.closing.stopping.load(Relaxed) {
            self.run(Event::Stop, context);
        }
        let alone = status.membership.voters == [self.seed.shared.node];
        if alone {
            // Nobody to wait for.
            self.run(Event::Tick, context);
        }
    }

    /// The group's helpers, as the newest table names them.
    fn helpers(&self) -> Option<Event> {
        let routing = self.seed.shared.routing()?;
        let info = routing.table().groups.get(&self.seed.group)?;
        let (observers, secretaries) = (info.observers.clone(), info.secretaries.clone());
        Some(Event::Helpers { observers, secretaries })
    }

    /// The newest config table that this node knows; 0 for none.
    pub(super) fn table_version(&self) -> u64 {
        self.seed.shared.routing().map_or(0, |routing| routing.table().version.0)
    }

    /// Its disk has forgotten what it promised: it takes no part until its group has let it go.
    fn fall_silent(&mut self, disk: Incarnation) {
        tracing::error!(
            group = %self.seed.group,
            "the log is damaged or old, and this replica may have forgotten what it promised: it stays silent until \
             its group, by a majority without it, has removed it; then it begins anew and gets all data again. If it \
             is the only replica, keep this directory: a backup or `eraftd salvage` brings its keys into a new cluster"
        );
        self.count_for_nothing(disk);
    }

    /// The poller asks its group to let it go.
    pub(in crate::actors::group) fn count_for_nothing(&mut self, disk: Incarnation) {
        let board = &self.seed.board;
        board.belongs.store(false, Relaxed);
        board.forgotten.store(true, Relaxed);
        board.failed.store(true, Relaxed);
        board.set_disk(disk);
        self.seed.shared.life.lead_changes.fetch_add(1, Relaxed);
    }

    /// Its group has let it go: a death record, so that it never takes part again, and then the rows.
    ///
    /// Not if the log has grown since the request that is granted: whom its group has let in again is of use
    /// to it only with the entry that says so, or a later one.
    pub(super) fn destroy(&mut self, disk: Incarnation, request: u64, context: &mut Context<Self>) {
        let board = &self.seed.board;
        if self.gone || board.disk() != Some(disk) || board.request() != request {
            return;
        }
        tracing::info!(
            group = %self.seed.group, version = self.table_version(),
            "the group goes on without this replica: it is destroyed"
        );
        self.gone = true;
        board.belongs.store(false, Relaxed);
        if let Some(mut core) = self.core.take() {
            self.abandon(&mut core.driver);
        }
        self.stop_time(context);
        self.generation.0 += 1;
        let (seed, generation, newest_rows) =
            (self.seed.clone(), self.generation, self.newest_rows);
        let destroying = async move {
            seed.log.died(seed.group, generation).await?;
            // The apply thread has done with whatever this life handed to it before.
            seed.apply.reset(seed.group, newest_rows).await
        };
        let destroying = destroying.into_actor(self).map(|done, actor, context| {
            match done {
                Ok(()) => actor.seed.shared.remove_replica(actor.seed.group),
                Err(trouble) => {
                    let group = actor.seed.group;
                    tracing::error!(%group, "the replica is not destroyed yet: {trouble}");
                    actor.gone = false;
                }
            }
            context.stop();
        });
        context.spawn(destroying);
    }

    pub(in crate::actors::group) fn died(&mut self, words: &str, context: &mut Context<Self>) {
        self.leave_service(context);
        self.pause = self.restarts.died(self.seed.shared.mono());
        let Some(pause) = self.pause else {
            return self.give_up(&format!("it failed too often; the last time, {words}"));
        };
        tracing::error!(
            group = %self.seed.group, restarts = self.restarts.total(), ?pause,
            "the replica is rebuilt from disk: {words}"
        );
        context.stop();
    }

    /// Until the node restarts: nothing that this one does would help.
    pub(super) fn give_up(&mut self, words: &str) {
        self.pause = None;
        self.stay_failed();
        tracing::error!(
            group = %self.seed.group, restarts = self.restarts.total(),
            "the replica is given up until the node restarts: {words}"
        );
    }

    fn stay_failed(&self) {
        let board = &self.seed.board;
        board.failed.store(true, Relaxed);
        // Also one that never was up asks to leave when it is removed, and names its disk for that.
        if let (None, Some(disk)) = (board.disk(), self.found_disk.get()) {
            board.is_unread.store(true, Relaxed);
            board.set_disk(disk);
            self.seed.shared.life.lead_changes.fetch_add(1, Relaxed);
        }
    }

    pub(super) fn leave_service(&mut self, context: &mut Context<Self>) {
        if let Some(mut core) = self.core.take() {
            self.abandon(&mut core.driver);
        }
        self.seed.board.set_observes(false);
        self.seed.shared.transfers.lead_lost(self.seed.group);
        self.stop_time(context);
        self.metrics.restarts.increment(1);
        self.seed.board.restarts.fetch_add(1, Relaxed);
        self.publish(Lead {
            group: self.seed.group,
            role: Role::Follower,
            leader: None,
            term: crate::ids::Term(self.seed.board.term()),
        });
    }

    /// Tells the units that wait for a driver that has failed what is known of them.
    pub(in crate::actors::group) fn abandon(&mut self, driver: &mut Driver) {
        self.metrics.gone();
        self.seed.board.set_witness(None);
        self.seed.board.fresh.store(false, Relaxed);
        let effects = std::mem::take(&mut self.effects);
        let mut answers = effects.answers;
        effects.apply.into_iter().for_each(|item| item.give_up(&mut answers));
        // What failed once may fail again; then the askers find out by waiting.
        let told = guarded(|| {
            driver.abandon(&mut answers);
            self.seed.shared.deliver_all(std::mem::take(&mut answers));
        });
        if let Err(panicked) = told {
            tracing::error!(group = %self.seed.group, "not all units were answered: {}", panicked.0);
        }
    }
}
