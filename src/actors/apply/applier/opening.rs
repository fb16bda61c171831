//! A group's machine is opened on the rows that there are, or born.

use super::{Applier, Hosted};
use crate::actors::apply::command::{ApplySink, Birth, Opened};
use crate::actors::apply::machine::{Control, FIRST, Machine, control, newest_rows, set_control};
use crate::actors::apply::waiting::Waiting;
use crate::actors::supervision::guarded;
use crate::ids::{Generation, GroupId};
use crate::net::message::Refusal;
use crate::raft::Membership;
use crate::rows::{RowGeneration, generation_prefix};
use crate::store::state::Overlay;

impl<S: ApplySink> Applier<S> {
    pub(super) fn open(
        &mut self,
        group: GroupId,
        generation: Generation,
        birth: Birth,
        founders: Membership,
    ) -> Result<Opened, String> {
        self.send_away(group, Refusal::NotLeader(None));
        if self.groups.get(&group).is_none_or(|hosted| hosted.machine.is_none()) {
            let known = self.trusted(|overlay| control(group, overlay))?;
            let newborn = known.is_none();
            let control = known.unwrap_or(Control {
                generation: FIRST.0,
                installed: None,
                membership: founders,
            });
            let rows = RowGeneration(control.generation);
            let machine = self.open_machine(group, rows, &birth)?;
            if newborn {
                set_control(group, &control, &mut self.overlay);
            }
            self.overlay.set_applied(group, machine.index());
            if let Some(table) = machine.table() {
                self.sink.table(table);
            }
            let hosted = Hosted {
                generation,
                birth,
                rows,
                installed: control.installed,
                membership: control.membership,
                machine: Some(machine),
                dirty: true,
                news: true,
                holdings: None,
                served: Vec::new(),
                waiting: Waiting::default(),
                led: None,
                leads: false,
            };
            self.groups.insert(group, hosted);
            self.touch(group);
        }
        let used = self.groups[&group].rows.max(self.live.last_abandoned(group));
        let newest_rows = self.trusted(|overlay| Ok(newest_rows(group, used, overlay)))?;
        let hosted = self.groups.get_mut(&group).expect("just inserted");
        (hosted.generation, hosted.leads) = (generation, false);
        let machine = hosted.machine.as_ref().expect("just opened");
        Ok(Opened {
            applied: machine.applied(generation),
            row_generation: hosted.rows,
            newest_rows,
            installed: hosted.installed.clone(),
            membership: hosted.membership.clone(),
        })
    }

    /// What was read from the overlay, if nothing went wrong: of a row that cannot be read the overlay
    /// says only later that it was not missing.
    pub(super) fn trusted<T>(
        &mut self,
        read: impl FnOnce(&Overlay) -> Result<T, String>,
    ) -> Result<T, String> {
        let read = guarded(|| read(&self.overlay));
        if let Some(error) = self.overlay.take_error() {
            return Err(error.to_string());
        }
        read.map_err(|panicked| panicked.0)?
    }

    /// Opens a machine on rows that none works on. After an error nothing has changed: a machine that
    /// takes rows for missing begins by writing them.
    pub(super) fn open_machine(
        &mut self,
        group: GroupId,
        rows: RowGeneration,
        birth: &Birth,
    ) -> Result<Machine, String> {
        let opened = guarded(|| Machine::open(group, rows, birth, &mut self.overlay));
        let trouble = match (self.overlay.take_error(), opened) {
            (Some(error), _) => error.to_string(),
            (None, Ok(Ok(machine))) => return Ok(machine),
            (None, Ok(Err(trouble))) => trouble,
            (None, Err(panicked)) => panicked.0,
        };
        self.overlay.take_back(&generation_prefix(group, rows));
        Err(trouble)
    }
}
