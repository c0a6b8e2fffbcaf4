//! Compresses the chunks of the buckets for which an operator has turned this on.
//!
//! ```text
//!   one pass over the versions of a bucket ──┬──> versions ──> their plain chunks ──> CompressChunk
//!   the change log, an hour behind ──────────┘
//! ```
//!
//! The log is read once for all buckets. A pass covers what was written before the job knew of its bucket, and is
//! repeated after a gap in the log.

mod buckets;
mod savings;
mod versions;

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::changes::ChangeReader;
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeEvent;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::buckets::{BucketState, PassCursor};
pub use self::buckets::{CompressedBytes, CompressionControl};
use self::versions::{DueVersion, VersionCompressor, VersionOffset};
use super::{AfterRest, Kind, Step, Work};

const NAME: &str = "compression";
/// How long the job rests when nothing is due, in milliseconds.
const REST_MS: u64 = 15_000;

/// The compression of chunks, a permanent job.
#[derive(Debug)]
pub(super) struct Compression;

/// The place in the change log. Positions are hexadecimal.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Cursor {
    /// From this position on, the log was read without a gap. It is empty while no bucket is compressed.
    since: String,
    /// The last change that is done.
    after: String,
    begun: VersionOffset,
    /// The steps so far. The log and the passes take turns at being first, so that neither waits for the other to end.
    steps: u64,
}

impl Cursor {
    fn at(position: &[u8]) -> Self {
        Self {
            since: hex::encode(position),
            after: hex::encode(position),
            ..Self::default()
        }
    }

    fn reader(&self) -> ChangeReader {
        ChangeReader::of_all(hex::decode(&self.after).unwrap_or_default().into())
    }

    /// Returns whether a step would change the cursor or the state of a bucket.
    async fn has_work(&self, service: &Service, delay_ms: u64) -> Result<bool, S3Error> {
        let stored = buckets::list(service).await?;
        if stored.is_empty() {
            return Ok(!self.since.is_empty());
        }
        let needs_pass = |state: &BucketState| state.pass.is_some() || state.covers != self.since;
        if self.since.is_empty() || stored.iter().any(|row| needs_pass(&row.document)) {
            return Ok(true);
        }
        let page = self.reader().next_page(service, 1).await?;
        let latest = service.clock.wall().saturating_sub(delay_ms);
        Ok(page.gap || page.changes.iter().any(|change| change.time_ms <= latest))
    }
}

#[boxed]
impl Kind for Compression {
    fn name(&self) -> &'static str {
        NAME
    }

    fn is_permanent(&self) -> bool {
        true
    }

    fn is_on_demand(&self) -> bool {
        true
    }

    fn share(&self) -> u32 {
        25
    }

    fn waits_for_clock(&self) -> bool {
        false
    }

    async fn after_rest(&self, service: &Service, cursor: &Value) -> Result<AfterRest, S3Error> {
        let cursor = Cursor::deserialize(cursor).unwrap_or_default();
        let view = service.path.views.get().await?;
        let delay_ms = view.day.millis() / 24;
        let has_work = cursor.has_work(service, delay_ms).await?;
        Ok(AfterRest::work_or_wait(has_work, REST_MS.min(delay_ms)))
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let service = work.service;
        let view = service.path.views.get().await?;
        let stored = buckets::list(service).await?;
        let states = stored
            .iter()
            .map(|row| (row.document.id, row.document.clone()));
        let mut run = Run {
            work,
            delay_ms: view.day.millis() / 24,
            cursor: work.cursor().ok().flatten().unwrap_or_default(),
            buckets: states.collect(),
            compressor: VersionCompressor::new(work).await?,
        };
        if view.frozen_since != 0 && !stored.is_empty() {
            let why = "Nothing is compressed until the check after the restore has ended.";
            return Err(S3Error::because(Code::ServiceUnavailable, why));
        }
        let outcome = run.advance().await;
        for row in stored {
            let mut state = run.buckets.remove(&row.document.id);
            if let Some(state) = &mut state {
                state
                    .done
                    .add(run.compressor.done.remove(&state.id).unwrap_or_default());
            }
            buckets::store(service, row, state).await?;
        }
        if outcome? {
            let until = service.clock.wall() + REST_MS.min(run.delay_ms);
            return Step::rest(
                &run.cursor,
                Timestamp::from_millis(until),
                run.compressor.tally,
            );
        }
        Step::onward(&run.cursor, run.compressor.tally)
    }
}

