//! The drivers of moves over real machines: three groups whose leaders are replaced at any step, a network
//! that loses, doubles and reorders, a table that changes its mind, and writers that never stop.

mod runs;

use super::{Dice, Replica, b, del, get, set};
use crate::ids::{Bucket, Epoch, GroupId};
use crate::kv::migration::drive::{
    Action, AskId, Errand, Goal, Heard, Migrator, ProposalId, Settled, Wanted, Word,
};
use crate::kv::migration::{MoveId, MoveLook, MoveRecord, MoveReply, Ranges};
use crate::kv::{Command, EntryBuilder, Reply};
use crate::limits::BUCKETS;
use crate::shard::{TableStamp, bucket_of};
use crate::time::{MonoMillis, UnixMillis};
use std::collections::{BTreeMap, VecDeque};

/// Who has said something: a group under one of its leaders, which word for which question.
#[derive(Clone, Copy, Debug)]
struct Asker {
    group: GroupId,
    life: u64,
    ask: AskId,
    word: u32,
}

#[derive(Clone, Copy, Debug)]
enum Owner {
    Migrator(ProposalId),
    Asker(Asker),
    /// Of its own accord.
    Nobody,
}

struct Leader {
    migrator: Migrator,
    /// Its questions, whom they are for, and how many words were said.
    errands: BTreeMap<AskId, (GroupId, u32, Errand)>,
    /// What it has proposed and nobody has applied.
    log: VecDeque<(Owner, Vec<MoveRecord>)>,
    looks: VecDeque<(Asker, MoveLook)>,
}

struct Group {
    replica: Replica,
    leader: Option<Leader>,
    /// How many leaders there were.
    life: u64,
    /// Entries about moves.
    entries: usize,
}

#[derive(Clone, Debug)]
enum Message {
    Word {
        by: Asker,
        to: GroupId,
        word: Word,
    },
    /// `None`: it was not done, or nobody knows.
    Reply {
        to: Asker,
        reply: Option<Reply>,
    },
}

/// Everything, with a clock of its own.
struct World {
    seed: u64,
    dice: Dice,
    now: MonoMillis,
    groups: BTreeMap<GroupId, Group>,
    network: Vec<(MonoMillis, Message)>,
    /// The table: who should own each bucket, who is known to, and what stands still.
    desired: Vec<GroupId>,
    actual: Vec<(GroupId, Epoch)>,
    paused: Vec<GroupId>,
    version: u64,
    /// What clients know to be written.
    model: BTreeMap<String, Option<String>>,
    owners: BTreeMap<Bucket, (Epoch, GroupId)>,
    handed_off: BTreeMap<String, MonoMillis>,
    pauses: Vec<u64>,
    /// When the entries of a group that are on their way are applied.
    due: BTreeMap<GroupId, MonoMillis>,
    accepted: usize,
    discarded: usize,
}

const TAGS: u64 = 8;

fn tag_bucket(tag: u64) -> Bucket {
    bucket_of(tag.to_string().as_bytes())
}

impl World {
    fn new(seed: u64, groups: u32) -> Self {
        let groups = (1..=groups).map(GroupId).map(|group| {
            let buckets = if group == GroupId(1) { 0..BUCKETS } else { 0..0 };
            let replica = Replica::of_group(group, buckets);
            (group, Group { replica, leader: None, life: 0, entries: 0 })
        });
        let everything = usize::from(BUCKETS);
        let mut world = Self {
            seed,
            dice: Dice::new(seed),
            now: MonoMillis(1_000),
            groups: groups.collect(),
            network: Vec::new(),
            desired: vec![GroupId(1); everything],
            actual: vec![(GroupId(1), Epoch(1)); everything],
            paused: Vec::new(),
            version: 1,
            model: BTreeMap::new(),
            owners: BTreeMap::new(),
            handed_off: BTreeMap::new(),
            pauses: Vec::new(),
            due: BTreeMap::new(),
            accepted: 0,
            discarded: 0,
        };
        for group in world.ids() {
            world.elect(group);
        }
        world
    }

    fn ids(&self) -> Vec<GroupId> {
        self.groups.keys().copied().collect()
    }

    fn any(&mut self) -> GroupId {
        let ids = self.ids();
        ids[self.dice.below(ids.len() as u64) as usize]
    }

    /// A new leader knows nothing but what is replicated.
    fn elect(&mut self, group: GroupId) {
        let (goal, now) = (self.goal(group), self.now);
        let at = self.groups.get_mut(&group).unwrap();
        at.life += 1;
        let mut migrator = Migrator::new(group, now);
        migrator.observe(now, at.replica.machine.moves());
        migrator.follow(now, goal);
        at.leader = Some(Leader {
            migrator,
            errands: BTreeMap::new(),
            log: VecDeque::new(),
            looks: VecDeque::new(),
        });
        self.act(group);
    }

