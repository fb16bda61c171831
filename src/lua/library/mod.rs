//! What scripts find: the libraries of Lua 5.1 that touch nothing outside, and those that Redis adds.
//!
//! Libraries take no changes, so no script has to make them.

mod arguments;
mod base;
mod bits;
mod coroutines;
mod format;
mod json;
mod matcher;
mod math;
mod message_pack;
mod pattern;
mod records;
mod strings;
mod tables;

use super::meter::Meter;
use super::value::{Constant, Library, Machine, Trouble, Value};
pub(super) use base::{GLOBAL, NEXT, NEXT_ELEMENT};

macro_rules! library {
    ($name:literal, $functions:expr, [$($constant:expr),*]) => {
        Library { name: $name, functions: $functions, constants: &[$($constant),*] }
    };
}

static LIBRARIES: [Library; 8] = [
    library!("string", strings::FUNCTIONS, []),
    library!("table", tables::FUNCTIONS, []),
    library!(
        "math",
        math::FUNCTIONS,
        [("pi", Constant::Number(std::f64::consts::PI)), ("huge", Constant::Number(f64::INFINITY))]
    ),
    library!("cjson", json::FUNCTIONS, [("null", Constant::Null)]),
    library!("cmsgpack", message_pack::FUNCTIONS, []),
    library!("struct", records::FUNCTIONS, []),
    library!("bit", bits::FUNCTIONS, []),
    library!("os", base::OS, []),
];

static COROUTINE: Library = library!("coroutine", coroutines::FUNCTIONS, []);

const VERSION: &str = "_VERSION";

fn libraries(meter: &Meter) -> impl Iterator<Item = &'static Library> + use<> {
    LIBRARIES.iter().chain(meter.has_coroutines().then_some(&COROUTINE))
}

/// All for which [`global`] has something.
pub(super) fn names(meter: &Meter) -> impl Iterator<Item = &'static str> + use<> {
    let libraries = libraries(meter).map(|library| library.name);
    libraries.chain(base::FUNCTIONS.iter().map(|native| native.name)).chain([VERSION])
}

/// What a script finds under a name; `None` if it is not ours.
pub(super) fn global(machine: &mut dyn Machine, name: &[u8]) -> Result<Option<Value>, Trouble> {
    if name == VERSION.as_bytes() {
        return arguments::text(machine, "Lua 5.1").map(Some);
    }
    let library = libraries(machine.meter()).find(|library| library.name.as_bytes() == name);
    let function = || base::FUNCTIONS.iter().find(|native| native.name.as_bytes() == name);
    Ok(library.map(Value::Library).or_else(|| function().map(Value::Native)))
}
