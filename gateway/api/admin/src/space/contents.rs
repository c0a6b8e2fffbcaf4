//! Adds up what the buckets and accounts contain.
//!
//! Counters give everything except the division of a bucket's bytes into current objects, older versions and versions that
//! snapshots hold. A pass over the versions finds that division. It advances by one limited step when somebody asks, so it
//! costs nothing at rest, and its part so far serves as a sample.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cairn_api::usage::Usage;
use cairn_model::limits;
use cairn_model::quota::QuotaHolder;
use cairn_s3::{Code, S3Error};
use cairn_service::Service;
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_wire::metadata::ListedVersion;
use tokio::sync::Mutex;

/// The pages of versions that one step reads. It is also the number of buckets that get a pass.
const PAGES_PER_STEP: usize = 16;
/// The shortest pause between two steps.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause is this many times as long as the step, so a store with many buckets is not asked all the time.
const PAUSE_FACTOR: u32 = 9;

/// Returns `value * numerator / denominator`, or `None` if the denominator is 0.
pub(super) fn scale(value: u64, numerator: u64, denominator: u64) -> Option<u64> {
    let scaled = (u128::from(value) * u128::from(numerator)).checked_div(denominator.into())?;
    Some(u64::try_from(scaled).unwrap_or(u64::MAX))
}

/// The bytes of one holder.
#[derive(Clone, Debug, Default)]
pub(super) struct HeldBytes {
    pub(super) total: u64,
    /// The bucket or account that has the most.
    pub(super) largest: String,
    largest_bytes: u64,
}

impl HeldBytes {
    pub(super) fn add(&mut self, name: &str, bytes: u64) {
        self.total = self.total.saturating_add(bytes);
        if bytes > self.largest_bytes {
            (self.largest, self.largest_bytes) = (name.to_owned(), bytes);
        }
    }
}

/// The object bytes of a store.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoreContents {
    pub(super) current: HeldBytes,
    /// The older versions that no snapshot holds.
    pub(super) older: HeldBytes,
    pub(super) snapshots: HeldBytes,
    pub(super) uploads: HeldBytes,
    pub(super) leases: HeldBytes,
    /// An upper bound of the bytes that are stored in the metadata instead of in chunks.
    pub(super) inline: HeldBytes,
    /// Whether the division of a bucket comes from a sample.
    pub(super) is_sampled: bool,
    /// Whether an upgrade is still counting objects or uploads.
    pub(super) is_counting: bool,
}

impl StoreContents {
    pub(crate) fn has_older_versions(&self) -> bool {
        self.older.total > 0 || self.snapshots.total > 0
    }

    pub(crate) fn has_leases(&self) -> bool {
        self.leases.total > 0
    }

    pub(super) fn total(&self) -> u64 {
        let versions = [&self.current, &self.older, &self.snapshots];
        let all = versions.into_iter().chain([&self.uploads, &self.leases]);
        all.map(|held| held.total).fold(0, u64::saturating_add)
    }

    /// Adds a bucket. Its counters give the number of older versions, and the sample gives their average size.
    fn add_bucket(&mut self, usage: &Usage, sample: &VersionSample) {
        let (current, older) = (sample.current, sample.older);
        let weight = |sum: VersionSum, count: u64| {
            let of_both = || {
                scale(
                    current.bytes + older.bytes,
                    count,
                    current.count + older.count,
                )
            };
            scale(sum.bytes, count, sum.count)
                .or_else(of_both)
                .unwrap_or(count)
        };
        let older_weight = weight(older, usage.versions.saturating_sub(usage.objects));
        let weights = older_weight.saturating_add(weight(current, usage.objects));
        let noncurrent = scale(usage.bytes, older_weight, weights).unwrap_or(0);
        let held = scale(noncurrent, sample.held_bytes, older.bytes).unwrap_or(0);
        let inline = usage.versions.saturating_mul(limits::INLINE_LEN_MAX);
        let uploads = usage.open_upload_bytes.unwrap_or(0);
        self.current.add(&usage.name, usage.bytes - noncurrent);
        self.older.add(&usage.name, noncurrent - held);
        self.snapshots.add(&usage.name, held);
        self.uploads.add(&usage.name, uploads);
        self.inline.add(&usage.name, inline.min(usage.bytes));
        self.is_counting |= usage.counting || usage.open_uploads.is_none();
        self.is_sampled |= has_older_versions(usage) && !sample.is_whole;
    }
}

fn has_older_versions(usage: &Usage) -> bool {
    usage.versions > usage.objects
}

#[derive(Clone, Copy, Debug, Default)]
struct VersionSum {
    count: u64,
    bytes: u64,
}

/// The versions that a pass has seen.
#[derive(Clone, Copy, Debug, Default)]
struct VersionSample {
    current: VersionSum,
    older: VersionSum,
    /// The part of the older versions that snapshots hold.
    held_bytes: u64,
    /// Whether these are all versions of the bucket as it is now.
    is_whole: bool,
}

/// The pass over one bucket. It begins again once it has ended and the counters of the bucket have changed.
#[derive(Debug, Default)]
struct VersionPass {
    bucket: u64,
    /// The row versions of the snapshots, in ascending order.
    snapshots: Vec<Bytes>,
    /// The counters when the scan began.
    counters: [u64; 3],
    scan: Option<VersionScan>,
    /// The row version of the previous entry. The versions of a key are listed from the newest to the oldest.
    successor: Bytes,
    seen: VersionSample,
    ended: Option<VersionSample>,
}

