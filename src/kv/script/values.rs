//! Replies as values of Lua, and back, as Redis has it
//! (<https://redis.io/docs/latest/develop/programmability/lua-api/>).

use crate::kv::exceeded;
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use crate::lua::{Excess, Meter, Table, Text, Trouble, Value};
use bytes::Bytes;
use std::rc::Rc;

/// Replies are as deep at most: whoever reads them goes as deep himself.
const DEPTH_MAX: usize = 100;
/// What each part of a reply costs besides its text, so that a small script cannot return endlessly many.
const PART_BYTES: usize = 16;

/// Makes values for one script.
pub(super) struct Maker<'a> {
    pub(super) meter: &'a Rc<Meter>,
    /// The script asked for the types of RESP3.
    pub(super) is_resp3: bool,
    /// The feature level by which scores are written.
    pub(super) level: u32,
}

impl Maker<'_> {
    pub(super) fn text(&self, text: impl Into<Bytes>) -> Result<Value, Trouble> {
        Ok(Value::Text(Text::new(self.meter, text)?))
    }

    /// A table with one field.
    pub(super) fn field(&self, name: &'static str, value: Value) -> Result<Value, Trouble> {
        let table = Table::for_constructor(self.meter, 0, 1)?;
        table.set_name(name, value)?;
        Ok(Value::Table(table))
    }

    pub(super) fn error(&self, error: &ReplyError) -> Result<Value, Trouble> {
        self.field("err", self.text(error.to_string())?)
    }

    fn list<'r>(&self, items: impl IntoIterator<Item = &'r Reply>) -> Result<Value, Trouble> {
        let table = Table::new(self.meter)?;
        for (before, item) in items.into_iter().enumerate() {
            table.push(before, self.value(item)?)?;
        }
        Ok(Value::Table(table))
    }

    fn map(&self, pairs: &[(Reply, Reply)]) -> Result<Value, Trouble> {
        if !self.is_resp3 {
            return self.list(pairs.iter().flat_map(|(key, value)| [key, value]));
        }
        let table = Table::new(self.meter)?;
        for (key, value) in pairs {
            table.set(self.value(key)?, self.value(value)?)?;
        }
        self.field("map", Value::Table(table))
    }

    fn lists(&self, pairs: &[(Reply, Reply)]) -> Result<Value, Trouble> {
        let table = Table::new(self.meter)?;
        for (before, (key, value)) in pairs.iter().enumerate() {
            table.push(before, self.list([key, value])?)?;
        }
        Ok(Value::Table(table))
    }

    /// What a script gets of a reply.
    pub(super) fn value(&self, reply: &Reply) -> Result<Value, Trouble> {
        match reply {
            Reply::Ok => self.field("ok", self.text("OK")?),
            Reply::Status(text) => self.field("ok", self.text(text.clone())?),
            Reply::Integer(number) => Ok(Value::Number(*number as f64)),
            Reply::Bulk(bytes) => self.text(bytes.clone()),
            Reply::Nil | Reply::NilArray if self.is_resp3 => Ok(Value::Nil),
            Reply::Nil | Reply::NilArray => Ok(Value::Bool(false)),
            Reply::Array(items) => self.list(items),
            Reply::Lists(pairs) if !self.is_resp3 => self.lists(pairs),
            Reply::Map(pairs) | Reply::Lists(pairs) => self.map(pairs),
            Reply::Pairs(pairs) if self.is_resp3 => self.lists(pairs),
            Reply::Pairs(pairs) => self.list(pairs.iter().flat_map(|(key, value)| [key, value])),
            Reply::Set(items) if self.is_resp3 => {
                let table = Table::new(self.meter)?;
                for item in items {
                    table.set(self.value(item)?, Value::Bool(true))?;
                }
                self.field("set", Value::Table(table))
            }
            Reply::Set(items) => self.list(items),
            Reply::Double(number) if self.is_resp3 => self.field("double", Value::Number(*number)),
            Reply::Double(number) => self.text(number::score_at(self.level, *number)),
            Reply::Bool(yes) if self.is_resp3 => Ok(Value::Bool(*yes)),
            Reply::Bool(yes) => Ok(Value::Number(f64::from(u8::from(*yes)))),
            Reply::Verbatim(text) | Reply::BigNumber(text) => self.text(text.clone()),
            Reply::Error(error) => self.error(error),
            Reply::Redirect(redirect) => self.error(&redirect.to_error()),
            Reply::Published(_, reply) => self.value(reply),
            Reply::Begins(_) | Reply::Postponed { .. } => {
                self.error(&ReplyError::reply_too_large())
            }
        }
    }
}

/// Without what lies behind the point. What does not fit is the least number, as on the machines that Redis
/// runs on.
#[expect(clippy::cast_possible_truncation, reason = "it fits")]
fn whole(number: f64) -> i64 {
    /// 2^63.
    const END: f64 = 9_223_372_036_854_775_808.0;
    if (-END..END).contains(&number) { number as i64 } else { i64::MIN }
}

fn too_long() -> ReplyError {
    ReplyError::err(format!("the script's reply took too long to make. {}", exceeded::STAYS))
}

