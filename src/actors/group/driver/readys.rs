//! What the core wishes is carried out, and it hears what the log and the state have done.

use super::{Driver, Unsynced};
use crate::actors::group::event::{Applied, ApplyItem, Effects, Lead};
use crate::actors::group::freshness::FRESHNESS;
use crate::actors::group::passing::Passing;
use crate::controls::{Control, active};
use crate::ids::{Index, ReadyNumber};
use crate::limits;
use crate::net::message::Refusal;
use crate::raft::{EntryKind, Ready, Role, SnapshotMeta};
use crate::store::wal::{LogOp, LogWrite};
use crate::time::MonoMillis;

/// The place of each entry is in memory. So a log that is longer than `LOG_KEPT_BYTES_MAX` has so many at most, …
const LOG_ENTRIES_MAX: u64 = 1_000_000;
/// … and the floor so many, …
const FLOOR_ENTRIES_MAX: u64 = 50_000;
/// … or else one for so many bytes of state: a large one takes long to send, and is written meanwhile.
const STATE_BYTES_PER_ENTRY: u64 = 4096;

impl Driver {
    pub(super) fn carry_out(&mut self, ready: &mut Ready, now: MonoMillis, out: &mut Effects) {
        if let Some(soft) = ready.soft {
            self.lead_changed(
                Lead { group: self.group, role: soft.role, leader: soft.leader, term: soft.term },
                now,
                out,
            );
        }
        out.messages.append(&mut ready.messages);
        let (writes, needs_persist) = (ready.must_sync, ready.needs_persist());
        if writes {
            self.proposals.overwrite(&ready.entries);
            for entry in &ready.entries {
                self.log.push(entry.index, entry.cost() as u64);
            }
            out.log.push(LogWrite {
                group: self.group,
                generation: self.generation,
                number: ready.number,
                entries: std::mem::take(&mut ready.entries),
                hard_state: ready.hard_state,
                op: ready.restart.take().map(LogOp::SnapshotInstalled),
                must_sync: true,
            });
        }
        if needs_persist {
            let (number, messages) = (ready.number, std::mem::take(&mut ready.after_persist));
            self.unsynced.push_back(Unsynced { number, writes, messages });
            let is_durable = !writes && self.unsynced.len() == 1;
            let is_durable = is_durable || active(Control::AcknowledgeBeforeSync);
            if is_durable {
                self.persisted(number, out);
            }
        }
        self.hand_over(&mut ready.committed, out);
        self.window.committed(self.handed_over, now);
        for state in ready.read_states.drain(..) {
            self.confirmed(state, out);
        }
        for context in ready.reads_lost.drain(..) {
            if context == FRESHNESS {
                self.freshness.lost();
                continue;
            }
            self.leaving.remove(&context);
            let refusal = Refusal::NotLeader(self.lead.leader);
            self.reads.lost(context, refusal, &mut out.answers);
        }
        ready.snapshots.iter().for_each(|needed| self.receivers.add(needed.to, now));
        out.snapshots.append(&mut ready.snapshots);
        out.fetches.append(&mut ready.fetches);
    }

    fn hand_over(&mut self, committed: &mut Vec<crate::raft::Entry>, out: &mut Effects) {
        if committed.is_empty() {
            return;
        }
        let mut entries = Vec::with_capacity(committed.len());
        for entry in committed.drain(..) {
            assert_eq!(
                entry.index,
                self.handed_over.next(),
                "{}: entries are applied in order, each once",
                self.group
            );
            self.handed_over = entry.index;
            if entry.kind == EntryKind::Membership {
                self.change_membership(entry.index, &entry.data, out);
            }
            let routes = self.proposals.committed(entry.index, entry.term, &mut out.answers);
            entries.push((entry, routes));
        }
        out.apply.push(ApplyItem::Entries(entries));
    }

    /// What cannot be made has no effect, on any replica.
    fn change_membership(&mut self, index: Index, data: &[u8], out: &mut Effects) {
        if let Ok(membership) = self.raft.apply_change(data) {
            self.memberships.push(index, membership.clone());
            out.membership = Some(membership.clone());
        }
    }

    fn lead_changed(&mut self, lead: Lead, now: MonoMillis, out: &mut Effects) {
        let led = self.lead.role == Role::Leader;
        self.lead = lead;
        self.freshness.lost();
        out.lead = Some(lead);
        if lead.role == Role::Leader {
            self.look_at_gift(now);
            self.inherited = Index(self.raft.last_index().0.saturating_sub(1));
            // The machine may have heard another figure from an earlier driver.
            out.apply.extend([ApplyItem::LeadBegan(lead.term), ApplyItem::Ahead(self.ahead)]);
        }
        if led && lead.role != Role::Leader {
            self.clock.reset();
            self.held = None;
            self.due_entry = None;
            self.leaving.clear();
            out.apply.push(ApplyItem::LeadEnded);
        }
        match self.passing {
            Passing::Offered { .. } if led && lead.leader.is_none() => {
                self.passing = Passing::Between { since: now };
            }
            // Only the other's election.
            Passing::Between { .. } if lead.leader.is_none() => {}
            _ => self.passing = Passing::No,
        }
        if led && lead.role != Role::Leader && !self.passing.holds() {
            let refusal = Refusal::NotLeader(lead.leader);
            self.refuse_queued(refusal, out);
            self.reads.refuse_all(refusal, &mut out.answers);
        }
    }

