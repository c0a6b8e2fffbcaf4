//! Complete backups: their targets, schedules and jobs, and the release of a restored store.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Starts a backup.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBackup {
    /// Where the backup is written.
    pub target: TargetChoice,
    /// The limit in bytes per second.
    #[serde(default, deserialize_with = "crate::typed::size")]
    #[schema(schema_with = crate::typed::size_schema)]
    pub rate: Option<u64>,
}

/// Deletes old backups.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PruneRequest {
    /// The name of a known target.
    pub target: String,
    /// The number of backups without gaps that stay.
    #[serde(deserialize_with = "crate::typed::count")]
    #[schema(required)]
    pub keep: Option<u64>,
    /// Whether the result is only computed.
    #[serde(default)]
    pub dry_run: bool,
}

/// Sets the schedule of a target.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBackupSchedule {
    /// Where the backups are written.
    pub target: TargetChoice,
    /// A duration with a unit, from `1m` to `366d`.
    #[serde(deserialize_with = "crate::typed::text")]
    #[schema(required)]
    pub every: Option<String>,
    /// The number of backups without gaps that stay.
    #[serde(deserialize_with = "crate::typed::count")]
    #[schema(required)]
    pub keep: Option<u64>,
    /// The limit in bytes per second.
    #[serde(default, deserialize_with = "crate::typed::size")]
    #[schema(schema_with = crate::typed::size_schema)]
    pub rate: Option<u64>,
}

/// The status of all targets.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct BackupStatus {
    /// The targets, by name.
    pub targets: Vec<BackupTargetStatus>,
}

/// The status of a target. It has no credentials.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupTargetStatus {
    /// The name: a directory or a URL.
    pub target: String,
    /// The newest backup without gaps. There is none while the target is known to be damaged.
    pub last_backup: Option<LastBackup>,
    /// The age of that backup, or else the time since the target was added.
    pub age_seconds: u64,
    /// Whether the alert `CairnBackupTooOld` applies.
    pub overdue: bool,
    /// The last attempt, if it has failed.
    pub failure: Option<BackupFailure>,
    /// The schedule.
    pub schedule: Option<BackupSchedule>,
    /// The job that works on the target.
    pub running: Option<RunningBackup>,
}

/// The last good backup of a target.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LastBackup {
    /// The ID.
    pub id: String,
    /// The moment that the backup contains.
    #[schema(format = DateTime)]
    pub time: String,
    /// The buckets that were being imported live at that moment.
    #[serde(default)]
    pub importing_buckets: u64,
}

/// A failed backup or prune.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupFailure {
    /// Null if the target cannot be used, so that nothing was tried.
    #[schema(format = DateTime)]
    pub time: Option<String>,
    /// The cause and the remedy.
    pub message: String,
}

/// The schedule of a target.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupSchedule {
    /// The interval.
    pub every_seconds: u64,
    /// The number of backups without gaps that stay.
    pub keep: u64,
    /// The limit in bytes per second.
    pub rate: Option<u64>,
    /// When the next backup is due.
    #[schema(format = DateTime)]
    pub next: Option<String>,
}

/// A job that has claimed a target.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RunningBackup {
    /// The name of the job.
    pub job: String,
    /// The status of the job.
    pub status: String,
    /// The progress.
    pub details: Details,
    /// The bytes that were written to the target.
    pub bytes: u64,
    /// For how long the job has delayed the deletion of chunks, if it does.
    pub hold_seconds: Option<u64>,
    /// Why the job makes no progress.
    pub problem: Option<String>,
}

/// A backup that a job has written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WrittenBackup {
    /// The number of the backup in its target.
    pub sequence: u64,
    /// The ID.
    pub id: String,
    /// The moment that the backup contains, in milliseconds since 1970.
    pub time_ms: u64,
    /// The number of current objects.
    pub objects: u64,
    /// The number of chunks.
    pub chunks: u64,
    /// The chunks that could not be read.
    pub gaps: u64,
    /// The buckets that were being imported live. The backup lacks their objects that were still only in the source.
    #[serde(default)]
    pub importing_buckets: u64,
}

/// What a restored store holds back until its release. The lists are empty in any other store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RestoreRelease {
    /// Whether the store waits for its release.
    pub unreleased: bool,
    /// The store's time, by which ages are measured.
    #[schema(format = DateTime)]
    pub time: String,
    /// The jobs that wait.
    pub jobs: Vec<String>,
    /// The other sites.
    pub sites: Vec<String>,
    /// The targets of bucket replication.
    pub replication_targets: Vec<String>,
    /// The ARNs of the notification targets.
    pub notification_targets: Vec<String>,
}

/// How a request names a target.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
#[schema(as = BackupTarget)]
pub enum TargetChoice {
    /// The name of a target that the store knows.
    Known(String),
    /// Either `{"directory": PATH}` with an absolute path on the server, or `{"bucket": {...}}` with `endpoint`, `bucket`,
    /// `prefix`, `region`, `thumbprints`, `access_key` and `secret_key`. It replaces the stored description. The secret key
    /// is stored encrypted, and never shown.
    #[schema(value_type = Object)]
    Described(Value),
}

impl std::fmt::Debug for TargetChoice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Known(name) => f.debug_tuple("Known").field(name).finish(),
            Self::Described(_) => f.write_str("Described(..)"),
        }
    }
}

/// The `details` in the description of a job that takes or prunes backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = BackupDetails)]
pub struct Details {
    /// What the job is doing.
    pub phase: Phase,
    /// The job that has the target.
    pub waits_for: Option<String>,
    /// The rows that the current attempt has copied.
    pub rows: u64,
    /// Its progress with the chunks.
    pub chunks: ChunkProgress,
    /// Since when the job delays the deletion of chunks, if it does.
    pub hold_since_ms: Option<u64>,
    /// The backup that the job has written.
    pub backup: Option<WrittenBackup>,
    /// What the job has pruned.
    pub pruned: Option<Pruned>,
}

/// What a job is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = BackupPhase)]
pub enum Phase {
    /// It waits for another job, or for its next attempt.
    #[default]
    Waiting,
    /// It copies the rows of the metadata.
    Rows,
    /// It copies the chunks that the target lacks.
    Chunks,
    /// It deletes old backups.
    Pruning,
}

/// How much of the data a backup has dealt with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChunkProgress {
    /// The length of the chunks that are in the target, or have turned out to be unreadable.
    pub done_bytes: u64,
    /// The length of all chunks.
    pub total_bytes: u64,
}

/// What was deleted, or would be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Pruned {
    /// The number of backups that are left.
    pub kept: u64,
    /// The number of deleted backups.
    pub deleted: u64,
    /// The IDs of the first 200 deleted backups.
    pub deleted_ids: Vec<String>,
    /// By how many bytes the target has shrunk.
    pub freed_bytes: u64,
    /// The unused bytes that stay, because the target lacks the free space to separate them from the used data.
    #[serde(default)]
    pub unreclaimed_bytes: u64,
    /// Some of the files that were kept because they are damaged.
    pub damaged_files: Vec<String>,
}

impl Pruned {
    /// The most backups that the result names, so that it fits into the row of a job.
    pub const NAMED_MAX: usize = 200;
}
