//! Reads a replica for a backup (`eraftctl backup`): from a view, by a thread of its own, as fast as it is fetched and its
//! [`Pace`] allows.

use super::apply::{OnView, Source};
use super::pace::{Manner, Pace};
use super::savings;
use super::shared::Shared;
use super::supervision::guarded;
use crate::kv::{Cut, Machine, Saved};
use crate::net::message::SavedPiece;
use crate::store::state::Viewed;
use bytes::Bytes;
use std::time::Duration;

/// Bytes of a piece, about.
const PIECE_BYTES: usize = 1024 * 1024;
/// A large element is cut: a piece has to come through a slow link in time.
const PIECE_BYTES_MAX: usize = 2 * PIECE_BYTES;
/// Whoever fetches a backup may be away for so long. Its view keeps old rows alive.
const PATIENCE: Duration = Duration::from_secs(300);

/// A replica has come to the entry at which it is backed up. What this answers has to be called with a view of it.
pub(super) fn save(shared: &Shared, source: Source, name: u64) -> OnView {
    let reader = shared.savings.begin(source.group, name);
    Box::new(move |view| {
        let read = move || {
            let rows = Viewed::new(view);
            let last = guarded(|| read(source, &reader, &rows));
            let last = match last {
                _ if rows.has_failed() => Err(SavedPiece::UNREADABLE.into()),
                last => last.unwrap_or_else(|panicked| Err(panicked.0)),
            };
            drop(rows);
            let last = last.unwrap_or_else(|why| Some(SavedPiece::Failed(why)));
            if last.is_some_and(|last| reader.put(last, PATIENCE)) {
                reader.linger(PATIENCE);
            }
        };
        if let Err(error) = std::thread::Builder::new().name("backup".into()).spawn(read) {
            tracing::warn!(group = source.group.0, "no thread to read a backup with: {error}");
        }
    })
}

/// The last piece; `None` if nobody waits for it any more.
fn read(
    source: Source,
    reader: &savings::Source,
    rows: &Viewed,
) -> Result<Option<SavedPiece>, String> {
    let Ok(plan) = reader.plan.recv_timeout(PATIENCE) else { return Ok(None) };
    let machine = source.state(Machine::open_to_read(source.group, source.rows, rows))?;
    let (mut pace, mut goes_on) = (Pace::new(Manner::SAVING), false);
    let saved = machine.save(rows, plan.ahead, &plan.known, &mut |bytes, cut| {
        pace.rest();
        // Others wait while a value goes on.
        let is_due = bytes.len() >= PIECE_BYTES || (goes_on && cut != Cut::Value);
        if bytes.is_empty() || !(is_due || cut == Cut::End) {
            return true;
        }
        goes_on = cut == Cut::Value;
        let (mut rest, mut is_wanted) = (Bytes::from(std::mem::take(bytes)), true);
        while is_wanted && !rest.is_empty() {
            let bytes = rest.split_to(rest.len().min(PIECE_BYTES_MAX));
            let goes_on = goes_on || !rest.is_empty();
            is_wanted = reader.put(SavedPiece::Keys { bytes, goes_on }, PATIENCE);
        }
        pace.begin();
        is_wanted
    });
    let saved = saved.map_err(|row| row.to_string())?;
    Ok(saved.map(|Saved { keys, digests }| SavedPiece::End { keys, digests }))
}
