//! Decides when a scheduled backup is due. The time is an input.

use std::ops::RangeInclusive;

use cairn_api::backups::NewBackupSchedule;
use cairn_model::typed;
use serde::{Deserialize, Serialize};

use crate::target::Failure;
use crate::{BackupError, KeepRule, tuning};

const DAY_SECONDS: u64 = 86_400;
const INTERVALS: RangeInclusive<u64> = 60..=366 * DAY_SECONDS;

/// When backups are taken, and how many are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Schedule {
    pub(crate) every_seconds: u64,
    /// The time of day in minutes after midnight UTC.
    pub(crate) at_minute: Option<u64>,
    #[serde(flatten)]
    pub(crate) rule: KeepRule,
    /// What the operator has chosen. 0 turns the verification off.
    pub(crate) verify_percent: Option<u8>,
    pub(crate) lock_seconds: Option<u64>,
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

/// Reads `HH:MM`, and returns the minutes after midnight.
fn parse_time_of_day(text: &str) -> Option<u64> {
    let (hour, minute) = typed::trim(text).split_once(':')?;
    let is_plain = minute.len() == 2 && !text.contains('+');
    let (hour, minute) = (hour.parse::<u64>().ok()?, minute.parse::<u64>().ok()?);
    (is_plain && hour < 24 && minute < 60).then(|| hour * 60 + minute)
}

impl Schedule {
    /// Reads a request for a schedule that begins now.
    pub(crate) fn read(new: &NewBackupSchedule, now_ms: u64) -> Result<Self, BackupError> {
        let invalid = |why: &str| BackupError::Invalid(why.to_owned());
        let every = parse_interval(new.every.as_deref().unwrap_or_default());
        let every_seconds = every.map_err(|why| invalid(&format!("every: {why}")))?;
        let no_time = || invalid("at: expected a time of day in UTC, such as 02:30");
        let at_minute = new
            .at
            .as_deref()
            .map(|at| parse_time_of_day(at).ok_or_else(no_time));
        let at_minute = at_minute.transpose()?;
        let fits_days =
            every_seconds.is_multiple_of(DAY_SECONDS) || DAY_SECONDS.is_multiple_of(every_seconds);
        if at_minute.is_some() && !fits_days {
            return Err(invalid(
                "at: the interval must be whole days or divide a day, such as 7d or 6h",
            ));
        }
        if new.verify_percent.is_some_and(|percent| percent > 100) {
            return Err(invalid("verify_percent: expected a number from 0 to 100"));
        }
        let midnight_ms = now_ms - now_ms % (DAY_SECONDS * 1_000);
        Ok(Self {
            every_seconds,
            at_minute,
            rule: KeepRule::read([new.keep, new.keep_daily, new.keep_weekly, new.keep_monthly])?,
            verify_percent: new.verify_percent,
            lock_seconds: new.lock_seconds,
            rate: new.rate,
            since_ms: at_minute.map_or(now_ms, |minute| midnight_ms + minute * 60_000),
            started_ms: None,
        })
    }

    /// Returns the share of the target's data that is verified after each backup, unless the operator has turned that off.
    pub(crate) fn verified_percent(&self) -> Option<u8> {
        let percent = self.verify_percent.unwrap_or(tuning::VERIFY_PERCENT);
        (percent > 0).then_some(percent)
    }

    /// Keeps each protection of the previous schedule that the request has left out. Otherwise a command that only changes
    /// the interval would end the locks, or delete the monthly backups.
    pub(crate) fn inheriting(mut self, previous: Option<Self>) -> Self {
        if let Some(previous) = previous {
            let verified = previous.verify_percent.filter(|percent| *percent > 0);
            self.verify_percent = self.verify_percent.or(verified);
            self.lock_seconds = self.lock_seconds.or(previous.lock_seconds);
            self.rule = self.rule.inheriting(previous.rule);
        }
        self
    }

    /// Continues the periods of the previous schedule, unless the timing has changed.
    pub(crate) fn replacing(mut self, previous: Option<Self>) -> Self {
        if let Some(previous) = previous
            && (previous.every_seconds, previous.at_minute) == (self.every_seconds, self.at_minute)
        {
            (self.since_ms, self.started_ms) = (previous.since_ms, previous.started_ms);
        }
        self
    }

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
            since_ms: SINCE,
            started_ms,
            ..Schedule::default()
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
    fn a_time_of_day_applies_from_the_second_backup_on() {
        let read = |every: &str, at: &str| {
            let new = serde_json::json!({ "target": "/b", "every": every, "at": at });
            Schedule::read(&serde_json::from_value(new).unwrap(), SINCE)
        };
        for (every, at, minutes) in [
            ("1d", "2:30", 150),
            ("1d", "00:05", 1_445),
            ("6h", "19:00", 60),
        ] {
            let mut schedule = read(every, at).unwrap();
            assert_eq!(schedule.next_ms(None, SINCE), SINCE);
            schedule.started_ms = Some(SINCE);
            assert_eq!(
                schedule.next_ms(None, SINCE),
                1_000 * DAY + minutes * MINUTE
            );
        }
        for wrong in ["", "2", "24:00", "2:3", "2:60", "+02:00", "2:30pm"] {
            assert!(read("1d", wrong).is_err(), "{wrong}");
        }
        assert!(read("7h", "02:30").is_err());
    }

    #[test]
    fn a_schedule_of_an_older_release_keeps_its_meaning() {
        let stored = r#"{"every_seconds":60,"keep":7,"rate":null,"since_ms":1,"started_ms":2}"#;
        let schedule: Schedule = serde_json::from_str(stored).unwrap();
        assert_eq!(
            schedule.rule,
            KeepRule::read([Some(7), None, None, None]).unwrap()
        );
        assert_eq!(schedule.verified_percent(), Some(5));
        assert_eq!(serde_json::json!(schedule)["keep"], 7);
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
