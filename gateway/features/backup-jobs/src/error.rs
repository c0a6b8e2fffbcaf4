//! Why a backup, or a request about backups, has failed.

use cairn_api::backups::UncopiedKey;
use cairn_job_runner::JobError;
use cairn_objects::S3Error;

/// Why a backup, or a request about backups, has failed. Each text is a message for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The request is not valid.
    #[error("{0}")]
    Invalid(String),
    /// The store knows no target with this name.
    #[error("the store has no backup target {0}. `cairn backup schedule` lists its targets")]
    NoSuchTarget(String),
    /// This server does not find a target in the directory. Another server may.
    #[error("{0}")]
    Absent(String),
    /// Another attempt would fail in the same way.
    #[error("{0}")]
    Refused(String),
    /// The first use of a target needs proof that the master key has a copy.
    #[error("{} Then repeat the command with `--key-copy COPY`, or the request with `key_proof`", .0.advice())]
    KeyNotCopied(UncopiedKey),
    /// Files of the target are damaged or missing.
    #[error("{0}")]
    Damaged(String),
    /// The target has no free space, or refuses uploads although it can be read.
    #[error("{0}")]
    Full(String),
    /// The temporary credentials for the target have expired.
    #[error("{0}")]
    Expired(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Passing(String),
    /// A chunk that the rows need is gone, so the backup needs fresh rows.
    #[error("data was deleted before the backup had copied it")]
    Outdated,
    /// An error of the store.
    #[error("{}", .0.message())]
    Store(#[from] S3Error),
}

impl BackupError {
    /// Returns whether another attempt may succeed.
    pub(crate) fn may_pass(&self) -> bool {
        match self {
            Self::Invalid(_)
            | Self::NoSuchTarget(_)
            | Self::Absent(_)
            | Self::Refused(_)
            | Self::KeyNotCopied(_)
            | Self::Full(_)
            | Self::Expired(_)
            | Self::Damaged(_) => false,
            Self::Passing(_) | Self::Outdated => true,
            Self::Store(error) => error.status() >= 500 && error.status() != 501,
        }
    }
}

impl From<JobError> for BackupError {
    fn from(error: JobError) -> Self {
        let refused = |why: &str| Self::Refused(why.to_owned());
        match error {
            JobError::Invalid(why) => Self::Invalid(why),
            JobError::NoSuchJob => refused("the job has disappeared"),
            JobError::NameTaken => refused("there is a job with the same name"),
            JobError::TooMany => refused(
                "there are too many jobs that have not ended: `cairn admin job list` shows them",
            ),
            JobError::NotNow(why) => refused(why),
            JobError::Other(error) => Self::Store(error),
        }
    }
}
