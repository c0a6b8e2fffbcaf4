//! What the program supplies: the access to targets, and the copying of rows and chunks.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use cairn_api::backups::{Pruned, WrittenBackup};
use cairn_boxed::boxed;
use cairn_model::ChunkId;
use cairn_objects::{S3Error, SecretKey};
use cairn_service::Service;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{BackupError, Run};

/// Opens the targets of backups.
#[boxed]
pub trait Archiver: Debug + Send + Sync {
    /// Reads the description of a target in a request. It does no I/O.
    ///
    /// # Errors
    /// `Invalid`.
    fn parse(&self, description: Value) -> Result<TargetAccess, BackupError>;

    /// Opens a target that belongs to this history of the store.
    ///
    /// # Errors
    /// `Absent` if nothing is there and nothing may be created. `Refused` for the target of another history.
    async fn open(
        &self,
        service: &Arc<Service>,
        access: &TargetAccess,
        history: &History,
        opening: Opening,
    ) -> Result<Box<dyn OpenTarget>, BackupError>;
}

/// A target that exists. Its futures may be dropped at any time.
#[boxed]
pub trait OpenTarget: Send + Sync {
    /// Returns the random ID that the target got when it was created.
    fn id(&self) -> String;

    /// Returns the newest backup, also if it has gaps.
    async fn newest(&self) -> Result<Option<BackupName>, BackupError>;

    /// Takes a backup with fresh rows. It calls [`Run::announce`] before it writes the manifest.
    async fn back_up(&self, run: &Run) -> Result<MadeBackup, BackupError>;

    /// Returns the verified content of a chunk, which has `length` bytes without compression, or why no backup has it.
    async fn chunk(
        &self,
        chunk: ChunkId,
        length: u64,
    ) -> Result<Result<Bytes, String>, BackupError>;

    /// Deletes old backups, and the data that only they need.
    async fn prune(&self, order: PruneOrder) -> Result<Pruned, BackupError>;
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
    /// The description of the target, without the secret key.
    pub location: Value,
    /// The secret key for a bucket.
    pub secret_key: Option<SecretKey>,
}

/// One line of states of a store. A restore begins a new history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// The ID of the cluster, in hexadecimal.
    pub cluster: String,
    /// Its generation.
    pub generation: u32,
}

impl History {
    /// Returns the history of the running store.
    pub(crate) async fn of(service: &Service) -> Result<Self, S3Error> {
        let cluster = service.cluster().read_cluster().await?;
        Ok(Self {
            cluster: hex::encode(&cluster.cluster),
            generation: cluster.generation,
        })
    }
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

/// Which backups are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PruneOrder {
    /// The number of the newest backups without gaps that stay.
    pub keep: u64,
    /// Whether the target stays as it is, and only the result is computed.
    #[serde(default)]
    pub dry_run: bool,
}
