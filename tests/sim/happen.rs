//! What each thing on the agenda does to the world.

use super::coverage::Kind;
use super::properties::Held;
use super::queues::Queues;
use super::scanners::Scanners;
use super::swarm::GROUPS;
use super::world::{Happening, Parcel, World};
use eraft::actors::group::event::{Event, ReplyTo};
use eraft::codec;
use eraft::ids::{GroupId, NodeId};
use eraft::net::message::{Answer, Outcome, Refusal, Unit};
use eraft::raft::MessageBody;
use eraft::shard::ConfigCommand;

/// One tick of the Raft clock, microseconds.
const TICK: u64 = 50_000;

impl World {
    /// One thing from the agenda.
    pub(crate) fn happen(&mut self, happening: Happening) -> Held {
        match happening {
            Happening::Tick(id, life) => self.tick(id, life),
            Happening::Turn(id, life, part) => return self.turn_of(id, life, part),
            Happening::ThriftAlarm(id, life, group) => self.thrift_alarm(id, life, group),
            Happening::Deliver(to, Parcel::Word(from, word, [theirs, own])) => {
                if own == self.disk(to) {
                    self.hear_word(to, from, word, theirs)?;
                    self.plan_turns(to);
                }
            }
            Happening::Deliver(to, Parcel::Unit(unit)) if self.passes_read_on(to, &unit) => {}
            Happening::Deliver(to, parcel) => self.deliver(to, parcel),
            Happening::Answer(answer) => return self.answer(answer),
            Happening::Wake(at) if self.clients.wake_is_due(at, self.now) => self.wake(at),
            Happening::Wake(_) => {}
            Happening::Start(id) => return self.start(id),
            Happening::Fault if !self.is_calm => {
                self.strike();
                self.plan_fault();
            }
            Happening::Fault => {}
            Happening::Operate => {
                if self.is_calm {
                    self.leave_joint();
                } else {
                    self.reconfigure();
                }
                self.plan_operator();
            }
            Happening::Helpers => self.change_helpers(),
            Happening::Hear(id, number) => self.hear_of_helpers(id, number),
            Happening::Folder if !self.is_calm => {
                self.old_folder();
                self.plan_folder();
            }
            Happening::Folder => {}
            Happening::BeginAnew(id, life, past) => return self.begin_anew(id, life, past),
            Happening::Ambush(id) if !self.is_calm => self.ambush(id),
            Happening::Ambush(_) => {}
            Happening::Clog((from, to), length) if !self.is_calm => {
                self.network.clog(from, to, self.now + length);
            }
            Happening::Clog(..) => {}
            Happening::Plot(act) => self.act(act),
            Happening::Wish if !self.is_calm => {
                if self.now >= self.lull_until {
                    self.wish();
                }
                self.plan_wish();
            }
            Happening::Wish => {}
            Happening::Place if !self.is_calm => {
                self.place();
                self.plan_placement();
            }
            Happening::Place => {}
            Happening::Enlist(id, disk) => self.enlisted(id, disk),
            Happening::Prefer(group, node) => {
                self.change_table(&ConfigCommand::PreferLeader { group, node });
            }
            Happening::News(id, table) => self.news(id, table),
            Happening::Report(claims) => self.reported(claims),
        }
        Ok(())
    }

    /// Whether a node is in this life; what it should do while it is paused is put off.
    pub(crate) fn lives(&mut self, id: NodeId, life: u64, happening: Happening) -> bool {
        let node = self.node(id);
        if node.process.is_none() || node.life != life {
            return false;
        }
        let paused_until = node.paused_until;
        if self.now < paused_until {
            self.agenda.note(paused_until, happening);
            return false;
        }
        true
    }

    fn tick(&mut self, id: NodeId, life: u64) {
        if !self.lives(id, life, Happening::Tick(id, life)) {
            return;
        }
        let one_in = if self.is_calm { 2 } else { self.swarm.persist_one_in };
        let (persists, now) = (self.chance.below(one_in) == 0, self.now);
        let node = self.node_mut(id);
        node.tick(now);
        if persists && let Some(process) = &mut node.process {
            process.persist();
        }
        let after = node.clock.truly(TICK);
        self.watch(id);
        self.look_after_moves(id);
        self.poll(id);
        self.scan();
        self.work_queues();
        self.plot_ticks(id);
        self.plan(after, Happening::Tick(id, life));
        self.plan_turns(id);
    }

