//! What CONFIG SET and ACL SETUSER have set for the whole cluster: values by name, which only the Redis ports
//! understand.
//!
//! They belong to a version of the table and go from node to node with it. They hold hashes of passwords, so they
//! are no part of what anybody else gets of the table, nor of its history.

use crate::ids::TableVersion;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// How the names of those begin that are users.
pub const USER_PREFIX: &str = "user ";
/// Bytes of all names and values: they are sent with each version of the table.
pub(super) const SETTINGS_BYTES_MAX: usize = 1024 * 1024;

/// See the module's first lines.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The version of the table that last changed them; 0 if none has.
    pub changed: TableVersion,
    /// What is not as in a new cluster.
    pub values: BTreeMap<String, Bytes>,
}

/// A change of them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsChange {
    /// [`Settings::changed`] of those that it was worked out from, if it was. Others refuse it.
    pub planned_on: Option<TableVersion>,
    /// For the history: without secrets.
    pub summary: String,
    /// New values; `None` takes one away.
    pub values: Vec<(String, Option<Bytes>)>,
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.values.keys()).finish()
    }
}

impl fmt::Debug for SettingsChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.summary.fmt(f)
    }
}
