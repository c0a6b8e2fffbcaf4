//! Complete backups: their targets, schedules and jobs, and the release of a restored store.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::states::JobState;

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
    /// For how long Object Lock protects all files of a backup. Locks cannot be shortened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock_seconds: Option<u64>,
    /// Whether the store continues in a target whose newest backup it does not know.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub take_over: bool,
    /// Shows that the master key has a copy outside the store's disks: HMAC-SHA-256 of the text `cairn key copy proof 1`
    /// under the 32 bytes of the key, in hexadecimal. After a rotation, the values for all keys are joined without a separator.
    /// The first use of a target may need it, once for each store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_proof: Option<String>,
}

/// Deletes old backups.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PruneRequest {
    /// The name of a known target.
    pub target: String,
    /// The number of the newest good backups that stay.
    #[serde(default, deserialize_with = "crate::typed::count")]
    pub keep: Option<u64>,
    /// The number of days whose newest good backup stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_daily: Option<u64>,
    /// The number of weeks whose newest good backup stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_weekly: Option<u64>,
    /// The number of months whose newest good backup stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_monthly: Option<u64>,
    /// Whether the backups that a takeover has abandoned are deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub abandoned: bool,
    /// Whether the result is only computed.
    #[serde(default)]
    pub dry_run: bool,
}

/// Sets the schedule of a target. Without any of the `keep` fields, it deletes no backup.
///
/// The lock, the verification and the `keep` fields of a previous schedule stay unless the request has other values.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBackupSchedule {
    /// Where the backups are written.
    pub target: TargetChoice,
    /// A duration with a unit, from `1m` to `366d`. Without it, the schedule stays as it is, and the request only gives
    /// `key_proof` or new credentials for a known target.
    #[serde(default, deserialize_with = "crate::typed::text")]
    pub every: Option<String>,
    /// The time of day in UTC, such as `02:30`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// The number of the newest good backups that stay.
    #[serde(default, deserialize_with = "crate::typed::count")]
    pub keep: Option<u64>,
    /// The number of days whose newest good backup stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_daily: Option<u64>,
    /// The number of weeks whose newest good backup stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_weekly: Option<u64>,
    /// The number of months whose newest good backup stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_monthly: Option<u64>,
    /// The percentage of the target's data that is verified after each backup. The default is 5, and 0 verifies nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify_percent: Option<u8>,
    /// For how long Object Lock protects all files of a backup. Locks cannot be shortened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock_seconds: Option<u64>,
    /// Whether the store continues in a target whose newest backup it does not know.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub take_over: bool,
    /// The limit in bytes per second.
    #[serde(default, deserialize_with = "crate::typed::size")]
    #[schema(schema_with = crate::typed::size_schema)]
    pub rate: Option<u64>,
    /// Shows that the master key has a copy outside the store's disks: HMAC-SHA-256 of the text `cairn key copy proof 1`
    /// under the 32 bytes of the key, in hexadecimal. After a rotation, the values for all keys are joined without a separator.
    /// The first use of a target may need it, once for each store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_proof: Option<String>,
}

/// The error code of a request that lacks a needed `key_proof`.
pub const KEY_NOT_COPIED: &str = "MasterKeyNotCopied";

/// A master key that exists only on the store's own disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UncopiedKey {
    /// The file with the key on a server.
    pub file: String,
    /// A target whose backups depend on the key. Null if the store has no target.
    pub target: Option<String>,
}

impl UncopiedKey {
    /// Returns the command that copies the key to the file `COPY`.
    #[must_use]
    pub fn copy_command(&self) -> String {
        format!("install -m 600 {} COPY", crate::shell_word(&self.file))
    }

    /// Says why and how the operator copies the key.
    #[must_use]
    pub fn advice(&self) -> String {
        format!(
            "The master key exists only on the store's own disks, so no backup could be restored after their loss. On a \
             server, run `{}`, where COPY is a file outside these disks and outside the backup target.",
            self.copy_command()
        )
    }

    /// Returns the command that proves the copy without changing a schedule, if the store has a target.
    #[must_use]
    pub fn proof_command(&self) -> Option<String> {
        let target = crate::shell_word(self.target.as_ref()?);
        Some(format!("cairn backup schedule {target} --key-copy COPY"))
    }
}

