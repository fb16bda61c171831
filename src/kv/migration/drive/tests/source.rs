//! A group that gives buckets, made up.

use crate::ids::{Bucket, Index};
use crate::kv::migration::{Handoff, Item, Mark, Page, Place, Progress};
use crate::time::UnixMillis;
use bytes::Bytes;

/// A source whose buckets hold `rows` rows of so many bytes each, and change at some speed.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) rows: u64,
    pub(super) value: Bytes,
    /// Bytes of changes that each look finds, after the rows.
    pub(super) churn: usize,
    /// Rows that have changed while they were copied.
    pub(super) backlog: u64,
    pub(super) begun: u64,
    pub(super) handed_off: bool,
    pub(super) looks: u64,
}

impl Source {
    pub(super) fn new(rows: u64, bytes: usize) -> Self {
        let value = Bytes::from(vec![0; bytes]);
        Self { rows, value, churn: 0, backlog: 0, begun: 0, handed_off: false, looks: 0 }
    }

    pub(super) fn page(&mut self, progress: &Progress, bytes_max: usize) -> Page {
        let row = || Item::Row { key: Bytes::new(), deadline: None, value: self.value.clone() };
        let handoff =
            self.handed_off.then_some(Handoff { index: Index(1 << 40), time: UnixMillis(1) });
        let place = |hash| Place { bucket: Bucket(0), hash, key: Bytes::new() };
        let within = |backlog| (backlog > 0).then(|| Mark::Key(place(0)));
        let (mut items, mut bytes) = (Vec::new(), 0);
        let becomes = match progress {
            Progress::Parts { .. } => unreachable!("no collections here"),
            Progress::Rows { behind } => {
                let mut at = behind.as_ref().map_or(0, |place| place.hash);
                while at < self.rows && (items.is_empty() || bytes + row().bytes() <= bytes_max) {
                    bytes += row().bytes();
                    items.push(row());
                    at += 1;
                }
                let is_end = at >= self.rows;
                while is_end && bytes < self.churn {
                    items.push(Item::Gone { key: Bytes::from_static(&[0; 1_000]) });
                    bytes += items[items.len() - 1].bytes();
                }
                match is_end {
                    false => Progress::Rows { behind: Some(place(at)) },
                    true => Progress::Changes { through: Index(1), within: None },
                }
            }
            Progress::Sessions { .. } => Progress::Changes { through: Index(1), within: None },
            Progress::Changes { through, .. } => match handoff {
                Some(handoff) => Progress::Changes { through: handoff.index, within: None },
                None if self.backlog > 0 => {
                    self.backlog -= 1;
                    bytes += row().bytes();
                    items.push(row());
                    Progress::Changes { through: through.next(), within: within(self.backlog) }
                }
                None if self.churn == 0 => progress.clone(),
                None => {
                    while bytes < self.churn {
                        items.push(Item::Gone { key: Bytes::from_static(&[0; 1_000]) });
                        bytes += items[0].bytes();
                    }
                    Progress::Changes { through: through.next(), within: None }
                }
            },
        };
        self.looks += 1;
        Page {
            items,
            becomes,
            handoff,
            bytes: bytes as u64,
            total: self.rows * self.value.len() as u64,
        }
    }
}
