//! `DIR/identity`: who lives in a data directory, and which programs may.
//!
//! Peers keep an earlier program out of an upgraded cluster, but not if all nodes go back to it together. The first
//! release would then serve the rows that it can read, and to anybody, for it knows no users.

use super::error::HomeError;
use super::files::{read, write};
use crate::ids::{Incarnation, NodeId};
use crate::shard::LEVEL_NEWEST;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

const NAME: &str = "identity";
/// From this feature level on the file names the level.
const NAMED_LEVEL: u32 = 25;

/// Who lives here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HomeIdentity {
    /// The node.
    pub node: NodeId,
    /// The life of this disk.
    pub incarnation: Incarnation,
    /// What the node's connection ids and stateless resets are derived from.
    pub secret: [u8; 32],
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Stored {
    Bare(HomeIdentity),
    WithLevel {
        /// Earlier programs look for a number here, and quote in their error what they have found.
        node: String,
        feature_level: u32,
        identity: HomeIdentity,
    },
}

impl HomeIdentity {
    /// That of a directory, which gets one if it has none.
    pub(super) fn open(dir: &Path, node: NodeId) -> Result<Self, HomeError> {
        Self::check_level(dir)?;
        let path = dir.to_owned();
        match Self::of(dir)? {
            Some(Self { node: found, .. }) if found != node => {
                Err(HomeError::OtherNode { path, found, wanted: node })
            }
            Some(identity) => Ok(identity),
            None => {
                let identity = Self::draw(node).map_err(|error| HomeError::Io { path, error })?;
                write(dir, NAME, &identity)?;
                Ok(identity)
            }
        }
    }

    /// That of a directory, if it has one.
    ///
    /// # Errors
    /// When its file cannot be read.
    pub fn of(dir: &Path) -> Result<Option<Self>, HomeError> {
        let stored = read(&dir.join(NAME))?;
        Ok(stored.map(|(Stored::Bare(identity) | Stored::WithLevel { identity, .. })| identity))
    }

    /// Refuses a directory that names a level which this program does not know.
    pub(super) fn check_level(dir: &Path) -> Result<(), HomeError> {
        match read(&dir.join(NAME)) {
            Ok(Some(Stored::WithLevel { feature_level: level, .. })) if level > LEVEL_NEWEST => {
                Err(HomeError::Newer { path: dir.to_owned(), level })
            }
            _ => Ok(()),
        }
    }

    fn draw(node: NodeId) -> io::Result<Self> {
        let failed = |error: getrandom::Error| io::Error::other(error.to_string());
        let mut secret = [0; 32];
        getrandom::fill(&mut secret).map_err(failed)?;
        Ok(Self { node, incarnation: Incarnation(getrandom::u64().map_err(failed)?), secret })
    }

    /// Keeps programs out of the directory that do not know this level.
    pub(super) fn demand(&self, dir: &Path, feature_level: u32) -> Result<(), HomeError> {
        if feature_level < NAMED_LEVEL {
            return Ok(());
        }
        let node = format!(
            "NOT DAMAGED, KEEP THIS DIRECTORY: it is upgraded to feature level {feature_level}, \
             start the newer version"
        );
        write(dir, NAME, &Stored::WithLevel { node, feature_level, identity: self.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_is_made_once_and_kept() {
        let dir = tempfile::tempdir().unwrap();
        let open = |node| HomeIdentity::open(dir.path(), NodeId(node));
        let first = open(1).unwrap();
        for level in [1, NAMED_LEVEL] {
            first.demand(dir.path(), level).unwrap();
            assert_eq!(open(1).unwrap(), first);
            assert!(matches!(open(2), Err(HomeError::OtherNode { .. })));
        }
    }

    #[test]
    fn only_programs_that_know_its_level_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let identity = HomeIdentity::open(dir.path(), NodeId(1)).unwrap();
        for level in [NAMED_LEVEL - 1, NAMED_LEVEL, LEVEL_NEWEST + 1] {
            identity.demand(dir.path(), level).unwrap();
            let as_at_first = read::<HomeIdentity>(&dir.path().join(NAME));
            assert_eq!(as_at_first.is_ok(), level < NAMED_LEVEL);
        }
        let opened = HomeIdentity::open(dir.path(), NodeId(1));
        assert!(matches!(opened, Err(HomeError::Newer { .. })));
    }

    #[test]
    fn a_damaged_identity_is_an_error_and_not_a_new_life() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(NAME), b"{\"node\":1").unwrap();
        let opened = HomeIdentity::open(dir.path(), NodeId(1));
        assert!(matches!(opened, Err(HomeError::Damaged { .. })));
    }
}
