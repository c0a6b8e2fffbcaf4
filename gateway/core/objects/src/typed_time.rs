//! The spellings of a time that people type: dates, seconds since 1970, and durations before or after now.

use cairn_model::typed;

use crate::Timestamp;

const EXAMPLES: &str =
    "a time is written like 2026-03-01, 2026-03-01T12:00:00Z, 1772366400 or \"7d ago\"";

/// A smaller number, which would be a time before September 2001, is more likely a year, a day or a duration.
pub const SECONDS_FROM: u64 = 1_000_000_000;

/// Numbers from here on are milliseconds, as in `x-cairn-as-of`.
const MILLIS_FROM: u64 = 100_000_000_000;

/// The direction in which a duration counts from now.
#[derive(Clone, Copy, Debug)]
pub enum Direction {
    /// `7d` means `7d ago`.
    Past,
    /// `7d` means `in 7d`.
    Future,
}

/// Reads a time, and returns it in RFC 3339. `direction` applies to a duration that has neither `ago` nor `in`.
///
/// # Errors
/// A text that is no time, or that could mean two times.
pub fn read(text: &str, now: Timestamp, direction: Direction) -> Result<String, String> {
    if Timestamp::from_rfc3339(text).is_some() {
        return Ok(text.to_owned());
    }
    let date = Timestamp::from_any_zone(text).or_else(|| Timestamp::from_http_date(text));
    let date = date.map(|time| as_precise_as(text, time));
    let day = || Timestamp::from_rfc3339(&format!("{text}T00:00:00Z")).map(Timestamp::to_iso8601);
    match date.or_else(day).or_else(|| since_1970(text, SECONDS_FROM)) {
        Some(time) => Ok(time),
        None => relative(text, now, direction).map(Timestamp::to_iso8601),
    }
}

/// Formats a time with a fraction only if `text` has one: a read of the past takes a time without a fraction for the end
/// of its second.
fn as_precise_as(text: &str, time: Timestamp) -> String {
    if text.contains('.') {
        time.to_iso8601()
    } else {
        time.to_iso8601().replace(".000Z", "Z")
    }
}

/// Reads seconds or milliseconds since 1970, if there are at least `least`.
#[must_use]
pub fn since_1970(text: &str, least: u64) -> Option<String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(whole) || !is_number(fraction) {
        return None;
    }
    let number: u64 = whole.parse().ok().filter(|number| *number >= least)?;
    if number >= MILLIS_FROM {
        return Some(Timestamp::from_millis(number).to_iso8601());
    }
    let millis: u64 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
    let time = Timestamp::from_millis(number * 1_000 + millis);
    Some(as_precise_as(text, time))
}

/// Reads `now`, `7d ago`, `in 7d` or `7d`.
fn relative(text: &str, now: Timestamp, direction: Direction) -> Result<Timestamp, String> {
    if text == "now" {
        return Ok(now);
    }
    let (length, direction) = match (text.strip_suffix("ago"), text.strip_prefix("in ")) {
        (Some(length), _) => (length.trim_end(), Direction::Past),
        (None, Some(length)) => (length, Direction::Future),
        (None, None) => (text, direction),
    };
    // A number alone could be meant as seconds, days or a year.
    let has_unit = length.ends_with(|letter: char| letter.is_ascii_alphabetic());
    if !has_unit || typed::seconds(length, 1).is_err() {
        return Err(EXAMPLES.to_owned());
    }
    let millis = match direction {
        // A restore to a minute ago must not pass for one to a month ago.
        Direction::Past => {
            let back = typed::interval(length)?.saturating_mul(1_000);
            let millis = now.millis().checked_sub(back);
            millis.ok_or("this time is before 1970")?
        }
        Direction::Future => {
            let ahead = typed::seconds(length, 1)?.saturating_mul(1_000);
            now.millis().saturating_add(ahead)
        }
    };
    Ok(Timestamp::from_millis(millis))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-03-01T12:00:00Z.
    const NOW: Timestamp = Timestamp::from_millis(1_772_366_400_000);

    #[test]
    fn every_spelling_becomes_rfc_3339_and_keeps_its_precision() {
        for (text, expected) in [
            ("2026-03-01T13:00:00+01:00", "2026-03-01T13:00:00+01:00"),
            ("2026-03-01T13:00:00+0100", "2026-03-01T12:00:00Z"),
            ("2026-03-01 12:00:00", "2026-03-01T12:00:00Z"),
            ("2026-03-01T12:00:00.0", "2026-03-01T12:00:00.000Z"),
            ("2026-03-01", "2026-03-01T00:00:00.000Z"),
            ("Sun, 01 Mar 2026 12:00:00 GMT", "2026-03-01T12:00:00Z"),
            ("1772366400", "2026-03-01T12:00:00Z"),
            ("1772366400.25", "2026-03-01T12:00:00.250Z"),
            ("1772366400000", "2026-03-01T12:00:00.000Z"),
            ("now", "2026-03-01T12:00:00.000Z"),
            ("1d ago", "2026-02-28T12:00:00.000Z"),
            ("1 hour 30 minutes ago", "2026-03-01T10:30:00.000Z"),
            ("1d", "2026-02-28T12:00:00.000Z"),
            ("in 1d", "2026-03-02T12:00:00.000Z"),
        ] {
            let time = read(text, NOW, Direction::Past);
            assert_eq!(time.as_deref(), Ok(expected), "{text}");
        }
        let ahead = read("1d", NOW, Direction::Future);
        assert_eq!(ahead.as_deref(), Ok("2026-03-02T12:00:00.000Z"));
    }

    #[test]
    fn a_time_that_could_mean_two_things_is_refused() {
        for bad in [
            "",
            "90",
            "2026",
            "20260301",
            "1M ago",
            "7 ago",
            "2026-02-30",
            "01/03/2026",
            "9999w",
            "in 1d ago",
        ] {
            assert!(read(bad, NOW, Direction::Past).is_err(), "{bad}");
        }
    }
}
