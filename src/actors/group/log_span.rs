//! Costs of the entries in the log, coarsely, to decide what may be forgotten.

use crate::ids::Index;
use std::collections::VecDeque;

/// A log piece is closed when it has grown to this many bytes.
const LOG_PIECE_BYTES: u64 = 1024 * 1024;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct LogSpan {
    /// (last index of the piece, bytes of the piece)
    pieces: VecDeque<(Index, u64)>,
    bytes: u64,
}

impl LogSpan {
    /// Of a log that has these pieces already.
    pub(super) fn of(sizes: &[(Index, u64)]) -> Self {
        let mut span = Self::default();
        sizes.iter().for_each(|&(last, bytes)| span.push(last, bytes));
        span
    }

    pub(super) fn push(&mut self, index: Index, bytes: u64) {
        self.bytes += bytes;
        match self.pieces.back_mut() {
            Some(last) if last.1 < LOG_PIECE_BYTES => {
                last.0 = last.0.max(index);
                last.1 += bytes;
            }
            _ => self.pieces.push_back((index, bytes)),
        }
    }

    pub(super) fn forget_through(&mut self, index: Index) {
        while self.pieces.front().is_some_and(|first| first.0 <= index) {
            self.bytes -= self.pieces.pop_front().expect("just seen").1;
        }
    }

    /// The newest index such that the log behind it is still at least `keep` bytes.
    pub(super) fn index_before(&self, keep: u64) -> Option<Index> {
        let mut over = self.bytes.saturating_sub(keep);
        let mut index = None;
        for (last, bytes) in &self.pieces {
            if *bytes > over {
                break;
            }
            over -= bytes;
            index = Some(*last);
        }
        index
    }
}
