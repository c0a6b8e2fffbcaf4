//! Copies of the metadata for backups.
//!
//! A voter of the metadata makes a snapshot, which has all rows as they are at one moment. The gateway reads it in
//! parts and pauses between them.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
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
    /// The next query.
    query: wire::GetBackup,
    /// The offset at which the client wants no more.
    end: u64,
    /// The answer to the next query, if it is known already.
    ahead: Option<wire::BackupPiece>,
}

/// A part of the bytes of a checkpoint: its manifest, and then its tables.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointRange {
    /// The client's name for the checkpoint. With a new name or none, a new checkpoint is made.
    pub id: Option<u64>,
    /// The voter that should answer; 0 for any.
    pub voter: u64,
    /// The first byte.
    pub offset: u64,
    /// The most bytes.
    pub length: u64,
}

impl Service {
    /// Begins a backup with everything that was acknowledged before the call.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn begin_backup(&self) -> Result<Backup, S3Error> {
        let query = wire::GetBackup {
            id: self.entropy.next_u64(),
            ..wire::GetBackup::default()
        };
        self.read_backup(query, u64::MAX).await
    }

    /// Begins to read a part of a checkpoint.
    ///
    /// # Errors
    /// `ServiceUnavailable`, also if the checkpoint was closed, or the cluster makes none yet.
    #[boxed]
    pub async fn read_checkpoint(&self, range: CheckpointRange) -> Result<Backup, S3Error> {
        let query = wire::GetBackup {
            id: range.id.unwrap_or_else(|| self.entropy.next_u64()),
            offset: range.offset,
            checkpoint: true,
            voter: range.voter,
        };
        self.read_backup(query, range.offset.saturating_add(range.length))
            .await
    }

    async fn read_backup(&self, query: wire::GetBackup, end: u64) -> Result<Backup, S3Error> {
        let mut backup = Backup {
            metadata: self.path.metadata.clone(),
            clock: Arc::clone(&self.clock),
            query,
            end,
            ahead: None,
        };
        let first = backup.ask().await?;
        backup.query.voter = first.voter;
        backup.ahead = Some(first);
        Ok(backup)
    }
}

impl Backup {
    /// Returns the next part of the snapshot, which is empty while it is prepared, or `None` at its end.
    ///
    /// # Errors
    /// `ServiceUnavailable` with the reason. The backup cannot be continued then.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Bytes>, S3Error> {
        let wanted = usize::try_from(self.end - self.query.offset).unwrap_or(usize::MAX);
        if wanted == 0 {
            return Ok(None);
        }
        let mut piece = match self.ahead.take() {
            Some(ahead) => ahead,
            None => self.ask().await?,
        };
        if piece.len == 0 {
            self.clock.sleep(tuning::BACKUP_LOOK_EVERY).await;
            return Ok(Some(Bytes::new()));
        }
        if piece.data.is_empty() {
            let is_whole = self.query.offset == piece.len;
            let message = "the snapshot ends too early";
            let early = || S3Error::because(Code::ServiceUnavailable, message);
            return is_whole.then_some(None).ok_or_else(early);
        }
        piece.data.truncate(wanted);
        self.query.offset += piece.data.len() as u64;
        if self.query.offset < piece.len.min(self.end) {
            let pause = if self.query.checkpoint {
                tuning::CHECKPOINT_PAUSE
            } else {
                tuning::BACKUP_PAUSE
            };
            self.clock.sleep(pause).await;
        }
        Ok(Some(piece.data))
    }

    /// Tells the voter that the backup is still being read. The voter closes a backup after two minutes without a query.
    ///
    /// # Errors
    /// As [`Backup::next`].
    #[boxed]
    pub async fn keep_open(&mut self) -> Result<(), S3Error> {
        // The voter repeats its last piece for the same offset.
        self.ahead = Some(self.ask().await?);
        Ok(())
    }

    async fn ask(&self) -> Result<wire::BackupPiece, S3Error> {
        let piece = self.metadata.backup(self.query).await?;
        if piece.failure.is_empty() {
            Ok(piece)
        } else {
            Err(S3Error::because(Code::ServiceUnavailable, piece.failure))
        }
    }
}
