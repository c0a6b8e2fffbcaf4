//! Counts the versions of each bucket, and compares the usage counters with them.

use bytes::Bytes;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::bucket::BucketKey;
use cairn_keyspace::object::ObjectRow;
use cairn_keyspace::usage::{AccountUsageKey, BucketUsageKey, UsageRow};
use cairn_store::View;
use cairn_wire::metadata::Usage;

use super::tally::{Holder, Item, Measure};
use super::{Audit, Discrepancy, Fault, decode, get};

/// What consecutive rows of versions in one bucket add up to.
#[derive(Debug)]
pub(super) struct Counted {
    bucket: u64,
    /// The row of the bucket's counters, which says what they include.
    row: Option<UsageRow>,
    usage: Usage,
}

impl Audit {
    /// Counts a version. `is_newest` is whether it has a `0x30` row.
    pub(super) fn count_usage(
        &mut self,
        view: &dyn View,
        bucket: u64,
        key: &[u8],
        row: &ObjectRow,
        is_newest: bool,
    ) -> Result<(), Fault> {
        if self.counted.as_ref().is_none_or(|one| one.bucket != bucket) {
            self.end_usage();
            let row = match get(view, &BucketUsageKey(bucket)) {
                // The row is reported when the audit comes to it.
                Err(Fault::Unreadable) => None,
                row => row?,
            };
            self.counted = Some(Counted {
                bucket,
                row,
                usage: Usage::default(),
            });
        }
        let Some(counted) = &mut self.counted else {
            return Ok(());
        };
        if !counted.row.as_ref().is_some_and(|row| row.includes(key)) {
            return Ok(());
        }
        let usage = &mut counted.usage;
        usage.objects += u64::from(is_newest);
        if row.delete_marker {
            usage.delete_markers += 1;
        } else {
            usage.versions += 1;
            usage.bytes = usage.bytes.saturating_add(row.total_length());
        }
        Ok(())
    }

    /// Counts what a chunk adds to the leased bytes of its account.
    pub(super) fn count_leased(&mut self, domain: u64, bytes: u64) {
        if bytes != 0 {
            self.tally.count_times(
                Item::Usage(Holder::Account(domain), Measure::LeasedBytes),
                bytes,
            );
        }
    }

    /// Counts an upload that the counters include. Only its account has the upload of a deleted bucket.
    pub(super) fn count_open_upload(
        &mut self,
        view: &dyn View,
        bucket: u64,
        domain: u64,
        bytes: u64,
    ) -> Result<(), Fault> {
        let bucket = get(view, &BucketKey(bucket))?.map(|_| Holder::Bucket(bucket));
        for holder in bucket.into_iter().chain([Holder::Account(domain)]) {
            for (measure, number) in measures_of_uploads(1, bytes) {
                self.tally.count_times(Item::Usage(holder, measure), number);
            }
        }
        Ok(())
    }

    /// Adds what was counted last to the tally.
    pub(super) fn end_usage(&mut self) {
        if let Some(counted) = self.counted.take() {
            let holder = Holder::Bucket(counted.bucket);
            for (measure, number) in measures(counted.usage) {
                self.tally.count_times(Item::Usage(holder, measure), number);
            }
        }
    }

    /// Notes what the rows of the counters record. An account has the sum of its buckets.
    pub(super) fn record_usage(
        &mut self,
        view: &dyn View,
        kind: u8,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        let (holder, row) = match kind {
            BucketUsageKey::PREFIX => {
                let (BucketUsageKey(id), row) = decode::<BucketUsageKey>(key, value)?;
                let usage = row.usage.unwrap_or_default();
                let Some(bucket) = get(view, &BucketKey(id))? else {
                    self.wrong(Discrepancy::NoBucket { id });
                    return Ok(());
                };
                for (measure, number) in measures(usage) {
                    let item = Item::Usage(Holder::Account(bucket.domain), measure);
                    self.tally.count_times(item, number);
                }
                (Holder::Bucket(id), row)
            }
            AccountUsageKey::PREFIX => {
                let (AccountUsageKey(domain), row) = decode::<AccountUsageKey>(key, value)?;
                if row.leased_bytes != 0 {
                    let item = Item::Usage(Holder::Account(domain), Measure::LeasedBytes);
                    self.tally.record(item, row.leased_bytes);
                }
                (Holder::Account(domain), row)
            }
            _ => return Ok(()),
        };
        let uploads = measures_of_uploads(row.open_uploads, row.open_upload_bytes);
        for (measure, number) in measures(row.usage.unwrap_or_default()).chain(uploads) {
            self.tally.record(Item::Usage(holder, measure), number);
        }
        Ok(())
    }
}

/// The counters that are not 0.
fn measures(usage: Usage) -> impl Iterator<Item = (Measure, u64)> {
    let all = [
        (Measure::Objects, usage.objects),
        (Measure::Versions, usage.versions),
        (Measure::DeleteMarkers, usage.delete_markers),
        (Measure::Bytes, usage.bytes),
    ];
    all.into_iter().filter(|(_, number)| *number != 0)
}

/// The counters of open uploads that are not 0.
fn measures_of_uploads(count: u64, bytes: u64) -> impl Iterator<Item = (Measure, u64)> {
    let all = [
        (Measure::OpenUploads, count),
        (Measure::OpenUploadBytes, bytes),
    ];
    all.into_iter().filter(|(_, number)| *number != 0)
}
