//! Commands that are not settled yet, and the requests that are made of them.

use super::attempt::Verdict;
use super::error::ClientError;
use super::numbers::Numbered;
use crate::codec;
use crate::kv::{Command, Reply, ReplyError};
use crate::limits::{PIPELINE_COMMANDS_MAX, SESSION_BYTES_MAX, UNIT_BYTES_MAX};
use crate::net::message::{AdminRequest, Ask};
use crate::shard::bucket_of;
use bytes::Bytes;
use std::collections::BTreeMap;

/// Replies to writes of so many bytes together are worth receipts.
const RECEIPT_BYTES: usize = SESSION_BYTES_MAX / 32;

/// What became of the commands of a call, as far as they are settled.
pub(super) type Results = [Option<Result<Reply, ClientError>>];

/// A command that is not settled yet. Dropped, it is no longer waited for.
pub(super) struct Open<'a> {
    /// Among those that came with it.
    pub(super) place: usize,
    pub(super) command: Command,
    /// Of a write that is under way.
    pub(super) number: Option<Numbered<'a>>,
    /// An attempt may have had an effect.
    pub(super) maybe_done: bool,
}

impl Open<'_> {
    pub(super) fn new(place: usize, command: Command) -> Self {
        Self { place, command, number: None, maybe_done: false }
    }

    /// The place and a key of a write.
    pub(super) fn written(&self) -> Option<(usize, Bytes)> {
        let key = self.command.first_key().filter(|_| self.command.is_write())?;
        Some((self.place, key.clone()))
    }

    /// Settles it by what an attempt came to, unless it is to be sent again.
    pub(super) fn stays_open(&mut self, verdict: Verdict, results: &mut Results) -> bool {
        match verdict {
            Verdict::Again { maybe_done, .. } => {
                self.maybe_done |= maybe_done;
                return true;
            }
            Verdict::Done(reply) => results[self.place] = Some(Ok(reply)),
            // True of this attempt; an earlier one may have got further.
            Verdict::Never(ClientError::NotDone(reason)) => self.give_up(&reason, results),
            // A node says so without asking for its session, when a bucket has moved since.
            Verdict::Never(ClientError::Rejected(error))
                if error == ReplyError::torn() && self.maybe_done && self.command.is_write() =>
            {
                self.give_up(&error.to_string(), results);
            }
            Verdict::Never(error) => results[self.place] = Some(Err(error)),
        }
        false
    }

    pub(super) fn give_up(&self, reason: &str, results: &mut Results) {
        let reason = reason.to_owned();
        results[self.place] = Some(Err(if self.maybe_done && self.command.is_write() {
            ClientError::OutcomeUnknown(reason)
        } else {
            ClientError::NotDone(reason)
        }));
    }
}

/// How many of these a node takes at once; the first in any case.
pub(super) fn portion(open: &[Open<'_>]) -> usize {
    let mut bytes = 0;
    let fitting = open.iter().take(PIPELINE_COMMANDS_MAX).take_while(|one| {
        bytes += Ask::bytes_of(&one.command);
        bytes <= UNIT_BYTES_MAX
    });
    fitting.count().max(1)
}

/// The request of one attempt.
pub(super) fn frame_of(open: &[Open<'_>]) -> Bytes {
    let ask = |one: &Open<'_>| Ask {
        command: one.command.clone(),
        session: one.number.as_ref().map(Numbered::session),
    };
    codec::encode(&AdminRequest::Execute(open.iter().map(ask).collect())).into()
}

/// Writes that change nothing, by which groups may forget large replies to these. A group that keeps too much takes
/// nobody's writes, and this client may not write there again.
pub(super) fn receipts<'a>(written: Vec<(usize, Bytes)>, results: &Results) -> Vec<Open<'a>> {
    let bytes = |place: usize| results[place].iter().flatten().map(Reply::bytes).sum::<usize>();
    if written.iter().map(|(place, _)| bytes(*place)).sum::<usize>() < RECEIPT_BYTES {
        return Vec::new();
    }
    let large = written
        .into_iter()
        .filter(|(place, _)| bytes(*place) >= RECEIPT_BYTES / PIPELINE_COMMANDS_MAX);
    let keys = BTreeMap::from_iter(large.map(|(_, key)| (bucket_of(&key), key)));
    let receipt = |key| Command::SetRange { key, offset: 0, value: Bytes::new() };
    keys.into_values().enumerate().map(|(place, key)| Open::new(place, receipt(key))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Words;

    #[test]
    fn a_write_that_may_be_done_is_not_called_refused_because_its_keys_are_apart_by_now() {
        let settled = |maybe_done| {
            let command = Command::Words(Words::of_line("SMOVE a b member"));
            let (mut open, mut results) = (Open { maybe_done, ..Open::new(0, command) }, [None]);
            open.stays_open(
                Verdict::Never(ClientError::Rejected(ReplyError::torn())),
                &mut results,
            );
            results[0].take().expect("it is settled")
        };
        assert!(matches!(settled(false), Err(ClientError::Rejected(_))));
        assert!(matches!(settled(true), Err(ClientError::OutcomeUnknown(_))));
    }
}
