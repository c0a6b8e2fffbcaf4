//! Points in time, and the formats in which S3 writes and reads them.
//!
//! | format | example | used in |
//! |---|---|---|
//! | HTTP date | `Sun, 06 Nov 1994 08:49:37 GMT` | `Last-Modified`, `If-*`, `Date` |
//! | ISO 8601 | `2009-10-12T17:50:30.000Z` | XML documents |
//! | RFC 3339 | `2009-10-12T19:50:30+02:00` | points in time that people type |
//! | basic ISO 8601 | `20130524T000000Z` | `x-amz-date` |
//!
//! HTTP dates are also accepted in the format of RFC 2822 and in their two obsolete formats (RFC 850 and asctime).

use time::format_description::well_known::{Rfc2822, Rfc3339};
use time::{Date, Month, OffsetDateTime, Time};

/// A point in time as milliseconds since the Unix epoch, UTC. It is always before the year 10000.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(u64);

/// 9999-12-31T23:59:59.999Z.
const LAST_MILLIS: u64 = 253_402_300_799_999;

const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// Returns the last two decimal digits of a number. Every response contains two dates and a listing contains one per key,
/// and `format!` took a sixth of the time of a listing.
fn two(number: u8) -> [u8; 2] {
    [b'0' + number / 10 % 10, b'0' + number % 10]
}

/// Returns the digits of a year from 1970 to 9999.
fn four(year: i32) -> [u8; 4] {
    let ([a, b], [c, d]) = (two((year / 100) as u8), two((year % 100) as u8));
    [a, b, c, d]
}

/// Puts fields at their positions into a pattern of ASCII characters.
#[inline]
fn filled<const N: usize, const M: usize>(
    mut pattern: [u8; N],
    fields: [(usize, &[u8]); M],
) -> [u8; N] {
    for (at, field) in fields {
        if let Some(place) = pattern.get_mut(at..at + field.len()) {
            place.copy_from_slice(field);
        }
    }
    pattern
}

/// Returns the text of a filled pattern.
fn ascii(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_default()
}

impl Timestamp {
    /// Creates a timestamp. A time after the year 9999 becomes the end of that year.
    #[must_use]
    pub const fn from_millis(millis: u64) -> Self {
        if millis < LAST_MILLIS {
            Self(millis)
        } else {
            Self(LAST_MILLIS)
        }
    }

    /// Returns the milliseconds since the Unix epoch.
    #[must_use]
    pub fn millis(self) -> u64 {
        self.0
    }

    /// Returns the whole seconds since the Unix epoch, which is the precision of an HTTP date.
    #[must_use]
    pub fn seconds(self) -> u64 {
        self.0 / 1_000
    }

    /// Formats the time as `Sun, 06 Nov 1994 08:49:37 GMT`.
    #[must_use]
    pub fn to_http_date(self) -> String {
        ascii(&self.http_date_bytes()).to_owned()
    }

    /// Returns the bytes of [`Timestamp::to_http_date`].
    #[must_use]
    pub fn http_date_bytes(self) -> [u8; 29] {
        let at = self.calendar();
        let (year, month, day) = at.to_calendar_date();
        filled(
            *b"Www, DD Mmm YYYY hh:mm:ss GMT",
            [
                (0, &named(&DAYS, at.weekday().number_days_from_monday())),
                (5, &two(day)),
                (8, &named(&MONTHS, u8::from(month) - 1)),
                (12, &four(year)),
                (17, &two(at.hour())),
                (20, &two(at.minute())),
                (23, &two(at.second())),
            ],
        )
    }

    /// Returns the time rounded down to a whole second.
    #[must_use]
    pub fn whole_second(self) -> Self {
        Self(self.0 / 1_000 * 1_000)
    }

    /// Formats the time as `2009-10-12T17:50:30.000Z`.
    #[must_use]
    pub fn to_iso8601(self) -> String {
        let mut written = String::with_capacity(24);
        self.write_iso8601(&mut written);
        written
    }