    pub(super) fn persisted(&mut self, number: ReadyNumber, out: &mut Effects) {
        let mut newest = None;
        while let Some(first) = self.unsynced.front() {
            // What writes nothing is durable as soon as everything before it is.
            if first.number > number && first.writes {
                break;
            }
            newest = Some(first.number);
            let mut first = self.unsynced.pop_front().expect("just seen");
            out.messages.append(&mut first.messages);
        }
        if let Some(newest) = newest {
            self.raft.persisted(newest);
        }
    }

    pub(super) fn applied(&mut self, applied: Applied, now: MonoMillis) {
        self.next_due = applied.next_due;
        self.is_sweep_cut = applied.next_due.is_some_and(|due| due <= applied.time);
        self.tidying.applied(applied.has_litter);
        self.clock.observe(applied.time, now);
        if self.due_entry.is_some_and(|(index, _)| index <= applied.index) {
            self.due_entry = None;
        }
        // The state may have jumped to a snapshot that the core had no use for any more; what it covers
        // is still handed over, and skipped.
        self.raft.applied(applied.index.min(self.handed_over));
        self.backlog.applied(self.raft.applied_index());
        if !self.backlog.is_behind() {
            // It may sleep before the next tick.
            self.neighbours.set_behind(&mut self.raft, false);
        }
    }

    /// A long log goes when it is not needed any more, also if nothing is written.
    pub(super) fn shorten_log(&mut self, now: MonoMillis, out: &mut Effects) {
        if self.log.index_before(limits::LOG_KEPT_BYTES_MAX).is_some() {
            self.state_persisted(self.state_on_disk, now, out);
        }
    }

    /// Forgets the log up to what the state has on disk, except what followers may still need.
    pub(super) fn state_persisted(&mut self, persisted: Index, now: MonoMillis, out: &mut Effects) {
        self.state_on_disk = persisted;
        let status = self.raft.status();
        let mut through = persisted.min(status.applied);
        if active(Control::CompactBeforePersisted) {
            through = status.applied;
        }
        let (must_go, known) =
            (self.log.index_before(limits::LOG_KEPT_BYTES_MAX), self.memberships.known_from());
        let worth_entries = self.log_worth / STATE_BYTES_PER_ENTRY;
        let before = |entries: u64| Index(status.last.0.saturating_sub(entries.max(worth_entries)));
        if self.log_floor > 0 {
            let floor = self.log.index_before(self.log_floor).unwrap_or_default();
            let floor = floor.max(before(FLOOR_ENTRIES_MAX));
            // A replica that is restarted often never gets a whole floor behind what is known.
            through = through.min(if must_go.is_some() { floor.max(known) } else { floor });
        }
        let needs = [self.raft.matched_by_all_heard(), self.receivers.need(&status, through, now)];
        if let Some(needed) = needs.into_iter().flatten().min() {
            let too_many = before(LOG_ENTRIES_MAX);
            let worth = if self.disk.is_low() { 0 } else { self.log_worth };
            let too_large = self.log.index_before(worth).unwrap_or_default();
            let too_old = must_go.unwrap_or_default().min(too_large.max(too_many));
            through = through.min(needed.max(too_old));
        }
        // A mark without the membership at its index would be worse than a longer log.
        if through <= status.base || through < known {
            return;
        }
        let through = self.raft.compact(through);
        let Some(term) = self.raft.term_at(through) else { return };
        self.log.forget_through(through);
        let Some(membership) = self.memberships.cut(through) else { return };
        out.log.push(LogWrite {
            group: self.group,
            generation: self.generation,
            number: ReadyNumber(0),
            entries: Vec::new(),
            hard_state: None,
            op: Some(LogOp::Compacted(SnapshotMeta { index: through, term, membership })),
            must_sync: false,
        });
    }

    pub(super) fn snapshot_installed(
        &mut self,
        meta: SnapshotMeta,
        applied: Applied,
        now: MonoMillis,
        out: &mut Effects,
    ) {
        let (index, term, membership) = (meta.index, meta.term, meta.membership.clone());
        if self.raft.snapshot_installed(meta).is_err() {
            return;
        }
        self.memberships.restart(index, membership.clone());
        out.membership = Some(membership);
        self.proposals.forget_through(index, &mut out.answers);
        self.proposals.outdate(term, &mut out.answers);
        self.log.forget_through(index);
        self.handed_over = self.handed_over.max(index);
        self.applied(applied, now);
    }
}
