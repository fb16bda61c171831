//! Global variables. A script uses few of them, so each is put into `_G` when it is first asked for.

use super::Vm;
use crate::lua::library;
use crate::lua::value::{Table, Text, Trouble, Value};

impl Vm<'_> {
    /// A variable that nobody has asked for yet.
    pub(super) fn global(&mut self, name: &Value) -> Result<Value, Trouble> {
        let Value::Text(text) = name else { return Ok(Value::Nil) };
        let text = text.bytes().clone();
        let found = match text.as_ref() {
            name if self.host.is_bare() => self.host.global(name),
            b"_G" => Some(Value::Table(self.globals.clone())),
            name => match library::global(self, name)? {
                Some(found) => Some(found),
                None => self.host.global(name),
            },
        };
        let Some(found) = found else { return Err(nonexistent(&text)) };
        self.globals.loosen();
        self.globals.set(name.clone(), found.clone())?;
        if text == "_G" {
            let meta = Table::new(&self.meter)?;
            meta.set_name("__index", Value::Native(&library::GLOBAL))?;
            meta.fix();
            self.globals.set_meta(Some(meta))?;
        }
        self.globals.fix();
        if text == "_G" && self.meter.follows_lua() {
            self.fill_globals()?;
        }
        Ok(found)
    }

    /// `rawget` and `pairs` ask no metatable.
    fn fill_globals(&mut self) -> Result<(), Trouble> {
        for name in library::names(&self.meter).chain(self.host.names().iter().copied()) {
            let name = Value::Text(Text::new(&self.meter, name)?);
            if self.globals.find(&name).is_none() {
                self.global(&name)?;
            }
        }
        Ok(())
    }
}

pub(super) fn nonexistent(name: &[u8]) -> Trouble {
    let name = String::from_utf8_lossy(name);
    format!("Script attempted to access nonexistent global variable '{name}'").into()
}
