//! Writers, wishes and faults in that world, and what must hold in it.

use super::*;

impl World {
    fn write(&mut self) {
        let (tag, key) = (self.dice.below(TAGS), self.dice.below(30));
        let key = format!("{{{tag}}}{key}");
        let value = "v".repeat(self.dice.below(60) as usize) + &self.dice.below(1_000).to_string();
        let removes = self.dice.chance(4);
        let command = if removes { del(&key) } else { set(&key, &value) };
        for group in self.ids() {
            let reply = self.groups.get_mut(&group).unwrap().replica.run(command.clone());
            if !matches!(reply, Reply::Redirect(_)) {
                self.model.insert(key.clone(), (!removes).then(|| value.clone()));
            }
        }
    }

    /// One owner at a time, and epochs grow.
    /// The table changes its mind.
    fn wish(&mut self) {
        match self.dice.below(8) {
            0 => {
                let group = self.any();
                self.paused.push(group);
            }
            1 | 2 => self.paused.clear(),
            3 => {
                // Everything stays where it is.
                self.desired = self.actual.iter().map(|actual| actual.0).collect();
            }
            4 => {
                let (to, first) = (self.any(), self.dice.below(u64::from(BUCKETS)) as usize);
                self.desired[first..].fill(to);
            }
            _ => {
                let (to, tag) = (self.any(), self.dice.below(TAGS));
                self.desired[usize::from(tag_bucket(tag).0)] = to;
            }
        }
        self.version += 1;
        self.follow_all();
    }

    fn step(&mut self) {
        let group = self.any();
        match self.dice.below(40) {
            0..=11 => self.write(),
            12..=16 => {
                self.now.0 += self.dice.below(30);
                self.tick(group);
            }
            17..=24 => {
                let lost = self.dice.chance(50);
                self.commit(group, lost);
            }
            25..=29 => self.look(group),
            30..=37 => {
                if self.network.is_empty() {
                    return;
                }
                let which = self.dice.below(self.network.len() as u64) as usize;
                match self.dice.below(10) {
                    0 => drop(self.network.swap_remove(which)),
                    1 => {
                        let message = self.network[which].1.clone();
                        self.deliver(message);
                    }
                    _ => {
                        let message = self.network.swap_remove(which).1;
                        self.deliver(message);
                    }
                }
            }
            38 => match self.dice.below(8) {
                0 | 1 => self.depose(group),
                2..=5 => {
                    if self.groups[&group].leader.is_none() {
                        self.elect(group);
                    }
                }
                6 if self.dice.chance(2) => self.wish(),
                _ => {
                    self.report();
                    self.follow_all();
                }
            },
            _ => self.groups.get_mut(&group).unwrap().replica.compact(),
        }
    }

    /// A world without faults: each message, read and entry takes so long. Ends when nothing is to be
    /// moved; answers how long it took.
    fn run(&mut self, latency: u64, limit: u64) -> Option<u64> {
        let start = self.now;
        while self.now.since(start) < limit {
            if self.now.0.is_multiple_of(20) {
                self.ids().into_iter().for_each(|group| self.tick(group));
            }
            if self.now.0.is_multiple_of(50) {
                self.report();
                self.follow_all();
            }
            let (now, before) = (self.now, std::mem::take(&mut self.network));
            let (ripe, rest): (Vec<_>, Vec<_>) =
                before.into_iter().partition(|(sent, _)| now.since(*sent) >= latency);
            self.network = rest;
            ripe.into_iter().for_each(|(_, message)| self.deliver(message));
            for group in self.ids() {
                while self.groups[&group].leader.as_ref().is_some_and(|it| !it.looks.is_empty()) {
                    self.look(group);
                }
                // One batch of entries at a time.
                let busy = self.groups[&group].leader.as_ref().map_or(0, |it| it.log.len());
                match self.due.get(&group) {
                    Some(at) if *at <= self.now => {
                        (0..busy).for_each(|_| self.commit(group, false));
                        self.due.remove(&group);
                    }
                    None if busy > 0 => {
                        self.due.insert(group, MonoMillis(self.now.0 + latency));
                    }
                    _ => {}
                }
            }
            if self.is_settled() {
                return Some(self.now.since(start));
            }
            self.now.0 += 1;
        }
        None
    }

    fn is_settled(&self) -> bool {
        let still = |group: &Group| group.replica.machine.moves().is_empty();
        let led = self.groups.values().filter(|group| group.leader.is_some());
        led.clone().count() > 0
            && led.clone().all(still)
            && self.groups.iter().filter(|(_, group)| group.leader.is_some()).all(|(id, group)| {
                let own = group.replica.machine.owned_runs();
                let count: u32 = own.iter().map(|run| run.0.count()).sum();
                let reachable = |bucket: &usize| {
                    let (source, _) = self.actual[*bucket];
                    self.groups[&source].leader.is_some()
                };
                let wanted = (0..usize::from(BUCKETS))
                    .filter(|bucket| self.desired[*bucket] == *id && reachable(bucket));
                let mut owned = own.iter().flat_map(|run| run.0.buckets());
                owned.all(|bucket| self.desired[usize::from(bucket.0)] == *id)
                    && count as usize == wanted.count()
            })
    }

