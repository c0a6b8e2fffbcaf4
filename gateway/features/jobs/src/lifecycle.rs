//! Carries out the lifecycle rules of all buckets.
//!
//! ```text
//!   pass ──> buckets with rules ──> newest versions ──> older versions and markers ──> uploads
//!                                        │
//!             conditions ──> the metadata finds due versions ──> Rules::decide ──> ApplyLifecycle
//! ```
//!
//! Days end at midnight UTC, so one pass over all buckets follows each midnight. Buckets whose settings have changed
//! since then are looked at once an hour.
//!
//! Time comes from the metadata. The clock of a gateway could be wrong, and objects would be deleted too early. A site
//! judges each bucket by the time up to which it has the changes of all others to that bucket. If that time is before the day
//! of a pass, the bucket is *late*, and another pass looks at it once it has caught up.

mod conditions;
mod cursor;
mod pass;

use std::time::Duration;

use cairn_boxed::boxed;
use cairn_objects::lifecycle::Day;
use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use serde::Deserialize as _;
use serde_json::Value;

use self::cursor::{Cursor, Pass};
use self::pass::{Walk, configured};
use super::{AfterRest, Kind, Step, Work};

/// The time after midnight at which a pass begins. Clocks may differ a little.
const AFTER_MIDNIGHT_MS: u64 = 60_000;
/// How often changed buckets are looked at.
const CHANGES_EVERY_MS: u64 = 3_600_000;
/// How often the job looks whether late buckets have caught up.
const SITES_EVERY_MS: u64 = 60_000;

/// The lifecycle of objects, a permanent job.
#[derive(Debug)]
pub(super) struct Lifecycle;

#[boxed]
impl Kind for Lifecycle {
    fn name(&self) -> &'static str {
        "lifecycle"
    }

    fn is_permanent(&self) -> bool {
        true
    }

    fn share(&self) -> u32 {
        10
    }

    fn waits_for_clock(&self) -> bool {
        false
    }

    async fn after_rest(&self, service: &Service, cursor: &Value) -> Result<AfterRest, S3Error> {
        let cursor = Cursor::deserialize(cursor).unwrap_or_default();
        let day = service.path.views.get().await?.day;
        // The time of an idle store lags. The pass brings it up to date, and decides by it alone.
        let mut page = configured(service, 0).await?;
        let now = Timestamp::from_millis(page.time_ms.max(service.clock.wall()));
        let mut pass = Pass::begin(&cursor, now, day);
        loop {
            if cursor.pass.is_some()
                || cursor.has_late_buckets()
                || page
                    .buckets
                    .iter()
                    .any(|bucket| pass.concerns(&bucket.settings))
            {
                return Ok(AfterRest::Work);
            }
            if page.next == 0 {
                return Ok(wait_for_next_pass(now, day));
            }
            page = configured(service, page.next).await?;
        }
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        // The cursor of another release is ignored, and a new pass begins.
        let mut cursor: Cursor = work.cursor().ok().flatten().unwrap_or_default();
        let after = cursor.pass.as_ref().map_or(0, |pass| pass.after);
        let mut walk = Walk::begin(work, after).await?;
        let now = walk.heard.all.now;
        let mut pass = match cursor.pass.take() {
            Some(pass) => pass,
            None => Pass::begin(&cursor, now, walk.day()),
        };
        if !walk.complete(&cursor, &mut pass).await? {
            cursor.pass = Some(pass);
            return Step::onward(&cursor, walk.tally);
        }
        let cursor = cursor.after(pass);
        let mut until = next_pass(now, walk.day());
        if cursor.has_late_buckets() {
            until = until.min(Timestamp::from_millis(now.millis() + SITES_EVERY_MS));
        }
        Step::rest(&cursor, until, walk.tally)
    }
}

/// Skips a pass that has nothing to do.
pub(super) fn wait_for_next_pass(now: Timestamp, day: Day) -> AfterRest {
    let pause_ms = next_pass(now, day).millis().saturating_sub(now.millis());
    AfterRest::Wait(Duration::from_millis(pause_ms))
}

/// Returns when the next pass begins.
pub(super) fn next_pass(now: Timestamp, day: Day) -> Timestamp {
    let (now, length) = (now.millis(), day.millis());
    Timestamp::from_millis(if day == Day::REAL {
        let midnight = (now / length + 1) * length;
        (now + CHANGES_EVERY_MS).min(midnight + AFTER_MIDNIGHT_MS)
    } else {
        now + length / 10
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_follows_each_midnight() {
        let time = |text| Timestamp::from_iso8601(text).unwrap();
        for (now, next) in [
            ("2030-01-01T00:01:00Z", "2030-01-01T01:01:00Z"),
            ("2030-01-01T23:30:00Z", "2030-01-02T00:01:00Z"),
        ] {
            assert_eq!(next_pass(time(now), Day::REAL), time(next));
        }
        let short = next_pass(time("2030-01-01T23:59:59Z"), Day::of_millis(10_000));
        assert_eq!(short, time("2030-01-02T00:00:00Z"));
    }
}
