//! Counts what was copied.

use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use crate::console;

#[derive(Debug, Default)]
pub(super) struct Progress {
    files: AtomicU64,
    bytes: AtomicU64,
    transferred: AtomicU64,
}

impl Progress {
    /// Counts bytes of a content that are in place, and the bytes that have travelled for them.
    pub(super) fn add(&self, bytes: u64, transferred: u64) {
        self.bytes.fetch_add(bytes, Relaxed);
        self.transferred.fetch_add(transferred, Relaxed);
        console::status(self);
    }

    pub(super) fn add_file(&self) {
        self.files.fetch_add(1, Relaxed);
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [files, bytes, transferred] =
            [&self.files, &self.bytes, &self.transferred].map(|count| count.load(Relaxed));
        let plural = if files == 1 { "" } else { "s" };
        write!(
            to,
            "{files} file{plural}, {bytes} bytes, {transferred} transferred"
        )
    }
}
