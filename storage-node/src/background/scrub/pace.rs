//! When a pass begins and how fast it goes. There is no I/O and no clock here.
//!
//! ```text
//!  |-- pass --|........ rest ........|-- pass --|..|
//!  0         28 %                   67 %       95 % one period
//! ```
//!
//! A record may be the first of one pass and the last of the next, so the period has to span both.
//! Its last twentieth is a margin for restarts.

use std::time::Duration;

use cairn_world::WallMillis;
use cairn_world::token_bucket::Rate;

use crate::tuning::STEP_BYTES;
use crate::volume::{ScrubRow, ScrubStage};

/// The time from the beginning of one pass to the beginning of the next.
fn interval(period: Duration) -> Duration {
    period / 3 * 2
}

/// The time until the next pass begins. It is zero during a pass.
pub(super) fn rest(row: &ScrubRow, period: Duration, now: WallMillis) -> Duration {
    // If the clock was set back to before the last pass, the age of that pass is unknown.
    if row.stage != ScrubStage::Resting || now < row.began {
        return Duration::ZERO;
    }
    interval(period).saturating_sub(Duration::from_millis(now - row.began))
}

/// The time in which the current pass should end.
pub(super) fn time_left(row: &ScrubRow, period: Duration, now: WallMillis) -> Duration {
    let since = |then: WallMillis| Duration::from_millis(now.saturating_sub(then));
    let oldest = period / 20 * 19;
    let length = oldest.saturating_sub(interval(period));
    let for_data = oldest.saturating_sub(since(row.checked_since));
    for_data.min(length.saturating_sub(since(row.began)))
}

/// The time from the beginning of a step that read `bytes` to the beginning of the next one. The
/// step gets its share of `time_left`, but at most `longest` for each [`STEP_BYTES`], so that a disk
/// with little data finishes early and can sleep.
pub(super) fn pause(bytes: u64, left: u64, time_left: Duration, longest: Duration) -> Duration {
    if left == 0 {
        return Duration::ZERO;
    }
    let needed = Rate {
        amount: bytes.saturating_add(left),
        period: time_left,
    };
    let slowest = Rate {
        amount: STEP_BYTES,
        period: longest,
    };
    needed.time_for(bytes).min(slowest.time_for(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;
    const PERIOD: Duration = Duration::from_millis(60 * HOUR);
    const LONGEST: Duration = Duration::from_millis(200);

    fn hours(count: u64) -> Duration {
        Duration::from_millis(count * HOUR)
    }

    fn row(stage: ScrubStage, checked_since: u64, began: u64) -> ScrubRow {
        ScrubRow {
            stage,
            began: began * HOUR,
            checked_since: checked_since * HOUR,
            left: 0,
            damaged: 0,
            inaccessible: 0,
        }
    }

    #[test]
    fn a_pass_begins_two_thirds_of_a_period_after_the_last_one() {
        let resting = row(ScrubStage::Resting, 10, 10);
        assert_eq!(rest(&resting, PERIOD, 20 * HOUR), hours(30));
        assert_eq!(rest(&resting, PERIOD, 50 * HOUR), Duration::ZERO);
    }

    #[test]
    fn a_clock_that_was_set_back_does_not_postpone_a_pass() {
        let resting = row(ScrubStage::Resting, 10, 10);
        assert_eq!(rest(&resting, PERIOD, HOUR), Duration::ZERO);
    }

    #[test]
    fn a_pass_that_begins_late_has_less_time() {
        let left = |began| {
            let listing = row(ScrubStage::Listing(None), 0, began);
            time_left(&listing, PERIOD, began * HOUR)
        };
        assert_eq!(left(0), hours(17));
        assert_eq!(left(40), hours(17));
        assert_eq!(left(50), hours(7));
        assert_eq!(left(90), Duration::ZERO);
    }

    #[test]
    fn the_pace_follows_from_the_bytes_and_the_time_left() {
        let after = |steps: u64, seconds| {
            let time = Duration::from_secs(seconds);
            pause(STEP_BYTES, steps * STEP_BYTES, time, LONGEST)
        };
        assert_eq!(after(999, 100), Duration::from_millis(100));
        assert_eq!(after(1_999, 100), Duration::from_millis(50));
        assert_eq!(after(999, 0), Duration::ZERO);
        assert_eq!(after(9, 100), LONGEST);
        assert_eq!(after(0, 100), Duration::ZERO);
    }
}
