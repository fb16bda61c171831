//! How far a backup has come, a line for each step, so that another process can go on with it.
//!
//! A piece is noted after it is written and before the next is asked for, and a node tells its last piece again. So a
//! process may be killed anywhere.

use super::moment::Moment;
use eraft::ids::{Bucket, GroupId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a backup is of: the cluster's id, and the checksum and the moment of the backup that `--since` names.
pub(super) type Subject = (String, Option<String>);

/// One line.
#[derive(Deserialize, Serialize)]
pub(super) enum Note {
    Begun(Subject, Moment),
    /// With it the dump file has this length and checksum.
    Piece {
        group: GroupId,
        written: (u64, u64),
        goes_on: bool,
    },
    End {
        group: GroupId,
        keys: u64,
        digests: BTreeMap<Bucket, u64>,
    },
}

impl Note {
    pub(super) fn line(&self) -> Vec<u8> {
        let mut line = serde_json::to_vec(self).expect("its maps have numbers for keys");
        line.push(b'\n');
        line
    }
}

/// What all lines say.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Notes {
    pub(super) subject: Subject,
    pub(super) moment: Moment,
    /// The dump file's length and checksum, once it has a piece.
    pub(super) written: Option<(u64, u64)>,
    /// How many pieces of each group it has.
    pub(super) pieces: BTreeMap<GroupId, u64>,
    /// The group within whose value it ends.
    pub(super) within: Option<GroupId>,
    /// The groups of which it has all, their keys, and the digests of their buckets.
    pub(super) ended: BTreeSet<GroupId>,
    pub(super) keys: u64,
    pub(super) digests: BTreeMap<Bucket, u64>,
    /// Of the lines.
    pub(super) bytes: u64,
}

impl Notes {
    /// As far as its lines are whole.
    pub(super) fn read(text: &[u8]) -> Self {
        let mut notes = Self::default();
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            let Some(Ok(note)) = line.strip_suffix(b"\n").map(serde_json::from_slice) else {
                break;
            };
            notes.take(note, line.len());
        }
        notes
    }

    pub(super) fn take(&mut self, note: Note, bytes: usize) {
        self.bytes += bytes as u64;
        match note {
            Note::Begun(subject, moment) => (self.subject, self.moment) = (subject, moment),
            Note::Piece { group, written, goes_on } => {
                *self.pieces.entry(group).or_default() += 1;
                (self.written, self.within) = (Some(written), goes_on.then_some(group));
            }
            Note::End { group, keys, digests } => {
                self.ended.insert(group);
                self.keys += keys;
                self.digests.extend(digests);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_is_cut_anywhere_does_not_count() {
        let group = GroupId(1);
        let (mut text, mut notes) = (Vec::new(), Notes::default());
        for note in [
            Note::Begun(("cluster".into(), None), Moment { name: u64::MAX, ..Moment::default() }),
            Note::Piece { group, written: (20, 7), goes_on: true },
            Note::Piece { group, written: (30, 8), goes_on: false },
            Note::End { group, keys: 2, digests: [(Bucket(5), 9)].into() },
        ] {
            let line = note.line();
            for byte in &line {
                assert_eq!(Notes::read(&text), notes);
                text.push(*byte);
            }
            notes.take(note, line.len());
        }
        assert_eq!(Notes::read(&text), notes);
        assert_eq!((notes.written, notes.pieces[&group], notes.within), (Some((30, 8)), 2, None));
    }
}
