//! How fast repair and balancing may write, and how fast they did. This module does no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use cairn_model::limits;
use cairn_wire::metadata::RepairSettings;

/// The time before a deadline in which nothing is held back. Moves wait about so long for sessions after their last shard.
const DEADLINE_MARGIN_MS: u64 = 120_000;
/// The time over which the rate is measured.
const WINDOW: Duration = Duration::from_secs(60);
/// No rate is reported for less time than this.
const WINDOW_MIN: Duration = Duration::from_secs(2);

/// The bytes per second that the settings allow, or 0 for no limit. A deadline spreads the `bytes` that are left over four
/// fifths of the time, but does not slow the repair of data that has no protection left.
pub(super) fn limit(
    settings: &RepairSettings,
    bytes: u64,
    least_spare: Option<i32>,
    now_ms: u64,
) -> u64 {
    let left_ms = (settings.deadline_ms).saturating_sub(now_ms.saturating_add(DEADLINE_MARGIN_MS));
    if left_ms == 0 || least_spare.is_some_and(|spare| spare <= 0) {
        return settings.rate;
    }
    let rate = u128::from(bytes) * 1_250 / u128::from(left_ms);
    u64::try_from(rate).map_or(0, |rate| rate.max(limits::REPAIR_RATE_MIN))
}

#[derive(Clone, Copy, Debug)]
struct Written {
    at: Duration,
    bytes: u64,
}

/// Measures the bytes per second of the last minute.
#[derive(Clone, Debug, Default)]
pub(super) struct RateMeter {
    /// At most one item for each second.
    written: VecDeque<Written>,
    /// When the work began after the last long pause.
    began: Duration,
}

impl RateMeter {
    /// Notes that `bytes` were written between `from` and `now`.
    pub(super) fn note(&mut self, bytes: u64, from: Duration, now: Duration) {
        self.written.retain(|one| one.at + WINDOW > now);
        match self.written.back_mut() {
            Some(last) if last.at.as_secs() == now.as_secs() => last.bytes += bytes,
            last => {
                if last.is_none() {
                    self.began = from;
                }
                self.written.push_back(Written { at: now, bytes });
            }
        }
    }

    /// The bytes per second.
    pub(super) fn rate(&self, now: Duration) -> u64 {
        let recent = self.written.iter().filter(|one| one.at + WINDOW > now);
        let bytes: u64 = recent.map(|one| one.bytes).sum();
        let time = now.saturating_sub(self.began).clamp(WINDOW_MIN, WINDOW);
        bytes.saturating_mul(1_000) / crate::pace::millis(time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn a_deadline_paces_only_data_that_has_protection_left() {
        let settings = RepairSettings {
            deadline_ms: HOUR_MS + DEADLINE_MARGIN_MS,
            ..RepairSettings::default()
        };
        let bytes = 3_600_000_000;
        assert_eq!(limit(&settings, bytes, Some(1), 0), 1_250_000);
        assert_eq!(limit(&settings, bytes, Some(0), 0), 0);
        assert_eq!(limit(&settings, bytes, None, HOUR_MS), 0, "time is short");
        assert_eq!(limit(&settings, 1, None, 0), limits::REPAIR_RATE_MIN);
    }

    #[test]
    fn the_rate_is_that_of_the_last_minute_of_work() {
        let mut meter = RateMeter::default();
        let secs = Duration::from_secs;
        for second in 1_000..1_010 {
            meter.note(500, secs(second), secs(second + 1));
        }
        assert_eq!(meter.rate(secs(1_010)), 500);
        for second in 1_010..1_100 {
            meter.note(200, secs(second), secs(second + 1));
        }
        assert_eq!(meter.rate(secs(1_100)), 200);
        assert_eq!(meter.rate(secs(1_200)), 0);
    }
}