    /// The leader is gone; some of what it proposed is in the log nevertheless.
    fn depose(&mut self, group: GroupId) {
        let Some(leader) = self.groups.get_mut(&group).unwrap().leader.take() else { return };
        let kept = self.dice.below(leader.log.len() as u64 + 1) as usize;
        for (_, records) in leader.log.into_iter().take(kept) {
            self.apply(group, &records);
        }
        if self.dice.chance(3) {
            let at = self.groups.get_mut(&group).unwrap();
            let empty = Replica::of_group(group, []);
            at.replica = std::mem::replace(&mut at.replica, empty).reopened();
        }
    }

    fn goal(&self, group: GroupId) -> Goal {
        let mut wanted: BTreeMap<GroupId, Vec<Bucket>> = BTreeMap::new();
        for bucket in (0..BUCKETS).map(Bucket) {
            let (source, _) = self.actual[usize::from(bucket.0)];
            if self.desired[usize::from(bucket.0)] == group && source != group {
                wanted.entry(source).or_default().push(bucket);
            }
        }
        let wanted = wanted.into_iter().map(|(source, buckets)| Wanted {
            ranges: Ranges::of(buckets).unwrap(),
            source,
            paused: self.paused.contains(&source),
        });
        Goal::new(TableStamp::of(self.version), wanted.collect())
    }

    fn follow_all(&mut self) {
        for group in self.ids() {
            let (goal, now) = (self.goal(group), self.now);
            let at = self.groups.get_mut(&group).unwrap();
            if let Some(leader) = &mut at.leader {
                leader.migrator.follow(now, goal);
                let desired = |bucket: Bucket| Some(self.desired[usize::from(bucket.0)]);
                let moves = at.replica.machine.moves();
                for number in moves.unwanted(TableStamp::of(self.version), desired) {
                    let id = MoveId { source: group, number };
                    leader.log.push_back((Owner::Nobody, vec![MoveRecord::Cancel { id }]));
                }
            }
            self.act(group);
        }
    }

    /// The groups say what they own: of each bucket the highest epoch is true.
    fn report(&mut self) {
        for (id, group) in &self.groups {
            for (range, epoch) in group.replica.machine.owned_runs() {
                for bucket in range.first.0..=range.last.0 {
                    let actual = &mut self.actual[usize::from(bucket)];
                    if epoch > actual.1 {
                        *actual = (*id, epoch);
                    }
                }
            }
        }
        self.version += 1;
    }

    fn send(&mut self, message: Message) {
        self.network.push((self.now, message));
    }

