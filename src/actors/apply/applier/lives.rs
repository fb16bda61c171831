//! Another life of a replica's rows: a snapshot takes the place of the state, or all of it is forgotten.

use super::{AfterFreeze, Applier, Installing};
use crate::actors::apply::ApplySink;
use crate::actors::apply::command::Reply;
use crate::actors::apply::machine::{Control, control, newest_rows, set_control};
use crate::ids::{GroupId, Index};
use crate::kv::Notices;
use crate::net::message::Refusal;
use crate::raft::Membership;
use crate::rows::{RowGeneration, generation_prefix};

impl<S: ApplySink> Applier<S> {
    /// A life of the rows that never had any takes the place of all that there are: the compaction
    /// filter may drop those once that is on disk.
    pub(super) fn reset(
        &mut self,
        group: GroupId,
        newest_rows: RowGeneration,
        reply: Reply<Result<(), String>>,
    ) {
        self.send_away(group, Refusal::NoReplica);
        // The next replica here may be of another era, in which these were never published.
        drop(self.untold.take(group));
        let hosted = self.groups.remove(&group);
        if let Some(hosted) = hosted {
            self.overlay.discard(&generation_prefix(group, hosted.rows), group);
        }
        let newest_rows = newest_rows.max(self.live.last_abandoned(group));
        let known = self.trusted(|overlay| {
            let Some(known) = control(group, overlay)? else { return Ok(None) };
            let live = newest_rows.max(RowGeneration(known.generation));
            Ok(Some(self::newest_rows(group, live, overlay)))
        });
        let newest = match known {
            Ok(Some(newest)) => newest,
            Ok(None) => return reply(Ok(())),
            Err(trouble) => return reply(Err(trouble)),
        };
        let Some(next) = newest.0.checked_add(1) else {
            return reply(Err(format!("{group} has used up the lives of its rows")));
        };
        let blank =
            Control { generation: next, installed: None, membership: Membership::default() };
        set_control(group, &blank, &mut self.overlay);
        self.overlay.set_applied(group, Index(0));
        self.after_freeze.push(AfterFreeze::Reset(group, RowGeneration(next), reply));
    }

    /// All rows of the snapshot have gone to the state thread, in its bulk lane; a fence brings the
    /// switch behind them. From here on the machine works on the new rows.
    pub(super) fn install(&mut self, group: GroupId, rows: RowGeneration, installing: Installing) {
        let Some(hosted) = self.groups.get(&group) else {
            return (installing.reply)(Err(format!("no state of {group} here")));
        };
        if hosted.generation != installing.generation {
            return (installing.reply)(Err("the replica was rebuilt meanwhile".into()));
        }
        if rows <= self.live.last_abandoned(group) {
            return (installing.reply)(Err("it was given up meanwhile".into()));
        }
        let newer = hosted.machine.as_ref().is_some_and(|m| m.index() >= installing.meta.index);
        if newer {
            return (installing.reply)(Err("the state is newer than the snapshot".into()));
        }
        let birth = hosted.birth.clone();
        let machine = match self.open_machine(group, rows, &birth) {
            Ok(machine) => machine,
            Err(trouble) => return (installing.reply)(Err(trouble)),
        };
        if machine.index() != installing.meta.index {
            self.overlay.take_back(&generation_prefix(group, rows));
            let found = machine.index();
            return (installing.reply)(Err(format!(
                "its rows are at {found}, it should be at {}",
                installing.meta.index
            )));
        }
        self.send_away(group, Refusal::NotLeader(None));
        let hosted = self.groups.get_mut(&group).expect("just seen");
        // Rows of the old life that are not written yet need never be.
        self.overlay.discard(&generation_prefix(group, hosted.rows), group);
        hosted.machine = Some(machine);
        hosted.holdings = None;
        hosted.rows = rows;
        hosted.installed = Some(installing.meta.clone());
        hosted.membership = installing.meta.membership.clone();
        hosted.dirty = true;
        hosted.news = true;
        set_control(group, &hosted.control(), &mut self.overlay);
        self.overlay.set_applied(group, installing.meta.index);
        self.touch(group);
        if group != GroupId::CONFIG && self.sink.interest().changes {
            let notices = Notices { all_changed: true, ..Notices::default() };
            self.sink.notices(group, installing.meta.index, notices);
        }
        self.after_freeze.push(AfterFreeze::Persist(Some(installing)));
    }
}
