//! Adds the changes of a batch to a log: first the files, then the row.
//!
//! Files beyond the size in the row count for nothing, and the next attempt replaces them.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_objects::Timestamp;
use cairn_service::Service;
use cairn_service::changes::line;
use cairn_tlog::tile::{CHECKPOINT, Tile, WIDTH};
use cairn_tlog::{Checkpoint, Growth, LogCopy, encode_hash};
use cairn_wire::metadata::{ChangeEvent, ChangeRecord};
use serde::Serialize;

use crate::ReceiptError;
use crate::batch::ChangeBatch;
use crate::folder::LogFolder;
use crate::row::{LogPhase, LogRow, PreviousHead, StoredRow};

/// An entry about the log itself.
#[derive(Serialize)]
struct Statement<'a> {
    after: String,
    #[serde(flatten)]
    event: LogEvent<'a>,
    time: String,
    bucket: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    keep_days: Option<u64>,
}

#[derive(Serialize)]
#[serde(tag = "event")]
enum LogEvent<'a> {
    LogBegun {
        #[serde(skip_serializing_if = "Option::is_none")]
        previous: Option<&'a PreviousHead>,
    },
    EntriesErased {
        entries: u64,
    },
    EntriesExpired {
        /// The index before which changes have expired, by the ID of the log.
        expired: BTreeMap<&'a str, u64>,
    },
    Gap,
    LogClosed {
        /// When all changes will have expired. A closed log cannot say so later.
        #[serde(skip_serializing_if = "Option::is_none")]
        expires: Option<String>,
    },
}

/// What a batch has for one log.
pub(crate) struct NewEntries<'b> {
    batch: &'b ChangeBatch,
    changes: &'b [ChangeRecord],
    /// The position up to which the log has all changes.
    after: &'b Bytes,
    /// Whether the log ends after them.
    ends: bool,
}

impl<'b> NewEntries<'b> {
    /// Returns what a log gets from a batch, unless that is nothing.
    pub(crate) fn of(row: &LogRow, batch: &'b ChangeBatch, after: &'b Bytes) -> Option<Self> {
        let changes = batch.changes(row.subject, after);
        let is_deleted = changes
            .last()
            .is_some_and(|last| last.event() == ChangeEvent::BucketDeleted);
        let ends = is_deleted || (row.phase == LogPhase::Closing && batch.is_complete);
        let has_statement = ends || batch.is_gap || row.log.size == 0 || row.has_unsigned_removal();
        (has_statement || !changes.is_empty()).then_some(Self {
            batch,
            changes,
            after,
            ends,
        })
    }

    async fn push(
        &self,
        row: &LogRow,
        now: Timestamp,
        day_ms: u64,
        growth: &mut Growth,
    ) -> Result<(), ReceiptError> {
        let keep_days = (row.keep_days != 0).then_some(row.keep_days);
        let statement = |event, after: &Bytes| {
            let statement = Statement {
                after: hex::encode(after),
                event,
                time: now.to_iso8601(),
                bucket: &row.name,
                keep_days,
            };
            serde_json::to_vec(&statement).unwrap_or_default()
        };
        if row.log.size == 0 {
            let previous = row.previous.as_ref();
            growth.push(&statement(LogEvent::LogBegun { previous }, self.after))?;
        }
        if row.erased != 0 {
            let entries = row.erased;
            growth.push(&statement(LogEvent::EntriesErased { entries }, self.after))?;
        }
        if row.has_expiry {
            let logs = row.logs().filter(|log| log.border != 0);
            let expired = logs.map(|log| (log.id.as_str(), log.border)).collect();
            growth.push(&statement(LogEvent::EntriesExpired { expired }, self.after))?;
        }
        if self.batch.is_gap {
            growth.push(&statement(LogEvent::Gap, self.after))?;
        }
        self.push_changes(growth).await?;
        if self.ends {
            let end_ms =
                keep_days.map(|days| now.millis().saturating_add(days.saturating_mul(day_ms)));
            let expires = end_ms.map(|end_ms| Timestamp::from_millis(end_ms).to_iso8601());
            growth.push(&statement(LogEvent::LogClosed { expires }, &self.batch.end))?;
        }
        Ok(())
    }

    async fn push_changes(&self, growth: &mut Growth) -> Result<(), ReceiptError> {
        let mut changes: Vec<&ChangeRecord> = self.changes.iter().collect();
        if changes.len() >= 3 && planted(Bug::ReceiptEntrySkipped) {
            changes.remove(1);
        }
        if changes.len() >= 3 && planted(Bug::ReceiptEntriesSwapped) {
            changes.swap(0, 1);
        }
        let mut entry = Vec::new();
        for bundle in changes.chunks(WIDTH as usize) {
            for change in bundle {
                entry.clear();
                line::write_entry(change, &mut entry);
                growth.push(&entry)?;
            }
            // Hashing a whole batch at once would hold up the requests on this thread.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Stores the entries. Returns the tiles whose partial files are not needed after the next checkpoint.
    pub(crate) async fn append(
        &self,
        service: &Service,
        stored: &mut StoredRow,
    ) -> Result<Vec<Tile>, ReceiptError> {
        let row = stored.row();
        let folder = LogFolder::open(service, row, &row.log).await?;
        let mut growth = LogCopy::new(&folder, row.log.size)
            .grow(&row.log.root()?)
            .await?;
        let now = Timestamp::from_millis(service.clock.wall());
        let day_ms = service.path.views.get().await?.day.millis();
        self.push(row, now, day_ms, &mut growth).await?;
        let grown = growth.finish();
        if planted(Bug::ReceiptSignedBeforeStored) {
            let early = Checkpoint::sign(
                &row.signer(service, &row.log).await?,
                grown.size,
                grown.root,
            );
            folder.write(CHECKPOINT, early.to_string().into()).await?;
        }
        folder.write_all(grown.files).await?;
        let note = |row: &mut LogRow| {
            row.log.size = grown.size;
            row.log.root = encode_hash(&grown.root);
            row.position = hex::encode(&self.batch.end);
            row.erased = 0;
            row.has_expiry = false;
            if self.ends {
                row.phase = LogPhase::Sealed;
            }
        };
        stored.change(service, note).await?;
        Ok(grown.completed)
    }
}