    /// Everything comes to an end.
    fn settle(&mut self) {
        self.paused.clear();
        for group in self.ids() {
            if self.groups[&group].leader.is_none() {
                self.elect(group);
            }
        }
        if self.run(5, 700_000).is_none() {
            let moves: Vec<_> =
                self.groups.values().map(|group| group.replica.machine.moves()).collect();
            panic!("seed {}: a move does not end: {moves:?}", self.seed);
        }
        for (key, value) in &self.model {
            let bucket = bucket_of(&key.as_bytes()[1..2]);
            let owner = self.desired[usize::from(bucket.0)];
            let expected = value.as_ref().map_or(Reply::Nil, |value| Reply::Bulk(b(value)));
            let reply = self.groups[&owner].replica.read(&get(key));
            assert_eq!(reply, expected, "seed {}: {key}", self.seed);
        }
        let held = self.model.values().filter(|value| value.is_some()).count();
        let mut keys = 0;
        for group in self.groups.values_mut() {
            group.replica.compact();
            keys += group.replica.data_rows();
        }
        assert_eq!(keys, held, "seed {}", self.seed);
    }
}

const SEEDS: u64 = 12;

#[test]
fn migration_drivers_end_every_move_and_lose_nothing() {
    let (mut accepted, mut discarded) = (0, 0);
    for seed in 1..=SEEDS {
        let mut world = World::new(seed, 3);
        for tag in 0..TAGS {
            let to = world.any();
            world.desired[usize::from(tag_bucket(tag).0)] = to;
        }
        world.follow_all();
        for _ in 0..10_000 {
            world.step();
        }
        world.settle();
        accepted += world.accepted;
        discarded += world.discarded;
    }
    println!("{accepted} moves accepted, {discarded} given up");
    assert!(accepted as u64 > 3 * SEEDS && discarded as u64 > SEEDS / 4, "{accepted} {discarded}");
}

#[test]
fn migration_of_all_empty_buckets_takes_few_entries_and_little_time() {
    let mut world = World::new(0, 3);
    world.desired.fill(GroupId(2));
    world.follow_all();
    let took = world.run(5, 5_000).expect("done in five seconds");
    let entries: usize = world.groups.values().map(|group| group.entries).sum();
    println!("{entries} entries, {took} ms");
    assert!(entries <= 8, "{entries}");
    // To many groups at a time, from scattered buckets.
    let mut world = World::new(0, 6);
    for bucket in 0..usize::from(BUCKETS) {
        world.desired[bucket] = GroupId(bucket as u32 % 6 + 1);
    }
    world.follow_all();
    let took = world.run(5, 5_000).expect("done in five seconds");
    let entries: usize = world.groups.values().map(|group| group.entries).sum();
    println!("{entries} entries, {took} ms");
    assert!(entries <= 5 * 8, "{entries}");
}

#[test]
fn a_migration_freezes_its_buckets_for_one_answer_and_one_entry() {
    let mut world = World::new(0, 2);
    for _ in 0..2_000 {
        world.write();
    }
    for tag in 0..TAGS {
        world.desired[usize::from(tag_bucket(tag).0)] = GroupId(2);
    }
    world.follow_all();
    const LATENCY: u64 = 5;
    let mut left = 5_000;
    while left > 0 && !world.is_settled() {
        (0..4).for_each(|_| world.write());
        world.run(LATENCY, 1);
        left -= 1;
    }
    assert!(world.accepted > 0);
    let worst = world.pauses.iter().max().unwrap();
    println!("{} pauses, the longest {worst} ms", world.pauses.len());
    // The answer, then the entry; each may just have missed a round.
    assert!(*worst <= 3 * LATENCY + 2, "{:?}", world.pauses);
    world.settle();
}

#[test]
fn a_source_without_a_leader_blocks_no_other_migration() {
    let mut world = World::new(0, 6);
    for bucket in 0..usize::from(BUCKETS) {
        world.desired[bucket] = GroupId(bucket as u32 % 5 + 1);
    }
    world.follow_all();
    world.run(5, 5_000).expect("done");
    // Now all of it to the sixth, and two of five do not answer.
    world.desired.fill(GroupId(6));
    world.depose(GroupId(1));
    world.depose(GroupId(2));
    world.report();
    world.follow_all();
    let took = world.run(5, 3_000).expect("the others are done");
    println!("{took} ms");
    world.elect(GroupId(1));
    world.elect(GroupId(2));
    let took = world.run(5, 4_000).expect("the rest is done");
    println!("{took} ms");
}
