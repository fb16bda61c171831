//! What the group's actor does when a person says that the group has lost its majority for good, and when it
//! hears that the group went on without it. What is decided stands in `era` and in the core's `decree`.

use super::actor::GroupActor;
use super::era::{Line, Verdict};
use super::event::Lead;
use super::message::{Survivor, token};
use crate::ids::{Era, GroupId, NodeId, Term};
use crate::net::message::PeerMessage;
use crate::raft::Role;
use crate::shard::{Author, ConfigCommand, ConfigPayload, ConfigRequest, Recovery};
use crate::store::wal::LogOp;
use crate::time::MonoMillis;
use actix::prelude::*;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::oneshot;

/// A peer of an earlier era is told so again after this, milliseconds.
const TELL_MILLIS: u64 = 1_000;

impl GroupActor {
    fn survivor(&self) -> Option<Survivor> {
        let core = self.core.as_ref()?;
        let status = core.driver.status();
        let era = Era { number: u32::MAX, mark: 0 };
        let now = self.seed.shared.mono();
        let obstacle = core.driver.decree(era, None, now).err().map(|error| error.to_string());
        let token = token(self.seed.group, &status);
        let forgetful = core.driver.forgetful(now);
        let (stats, disk, is_empty) = (self.seed.board.stats(), core.disk, core.driver.is_empty());
        Some(Survivor { status, stats, disk, is_empty, forgetful, obstacle, token })
    }

    /// How does it stand?
    pub(super) fn stand(&self, reply: oneshot::Sender<Option<Survivor>>) {
        // The asker may have gone.
        let _ = reply.send(self.survivor());
    }

    /// A person has seen how it stands, and wants it to go on alone, in this era.
    pub(super) fn recover(
        &mut self,
        seen: &str,
        era: Era,
        reply: oneshot::Sender<Result<(), String>>,
        context: &mut Context<Self>,
    ) {
        let decree = match (self.survivor(), &self.core) {
            (Some(survivor), _) if survivor.token != seen => {
                Err("the replica does not stand as it did; look again".to_owned())
            }
            (Some(_), Some(core)) => {
                let told = self.for_table(core.driver.membership().era, era);
                let decree = core.driver.decree(era, told, self.seed.shared.mono());
                decree.map_err(|error| error.to_string())
            }
            _ => Err("the replica is not up".to_owned()),
        };
        let (entries, hard_state) = match decree {
            Ok(decree) => decree,
            Err(trouble) => {
                let _ = reply.send(Err(trouble));
                return;
            }
        };
        let group = self.seed.group;
        tracing::warn!(
            %group, %era, index = %hard_state.commit,
            "the group goes on with this replica alone, because a person says that its majority is lost"
        );
        let is_empty = self.core.as_ref().is_some_and(|core| core.driver.is_empty());
        // From here on this life promises nothing.
        self.retire(None, context);
        let (seed, generation, rows) = (self.seed.clone(), self.generation, self.newest_rows);
        let writing = async move {
            if is_empty {
                // Earlier programs gave a founder that was born again the group's first buckets.
                seed.apply.reset(group, rows).await?;
            }
            seed.log.decree(group, generation, entries, hard_state).await
        };
        let writing = writing.into_actor(self).map(move |written, actor, context| {
            if actor.generation != generation {
                return;
            }
            match &written {
                Ok(()) => actor.rebuild(context),
                Err(trouble) => actor.died(&format!("it cannot be recovered: {trouble}"), context),
            }
            let _ = reply.send(written);
        });
        context.spawn(writing);
    }

    /// What makes the config group go on from the newest table that this node has heard of, and write itself down.
    fn for_table(&self, from: Era, era: Era) -> Option<ConfigPayload> {
        let shared = &self.seed.shared;
        let routing = shared.routing().filter(|_| self.seed.group == GroupId::CONFIG)?;
        let recovery = Recovery { era, node: shared.node, disk: self.seed.disk };
        let table = routing.table().encode_with_settings().into();
        let command = ConfigCommand::RecoverFrom { table, from, recovery };
        (command.level() <= routing.table().feature_level).then(|| ConfigPayload {
            // As the only voter would stamp it.
            time: shared.wall(),
            requests: vec![ConfigRequest { by: Author::Node(shared.node), command }],
        })
    }

    /// Whether to listen to a peer that speaks from this era.
    pub(super) fn is_of_era(
        &mut self,
        from: NodeId,
        era: Era,
        context: &mut Context<Self>,
    ) -> bool {
        if matches!(self.line, Line::Blank(own) if era.number > own.number)
            && let Some(core) = &self.core
            && core.driver.has_log()
        {
            let disk = core.disk;
            // The group may have begun anew: then the same indexes and terms stand for other entries.
            tracing::warn!(
                group = %self.seed.group, %era,
                "the replica is removed and made again: it has entries from before a recovery, and no state"
            );
            self.retire(None, context);
            self.count_for_nothing(disk);
            return false;
        }
        let verdict = self.line.hear(era);
        if verdict == Verdict::Listen {
            return true;
        }
        self.metrics.messages_of_other_eras.increment(1);
        match verdict {
            Verdict::Ahead => self.left_behind(era, None, context),
            _ => self.tell_era(from, verdict),
        }
        false
    }

