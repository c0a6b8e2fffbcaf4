//! The spellings of times and durations, which all options share.

use cairn_model::typed;
use cairn_objects::Timestamp;
use cairn_objects::typed_time::{self, Direction, SECONDS_FROM, since_1970};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;

use crate::console;

/// Parses a duration, and returns its seconds. A number alone counts seconds.
pub(crate) fn duration(text: &str) -> Result<u64, String> {
    duration_in(text, 1)
}

/// Parses a duration, and returns its seconds. A number alone counts units of `unit` seconds.
pub(crate) fn duration_in(text: &str, unit: u64) -> Result<u64, String> {
    let seconds = typed::seconds(text, unit)?;
    refuse_months(text)?;
    Ok(seconds)
}

/// Parses a point in time, and returns it in RFC 3339. A duration alone counts back
/// from now.
pub(crate) fn time(text: &str) -> Result<String, String> {
    read(typed::trim(text), now(), Direction::Past)
}

/// Parses a time as [`time`] does, but also takes small numbers as seconds since 1970, as `x-cairn-as-of` does.
pub(crate) fn time_or_any_number(text: &str) -> Result<String, String> {
    time(text).or_else(|why| {
        let time = since_1970(typed::trim(text), 0).ok_or(why)?;
        console::notice(format_args!(
            "cairn: warning: {text} is read as seconds since 1970, which is {time}"
        ));
        Ok(time)
    })
}

/// Parses a time as [`time`] does, or `never`. A duration alone counts forward from now.
pub(crate) fn expiry(text: &str) -> Result<String, String> {
    match typed::trim(text) {
        "never" => Ok("never".to_owned()),
        text => read(text, now().whole_second(), Direction::Future)
            .map_err(|why| format!("{why}; or write a duration such as 90d, or never")),
    }
}

/// Parses the choice of a backup. A day stands for its end. An ID or a number stays as it is, and so does any other text,
/// for which the target reports that it has no such backup.
pub(crate) fn backup(text: &str) -> Result<String, String> {
    let text = typed::trim(text);
    let is_id = text.parse::<cairn_archive::BackupId>().is_ok()
        || text.parse().is_ok_and(|number: u64| number < SECONDS_FROM);
    if is_id {
        return Ok(text.to_owned());
    }
    Ok(
        match Timestamp::from_rfc3339(&format!("{text}T23:59:59Z")) {
            Some(end_of_day) => end_of_day.to_iso8601(),
            None => time(text).unwrap_or_else(|_| text.to_owned()),
        },
    )
}

fn now() -> Timestamp {
    Timestamp::from_millis(RealClock::new().wall())
}

fn read(text: &str, now: Timestamp, direction: Direction) -> Result<String, String> {
    let time = typed_time::read(text, now, direction)?;
    refuse_months(text)?;
    Ok(time)
}

/// A retention of `6M` that is read as six minutes deletes what was meant to be kept for half a year.
fn refuse_months(text: &str) -> Result<(), String> {
    if typed::could_mean_months(text) {
        return Err(
            "M is ambiguous, as it could mean minutes or months: write 30d for a month, or 1m for a minute"
                .to_owned(),
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_capital_m_is_refused_in_durations_and_times() {
        for refused in [
            duration("6M").err(),
            time("6M ago").err(),
            expiry("in 6M").err(),
        ] {
            assert!(refused.unwrap().contains("30d for a month"));
        }
        assert_eq!(duration("6m"), Ok(360));
        assert!(time("Mon, 02 Mar 2026 12:00:00 GMT").is_ok());
    }

    #[test]
    fn a_small_number_is_a_time_only_where_any_number_is() {
        assert!(time("0").is_err());
        assert_eq!(time_or_any_number("0").unwrap(), "1970-01-01T00:00:00Z");
    }
}