impl VersionPass {
    /// Reads at most `pages` pages, and returns the best sample so far.
    async fn advance(
        &mut self,
        service: &Service,
        usage: &Usage,
        pages: usize,
    ) -> Result<VersionSample, S3Error> {
        let answer = service.bucket_snapshots(&usage.name, "").await?;
        let Some(bucket) = answer.bucket.map(|bucket| bucket.id) else {
            return Ok(VersionSample::default());
        };
        let snapshots: Vec<Bytes> = answer.snapshots.into_iter().map(|one| one.stamp).collect();
        // What a deleted snapshot has held must not count any longer.
        if bucket != self.bucket || !snapshots.starts_with(&self.snapshots) {
            *self = Self {
                bucket,
                ..Self::default()
            };
        }
        self.snapshots = snapshots;
        let counters = [usage.objects, usage.versions, usage.bytes];
        if self.scan.is_none() && self.counters != counters {
            self.scan = Some(VersionScan::new(bucket, ScanStart::First));
            (self.counters, self.seen) = (counters, VersionSample::default());
        }
        for _ in 0..pages {
            let Some(scan) = &mut self.scan else { break };
            let page = scan.next_page(service, limits::LIST_KEYS_MAX).await;
            let page = page.map_err(|_| S3Error::new(Code::ServiceUnavailable))?;
            for version in page.versions {
                self.count(version);
            }
            if !page.truncated {
                (self.scan, self.ended) = (None, Some(self.seen));
            }
        }
        Ok(VersionSample {
            is_whole: self.scan.is_none() && self.counters == counters,
            ..self.ended.unwrap_or(self.seen)
        })
    }

    fn count(&mut self, listed: ListedVersion) {
        let first_later = self
            .snapshots
            .partition_point(|stamp| *stamp <= listed.version);
        let snapshot = self.snapshots.get(first_later);
        let is_held = snapshot.is_some_and(|stamp| *stamp <= self.successor);
        self.successor = listed.version;
        let sum = match (listed.delete_marker, listed.latest) {
            (true, _) => return,
            (false, true) => &mut self.seen.current,
            (false, false) => &mut self.seen.older,
        };
        sum.count += 1;
        sum.bytes += listed.length;
        if is_held && !listed.latest {
            self.seen.held_bytes += listed.length;
        }
    }
}

/// The latest contents of the store that a gateway knows, and its passes over versions.
#[derive(Debug, Default)]
pub struct ContentSurvey(Mutex<SurveyState>);

#[derive(Debug, Default)]
struct SurveyState {
    /// The result of the last step, and the time from which the next step may begin.
    last: Option<(Result<StoreContents, S3Error>, Duration)>,
    passes: BTreeMap<String, VersionPass>,
}

impl ContentSurvey {
    /// Returns the contents. Calls during a step or its pause share the result of that step.
    pub(crate) async fn contents(&self, service: &Service) -> Result<StoreContents, S3Error> {
        let mut state = self.0.lock().await;
        let began = service.clock.monotonic();
        if let Some((found, due)) = &state.last
            && began < *due
        {
            return found.clone();
        }
        let found = cairn_requests::without_share(state.step(service)).await;
        let now = service.clock.monotonic();
        let pause = PAUSE_MIN.max(now.saturating_sub(began) * PAUSE_FACTOR);
        state.last = Some((found.clone(), now + pause));
        found
    }
}

impl SurveyState {
    async fn step(&mut self, service: &Service) -> Result<StoreContents, S3Error> {
        let mut contents = StoreContents::default();
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = service.list_usage(QuotaHolder::Account, &after).await?;
            for usage in &page.usages {
                contents.leases.add(&usage.name, usage.leased_bytes);
            }
            next = page.next;
        }
        let mut largest: Vec<Usage> = Vec::new();
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = service.list_usage(QuotaHolder::Bucket, &after).await?;
            largest.extend(page.usages);
            largest.sort_by_key(|usage| Reverse((has_older_versions(usage), usage.bytes)));
            let with_pass = largest
                .partition_point(has_older_versions)
                .min(PAGES_PER_STEP);
            for usage in largest.drain(with_pass..) {
                contents.add_bucket(&usage, &VersionSample::default());
            }
            next = page.next;
        }
        self.passes
            .retain(|name, _| largest.iter().any(|usage| usage.name == *name));
        for usage in &largest {
            let pass = self.passes.entry(usage.name.clone()).or_default();
            let sample = pass
                .advance(service, usage, PAGES_PER_STEP / largest.len())
                .await?;
            contents.add_bucket(usage, &sample);
        }
        Ok(contents)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_divides_a_bucket_by_the_counters() {
        let usage = Usage {
            objects: 1_000_000_000,
            versions: 1_500_000_000,
            bytes: 3 << 50,
            ..Usage::default()
        };
        let divide = |current: [u64; 2], older: [u64; 2], held_bytes| {
            let sum = |[count, bytes]: [u64; 2]| VersionSum { count, bytes };
            let sample = VersionSample {
                current: sum(current),
                older: sum(older),
                held_bytes,
                is_whole: false,
            };
            let mut contents = StoreContents::default();
            contents.add_bucket(&usage, &sample);
            assert!(contents.is_sampled);
            [contents.current, contents.older, contents.snapshots].map(|held| held.total >> 50)
        };
        // Without a sample of both kinds, all versions are taken to have the same size.
        assert_eq!(divide([0, 0], [0, 0], 0), [2, 1, 0]);
        assert_eq!(divide([10, 70], [0, 0], 0), [2, 1, 0]);
        assert_eq!(divide([10, 100], [2, 80], 40), [1, 1, 1]);
    }
}
