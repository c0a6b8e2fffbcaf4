//! Writes the reports of inventories.
//!
//! ```text
//!   pass ──> buckets with inventories ──> a report that is due ──> files, one in each step ──> manifest
//! ```
//!
//! A pass over all buckets follows each midnight. Inventories that are new get their first report within an hour.

mod columns;
mod csv;
pub(super) mod manifest;
mod parquet;
mod report;
mod thrift;

use cairn_boxed::boxed;
use cairn_objects::lifecycle::Day;
use cairn_objects::settings::{Inventory, Kind as SettingKind, Schedule};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::settings::BucketSettings;
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::report::Report;
use super::lifecycle::{next_pass, wait_for_next_pass};
use super::{AfterRest, Kind, Step, Tally, Work};

/// How often a step is tried before the report counts as failed.
const TRIES: u32 = 5;

/// The reports of all inventories, a permanent job.
#[derive(Debug)]
pub(super) struct Inventories;

/// What the job remembers between its steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Cursor {
    /// When the last pass that is complete began.
    previous_ms: u64,
    /// When this pass began, or 0 between two passes.
    began_ms: u64,
    /// The last bucket that is complete.
    after: u64,
    /// The last inventory of the next bucket that is complete, or whose report is being written.
    done: String,
    /// The report that is being written.
    report: Option<Report>,
}

impl Cursor {
    /// Returns whether a report is due in this pass.
    fn is_due(&self, inventory: &Inventory, day: Day) -> bool {
        // 1970 began on a Thursday, and weeks begin on Sunday.
        let days = |ms: u64| ms / day.millis();
        let weeks = |ms: u64| (days(ms) + 4) / 7;
        let (previous, now) = (self.previous_ms, self.began_ms);
        let configuration = &inventory.configuration;
        let is_scheduled = match configuration.schedule() {
            Schedule::Daily => days(now) > days(previous),
            Schedule::Weekly => weeks(now) > weeks(previous),
        };
        configuration.is_enabled() && (is_scheduled || inventory.stored_ms >= previous)
    }

    /// Returns the next inventory of a bucket with a report that is due.
    fn next_due(&self, settings: &BucketSettings, day: Day) -> Option<Inventory> {
        let mut inventories = settings.stored_inventories();
        let is_next = |one: &&Inventory| one.configuration.id > self.done && self.is_due(one, day);
        inventories.find(is_next).cloned()
    }
}

#[boxed]
impl Kind for Inventories {
    fn name(&self) -> &'static str {
        "inventory"
    }

    fn is_permanent(&self) -> bool {
        true
    }

    fn share(&self) -> u32 {
        20
    }

    async fn after_rest(&self, service: &Service, cursor: &Value) -> Result<AfterRest, S3Error> {
        let mut cursor = Cursor::deserialize(cursor).unwrap_or_default();
        let day = service.path.views.get().await?.day;
        let mut page = configured(service, 0).await?;
        // The time of an idle store lags. The pass brings it up to date, and decides by it alone.
        cursor.began_ms = page.time_ms.max(service.clock.wall());
        loop {
            for bucket in &page.buckets {
                let settings = service.settings(bucket).await?;
                if cursor.next_due(&settings, day).is_some() {
                    return Ok(AfterRest::Work);
                }
            }
            if page.next == 0 {
                return Ok(wait_for_next_pass(
                    Timestamp::from_millis(cursor.began_ms),
                    day,
                ));
            }
            page = configured(service, page.next).await?;
        }
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        // The cursor of another release is ignored, and a new pass begins.
        let mut cursor: Cursor = work.cursor().ok().flatten().unwrap_or_default();
        let mut tally = Tally::default();
        if let Some(report) = cursor.report.take() {
            cursor.report = report.advance(work, &mut tally).await?;
            return Step::onward(&cursor, tally);
        }
        let day = work.service.path.views.get().await?.day;
        loop {
            let page = configured(work.service, cursor.after).await?;
            if cursor.began_ms == 0 {
                cursor.began_ms = page.time_ms;
            }
            // All sites have the same objects, so one of them writes the reports.
            for bucket in page
                .buckets
                .iter()
                .filter(|bucket| bucket.is_local || !page.follows_other_site)
            {
                if find_due(work.service, &mut cursor, bucket, day, page.time_ms).await? {
                    return Step::onward(&cursor, tally);
                }
            }
            if page.next == 0 {
                let next = Cursor {
                    previous_ms: cursor.began_ms,
                    ..Cursor::default()
                };
                let until = next_pass(Timestamp::from_millis(page.time_ms), day);
                return Step::rest(&next, until, tally);
            }
            cursor.after = page.next;
            if !work.goes_on().await {
                return Step::onward(&cursor, tally);
            }
        }
    }
}

