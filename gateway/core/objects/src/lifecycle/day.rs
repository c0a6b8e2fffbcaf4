//! The length of a day in lifecycle rules.

use crate::Timestamp;

const REAL_MS: u64 = 24 * 3_600_000;

/// The length of a day. Real days end at midnight UTC, and actions are due from then on. Shorter days, for
/// tests, have no such border.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Day(u64);

impl Day {
    /// A day of 24 hours.
    pub const REAL: Self = Self(REAL_MS);

    /// Creates a day of another length, which is at least a millisecond.
    #[must_use]
    pub fn of_millis(millis: u64) -> Self {
        Self(millis.max(1))
    }

    /// Returns the length in milliseconds.
    #[must_use]
    pub fn millis(self) -> u64 {
        self.0
    }

    /// Returns the border to which times are rounded.
    fn border(self) -> u64 {
        if self == Self::REAL { REAL_MS } else { 1 }
    }

    /// Returns when an action is due, some days after `start`.
    #[must_use]
    pub fn after(self, start: Timestamp, days: u32) -> Timestamp {
        let end = start.millis().saturating_add(self.span(days));
        let border = self.border();
        Timestamp::from_millis(end.div_ceil(border).saturating_mul(border))
    }

    /// Returns the latest start after which [`Day::after`] is not later than `now`.
    #[must_use]
    pub fn before(self, now: Timestamp, days: u32) -> Option<Timestamp> {
        let border = self.border();
        let last = (now.millis() / border * border).checked_sub(self.span(days));
        last.map(Timestamp::from_millis)
    }

    fn span(self, days: u32) -> u64 {
        self.0.saturating_mul(days.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn time(text: &str) -> Timestamp {
        Timestamp::from_iso8601(text).unwrap()
    }

    #[test]
    fn days_are_rounded_up_to_midnight() {
        let written = time("2014-01-15T10:30:00Z");
        assert_eq!(
            Day::REAL.after(written, 3),
            time("2014-01-19T00:00:00Z"),
            "the example of AWS"
        );
        let midnight = time("2014-01-15T00:00:00Z");
        assert_eq!(Day::REAL.after(midnight, 1), time("2014-01-16T00:00:00Z"));
        assert_eq!(
            Day::of_millis(10_000).after(written, 2),
            time("2014-01-15T10:30:20Z")
        );
    }

    proptest! {
        #[test]
        fn both_directions_agree(
            start in 0..4_000_000_000_000_u64, later in 0..4_000_000_000_u64, days in 0..60_u32,
            real in any::<bool>(),
        ) {
            let day = if real { Day::REAL } else { Day::of_millis(10_000) };
            let (start, now) = (Timestamp::from_millis(start), Timestamp::from_millis(start + later));
            let is_due = day.before(now, days).is_some_and(|last| start <= last);
            prop_assert_eq!(is_due, day.after(start, days) <= now);
        }
    }
}
