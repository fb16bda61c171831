//! Reads on their way: gathered, confirmed together by one ReadIndex round or by a witness, and handed to the apply
//! thread once everything up to the confirmed index has been handed over before them.

use super::event::{ConfirmedRead, ReplyTo};
use crate::ids::Index;
use crate::net::message::{Answer, Outcome, Refusal, Work};
use crate::raft::{ReadContext, ReadState};
use crate::time::MonoMillis;
use std::collections::{BTreeMap, VecDeque};

/// An observer whose reads have waited so long for their entries leaves reading to the leader, until it has those.
const LATE_MILLIS: u64 = 300;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// Not yet given to the core.
    gathered: Vec<ConfirmedRead>,
    /// Given to the core, with the entry that expires what was due then.
    asked: BTreeMap<ReadContext, (Index, Vec<ConfirmedRead>)>,
    /// Confirmed at an index.
    confirmed: VecDeque<(Index, Vec<ConfirmedRead>)>,
    /// The same for those that wait for no expiry, and so may overtake the others: reads of keys have no order.
    ahead: VecDeque<(Index, Vec<ConfirmedRead>)>,
    /// At an observer: an entry that reads wait for, and since when.
    awaited: Option<(Index, MonoMillis)>,
    /// And the last one that came too late.
    missed: Index,
    last_context: u64,
    units: usize,
}

impl Reads {
    /// Units that wait.
    #[must_use]
    pub(super) fn units(&self) -> usize {
        self.units
    }

    /// A unit of reads has arrived.
    pub(super) fn gather(&mut self, read: ConfirmedRead) {
        self.units += 1;
        self.gathered.push(read);
    }

    /// These have met a key that is due.
    pub(super) fn gather_again(&mut self, reads: Vec<ConfirmedRead>) {
        reads.into_iter().for_each(|read| self.gather(ConfirmedRead { unless_due: None, ..read }));
    }

    /// Whether one of those gathered has to wait for the entry that expires what is due.
    #[must_use]
    pub(super) fn need_expiry(&self) -> bool {
        // A client that waits is only told when to try.
        self.gathered.iter().any(|read| read.unless_due.is_none() && !is_of_waiting(read))
    }

    /// Whether anything waits to be given to the core.
    #[must_use]
    pub(super) fn has_gathered(&self) -> bool {
        !self.gathered.is_empty()
    }

    /// Whether the core has been asked and has not answered yet.
    #[must_use]
    pub(super) fn are_asked(&self) -> bool {
        !self.asked.is_empty()
    }

    /// What was gathered and need not be given to the core. Clients that wait stay behind earlier ones.
    pub(super) fn take_gathered(&mut self) -> Vec<ConfirmedRead> {
        let mut taken = std::mem::take(&mut self.gathered);
        if self.are_asked() || !self.confirmed.is_empty() {
            self.gathered.extend(taken.extract_if(.., |read| is_of_waiting(read)));
        }
        self.units -= taken.len();
        taken
    }

    /// Names what was gathered, to be given to the core. What has to wait for an expiry is not answered
    /// before the entry at `least` is applied.
    pub(super) fn ask(&mut self, least: Index) -> ReadContext {
        self.last_context += 1;
        let context = ReadContext(self.last_context);
        self.asked.insert(context, (least, std::mem::take(&mut self.gathered)));
        context
    }

    /// The core has confirmed that the replica led when the reads had arrived.
    pub(super) fn confirm(&mut self, state: ReadState) {
        if let Some((least, reads)) = self.asked.remove(&state.context) {
            self.line_up(reads, state.index, least);
        }
    }

    /// The reads of keys among those gathered need no round: how many. Clients that wait keep their order.
    pub(super) fn confirm_keys(&mut self, index: Index, least: Index) -> usize {
        let reads = Vec::from_iter(self.gathered.extract_if(.., |read| read.work.reads_keys()));
        let count = reads.len();
        self.line_up(reads, index, least);
        count
    }

    fn line_up(&mut self, mut reads: Vec<ConfirmedRead>, index: Index, least: Index) {
        let ahead = Vec::from_iter(reads.extract_if(.., |read| read.unless_due.is_some()));
        self.ahead.extend((!ahead.is_empty()).then_some((index, ahead)));
        self.confirmed.extend((!reads.is_empty()).then_some((index.max(least), reads)));
    }

