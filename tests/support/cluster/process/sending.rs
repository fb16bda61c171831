//! The snapshots that a node sends: what its group's actor does about them.

use super::super::outgoing::{Outgoing, Progress};
use super::super::turn::{Failure, Output};
use super::{Inbound, Process};
use eraft::actors::group::event::Event;
use eraft::actors::snapshots::View;
use eraft::ids::{GroupId, NodeId};
use eraft::raft::SnapshotNeeded;
use eraft::time::MonoMillis;

impl Process {
    /// A view is there to be sent, if it still fits what the peer needs.
    pub(super) fn transfer(
        &mut self,
        group: GroupId,
        needed: SnapshotNeeded,
        view: Result<View, String>,
        now: MonoMillis,
        out: &mut Output,
    ) -> Result<Option<(GroupId, Event)>, Failure> {
        let peer = needed.to;
        let Some(driver) = self.machinery.drivers.get(&group) else { return Ok(None) };
        let fitting = view.ok().filter(|view| view.applied >= needed.index_min);
        let fitting = fitting.and_then(|view| {
            let meta = driver.snapshot_meta(view.applied, view.membership.clone())?;
            Some((view, meta))
        });
        let Some((view, meta)) = fitting else {
            return Ok(Some((group, Event::SnapshotSent { peer, installed: false })));
        };
        if !driver.owes_snapshot(peer) {
            return Ok(None);
        }
        let term = driver.status().term;
        // Views are numbered in each life of the node.
        let name = self.machinery.generation.0 << 32 | view.id;
        let transfer = Outgoing::new(group, peer, term, meta, (name, view), now);
        self.outgoing.insert((group, peer), transfer);
        self.send(group, peer, now, out)?;
        Ok(None)
    }

    /// Whether a snapshot that is on its way goes on for a peer that needs one in a new term.
    pub(super) fn renew(
        &mut self,
        group: GroupId,
        needed: SnapshotNeeded,
        now: MonoMillis,
        out: &mut Output,
    ) -> Result<bool, Failure> {
        let Some(driver) = self.machinery.drivers.get(&group) else { return Ok(false) };
        let transfer = self.outgoing.get_mut(&(group, needed.to));
        let Some(transfer) = transfer.filter(|one| one.meta.index >= needed.index_min) else {
            return Ok(false);
        };
        transfer.renewed(driver.status().term);
        self.send(group, needed.to, now, out)?;
        Ok(true)
    }

    /// Sends what may be sent of a snapshot.
    pub(super) fn send(
        &mut self,
        group: GroupId,
        to: NodeId,
        now: MonoMillis,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let Some(transfer) = self.outgoing.get_mut(&(group, to)) else { return Ok(()) };
        let (frames, progress) =
            transfer.frames(self.machinery.chunk_bytes, now).map_err(Failure::Disk)?;
        out.frames.extend(frames.into_iter().map(|frame| (to, frame)));
        if let Progress::Ended { installed } = progress {
            self.resumed += transfer.resumed();
            self.outgoing.remove(&(group, to));
            let ended = Event::SnapshotSent { peer: to, installed };
            self.inbox.push_back(Inbound::Event(group, ended));
        }
        Ok(())
    }

    pub(super) fn send_all(
        &mut self,
        group: GroupId,
        now: MonoMillis,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let own: Vec<_> = self.outgoing.keys().filter(|(of, _)| *of == group).copied().collect();
        own.into_iter().try_for_each(|(_, to)| self.send(group, to, now, out))
    }
}
