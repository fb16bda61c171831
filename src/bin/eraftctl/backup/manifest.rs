//! What a backup has, beside its dump file: `manifest.json`. It is written last, so a folder without it is no backup.

use crate::words::ranges;
use eraft::ids::Bucket;
use eraft::report::history::utc;
use eraft::shard::BucketRange;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Of this document.
const FORMAT: u32 = 1;

/// See the module's first lines.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Manifest {
    format: u32,
    /// The version of this program.
    program: String,
    /// The cluster's id.
    pub(crate) cluster: String,
    /// The moment, by the clock of who took it.
    pub(crate) taken: String,
    pub(crate) keys: u64,
    /// Of the dump file.
    pub(crate) bytes: u64,
    /// With which the dump file ends, in hexadecimal digits.
    pub(crate) checksum: String,
    /// The backup that has the keys of the other buckets.
    pub(crate) since: Option<Since>,
    /// Tells whether a bucket has changed since.
    pub(crate) digests: BTreeMap<Bucket, u64>,
}

/// An earlier backup.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Since {
    /// As seen from this one.
    pub(crate) dir: PathBuf,
    pub(crate) checksum: String,
    /// Buckets that have not changed, as in `5,7-9`.
    pub(crate) buckets: String,
}

/// A checksum as it is written.
pub(super) fn hex(checksum: u64) -> String {
    format!("{checksum:016x}")
}

impl Manifest {
    pub(super) fn new(
        cluster: String,
        taken: Duration,
        (keys, bytes, checksum): (u64, u64, u64),
        since: Option<Since>,
        digests: BTreeMap<Bucket, u64>,
    ) -> Self {
        let millis = u64::try_from(taken.as_millis()).unwrap_or(u64::MAX);
        Self {
            format: FORMAT,
            program: env!("CARGO_PKG_VERSION").into(),
            cluster,
            taken: utc(millis),
            keys,
            bytes,
            checksum: hex(checksum),
            since,
            digests,
        }
    }

    /// It is of a version that is known.
    pub(super) fn is_known(&self) -> bool {
        self.format == FORMAT
    }

    /// Whether that is the one which has the rest of its keys. Its checksum does not tell: all backups in which
    /// nothing had changed have the same dump file.
    pub(super) fn rests_on(&self, base: &Self) -> bool {
        let Some(since) = &self.since else { return false };
        let is_same = |bucket| self.digests.get(&bucket) == base.digests.get(&bucket);
        since.checksum == base.checksum
            && ranges(&since.buckets)
                .is_ok_and(|all| all.0.into_iter().flat_map(BucketRange::buckets).all(is_same))
    }

    /// What a person or a script wants to know of it.
    pub(crate) fn summary(&self) -> serde_json::Value {
        json!({
            "taken": self.taken,
            "keys": self.keys,
            "bytes": self.bytes,
            "checksum": self.checksum,
            "since": self.since.as_ref().map(|since| &since.dir),
        })
    }
}
