//! Reads a replica to compare it with others (`eraftctl verify`): from a view, by a thread of its own, at its [`Pace`].

use super::apply::{OnView, Source};
use super::metrics;
use super::pace::{Manner, Pace};
use super::shared::Shared;
use super::supervision::guarded;
use crate::ids::Index;
use crate::kv::{Machine, StateDigest};
use crate::net::message::Comparison;
use crate::store::state::Viewed;
use std::sync::Arc;

/// A replica has come to the entry at which it is compared. What this answers has to be called with a view of it.
pub(super) fn compare(shared: &Arc<Shared>, source: Source, index: Index, name: u64) -> OnView {
    let group = source.group;
    shared.comparisons.set(group, name, Comparison::Reading);
    let shared = shared.clone();
    Box::new(move |view| {
        let own = shared.clone();
        let read = move || {
            let rows = Viewed::new(view);
            let read = guarded(|| read(&own, source, name, &rows));
            let done = match read.unwrap_or_else(|panicked| Err(panicked.0)) {
                // Somebody has asked anew.
                Ok(None) => return,
                Ok(Some(digest)) => {
                    metrics::compared(group, index, &digest);
                    Comparison::Read { index, digest }
                }
                Err(trouble) => Comparison::Failed(trouble),
            };
            own.comparisons.set(group, name, done);
        };
        if let Err(error) = std::thread::Builder::new().name("compare".into()).spawn(read) {
            let why = format!("no thread to read with: {error}");
            shared.comparisons.set(group, name, Comparison::Failed(why));
        }
    })
}

/// `None` if nobody waits for it any more.
fn read(
    shared: &Shared,
    source: Source,
    name: u64,
    rows: &Viewed,
) -> Result<Option<StateDigest>, String> {
    let machine = source.state(Machine::open(source.group, source.rows, rows))?;
    let mut pace = Pace::new(Manner::COMPARING);
    let digest = machine.digest(rows, &mut |_| {
        !pace.rest() || shared.comparisons.get(source.group, name) == Comparison::Reading
    });
    if rows.has_failed() {
        Err("a row cannot be read: see the node's log".into())
    } else {
        Ok(digest)
    }
}
