//! How a replica stands, for its actor to publish and to set its timers by. Nothing here has effects.

use super::Driver;
#[cfg(doc)]
use crate::actors::group::event::Event;
use crate::actors::group::event::Lead;
use crate::actors::group::freshness::Freshness;
use crate::actors::group::payload::PayloadKind;
use crate::actors::liveness::Health;
use crate::ids::{Era, Generation, Index, NodeId};
use crate::kv::EntryBuilder;
use crate::kv::migration::MoveRecord;
#[cfg(doc)]
use crate::raft::Raft;
use crate::raft::{Decree, DecreeError, Entry, EntryKind, HardState, Membership, Role, Status};
use crate::shard::{ConfigPayload, RECOVERED_LEVEL};
use crate::time::MonoMillis;
use std::sync::Arc;

impl Driver {
    /// The life of this driver: completions of another are dropped.
    #[must_use]
    pub fn generation(&self) -> Generation {
        self.generation
    }

    /// How the core stands.
    #[must_use]
    pub fn status(&self) -> Status {
        self.raft.status()
    }

    /// The members that say that their disks have forgotten what they promised.
    #[must_use]
    pub fn forgetful(&self, now: MonoMillis) -> Vec<NodeId> {
        self.caretaker.forgetful(self.raft.membership(), now)
    }

    /// Whether it has ever got an entry or a snapshot.
    #[must_use]
    pub fn has_log(&self) -> bool {
        self.raft.last_index() > Index(0)
    }

    /// Whether it has nothing of its data group, so that its decree would begin the group anew.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.kind == PayloadKind::Keys && self.raft.is_empty()
    }

    /// What lets this replica go on alone in a later era: see [`Raft::decree`]. An entry of the same write comes before
    /// all that anybody may ask for. In a data group it ends moves and watches, which may rest on what is lost; in
    /// the config group it is `told`.
    ///
    /// # Errors
    /// When it cannot.
    pub fn decree(
        &self,
        era: Era,
        told: Option<ConfigPayload>,
        now: MonoMillis,
    ) -> Result<(Vec<Entry>, HardState), DecreeError> {
        let Decree { entry, hard_state } = match self.is_empty() && self.level >= RECOVERED_LEVEL {
            true => self.raft.first_decree(era)?,
            false => self.raft.decree(self.raft.membership().disk(self.node), era)?,
        };
        let data = match (self.kind, told) {
            (PayloadKind::Config, Some(told)) => told.encode().into(),
            (PayloadKind::Keys, _) if self.level >= RECOVERED_LEVEL => {
                // The next driver does not know for how long the group was away, and must not use lost times again.
                let mut payload = EntryBuilder::new(self.clock.at_least(now)).of_level(self.level);
                payload.push_move(&MoveRecord::Recovered { era: era.number });
                payload.finish()
            }
            _ => return Ok((vec![entry], hard_state)),
        };
        let (index, term) = (entry.index.next(), entry.term);
        let first = Entry { index, term, kind: EntryKind::Normal, data };
        Ok((vec![entry, first], HardState { commit: index, ..hard_state }))
    }

    /// Who leads, as far as this replica knows.
    #[must_use]
    pub fn lead(&self) -> Lead {
        self.lead
    }

    /// The leader before, if this replica leads because that one wanted it, and was not behind with applying.
    #[must_use]
    pub fn lead_given_by(&self) -> Option<NodeId> {
        let leads = self.lead.role == Role::Leader;
        self.given.filter(|given| leads && given.0 == self.lead.term).map(|given| given.1)
    }

    /// The newest membership in force.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.raft.membership()
    }

    /// When messages that are kept back may go: [`Event::Alarm`] is wanted then, well before the next tick.
    #[must_use]
    pub fn held_until(&self) -> Option<MonoMillis> {
        self.raft.held_until().map(MonoMillis)
    }

    /// Whether nothing has to be done here until something happens: no ticks are needed.
    #[must_use]
    pub fn is_asleep(&self) -> bool {
        self.raft.is_quiet()
            && self.raft.applied_index() == self.raft.last_index()
            && self.unsynced.is_empty()
            && self.line.is_empty()
            && self.queued.is_empty()
            && self.reads.units() == 0
            && self.due_entry.is_none()
            && self.questions.is_empty()
            && !self.caring
            && self.leaving.is_empty()
            && !self.passing.holds()
    }

    /// Whether it votes, and has had everything that its group had when it asked; `None`: as
    /// before, or nobody knows.
    pub fn is_fresh(&mut self) -> Option<bool> {
        if self.freshness == Freshness::Unknown && self.is_asleep() {
            // The leader has found that everybody has everything.
            self.freshness = Freshness::Fresh;
        }
        let is_fresh = self.freshness.judge(self.raft.applied_index())?;
        Some(is_fresh && self.raft.membership().is_voter(self.node))
    }

    /// Whether entries have waited for seconds to be applied here.
    #[must_use]
    pub fn lags(&self) -> bool {
        self.backlog.is_behind()
    }

    /// Whether the entry is not applied here yet.
    #[must_use]
    pub fn lacks(&self, index: Index) -> bool {
        self.raft.applied_index() < index
    }

    /// Whether [`Event::Measure`] would be of use.
    #[must_use]
    pub fn wants_measure(&self) -> bool {
        self.freshness == Freshness::Unknown && self.lead.leader.is_some()
    }

    /// Whether it is a copy for reading, and no member.
    #[must_use]
    pub fn is_observer(&self) -> bool {
        self.raft.is_observer()
    }

    /// Whether it may be asked to read, though it does not lead.
    #[must_use]
    pub fn can_observe(&self) -> bool {
        self.raft.can_observe() && !self.reads.are_late(self.handed_over) && !self.backlog.is_late()
    }

    /// Whether this is how it takes the nodes to be.
    #[must_use]
    pub fn knows(&self, health: &Arc<Health>) -> bool {
        self.neighbours.knows(health)
    }
}
