//! Commands on keys, whatever their values: DEL, EXISTS, TYPE, RENAME, COPY, OBJECT.

use super::fault::{Answer, DamagedRow, Fault};
use super::layout::{Held, row_overhead};
use super::slot::Life;
use super::state::Machine;
use crate::database::split;
use crate::ids::Bucket;
use crate::kv::command::Describe;
use crate::kv::events::Class;
use crate::kv::exceeded;
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use crate::rows::Rows;
use crate::time::UnixMillis;
use bytes::Bytes;

/// Bytes of nodes that RENAME to another bucket and COPY copy at most: about what ZUNIONSTORE and its kin make, whose
/// results are often renamed. Below this feature level half of that.
const COPY_BYTES_MAX: u64 = 64 * 1024 * 1024;
const LARGE_COPY_LEVEL: u32 = 24;
/// From this feature level on a larger one is refused with what to do instead.
const WAY_OUT_LEVEL: u32 = 11;
/// The longest value that OBJECT ENCODING calls `embstr`, bytes; as in Redis.
const EMBSTR_BYTES_MAX: usize = 44;

impl Machine {
    pub(super) fn del(&mut self, rows: &mut impl Rows, keys: &[Bytes]) -> Answer {
        self.check_keys(keys)?;
        let mut removed = 0;
        for key in keys {
            let slot = self.find(rows, key)?;
            if slot.live.is_some() {
                removed += 1;
                self.notes.changed(Class::Generic, "del", key);
            }
            self.remove(rows, slot);
        }
        Ok(Reply::Integer(removed))
    }

    pub(super) fn exists(&self, rows: &impl Rows, keys: &[Bytes]) -> Answer {
        let mut found = 0;
        for key in keys {
            found += i64::from(self.look_up(rows, key)?.live.is_some());
        }
        Ok(Reply::Integer(found))
    }

    pub(super) fn type_of(&self, rows: &impl Rows, key: &Bytes) -> Answer {
        let held = self.look_up(rows, key)?.live;
        let collection = held.as_ref().map(Held::collection).transpose()?;
        Ok(Reply::Status(match collection {
            None => "none".to_owned(),
            Some(None) => "string".to_owned(),
            Some(Some(collection)) => collection.kind().name().to_owned(),
        }))
    }

    pub(super) fn rename(
        &mut self,
        rows: &mut impl Rows,
        from: &Bytes,
        to: &Bytes,
        if_absent: bool,
    ) -> Answer {
        let mut source = self.find(rows, from)?;
        let held = source.live.take().ok_or_else(|| ReplyError::err("no such key"))?;
        let done = if from == to {
            // Of RENAMENX the new name is taken.
            !if_absent
        } else {
            let target = self.find(rows, to)?;
            let free = !if_absent || target.live.is_none();
            if free {
                let life = Life::of(&held);
                let held = if source.bucket() == target.bucket() {
                    self.remove_row(rows, source);
                    held
                } else {
                    let held = self.copied(rows, held, source.bucket(), target.bucket())?;
                    self.remove(rows, source);
                    held
                };
                self.abandon_tree(rows, &target);
                self.keep(rows, target.anew(), life, &held)?;
                let is_move = split(from).0 != split(to).0;
                let events =
                    if is_move { ["move_from", "move_to"] } else { ["rename_from", "rename_to"] };
                self.notes.changed(Class::Generic, events[0], from);
                self.notes.changed(Class::Generic, events[1], to);
            }
            free
        };
        Ok(if if_absent { Reply::flag(done) } else { Reply::Ok })
    }

    pub(super) fn copy(
        &mut self,
        rows: &mut impl Rows,
        from: &Bytes,
        to: &Bytes,
        replace: bool,
    ) -> Answer {
        if from == to {
            return Err(ReplyError::err("source and destination objects are the same").into());
        }
        let mut source = self.find(rows, from)?;
        let Some(held) = source.live.take() else { return Ok(Reply::flag(false)) };
        let target = self.find(rows, to)?;
        if target.live.is_some() && !replace {
            return Ok(Reply::flag(false));
        }
        let held = self.copied(rows, held, source.bucket(), target.bucket())?;
        self.abandon_tree(rows, &target);
        self.keep(rows, target.anew(), Life::of(&held), &held)?;
        self.notes.changed(Class::Generic, "copy_to", to);
        Ok(Reply::flag(true))
    }

    /// A value for another key: of a collection with copies of its nodes.
    fn copied(
        &mut self,
        rows: &mut impl Rows,
        held: Held,
        from: Bucket,
        to: Bucket,
    ) -> Result<Held, Fault> {
        let Some(mut copy) = held.collection()?.filter(|copy| copy.trunk().id > 0) else {
            return Ok(held);
        };
        let most = match self.budget.level() {
            LARGE_COPY_LEVEL.. => COPY_BYTES_MAX,
            _ => COPY_BYTES_MAX / 2,
        };
        if copy.trunk().bytes > most {
            let mut text = format!("{}{most} bytes are not copied", exceeded::COPY);
            if self.budget.level() >= WAY_OUT_LEVEL {
                text += "; RENAME takes any size if both names have the same {tag}";
            }
            return Err(ReplyError::err(text).into());
        }
        let (tree, new) = (copy.trunk().id, self.trees.next());
        for (node, value) in self.nodes_of(rows, from, tree)? {
            self.put_part(rows, to, (new, node), Some(value.into()));
            self.trees.added += 1;
        }
        copy.trunk_mut().id = new;
        let mut value = Vec::with_capacity(copy.row_bytes());
        copy.write(&mut value);
        Ok(Held { value: value.into(), ..held })
    }

    pub(super) fn describe(
        &self,
        rows: &impl Rows,
        key: &Bytes,
        what: Describe,
        now: UnixMillis,
    ) -> Answer {
        let Some(held) = self.find(rows, key)?.live else { return Ok(Reply::Nil) };
        // To remember the use of a key, every read would have to be a write. The Redis ports put what they know in
        // the place of these errors.
        let untracked = |text| Err(ReplyError::err(text).into());
        match what {
            Describe::Encoding => Ok(Reply::text(encoding(&held, self.budget.level())?)),
            Describe::Memory => {
                let bytes = (row_overhead(held.deadline) + key.len()) as u64 + held.bytes()?;
                Ok(Reply::Integer(i64::try_from(bytes).unwrap_or(i64::MAX)))
            }
            Describe::MillisLeft => Ok(Reply::Integer(
                held.deadline.map_or(-1, |end| end.0.saturating_sub(now.0).cast_signed()),
            )),
            // No two keys share a value.
            Describe::References => Ok(Reply::Integer(1)),
            Describe::IdleTime => untracked("Keys are never evicted, idle time not tracked."),
            Describe::Frequency => {
                untracked("An LFU maxmemory policy is not selected, access frequency not tracked.")
            }
        }
    }
}

fn encoding(held: &Held, level: u32) -> Result<&'static str, DamagedRow> {
    Ok(match held.collection()? {
        Some(collection) => collection.encoding(level),
        None if number::integer(&held.value).is_some() => "int",
        None if held.value.len() <= EMBSTR_BYTES_MAX => "embstr",
        None => "raw",
    })
}
