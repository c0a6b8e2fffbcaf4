//! Decides when a scheduled backup is due. The time is an input.

use std::ops::RangeInclusive;

use cairn_model::typed;
use serde::{Deserialize, Serialize};

use crate::target::Failure;
use crate::tuning;

const INTERVALS: RangeInclusive<u64> = 60..=366 * 86_400;

/// When backups are taken, and how many are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Schedule {
    pub(crate) every_seconds: u64,
    pub(crate) keep: u64,
    /// The rate limit in bytes per second.
    pub(crate) rate: Option<u64>,
    /// The start of the first period. Later periods follow without drift.
    pub(crate) since_ms: u64,
    /// When the last job was submitted.
    pub(crate) started_ms: Option<u64>,
}

/// Reads the time between two backups, and returns its seconds.
///
/// # Errors
/// A text without a unit or with an ambiguous unit, and a time that is out of range.
pub fn parse_interval(text: &str) -> Result<u64, String> {
    let text = typed::trim(text);
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("an interval needs a unit, as in 12h or 1d".to_owned());
    }
    let seconds = typed::interval(text)?;
    if !INTERVALS.contains(&seconds) {
        return Err("an interval is between 1m and 366d".to_owned());
    }
    Ok(seconds)
}

impl Schedule {
    /// Returns the start of the period that contains a time.
    fn period_of(&self, time_ms: u64) -> i128 {
        let every_ms = i128::from(self.every_seconds.max(1)) * 1_000;
        let time_ms = i128::from(time_ms);
        time_ms - (time_ms - i128::from(self.since_ms)).rem_euclid(every_ms)
    }

    /// Returns when the next backup is due, which is `now_ms` if it is due already.
    pub(crate) fn next_ms(&self, failure: Option<&Failure>, now_ms: u64) -> u64 {
        let period = self.period_of(now_ms);
        // The periods are compared for equality, so that a clock that was ahead once does not stop the schedule.
        let started = self.started_ms.filter(|at| self.period_of(*at) == period);
        let Some(started_ms) = started else {
            return now_ms;
        };
        let next_period = period + i128::from(self.every_seconds) * 1_000;
        let next_period = u64::try_from(next_period).unwrap_or(u64::MAX);
        // A job that started after the failure is still open, or the operator has cancelled it.
        let retry = failure.filter(|failure| failure.time_ms >= started_ms);
        let retry = retry.map_or(u64::MAX, |failure| {
            let factor = 2_u64.saturating_pow(failure.count.saturating_sub(1));
            let pause = tuning::RETRY_MS.saturating_mul(factor);
            failure.time_ms.saturating_add(pause)
        });
        retry.min(next_period).max(now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const DAY: u64 = 24 * 60 * MINUTE;
    const SINCE: u64 = 1_000 * DAY + 7 * MINUTE;

    fn daily(started_ms: Option<u64>) -> Schedule {
        Schedule {
            every_seconds: DAY / 1_000,
            keep: 7,
            rate: None,
            since_ms: SINCE,
            started_ms,
        }
    }

    #[test]
    fn a_backup_is_due_once_in_each_period() {
        for (started_ms, now_ms, next_ms) in [
            (None, SINCE, SINCE),
            // A late start does not delay the next one.
            (Some(SINCE + 9 * MINUTE), SINCE + 10 * MINUTE, SINCE + DAY),
            (Some(SINCE), SINCE + 5 * DAY + 1, SINCE + 5 * DAY + 1),
            // The clock was ahead, or has been set back.
            (Some(SINCE + 90 * DAY), SINCE + DAY, SINCE + DAY),
            (Some(SINCE - 9), SINCE - 5, SINCE),
        ] {
            assert_eq!(daily(started_ms).next_ms(None, now_ms), next_ms);
        }
    }

    #[test]
    fn the_pause_after_a_failure_doubles_and_ends_with_the_period() {
        let time_ms = SINCE + MINUTE;
        let next_ms = |started_ms, count| {
            let failure = Failure {
                time_ms,
                message: String::new(),
                count,
            };
            daily(Some(started_ms)).next_ms(Some(&failure), time_ms)
        };
        assert_eq!(next_ms(SINCE, 1), time_ms + 5 * MINUTE);
        assert_eq!(next_ms(SINCE, 3), time_ms + 20 * MINUTE);
        assert_eq!(next_ms(SINCE, u32::MAX), SINCE + DAY);
        assert_eq!(next_ms(time_ms + 1, 1), SINCE + DAY, "it was retried");
    }

    #[test]
    fn an_interval_has_a_clear_unit() {
        assert_eq!(parse_interval(" 1d\r\n"), Ok(86_400));
        assert_eq!(parse_interval("1h30m"), Ok(5_400));
        for wrong in ["1M", "1 M", "1M2d", "1", "3600", "", "59s", "367d", "1mo"] {
            assert!(parse_interval(wrong).is_err(), "{wrong}");
        }
    }
}
