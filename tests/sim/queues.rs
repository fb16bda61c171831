//! In some seeds each group has a queue of jobs, with a producer and workers who wait as connections do: a pop, an
//! `Await` if that finds nothing, and the pop again when they are told.
//!
//! What must hold:
//! - no job is taken twice, and none is lost unless a pop got no answer;
//! - what the producer sends right behind a push does not find the job of which a worker was told;
//! - no job is left beside workers who wait. Waits and reads are not sent again while their replica lives, so one
//!   that it forgets is found out.

use super::clock::Clock;
use super::cluster::{Chance, hash_tag};
use super::coverage::Kind;
use super::plots::Plot;
use super::properties::{Held, Violation};
use super::swarm::GROUPS;
use super::world::{Happening, Parcel, World};
use bytes::Bytes;
use eraft::ids::{Generation, GroupId, NodeId};
use eraft::kv::{Command, Redirect, Reply, ReplyError, Words};
use eraft::net::message::{Answer, Ask, Await, Outcome, Refusal, Unit, UnitId, Work};
use std::collections::BTreeSet;

/// Nobody else's unit has such a number.
const FIRST_UNIT: u64 = 1 << 50;
/// One seed in so many has them, with this remainder.
const SEEDS: (u64, u64) = (10, 3);
const WORKERS: usize = 3;
/// How long the answer to a write is waited for, microseconds.
const PATIENCE: u64 = 400_000;
/// Within this a job is surely left to who was told of it: half of what a node grants, whatever its clock.
const RESERVED: u64 = 10_000;

/// What a client sends next, or has under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Of a worker.
    Pop,
    Wait,
    /// Of a producer. One of the other two follows it.
    Push,
    Peek,
    Steal,
}

/// The life of a node, and that of its replica of a group.
type Life = Option<(u64, Generation)>;

#[derive(Debug)]
struct Client {
    /// Whose bucket has the queue, where that seems to be, and who seems to lead there.
    home: GroupId,
    at: GroupId,
    target: NodeId,
    step: Step,
    sent: Option<(UnitId, Life, u64)>,
    /// The job that it has pushed last, and until when that is a worker's.
    job: Bytes,
    reserved_until: u64,
}

/// See the module's first lines.
#[derive(Debug)]
pub(crate) struct Queues {
    clients: Vec<Client>,
    chance: Chance,
    last_unit: u64,
    pushed: BTreeSet<Bytes>,
    taken: BTreeSet<Bytes>,
    /// Pops whose outcome is not known, or not yet.
    open_pops: usize,
}

impl Client {
    fn work(&self, now: u64) -> Work {
        let key = Bytes::from(format!("{}jobs", hash_tag(self.home)));
        let words = match self.step {
            Step::Pop | Step::Wait => vec!["BLPOP".into(), key, "0".into()],
            Step::Push => vec!["RPUSH".into(), key, self.job.clone()],
            Step::Peek => vec!["LINDEX".into(), key, "0".into()],
            Step::Steal => vec!["LPOP".into(), key],
        };
        let command = Command::Words(Words::new(words).expect("a command"));
        match self.step {
            Step::Wait => {
                Work::Await(Await { command, since: Clock::true_wall(now), millis: u64::MAX })
            }
            _ => Work::Keys(vec![Ask { command, session: None }]),
        }
    }

    fn has_sent(&self, unit: UnitId) -> bool {
        self.sent.is_some_and(|sent| sent.0 == unit)
    }

    fn pops(&self) -> bool {
        matches!(self.step, Step::Pop | Step::Steal)
    }

    /// It asks elsewhere, from the beginning.
    fn turn_to(&mut self, at: GroupId, target: NodeId) {
        let is_worker = matches!(self.step, Step::Pop | Step::Wait);
        (self.at, self.target) = (at, target);
        self.step = if is_worker { Step::Pop } else { Step::Push };
    }
}