    /// Appends the text of [`Timestamp::to_iso8601`] to `out`.
    pub fn write_iso8601(self, out: &mut String) {
        let at = self.calendar();
        let (year, month, day) = at.to_calendar_date();
        let [_, millis @ ..] = four((self.0 % 1_000) as i32);
        out.push_str(ascii(&filled(
            *b"YYYY-MM-DDThh:mm:ss.fffZ",
            [
                (0, &four(year)),
                (5, &two(u8::from(month))),
                (8, &two(day)),
                (11, &two(at.hour())),
                (14, &two(at.minute())),
                (17, &two(at.second())),
                (20, &millis),
            ],
        )));
    }

    /// Formats the time as `20130524T000000Z`. The first eight characters are the date of a
    /// credential scope.
    #[must_use]
    pub fn to_basic(self) -> String {
        ascii(&self.basic_bytes()).to_owned()
    }

    /// Returns the bytes of [`Timestamp::to_basic`].
    #[must_use]
    pub fn basic_bytes(self) -> [u8; 16] {
        let at = self.calendar();
        let (year, month, day) = at.to_calendar_date();
        filled(
            *b"YYYYMMDDThhmmssZ",
            [
                (0, &four(year)),
                (4, &two(u8::from(month))),
                (6, &two(day)),
                (9, &two(at.hour())),
                (11, &two(at.minute())),
                (13, &two(at.second())),
            ],
        )
    }

    /// Parses an HTTP date in any of its three formats. Returns `None` for other text and for times
    /// before 1970.
    #[must_use]
    pub fn from_http_date(text: &str) -> Option<Self> {
        // Go names the zone UTC.
        let text = text.trim_ascii().replace(" UTC", " GMT");
        // `httpdate` refuses what clients send: `+0000`, a day with one digit, and a wrong day of the week.
        let at = match OffsetDateTime::parse(&text, &Rfc2822) {
            Ok(at) => at,
            Err(_) => httpdate::parse_http_date(&text).ok()?.into(),
        };
        Self::of(at).map(Self::whole_second)
    }

    /// Parses `2009-10-12T17:50:30Z`, with or without a fraction of a second. Only UTC is accepted.
    #[must_use]
    pub fn from_iso8601(text: &str) -> Option<Self> {
        Self::from_rfc3339(text).filter(|_| text.ends_with('Z'))
    }

    /// Parses a time in RFC 3339, such as `2009-10-12T17:50:30.5+02:00`. A blank before the offset stands
    /// for a `+`, which turns into a blank in a query.
    #[must_use]
    pub fn from_rfc3339(text: &str) -> Option<Self> {
        let at = match text.split_at_checked(text.len().checked_sub(" hh:mm".len())?)? {
            (local, offset) if offset.starts_with(' ') => OffsetDateTime::parse(
                &format!("{local}{}", offset.replacen(' ', "+", 1)),
                &Rfc3339,
            ),
            _ => OffsetDateTime::parse(text, &Rfc3339),
        };
        Self::of(at.ok()?)
    }

    /// Parses a time of the S3 API. Besides RFC 3339, its offset can be `+0200` or `+02`. Without one it is in UTC.
    #[must_use]
    pub fn from_any_zone(text: &str) -> Option<Self> {
        let completed = |end: &str| Self::from_rfc3339(&format!("{text}{end}"));
        let with_colon = || {
            let (start, minutes) = text.split_at_checked(text.len().checked_sub(2)?)?;
            Self::from_rfc3339(&format!("{start}:{minutes}"))
        };
        ["", "Z", ":00"]
            .into_iter()
            .find_map(completed)
            .or_else(with_colon)
    }