/// What a client gets of the value that a script returned.
pub(super) struct Shown {
    pub(super) is_resp3: bool,
    /// All nodes know [`Reply::BigNumber`].
    pub(super) has_big_numbers: bool,
    /// A map or set for which the script has no steps left is an error. Earlier levels cut it short.
    pub(super) tells_excess: bool,
    /// A line that is no UTF-8 counts as it is sent. Earlier levels count it as it came.
    pub(super) counts_mended: bool,
    /// Bytes that it may have.
    pub(super) room: usize,
    /// What stands for a table that lies too deep counts with its text. Earlier levels count none.
    pub(super) counts_depth: bool,
    /// Values that were shown.
    pub(super) parts: usize,
}

impl Shown {
    pub(super) fn of(&mut self, value: &Value) -> Result<Reply, ReplyError> {
        self.reply(value, 0)
    }

    fn take(&mut self, bytes: usize) -> Result<(), ReplyError> {
        let left = self.room.checked_sub(bytes + PART_BYTES);
        self.room = left.ok_or_else(ReplyError::reply_too_large)?;
        Ok(())
    }

    fn reply(&mut self, value: &Value, depth: usize) -> Result<Reply, ReplyError> {
        self.take(0)?;
        self.parts += 1;
        Ok(match value {
            Value::Text(text) => {
                self.take(text.bytes().len())?;
                Reply::Bulk(text.bytes().clone())
            }
            Value::Number(number) => Reply::Integer(whole(*number)),
            Value::Bool(yes) if self.is_resp3 => Reply::Bool(*yes),
            Value::Bool(true) => Reply::Integer(1),
            Value::Table(_) if depth >= DEPTH_MAX => {
                let error = Reply::from(ReplyError::err("reached lua stack limit"));
                if self.counts_depth {
                    self.take(error.bytes())?;
                }
                error
            }
            Value::Table(table) => self.table(table, depth + 1)?,
            _ => Reply::Nil,
        })
    }

    /// The text of an error or a status, if there is room for it.
    fn line(&mut self, text: &Text) -> Result<String, ReplyError> {
        self.take(text.bytes().len())?;
        let line = String::from_utf8_lossy(text.bytes()).into_owned();
        if self.counts_mended && line.len() > text.bytes().len() {
            self.take(line.len() - text.bytes().len())?;
        }
        Ok(line)
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<Reply, ReplyError> {
        let field = |name| match table.field(name) {
            Err(Excess::Steps) => Err(too_long()),
            found => Ok(found.unwrap_or_default()),
        };
        if let Value::Text(text) = field("err")? {
            let line = self.line(&text)?;
            let line = line.strip_prefix('-').unwrap_or(&line).trim_end_matches(['\r', '\n']);
            return Ok(match line.split_once(' ') {
                Some((code, text)) => ReplyError::new(code, text).into(),
                None => ReplyError::new(line, "").into(),
            });
        }
        if let Value::Text(text) = field("ok")? {
            return Ok(Reply::Status(self.line(&text)?));
        }
        if let Value::Number(number) = field("double")? {
            return Ok(Reply::Double(number));
        }
        if let Value::Text(text) = field("big_number")? {
            if self.has_big_numbers {
                return Ok(Reply::BigNumber(self.line(&text)?.replace(['\r', '\n'], " ")));
            }
            self.take(text.bytes().len())?;
            return Ok(Reply::Bulk(text.bytes().clone()));
        }
        if let Value::Table(verbatim) = field("verbatim_string")?
            && let Ok(Value::Text(text)) = verbatim.field("string")
        {
            return Ok(Reply::Verbatim(self.line(&text)?));
        }
        if let Value::Table(map) = field("map")? {
            let mut pairs = Vec::new();
            self.each(&map, |shown, key, value| {
                pairs.push((shown.reply(key, depth)?, shown.reply(value, depth)?));
                Ok(())
            })?;
            return Ok(Reply::Map(pairs));
        }
        if let Value::Table(set) = field("set")? {
            let mut items = Vec::new();
            self.each(&set, |shown, key, _| {
                items.push(shown.reply(key, depth)?);
                Ok(())
            })?;
            return Ok(Reply::Set(items));
        }
        let mut items = Vec::new();
        // As in Redis, the first nil ends the list.
        loop {
            match table.get(&Value::Number((items.len() + 1) as f64)) {
                Value::Nil => return Ok(Reply::Array(items)),
                value => items.push(self.reply(&value, depth)?),
            }
        }
    }

    fn each(
        &mut self,
        table: &Table,
        mut show: impl FnMut(&mut Self, &Value, &Value) -> Result<(), ReplyError>,
    ) -> Result<(), ReplyError> {
        let mut key = Value::Nil;
        loop {
            match table.next(&key) {
                Ok(Some((next, value))) => {
                    show(self, &next, &value)?;
                    key = next;
                }
                Err(_) if self.tells_excess => return Err(too_long()),
                Ok(None) | Err(_) => return Ok(()),
            }
        }
    }
}