impl Queues {
    pub(crate) fn new(seed: u64) -> Self {
        let mut clients = Vec::new();
        let has_any = seed % SEEDS.0 == SEEDS.1 || Plot::of(seed) == Some(Plot::JobsMove);
        for home in GROUPS.into_iter().filter(|_| has_any) {
            for step in [Step::Push].into_iter().chain([Step::Pop; WORKERS]) {
                let (target, job) = (NodeId(1), Bytes::new());
                clients.push(Client {
                    home,
                    at: home,
                    target,
                    step,
                    sent: None,
                    job,
                    reserved_until: 0,
                });
            }
        }
        let (chance, (pushed, taken)) = (Chance::new(seed, 0x6a6f_6273), Default::default());
        Self { clients, chance, last_unit: FIRST_UNIT, pushed, taken, open_pops: 0 }
    }

    pub(crate) fn is_theirs(unit: UnitId) -> bool {
        unit.0 >= FIRST_UNIT
    }

    /// Whether all workers wait, and the producers have gone: they do when the faults are over and their queues empty.
    pub(crate) fn are_done(&self) -> bool {
        self.clients.iter().all(|client| client.step == Step::Wait)
    }

    /// The workers go too.
    pub(crate) fn end(&mut self) -> Held {
        self.clients.clear();
        let lost = Vec::from_iter(self.pushed.difference(&self.taken));
        if lost.len() > self.open_pops {
            let story = format!("{lost:?} are lost, and {} pops had no answer", self.open_pops);
            return Err(Violation::new("each job once", story));
        }
        Ok(())
    }

    /// These answers leave a node together: perhaps to a push into an empty queue, and to a worker.
    pub(crate) fn overhear(&mut self, answers: &[Answer], now: u64) {
        let hears_one = |client: &Client, step| {
            let is_one = |answer: &Answer| answer.outcome == Outcome::Done(vec![Reply::Integer(1)]);
            client.step == step && answers.iter().any(|it| client.has_sent(it.unit) && is_one(it))
        };
        let told = self.clients.iter().filter(|client| hears_one(client, Step::Wait));
        let told = Vec::from_iter(told.map(|client| (client.home, client.at)));
        for client in &mut self.clients {
            if told.contains(&(client.home, client.at)) && hears_one(client, Step::Push) {
                client.reserved_until = now + RESERVED;
            }
        }
    }

    fn take(&mut self, job: &Bytes) -> Held {
        if self.taken.insert(job.clone()) {
            return Ok(());
        }
        Err(Violation::new("each job once", format!("{job:?} is taken twice")))
    }
}

impl World {
    /// Who has nothing under way, or waits in vain, sends.
    pub(crate) fn work_queues(&mut self) {
        if self.now < self.lull_until {
            return;
        }
        for at in 0..self.queues.clients.len() {
            let life = self.life_asked_by(at);
            let client = &mut self.queues.clients[at];
            if let Some((_, before, since)) = client.sent {
                let is_read = matches!(client.step, Step::Wait | Step::Peek);
                if life.is_some() && life == before && (is_read || self.now < since + PATIENCE) {
                    continue;
                }
                client.turn_to(client.at, self.queues.chance.pick(&self.swarm.shape.nodes));
            }
            self.send_step(at, None);
        }
    }

    fn life_asked_by(&self, at: usize) -> Life {
        let client = &self.queues.clients[at];
        let node = self.node(client.target);
        Some((node.life, node.process.as_ref()?.driver(client.at)?.generation()))
    }

