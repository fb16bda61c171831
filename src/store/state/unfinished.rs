//! A folder that a killed process had begun to make.
//!
//! fjall makes it in steps, and refuses for ever what is left between them. `version` comes last,
//! before there can be any row (fjall 3.1.14, `Database::create_new`): where it is missing, or not
//! whole, and nothing else is there, fjall may begin again.

use super::journal;
use std::fs::{self, File};
use std::io;
use std::path::Path;

/// What fjall writes into it.
const VERSION_BYTES: u64 = 4;

/// Removes what keeps fjall from beginning again; false if there is a store, or what is left of
/// one.
pub(super) fn clear(dir: &Path) -> io::Result<bool> {
    let version = dir.join("version");
    if exists(fs::metadata(&version))?.is_some_and(|file| file.len() >= VERSION_BYTES) {
        return Ok(false);
    }
    let keyspaces = exists(fs::read_dir(dir.join("keyspaces")))?;
    if keyspaces.is_some_and(|mut keyspaces| keyspaces.next().is_some()) {
        return Ok(false);
    }
    let journals = journal::files(dir)?;
    for journal in &journals {
        if !journal::only_zeros(File::open(journal)?)? {
            return Ok(false);
        }
    }
    for file in journals.iter().chain([&version]) {
        exists(fs::remove_file(file))?;
    }
    Ok(true)
}

/// `None` for a file that is not there.
pub(super) fn exists<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    match found {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use crate::store::state::{FjallOptions, FjallStore, OpenError, StateStore};
    use std::fs;

    #[test]
    fn whatever_step_came_last_it_begins_again() {
        for steps in 0..=4 {
            let dir = tempfile::tempdir().unwrap();
            let at = |name: &str| dir.path().join(name);
            let all: [&dyn Fn(); 4] = [
                &|| fs::write(at("lock"), "").unwrap(),
                &|| fs::create_dir(at("keyspaces")).unwrap(),
                &|| fs::write(at("0.jnl"), [0; 5_000]).unwrap(),
                &|| fs::write(at("version"), "FJL").unwrap(),
            ];
            all[..steps].iter().for_each(|step| step());
            for _ in 0..2 {
                let store = FjallStore::open(dir.path(), &FjallOptions::default());
                store
                    .unwrap_or_else(|error| panic!("after {steps} steps: {error}"))
                    .persist()
                    .unwrap();
            }
        }
    }

    #[test]
    fn a_store_that_lost_its_version_is_not_emptied() {
        let dir = tempfile::tempdir().unwrap();
        drop(FjallStore::open(dir.path(), &FjallOptions::default()).unwrap());
        fs::remove_file(dir.path().join("version")).unwrap();
        let opened = FjallStore::open(dir.path(), &FjallOptions::default());
        assert!(matches!(opened.err(), Some(OpenError::Damaged { .. })));
        assert!(dir.path().join("keyspaces/0").exists());
    }
}
