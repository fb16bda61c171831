//! A disk for each node: a file with a file system, so that it can be full, lost, old, or without what was not synced.

use std::path::{Path, PathBuf};

use crate::shell::{must, run};

/// A node needs a good part of it for an empty cluster.
const SIZE: &str = "1200M";
/// Data goes into the file system's journal first, which is written when somebody syncs, and else after so many seconds.
/// What is written past the page cache (`O_DIRECT`) does, too: elsewhere it would be on the device at once, which has no
/// cache of its own to lose.
const OPTIONS: &str = "loop,data=journal,commit=900";

/// See the module's first lines.
pub(crate) struct Disk {
    image: PathBuf,
    mounted: PathBuf,
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain name")
}

impl Disk {
    /// A new one.
    pub(crate) fn new(folder: &Path, node: u16) -> Self {
        let image = folder.join(format!("disk-{node}"));
        let mounted = folder.join(format!("node-{node}"));
        std::fs::create_dir_all(&mounted).expect("a folder can be made");
        let disk = Self { image, mounted };
        disk.make();
        disk
    }

    /// Where a container finds it.
    pub(crate) fn folder(&self) -> &str {
        text(&self.mounted)
    }

    fn make(&self) {
        // Another file: a container that is starting anywhere has a copy of all mounts, and keeps the old one in use.
        must("rm", &["-f", text(&self.image)]);
        must("truncate", &["--size", SIZE, text(&self.image)]);
        must("mkfs.ext4", &["-q", "-F", "-m", "0", text(&self.image)]);
        self.mount();
    }

    fn mount(&self) {
        must("mount", &["-o", OPTIONS, text(&self.image), text(&self.mounted)]);
    }

    fn unmount(&self) {
        must("umount", &[text(&self.mounted)]);
    }

    /// An empty one takes its place. Its node does not run.
    pub(crate) fn replace(&self) {
        self.unmount();
        self.make();
    }

    fn copy_of(&self) -> PathBuf {
        self.image.with_extension("copy")
    }

    /// Keeps what has come to the device itself: what the node wrote and did not sync may be missing. Nothing writes now.
    pub(crate) fn keep(&self) {
        must("cp", &["--sparse=always", text(&self.image), text(&self.copy_of())]);
    }

    /// Puts that back. Its node does not run.
    pub(crate) fn put_back(&self) {
        self.unmount();
        must("mv", &[text(&self.copy_of()), text(&self.image)]);
        self.mount();
    }

    /// Takes all room but this, or gives it back.
    pub(crate) fn fill(&self, is_full: bool) {
        let filling = self.mounted.join("filling");
        if is_full {
            let fill = || {
                let free = must("df", &["--output=avail", "-B1", text(&self.mounted)]);
                let free = free.lines().last().and_then(|bytes| bytes.trim().parse::<u64>().ok());
                let most = free.expect("a number").saturating_sub(4 * 1024 * 1024).max(1);
                run("fallocate", &["-l", &most.to_string(), text(&filling)])
            };
            // The node may take some of it meanwhile.
            assert!((0..5).any(|_| fill().is_ok()), "the disk cannot be filled: {:?}", fill());
        } else {
            let _ = std::fs::remove_file(filling);
        }
    }
}
