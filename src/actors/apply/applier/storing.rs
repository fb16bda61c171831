//! What was applied on its way to the store, and what has to wait until it is there.

use super::{
    AfterFreeze, Applier, FREEZE_BUSY_MILLIS, FREEZE_MILLIS, FREEZE_STEP_BYTES, FREEZE_STEP_MILLIS,
    Installing,
};
use crate::actors::apply::ApplySink;
use crate::actors::apply::command::Reply;
use crate::actors::apply::live::GroupLife;
use crate::actors::snapshots::View;
use crate::controls;
use crate::ids::{GroupId, Index};
use crate::rows::{generation_prefix, prefix_end};
use crate::store::state::Command;
use crate::time::MonoMillis;

impl<S: ApplySink> Applier<S> {
    /// From one freeze, or a step of one, to the next at the latest.
    pub(super) fn freeze_millis(&self) -> u64 {
        match (self.overlay.is_freezing(), self.overlay.is_busy()) {
            (true, _) => FREEZE_STEP_MILLIS,
            (false, true) => FREEZE_BUSY_MILLIS,
            (false, false) => FREEZE_MILLIS,
        }
    }

    /// A large freeze for which nobody waits is done in steps.
    pub(super) fn freeze_if_due(&mut self, now: MonoMillis) {
        let can_wait = |wanted: &AfterFreeze| matches!(wanted, AfterFreeze::Persist(None));
        let is_awaited = self.overlay.is_full() || !self.after_freeze.iter().all(can_wait);
        // A persist begins a freeze, and does not hurry its steps.
        let is_asked = !self.after_freeze.is_empty() && (is_awaited || !self.overlay.is_freezing());
        let is_old = self.overlay.has_active() && now.since(self.frozen_at) >= self.freeze_millis();
        if !(is_asked || is_old || self.overlay.has_much()) {
            return;
        }
        let has_steps_left = !is_awaited && self.overlay.freeze_ahead(FREEZE_STEP_BYTES);
        if has_steps_left || self.freeze() {
            self.frozen_at = now;
        }
    }

    /// Hands everything applied to the state thread; `false` if that has too much to do already.
    pub(super) fn freeze(&mut self) -> bool {
        if !self.overlay.has_room() {
            return false;
        }
        for group in std::mem::take(&mut self.touched) {
            if let Some(hosted) = self.groups.get_mut(&group)
                && hosted.dirty
                && let Some(machine) = &mut hosted.machine
            {
                machine.flush_meta(&mut self.overlay);
                hosted.dirty = false;
            }
        }
        let mut machines = self.groups.values().filter_map(|hosted| hosted.machine.as_ref());
        self.has_keys = machines.any(|machine| machine.stats().keys > 0);
        if self.overlay.has_active() {
            let frozen = self.overlay.freeze().expect("there is room and something to freeze");
            self.sink.submit(Command::Write(frozen));
        }
        self.holds = false;
        for wanted in std::mem::take(&mut self.after_freeze) {
            match wanted {
                AfterFreeze::View(group, reply) => self.view(group, reply),
                AfterFreeze::Persist(installing) => self.persist(installing),
                AfterFreeze::Read(reply) => self.sink.submit(Command::View { reply }),
                AfterFreeze::Reset(group, rows, reply) => {
                    self.resetting.push((self.last_token + 1, reply));
                    self.persist(None);
                    if let Some((_, lives)) = self.lives.back_mut() {
                        lives.push((group, GroupLife::of_nothing(rows)));
                    }
                }
            }
        }
        true
    }

    fn view(&mut self, group: GroupId, reply: Reply<Result<View, String>>) {
        let Some(hosted) = self.groups.get(&group) else {
            return reply(Err(format!("no state of {group} here")));
        };
        let Some(machine) = &hosted.machine else {
            return reply(Err(format!("the state of {group} has failed")));
        };
        let (applied, from) = (machine.index(), generation_prefix(group, hosted.rows));
        let membership = hosted.membership.clone();
        self.last_token += 1;
        let id = self.last_token;
        let to = prefix_end(&from);
        self.sink.submit(Command::View {
            reply: Box::new(move |rows| {
                reply(Ok(View { id, applied, membership, from, to, rows }));
            }),
        });
    }

    pub(super) fn persist(&mut self, installing: Option<Installing>) {
        self.last_token += 1;
        let token = self.last_token;
        if let Some(installing) = installing {
            self.installing.push((token, installing));
        }
        let lives = self
            .groups
            .iter()
            .filter_map(|(group, hosted)| {
                Some((*group, hosted.machine.as_ref()?.life(hosted.rows)))
            })
            .collect();
        self.lives.push_back((token, lives));
        self.sink.submit(Command::Persist { overlay: self.overlay.id(), token });
        if controls::active(controls::Control::SnapshotBeforePersisted) {
            self.persisted(token, Vec::new());
        }
    }

    pub(super) fn persisted(&mut self, token: u64, groups: Vec<(GroupId, Index)>) {
        let before = self.live.so_far();
        while self.lives.front().is_some_and(|first| first.0 <= token) {
            for (group, life) in self.lives.pop_front().expect("just seen").1 {
                self.live.publish(group, life);
            }
        }
        let (done, waiting) =
            std::mem::take(&mut self.installing).into_iter().partition(|one| one.0 <= token);
        self.installing = waiting;
        let (done_resets, waiting) =
            std::mem::take(&mut self.resetting).into_iter().partition(|one| one.0 <= token);
        self.resetting = waiting;
        for (_, reply) in done_resets {
            self.live.group_forgotten();
            reply(Ok(()));
        }
        for (_, installing) in done {
            let Installing { group, generation, meta, reply } = installing;
            let machine = self.groups.get(&group).and_then(|hosted| hosted.machine.as_ref());
            reply(match machine {
                Some(machine) => Ok((meta, machine.applied(generation))),
                None => Err("the state failed meanwhile".into()),
            });
        }
        self.sink.persisted(groups);
        let after = self.live.so_far();
        // Nobody has counted the bytes of a whole group.
        let is_group = after.groups > before.groups;
        let bytes = after.unremoved_bytes - before.unremoved_bytes;
        self.overlay.have_died(if is_group { u64::MAX } else { bytes });
    }
}