/// One step. Each of its parts returns whether it has nothing left to do.
struct Run<'a> {
    work: &'a Work<'a>,
    /// How old a change has to be. Many objects are deleted sooner, or are read most while they are new.
    delay_ms: u64,
    cursor: Cursor,
    buckets: BTreeMap<u64, BucketState>,
    compressor: VersionCompressor<'a>,
}

impl Run<'_> {
    async fn advance(&mut self) -> Result<bool, S3Error> {
        if self.buckets.is_empty() {
            self.cursor = Cursor::default();
            return Ok(true);
        }
        if self.cursor.since.is_empty() {
            // The position is stored before a pass relies on it.
            self.cursor = Cursor::at(&self.work.service.end_of_changes().await?);
            return Ok(false);
        }
        self.cursor.steps += 1;
        if self.cursor.steps.is_multiple_of(2) && !self.make_passes().await? {
            return Ok(false);
        }
        Ok(self.follow_log().await? && self.make_passes().await?)
    }

    async fn follow_log(&mut self) -> Result<bool, S3Error> {
        let service = self.work.service;
        let latest = service.clock.wall().saturating_sub(self.delay_ms);
        loop {
            let mut reader = self.cursor.reader();
            let page = reader
                .next_page(service, limits::CHANGES_PER_ANSWER)
                .await?;
            if page.gap {
                self.cursor = Cursor::at(&page.position);
                return Ok(false);
            }
            let old: Vec<_> = page
                .changes
                .iter()
                .take_while(|change| change.time_ms <= latest)
                .collect();
            for change in &old {
                if change.event() == ChangeEvent::BucketDeleted {
                    self.buckets.remove(&change.bucket);
                }
            }
            let due = |change: &&wire::ChangeRecord| {
                DueVersion::of_change(change).filter(|_| self.buckets.contains_key(&change.bucket))
            };
            let due: Vec<_> = old.iter().map(due).collect();
            let done = self
                .compressor
                .compress(&due, &mut self.cursor.begun)
                .await?;
            if let Some(last) = old.iter().take(done).next_back() {
                self.cursor.after = hex::encode(&last.position);
            }
            if done == old.len() && (done < page.changes.len() || !page.more) {
                return Ok(true);
            }
            if !self.work.goes_on().await {
                return Ok(false);
            }
        }
    }

    async fn make_passes(&mut self) -> Result<bool, S3Error> {
        let since = self.cursor.since.clone();
        let is_due = |state: &&BucketState| state.pass.is_some() || state.covers != since;
        while let Some(mut state) = self.buckets.values().find(is_due).cloned() {
            if !buckets::exists(self.work.service, &state).await? {
                self.buckets.remove(&state.id);
                continue;
            }
            if state.pass.is_none() {
                state.covers.clone_from(&since);
            }
            state.pass = self.continue_pass(&state).await?;
            self.buckets.insert(state.id, state);
            if !self.work.goes_on().await {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Compresses the next page of versions. Returns `None` after the last one.
    async fn continue_pass(&mut self, bucket: &BucketState) -> Result<Option<PassCursor>, S3Error> {
        let mut pass = bucket.pass.clone().unwrap_or_default();
        let key = hex::decode(&pass.key).unwrap_or_default();
        let mut scan = VersionScan::new(bucket.id, ScanStart::stored(key.into(), &pass.version));
        let page = scan
            .next_page(self.work.service, limits::LIST_KEYS_MAX)
            .await?;
        let due = page
            .versions
            .iter()
            .map(|listed| DueVersion::of_listed(bucket, listed));
        let due: Vec<_> = due.collect();
        let done = self.compressor.compress(&due, &mut pass.begun).await?;
        if let Some(last) = page.versions.iter().take(done).next_back() {
            pass.key = hex::encode(&last.key);
            pass.version = hex::encode(&last.version);
        }
        let has_more = page.truncated || done < due.len();
        Ok(has_more.then_some(pass))
    }
}
