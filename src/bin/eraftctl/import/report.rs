//! What became of the keys of a file.

use crate::answer::{Answer, Trouble};
use bytes::Bytes;
use serde::Serialize;
use std::collections::BTreeSet;

/// So many refusals are told one by one.
const TOLD_MAX: usize = 20;

/// See the module's first lines.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Counts {
    pub(crate) written: u64,
    /// They had expired before they were read.
    pub(super) expired: u64,
    /// They were in the cluster already, and stay as they were.
    #[serde(rename = "already_there")]
    pub(crate) there: u64,
    pub(crate) refused: u64,
    /// The first of these.
    refusals: Vec<String>,
    /// The texts of its libraries.
    #[serde(skip)]
    pub(crate) libraries: BTreeSet<Bytes>,
}

impl Counts {
    pub(super) fn refuse(&mut self, what: String) {
        self.refused += 1;
        if self.refusals.len() < TOLD_MAX {
            self.refusals.push(what);
        }
    }

    /// Whether all keys are in the cluster now as they are in the file.
    pub(crate) fn answer(&self) -> Result<Answer, Trouble> {
        match (self.refused, self.refusals.first()) {
            (1, Some(first)) => Err(Trouble::new(format!("not imported: {first}"))),
            (count, Some(first)) => {
                Err(Trouble::new(format!("{count} were not imported, the first: {first}")))
            }
            (_, None) => Ok(Answer::of(self.there == 0)),
        }
    }

    pub(crate) fn text(&self, from: &str) -> String {
        let mut lines = vec![format!("{} keys imported from {}", self.written, from)];
        if self.expired > 0 {
            lines.push(format!("{} had expired", self.expired));
        }
        if self.there > 0 {
            lines.push(format!(
                "{} were there already and stay as they were; --replace replaces them",
                self.there
            ));
        }
        lines.extend(self.refusals.iter().map(|refusal| format!("not imported: {refusal}")));
        if self.refused > self.refusals.len() as u64 {
            lines.push(format!("not imported: {} more", self.refused - self.refusals.len() as u64));
        }
        lines.join("\n")
    }
}
