//! MONITOR: connections that are shown what the clients of this node send, and what scripts do here.

use crate::actors::ear::{Ear, Heard};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::UNIX_EPOCH;

/// A line ends with `...` after about so many bytes.
const LINE_BYTES_MAX: usize = 1024 * 1024;

/// See the module's first line.
#[derive(Debug, Default)]
pub(super) struct Monitors {
    is_any: AtomicBool,
    ears: RwLock<BTreeMap<u64, Arc<Ear>>>,
}

impl Monitors {
    pub(super) fn is_any(&self) -> bool {
        self.is_any.load(Relaxed)
    }

    /// The connection of this number is one from now on, or no more.
    pub(super) fn set(&self, id: u64, ear: Option<Arc<Ear>>) {
        let mut ears = self.ears.write().unwrap_or_else(PoisonError::into_inner);
        ears.remove(&id);
        ears.extend(ear.map(|ear| (id, ear)));
        self.is_any.store(!ears.is_empty(), Relaxed);
    }

    pub(super) fn show<'a>(
        &self,
        database: u8,
        client: impl Display,
        words: impl Iterator<Item = &'a [u8]>,
    ) {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        let mut line =
            format!("{}.{:06} [{database} {client}]", now.as_secs(), now.subsec_micros());
        for word in words {
            if line.len() + word.len() > LINE_BYTES_MAX {
                line.push_str(" ...");
                break;
            }
            quote(word, &mut line);
        }
        let heard = Heard::Command(line.into());
        let ears = self.ears.read().unwrap_or_else(PoisonError::into_inner);
        ears.values().for_each(|ear| ear.hear(heard.clone()));
    }
}

/// As redis-cli reads it.
fn quote(word: &[u8], line: &mut String) {
    line.push_str(" \"");
    for byte in word {
        match byte {
            b'\'' => line.push('\''),
            7 => line.push_str("\\a"),
            8 => line.push_str("\\b"),
            _ => line.extend(byte.escape_ascii().map(char::from)),
        }
    }
    line.push('"');
}
