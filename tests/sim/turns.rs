//! The turns of a node's drivers, log, applier and store, and what comes of them.

use super::cluster::{Failure, Output, Part};
use super::coverage::Kind;
use super::pollers::Word;
use super::properties::{Held, Violation};
use super::queues::Queues;
use super::world::{Happening, Parcel, World};
use eraft::actors::group::event::Leaver;
use eraft::ids::{GroupId, Index, NodeId, Term};
use eraft::net::message::Answer;
use eraft::raft::{Entry, Role, Status};
use eraft::store::wal::{LogOp, LogWrite};

/// The state is brought to the disk before one turn of the applier in so many, so that at times the state is
/// quicker than the log.
const PERSIST_ONE_TURN_IN: u64 = 24;
/// One turn in so many takes much longer than the others.
const SLOW_ONE_IN: u64 = 25;
/// For so long after a frame of a snapshot was sent to a node, every other turn of its state does: the log gets ahead
/// of the rows.
const BUSY_MICROS: u64 = 200_000;
/// Where buckets move, one state in so many is compared on the way: it takes longer then.
const DIGEST_ONE_IN: u64 = 30;
/// Events that the drivers take in one turn.
const EVENTS_PER_TURN: usize = 8;

impl World {
    pub(crate) fn turn_of(&mut self, id: NodeId, life: u64, part: Part) -> Held {
        if !self.lives(id, life, Happening::Turn(id, life, part)) {
            return Ok(());
        }
        self.node_mut(id).begins(part);
        let turned = match part {
            Part::Drivers => self.drive(id),
            Part::Log => self.write(id),
            Part::Apply => self.apply(id),
            Part::State => self.store(id),
        };
        match turned? {
            Ok(()) => self.plan_turns(id),
            Err(Failure::Disk(why)) => {
                let node = self.node(id);
                if !node.is_doomed && !node.bitrot.is_done() {
                    return Err(Violation::new("disks work", format!("{id}: {why}")));
                }
                self.goes_down(id, &why);
            }
            Err(Failure::Broken(why) | Failure::DoesNotOpen(why)) => {
                return Err(Violation::new("a node's own checks", format!("{id}: {why}")));
            }
        }
        Ok(())
    }

    fn drive(&mut self, id: NodeId) -> Result<Result<(), Failure>, Violation> {
        self.pass_on(id);
        for _ in 0..EVENTS_PER_TURN {
            let now = self.node(id).time(self.now);
            let process = self.node_mut(id).process.as_mut().expect("it lives");
            let out = match process.drive(now, None) {
                Ok(Some(out)) => out,
                Ok(None) => break,
                Err(failure) => return Ok(Err(failure)),
            };
            self.carry_out(id, out)?;
        }
        Ok(Ok(()))
    }

    fn carry_out(&mut self, id: NodeId, out: Output) -> Held {
        for lead in out.leads.iter().filter(|lead| lead.role == Role::Leader) {
            self.plot_thickens(id, lead.group);
        }
        for group in out.ended {
            self.ended(id, group);
        }
        for group in out.begun {
            self.begun(id, group)?;
        }
        for (group, alarm) in &out.alarms {
            self.alarmed(id, *group, alarm)?;
        }
        for (group, message) in out.messages {
            // What is said from an old disk breaks promises; it must not count.
            if !self.node(id).folder.is_old {
                self.properties.sent(group, &message)?;
            }
            let (to, disks) = (message.to, [self.disk(id), self.disk(message.to)]);
            let own = self.identity(id, group);
            self.send(id, to, Parcel::Raft(group, message, own, disks));
        }
        for write in &out.written {
            self.properties.wrote(id, write)?;
        }
        for lead in &out.leads {
            self.lead_changed(id, lead.group, lead.role, lead.term);
        }
        for lead in out.leads.iter().filter(|lead| lead.role == Role::Leader) {
            self.coverage.count(Kind::Elections);
            self.note(|| format!("{id} leads {} in {}", lead.group, lead.term), &[id.0 as u8, 3]);
            self.properties.leads(id, lead.group, lead.term)?;
            self.perhaps_ambush(id, 60_000);
            // A new leader is asked before it knows much.
            for at in self.clients.loyal_to(id, lead.group) {
                let after = self.chance.between(1, 3_000);
                self.plan_wake(at, after);
            }
        }
        for (group, entry, units) in &out.committed {
            let term = self.node(id).status(*group).map_or(Term(0), |status| status.term);
            if self.properties.applies((id, *group), term, entry, units)? {
                self.changed(*group, entry);
            }
            self.prospects.passed(*group, entry.index);
        }
        self.coverage.add(Kind::LeaseReads, out.leased);
        self.coverage.add(Kind::WitnessedReads, out.witnessed);
        self.coverage.add(Kind::OverdueReads, out.overdue);
        for (token, result) in &out.changes {
            self.prospects.proposed(*token, result);
        }
        if let Some(group) = out.touched
            && let Some(status) = self.node(id).status(group)
        {
            self.stands(group, &status)?;
            self.set_thrift_alarm(id, group);
        }
        for group in out.holdings {
            if let Some(holdings) = self.node(id).holdings(group).cloned() {
                self.held(id, group, &holdings)?;
            }
        }
        self.send_answers(id, out.answers);
        for (group, Leaver { node, disk, request }) in out.farewells {
            self.send_word(id, node, Word::Farewell(group, disk, request));
        }
        for (to, frame) in out.frames {
            self.node_mut(to).state_busy_until = self.now + BUSY_MICROS;
            let disks = [self.disk(id), self.disk(to)];
            self.send(id, to, Parcel::Snapshot(id, frame, disks));
        }
        self.coverage.add(Kind::SnapshotsSent, out.snapshots.len() as u64);
        if !out.installed.is_empty() {
            self.coverage.add(Kind::SnapshotsInstalled, out.installed.len() as u64);
            self.perhaps_ambush(id, 10_000);
        }
        Ok(())
    }