    /// The reads that may be answered behind the entry at `handed_over`.
    pub(super) fn take_ready(&mut self, handed_over: Index) -> Vec<ConfirmedRead> {
        let mut ready = Vec::new();
        for line in [&mut self.confirmed, &mut self.ahead] {
            while line.front().is_some_and(|first| first.0 <= handed_over) {
                let (_, mut reads) = line.pop_front().expect("just seen");
                if ready.is_empty() {
                    ready = reads;
                } else {
                    ready.append(&mut reads);
                }
            }
        }
        self.units -= ready.len();
        ready
    }

    /// Whether reads have waited too long for an entry behind the one at `handed_over`.
    pub(super) fn have_waited(&mut self, handed_over: Index, now: MonoMillis) -> bool {
        let awaited = self.awaited.filter(|(index, _)| *index > handed_over);
        self.awaited = awaited.or(self.confirmed.back().map(|(index, _)| (*index, now)));
        let late = self.awaited.take_if(|(_, since)| now.since(*since) >= LATE_MILLIS);
        self.missed = late.map_or(self.missed, |(index, _)| index);
        late.is_some()
    }

    /// Whether that entry has still not come.
    #[must_use]
    pub(super) fn are_late(&self, handed_over: Index) -> bool {
        handed_over < self.missed
    }

    /// The core lost this read (the lead changed): not done.
    pub(super) fn lost(
        &mut self,
        context: ReadContext,
        refusal: Refusal,
        answers: &mut Vec<(ReplyTo, Answer)>,
    ) {
        if let Some((_, reads)) = self.asked.remove(&context) {
            self.refuse(reads, refusal, answers);
        }
    }

    /// The replica no longer leads: nothing that is not confirmed will be.
    pub(super) fn refuse_all(&mut self, refusal: Refusal, answers: &mut Vec<(ReplyTo, Answer)>) {
        let gathered = std::mem::take(&mut self.gathered);
        self.refuse(gathered, refusal, answers);
        for (_, (_, reads)) in std::mem::take(&mut self.asked) {
            self.refuse(reads, refusal, answers);
        }
    }

    /// Refuses all, also those that are confirmed.
    pub(super) fn abandon(&mut self, refusal: Refusal, answers: &mut Vec<(ReplyTo, Answer)>) {
        self.refuse_all(refusal, answers);
        self.confirmed.append(&mut self.ahead);
        for (_, reads) in std::mem::take(&mut self.confirmed) {
            self.refuse(reads, refusal, answers);
        }
    }

    fn refuse(
        &mut self,
        reads: Vec<ConfirmedRead>,
        refusal: Refusal,
        answers: &mut Vec<(ReplyTo, Answer)>,
    ) {
        self.units -= reads.len();
        answers.extend(
            reads.into_iter().map(|read| {
                (read.to, Answer { unit: read.unit, outcome: Outcome::NotDone(refusal) })
            }),
        );
    }
}

fn is_of_waiting(read: &ConfirmedRead) -> bool {
    matches!(read.work, Work::Await(_) | Work::Forget(_))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::message::UnitId;

    fn read(unit: u64) -> ConfirmedRead {
        ConfirmedRead::new(ReplyTo::Worker(0), UnitId(unit), Work::Keys(Vec::new()))
    }

    #[test]
    fn a_read_waits_for_its_index_and_its_least() {
        let mut reads = Reads::default();
        reads.gather(read(1));
        let first = reads.ask(Index(0));
        reads.gather(read(2));
        let second = reads.ask(Index(9));
        reads.confirm(ReadState { context: first, index: Index(5) });
        reads.confirm(ReadState { context: second, index: Index(5) });
        assert!(reads.take_ready(Index(4)).is_empty());
        assert_eq!(reads.take_ready(Index(5)).len(), 1);
        assert_eq!(reads.take_ready(Index(9)).len(), 1);
        assert_eq!(reads.units(), 0);
    }

    #[test]
    fn lost_and_refused_reads_are_told_so() {
        let (mut reads, mut answers) = (Reads::default(), Vec::new());
        reads.gather(read(1));
        let context = reads.ask(Index(0));
        reads.gather(read(2));
        reads.lost(context, Refusal::NotLeader(None), &mut answers);
        reads.refuse_all(Refusal::Stopping, &mut answers);
        assert_eq!(answers.len(), 2);
        assert_eq!(reads.units(), 0);
    }

    #[test]
    fn an_abandoned_read_is_told_so_even_if_it_was_confirmed() {
        let (mut reads, mut answers) = (Reads::default(), Vec::new());
        reads.gather(read(1));
        let context = reads.ask(Index(9));
        reads.confirm(ReadState { context, index: Index(5) });
        reads.abandon(Refusal::NoReplica, &mut answers);
        assert_eq!((answers.len(), reads.units()), (1, 0));
    }
}