    pub(crate) fn set_thrift_alarm(&mut self, id: NodeId, group: GroupId) {
        let now = self.now;
        let node = self.node_mut(id);
        let at = node.process.as_ref().and_then(|process| process.driver(group)?.held_until());
        if let Some(at) = at
            && node.thrift_alarms.insert(group)
        {
            let after = node.clock.truly(at.since(node.clock.mono(now)) * 1_000);
            let happening = Happening::ThriftAlarm(id, node.life, group);
            self.plan(after, happening);
        }
    }

    fn thrift_alarm(&mut self, id: NodeId, life: u64, group: GroupId) {
        if !self.lives(id, life, Happening::ThriftAlarm(id, life, group)) {
            return;
        }
        let node = self.node_mut(id);
        node.thrift_alarms.remove(&group);
        node.process.as_mut().expect("it lives").push(group, Event::Alarm);
        self.coverage.count(Kind::ThriftAlarms);
        self.plan_turns(id);
    }

    fn deliver(&mut self, to: NodeId, parcel: Parcel) {
        let now = self.now;
        match &parcel {
            Parcel::Raft(group, message, ..) => {
                let bytes = codec::encode(message);
                self.trace.note(now, || format!("{group} {message}"), &bytes);
            }
            Parcel::Snapshot(from, frame, _) => {
                let bytes = codec::encode(frame);
                self.trace.note(now, || format!("{from} to {to}: {}", short(frame)), &bytes);
            }
            Parcel::Unit(unit) => {
                let bytes = codec::encode(unit);
                self.trace.note(now, || format!("a client to {to}: {unit:?}"), &bytes);
            }
            Parcel::Witnessed(from, witness, unit, _) => {
                let bytes = codec::encode(&(witness, unit));
                self.trace.note(now, || format!("{from} to {to}: {witness:?} {unit:?}"), &bytes);
            }
            Parcel::Word(..) | Parcel::Pulse(..) => {}
        }
        let disk = self.disk(to);
        let counts = match &parcel {
            Parcel::Raft(_, message, _, [theirs, _]) => self.counts(to, message.from, *theirs),
            Parcel::Snapshot(from, frame, [theirs, _]) if frame.is_for_receiver() => {
                self.counts(to, *from, *theirs)
            }
            Parcel::Witnessed(from, .., [theirs, _]) => self.counts(to, *from, *theirs),
            _ => true,
        };
        if !counts {
            self.coverage.count(Kind::Strangers);
            return;
        }
        let node = &mut self.nodes[to.0 as usize - 1];
        let Some(process) = &mut node.process else {
            if let Parcel::Unit(unit) = parcel {
                self.not_delivered(to, unit.id);
            }
            return;
        };
        match parcel {
            Parcel::Raft(.., [_, known])
            | Parcel::Snapshot(.., [_, known])
            | Parcel::Witnessed(.., [_, known])
                if known != disk => {}
            Parcel::Raft(group, message, ..) if message.is_for_secretary() => {
                process.secretaries.push(group, message);
            }
            Parcel::Raft(group, message, from, _) => {
                if matches!(message.body, MessageBody::Relayed { .. }) && message.entry_bytes() > 0
                {
                    self.coverage.count(Kind::Relayed);
                }
                if matches!(message.body, MessageBody::TimeoutNow) {
                    self.coverage.count(Kind::Transfers);
                }
                if message.counts_for_sender()
                    && let Some(driver) = process.driver(group)
                    && !driver.membership().means(message.from, Some(from))
                {
                    self.coverage.count(Kind::Strangers);
                }
                process.push(group, Event::Peer(from, vec![message]));
            }
            Parcel::Snapshot(from, frame, _) => process.push_frame(from, frame),
            Parcel::Pulse(from, pulse) => {
                let mono = node.clock.mono(now);
                // No disk that a pulse tells of is just low.
                node.warden.watch.heard_scant(from, pulse.disk_low);
                if node.warden.watch.heard(from, &pulse, mono) {
                    node.clocks.heard(from, pulse.clock, mono);
                }
            }
            Parcel::Unit(unit) | Parcel::Witnessed(_, _, unit, _)
                if process.driver(unit.group).is_none() =>
            {
                let outcome = Outcome::NotDone(Refusal::NoReplica);
                self.plan(100, Happening::Answer(Answer { unit: unit.id, outcome }));
            }
            Parcel::Unit(unit) => {
                process.push(unit.group, Event::Units(ReplyTo::Worker(0), vec![unit]));
            }
            Parcel::Witnessed(from, witness, unit, _) => {
                process.push(unit.group, Event::Witnessed(from, witness, vec![unit]));
            }
            Parcel::Word(..) => {}
        }
        self.plan_turns(to);
    }

