//! Reads the change log.
//!
//! ```text
//!   a page of the log ───────────> metadata
//!   news for waiting readers ────> tail <── one of them asks the metadata for all
//! ```
//!
//! A reader continues at its position, which it can keep for as long as it likes. It gets every change
//! once and in order, or learns that there is a gap.

pub mod line;
mod reader;
mod tail;

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::response_memory;
use cairn_model::{RowVersion, limits};
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeEvent;

use crate::{BucketPermit, Service, notifications, tuning};

pub use reader::{AfterGap, ChangeReader};
pub(crate) use tail::Tail;

/// A position in the change log. Clients see it as an opaque text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position(Bytes);

impl Position {
    /// Reads the text of a position.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut bytes = [0; RowVersion::LEN];
        hex::decode_to_slice(text, &mut bytes).ok()?;
        Some(Self(Bytes::copy_from_slice(&bytes)))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0))
    }
}

/// Where a reader begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// At the oldest change that the log still has.
    Oldest,
    /// After the newest change.
    End,
    /// After the change at this position.
    After(Position),
}

/// What a reader gets.
#[derive(Clone, Debug, Default)]
pub struct ChangePage {
    /// The changes, in the order in which they were committed.
    pub changes: Vec<Arc<wire::ChangeRecord>>,
    /// Whether the log lacks changes after the last position of the reader. The reader continues at the
    /// end of the log.
    pub is_gap: bool,
}

impl ChangePage {
    /// Returns whether there is nothing new.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && !self.is_gap
    }
}

/// Returns the name of an event. Events of objects have the names that event notifications of S3 use.
#[must_use]
pub fn event_name(event: ChangeEvent) -> &'static str {
    if let Some(event) = notifications::event_of(event) {
        return event.name();
    }
    match event {
        ChangeEvent::LockChanged => "ObjectLock:Put",
        ChangeEvent::EncryptionChanged => "ObjectEncryption:Put",
        ChangeEvent::AnnotationPut => "ObjectAnnotation:Put",
        ChangeEvent::AnnotationDeleted => "ObjectAnnotation:Delete",
        ChangeEvent::BucketCreated => "BucketCreated",
        ChangeEvent::BucketDeleted => "BucketRemoved",
        ChangeEvent::SnapshotCreated => "SnapshotCreated",
        ChangeEvent::SnapshotDeleted => "SnapshotRemoved",
        ChangeEvent::SnapshotIncomplete => "SnapshotIncomplete",
        ChangeEvent::BucketChanged => "BucketChanged",
        ChangeEvent::NodeJoined => "NodeJoined",
        ChangeEvent::NodeRemoved => "NodeRemoved",
        ChangeEvent::DiskAdded => "DiskAdded",
        ChangeEvent::DiskLeaving => "DiskLeaving",
        ChangeEvent::DiskLost => "DiskLost",
        ChangeEvent::DiskStays => "DiskStays",
        ChangeEvent::DiskRemoved => "DiskRemoved",
        ChangeEvent::AccountChanged => "AccountChanged",
        ChangeEvent::AccountClosed => "AccountClosed",
        ChangeEvent::RecordPut => "RecordChanged",
        ChangeEvent::RecordDeleted => "RecordDeleted",
        ChangeEvent::AccessKeyPut => "AccessKeyChanged",
        ChangeEvent::AccessKeyDeleted => "AccessKeyDeleted",
        ChangeEvent::EncryptionKeyChanged => "KmsKeyChanged",
        ChangeEvent::QuotaChanged => "QuotaChanged",
        ChangeEvent::ClockAccepted => "ClockAccepted",
        ChangeEvent::GenerationBegun => "ClusterRestored",
        ChangeEvent::SettingsChanged => "SettingsChanged",
        ChangeEvent::StorageClassChanged => "StorageClassChanged",
        ChangeEvent::TargetChanged => "TargetChanged",
        ChangeEvent::SitesChanged => "SitesChanged",
        ChangeEvent::LocalBucketChanged => "LocalBucketChanged",
        ChangeEvent::RowMerged => "RowMerged",
        _ => "Unknown",
    }
}

/// Returns the name of a kind of record of an account.
#[must_use]
pub fn record_name(kind: u32) -> &'static str {
    match kind {
        1 => "user",
        2 => "group",
        3 => "role",
        4 => "policy",
        5 => "identity-provider",
        32 => "rate-limit",
        _ => "",
    }
}

