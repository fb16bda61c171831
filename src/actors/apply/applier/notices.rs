//! What happens to keys, on its way from the machines to the sink.
//!
//! Every replica tells which keys have changed. Events and counts are told once: of an entry by the
//! leader that proposed it, of a read by who answered it.

use super::Applier;
use crate::actors::apply::ApplySink;
use crate::ids::GroupId;
use crate::kv::{Calls, EventClasses, Notices};

impl<S: ApplySink> Applier<S> {
    /// Tells a group's machine what to note of the work that follows.
    pub(super) fn begin_notices(&mut self, group: GroupId, is_own: bool) {
        let mut interest = self.sink.interest();
        if !is_own {
            interest.events = EventClasses::default();
        }
        let machine = self.groups.get_mut(&group).and_then(|hosted| hosted.machine.as_mut());
        if let Some(machine) = machine.and_then(|machine| machine.keys_mut()) {
            machine.set_interest(interest);
        }
    }

    /// Hands over what it has noted.
    pub(super) fn end_notices(&mut self, group: GroupId, is_own: bool) {
        let machine = self.groups.get_mut(&group).and_then(|hosted| hosted.machine.as_mut());
        let Some(machine) = machine.and_then(|machine| machine.keys_mut()) else { return };
        let mut notices = machine.take_notices();
        if !is_own {
            let Notices { changed, all_changed, flushed, calls, .. } = notices;
            // Shown and audited by every replica: the leader that proposed an entry may never apply it.
            let calls = Calls { flushes: calls.flushes, shown: calls.shown, ..Calls::default() };
            notices = Notices { changed, all_changed, flushed, calls, ..Notices::default() };
        }
        if notices != Notices::default() {
            self.sink.notices(group, machine.applied(), notices);
        }
    }
}