    /// Parses `20130524T000000Z`. Every signed request has such a time, and `time` is several times slower at it.
    #[must_use]
    pub fn from_basic(text: &str) -> Option<Self> {
        let (date, [b'T', clock @ .., b'Z']) = text.as_bytes().split_at_checked(8)? else {
            return None;
        };
        let number = |digits: &[u8], at: usize| match *digits.get(at..at + 2)? {
            [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => Some((tens - b'0') * 10 + (ones - b'0')),
            _ => None,
        };
        if clock.len() != 6 {
            return None;
        }
        let year = i32::from(number(date, 0)?) * 100 + i32::from(number(date, 2)?);
        let month = Month::try_from(number(date, 4)?).ok()?;
        let clock = Time::from_hms(number(clock, 0)?, number(clock, 2)?, number(clock, 4)?).ok()?;
        let date = Date::from_calendar_date(year, month, number(date, 6)?).ok()?;
        Self::of(OffsetDateTime::new_utc(date, clock))
    }

    /// Cuts a time to milliseconds. Returns `None` for times before 1970.
    fn of(at: OffsetDateTime) -> Option<Self> {
        let seconds = u64::try_from(at.unix_timestamp()).ok()?;
        Some(Self::from_millis(
            seconds * 1_000 + u64::from(at.millisecond()),
        ))
    }

    /// Returns the calendar date and the time of day, in whole seconds.
    fn calendar(self) -> OffsetDateTime {
        // The upper bound of the type keeps the conversion in range, so the fallback is never used.
        i64::try_from(self.seconds())
            .ok()
            .and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok())
            .unwrap_or(OffsetDateTime::UNIX_EPOCH)
    }
}