    /// `sequel`: it was told, and is expected under this name. Then it may be slower than the producer, or too slow.
    fn send_step(&mut self, at: usize, sequel: Option<UnitId>) {
        let life = self.life_asked_by(at);
        let Queues { clients, chance, last_unit, open_pops, .. } = &mut self.queues;
        let client = &mut clients[at];
        *last_unit += 1;
        *open_pops += usize::from(client.pops());
        let mut id = sequel.unwrap_or(UnitId(*last_unit));
        match client.step {
            Step::Wait => id = id.prelude(),
            Step::Push => (client.job, client.reserved_until) = (last_unit.to_string().into(), 0),
            Step::Steal => id = id.yielding(),
            Step::Pop | Step::Peek => {}
        }
        client.sent = Some((id, life, self.now));
        let longest = if sequel.is_some() { chance.pick(&[600, 4_000, 60_000]) } else { 600 };
        let unit = Unit { id, group: client.at, work: client.work(self.now) };
        let (target, after) = (client.target, chance.between(20, longest));
        self.plan(after, Happening::Deliver(target, Parcel::Unit(unit)));
    }

    /// One of them is answered.
    pub(crate) fn queue_answered(&mut self, answer: &Answer) -> Held {
        let Queues { clients, chance, open_pops, .. } = &mut self.queues;
        let Some(at) = clients.iter().position(|it| it.has_sent(answer.unit)) else {
            return Ok(());
        };
        let (client, any) = (&mut clients[at], chance.pick(&self.swarm.shape.nodes));
        client.sent = None;
        *open_pops -= usize::from(client.pops() && answer.outcome != Outcome::Unknown);
        match &answer.outcome {
            // Who was removed from the group may name another who was, for ever.
            Outcome::NotDone(Refusal::NotLeader(Some(leader))) => {
                client.turn_to(client.at, chance.pick(&[*leader, *leader, any]));
            }
            Outcome::NotDone(_) | Outcome::Unknown => client.turn_to(client.at, any),
            Outcome::Done(replies) => match &replies[0] {
                Reply::Redirect(Redirect::Moved { to, .. }) => client.turn_to(*to, any),
                Reply::Redirect(_) => client.turn_to(chance.pick(&GROUPS), any),
                // Nothing of it was done: a router sends it again.
                Reply::Error(error) if *error == ReplyError::crowded_out() => {
                    client.turn_to(client.at, client.target);
                }
                reply => return self.go_on_with(at, answer.unit, reply),
            },
        }
        Ok(())
    }

    fn go_on_with(&mut self, at: usize, unit: UnitId, reply: &Reply) -> Held {
        let queues = &mut self.queues;
        let client = &mut queues.clients[at];
        if client.step != Step::Push && self.now < client.reserved_until {
            self.coverage.count(Kind::BehindWorkers);
            if *reply == Reply::Bulk(client.job.clone()) {
                let story =
                    format!("{:?} finds {reply:?}, of which a worker was told", client.step);
                return Err(Violation::new("who waits is served first", story));
            }
        }
        match (client.step, reply) {
            (Step::Wait, _) => client.step = Step::Pop,
            (Step::Pop, Reply::NilArray) => client.step = Step::Wait,
            (Step::Pop, Reply::Array(found)) => {
                let [_, Reply::Bulk(job)] = &found[..] else { panic!("no job: {found:?}") };
                queues.take(job)?;
            }
            (Step::Push, Reply::Integer(_)) => {
                queues.pushed.insert(client.job.clone());
                let steals = !self.is_calm && queues.chance.below(2) == 0;
                client.step = if steals { Step::Steal } else { Step::Peek };
            }
            (Step::Peek, Reply::Nil | Reply::Bulk(_)) if self.is_calm => {
                if *reply == Reply::Nil {
                    queues.clients.remove(at);
                }
                return Ok(());
            }
            // The next job comes with the next tick.
            (Step::Steal, Reply::Bulk(job)) => {
                client.step = Step::Push;
                return queues.take(job);
            }
            (Step::Peek | Step::Steal, Reply::Nil | Reply::Bulk(_)) => {
                client.step = Step::Push;
                return Ok(());
            }
            (step, _) => {
                return Err(Violation::new("answers", format!("{step:?} is answered {reply:?}")));
            }
        }
        self.send_step(at, unit.sequel());
        Ok(())
    }
}