    fn tell_era(&mut self, peer: NodeId, verdict: Verdict) {
        let (group, era, now) = (self.seed.group, self.line.era(), self.seed.shared.mono());
        let last = self.told_era.get(&peer);
        let is_survivor = matches!(self.line, Line::LeftBehind(_)) && self.goes_on(peer, era);
        if is_survivor || last.is_some_and(|last: &MonoMillis| now.since(*last) < TELL_MILLIS) {
            return;
        }
        self.told_era.insert(peer, now);
        if verdict == Verdict::Rival {
            tracing::error!(
                %group, %peer, %era,
                "the group was recovered on another node too: there are two groups of this name now. Keep \
                 one of them, and stop and wipe the replicas of the other"
            );
            return;
        }
        tracing::warn!(%group, %peer, %era, "a peer was left behind by a recovery, and is refused");
        let leader = self.seed.board.leader();
        // Lost: it is told again when it next speaks.
        let told = PeerMessage::LeftBehind { group, era, leader };
        let _ = self.seed.shared.peers.control(peer, &told);
    }

    /// Whether the table says that this era is to begin on this node. Its replica is in the one before until it has
    /// written the decree, and would be lost for good if it took itself for left behind.
    fn goes_on(&self, node: NodeId, era: Era) -> bool {
        let routing = self.seed.shared.routing();
        let info = routing.as_ref().and_then(|it| it.table().groups.get(&self.seed.group));
        info.is_some_and(|info| info.era() == era && info.was_recovered_on(node))
    }

    /// Nodes that were left behind hear nothing of the group any more, but their clients ask for it.
    pub(super) fn tell_those_left_behind(&self) {
        let (group, era, shared) = (self.seed.group, self.line.era(), &self.seed.shared);
        let Some(routing) = shared.routing().filter(|_| era.number > 0) else { return };
        let Some(info) = routing.table().groups.get(&group) else { return };
        for (peer, _) in &info.left_behind {
            let told = PeerMessage::LeftBehind { group, era, leader: Some(shared.node) };
            let _ = shared.peers.control(*peer, &told);
        }
    }

    /// The group was recovered without this replica, if that is so.
    pub(super) fn left_behind(
        &mut self,
        era: Era,
        leader: Option<NodeId>,
        context: &mut Context<Self>,
    ) {
        match self.line {
            // It is not built yet, and looks again when it is.
            Line::Unknown => self.heard_era = self.heard_era.max(Some(era)),
            Line::In(_) if leader.is_none() && self.goes_on(self.seed.shared.node, era) => {}
            Line::In(own) | Line::LeftBehind(own) if era.number > own.number => {
                self.end_in(era, leader, context);
                let (log, group) = (self.seed.log.clone(), self.seed.group);
                let generation = self.generation;
                actix_rt::spawn(async move {
                    // Without the record it would begin again after a restart, until it is told again.
                    let op = LogOp::LeftBehind(era);
                    if let Err(trouble) = log.operate(group, generation, op).await {
                        tracing::error!(%group, "it cannot be written down: {trouble}");
                    }
                });
            }
            Line::LeftBehind(own) if era == own && leader.is_some() => self.point_at(leader),
            Line::Blank(_) | Line::In(_) | Line::LeftBehind(_) => {}
        }
    }

    /// The replica takes no part any more: its group goes on in this era, led by `leader`.
    pub(super) fn end_in(&mut self, era: Era, leader: Option<NodeId>, context: &mut Context<Self>) {
        tracing::error!(
            group = %self.seed.group, %era,
            "the group was recovered without this replica, which takes no part any more; what it has stays \
             on this disk. Remove the replica and add a new one"
        );
        self.set_line(Line::LeftBehind(era));
        self.seed.board.left_behind.store(true, Relaxed);
        self.seed.board.failed.store(true, Relaxed);
        self.retire(leader, context);
    }

    /// Drops the driver; whatever it has on its way counts no more.
    pub(super) fn retire(&mut self, leader: Option<NodeId>, context: &mut Context<Self>) {
        if let Some(mut core) = self.core.take() {
            self.abandon(&mut core.driver);
        }
        self.generation.0 += 1;
        self.seed.board.set_observes(false);
        self.seed.shared.transfers.lead_lost(self.seed.group);
        self.stop_time(context);
        self.point_at(leader);
    }

    fn point_at(&self, leader: Option<NodeId>) {
        let (group, term) = (self.seed.group, Term(self.seed.board.term()));
        self.publish(Lead { group, role: Role::Follower, leader, term });
    }
}
