//! `redis.log`. Nothing replicated depends on it, so nothing is charged, and its work is bounded.

use super::Keeper;
use crate::kv::calls::Logged;
use crate::lua::{Value, show_number};

/// With its default `loglevel` Redis drops what is below a notice.
const NOTICE: f64 = 2.0;
const WARNING: f64 = 3.0;
const LINE_BYTES_MAX: usize = 1024;

pub(super) fn log(keeper: &dyn Keeper, name: impl Fn() -> String, level: f64, words: &[Value]) {
    if level >= NOTICE {
        keeper.log(&|| Logged { script: name(), is_warning: level >= WARNING, text: line(words) });
    }
}

/// As `luaLogCommand` of Redis: texts and numbers, apart by blanks.
fn line(words: &[Value]) -> String {
    let mut line = Vec::new();
    for (at, word) in words.iter().enumerate() {
        let number;
        let word: &[u8] = match word {
            _ if line.len() >= LINE_BYTES_MAX => break,
            Value::Text(text) => text.bytes(),
            Value::Number(value) => {
                number = show_number(*value);
                number.as_bytes()
            }
            _ => continue,
        };
        line.extend((at > 0).then_some(b' '));
        line.extend(word.iter().take(LINE_BYTES_MAX - line.len()));
    }
    String::from_utf8_lossy(&line).into_owned()
}
