//! `math`
//!
//! Each C library computes a logarithm somewhat differently in the last digit, and all replicas must agree: so
//! these are those of the crate `libm`, whatever the system.

use super::arguments::Answer;
use crate::lua::value::{Arguments, Machine, Native, Value};

macro_rules! of_one {
    ($name:literal, $function:expr) => {
        Native {
            name: $name,
            run: |_, arguments| {
                let function: fn(f64) -> f64 = $function;
                Ok(vec![Value::Number(function(arguments.number(0)?))])
            },
        }
    };
}

macro_rules! of_two {
    ($name:literal, $function:expr) => {
        Native {
            name: $name,
            run: |_, arguments| {
                let function: fn(f64, f64) -> f64 = $function;
                Ok(vec![Value::Number(function(arguments.number(0)?, arguments.number(1)?))])
            },
        }
    };
}

pub(super) static FUNCTIONS: &[Native] = &[
    of_one!("abs", f64::abs),
    of_one!("acos", libm::acos),
    of_one!("asin", libm::asin),
    of_one!("atan", libm::atan),
    of_two!("atan2", libm::atan2),
    of_one!("ceil", f64::ceil),
    of_one!("cos", libm::cos),
    of_one!("cosh", libm::cosh),
    of_one!("deg", |number| number / (std::f64::consts::PI / 180.0)),
    of_one!("exp", libm::exp),
    of_one!("floor", f64::floor),
    of_two!("fmod", libm::fmod),
    Native {
        name: "frexp",
        run: |_, arguments| {
            let (part, power) = libm::frexp(arguments.number(0)?);
            Ok(vec![Value::Number(part), Value::Number(power.into())])
        },
    },
    Native {
        name: "ldexp",
        run: |_, arguments| {
            let power = arguments.integer(1)?.clamp(-10_000, 10_000);
            let power = i32::try_from(power).unwrap_or(0);
            Ok(vec![Value::Number(libm::ldexp(arguments.number(0)?, power))])
        },
    },
    of_one!("log", libm::log),
    of_one!("log10", libm::log10),
    Native { name: "max", run: |_, arguments| best(&arguments, |one, other| one > other) },
    Native { name: "min", run: |_, arguments| best(&arguments, |one, other| one < other) },
    of_two!("mod", libm::fmod),
    Native {
        name: "modf",
        run: |_, arguments| {
            let number = arguments.number(0)?;
            let rest = if number.is_infinite() { 0.0 } else { number.fract() };
            Ok(vec![Value::Number(number.trunc()), Value::Number(rest)])
        },
    },
    Native {
        name: "pow",
        run: |machine, arguments| {
            let (base, exponent) = (arguments.number(0)?, arguments.number(1)?);
            Ok(vec![Value::Number(crate::lua::number::power(machine.meter(), base, exponent))])
        },
    },
    of_one!("rad", |number| number * (std::f64::consts::PI / 180.0)),
    Native { name: "random", run: random },
    Native {
        name: "randomseed",
        run: |machine, arguments| {
            machine.seed(arguments.integer(0)?.cast_unsigned());
            Ok(Vec::new())
        },
    },
    of_one!("sin", libm::sin),
    of_one!("sinh", libm::sinh),
    of_one!("sqrt", f64::sqrt),
    of_one!("tan", libm::tan),
    of_one!("tanh", libm::tanh),
];

fn best(arguments: &Arguments, is_better: fn(f64, f64) -> bool) -> Answer {
    let mut best = arguments.number(0)?;
    for at in 1..arguments.list.len() {
        let number = arguments.number(at)?;
        if is_better(number, best) {
            best = number;
        }
    }
    Ok(vec![Value::Number(best)])
}

fn random(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    /// As many as a number tells apart.
    const PARTS: f64 = (1_u64 << 53) as f64;
    let part = (machine.random() >> 11) as f64 / PARTS;
    let (from, to) = match arguments.list.len() {
        0 => return Ok(vec![Value::Number(part)]),
        1 => (1, arguments.integer(0)?),
        2 => (arguments.integer(0)?, arguments.integer(1)?),
        _ => return Err("wrong number of arguments".into()),
    };
    if from > to {
        return Err(arguments.bad(arguments.list.len() - 1, "interval is empty"));
    }
    let count = to as f64 - from as f64 + 1.0;
    Ok(vec![Value::Number((part * count).floor() + from as f64)])
}
