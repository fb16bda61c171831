//! INCR and INCRBYFLOAT with their kin: values that are numbers.

use super::fault::Answer;
use super::slot::Life;
use super::state::Machine;
use crate::kv::decimal;
use crate::kv::events::Class;
use crate::kv::number::{self, SumError};
use crate::kv::reply::{Reply, ReplyError};
use crate::rows::Rows;
use bytes::Bytes;

impl Machine {
    pub(super) fn incr_by(&mut self, rows: &mut impl Rows, key: &Bytes, by: i64) -> Answer {
        let mut slot = self.find_text(rows, key)?;
        let held = slot.live.take();
        let before = match &held {
            Some(held) => number::integer(&held.value).ok_or_else(ReplyError::not_an_integer)?,
            None => 0,
        };
        let overflow = || ReplyError::err("increment or decrement would overflow");
        let after = before.checked_add(by).ok_or_else(overflow)?;
        let mut digits = itoa::Buffer::new();
        let text = digits.format(after);
        self.check_size(text.len() as u64)?;
        self.put(rows, slot, held.as_ref().map_or(Life::Endless, Life::of), text.as_bytes());
        self.notes.changed(Class::String, "incrby", key);
        Ok(Reply::Integer(after))
    }

    pub(super) fn incr_by_sum(
        &mut self,
        rows: &mut impl Rows,
        key: &Bytes,
        by: &Bytes,
        sum: impl Fn(&[u8], &[u8]) -> Result<String, SumError>,
    ) -> Answer {
        let mut slot = self.find_text(rows, key)?;
        let held = slot.live.take();
        let before = held.as_ref().map_or(&b"0"[..], |held| &held.value);
        [before, by].into_iter().for_each(|text| self.effort.spend(decimal::cost(text)));
        let text = sum(before, by).map_err(SumError::to_reply)?;
        self.check_size(text.len() as u64)?;
        self.put(rows, slot, held.as_ref().map_or(Life::Endless, Life::of), text.as_bytes());
        self.notes.changed(Class::String, "incrbyfloat", key);
        Ok(Reply::text(text))
    }
}
