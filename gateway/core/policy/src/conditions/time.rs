//! Times in conditions.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const NANOSECONDS: i128 = 1_000_000_000;

/// Parses a time of ISO 8601, from `2030` to `2030-01-31T12:00:00.5+01:00`, or seconds since 1970.
/// Returns nanoseconds since 1970.
pub(super) fn parse(text: &str) -> Option<i128> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number && text.len() != "2030".len() {
        return Some(i128::from(text.parse::<i64>().ok()?) * NANOSECONDS);
    }
    let completed = match (text.len(), text.split_at_checked("2030-01-31T12:00".len())) {
        (4, _) => Some(format!("{text}-01-01T00:00:00Z")),
        (7, _) => Some(format!("{text}-01T00:00:00Z")),
        (10, _) => Some(format!("{text}T00:00:00Z")),
        (_, Some((minute, zone))) if zone.starts_with(['Z', '+', '-']) => {
            Some(format!("{minute}:00{zone}"))
        }
        _ => None,
    };
    let text = completed.as_deref().unwrap_or(text);
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    Some(time.unix_timestamp_nanos())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_any_precision_of_iso_8601() {
        let second = 1_893_456_000;
        for (text, seconds) in [
            ("2030", second),
            ("2030-01", second),
            ("2030-01-01", second),
            ("2030-01-01T00:00Z", second),
            ("2030-01-01T00:00:00Z", second),
            ("2030-01-01T01:00+01:00", second),
            ("2030-01-01T01:00:00+01:00", second),
            ("1893456000", second),
            ("0", 0),
        ] {
            assert_eq!(parse(text), Some(seconds * NANOSECONDS), "{text}");
        }
        assert_eq!(parse("1970-01-01T00:00:00.5Z"), Some(NANOSECONDS / 2));
        for wrong in [
            "",
            "soon",
            "2030-13",
            "2030-01-01T00:00:00",
            "-1",
            "2030-1-1",
            "Jan 1 2030",
        ] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
