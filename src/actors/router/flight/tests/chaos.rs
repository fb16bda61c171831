//! Routers before real state machines, from a seed: leads change, links break, answers are late or lost, buckets
//! move, and large replies fill the sessions.

mod clients;

use super::*;
use crate::chance::Chance;
use crate::kv::{SessionLimits, Shifting};
use clients::{Client, Seen};
use std::sync::atomic::Ordering;

const GROUPS: [GroupId; 2] = [GroupId(1), GroupId(2)];
/// The first three have a router. The third has no replica, and has to guess who leads.
const NODES: [NodeId; 5] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)];
const LEADERS: [NodeId; 4] = [NodeId(1), NodeId(2), NodeId(4), NodeId(5)];
/// Two large replies fill them.
const SESSIONS: SessionLimits = SessionLimits { sessions: 1_000, replies: 20, bytes: 80_000 };
/// Enough for a receipt.
const LARGE_BYTES: usize = 40_000;
/// Routers learn the time of the groups first, and so do not go by this machine's.
const CALM_MILLIS: u64 = 1_000;

/// How a run goes: milliseconds at most, or cases in a thousand.
#[derive(Debug, Default)]
struct Weather {
    /// For so long clients begin pipelines, and faults happen.
    millis: u64,
    /// For a message, a commit, or the news of a leader.
    delay: u64,
    /// A router's thread is busy.
    stall: u64,
    /// In a millisecond.
    elections: u64,
    cuts: u64,
    move_steps: u64,
    /// Of answers, while their link stays.
    losses: u64,
    /// Of units, at their leader.
    refusals: u64,
    /// Of pipelines.
    large: u64,
}

/// The way back of an answer: a router, and the node that it has asked in a life of their link.
#[derive(Clone, Copy)]
struct Link {
    router: usize,
    node: NodeId,
    life: u64,
}

enum Event {
    Arrives(Link, Unit),
    /// It was proposed in this term.
    Commits(Link, Unit, u64),
    Answers(Link, Answer),
    Tells(usize, GroupId),
}

struct World {
    chance: Chance,
    weather: Weather,
    now: u64,
    groups: Shifting,
    leads: BTreeMap<GroupId, (NodeId, u64)>,
    routers: Vec<Worker>,
    clients: Vec<Client>,
    events: BTreeMap<u64, Vec<Event>>,
}

/// A router, and what its thread does for it.
struct Worker {
    router: Router,
    lives: BTreeMap<NodeId, u64>,
    answers: Vec<Answer>,
    next_turn: u64,
    next_sweep: u64,
}

impl World {
    fn new(chance: Chance, weather: Weather) -> Self {
        let mut table = Table::found(&local_plan(5, 2)).unwrap();
        table.limits.session_replies_max = SESSIONS.replies;
        table.groups.values_mut().for_each(|info| info.replicas = LEADERS.into());
        let routing = Arc::new(Routing::new(Arc::new(table)));
        let workers = NODES[..3].iter().map(|node| {
            let router = Router::new(Arc::new(Shared::new(*node)), 0, node.0.into());
            router.shared().set_routing(routing.clone());
            router.0.borrow_mut().refresh();
            let lives = NODES.map(|node| (node, 0)).into();
            Worker { router, lives, answers: Vec::new(), next_turn: 0, next_sweep: 0 }
        });
        let mut groups = Shifting::new(SESSIONS);
        clients::prepare(&mut groups);
        let mut world = Self {
            chance,
            weather,
            now: 0,
            groups,
            leads: GROUPS.map(|group| (group, (NodeId(5), 0))).into(),
            routers: workers.collect(),
            clients: (0..12).map(Client::new).collect(),
            events: BTreeMap::new(),
        };
        GROUPS.into_iter().for_each(|group| world.elect(group));
        world
    }

    fn later(&mut self, event: Event) {
        let bound = 1 + self.chance.below(self.weather.delay);
        self.events.entry(self.now + 1 + self.chance.below(bound)).or_default().push(event);
    }

    fn elect(&mut self, group: GroupId) {
        self.leads.insert(group, (self.chance.pick(&LEADERS), self.leads[&group].1 + 1));
        (0..2).for_each(|router| self.later(Event::Tells(router, group)));
    }

    fn faults(&mut self) {
        if self.chance.permille(self.weather.elections) {
            let group = self.chance.pick(&GROUPS);
            self.elect(group);
        }
        if self.chance.permille(self.weather.cuts) {
            let (router, peer) = (self.chance.pick(&[0, 1, 2]), self.chance.pick(&LEADERS));
            if peer != NODES[router] {
                let worker = &mut self.routers[router];
                worker.lives.entry(peer).and_modify(|life| *life += 1);
                worker.router.0.borrow_mut().disconnected(peer, MonoMillis(self.now));
            }
        }
    }