    /// Does what the driver of a group wants done.
    fn act(&mut self, group: GroupId) {
        let at = self.groups.get_mut(&group).unwrap();
        let life = at.life;
        let Some(leader) = &mut at.leader else { return };
        assert!(leader.migrator.held() <= crate::kv::migration::drive::HELD_BYTES_MAX);
        let mut messages = Vec::new();
        for action in leader.migrator.take_actions() {
            match action {
                Action::Ask { ask, source, question } => {
                    let (errand, word) = Errand::new(question, crate::shard::LEVEL_NEWEST);
                    leader.errands.insert(ask, (source, 1, errand));
                    let by = Asker { group, life, ask, word: 1 };
                    messages.push(Message::Word { by, to: source, word });
                }
                Action::Propose { proposal, records } => {
                    leader.log.push_back((Owner::Migrator(proposal), records));
                }
            }
        }
        messages.into_iter().for_each(|message| self.send(message));
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Word { by, to, word } => match &mut self.groups.get_mut(&to).unwrap().leader {
                Some(leader) => match word {
                    Word::Look(look) => leader.looks.push_back((by, look)),
                    Word::Step(record) => leader.log.push_back((Owner::Asker(by), vec![record])),
                },
                None => self.send(Message::Reply { to: by, reply: None }),
            },
            Message::Reply { to, reply } => self.hear(to, reply),
        }
    }

    fn hear(&mut self, by: Asker, reply: Option<Reply>) {
        let now = self.now;
        let at = self.groups.get_mut(&by.group).unwrap();
        let Some(leader) = at.leader.as_mut().filter(|_| at.life == by.life) else { return };
        let Some((source, said, errand)) = leader.errands.get_mut(&by.ask) else { return };
        if *said != by.word {
            return;
        }
        let heard = reply.map(|reply| errand.heard(&reply));
        if let Some(Heard::Say(word)) = heard {
            *said += 1;
            let (by, to) = (Asker { word: *said, ..by }, *source);
            return self.send(Message::Word { by, to, word });
        }
        leader.errands.remove(&by.ask);
        match heard {
            Some(Heard::Answer(answer)) => leader.migrator.answered(now, by.ask, answer),
            _ => leader.migrator.lost(now, by.ask),
        }
        self.act(by.group);
    }

    /// One entry with steps of moves.
    fn apply(&mut self, group: GroupId, records: &[MoveRecord]) -> Vec<MoveReply> {
        let (seed, now) = (self.seed, self.now);
        let at = self.groups.get_mut(&group).unwrap();
        let mut entry = EntryBuilder::new(UnixMillis(at.replica.time));
        records.iter().for_each(|record| entry.push_move(record));
        let replies = at.replica.apply(&entry.finish());
        at.entries += 1;
        let replies: Vec<_> = replies.iter().map(|reply| reply.decode().unwrap()).collect();
        for (record, reply) in records.iter().zip(&replies) {
            match (record, reply) {
                (MoveRecord::Handoff { id, .. }, MoveReply::HandedOff(..)) => {
                    self.handed_off.entry(id.to_string()).or_insert(now);
                }
                (MoveRecord::Accept { id, .. }, MoveReply::Done) => {
                    if let Some(at) = self.handed_off.remove(&id.to_string()) {
                        self.pauses.push(now.since(at));
                        self.accepted += 1;
                    }
                }
                (MoveRecord::Discard { .. }, MoveReply::Done) => self.discarded += 1,
                (_, MoveReply::Refused(crate::kv::migration::MoveRefusal::Malformed(why))) => {
                    panic!("seed {seed}: {record:?}: {why}");
                }
                _ => {}
            }
        }
        self.check();
        replies
    }

    /// The group's next entry is committed and applied.
    fn commit(&mut self, group: GroupId, lost: bool) {
        let Some(leader) = &mut self.groups.get_mut(&group).unwrap().leader else { return };
        let Some((owner, records)) = leader.log.pop_front() else { return };
        let replies = if lost { None } else { Some(self.apply(group, &records)) };
        let now = self.now;
        let at = self.groups.get_mut(&group).unwrap();
        let leader = at.leader.as_mut().unwrap();
        leader.migrator.observe(now, at.replica.machine.moves());
        match owner {
            Owner::Migrator(proposal) => {
                let settled = replies.map_or(Settled::NotNow, Settled::Applied);
                leader.migrator.settled(now, proposal, settled);
            }
            Owner::Asker(to) => {
                let reply = replies.map(|replies| Reply::encoded(&replies[0]));
                self.send(Message::Reply { to, reply });
            }
            Owner::Nobody => {}
        }
        self.act(group);
    }

    fn look(&mut self, group: GroupId) {
        let at = self.groups.get_mut(&group).unwrap();
        let Some(leader) = &mut at.leader else { return };
        let Some((to, look)) = leader.looks.pop_front() else { return };
        let sight = at.replica.machine.look(&at.replica.rows, &look);
        self.send(Message::Reply { to, reply: Some(Reply::encoded(&sight)) });
    }

    fn tick(&mut self, group: GroupId) {
        let now = self.now;
        if let Some(leader) = &mut self.groups.get_mut(&group).unwrap().leader {
            leader.migrator.tick(now);
        }
        self.act(group);
    }

    fn check(&mut self) {
        let buckets: Vec<_> =
            (0..TAGS).map(tag_bucket).chain([Bucket(0), Bucket(16_383)]).collect();
        for bucket in buckets {
            let ids = self.ids();
            let serving: Vec<_> = ids.into_iter().filter(|id| self.serves(*id, bucket)).collect();
            assert!(serving.len() <= 1, "seed {}: {serving:?} serve {bucket}", self.seed);
            let Some(owner) = serving.first() else { continue };
            if self.owners.get(&bucket).is_some_and(|last| last.1 == *owner) {
                continue;
            }
            let epoch = self.groups[owner].replica.machine.live_epochs()[usize::from(bucket.0)];
            let last = self.owners.insert(bucket, (epoch, *owner));
            assert!(last.is_none_or(|last| epoch > last.0), "seed {}: {bucket}", self.seed);
        }
    }

    fn serves(&self, group: GroupId, bucket: Bucket) -> bool {
        let reply = self.groups[&group].replica.read(&Command::CountKeys { bucket });
        !matches!(reply, Reply::Redirect(_))
    }
}
