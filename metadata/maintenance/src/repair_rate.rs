//! How fast repair and balancing may write, and how fast they did. This module does no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use cairn_model::limits;
use cairn_wire::metadata::RepairSettings;

/// The time before a deadline in which nothing is held back. Moves wait about so long for sessions after their last shard.
const DEADLINE_MARGIN_MS: u64 = 120_000;
/// The work of how much time one step takes on under a limit.
const BURST: Duration = Duration::from_secs(1);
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

/// Spaces the steps of a repair so that they keep a limit.
#[derive(Debug, Default)]
pub(super) struct RatePacer {
    limit: u64,
    /// The bytes that have been written ahead of the limit. Below 0 there is some to catch up.
    ahead: i128,
    at: Duration,
}

impl RatePacer {
    /// Lets the time until `now` pass, and applies `limit` from then on.
    pub(super) fn update(&mut self, limit: u64, now: Duration) {
        let passed = bytes_in(self.limit, now.saturating_sub(self.at));
        self.ahead = (self.ahead - passed).max(-bytes_in(limit, BURST));
        if limit == 0 {
            self.ahead = 0;
        }
        self.limit = limit;
        self.at = now;
    }

    /// The bytes that the next step may take on. `None` if it has to wait.
    pub(super) fn budget(&self) -> Option<u64> {
        if self.limit == 0 {
            return Some(u64::MAX);
        }
        let burst = u64::try_from(bytes_in(self.limit, BURST)).unwrap_or(u64::MAX);
        (self.ahead <= 0).then_some(burst)
    }

    /// Notes that `bytes` were written.
    pub(super) fn spend(&mut self, bytes: u64) {
        self.ahead += i128::from(bytes);
    }
}

fn bytes_in(rate: u64, time: Duration) -> i128 {
    let millis = i128::from(crate::pace::millis(time).min(u32::MAX.into()));
    i128::from(rate) * millis / 1_000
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
    fn a_limit_holds_whatever_the_size_of_the_shards() {
        for shard in [1_000, 700_000, 16_000_000] {
            let mut pacer = RatePacer::default();
            let mut written = 0;
            for tick in 0..2_000 {
                pacer.update(1_000_000, Duration::from_millis(500 * tick));
                if let Some(budget) = pacer.budget() {
                    let bytes = budget.div_ceil(shard) * shard;
                    pacer.spend(bytes);
                    written += bytes;
                }
            }
            assert!((980..=1_020).contains(&(written / 1_000_000)), "{written}");
        }
    }

    #[test]
    fn a_pause_is_not_caught_up_and_a_lifted_limit_owes_nothing() {
        let mut pacer = RatePacer::default();
        pacer.update(1_000_000, Duration::ZERO);
        pacer.update(1_000_000, Duration::from_secs(3_600));
        pacer.spend(2_000_000);
        assert_eq!(pacer.budget(), None);
        pacer.update(0, Duration::from_secs(3_600));
        assert_eq!(pacer.budget(), Some(u64::MAX));
    }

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