    fn answer(&mut self, link: Link, unit: &Unit, outcome: Outcome) {
        if link.node == NODES[link.router] || !self.chance.permille(self.weather.losses) {
            self.later(Event::Answers(link, Answer { unit: unit.id, outcome }));
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Arrives(link, unit) => {
                let (leader, term) = self.leads[&unit.group];
                let refusal = if leader != link.node {
                    Refusal::NotLeader(Some(leader))
                } else if self.chance.permille(self.weather.refusals) {
                    self.chance.pick(&[Refusal::Busy, Refusal::DiskLow])
                } else {
                    return self.later(Event::Commits(link, unit, term));
                };
                self.answer(link, &unit, Outcome::NotDone(refusal));
            }
            Event::Commits(link, unit, term) => {
                let Work::Keys(asks) = &unit.work else { panic!("{unit:?}") };
                let (leader, newest) = self.leads[&unit.group];
                let outcome = if term == newest || self.chance.permille(500) {
                    let asks = asks.iter().map(|ask| (&ask.command, ask.session));
                    Outcome::Done(self.groups.apply(unit.group, asks))
                } else {
                    Outcome::NotDone(Refusal::NotLeader(Some(leader)))
                };
                let is_known = term == newest || !self.chance.permille(self.weather.losses);
                self.answer(link, &unit, if is_known { outcome } else { Outcome::Unknown });
            }
            Event::Answers(link, answer) => {
                let worker = &mut self.routers[link.router];
                if worker.lives[&link.node] == link.life {
                    worker.answers.push(answer);
                }
            }
            Event::Tells(router, group) => {
                let (leader, term) = self.leads[&group];
                let role = if leader == NODES[router] { Role::Leader } else { Role::Follower };
                let lead = Lead { group, role, leader: Some(leader), term: Term(term) };
                let mut inner = self.routers[router].router.0.borrow_mut();
                inner.boards.entry(group).or_default().publish(lead);
            }
        }
    }

    /// One turn of a router's event loop.
    fn turn(&mut self, router: usize) {
        let (worker, now) = (&mut self.routers[router], MonoMillis(self.now));
        let handle = worker.router.clone();
        let inner = &mut *handle.0.borrow_mut();
        worker.next_turn = self.now + self.chance.below(self.weather.stall + 1);
        worker.answers.drain(..).for_each(|answer| inner.answered(answer, now));
        for client in self.clients.iter_mut().skip(router).step_by(3) {
            if client.is_ready(now) && self.now < self.weather.millis {
                let is_large = self.chance.permille(self.weather.large);
                client.send(inner, &mut self.chance, is_large, now);
            }
        }
        if self.now >= worker.next_sweep {
            worker.next_sweep = self.now + 20;
            inner.look_through(now);
        }
        for (destination, mut units) in std::mem::take(&mut inner.outgoing) {
            inner.drop_settled(&mut units);
            inner.open(&units);
            let node = match destination {
                Destination::Here(_) => NODES[router],
                Destination::Peer(node) | Destination::Through(node) => node,
            };
            let link = Link { router, node, life: self.routers[router].lives[&node] };
            units.into_iter().for_each(|unit| self.later(Event::Arrives(link, unit)));
        }
    }

    /// Until all is quiet.
    fn run(mut self) -> Seen {
        while self.now < self.weather.millis
            || self.groups.is_moving()
            || !self.events.is_empty()
            || self.clients.iter().any(Client::waits)
            || self.routers.iter().any(|it| !it.router.0.borrow().flights.is_empty())
        {
            self.now += 1;
            assert!(self.now < self.weather.millis + 200_000, "it does not come to rest");
            self.groups.age(self.now);
            let is_rough = (CALM_MILLIS..self.weather.millis).contains(&self.now);
            if is_rough {
                self.faults();
            }
            if (is_rough || self.groups.is_moving())
                && self.chance.permille(self.weather.move_steps)
            {
                self.groups.step(clients::any_bucket(&mut self.chance));
            }
            for event in self.events.remove(&self.now).unwrap_or_default() {
                self.happen(event);
            }
            for router in 0..self.routers.len() {
                if self.now >= self.routers[router].next_turn {
                    self.turn(router);
                }
            }
        }
        for Worker { router, .. } in &self.routers {
            assert_eq!(router.shared().requests.bytes.load(Ordering::Relaxed), 0);
        }
        clients::check(&mut self.groups, &self.clients)
    }
}

/// What clients have seen in some runs.
fn runs(weather: impl Fn(&mut Chance) -> Weather) -> impl Iterator<Item = Seen> {
    let number =
        |name, usual| std::env::var(name).map_or(usual, |it| it.parse().expect("a number"));
    let first = number("SIM_FIRST_SEED", 0);
    (first..first + number("SIM_SEEDS", 100)).map(move |seed| {
        let mut chance = Chance::seeded(seed);
        let weather = weather(&mut chance);
        println!("seed {seed}: {weather:?}");
        World::new(chance, weather).run()
    })
}

#[test]
fn whatever_happens_a_write_is_done_once_in_its_place_and_as_its_client_was_told() {
    let weather = |chance: &mut Chance| Weather {
        millis: 5_000,
        delay: chance.pick(&[3, 30, 300, 3_000]),
        stall: chance.pick(&[0, 10, 100]),
        elections: chance.pick(&[0, 1, 10]),
        cuts: chance.pick(&[0, 1, 10]),
        move_steps: chance.pick(&[0, 5, 50]),
        losses: chance.pick(&[0, 10, 200]),
        refusals: chance.pick(&[0, 0, 100]),
        large: chance.pick(&[0, 100, 600]),
    };
    let all = Vec::from_iter(runs(weather));
    // The last comes of moves alone.
    for code in ["UNKNOWN", "TRYAGAIN", "CROSSSLOT"] {
        assert!(all.iter().any(|seen| seen.errors.iter().any(|it| it.code == code)), "no {code}");
    }
}

#[test]
fn large_replies_elections_and_broken_links_alone_let_no_write_fail() {
    let weather = |chance: &mut Chance| Weather {
        millis: 12_000,
        delay: chance.pick(&[2, 10, 30]),
        stall: chance.pick(&[0, 10]),
        elections: chance.pick(&[0, 1]),
        cuts: chance.pick(&[0, 3]),
        large: chance.pick(&[100, 600, 900]),
        ..Weather::default()
    };
    for Seen { errors, longest_millis } in runs(weather) {
        assert_eq!(errors, []);
        assert!(longest_millis > 0, "no pipeline was answered");
        assert!(longest_millis < 5_000, "one has waited for {longest_millis} ms");
    }
}
