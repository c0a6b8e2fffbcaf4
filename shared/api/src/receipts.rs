//! The transparency logs from which receipts are issued, and their witnesses.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The settings of a log. Absent ones stay as they are.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LogSettings {
    /// The bucket that gets the files.
    pub to: String,
    /// The time between two checkpoints.
    #[schema(minimum = 1, maximum = 3600)]
    pub every_seconds: Option<u64>,
    /// The age at which entries expire. With 0 they never do.
    #[schema(maximum = 36500)]
    pub keep_days: Option<u64>,
}

/// The request to erase entries.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EraseEntries {
    /// The key of the object that they are about.
    pub key: String,
}

/// The request to begin the next log now.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ResumeLog {
    /// The newest known checkpoint or receipt of the old log.
    pub checkpoint: Option<String>,
}

/// What happens to the current log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LogState {
    /// It gets the changes.
    Enabled,
    /// It gets its last entries.
    Closing,
    /// It has ended.
    Closed,
    /// It has ended with a restore, and the next one has not begun yet.
    Restored,
}

impl LogState {
    /// Returns the name that the value has in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Enabled => "enabled",
            Self::Closing => "closing",
            Self::Closed => "closed",
            Self::Restored => "restored",
        }
    }
}

/// The logs of a bucket, or of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReceiptLogs {
    /// The name of the bucket, or `_cluster`.
    pub bucket: String,
    /// What happens to the current log.
    pub state: LogState,
    /// The time between two checkpoints.
    pub every_seconds: u64,
    /// The age at which entries expire, or 0.
    pub keep_days: u64,
    /// The current log has all changes up to this position.
    pub position: String,
    /// The number of keys whose entries are being erased.
    pub erasing: usize,
    /// What does not work.
    pub problems: Vec<String>,
    /// The current log.
    pub log: LogReport,
    /// The logs before it, the newest first.
    pub earlier: Vec<LogReport>,
}

/// One log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LogReport {
    /// The public key, whose first part is the origin.
    pub key: String,
    /// The bucket with the files.
    pub to: String,
    /// What their keys begin with.
    pub prefix: String,
    /// The number of entries.
    pub entries: u64,
}

/// The logs of all buckets, and of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AllReceiptLogs {
    /// The logs.
    pub logs: Vec<ReceiptLogs>,
}

/// The witnesses that cosign the checkpoints of all logs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Witnesses {
    /// A file in the format C2SP tlog-policy, in which every witness has a URL.
    pub policy: String,
}

/// The request to become a witness.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewWitness {
    /// The name in its signatures.
    pub name: String,
}

/// The request to add a log to the witness, or to remove it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TrustLog {
    /// The public key of the log.
    pub key: String,
    /// Whether the witness signs its checkpoints.
    pub trusted: bool,
}

/// The state of the witness.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct WitnessReport {
    /// The public key, unless the cluster is no witness, or needs a new key after a restore.
    pub key: Option<String>,
    /// The logs whose checkpoints it signs.
    pub logs: Vec<WitnessedLog>,
}

/// A log of a witness.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct WitnessedLog {
    /// Its public key.
    pub key: String,
    /// The size of the last checkpoint that the witness has signed.
    pub entries: u64,
}
