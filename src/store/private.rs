//! Files and folders that are their owner's alone: what is in them is everybody's data.
//!
//! New ones are made so. Those that are there already are corrected, since a umask changes nothing
//! about them.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// What others may do with a file, as bits of its mode.
const OTHERS: u32 = 0o077;
/// In the root of a file system; it is root's.
pub(super) const LOST: &str = "lost+found";

/// Makes a folder, and those above it that are missing.
///
/// # Errors
/// What the system says.
pub fn make_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// How a file is opened that may have to be made.
pub(super) fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    options
}

/// Takes from others what they may do with this file, or with this folder and all that is in it.
/// Links in it are not followed.
///
/// # Errors
/// What the system says, most often that somebody else owns it.
pub fn close(path: &Path) -> io::Result<()> {
    let about = fs::metadata(path)?;
    if about.is_dir() {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            if !entry.file_type()?.is_symlink() && entry.file_name() != LOST {
                close(&entry.path())?;
            }
        }
    }
    let mode = about.permissions().mode();
    if mode & OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_open_is_closed_and_links_lead_nowhere() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let mode = |name: &str| fs::metadata(at(name)).unwrap().permissions().mode() & 0o777;
        make_folder(&at("new/er")).unwrap();
        assert_eq!((mode("new"), mode("new/er")), (0o700, 0o700));
        options().create_new(true).open(at("new/file")).unwrap();
        assert_eq!(mode("new/file"), 0o600);

        fs::create_dir_all(at("old/er")).unwrap();
        for name in ["old/er/file", "others"] {
            fs::write(at(name), "x").unwrap();
            fs::set_permissions(at(name), Permissions::from_mode(0o664)).unwrap();
        }
        std::os::unix::fs::symlink(at("others"), at("old/link")).unwrap();
        fs::create_dir(at("old/lost+found")).unwrap();
        fs::set_permissions(at("old/lost+found"), Permissions::from_mode(0o755)).unwrap();
        close(&at("old")).unwrap();
        assert_eq!(mode("old/lost+found"), 0o755);
        assert_eq!((mode("old"), mode("old/er"), mode("old/er/file")), (0o700, 0o700, 0o600));
        assert_eq!(mode("others"), 0o664);
    }
}
