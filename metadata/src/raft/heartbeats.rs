//! Decides when the next heartbeat goes to a follower. This module does no I/O.
//!
//! openraft confirms reads with a heartbeat to every follower, although the fastest majority is enough. A follower whose
//! responses keep coming after the confirmation therefore gets fewer heartbeats. If a faster follower fails, reads wait for
//! one such interval, and the slower follower gets every heartbeat again.

use std::time::Duration;

/// The shortest interval between the heartbeats to a follower that reads do not need.
const SPARE_INTERVAL: Duration = Duration::from_millis(5);
/// The late responses in a row after which reads do not need a follower. One may be a periodic heartbeat that began just
/// before a confirmation ended.
const SPARE_AFTER: u8 = 2;

/// The heartbeats to one follower.
#[derive(Debug, Default)]
pub(super) struct HeartbeatPacing {
    last_sent: Duration,
    late_responses: u8,
}

impl HeartbeatPacing {
    /// Returns how long a heartbeat waits that is requested `now`.
    pub(super) fn delay(&self, now: Duration) -> Duration {
        if self.late_responses < SPARE_AFTER {
            return Duration::ZERO;
        }
        (self.last_sent + SPARE_INTERVAL).saturating_sub(now)
    }

    /// Notes the end of a heartbeat, and how many confirmations have succeeded since it was requested.
    pub(super) fn note(&mut self, sent: Duration, confirmations: u64) {
        self.last_sent = sent;
        self.late_responses = match confirmations {
            0 => 0,
            _ => self.late_responses.saturating_add(1),
        };
    }
}
