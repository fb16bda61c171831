//! Where clusters keep their data.

use std::path::Path;

use nix::sys::statvfs::statvfs;

use crate::scale;

/// Enough for all tests that run at a time. A container has 64 MiB there, unless it is told otherwise.
const MEMORY_BYTES_MIN: u128 = 4 << 30;

/// The target folder: it is on a disk, which /tmp often is not, so syncs are real.
pub(crate) fn disk() -> &'static Path {
    Path::new(env!("CARGO_TARGET_TMPDIR"))
}

/// In memory, if there is room. One slow sync, which whoever shares the disk can cause at any moment, sends a node's
/// leads away. At full size tests measure, and stay on the disk.
pub(crate) fn steady() -> &'static Path {
    let memory = Path::new("/dev/shm");
    let has_room = statvfs(memory).is_ok_and(|it| {
        u128::from(it.blocks_available()) * u128::from(it.fragment_size()) >= MEMORY_BYTES_MIN
    });
    if has_room { scale::pick(disk(), memory) } else { disk() }
}
