//! The keys that the present entry has taken into the hand: collections are changed there, and written once,
//! when something else looks at their rows or the entry is over. So a thousand pushes to a list write its
//! last node once.

use super::foresight::FORESEEN_NODES;
use super::hand::{Hand, Opened};
use super::notes::{Notes, Presence};
use super::slot::{Life, Slot};
use super::state::Machine;
use crate::controls::{Control, active};
use crate::ids::Bucket;
use crate::kv::command::Command;
use crate::kv::events::Class;
use crate::kv::keys::{Collection, Entry, Value};
use crate::rows::Rows;

/// With more bytes it is cleared before the entry is over.
const DESK_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The same for nodes that have changed, of which a short command may bring 16 KiB. This limit is more than an entry
/// may write, so no node is written twice because of it.
pub(super) const CHANGED_BYTES_MAX: usize = 256 * 1024 * 1024;
/// From these feature levels on.
const DESK_LEVEL: u32 = 4;
const NODES_LEVEL: u32 = 15;
/// From this one on it outlasts commands that do not look at its keys, while it has no more bytes than these: to write
/// them may count as the work of somebody else's script.
const LASTING_LEVEL: u32 = 31;
const LASTING_BYTES_MAX: usize = 1024 * 1024;

/// A key, and what happened to it.
pub(super) type DeskEvent = (Vec<u8>, Class, &'static str);

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Desk {
    pub(super) keys: Hand,
    /// What they and their changes take, about.
    pub(super) bytes: usize,
    /// What their nodes take that have changed.
    pub(super) node_bytes: usize,
    /// What was put here since those that had not changed went, about.
    looked_at: usize,
    /// The events of the last command, if anybody listens.
    pub(super) events: Vec<DeskEvent>,
    /// No client has asked: what is looked up is neither hit nor miss.
    pub(super) is_rehearsal: bool,
}

impl Desk {
    pub(super) fn for_rehearsal() -> Self {
        Self { is_rehearsal: true, ..Self::default() }
    }

    pub(super) fn is_full(&self, level: u32) -> bool {
        level >= DESK_LEVEL && self.bytes > DESK_BYTES_MAX
            || level >= NODES_LEVEL && self.node_bytes > CHANGED_BYTES_MAX
    }

    pub(super) fn may_last(&self, level: u32) -> bool {
        level >= LASTING_LEVEL && self.bytes + self.node_bytes <= LASTING_BYTES_MAX
    }

    /// Notes the events of the last command, and which keys came and went with them.
    pub(super) fn tell(&mut self, notes: &Notes) {
        for (key, class, event) in self.events.drain(..) {
            let Some(Opened { slot, entry, .. }) = self.keys.open(&key) else { continue };
            let is_there = entry.value().is_some();
            notes.written(slot.key(), slot.presence, is_there);
            notes.changed(class, event, slot.key());
            if !is_there && event != "del" {
                notes.event(Class::Generic, "del", slot.key());
            }
            slot.presence = if is_there { Presence::There } else { Presence::Absent };
        }
    }

    /// Puts a key here. Those that one command only looks at do not pile up.
    pub(super) fn put(&mut self, key: Box<Opened>) {
        let bytes = key.slot.row().len() + key.entry.bytes();
        if self.looked_at > DESK_BYTES_MAX {
            self.keys.retain(|entry| entry.changes().0);
            self.looked_at = 0;
        }
        self.looked_at += bytes;
        self.bytes += bytes;
        self.keys.add(key);
    }
}

/// At which rows of keys a command looks. Those that it has within it are judged in their turn.
enum Sight {
    NoRow,
    OwnKeys,
    AnyRow,
}

fn sight(command: &Command) -> Sight {
    match command {
        Command::Together { watched, .. } if !watched.is_empty() => Sight::AnyRow,
        Command::Together { .. } | Command::At(_) | Command::Publish(_) => Sight::NoRow,
        Command::Get { .. }
        | Command::Set { .. }
        | Command::SetNx { .. }
        | Command::GetDel { .. }
        | Command::GetEx { .. }
        | Command::IncrBy { .. }
        | Command::MGet { .. }
        | Command::MSet { .. }
        | Command::Del { .. }
        | Command::Exists { .. }
        | Command::Type { .. }
        | Command::Expire { .. }
        | Command::Ttl { .. }
        | Command::Persist { .. } => Sight::OwnKeys,
        // One that only reads goes past the desk.
        script if script.has_script() && script.is_write() => Sight::NoRow,
        _ => Sight::AnyRow,
    }
}

impl Machine {
    /// Writes down what a command may look at that works on rows, and not on the desk.
    pub(super) fn clear_desk_for(&mut self, rows: &mut impl Rows, command: &Command) {
        // Every key on it counts. Each command on strings comes by here.
        if self.desk.bytes == 0 {
            return;
        }
        match sight(command) {
            _ if !self.desk.may_last(self.budget.level()) => self.clear_desk(rows),
            Sight::AnyRow => self.clear_desk(rows),
            Sight::OwnKeys => command.each_key(|key| self.take_off_desk(rows, key)),
            Sight::NoRow => {}
        }
    }

    fn take_off_desk(&mut self, rows: &mut impl Rows, key: &[u8]) {
        if let Some(key) = self.desk.keys.remove(key) {
            self.write_if_changed(rows, key.slot, key.entry);
        }
    }

    /// Writes down what has changed on the desk.
    pub(super) fn clear_desk(&mut self, rows: &mut impl Rows) {
        for key in std::mem::take(&mut self.desk).keys.into_sorted() {
            self.write_if_changed(rows, key.slot, key.entry);
        }
    }

    fn write_if_changed(&mut self, rows: &mut impl Rows, slot: Slot, entry: Entry) {
        let (is_changed, is_replaced) = entry.changes();
        if !is_changed {
            return;
        }
        if is_replaced || active(Control::SweepLivingTree) {
            self.abandon_tree(rows, &slot);
        }
        self.write_entry(rows, slot, entry);
    }

    pub(super) fn write_entry(&mut self, rows: &mut impl Rows, slot: Slot, mut entry: Entry) {
        let is_there = entry.value().is_some();
        let deadline = entry.deadline();
        match entry.take_value() {
            Some(Value::Text(text)) => {
                let life = deadline.map_or(Life::Endless, Life::Until);
                self.put(rows, slot, life, &text);
            }
            Some(Value::Collection(mut held)) => {
                self.write_nodes(rows, slot.bucket(), &mut held);
                if is_there {
                    self.put_collection(rows, slot, deadline, &held);
                } else {
                    self.remove_row(rows, slot);
                }
            }
            None => self.remove_row(rows, slot),
        }
    }

    pub(super) fn write_nodes(
        &mut self,
        rows: &mut impl Rows,
        bucket: Bucket,
        held: &mut Collection,
    ) {
        let trunk = held.trunk_mut();
        let changed = trunk.take_changed();
        self.trees.added += trunk.take_added();
        if trunk.id == 0 && !changed.is_empty() && trunk.bytes > 0 {
            trunk.id = self.trees.next();
        }
        let tree = trunk.id;
        if trunk.bytes == 0 {
            // It has no nodes any more: should it get some again, they are another tree's.
            trunk.reset();
        }
        // What came and went within the entry has no row.
        let mut changed = changed.into_iter();
        while tree > 0 && changed.len() > 0 {
            let next = changed.as_slice().keys().take(FORESEEN_NODES);
            self.foresee_nodes(rows, bucket, tree, next.copied());
            for (node, page) in changed.by_ref().take(FORESEEN_NODES) {
                self.put_part(rows, bucket, (tree, node), page);
            }
        }
    }
}
