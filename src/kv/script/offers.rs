//! The names in `redis`, for scripts, libraries and functions.

use crate::kv::REDIS_VERSION;
use crate::lua::{Constant, Library, Native};

/// From this feature level on it is called `server` too, as in Valkey (`SERVER_API_NAME` of its `script_lua.h`).
const SERVER_LEVEL: u32 = 42;

/// The variables that have it.
pub(super) fn variables(level: u32) -> &'static [&'static str] {
    if level >= SERVER_LEVEL { &["redis", "server"] } else { &["redis"] }
}

pub(super) fn is_variable(name: &[u8], level: u32) -> bool {
    variables(level).iter().any(|known| known.as_bytes() == name)
}

/// What scripts and functions both find, with those of one of them in their places: `pairs` shows the order.
macro_rules! functions {
    ([$($middle:literal),*], [$($last:literal),*]) => {
        functions!(
            "call", "pcall", "error_reply", "status_reply", "sha1hex", "log", "setresp", "acl_check_cmd",
            $($middle,)* "set_repl" $(, $last)*
        )
    };
    ($($name:literal),*) => {
        &[$(Native {
            name: $name,
            run: |machine, arguments| machine.ask_host($name, arguments.list),
        }),*]
    };
}

pub(super) static REDIS: Library = Library {
    name: "redis",
    functions: functions!(["breakpoint", "debug", "replicate_commands"], []),
    constants: &[
        ("LOG_DEBUG", Constant::Number(0.0)),
        ("LOG_VERBOSE", Constant::Number(1.0)),
        ("LOG_NOTICE", Constant::Number(2.0)),
        ("LOG_WARNING", Constant::Number(3.0)),
        ("REPL_NONE", Constant::Number(0.0)),
        ("REPL_AOF", Constant::Number(1.0)),
        ("REPL_SLAVE", Constant::Number(2.0)),
        ("REPL_REPLICA", Constant::Number(2.0)),
        ("REPL_ALL", Constant::Number(3.0)),
        ("REDIS_VERSION", Constant::Text(REDIS_VERSION)),
        ("REDIS_VERSION_NUM", Constant::Number(REDIS_VERSION_NUMBER)),
    ],
};

/// The same for libraries of functions.
pub(super) static REDIS_OF_FUNCTIONS: Library =
    Library { functions: functions!([], ["register_function"]), ..REDIS };

/// The same once a library has run.
pub(super) static REDIS_OF_CALLS: Library = Library { functions: functions!([], []), ..REDIS };

/// All that Redis shows a library while it loads.
pub(super) static BARE_REDIS: Library = Library {
    name: "redis",
    functions: &[
        Native { name: "log", run: |_, _| Ok(Vec::new()) },
        Native {
            name: "register_function",
            run: |machine, arguments| machine.ask_host("register_function", arguments.list),
        },
    ],
    constants: &[
        ("LOG_DEBUG", Constant::Number(0.0)),
        ("LOG_VERBOSE", Constant::Number(1.0)),
        ("LOG_NOTICE", Constant::Number(2.0)),
        ("LOG_WARNING", Constant::Number(3.0)),
        ("REDIS_VERSION", Constant::Text(REDIS_VERSION)),
        ("REDIS_VERSION_NUM", Constant::Number(REDIS_VERSION_NUMBER)),
    ],
};

/// Eight bits for each part of [`REDIS_VERSION`].
const REDIS_VERSION_NUMBER: f64 = {
    let (text, mut number, mut part, mut at) = (REDIS_VERSION.as_bytes(), 0_u32, 0, 0);
    while at < text.len() {
        if text[at] == b'.' {
            (number, part) = (number << 8 | part, 0);
        } else {
            part = part * 10 + (text[at] - b'0') as u32;
        }
        at += 1;
    }
    (number << 8 | part) as f64
};
