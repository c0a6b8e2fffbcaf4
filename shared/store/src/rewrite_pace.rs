//! The speed of [`OrderedStore::rewrite`](crate::OrderedStore::rewrite), and its early end.

use std::io;
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Limits the rate of a rewrite, and lets another thread end the rewrite. The default has no limit.
#[derive(Debug, Default)]
pub struct RewritePace {
    bytes_per_second: Option<NonZeroU64>,
    is_cancelled: AtomicBool,
}

impl RewritePace {
    /// A pace of at most this many bytes a second.
    #[must_use]
    pub fn limited(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second: NonZeroU64::new(bytes_per_second),
            ..Self::default()
        }
    }

    /// Makes the rewrite fail at its next pause. The store stays usable.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    /// Blocks for the time that `bytes` may take.
    pub(crate) fn pause_after(&self, bytes: u64) -> io::Result<()> {
        if self.is_cancelled() {
            return Err(io::Error::other("the rewrite was cancelled"));
        }
        if let Some(rate) = self.bytes_per_second {
            std::thread::sleep(Duration::from_micros(bytes * 1_000_000 / rate));
        }
        Ok(())
    }
}
