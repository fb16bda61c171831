//! Gives back what the allocator keeps for a thread that has come to rest.
//!
//! mimalloc 3 looks at a thread's pages only while that thread allocates (`_mi_malloc_generic`). So one that has
//! written tables, and then waits, keeps megabytes in which nothing lives any more.

use std::time::Duration;

/// A thread that has had no work for so long will hardly need its pages soon.
pub(super) const LONG_REST: Duration = Duration::from_secs(10);

/// Frees this thread's empty pages, and returns all free ones to the kernel. Does nothing in a program with another
/// allocator.
#[expect(unsafe_code, reason = "mimalloc has no safe wrapper for it")]
pub(super) fn give_back() {
    // SAFETY: it may be called on any thread at any time, and touches no block that is in use.
    unsafe { libmimalloc_sys::mi_collect(true) }
}
