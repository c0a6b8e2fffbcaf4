//! Copies of the metadata for backups.
//!
//! The leader of the metadata writes a snapshot, which has all rows as they are at one moment. The gateway reads it in
//! parts and pauses between them.

use std::sync::Arc;

use bytes::Bytes;
use cairn_data::error;
use cairn_data::metadata::Metadata;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_world::Clock;

use crate::{Service, tuning};

/// A backup that is being read.
#[derive(Debug)]
pub struct Backup {
    metadata: Metadata,
    clock: Arc<dyn Clock>,
    /// The name of the backup for the metadata.
    id: u64,
    /// The length of what was read.
    offset: u64,
}

impl Service {
    /// Begins a backup with everything that was acknowledged before the call.
    ///
    /// # Errors
    /// `ServiceUnavailable`, also if another backup is running.
    pub async fn begin_backup(&self) -> Result<Backup, S3Error> {
        let backup = Backup {
            metadata: self.path.metadata.clone(),
            clock: Arc::clone(&self.clock),
            id: self.entropy.next_u64(),
            offset: 0,
        };
        backup.ask().await?;
        Ok(backup)
    }
}

impl Backup {
    /// Returns the next part of the snapshot, which is empty while it is written, or `None` at its end.
    ///
    /// # Errors
    /// `ServiceUnavailable` with the reason. The backup cannot be continued then.
    pub async fn next(&mut self) -> Result<Option<Bytes>, S3Error> {
        let piece = self.ask().await?;
        if piece.len == 0 {
            self.clock.sleep(tuning::BACKUP_LOOK_EVERY).await;
            return Ok(Some(Bytes::new()));
        }
        if piece.data.is_empty() {
            let is_whole = self.offset == piece.len;
            let message = "the snapshot ends too early";
            let early = || S3Error::because(Code::ServiceUnavailable, message);
            return is_whole.then_some(None).ok_or_else(early);
        }
        self.offset += piece.data.len() as u64;
        if self.offset < piece.len {
            self.clock.sleep(tuning::BACKUP_PAUSE).await;
        }
        Ok(Some(piece.data))
    }

    async fn ask(&self) -> Result<wire::BackupPiece, S3Error> {
        let query = wire::GetBackup {
            id: self.id,
            offset: self.offset,
        };
        let piece = self.metadata.backup(query).await.map_err(error::of_query)?;
        if piece.failure.is_empty() {
            Ok(piece)
        } else {
            Err(S3Error::because(Code::ServiceUnavailable, piece.failure))
        }
    }
}
