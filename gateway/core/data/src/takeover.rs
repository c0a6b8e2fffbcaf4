//! When a gateway may take over work that one gateway does at a time: notifications, replication, and the exchange between
//! sites. The time is an input.
//!
//! ```text
//!   no holder ──> write the row ──> held ──> write it every few seconds ──> release
//!                                    └─ the row stays unchanged for LAPSE ──> another gateway writes it
//! ```
//!
//! Each gateway measures with its own clock, so the clocks of machines need not agree. After a holder was stopped for longer
//! than [`LAPSE`], two gateways work until the metadata refuses its next write, which names an old revision. Work that must
//! never overlap is a job, whose [session](crate::session::Lease) fences all of its commands.

use std::time::Duration;

use bytes::Bytes;

/// How long a row has to stay unchanged until another gateway takes over. Holders of older releases rely on this time.
pub const LAPSE: Duration = Duration::from_secs(20);

/// What one gateway has seen of the row that names the holder.
#[derive(Debug, Default)]
pub struct TakeoverWatch {
    revision: Bytes,
    /// When this revision was first seen, by the monotonic clock.
    seen_at: Duration,
    unchanged_for: Duration,
}

impl TakeoverWatch {
    /// Notes a look at the row, and returns whether this gateway may write itself into it.
    pub fn may_take(&mut self, revision: &Bytes, is_held_by_another: bool, now: Duration) -> bool {
        if self.revision != *revision {
            self.revision = revision.clone();
            self.seen_at = now;
        }
        self.unchanged_for = now.saturating_sub(self.seen_at);
        !is_held_by_another || self.unchanged_for >= LAPSE
    }

    /// Returns for how long the row had not changed at the last look.
    #[must_use]
    pub fn unchanged_for(&self) -> Duration {
        self.unchanged_for
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lapse_begins_with_the_first_look_at_each_revision() {
        let mut watch = TakeoverWatch::default();
        for (revision, is_held, seconds, may_take) in [
            ("a", true, 500, false),
            ("a", true, 519, false),
            ("b", true, 520, false),
            ("b", true, 540, true),
            ("c", false, 541, true),
        ] {
            let now = Duration::from_secs(seconds);
            assert_eq!(
                watch.may_take(&revision.into(), is_held, now),
                may_take,
                "{seconds}"
            );
        }
    }
}
