//! `coroutine`, as `lbaselib.c` of Lua 5.1 has it.

use super::arguments::{Answer, text};
use crate::effort::Cost;
use crate::lua::number;
use crate::lua::value::{Arguments, Body, Function, Machine, Native, Thread, Trouble, Value};
use std::rc::Rc;

pub(super) static FUNCTIONS: &[Native] = &[
    Native { name: "create", run: |machine, arguments| Ok(vec![create(machine, &arguments)?]) },
    Native { name: "resume", run: resume },
    Native {
        name: "running",
        run: |machine, _| Ok(vec![machine.running().map_or(Value::Nil, Value::Thread)]),
    },
    Native {
        name: "status",
        run: |machine, arguments| Ok(vec![text(machine, thread(&arguments)?.status.get().name())?]),
    },
    Native {
        name: "wrap",
        run: |machine, arguments| {
            Ok(vec![Function::native(machine.meter(), &WRAPPED, create(machine, &arguments)?)?])
        },
    },
    Native { name: "yield", run: |machine, arguments| Err(machine.suspend(arguments.list)) },
];

static WRAPPED: Native = Native { name: "wrapped", run: resume_wrapped };

fn create(machine: &dyn Machine, arguments: &Arguments) -> Result<Value, Trouble> {
    let function = arguments.get(0);
    if !matches!(&function, Value::Function(function) if matches!(function.body, Body::Lua(..))) {
        return Err(arguments.bad(0, "Lua function expected"));
    }
    machine.meter().spend(Cost::Elements(1));
    Ok(Thread::made(machine.meter(), function)?)
}

fn thread(arguments: &Arguments) -> Result<Rc<Thread>, Trouble> {
    match arguments.get(0) {
        Value::Thread(thread) => Ok(thread),
        _ => Err(arguments.bad(0, "coroutine expected")),
    }
}

fn resume(machine: &mut dyn Machine, mut arguments: Arguments) -> Answer {
    let thread = thread(&arguments)?;
    arguments.list.remove(0);
    let error = match machine.resume(&thread, arguments.list) {
        Ok(mut results) => {
            results.insert(0, Value::Bool(true));
            return Ok(results);
        }
        // Redis unwraps the error of a command in `pcall` alone.
        Err(Trouble::Error(value, _)) => value,
        Err(Trouble::Text(message)) => text(machine, message)?,
        Err(excess) => return Err(excess),
    };
    Ok(vec![Value::Bool(false), error])
}

/// An error that is a text gets the line of this call too.
fn resume_wrapped(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let Value::Thread(thread) = &arguments.own else { unreachable!("`wrap` has made it") };
    machine.resume(thread, arguments.list).map_err(|trouble| match &trouble {
        Trouble::Error(Value::Number(number), _) => number::show(*number).into(),
        Trouble::Error(Value::Text(text), _) => {
            machine.meter().spend(Cost::Scan(text.bytes().len()));
            str::from_utf8(text.bytes()).map_or_else(|_| trouble.clone(), Trouble::from)
        }
        _ => trouble,
    })
}
