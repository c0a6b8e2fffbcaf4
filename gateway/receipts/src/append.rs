//! Adds the changes of a pass to a log: first the files, then the row.
//!
//! Files beyond the size in the row count for nothing, and the next attempt replaces them.

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_objects::Timestamp;
use cairn_service::Service;
use cairn_service::changes::line;
use cairn_tlog::tile::{CHECKPOINT, Tile, WIDTH};
use cairn_tlog::{Checkpoint, GAP, Growth, LogCopy, encode_hash};
use cairn_wire::metadata::{ChangeEvent, ChangeRecord};
use serde::Serialize;

use crate::ReceiptError;
use crate::documents::Stored;
use crate::folder::Folder;
use crate::pass::Pass;
use crate::row::{Phase, Previous, Row};

/// An entry about the log itself.
#[derive(Clone, Copy, Serialize)]
struct Statement<'a> {
    after: &'a str,
    event: &'a str,
    time: &'a str,
    bucket: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    previous: Option<&'a Previous>,
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<u64>,
}

impl Statement<'_> {
    fn push(self, event: &str, growth: &mut Growth) -> Result<(), ReceiptError> {
        let entry = serde_json::to_vec(&Statement { event, ..self });
        Ok(growth.push(&entry.unwrap_or_default())?)
    }
}

/// What a pass has for one log.
pub(crate) struct News<'p> {
    pass: &'p Pass,
    changes: &'p [ChangeRecord],
    /// The position up to which the log has all changes.
    after: &'p Bytes,
    /// Whether the log ends after them.
    ends: bool,
}

impl<'p> News<'p> {
    /// Returns what a log gets from a pass, unless that is nothing.
    pub(crate) fn of(row: &Row, pass: &'p Pass, after: &'p Bytes) -> Option<Self> {
        let changes = pass.changes(row.bucket, after);
        let is_deleted = changes
            .last()
            .is_some_and(|last| last.event() == ChangeEvent::BucketDeleted);
        let ends = is_deleted || (row.phase == Phase::Closing && pass.is_complete);
        let has_statement = ends || pass.is_gap || row.log.size == 0 || row.erased != 0;
        (has_statement || !changes.is_empty()).then_some(Self {
            pass,
            changes,
            after,
            ends,
        })
    }

    async fn push(
        &self,
        row: &Row,
        now: Timestamp,
        growth: &mut Growth,
    ) -> Result<(), ReceiptError> {
        let (after, time) = (&hex::encode(self.after), &now.to_iso8601());
        let statement = Statement {
            after,
            event: "",
            time,
            bucket: &row.name,
            previous: None,
            entries: None,
        };
        if row.log.size == 0 {
            let previous = row.previous.as_ref();
            Statement {
                previous,
                ..statement
            }
            .push("LogBegun", growth)?;
        }
        if row.erased != 0 {
            let entries = Some(row.erased);
            Statement {
                entries,
                ..statement
            }
            .push("EntriesErased", growth)?;
        }
        if self.pass.is_gap {
            statement.push(GAP, growth)?;
        }
        let mut changes: Vec<&ChangeRecord> = self.changes.iter().collect();
        match changes.len() {
            3.. if planted(Bug::ReceiptEntrySkipped) => drop(changes.drain(1..2)),
            3.. if planted(Bug::ReceiptEntriesSwapped) => changes.swap(0, 1),
            _ => {}
        }
        let mut entry = Vec::new();
        for bundle in changes.chunks(WIDTH as usize) {
            for change in bundle {
                entry.clear();
                line::write_entry(change, &mut entry);
                growth.push(&entry)?;
            }
            tokio::task::yield_now().await;
        }
        if self.ends {
            let after = &hex::encode(&self.pass.end);
            Statement { after, ..statement }.push("LogClosed", growth)?;
        }
        Ok(())
    }

    /// Stores the entries. Returns the tiles whose partial files are not needed after the next checkpoint.
    pub(crate) async fn append(
        &self,
        service: &Service,
        stored: &mut Stored<Row>,
    ) -> Result<Vec<Tile>, ReceiptError> {
        let row = &stored.document;
        let folder = Folder::open(service, row, &row.log).await?;
        let mut growth = LogCopy::new(&folder, row.log.size)
            .grow(&row.log.root()?)
            .await?;
        self.push(
            row,
            Timestamp::from_millis(service.clock.wall()),
            &mut growth,
        )
        .await?;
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
        let note = |row: &mut Row| {
            (row.log.size, row.log.root) = (grown.size, encode_hash(&grown.root));
            (row.position, row.erased) = (hex::encode(&self.pass.end), 0);
            row.phase = if self.ends { Phase::Sealed } else { row.phase };
        };
        stored.change(service, note).await?;
        Ok(grown.completed)
    }
}
