//! What the program supplies: the access to targets, and the copying of rows and chunks.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_api::backups::{Pruned, WrittenBackup};
use cairn_boxed::boxed;
use cairn_identity::ForeignKeys;
use cairn_model::ChunkId;
use cairn_service::Service;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{BackupContents, BackupError, PrunePlan, Run};

/// Opens the targets of backups.
#[boxed]
pub trait Archiver: Debug + Send + Sync {
    /// Reads the description of a target in a request. It does no I/O.
    ///
    /// # Errors
    /// `Invalid`.
    fn parse(&self, description: Value) -> Result<TargetAccess, BackupError>;

    /// Returns whether a target, which need not exist yet, is on the device of one of this server's data directories.
    async fn is_on_data_device(&self, _access: &TargetAccess) -> bool {
        false
    }

    /// See [`Backups::contents`](crate::Backups::contents).
    async fn contents(
        &self,
        _service: &Service,
        _access: &TargetAccess,
        _backup: Option<&str>,
    ) -> Result<BackupContents, BackupError> {
        Err(BackupError::Refused(
            "this gateway cannot read backups".to_owned(),
        ))
    }

    /// Opens a target.
    ///
    /// # Errors
    /// `Absent` if nothing is there and nothing may be created. With `OrCreate`, `Refused` for the target of
    /// another store.
    async fn open(
        &self,
        service: &Arc<Service>,
        access: &TargetAccess,
        opening: Opening,
    ) -> Result<Box<dyn OpenTarget>, BackupError>;
}

/// A target that exists. Its futures may be dropped at any time.
#[boxed]
pub trait OpenTarget: Send + Sync {
    /// Returns the random ID that the target got when it was created.
    fn id(&self) -> String;

    /// Returns all backups, the oldest first. It reads no manifest.
    async fn backups(&self) -> Result<Vec<BackupName>, BackupError>;

    /// Returns the backups for which the target has a record of damage.
    async fn damaged(&self) -> Result<Vec<BackupName>, BackupError>;

    /// Returns the damaged backups that verifications and prunes through this value have found, but could not record.
    fn unrecorded_damage(&self) -> Vec<BackupName>;

    /// Reads the manifest of a backup. Fails with `Damaged` if that is unreadable.
    async fn describe(&self, backup: &BackupName) -> Result<MadeBackup, BackupError>;

    /// Returns what makes the target a poor place for backups. Some causes are known only after a backup.
    async fn warning(&self) -> Option<String>;

    /// Fails unless the target has Object Lock.
    async fn check_lockable(&self) -> Result<(), BackupError>;

    /// Locks all files of a backup for at least `period`, and returns the end of the locks in milliseconds since 1970.
    async fn lock(
        &self,
        run: &Run,
        backup: &BackupName,
        period: Duration,
    ) -> Result<u64, BackupError>;

    /// Reads a share of the data, records any damage in the target, and returns the number of bytes. Consecutive turns cover
    /// all data.
    async fn verify(&self, percent: u8, turn: u64) -> Result<u64, BackupError>;

    /// Takes a backup with fresh rows. It calls [`Run::announce`] before it takes the rows, and again before it writes the
    /// manifest.
    async fn back_up(&self, run: &Run) -> Result<MadeBackup, BackupError>;

    /// Returns the verified content of a chunk, which has `length` bytes without compression, or why no backup has it.
    async fn chunk(
        &self,
        chunk: ChunkId,
        length: u64,
    ) -> Result<Result<Bytes, String>, BackupError>;

    /// Deletes old backups, and the data that only they need.
    async fn prune(&self, plan: PrunePlan) -> Result<Pruned, BackupError>;
}

/// What happens if there is no target yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opening {
    /// It is an error.
    Existing,
    /// A target is created. Only a request that names a new target does this, and no job.
    OrCreate,
}

/// What is needed to reach a target.
#[derive(Clone, Debug)]
pub struct TargetAccess {
    /// The directory or URL by which operators know the target. It contains no credentials.
    pub name: String,
    /// The description of the target, without its secrets.
    pub location: Value,
    /// The secrets for a bucket.
    pub keys: Option<ForeignKeys>,
}

/// Identifies a backup in its target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupName {
    /// It is higher than that of every backup that the target had before.
    pub sequence: u64,
    /// The ID that operators see. Two stores never choose the same ID.
    pub id: String,
}

/// A backup whose manifest is written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MadeBackup {
    /// Its name.
    #[serde(flatten)]
    pub name: BackupName,
    /// When its rows were taken, in milliseconds since 1970.
    pub time_ms: u64,
    /// The number of its current objects.
    pub objects: u64,
    /// The number of its chunks.
    pub chunks: u64,
    /// The chunks that could not be read.
    pub gaps: u64,
    /// The buckets that were being imported live. The backup lacks their objects that were still only in the source.
    #[serde(default)]
    pub importing_buckets: u64,
}

impl From<MadeBackup> for WrittenBackup {
    fn from(made: MadeBackup) -> Self {
        Self {
            sequence: made.name.sequence,
            id: made.name.id,
            time_ms: made.time_ms,
            objects: made.objects,
            chunks: made.chunks,
            gaps: made.gaps,
            importing_buckets: made.importing_buckets,
        }
    }
}

impl From<WrittenBackup> for MadeBackup {
    fn from(written: WrittenBackup) -> Self {
        let WrittenBackup { sequence, id, .. } = written;
        Self {
            name: BackupName { sequence, id },
            time_ms: written.time_ms,
            objects: written.objects,
            chunks: written.chunks,
            gaps: written.gaps,
            importing_buckets: written.importing_buckets,
        }
    }
}
