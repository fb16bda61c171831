//! Checking the lists of tables before lsm-tree reads them.
//!
//! lsm-tree 3.1.14 stores a checksum of each list and never looks at it (`version/recovery.rs`). It deletes the
//! tables that a damaged list leaves out, and fjall a whole keyspace whose `current` is gone. The store would open,
//! and lack rows without a word.
//!
//! ```text
//! keyspaces/N/current = version u64 │ xxh3-128 of the file `v<version>` beside it u128 │ 0u8      little-endian
//! ```

use super::unfinished::exists;
use std::io;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_128;

/// What is wrong with the lists of the store in `dir`, if anything.
pub(super) fn damage(dir: &Path) -> io::Result<Option<String>> {
    let Some(keyspaces) = exists(std::fs::read_dir(dir.join("keyspaces")))? else {
        return Ok(None);
    };
    for keyspace in keyspaces {
        let keyspace = keyspace?.path();
        if keyspace.is_dir() && !is_whole(&keyspace)? {
            return Ok(Some(format!("the list of tables in {} is damaged", keyspace.display())));
        }
    }
    Ok(None)
}

fn is_whole(keyspace: &Path) -> io::Result<bool> {
    let Some(current) = exists(std::fs::read(keyspace.join("current")))? else {
        // A start may have ended while it made the keyspace.
        let tables = exists(std::fs::read_dir(keyspace.join("tables")))?;
        return Ok(tables.is_none_or(|mut tables| tables.next().is_none()));
    };
    let Some((version, rest)) = current.split_first_chunk() else { return Ok(false) };
    let list = std::fs::read(keyspace.join(format!("v{}", u64::from_le_bytes(*version))));
    Ok(exists(list)?.is_some_and(|list| rest.starts_with(&xxh3_128(&list).to_le_bytes())))
}
