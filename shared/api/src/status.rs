//! What needs the attention of an operator, for `cairn status` and the console.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::ClusterOverview;

/// The reason of `/health` while shards, disks or voters are missing.
pub const LESS_TOLERANT: &str =
    "the store survives fewer failures than usual: `cairn status` says what is missing";

/// The reason of `/health` for a process that the other members refuse.
pub const REMOVED_MEMBER: &str = "this server was declared lost or removed from its cluster, and serves nothing. Stop it, and \
    use another server of the cluster. Its log says how the machine can join again";

/// The message of an HTTPS port for a plain request. It has no error code of its own.
pub const PLAIN_HTTP_REFUSED: &str =
    "This port expects HTTPS, but the request was sent over plain HTTP.";

/// How the readiness checks begin a refusal, which tells it from the 503 of a proxy.
pub const NOT_READY: &str = "not ready";

/// The problems of a store, and the facts from which they follow.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StoreStatus {
    /// The problems, the most severe first.
    pub problems: Vec<Problem>,
    /// The response of `/v1/cluster`.
    pub overview: ClusterOverview,
}

/// A problem and its remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// The kind, such as `disk-failed`. Later releases may add kinds.
    #[serde(default)]
    #[schema(value_type = String)]
    pub kind: ProblemKind,
    /// How urgent the problem is.
    pub severity: Severity,
    /// The problem in one line.
    pub title: String,
    /// The details, and what to do.
    pub text: String,
    /// The command to which the text refers.
    pub command: Option<String>,
}

/// The kinds of problems. `tests/process/advice.rs` names the test that follows the advice of each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProblemKind {
    /// A machine does not report.
    MachineOffline,
    /// A machine is offline during its maintenance window.
    MachineInMaintenance,
    /// Another node runs at the address of an offline machine.
    MachineReplaced,
    /// A new machine has not reported yet.
    MachineJoining,
    /// A disk has failed, hangs or is offline.
    DiskFailed,
    /// A disk or a machine was declared lost, and is not rebuilt yet.
    DiskLost,
    /// A drained disk can be removed.
    DiskDrained,
    /// A disk has gone back in time.
    DiskStale,
    /// A process reports a faulty part, such as a link or its clock.
    FaultyPart,
    /// Data cannot be read, or something holds up its repair.
    Repair,
    /// Voters or shards are missing, or the metadata has gone back in time.
    Redundancy,
    /// Data moves between working disks, which delays some shards.
    DataMovement,
    /// The store was set up in a way that weakens it.
    Layout,
    /// The erasure-coding scheme has no parity.
    NoRedundancy,
    /// The store has little or no free space.
    Space,
    /// The TLS certificate expires soon, or is not valid.
    Certificate,
    /// The time of the store is in doubt.
    StoreTime,
    /// The store replicates with none of its sites.
    SitesCutOff,
    /// A restored store waits for its release.
    RestoreUnreleased,
    /// Garbage collection waits for the check after a restore.
    CollectionPaused,
    /// The metadata audit has found inconsistent rows.
    AuditFailed,
    /// The status of the backups cannot be read.
    BackupsUnknown,
    /// The last backup has failed, or its target is unusable.
    BackupFailed,
    /// The last good backup is too old.
    BackupOverdue,
    /// Pruning or verifying backups has failed.
    BackupUpkeepFailed,
    /// Older backups are damaged.
    BackupsDamaged,
    /// A target is a poor place for backups.
    BackupTargetUnsafe,
    /// The backups depend on a master key that exists only on the store's own disks.
    MasterKeyNotCopied,
    /// A problem that a client has found by itself, or a kind of a later release.
    #[default]
    #[serde(other)]
    Other,
}

impl ProblemKind {
    /// Creates a problem of this kind without a command.
    pub fn problem(
        self,
        severity: Severity,
        title: impl Into<String>,
        text: impl Into<String>,
    ) -> Problem {
        Problem::new(severity, title, text).with_kind(self)
    }

    /// Creates a problem of this kind from a warning, whose first sentence becomes the title.
    pub fn warning(self, severity: Severity, warning: &str) -> Problem {
        Problem::from_warning(severity, warning).with_kind(self)
    }
}

/// How urgent a problem is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// A part has failed, or requests fail.
    Critical,
    /// The store needs attention.
    Warning,
    /// The store works as it was set up.
    Notice,
}

impl Problem {
    /// Creates a problem without a command.
    pub fn new(severity: Severity, title: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            kind: ProblemKind::Other,
            severity,
            title: title.into(),
            text: text.into(),
            command: None,
        }
    }

    /// Creates a problem from a warning, whose first sentence becomes the title.
    pub fn from_warning(severity: Severity, warning: &str) -> Self {
        let (title, text) = warning.split_once(". ").unwrap_or((warning, ""));
        Self::new(
            severity,
            sentence(title).trim_end_matches('.'),
            sentence(text),
        )
    }

    /// Sets the kind.
    #[must_use]
    pub fn with_kind(self, kind: ProblemKind) -> Self {
        Self { kind, ..self }
    }

    /// Adds a command.
    #[must_use]
    pub fn with_command(self, command: impl Into<String>) -> Self {
        Self {
            command: Some(command.into()),
            ..self
        }
    }
}

/// Gives a message a full stop, and a capital letter unless it begins with a URL.
pub fn sentence(message: &str) -> String {
    let message = message.trim_end_matches('.');
    if message.starts_with("http://") || message.starts_with("https://") {
        return format!("{message}.");
    }
    let mut letters = message.chars();
    letters.next().map_or_else(String::new, |first| {
        format!("{}{}.", first.to_uppercase(), letters.as_str())
    })
}
