//! A move that was handed off, all of whose buckets others have served since, and whose destination may ask no more:
//! either group may have lost the rest of it in a recovery, or the destination may have begun anew.
//!
//! Must hold: the source forgets no rows on the table's word alone that the destination has them.

use super::id::MoveId;
use super::record::MoveRecord;
use super::state::{Moves, Outgoing, OutgoingPhase};
use crate::ids::{Bucket, Epoch, GroupId};
use crate::shard::{Actual, BucketRange, Owner};

/// See the module's first lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Orphan {
    id: MoveId,
    outgoing: Outgoing,
    /// Its buckets that the table has at the destination, and their epochs. The others have gone on.
    there: Vec<(Bucket, Epoch)>,
    /// All are there, and wanted there. Else a group may have got some of which the table has not heard yet.
    may_come_again: bool,
}

impl Orphan {
    /// Those among the moves away from a group, by the owners that the table knows.
    pub fn all(
        source: GroupId,
        moves: &Moves,
        is_recovered: impl Fn(GroupId) -> bool,
        owner: impl Fn(Bucket) -> Owner,
    ) -> Vec<Self> {
        let orphan = |(number, outgoing): (u64, &Outgoing)| {
            let (mut there, mut may_come_again) = (Vec::new(), true);
            for bucket in outgoing.ranges.buckets() {
                let Owner { desired, actual } = owner(bucket);
                let Actual { group, epoch } =
                    actual.filter(|it| it.group != source && it.epoch > outgoing.epoch)?;
                may_come_again &= group == outgoing.to && desired == Some(group);
                there.extend((group == outgoing.to).then_some((bucket, epoch)));
            }
            // A destination that still has buckets says so by itself.
            let is_silent = there.is_empty() || is_recovered(source) || is_recovered(outgoing.to);
            let id = MoveId { source, number };
            is_silent.then(|| Self { id, outgoing: outgoing.clone(), there, may_come_again })
        };
        let handed_off = moves.outgoing().filter(|(_, it)| it.phase != OutgoingPhase::Moving);
        handed_off.filter_map(orphan).collect()
    }

    /// The destination, if it has to be asked what it serves.
    #[must_use]
    pub fn whom_to_ask(&self) -> Option<GroupId> {
        (!self.there.is_empty()).then_some(self.outgoing.to)
    }

    /// The step that ends it if the destination serves these buckets, and which group takes that. One that has lost
    /// them copies them again, unless that could give a bucket two owners.
    #[must_use]
    pub fn step(&self, served: &[BucketRange]) -> Option<(GroupId, MoveRecord)> {
        let (id, Outgoing { ranges, to, begun, .. }) = (self.id, self.outgoing.clone());
        let is_served = |bucket| served.iter().any(|it| (it.first..=it.last).contains(bucket));
        if self.there.iter().all(|(bucket, _)| is_served(bucket)) {
            return Some((id.source, MoveRecord::Forget { id }));
        }
        let epoch = self.there.iter().map(|(_, epoch)| *epoch).max()?;
        self.may_come_again.then_some((to, MoveRecord::Pull { id, to, ranges, epoch, begun }))
    }
}
