//! Two groups between which buckets move step by step, for the tests of those who talk to them.

use super::super::{GENERATION, MemoryRows, genesis};
use super::{A, B, Replica, START, begin, chunk, hand_off, page, progress};
use crate::ids::{Bucket, GroupId};
use crate::kv::migration::{Handoff, MoveId, MoveRecord, MoveReply, Ranges};
use crate::kv::{Command, EntryBuilder, Genesis, Machine, Reply, SessionLimits, SessionRef};
use crate::limits::BUCKETS;
use crate::shard::LEVEL_NEWEST;
use crate::time::UnixMillis;

/// Groups 1 and 2, each with one half of the buckets at birth.
pub(crate) struct Shifting {
    replicas: [Replica; 2],
    moving: Option<(MoveId, Option<Handoff>)>,
}

impl Shifting {
    pub(crate) fn new(sessions: SessionLimits) -> Self {
        let halves = [(A, 0..BUCKETS / 2), (B, BUCKETS / 2..BUCKETS)];
        let replicas = halves.map(|(group, buckets)| {
            let genesis = Genesis { sessions, value_bytes_max: u64::MAX, ..genesis(buckets) };
            let mut rows = MemoryRows::default();
            let machine = Machine::create(group, GENERATION, &mut rows, &genesis);
            Replica { group, rows, machine, time: START }
        });
        Self { replicas, moving: None }
    }

    /// So many milliseconds have passed since their birth.
    pub(crate) fn age(&mut self, millis: u64) {
        self.replicas.iter_mut().for_each(|replica| replica.time = START + millis);
    }

    /// An entry of one unit.
    pub(crate) fn apply<'a>(
        &mut self,
        group: GroupId,
        unit: impl Iterator<Item = (&'a Command, Option<SessionRef>)>,
    ) -> Vec<Reply> {
        let replica = &mut self.replicas[usize::from(group == B)];
        let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(LEVEL_NEWEST);
        entry.begin_unit();
        unit.for_each(|(command, session)| entry.push(command, session));
        replica.apply(&entry.finish())
    }

    /// The group that has the keys of a bucket.
    pub(crate) fn owner(&self, bucket: Bucket) -> GroupId {
        let [a, b] = self.replicas.each_ref().map(|it| it.machine.whole_epoch(bucket));
        if a > b { A } else { B }
    }

    pub(crate) fn is_moving(&self) -> bool {
        self.moving.is_some()
    }

    /// Takes the next step of the move that is under way, if there is room. Without one, this bucket begins to move.
    pub(crate) fn step(&mut self, bucket: Bucket) {
        let source = self.moving.as_ref().map_or_else(|| self.owner(bucket), |(id, _)| id.source);
        let [a, b] = &mut self.replicas;
        let (from, to) = if source == A { (a, b) } else { (b, a) };
        let Some((id, handoff)) = &mut self.moving else {
            self.moving = Some((begin(from, to, &Ranges::of([bucket]).unwrap()), None));
            return;
        };
        let id = *id;
        loop {
            let page = page(from, to, id, 10_000);
            if page.becomes == progress(to, id) {
                break;
            }
            let mut entry = EntryBuilder::new(UnixMillis(to.time)).of_level(LEVEL_NEWEST);
            entry.push_move(&chunk(to, id, page));
            if to.apply(&entry.finish())[0].decode::<MoveReply>().unwrap() != MoveReply::Done {
                return;
            }
        }
        let Some(handoff) = handoff.take() else {
            *handoff = Some(hand_off(from, to, id));
            return;
        };
        assert_eq!(to.step(&MoveRecord::Accept { id, handoff }), MoveReply::Done);
        assert_eq!(from.step(&MoveRecord::Forget { id }), MoveReply::Done);
        assert_eq!(to.step(&MoveRecord::Close { id }), MoveReply::Done);
        self.moving = None;
    }
}
