//! Carries out what the driver has decided.

use super::GroupActor;
use crate::actors::apply::ApplyCommand;
use crate::actors::group::era::Line;
use crate::actors::group::event::{ApplyItem, Event, Leaver};
use crate::actors::group::message::GroupMessage;
use crate::actors::group::payload::PayloadKind;
use crate::actors::outbox::Speaker;
use crate::actors::{busy_poll, old_disk};
use crate::age::Reach;
use crate::ids::NodeId;
use crate::net::message::{BURDEN_PROTOCOL, PeerMessage};
use crate::raft::{self, Role};
use crate::store::wal::ReadError;
use actix::{AsyncContext, Context};
use std::sync::atomic::Ordering::Relaxed;

/// Entries of which nobody waits for the replies are applied in no hurry, unless they are larger, bytes.
const UNHURRIED_BYTES_MAX: usize = 64 * 1024;

impl GroupActor {
    pub(super) fn carry_out(&mut self, context: &mut Context<Self>) {
        let effects = std::mem::take(&mut self.effects);
        let group = self.seed.group;
        if !(effects.messages.is_empty() && effects.log.is_empty() && effects.apply.is_empty()) {
            busy_poll::worked();
        }
        if !effects.messages.is_empty() {
            self.metrics.messages_out.increment(effects.messages.len() as u64);
            let bytes: usize = effects.messages.iter().map(raft::Message::entry_bytes).sum();
            if bytes > 0 {
                self.metrics.append_bytes.increment(bytes as u64);
            }
            let own = self.core.as_ref().map(|core| core.disk);
            let disk = own.filter(|disk| *disk != self.seed.disk);
            self.outbox.push(Speaker { group, era: self.line.era(), disk }, effects.messages);
        }
        for write in effects.log {
            if write.changes_log() {
                self.seed.board.void_request();
            }
            self.seed.log.submit(write);
        }
        if !effects.apply.is_empty() {
            self.count(&effects.apply);
            let (items, driver) = (effects.apply, self.core.as_ref().map(|core| &core.driver));
            let awaited = self.seed.kind == PayloadKind::Config
                || items.iter().any(is_awaited)
                || driver.is_some_and(|driver| driver.is_behind() || driver.is_unsure());
            let work = ApplyCommand::Work { group, generation: self.generation, items };
            if awaited {
                self.seed.apply.push(work);
            } else {
                self.apply_unhurried = true;
                self.seed.apply.push_unhurried(work);
            }
        }
        if !effects.answers.is_empty() {
            self.seed.shared.deliver_all(effects.answers);
        }
        self.metrics.messages_rejected.increment(effects.rejected);
        if effects.leased > 0 {
            self.seed.shared.requests.served_on_leases.fetch_add(effects.leased, Relaxed);
        }
        if effects.witnessed > 0 {
            self.metrics.witnessed.increment(effects.witnessed);
        }
        for alarm in effects.alarms {
            self.alarmed(&alarm);
        }
        for needed in effects.snapshots {
            self.send_snapshot(needed, context);
        }
        for fetch in effects.fetches {
            self.fetch(fetch, context);
        }
        if let Some(membership) = effects.membership {
            let version = self.table_version();
            tracing::info!(%group, version, ?membership, "membership changed");
            self.set_line(Line::In(self.line.era().max(membership.era)));
            if let Some(core) = &mut self.core {
                core.voters = membership.voters;
                self.seed.board.belongs.store(core.belongs(self.seed.shared.node), Relaxed);
                self.seed.shared.life.lead_changes.fetch_add(1, Relaxed);
            }
            self.median = None;
        }
        for Leaver { node, disk, request } in effects.farewells {
            let farewell = PeerMessage::Farewell { group, disk, request };
            // Lost: it asks again.
            let _ = self.seed.shared.peers.control(node, &farewell);
        }
        if let Some(heir) = effects.relief {
            tracing::info!(%group, %heir, "offers the lead: its state is far behind its log");
            let peers = &self.seed.shared.peers;
            if peers.speaks(heir, BURDEN_PROTOCOL) {
                // Lost: the lead stays there.
                let _ = peers.control(heir, &PeerMessage::Burdened(group));
            }
        }
        for (offer, wanted) in effects.offers {
            self.offered(&offer, wanted, context);
        }
        if let Some(lead) = effects.lead {
            if lead.role != Role::Leader {
                self.seed.shared.transfers.lead_lost(group);
            }
            if let (Some(leader), Some(core)) = (lead.leader, &mut self.core) {
                core.intake.led_by(leader);
                self.abandon_snapshots();
            }
            self.seed.board.set_given_by(self.core.as_ref().and_then(|c| c.driver.lead_given_by()));
            self.publish(lead);
            if lead.role == Role::Leader {
                self.tell_those_left_behind();
            }
            self.metrics.lead_changes.increment(1);
            self.metrics.leads.set(f64::from(u8::from(lead.role == Role::Leader)));
            tracing::info!(
                %group, role = %lead.role, term = %lead.term,
                leader = lead.leader.map(|node| node.0), "lead changed"
            );
        }
    }