    /// The node is down, or its replica is silent.
    pub(crate) fn not_delivered(&mut self, to: NodeId, unit: eraft::net::message::UnitId) {
        if let Some(asker) = self.tasks.asker(unit) {
            let outcome = Outcome::NotDone(Refusal::NoReplica);
            return self.send_to_driver(to, asker, Answer { unit, outcome });
        }
        if let Some(at) = self.clients.was_not_sent(unit, &mut self.coverage) {
            let after = self.chance.between(20_000, 250_000);
            self.plan_wake(at, after);
        }
    }

    fn wake(&mut self, at: usize) {
        if let wait @ 1.. = self.lull_until.saturating_sub(self.now) {
            let after = wait + self.chance.below(100_000);
            return self.plan_wake(at, after);
        }
        let (sent, again) = self.clients.wake(at, self.now, &mut self.coverage);
        if let Some((node, unit)) = sent {
            self.send_unit(node, unit);
        }
        if let Some(again) = again {
            self.plan_wake(at, again - self.now);
        }
    }

    fn send_unit(&mut self, node: NodeId, unit: Unit) {
        let after = self.network.client_way();
        self.plan(after, Happening::Deliver(node, Parcel::Unit(unit)));
    }

    fn answer(&mut self, answer: Answer) -> Held {
        let bytes = codec::encode(&answer);
        self.trace.note(self.now, || format!("{answer:?}"), &bytes);
        if self.tasks.asker(answer.unit).is_some() {
            self.hear_for_moves(answer);
            return Ok(());
        }
        if Queues::is_theirs(answer.unit) {
            return self.queue_answered(&answer);
        }
        if Scanners::is_theirs(answer.unit) {
            return self.scanned(&answer);
        }
        let (now, properties) = (self.now, &mut self.properties);
        let told = self.clients.answer(answer, now, properties, &mut self.coverage)?;
        if let Some((at, wait)) = told {
            self.plan_wake(at, 1 + wait);
        }
        for (mut node, mut unit) in self.clients.take_strays() {
            self.coverage.count(Kind::Strays);
            if self.movers.table().is_some() && self.wishes.below(2) == 0 {
                // As a router sends it that has heard where the buckets are now.
                let [one, other] = GROUPS;
                unit.group = if unit.group == one { other } else { one };
                node = self.some_leader(unit.group).map_or(node, |(leader, _)| leader);
            }
            let after = self.chance.between(1_000, 800_000);
            self.plan(after, Happening::Deliver(node, Parcel::Unit(unit)));
        }
        Ok(())
    }
}

/// A frame of a snapshot, without its rows.
fn short(frame: &eraft::net::message::SnapshotFrame) -> String {
    use eraft::net::message::SnapshotFrame::Chunk;
    match frame {
        Chunk { group, term, view, meta, sequence, rows, last } => {
            let (index, rows) = (meta.index, rows.len());
            format!(
                "chunk {sequence} of view {view} of {group} at {index} in {term}, {rows} rows, last {last}"
            )
        }
        other => format!("{other:?}"),
    }
}