/// The status of all targets.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct BackupStatus {
    /// The targets, by name.
    pub targets: Vec<BackupTargetStatus>,
    /// Whether the targets are hidden, because the store was restored and is not released.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreleased: bool,
    /// The master key, while the store waits for the proof that the key has a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncopied_key: Option<UncopiedKey>,
}

/// The status of a target. It has no credentials.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupTargetStatus {
    /// The name: a directory or a URL.
    pub target: String,
    /// The newest backup without gaps or known damage.
    pub last_backup: Option<LastBackup>,
    /// The age of that backup, or else the time since the target was added.
    pub age_seconds: u64,
    /// Whether the alert `CairnBackupTooOld` applies.
    pub overdue: bool,
    /// Why the last backup has failed, or why the target is unusable.
    pub failure: Option<BackupFailure>,
    /// Why the last prune or scheduled verification has failed.
    #[serde(default)]
    pub maintenance_failure: Option<BackupFailure>,
    /// The number of backups with known damage.
    #[serde(default)]
    pub damaged_backups: u64,
    /// The number of expired backups that the target has refused to delete in the last prune.
    #[serde(default)]
    pub retained_backups: u64,
    /// The numbers of the backups that takeovers have abandoned, such as `4` or `7-9`. No schedule prunes them.
    #[serde(default)]
    pub abandoned: Vec<String>,
    /// What makes the target a poor place for backups.
    #[serde(default)]
    pub warning: Option<String>,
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
    /// The time of day in UTC.
    pub at: Option<String>,
    /// The number of the newest good backups that stay. If all four numbers are 0, all backups stay.
    pub keep: u64,
    /// The number of days whose newest good backup stays.
    #[serde(default)]
    pub keep_daily: u64,
    /// The number of weeks whose newest good backup stays.
    #[serde(default)]
    pub keep_weekly: u64,
    /// The number of months whose newest good backup stays.
    #[serde(default)]
    pub keep_monthly: u64,
    /// The percentage of the target's data that is verified after each backup. Null if nothing is verified.
    pub verify_percent: Option<u8>,
    /// For how long each backup is locked.
    pub lock_seconds: Option<u64>,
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
    #[schema(value_type = String)]
    pub status: JobState,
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
    /// The targets of scheduled backups.
    #[serde(default)]
    pub backup_targets: Vec<String>,
}

/// How a request names a target.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
#[schema(as = BackupTarget)]
pub enum TargetChoice {
    /// The name of a target that the store knows.
    Known(String),
    /// Either `{"directory": PATH}` with an absolute path on the server, or `{"bucket": {...}}` with `endpoint`, `bucket`,
    /// `prefix`, `region`, `thumbprints`, `access_key`, `secret_key` and optionally `session_token`. It replaces the stored
    /// description. The secrets are stored encrypted, and never shown.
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
    /// Whether an earlier attempt was interrupted. `pruned` does not count what that attempt has deleted.
    #[serde(default)]
    pub resumed: bool,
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
    /// Until when that backup is locked, in milliseconds since 1970.
    pub locked_until_ms: Option<u64>,
    /// What makes the target a poor place for backups.
    pub warning: Option<String>,
    /// The bytes of the target that the job has verified.
    pub verified_bytes: u64,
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
    /// It extends the locks of the backup's files.
    Locking,
    /// It reads a share of the target's data.
    Verifying,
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
    /// The number of expired backups that stay, because the target refuses to delete them.
    #[serde(default)]
    pub retained: u64,
    /// The first deletion that the target has refused.
    #[serde(default)]
    pub refusal: Option<String>,
    /// Whether the bucket has versioning, so that `freed_bytes` stay in it until their noncurrent versions expire.
    #[serde(default)]
    pub kept_as_versions: bool,
}

impl Pruned {
    /// What operators are told about [`Pruned::kept_as_versions`].
    pub const VERSIONING_WARNING: &str = "the bucket has versioning, so deleted files keep their space until a lifecycle \
        rule expires their noncurrent versions";
    /// The most backups that the result names, so that it fits into the row of a job.
    pub const NAMED_MAX: usize = 200;
}