/// Returns an entry of `DAYS` or `MONTHS`. The index comes from a calendar date and is always in
/// range.
fn named(table: &[&'static str], index: u8) -> [u8; 3] {
    let name = table.get(usize::from(index)).copied().unwrap_or_default();
    name.as_bytes().try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// 1994-11-06T08:49:37Z, the example in RFC 9110.
    const RFC: Timestamp = Timestamp(784_111_777_000);

    #[test]
    fn the_three_http_forms_are_one_time() {
        for text in [
            "Sun, 06 Nov 1994 08:49:37 GMT",
            "Sunday, 06-Nov-94 08:49:37 GMT",
            "Sun Nov  6 08:49:37 1994",
            "Sun, 06 Nov 1994 08:49:37 +0000",
            "Sun, 06 Nov 1994 08:49:37 UTC",
            "Sun, 6 Nov 1994 08:49:37 GMT",
            "Mon, 06 Nov 1994 08:49:37 GMT",
            "Sun, 06 Nov 1994 09:49:37 +0100",
        ] {
            assert_eq!(Timestamp::from_http_date(text), Some(RFC), "{text}");
        }
        assert_eq!(RFC.to_http_date(), "Sun, 06 Nov 1994 08:49:37 GMT");
        assert_eq!(RFC.to_iso8601(), "1994-11-06T08:49:37.000Z");
        assert_eq!(RFC.to_basic(), "19941106T084937Z");
    }

    #[test]
    fn two_digit_years_turn_at_the_epoch() {
        let year = |text: &str| Timestamp::from_http_date(text).unwrap().to_iso8601();
        assert!(year("Thursday, 01-Jan-70 00:00:00 GMT").starts_with("1970"));
        assert!(year("Tuesday, 01-Jan-69 00:00:00 GMT").starts_with("2069"));
    }

    #[test]
    fn invalid_dates_are_none() {
        for text in [
            "",
            "Bad Date",
            "Sun, 06 Nov 1994 08:49:37 CET",
            "Sun, 31 Feb 1994 08:49:37 GMT",
            "Sun, 06 Nov 1950 08:49:37 GMT",
            "Xxx, 06 Nov 1994 08:49:37 GMT",
            "Sun, 06 Nov 1994 24:00:00 GMT",
            "Monday, 06-Nov-94 08:49:37 GMT",
            "Sun, 06-Nov-94-1 08:49:37 GMT",
            "Sun, +6 Nov 1994 08:49:37 GMT",
        ] {
            assert_eq!(Timestamp::from_http_date(text), None, "{text}");
        }
        for text in [
            "",
            "20130524T000000",
            "20130524 000000Z",
            "2013052T000000Z",
            "20131324T000000Z",
            "20130524T240000Z",
            "20130524T0000+0Z",
        ] {
            assert_eq!(Timestamp::from_basic(text), None, "{text}");
        }
        for text in [
            "2013-05-24",
            "2013-05-24T00:00:00",
            "2013-05-24T00:00:00.Z",
            "2013-5-24T00:00:00Z",
            "2013-05-24T00:00:00+01:00",
            "2013-05-24-1T00:00:00Z",
        ] {
            assert_eq!(Timestamp::from_iso8601(text), None, "{text}");
        }
    }

    #[test]
    fn a_time_of_s3_can_have_any_form_of_zone_or_none() {
        let read = |clock: &str| Timestamp::from_any_zone(&format!("2013-05-24T{clock}"));
        for clock in [
            "03:00:00",
            "03:00:00.000000",
            "03:00:00+0000",
            "04:30:00+0130",
            "01:00:00-02",
        ] {
            assert_eq!(
                read(clock).unwrap().to_iso8601(),
                "2013-05-24T03:00:00.000Z"
            );
        }
        for clock in ["", "03:00", "03:00:00+1", "03:00:00+2400", "03:00:00 CET"] {
            assert_eq!(read(clock), None, "{clock}");
        }
    }

    #[test]
    fn offsets_are_taken_off() {
        let utc = |text: &str| Timestamp::from_rfc3339(text).map(Timestamp::to_iso8601);
        for (text, expected) in [
            ("2013-05-24T00:00:00Z", "2013-05-24T00:00:00.000Z"),
            ("2013-05-24 00:00:00.5z", "2013-05-24T00:00:00.500Z"),
            ("2013-05-24T01:30:00+01:30", "2013-05-24T00:00:00.000Z"),
            ("2013-05-24t01:30:00.25 01:30", "2013-05-24T00:00:00.250Z"),
            ("2013-05-23T19:00:00-05:00", "2013-05-24T00:00:00.000Z"),
            ("2016-12-31T23:59:60Z", "2016-12-31T23:59:59.999Z"),
            ("9999-12-31T23:59:59-05:00", "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(utc(text).as_deref(), Some(expected), "{text}");
        }
        for text in [
            "",
            "2013-05-24",
            "2013-05-24T00:00:00",
            "2013-05-24T00:00:00+24:00",
            "2013-05-24T00:00:00+01:60",
            "2013-05-24T00:00:00+0100",
            "2013-05-24T00:00:00Z+01:00",
            "2013-05-24T00:00:00é1:00",
            "1970-01-01T00:00:00+01:00",
            "2013-05-24T00:00:60Z",
        ] {
            assert_eq!(utc(text), None, "{text}");
        }
    }

    #[test]
    fn fractions_are_cut_to_milliseconds() {
        let millis = |text: &str| Timestamp::from_iso8601(text).unwrap().millis() % 1_000;
        assert_eq!(millis("2013-05-24T00:00:00Z"), 0);
        assert_eq!(millis("2013-05-24T00:00:00.5Z"), 500);
        assert_eq!(millis("2013-05-24T00:00:00.123456789Z"), 123);
    }

    #[test]
    fn time_ends_with_the_year_9999() {
        assert_eq!(
            Timestamp::from_millis(u64::MAX).to_iso8601(),
            "9999-12-31T23:59:59.999Z"
        );
    }

    proptest! {
        #[test]
        fn every_form_comes_back(millis in 0..=LAST_MILLIS) {
            let at = Timestamp::from_millis(millis);
            let second = Timestamp(at.seconds() * 1_000);
            prop_assert_eq!(Timestamp::from_http_date(&at.to_http_date()), Some(second));
            prop_assert_eq!(Timestamp::from_basic(&at.to_basic()), Some(second));
            prop_assert_eq!(Timestamp::from_iso8601(&at.to_iso8601()), Some(at));
        }

        #[test]
        fn reading_never_panics(text: String) {
            let _ = Timestamp::from_http_date(&text);
            let _ = Timestamp::from_basic(&text);
            let _ = Timestamp::from_iso8601(&text);
            let _ = Timestamp::from_rfc3339(&text);
        }
    }
}
