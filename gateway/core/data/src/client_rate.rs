//! Tells slow clients from fast ones. A slow client would keep large buffers for long, and gains nothing from them.

use std::time::Duration;

use crate::tuning;

/// The bytes of a transfer so far, and the time for which the gateway has waited for the client.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientRate {
    pub(crate) bytes: u64,
    pub(crate) waited: Duration,
}

impl ClientRate {
    /// Whether the client has been slower than [`tuning::SLOW_CLIENT_RATE`] on average.
    pub(crate) fn is_slow(self) -> bool {
        u128::from(self.bytes) * 1_000 < self.waited.as_millis() * tuning::SLOW_CLIENT_RATE
    }

    /// Returns how long the client may take for `bytes` more without becoming slow.
    pub(crate) fn patience(self, bytes: u64) -> Duration {
        let millis = u128::from(self.bytes + bytes) * 1_000 / tuning::SLOW_CLIENT_RATE;
        Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX)).saturating_sub(self.waited)
    }
}