    /// Answers to units leave a node.
    pub(crate) fn send_answers(&mut self, id: NodeId, answers: Vec<Answer>) {
        self.queues.overhear(&answers, self.now);
        for answer in answers {
            if let Some(asker) = self.tasks.asker(answer.unit) {
                self.send_to_driver(id, asker, answer);
                continue;
            }
            if !Queues::is_theirs(answer.unit) && self.loses_answer(id) {
                continue;
            }
            let after = self.network.client_way();
            self.plan(after, Happening::Answer(answer));
        }
    }

    /// A group has another membership, and nobody had heard of that before.
    fn changed(&mut self, group: GroupId, entry: &Entry) {
        let made = self.properties.membership(group).clone();
        self.note(|| format!("{group} is {made:?} at {}", entry.index), &[10]);
        if self.come_and_go() {
            self.coverage.count(Kind::Placed);
            return;
        }
        match self.prospects.settled(group, entry, &made) {
            Some(kind) => self.coverage.count(kind),
            None if !made.is_joint() => self.coverage.count(Kind::JointLeft),
            None => {}
        }
    }

    fn stands(&mut self, group: GroupId, status: &Status) -> Held {
        let slept = self.node_mut(status.id).sleeps(group, status.quiet);
        if status.role == Role::Leader && status.quiet && !slept {
            self.coverage.count(Kind::Sleeps);
            self.perhaps_ambush(status.id, 200_000);
        }
        self.properties.stands(group, status)
    }

    fn write(&mut self, id: NodeId) -> Result<Result<(), Failure>, Violation> {
        let node = &mut self.nodes[id.0 as usize - 1];
        let process = node.process.as_mut().expect("it lives");
        if node.cuts_large_write && process.next_write_may_tear() {
            node.disks.log.cut_power_at(node.disks.log.steps() + 1);
        }
        let written = match process.write() {
            Ok(written) => written,
            Err(failure) => return Ok(Err(failure)),
        };
        let counts = |write: &&LogWrite| {
            !node.silent.contains(&write.group) && !matches!(write.op, Some(LogOp::Dead))
        };
        for write in written.iter().filter(counts) {
            self.properties.synced(id, write);
        }
        node.warden.log.end(node.clock.mono(self.now));
        node.batches += u64::from(!written.is_empty());
        if node.bitrot.strike(&node.disks.log, node.batches, node.life, &mut self.faults) {
            self.coverage.count(Kind::BitFlips);
            self.note(|| format!("a bit flips in the log of {id}"), &[id.0 as u8, 4]);
            self.goes_down_later(id);
        }
        Ok(Ok(()))
    }

    fn apply(&mut self, id: NodeId) -> Result<Result<(), Failure>, Violation> {
        let persists = self.chance.below(PERSIST_ONE_TURN_IN) == 0;
        let now = self.node(id).clock.mono(self.now);
        #[cfg(feature = "controls")]
        eraft::controls::set_wall(self.node(id).clock.wall(self.now));
        let process = self.node_mut(id).process.as_mut().expect("it lives");
        if persists {
            process.persist();
        }
        match process.apply(now) {
            Ok(out) => self.carry_out(id, out).map(Ok),
            Err(failure) => Ok(Err(failure)),
        }
    }

    fn store(&mut self, id: NodeId) -> Result<Result<(), Failure>, Violation> {
        let node = &mut self.nodes[id.0 as usize - 1];
        let written = match node.process.as_mut().expect("it lives").store() {
            Ok(written) => written,
            Err(failure) => return Ok(Err(failure)),
        };
        for (group, index) in written {
            if self.movers.table().is_some() && self.wishes.below(DIGEST_ONE_IN) != 0 {
                continue;
            }
            if index == Index(0) {
                // Founders own buckets, others nothing at all.
                continue;
            }
            let digest = self.digest(id, group);
            if self.properties.state((id, group), index, digest)? {
                self.coverage.count(Kind::StatesCompared);
            }
        }
        Ok(Ok(()))
    }

    /// Every part that has something to do gets a turn soon.
    pub(crate) fn plan_turns(&mut self, id: NodeId) {
        for part in Part::ALL {
            let node = &mut self.nodes[id.0 as usize - 1];
            if !node.plan(part) {
                continue;
            }
            let (life, now) = (node.life, self.now);
            if part == Part::Log {
                node.warden.log.begin(node.clock.mono(now));
            }
            let is_busy = part == Part::State && now < node.state_busy_until;
            let slow = self.chance.below(if is_busy { 2 } else { SLOW_ONE_IN }) == 0;
            let (from, to) = match part {
                Part::Drivers if slow => (500, 5_000),
                Part::Drivers => (1, 100),
                Part::Log if now < node.log_slow_until => (50_000, 600_000),
                Part::Log if slow => (5_000, 60_000),
                Part::Log => (50, 2_000),
                Part::Apply if slow => (1_000, 20_000),
                Part::Apply => (5, 300),
                Part::State if now < node.state_slow_until => (50_000, 900_000),
                Part::State if slow => (2_000, 20_000),
                Part::State => (20, 500),
            };
            let after = self.chance.between(from, to);
            self.plan(after, Happening::Turn(id, life, part));
        }
    }
}