/// Begins the next report of a bucket that is due. Returns `false` if there is none, and the bucket is complete.
async fn find_due(
    service: &Service,
    cursor: &mut Cursor,
    bucket: &wire::Bucket,
    day: Day,
    now_ms: u64,
) -> Result<bool, S3Error> {
    let due = match service.settings(bucket).await {
        Ok(settings) => cursor.next_due(&settings, day),
        Err(gone) if gone.code() == Code::NoSuchBucket => None,
        Err(error) => return Err(error),
    };
    match due {
        Some(inventory) => {
            let report = Report::begin(service, bucket, &inventory, now_ms);
            cursor.done = inventory.configuration.id;
            cursor.report = Some(report);
            Ok(true)
        }
        None => {
            cursor.after = bucket.id;
            cursor.done.clear();
            Ok(false)
        }
    }
}

async fn configured(service: &Service, after: u64) -> Result<wire::ConfiguredAnswer, S3Error> {
    let query = wire::ListConfigured {
        kind: SettingKind::Inventories.number(),
        after,
    };
    Ok(service.path.metadata.configured(query).await?)
}

#[cfg(test)]
mod tests {
    use cairn_objects::settings::Settings;
    use serde_json::json;

    use super::*;

    fn inventory(frequency: &str, stored: &str) -> Inventory {
        let stored_ms = Timestamp::from_iso8601(stored).unwrap().millis();
        let row = json!({"Inventory": [{"StoredMs": stored_ms, "Configuration": {
            "Destination": {"S3BucketDestination": {"Bucket": "arn:aws:s3:::a", "Format": "CSV"}},
            "Id": "a", "IncludedObjectVersions": "All", "IsEnabled": "true",
            "Schedule": {"Frequency": frequency},
        }}]});
        let mut settings = Settings::default();
        let kind = SettingKind::Inventories.number();
        settings.add(kind, row.to_string().as_bytes()).unwrap();
        settings.inventories.unwrap().all.remove(0)
    }

    #[test]
    fn reports_follow_midnight_and_the_first_one_does_not_wait() {
        // 2030-01-06 is a Sunday.
        for (frequency, stored, previous, now, is_due) in [
            ("Daily", "01T00:00", "05T00:01", "05T23:01", false),
            ("Daily", "01T00:00", "05T23:01", "06T00:01", true),
            ("Weekly", "01T00:00", "04T23:01", "05T00:01", false),
            ("Weekly", "01T00:00", "05T23:01", "06T00:01", true),
            ("Weekly", "02T12:30", "02T12:01", "02T13:01", true),
        ] {
            let time = |text| format!("2030-01-{text}:00Z");
            let millis = |text| Timestamp::from_iso8601(&time(text)).unwrap().millis();
            let cursor = Cursor {
                previous_ms: millis(previous),
                began_ms: millis(now),
                ..Cursor::default()
            };
            let inventory = inventory(frequency, &time(stored));
            let found = cursor.is_due(&inventory, Day::REAL);
            assert_eq!(found, is_due, "{frequency} {stored} {now}");
        }
    }
}
