//! What the functions of our library may ask of the machine.

use super::{SHOWN_CHARS, Vm};
use crate::chance::Chance;
use crate::effort::Cost;
use crate::lua::library;
use crate::lua::meter::Meter;
use crate::lua::value::{Body, Code, Function, Machine, Table, Text, Thread, Trouble, Value};
use std::collections::BTreeMap;
use std::rc::Rc;

impl Machine for Vm<'_> {
    fn meter(&self) -> &Rc<Meter> {
        &self.meter
    }

    fn call(&mut self, function: &Value, arguments: Vec<Value>) -> Result<Vec<Value>, Trouble> {
        self.run(function, arguments)
    }

    fn resume(&mut self, thread: &Rc<Thread>, values: Vec<Value>) -> Result<Vec<Value>, Trouble> {
        self.switch_to(thread, values)
    }

    fn suspend(&mut self, values: Vec<Value>) -> Trouble {
        self.leave_with(values)
    }

    fn running(&self) -> Option<Rc<Thread>> {
        self.running.as_ref().map(|running| running.thread.clone())
    }

    fn ask_host(&mut self, name: &str, arguments: Vec<Value>) -> Result<Vec<Value>, Trouble> {
        self.host.call(&self.meter, name, arguments)
    }

    fn ask_global(&mut self, name: &Value) -> Result<Value, Trouble> {
        self.global(name)
    }

    fn is_less(&mut self, one: &Value, other: &Value) -> Result<bool, Trouble> {
        Vm::is_less(self, one, other, false)
    }

    fn index(&mut self, object: &Value, key: &Value) -> Result<Value, Trouble> {
        Vm::index(self, object.clone(), key)
    }

    fn text_meta(&mut self) -> Result<Table, Trouble> {
        if let Some(meta) = &self.text_meta {
            return Ok(meta.clone());
        }
        let name = Value::Text(Text::new(&self.meter, "string")?);
        let texts = match self.globals.get(&name) {
            // Texts have their methods all the same.
            _ if self.host.is_bare() => library::global(self, b"string")?.unwrap_or_default(),
            Value::Nil => self.global(&name)?,
            found => found,
        };
        let meta = Table::new(&self.meter)?;
        meta.set_name("__index", texts)?;
        meta.fix();
        self.text_meta = Some(meta.clone());
        Ok(meta)
    }

    fn random(&mut self) -> u64 {
        self.chance.next()
    }

    fn seed(&mut self, seed: u64) {
        self.chance = Chance::seeded(seed);
    }

    fn position(&self, level: usize) -> Option<String> {
        let frames = self.frames.len().checked_sub(level)?;
        let at = if level == 0 { self.at } else { self.frames.get(frames.checked_sub(1)?)?.at };
        Some(format!("{}:{}: ", self.name, self.line_at(frames, at)?))
    }

    fn settings(&mut self) -> &mut BTreeMap<&'static str, i64> {
        &mut self.settings
    }

    fn load(&mut self, text: &[u8]) -> Result<Value, Trouble> {
        // What it becomes is larger than the text, and is counted before it is there.
        self.meter.walk(text.len() * 64)?;
        self.meter.has_room(text.len() * 64)?;
        let kept = Rc::new(self.meter.keep(text.len() * 64)?);
        if !self.meter.has_quirks() {
            self.meter.spend(Cost::Elements(text.len()));
        }
        let function = crate::lua::compile(text, self.host.grammar()).map_err(|trouble| {
            let first = String::from_utf8_lossy(
                text.split(|byte| *byte == b'\n').next().unwrap_or_default(),
            );
            let shown: String = first.chars().take(SHOWN_CHARS).collect();
            let more = if shown.len() < text.len() { "..." } else { "" };
            Trouble::Text(format!("[string \"{shown}{more}\"]:{}: {}", trouble.line, trouble.text))
        })?;
        let code = Code::load(&self.meter, &function, Some(kept))?;
        Ok(Function::made(&self.meter, Body::Lua(code, Vec::new()))?)
    }
}
