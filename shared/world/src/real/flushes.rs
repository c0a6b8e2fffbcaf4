//! Makes files durable, unless the store of this process is temporary.

use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

static ARE_SKIPPED: AtomicBool = AtomicBool::new(false);

/// Skips all flushes of this process from now on. That is only right for a store that no later process opens.
pub fn skip() {
    ARE_SKIPPED.store(true, Ordering::Relaxed);
}

pub(super) fn are_skipped() -> bool {
    ARE_SKIPPED.load(Ordering::Relaxed)
}

/// Flushes a file or a directory of a store.
///
/// # Errors
/// Those of `fsync`.
pub fn sync_all(file: &File) -> io::Result<()> {
    if are_skipped() {
        return Ok(());
    }
    file.sync_all()
}
