//! Selects the share of the data that a verification reads.

use std::sync::atomic::{AtomicU64, Ordering};

/// A part of the data of a target. Consecutive turns cover all of it in 100 / `percent` turns, rounded up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The size of the part.
    pub percent: u8,
    /// Rises by one with each verification.
    pub turn: u64,
}

impl Share {
    pub(crate) const ALL: Self = Self {
        percent: 100,
        turn: 0,
    };
}

pub(crate) type Progress<'a> = &'a (dyn Fn(u64) + Send + Sync);

/// A share that is being read.
pub(crate) struct Sample<'a> {
    share: Share,
    pub(crate) bytes: AtomicU64,
    pub(crate) progress: Progress<'a>,
}

impl<'a> Sample<'a> {
    pub(crate) fn new(share: Share, progress: Progress<'a>) -> Self {
        Self {
            share,
            bytes: AtomicU64::new(0),
            progress,
        }
    }

    /// A share is a range of hashes. So a chunk keeps its turn when a prune moves it, and most reads are sequential.
    pub(crate) fn has(&self, hash: &[u8]) -> bool {
        let start = hash.first_chunk().copied().map_or(0, u16::from_be_bytes);
        let (slot, percent) = (
            (u64::from(start) * 100) >> 16,
            u64::from(self.share.percent),
        );
        let first = self.share.turn % 100 * percent % 100;
        (slot + 100 - first) % 100 < percent
    }

    pub(crate) fn count(&self, len: usize) {
        let len = len as u64;
        (self.progress)(self.bytes.fetch_add(len, Ordering::Relaxed) + len);
    }
}
