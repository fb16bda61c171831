//! Reads that a majority or a lease has confirmed are answered.

use super::{AfterFreeze, Applier};
use crate::actors::apply::command::{ApplySink, Failure};
use crate::actors::group::event::ConfirmedRead;
use crate::actors::supervision::guarded;
use crate::ids::GroupId;
use crate::kv::FORESEEN_COMMANDS;
use crate::limits::REQUEST_TIMEOUT;
use crate::net::message::{Answer, Outcome, Refusal, Work};
use crate::time::{MonoMillis, UnixMillis};

/// Reads that have waited for so long within one turn are refused, milliseconds. Who still wants them asks again; those
/// of clients that have given up would else pile up without end.
const STALE_MILLIS: u64 = REQUEST_TIMEOUT.as_millis() as u64 / 2;

impl<S: ApplySink> Applier<S> {
    pub(super) fn read(
        &mut self,
        group: GroupId,
        reads: Vec<ConfirmedRead>,
        now: UnixMillis,
        until: Option<MonoMillis>,
    ) {
        self.begin_notices(group, true);
        let first = self.answers.len();
        let hosted = &self.groups[&group];
        let (generation, mut machine) = (hosted.generation, hosted.machine.as_ref());
        let mut failed = None;
        let (mut waits, mut pieces, mut overdue) = (Vec::new(), Vec::new(), Vec::new());
        let (mut reads, mut answered) = (reads.into_iter(), 0);
        while let Some(read) = reads.next() {
            let Some(whole) = machine else {
                self.answers.push(read.not_read());
                continue;
            };
            match read.work {
                Work::Await(_) | Work::Forget(_) => {
                    waits.push(read);
                    continue;
                }
                Work::Piece(wanted) => {
                    pieces.push((read.to, read.unit, wanted));
                    continue;
                }
                Work::Keys(_) if self.sink.clock().since(self.now) > STALE_MILLIS => {
                    let outcome = Outcome::NotDone(Refusal::Busy);
                    self.answers.push((read.to, Answer { unit: read.unit, outcome }));
                    continue;
                }
                _ => {}
            }
            let replies = guarded(|| {
                if answered % FORESEEN_COMMANDS == 0 {
                    let next = [&read].into_iter().chain(reads.as_slice()).take(FORESEEN_COMMANDS);
                    whole.foresee(&self.overlay, next.map(|read| &read.work));
                }
                let may_go = |then| !whole.is_any_due(&self.overlay, &read.work, then);
                read.unless_due
                    .is_none_or(may_go)
                    .then(|| whole.read(&self.overlay, &read.work, now))
            });
            answered += 1;
            let trouble = match (self.overlay.take_error(), replies) {
                (Some(error), _) => error.to_string(),
                (None, Err(panicked)) => panicked.0,
                (None, Ok(None)) => {
                    overdue.push(read);
                    continue;
                }
                (None, Ok(Some(replies))) => {
                    self.commands += replies.len() as u64;
                    let outcome = Outcome::Done(replies);
                    self.answers.push((read.to, Answer { unit: read.unit, outcome }));
                    continue;
                }
            };
            // What rests on a row that cannot be read is no answer; another replica may have it.
            self.answers.push(read.not_read());
            failed = Some(trouble);
            machine = None;
        }
        if !overdue.is_empty() {
            self.sink.overdue(group, overdue);
        }
        waits.into_iter().for_each(|read| self.wait(group, read));
        let has_ended = until.is_some_and(|until| self.sink.clock() >= until);
        let source = self.groups[&group].source(group, now);
        for (to, unit, wanted) in pieces {
            if has_ended {
                let outcome = Outcome::NotDone(Refusal::NotLeader(None));
                self.answers.push((to, Answer { unit, outcome }));
            } else {
                let begins = self.sink.piece((to, unit), source, wanted);
                self.after_freeze.extend(begins.map(AfterFreeze::Read));
            }
        }
        if has_ended {
            // By now another may lead, and know better.
            self.sink.leases_ended(group, self.answers.len() - first);
            for (_, answer) in &mut self.answers[first..] {
                answer.outcome = Outcome::NotDone(Refusal::NotLeader(None));
            }
        }
        if let Some(trouble) = failed {
            self.fail(group, generation, Failure::Other(format!("a read: {trouble}")));
        }
        self.end_notices(group, true);
    }
}