impl Service {
    /// Begins to read the changes of a bucket, including those of its objects. The caller needs the action
    /// `cairn:ReadChanges`.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn bucket_changes(
        &self,
        access: &BucketPermit,
        start: Start,
    ) -> Result<ChangeReader, S3Error> {
        self.begin_changes(access.bucket().id, start).await
    }

    /// Begins to read all changes, including those of nodes and disks. Only the operator of the cluster may
    /// do this.
    ///
    /// # Errors
    /// As [`Service::bucket_changes`].
    #[boxed]
    pub async fn all_changes(&self, start: Start) -> Result<ChangeReader, S3Error> {
        self.begin_changes(0, start).await
    }

    pub(crate) async fn begin_changes(
        &self,
        bucket: u64,
        start: Start,
    ) -> Result<ChangeReader, S3Error> {
        let position = match start {
            Start::Oldest => Bytes::new(),
            Start::After(position) => position.0,
            Start::End => self.end_of_changes().await?,
        };
        Ok(ChangeReader::of_bucket(bucket, position))
    }

    /// Returns the position of the newest change.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn end_of_changes(&self) -> Result<Bytes, S3Error> {
        let answer = self.path.metadata.changes(wire::GetChanges::default());
        Ok(answer.await?.position)
    }

    /// Reads the next changes, at most `limit`. Returns an empty page at the end of the log.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn read_changes(
        &self,
        reader: &mut ChangeReader,
        limit: u32,
    ) -> Result<ChangePage, S3Error> {
        loop {
            let answer = reader.next_page(self, limit).await?;
            let page = ChangePage {
                changes: answer.changes.into_iter().map(Arc::new).collect(),
                is_gap: answer.gap,
            };
            // The answer is also empty after many changes of other buckets.
            if !page.is_empty() || !answer.more {
                return Ok(page);
            }
        }
    }

    /// Waits for the next changes, and returns at most `limit`. If the future is dropped, the reader has
    /// not missed anything. An outage of the metadata only takes time.
    ///
    /// # Errors
    /// `ServiceUnavailable` if older changes cannot be read.
    #[boxed]
    pub async fn next_changes(
        &self,
        reader: &mut ChangeReader,
        limit: u32,
    ) -> Result<ChangePage, S3Error> {
        loop {
            let mut news = pin!(self.tail.news());
            // From now on no news is missed.
            news.as_mut().enable();
            match self.tail.read(reader, limit) {
                Some(changes) if !changes.is_empty() => {
                    return Ok(ChangePage {
                        changes,
                        is_gap: false,
                    });
                }
                Some(_) => {}
                None => {
                    let page = self.read_changes(reader, limit).await?;
                    if !page.is_empty() {
                        return Ok(page);
                    }
                    self.tail.begin(&reader.position);
                    continue;
                }
            }
            response_memory::release();
            tokio::select! {
                () = news => {}
                () = self.watch_changes() => {}
            }
        }
    }

    /// Asks the metadata for new changes until there are some. One waiting reader does this for all. If it
    /// leaves, the next one takes over.
    async fn watch_changes(&self) {
        let mut asked = self.tail.turn().await;
        loop {
            let passed = self.clock.monotonic().saturating_sub(*asked);
            let pause = tuning::CHANGES_EVERY.saturating_sub(passed);
            self.clock.sleep(pause).await;
            *asked = self.clock.monotonic();
            let after = self.tail.end();
            let mut reader = ChangeReader::of_all(after.clone());
            let page = reader.next_page(self, limits::CHANGES_PER_ANSWER);
            match response_memory::without_share(page).await {
                Ok(answer) => {
                    if answer.more {
                        *asked = Duration::ZERO;
                    }
                    if self.tail.extend(&after, answer) {
                        return;
                    }
                }
                Err(error) => tracing::debug!(%error, "new changes cannot be read yet"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_its_text() {
        let text = "000100000000123456780009";
        assert_eq!(Position::parse(text).unwrap().to_string(), text);
        for bad in ["", "now", "00", "000100000000123456780009ff"] {
            assert_eq!(Position::parse(bad), None, "{bad}");
        }
    }
}
