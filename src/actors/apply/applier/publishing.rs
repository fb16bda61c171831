//! What scripts and transactions publish, on its way from the machines to the sink.
//!
//! The leader tells it. Other replicas keep the newest messages, and tell them when they begin to lead: the leader
//! before may have died first. Nodes know by their dates which ones they have had.

use super::Applier;
use crate::actors::apply::{ApplySink, Publication, Withheld};
use crate::actors::group::event::Route;
use crate::ids::GroupId;
use crate::kv::Said;
use crate::net::message::{Date, Dated};
use std::collections::VecDeque;

/// So much is kept of all groups that are not led here.
const UNTOLD_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Messages that this node may have to tell, oldest first.
#[derive(Default)]
pub(super) struct Untold {
    messages: VecDeque<(GroupId, Dated)>,
    bytes: usize,
}

fn bytes_of(message: &Dated) -> usize {
    size_of::<(GroupId, Dated)>() + message.news.bytes()
}

impl Untold {
    fn keep(&mut self, group: GroupId, message: Dated) {
        self.bytes += bytes_of(&message);
        self.messages.push_back((group, Dated { is_inherited: true, ..message }));
        while self.bytes > UNTOLD_BYTES_MAX
            && let Some((_, oldest)) = self.messages.pop_front()
        {
            self.bytes -= bytes_of(&oldest);
        }
    }

    pub(super) fn take(&mut self, group: GroupId) -> Vec<Dated> {
        let of_group = self.messages.iter().filter(|(it, _)| *it == group);
        let taken = Vec::from_iter(of_group.map(|(_, message)| message.clone()));
        self.messages.retain(|(it, _)| *it != group);
        self.bytes -= taken.iter().map(bytes_of).sum::<usize>();
        taken
    }
}

impl<S: ApplySink> Applier<S> {
    /// A replica begins to lead.
    pub(super) fn tell_untold(&mut self, group: GroupId) {
        let untold = self.untold.take(group);
        if !untold.is_empty() {
            self.publications.entry(group).or_default().messages.extend(untold);
        }
    }

    /// An entry was applied, and the last answers are those of its `routes`.
    pub(super) fn note_said(&mut self, group: GroupId, is_own: bool, routes: &[Route]) {
        let Some(hosted) = self.groups.get_mut(&group) else { return };
        let Some(machine) = hosted.machine.as_mut().and_then(|it| it.keys_mut()) else { return };
        let said = machine.take_said();
        if said.is_empty() {
            return;
        }
        let date = |number| Date { time: machine.time(), index: machine.applied(), number };
        let dated = |(number, one): (usize, Said)| Dated {
            date: date(number),
            is_inherited: !is_own,
            news: one.news,
        };
        if !hosted.leads {
            let messages = said.into_iter().enumerate().map(dated);
            return messages.for_each(|message| self.untold.keep(group, message));
        }
        let publication: &mut Publication = self.publications.entry(group).or_default();
        let answers = self.answers.split_off(self.answers.len() - routes.len());
        let (mut first, mut left) = (0, said.iter().enumerate().peekable());
        for ((to, answer), route) in answers.into_iter().zip(routes) {
            let end = first + route.replies;
            let (mut has_any, mut counts) = (false, Vec::new());
            while let Some((number, one)) = left.next_if(|(_, one)| one.reply < end) {
                has_any = true;
                counts.extend(one.place.map(|place| (date(number), one.reply - first, place)));
            }
            if has_any {
                publication.withheld.push(Withheld { to, answer, counts });
            } else {
                self.answers.push((to, answer));
            }
            first = end;
        }
        publication.messages.extend(said.into_iter().enumerate().map(dated));
    }

    /// Hands over what is to be told.
    pub(super) fn publish(&mut self) {
        while let Some((group, publication)) = self.publications.pop_first() {
            let machine = self.groups.get(&group).and_then(|hosted| hosted.machine.as_ref());
            self.sink.publish(group, machine.map_or(0, |machine| machine.ahead()), publication);
        }
    }
}
