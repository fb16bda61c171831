//! Clients that wait for something to take, as far as the applier is concerned: see [`Waiting`].

use super::super::machine::Machine;
use super::super::told::{HeldRead, Name};
#[cfg(doc)]
use super::super::waiting::Waiting;
use super::Applier;
use crate::actors::apply::command::{ApplySink, Failure};
use crate::actors::group::event::ConfirmedRead;
use crate::controls::{Control, active};
use crate::ids::GroupId;
use crate::kv::{Command, Finding, Reply, Words};
use crate::net::message::{Answer, Outcome, Refusal, Work};
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;

/// What a client that waits is told when it should try.
const SOMETHING: Reply = Reply::Integer(1);

impl<S: ApplySink> Applier<S> {
    /// A client begins to wait, or does not wait any more.
    pub(super) fn wait(&mut self, group: GroupId, read: ConfirmedRead) {
        let Some(hosted) = self.groups.get_mut(&group) else { return };
        let name = (read.to, read.unit);
        let wait = match read.work {
            Work::Forget(units) => {
                units.into_iter().for_each(|unit| hosted.waiting.remove((read.to, unit)));
                self.unlisten(group);
                return self.tell(vec![name], &Reply::Ok);
            }
            Work::Await(wait) => wait,
            _ => return,
        };
        let (Some(machine), Command::Words(words)) =
            (hosted.machine.as_mut().and_then(Machine::keys_mut), &wait.command)
        else {
            return self.answers.push((
                read.to,
                Answer { unit: read.unit, outcome: Outcome::NotDone(Refusal::NoReplica) },
            ));
        };
        words.sources().for_each(|key| machine.listen(key, true));
        hosted.waiting.keep(name, words.clone(), &wait, self.now);
        if machine.rehearse(&self.overlay).run(words, words.sources()) == Finding::End {
            // Whether it is for this one is seen in turn.
            hosted.waiting.stir(words.sources().cloned());
            self.with_news.insert(group);
        }
        self.fail_if_unread(group);
    }

    /// Takes out the reads that stand behind clients who were told. A lease has to hold now, and not when they go on.
    pub(super) fn hold_back(
        &mut self,
        group: GroupId,
        reads: &mut Vec<ConfirmedRead>,
        clock: UnixMillis,
        until: Option<MonoMillis>,
    ) {
        // Else they would find an element between two clients.
        if self.groups.get(&group).is_some_and(|hosted| hosted.waiting.has_passed_on()) {
            self.call(group);
        }
        if until.is_none_or(|until| self.sink.clock() < until)
            && let Some(hosted) = self.groups.get_mut(&group)
        {
            hosted.waiting.told.hold(reads, clock);
        }
    }

    /// A row that a rehearsal could not read would else be laid at the door of the next group.
    fn fail_if_unread(&mut self, group: GroupId) {
        if let (Some(error), Some(hosted)) = (self.overlay.take_error(), self.groups.get(&group)) {
            self.fail(group, hosted.generation, Failure::Other(format!("a read: {error}")));
        }
    }

    /// Tells those who wait what has come for them, and answers the reads that stood behind others.
    pub(super) fn call_waiting(&mut self) {
        let waits =
            |group: &&GroupId| self.groups.get(group).is_some_and(|it| !it.waiting.is_idle());
        for group in Vec::from_iter(self.with_news.iter().filter(waits).copied()) {
            self.call(group);
        }
    }

    fn call(&mut self, group: GroupId) {
        let Some(hosted) = self.groups.get_mut(&group) else { return };
        let Some(machine) = hosted.machine.as_mut().and_then(Machine::keys_mut) else { return };
        hosted.waiting.stir(machine.take_rung());
        let mut rehearsal = machine.rehearse(&self.overlay);
        let mut rehearse = |words: &Words, key: Option<&Bytes>| rehearsal.run(words, key);
        let (called, calls) = hosted.waiting.called(&mut rehearse, self.sink.clock());
        let freed = hosted.waiting.told.take_freed();
        if !calls.is_empty() {
            self.sink.called(group, calls);
        }
        self.unlisten(group);
        self.tell(called, &SOMETHING);
        self.fail_if_unread(group);
        for HeldRead { read, clock, .. } in freed {
            self.read(group, vec![read], clock, None);
        }
    }

    /// Changes of keys at which nobody waits any more ring no bells.
    fn unlisten(&mut self, group: GroupId) {
        let Some(hosted) = self.groups.get_mut(&group) else { return };
        let left = hosted.waiting.take_left();
        if let Some(machine) = hosted.machine.as_mut().and_then(Machine::keys_mut) {
            left.iter().for_each(|key| machine.listen(key, false));
        }
    }

    /// Buckets have come or gone: who waits at a key that is elsewhere now has to go there.
    pub(super) fn stir_all(&mut self, group: GroupId) {
        if let Some(hosted) = self.groups.get_mut(&group)
            && !active(Control::WaitThroughMove)
        {
            hosted.waiting.stir(hosted.waiting.keys());
        }
    }

    /// What is to be done because of the time.
    pub(super) fn look_after_waiting(&mut self) {
        let mut ended = Vec::new();
        for (group, hosted) in &mut self.groups {
            if hosted.waiting.next_look().is_none_or(|at| at > self.now) {
                continue;
            }
            ended.extend(hosted.waiting.take_ended(self.now));
            if hosted.waiting.pass_over(self.now) {
                self.sink.called(*group, Vec::new());
            }
            self.with_news.insert(*group);
        }
        self.tell(ended, &Reply::Nil);
    }

    /// Whoever waits here has to wait elsewhere.
    pub(super) fn send_away(&mut self, group: GroupId, refusal: Refusal) {
        let Some(hosted) = self.groups.get_mut(&group) else { return };
        let all = hosted.waiting.take_all().into_iter();
        let outcome = Outcome::NotDone(refusal);
        self.answers.extend(all.map(|(to, unit)| (to, Answer { unit, outcome: outcome.clone() })));
    }

    fn tell(&mut self, names: Vec<Name>, reply: &Reply) {
        let answer =
            |(to, unit)| (to, Answer { unit, outcome: Outcome::Done(vec![reply.clone()]) });
        self.answers.extend(names.into_iter().map(answer));
    }
}
