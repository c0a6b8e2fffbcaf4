//! Sizes, durations and percentages.

use super::trim;

/// Names of units, and how many bytes they have. `10GB` are 10,000,000,000 bytes and `10GiB` are 10,737,418,240, as on
/// labels of disks and in MinIO, Kubernetes and coreutils' `GB` and `GiB`.
const SIZES: [(&[&str], u64); 11] = [
    (&["", "b", "byte", "bytes"], 1),
    (&["k", "kb"], 1_000),
    (&["m", "mb"], 1_000_000),
    (&["g", "gb"], 1_000_000_000),
    (&["t", "tb"], 1_000_000_000_000),
    (&["p", "pb"], 1_000_000_000_000_000),
    (&["ki", "kib"], 1 << 10),
    (&["mi", "mib"], 1 << 20),
    (&["gi", "gib"], 1 << 30),
    (&["ti", "tib"], 1 << 40),
    (&["pi", "pib"], 1 << 50),
];

/// Names of units, and how many seconds they have.
const TIMES: [(&[&str], u64); 5] = [
    (&["s", "sec", "second", "seconds"], 1),
    (&["m", "min", "minute", "minutes"], 60),
    (&["h", "hour", "hours"], 3_600),
    (&["d", "day", "days"], 86_400),
    (&["w", "week", "weeks"], 604_800),
];

/// The digits after the point that count.
const FRACTION_MAX: usize = 9;

/// Reads a size in bytes, such as `500`, `10GB`, `10 GiB` or `1.5TiB`.
///
/// # Errors
/// A text that is no size, and a size of 2^64 bytes or more.
///
/// ```
/// use cairn_model::typed::size;
/// assert_eq!((size("10 GiB"), size("10GB")), (Ok(10 << 30), Ok(10_000_000_000)));
/// ```
pub fn size(text: &str) -> Result<u64, String> {
    const EXAMPLE: &str = "a size is written like 500MB, 10GiB or 1.5 TiB";
    let (amount, rest) = first(trim(text), &SIZES, 1).ok_or(EXAMPLE)?;
    match rest {
        "" => amount.ok_or_else(|| "this size is too large".to_owned()),
        _ => Err(EXAMPLE.to_owned()),
    }
}

/// Reads a duration such as `7d`, `24h` or `1h30m`, and returns its seconds. A number alone counts units of `unit`
/// seconds.
///
/// # Errors
/// A text that is no duration, and one of 2^64 seconds or more.
///
/// ```
/// use cairn_model::typed::seconds;
/// assert_eq!((seconds("7d", 1), seconds("2", 3_600)), (Ok(604_800), Ok(7_200)));
/// ```
pub fn seconds(text: &str, unit: u64) -> Result<u64, String> {
    const EXAMPLE: &str = "a duration is written like 90s, 30m, 24h or 7d";
    const LONG: &str = "this duration is too long";
    let mut rest = trim(text);
    if !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit()) {
        let number = rest.parse::<u64>().ok();
        let whole = number.and_then(|number| number.checked_mul(unit));
        return whole.ok_or_else(|| LONG.to_owned());
    }
    let mut sum = 0_u64;
    loop {
        let (amount, next) = first(rest, &TIMES, 0).ok_or(EXAMPLE)?;
        sum = amount
            .and_then(|amount| sum.checked_add(amount))
            .ok_or(LONG)?;
        rest = next;
        if rest.is_empty() {
            return Ok(sum);
        }
    }
}

/// Whether a duration has the unit `M`, which stands for months in many tools. [`seconds`] reads it as minutes.
#[must_use]
pub fn could_mean_months(text: &str) -> bool {
    let mut units = text.split(|letter: char| !letter.is_ascii_alphabetic());
    units.any(|unit| unit == "M")
}

/// Reads the interval of a schedule, and returns its seconds. A number alone counts seconds.
///
/// # Errors
/// What [`seconds`] refuses, and the unit `M`: a schedule that runs every minute instead of every month soon deletes
/// all that it was meant to keep.
///
/// ```
/// use cairn_model::typed::interval;
/// assert_eq!(interval("1m"), Ok(60));
/// assert!(interval("1M").is_err());
/// ```
pub fn interval(text: &str) -> Result<u64, String> {
    if could_mean_months(text) {
        return Err(
            "M is ambiguous, as it could mean minutes or months: write 30d for a month, or 1m for a minute"
                .to_owned(),
        );
    }
    seconds(text, 1)
}

