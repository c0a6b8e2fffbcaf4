//! How many bytes a second a site receives from all others, at which times.

use cairn_api::sites::Bandwidth;
use cairn_model::typed;
use serde::{Deserialize, Serialize};

/// The lowest limit. Below it, the line could not carry a delta in a few seconds.
const LIMIT_MIN: u64 = 16 << 10;
const PERIODS_MAX: usize = 16;
const PERIOD_LEN_MAX: usize = 64;
const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const DAY_MINUTES: u64 = 24 * 60;

/// The document with the [`Bandwidth`] of a site.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct StoredBandwidth {
    limit: Option<String>,
    schedule: Vec<String>,
}

impl From<Bandwidth> for StoredBandwidth {
    fn from(Bandwidth { limit, schedule }: Bandwidth) -> Self {
        Self { limit, schedule }
    }
}

impl From<StoredBandwidth> for Bandwidth {
    fn from(StoredBandwidth { limit, schedule }: StoredBandwidth) -> Self {
        Self { limit, schedule }
    }
}

/// A part of the week.
struct Period {
    /// The first and the last day on which it begins. Monday is 0.
    days: Bounds,
    /// The minutes of the day at which it begins and ends. It ends on the next day unless the second one is later.
    minutes: Bounds,
    limit: Option<u64>,
}

/// The ends of a range that can wrap around.
#[derive(Clone, Copy)]
struct Bounds {
    first: u64,
    last: u64,
}

impl StoredBandwidth {
    /// Returns why the limits cannot be stored, if they cannot.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.schedule.len() > PERIODS_MAX {
            return Err(format!("a schedule has at most {PERIODS_MAX} periods"));
        }
        if self
            .schedule
            .iter()
            .chain(&self.limit)
            .any(|text| text.len() > PERIOD_LEN_MAX)
        {
            return Err(format!(
                "a limit or a period has at most {PERIOD_LEN_MAX} characters"
            ));
        }
        self.limit.as_deref().map(limit).transpose()?;
        self.schedule
            .iter()
            .try_for_each(|text| Period::parse(text).map(drop))
    }

    /// Returns the bytes a second at a wall time, or `None` if there is no limit.
    pub(crate) fn at(&self, time_ms: u64) -> Option<u64> {
        let mut periods = self
            .schedule
            .iter()
            .filter_map(|text| Period::parse(text).ok());
        match periods.find(|period| period.contains(time_ms)) {
            Some(period) => period.limit,
            None => limit(self.limit.as_deref()?).ok()?,
        }
    }
}

fn limit(text: &str) -> Result<Option<u64>, String> {
    let text = typed::unquoted(text).to_ascii_lowercase();
    if ["none", "off", "unlimited"].contains(&text.as_str()) {
        return Ok(None);
    }
    match typed::size(text.strip_suffix("/s").unwrap_or(&text))? {
        bytes @ LIMIT_MIN.. => Ok(Some(bytes)),
        _ => Err("a limit is at least 16KiB a second, or `none`".to_owned()),
    }
}

impl Period {
    fn parse(text: &str) -> Result<Self, String> {
        let lower = typed::unquoted(text).to_ascii_lowercase();
        let mut words = lower.split_whitespace().peekable();
        let days = words
            .next_if(|word| word.starts_with(char::is_alphabetic))
            .map_or(Some(Bounds { first: 0, last: 6 }), |days| pair(days, day));
        let minutes = words
            .next()
            .filter(|word| word.contains('-'))
            .and_then(|word| pair(word, minute));
        let rest: String = words.collect();
        match days.zip(minutes) {
            Some((days, minutes)) if !rest.is_empty() => Ok(Self {
                days,
                minutes,
                limit: limit(&rest)?,
            }),
            _ => Err(format!(
                "{text:?} is no period like \"mon-fri 08:00-18:00 1MB\" or \"22:00-06:00 none\""
            )),
        }
    }

    fn contains(&self, time_ms: u64) -> bool {
        // 1 January 1970 was a Thursday.
        let day = time_ms / 60_000 / DAY_MINUTES + 3;
        let minute = time_ms / 60_000 % DAY_MINUTES;
        let Bounds { first, last } = self.days;
        let from = self.minutes.first;
        let to = self.minutes.last;
        let begins_on = |day: u64| (day + 7 - first) % 7 <= (last + 7 - first) % 7;
        if from < to {
            begins_on(day) && (from..to).contains(&minute)
        } else {
            begins_on(day) && minute >= from || begins_on(day - 1) && minute < to
        }
    }
}

/// Reads a range with a hyphen, or a single value.
fn pair(text: &str, read: fn(&str) -> Option<u64>) -> Option<Bounds> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(Bounds {
        first: read(first)?,
        last: read(last)?,
    })
}

fn day(text: &str) -> Option<u64> {
    (0..)
        .zip(DAYS)
        .find(|(_, name)| *name == text)
        .map(|(number, _)| number)
}

fn minute(text: &str) -> Option<u64> {
    let (hour, minute) = text.split_once(':')?;
    let hour = hour.parse::<u8>().ok()?;
    let minute = minute.parse::<u8>().ok().filter(|minute| *minute < 60)?;
    let of_day = u64::from(hour) * 60 + u64::from(minute);
    (of_day <= DAY_MINUTES).then_some(of_day)
}

#[cfg(test)]
mod tests {
    use cairn_objects::Timestamp;

    use super::*;

    fn with(limit: &str, schedule: &[&str]) -> StoredBandwidth {
        StoredBandwidth {
            limit: Some(limit.to_owned()),
            schedule: schedule.iter().map(|text| (*text).to_owned()).collect(),
        }
    }

    #[test]
    fn the_first_period_that_contains_a_time_applies() {
        let bandwidth = with(
            "10MiB",
            &[
                "mon-fri 08:00-18:00 1MiB",
                "fri-sun 22:00-06:00 none",
                "12:00-24:00 2MiB",
            ],
        );
        assert_eq!(bandwidth.check(), Ok(()));
        // 1 January 2024 was a Monday.
        for (time, mebibytes) in [
            ("01T07:59", Some(10)),
            ("01T08:00", Some(1)),
            ("05T17:59", Some(1)),
            ("05T18:00", Some(2)),
            ("06T09:00", Some(10)),
            ("05T05:00", Some(10)),
            ("05T22:00", None),
            ("08T05:59", None),
            ("09T05:59", Some(10)),
        ] {
            let time_ms = Timestamp::from_rfc3339(&format!("2024-01-{time}:00Z"))
                .unwrap()
                .millis();
            assert_eq!(
                bandwidth.at(time_ms),
                mebibytes.map(|mebibytes| mebibytes << 20),
                "{time}"
            );
        }
    }

    #[test]
    fn letter_case_and_blanks_do_not_matter() {
        assert_eq!(
            with(" None\r\n", &["  THU   0:00-1:00  1 MiB/s\n"]).at(0),
            Some(1 << 20)
        );
    }

    #[test]
    fn invalid_limits_and_periods_are_refused() {
        for period in [
            "",
            "mon 1MB",
            "08:00 1MB",
            "08:00-25:00 1MB",
            "8:60-9:00 1MB",
            "x-y 08:00-09:00 1MB",
            "08:00-09:00",
            "08:00-09:00 1",
        ] {
            assert!(with("none", &[period]).check().is_err(), "{period}");
        }
        assert!(
            with("fast", &[]).check().is_err()
                && with("none", &["08:00-09:00 1MB"; 17]).check().is_err()
        );
    }
}
