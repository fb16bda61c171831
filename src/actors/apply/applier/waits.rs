//! Clients that wait for something to take, as far as the applier is concerned: see [`Waiting`].

use super::super::machine::Machine;
use super::super::waiting::Name;
#[cfg(doc)]
use super::super::waiting::Waiting;
use super::{Applier, Hosted};
use crate::actors::apply::ApplySink;
use crate::actors::group::event::ConfirmedRead;
use crate::ids::GroupId;
use crate::kv::{self, Command, Reply, Words};
use crate::net::message::{Answer, Outcome, Refusal, Work};
use bytes::Bytes;
use std::collections::BTreeSet;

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
        if machine.rehearse(&self.overlay).ends(words, words.sources()) {
            return self.tell(vec![name], &SOMETHING);
        }
        words.sources().for_each(|key| machine.listen(key, true));
        hosted.waiting.keep(name, words.clone(), &wait, self.now);
    }

    /// Tells those who wait what the last entry has brought them.
    pub(super) fn ring(&mut self, group: GroupId) {
        let Some(hosted) = self.groups.get_mut(&group) else { return };
        if hosted.waiting.is_empty() {
            return;
        }
        let machine = hosted.machine.as_mut().and_then(Machine::keys_mut);
        let rung = machine.map(kv::Machine::take_rung).unwrap_or_default();
        self.call(group, &rung);
    }

    fn call(&mut self, group: GroupId, keys: &BTreeSet<Bytes>) {
        let Some(hosted) = self.groups.get_mut(&group) else { return };
        let Some(machine) = hosted.machine.as_mut().and_then(Machine::keys_mut) else { return };
        if keys.is_empty() {
            return;
        }
        let mut rehearsal = machine.rehearse(&self.overlay);
        let mut ends = |words: &Words, key: &Bytes| rehearsal.ends(words, [key]);
        let called = hosted.waiting.called(keys, &mut ends, self.now);
        self.unlisten(group);
        self.tell(called, &SOMETHING);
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
    pub(super) fn call_all(&mut self, group: GroupId) {
        let keys = self.groups.get(&group).map(|hosted| hosted.waiting.keys());
        self.call(group, &keys.unwrap_or_default());
    }

    /// What is to be done because of the time.
    pub(super) fn look_after_waiting(&mut self) {
        let now = self.now;
        let is_due = |hosted: &Hosted| hosted.waiting.next_look().is_some_and(|at| at <= now);
        let due: Vec<_> = self
            .groups
            .iter()
            .filter(|(_, hosted)| is_due(hosted))
            .map(|(group, _)| *group)
            .collect();
        for group in due {
            let Some(hosted) = self.groups.get_mut(&group) else { continue };
            let (ended, keys) = (hosted.waiting.take_ended(now), hosted.waiting.take_looks(now));
            self.tell(ended, &Reply::Nil);
            self.call(group, &keys);
            self.unlisten(group);
        }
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