/// Reads a percentage such as `0.5` or `20 %`.
///
/// # Errors
/// A text that is no number from 0 to 100.
///
/// ```
/// use cairn_model::typed::percent;
/// assert_eq!((percent("20 %"), percent("0.5")), (Ok(20.0), Ok(0.5)));
/// ```
pub fn percent(text: &str) -> Result<f64, String> {
    let text = trim(text);
    let number = trim(text.strip_suffix('%').unwrap_or(text));
    let is_plain = number
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    let number = number.parse::<f64>().ok().filter(|_| is_plain);
    let number = number.filter(|number| (0.0..=100.0).contains(number));
    number.ok_or_else(|| "a percentage is a number from 0 to 100".to_owned())
}

/// Reads the number and the unit at the beginning of a text. Returns the amount, which is `None` if it is too large, and
/// the rest of the text. Without a unit, `otherwise` is the amount of one; 0 refuses such a number.
fn first<'t>(
    text: &'t str,
    units: &[(&[&str], u64)],
    otherwise: u64,
) -> Option<(Option<u64>, &'t str)> {
    let end = |text: &str, is_part: fn(char) -> bool| {
        text.find(|c: char| !is_part(c)).unwrap_or(text.len())
    };
    let (number, rest) = text.split_at(end(text, |c| c.is_ascii_digit() || c == '.'));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let is_number = !whole.is_empty() && !fraction.is_empty() && !fraction.contains('.');
    if !is_number || fraction.len() > FRACTION_MAX {
        return None;
    }
    let rest = rest.trim_start();
    let (unit, rest) = rest.split_at(end(rest, |c| c.is_ascii_alphabetic()));
    let unit = unit.to_ascii_lowercase();
    let factor = match unit.as_str() {
        "" => otherwise,
        unit => units.iter().find(|(names, _)| names.contains(&unit))?.1,
    };
    let factor = u128::from(Some(factor).filter(|factor| *factor > 0)?);
    let scale = 10_u128.pow(u32::try_from(fraction.len()).ok()?);
    let part = fraction.parse::<u128>().ok()? * factor / scale;
    let amount = whole.parse::<u64>().ok();
    let amount = amount.and_then(|whole| u64::try_from(u128::from(whole) * factor + part).ok());
    Some((amount, rest.trim_start()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_decimal_and_binary_units() {
        for (text, bytes) in [
            ("0", 0),
            ("7B", 7),
            ("10gib", 10 << 30),
            ("10 GiB", 10 << 30),
            ("10Gi", 10 << 30),
            ("10GB", 10_000_000_000),
            ("10g", 10_000_000_000),
            ("1.5GiB", 3 << 29),
            (" 2TiB\r\n", 2 << 40),
            ("0.5", 0),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for bad in [
            "",
            "GiB",
            "-1",
            "1,5GB",
            "1.GB",
            ".5GB",
            "1.2.3",
            "1GBit",
            "1G 2M",
            "16777216TiB",
            "99999999999999999999",
        ] {
            assert!(size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn durations_have_units_or_that_of_the_setting() {
        for (text, expected) in [
            ("0", 0),
            ("3", 3 * 86_400),
            ("90s", 90),
            ("24h", 86_400),
            ("1h30m", 5_400),
            ("720h0m0s", 2_592_000),
            ("1 week 2 days", 777_600),
            ("0.5h", 1_800),
        ] {
            assert_eq!(seconds(text, 86_400), Ok(expected), "{text}");
        }
        for bad in ["", "d", "7 moons", "1h30", "-1d", "999999999999999999999w"] {
            assert!(seconds(bad, 1).is_err(), "{bad}");
        }
    }

    #[test]
    fn percentages_end_at_a_hundred() {
        assert_eq!((percent(" 0.5"), percent("5%")), (Ok(0.5), Ok(5.0)));
        assert_eq!((percent("0"), percent("100 %")), (Ok(0.0), Ok(100.0)));
        for bad in ["", "%", "-1", "100.1", "nan", "inf", "1e1", "5%%"] {
            assert!(percent(bad).is_err(), "{bad}");
        }
    }
}