    /// Somebody has forgotten what he promised.
    fn alarmed(&self, alarm: &raft::StepError) {
        let (seed, group) = (&self.seed, self.seed.group);
        match alarm {
            raft::StepError::LogForgotten(_) if seed.board.belongs.load(Relaxed) => {
                old_disk::begin_anew(&seed.shared, &seed.log, Reach::default());
            }
            // Who waits to be let in is taken for the one that was here before it.
            raft::StepError::LogForgotten(_) => {}
            _ => {
                seed.board.contradicted.store(seed.shared.mono().0.max(1), Relaxed);
                if let Some(unsaid) = self.contradictions.again() {
                    tracing::error!(
                        %group, unsaid,
                        "the group has gone on without writes that it had acknowledged: {alarm}. This replica \
                         keeps them, and cannot follow. Either bring back a node that has them too; or give them \
                         up: start this node with an empty data directory, once `eraftctl node can-stop` says yes"
                    );
                }
            }
        }
    }

    fn count(&self, items: &[ApplyItem]) {
        for item in items {
            if let ApplyItem::Entries(entries) = item {
                let proposed = entries.iter().filter(|(_, routes)| !routes.is_empty());
                let (mut count, mut units) = (0, 0);
                for (_, routes) in proposed {
                    count += 1;
                    units += routes.len() as u64;
                }
                self.metrics.proposals.increment(count);
                self.metrics.proposed_units.increment(units);
            }
        }
    }

    /// Reads old entries back, on a thread that may block.
    fn fetch(&self, fetch: raft::Fetch, context: &mut Context<Self>) {
        let (reader, group, generation) =
            (self.seed.log.reader(), self.seed.group, self.generation);
        let (addr, peer) = (context.address(), fetch.to);
        tokio::task::spawn_blocking(move || {
            let entries = match reader.read(group, fetch.from_index, fetch.bytes_max) {
                Ok(entries) => entries,
                Err(error @ (ReadError::Io { .. } | ReadError::Damaged { .. })) => {
                    return addr.do_send(GroupMessage::Unreadable(generation, peer, error));
                }
                Err(error) => {
                    tracing::warn!(%group, from = %fetch.from_index, "cannot read the log back: {error}");
                    Vec::new()
                }
            };
            addr.do_send(Event::Fetched { generation, peer, entries }.into());
        });
    }

    /// The entries that a peer needs, or this replica itself, cannot be read back. To try again would not help.
    pub(super) fn cannot_read(
        &mut self,
        peer: NodeId,
        error: &ReadError,
        context: &mut Context<Self>,
    ) {
        if peer == self.seed.shared.node {
            return self.died(&format!("{error}. Look after this disk"), context);
        }
        tracing::error!(
            group = %self.seed.group, %peer,
            "{error}: the peer gets a snapshot in its place. Look after this disk"
        );
        self.run(Event::Unreadable(peer), context);
    }
}

/// Whether somebody waits for this work, or it is so large that it should not wait for other work.
fn is_awaited(item: &ApplyItem) -> bool {
    match item {
        ApplyItem::Reads { .. } | ApplyItem::LeadEnded => true,
        // What a new leader has not applied may have brought buckets, whose clients are sent to it. So the entries
        // that it commits are awaited, too, while its driver `is_unsure`.
        ApplyItem::LeadBegan(_) => true,
        ApplyItem::Ahead(_) | ApplyItem::Arrived(..) => false,
        ApplyItem::Entries(entries) => {
            let bytes = entries.iter().map(|(entry, _)| entry.data.len()).sum::<usize>();
            bytes > UNHURRIED_BYTES_MAX || entries.iter().any(|(_, routes)| !routes.is_empty())
        }
    }
}
