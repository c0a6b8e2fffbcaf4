//! Maps errors of the data path and of the metadata to the errors that clients see.
//!
//! An error names only what the client can act on. A fault of the server is `InternalError`, `DataLost` or a 503, and
//! its reason goes to the log.

use cairn_model::DiskId;
use cairn_model::quota::{QuotaExcess, QuotaHolder};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata::Refusal;

use crate::metadata::{CommitError, QueryError};
use crate::read_body::Aborted;
use crate::{ReadError, WriteError, origin};

/// Tells a client what a failed query means.
impl From<QueryError> for S3Error {
    fn from(error: QueryError) -> Self {
        if matches!(error, QueryError::AwaitsDisks | QueryError::NoMemory) {
            tracing::debug!(%error, "a query failed");
        } else {
            tracing::warn!(%error, "a query failed");
        }
        match error {
            QueryError::Unavailable(_) | QueryError::AwaitsDisks => {
                Self::new(Code::ServiceUnavailable)
            }
            QueryError::NoMemory => Self::new(Code::SlowDown),
            QueryError::Protocol(_) => Self::new(Code::InternalError),
        }
    }
}

/// Returns the result of a commit that depends on a row, or `None` if the row was replaced in the meantime. The caller then
/// begins again with the new one.
///
/// # Errors
/// Those of the commit.
pub fn unless_replaced<T>(outcome: Result<T, CommitError>) -> Result<Option<T>, S3Error> {
    match outcome {
        Ok(done) => Ok(Some(done)),
        Err(CommitError::Refused {
            refusal: Refusal::RowChanged,
            ..
        }) => Ok(None),
        Err(refused) => Err(refused.into()),
    }
}

/// Tells a client why a command was not carried out.
impl From<CommitError> for S3Error {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Refused { refusal, detail } => of_refusal(refusal, &detail),
            CommitError::RetryUpload => Self::new(Code::ServiceUnavailable),
            CommitError::Unknown => {
                tracing::warn!("the outcome of a request stayed unknown");
                let message = "The metadata did not confirm the change, which may still take effect. Please try again.";
                Self::because(Code::ServiceUnavailable, message)
            }
            CommitError::Unavailable(why) => {
                tracing::warn!(why, "metadata is unavailable");
                Self::new(Code::ServiceUnavailable)
            }
            CommitError::Full => Self::new(Code::InsufficientStorage),
            CommitError::Protocol(why) => {
                tracing::error!(why, "metadata refused the protocol");
                Self::new(Code::InternalError)
            }
        }
    }
}

/// Tells a client what the state machine refused.
#[must_use]
pub fn of_refusal(refusal: Refusal, detail: &str) -> S3Error {
    let code = match refusal {
        Refusal::QuotaExceeded => {
            return QuotaExcess::parse(detail)
                .map_or_else(|| over_quota(detail, ""), quota_exceeded);
        }
        Refusal::ObjectLocked => {
            let message = "Access Denied because object protected by object lock.";
            return S3Error::because(Code::AccessDenied, message);
        }
        Refusal::ClockSuspended if !detail.is_empty() => {
            return S3Error::because(Code::ServiceUnavailable, detail.to_owned());
        }
        // After a jump of the clock, a version stays locked until an operator accepts the new time.
        Refusal::ClockSuspended => {
            let message = "Access Denied because object protected by object lock until the time of the cluster is \
                           confirmed.";
            return S3Error::because(Code::AccessDenied, message);
        }
        Refusal::HeldBySnapshot => {
            let message = format!(
                "The version is held by snapshots of the bucket: {detail}. Delete them first."
            );
            return S3Error::because(Code::AccessDenied, message);
        }
        Refusal::HasSnapshots => {
            let message = format!(
                "The bucket has snapshots, which need it and its versioning: {detail}. Delete them first."
            );
            return S3Error::because(Code::InvalidBucketState, message);
        }
        Refusal::AwaitsSites if !detail.is_empty() => {
            return S3Error::because(Code::ServiceUnavailable, detail.to_owned());
        }
        Refusal::AwaitsSites => {
            let message =
                "This site accepts no changes until it has caught up with the other sites.";
            return S3Error::because(Code::ServiceUnavailable, message);
        }
        Refusal::LocalElsewhere => {
            let message = format!("The site {detail} has a local bucket with this name.");
            return S3Error::because(Code::BucketAlreadyExists, message);
        }
        Refusal::OlderSite => {
            let message = format!("The site {detail} must be upgraded first.");
            return S3Error::because(Code::InvalidRequest, message);
        }
        Refusal::BucketExists => Code::BucketAlreadyExists,
        Refusal::NoSuchBucket => Code::NoSuchBucket,
        Refusal::BucketNotEmpty => Code::BucketNotEmpty,
        Refusal::NoSuchKey => Code::NoSuchKey,
        Refusal::PreconditionFailed => Code::PreconditionFailed,
        Refusal::NoSuchUpload => Code::NoSuchUpload,
        Refusal::PartSetChanged => Code::OperationAborted,
        Refusal::InvalidPart => Code::InvalidPart,
        Refusal::PartTooSmall => Code::EntityTooSmall,
        Refusal::TooLarge => Code::EntityTooLarge,
        Refusal::BucketState => Code::InvalidBucketState,
        // No other command of S3 has such a limit.
        Refusal::TooMany => Code::AnnotationLimitExceeded,
        Refusal::SessionEnded
        | Refusal::RetryUpload
        | Refusal::NotInitialized
        | Refusal::DeletionFrozen
        | Refusal::SourceChanged => Code::ServiceUnavailable,
        other => {
            tracing::error!(refusal = ?other, detail, "a command was refused for no reason of the client's");
            Code::InternalError
        }
    };
    S3Error::new(code)
}

/// Tells a client that a bucket from an older release is not ready for a change yet.
#[must_use]
pub fn still_counting() -> S3Error {
    let message = "The objects of this bucket are still being counted, which is necessary once after an upgrade. \
                   Please try again in a moment.";
    S3Error::because(Code::ServiceUnavailable, message)
}

/// Tells a client whose quota does not allow a write. A bucket can accept writes of strangers, who get no numbers.
pub fn quota_exceeded(excess: QuotaExcess<'_>) -> S3Error {
    let (unit, hint) = match (excess.unit, excess.holder) {
        (QuotaExcess::PART_BYTES, _) => (
            "bytes",
            " The quota also limits the parts of unfinished multipart uploads. Complete or abort some of these uploads.",
        ),
        ("bytes", QuotaHolder::Account) => (
            "bytes",
            " The chunks of unfinished uploads count too, for up to seven days.",
        ),
        (unit, _) => (unit, ""),
    };
    if !origin::caller_sees_usage_of(excess.domain) {
        return over_quota(excess.holder.name(), hint);
    }
    let (limit, used, requested) = (excess.limit, excess.used, excess.requested);
    let numbers =
        format!(" Limit: {limit} {unit}, used: {used}, requested increase: {requested}.{hint}");
    over_quota(excess.holder.name(), &numbers)
}

fn over_quota(holder: &str, hint: &str) -> S3Error {
    let message = format!("This write would exceed the quota of the {holder}.{hint}");
    S3Error::because(Code::QuotaExceeded, message)
}

/// Tells a client why its body was not stored.
impl From<WriteError> for S3Error {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::NotEnoughDisks { missing } => not_enough_disks(&missing),
            WriteError::Full => Self::new(Code::InsufficientStorage),
            WriteError::NoDescriptors => Self::because(
                Code::SlowDown,
                "A server has run out of file descriptors, so the object cannot be stored. Please try again.",
            ),
            WriteError::NoMemory => Self::because(
                Code::SlowDown,
                "Other uploads use all memory of the server. Send fewer at the same time.",
            ),
            WriteError::Overloaded => Self::because(
                Code::SlowDown,
                "Too many uploads are waiting for the disks. Send fewer at the same time.",
            ),
            WriteError::Body(error) => error,
            WriteError::Commit(error) => error.into(),
            WriteError::Query(error) => error.into(),
            WriteError::Internal(why) => {
                tracing::error!(why, "a write failed");
                Self::new(Code::InternalError)
            }
        }
    }
}

/// Tells a client which disks are missing for a write. The code makes SDKs try again.
fn not_enough_disks(missing: &[DiskId]) -> S3Error {
    const NAMED: usize = 8;
    let named = missing.iter().take(NAMED).map(ToString::to_string);
    let named = named.collect::<Vec<_>>().join(", ");
    let missing = match missing.len() {
        0 => String::new(),
        1..=NAMED => format!(" Missing: {named}."),
        all => format!(" Missing: {named} and {} more.", all - NAMED),
    };
    tracing::warn!(
        missing = named,
        "a write failed, because too few disks answer"
    );
    let message = format!("Too few disks answer to store the object. Please try again.{missing}");
    S3Error::because(Code::SlowDown, message)
}

/// Tells a client why a transfer inside of the gateway was aborted.
impl From<Aborted> for S3Error {
    fn from(error: Aborted) -> Self {
        match error {
            Aborted::Read(error) => error.into(),
            Aborted::Short => {
                tracing::error!("an object is shorter than its row says");
                Self::new(Code::InternalError)
            }
        }
    }
}

/// Tells a client why an object cannot be read. SDKs repeat a request after a 503, and not after `DataLost`.
impl From<ReadError> for S3Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Lost => Self::new(Code::DataLost),
            ReadError::Unavailable => Self::because(
                Code::ServiceUnavailable,
                "Too few shards of the data are available now. Please try again. The operator can see the cause with \
                 `cairn admin repair`.",
            ),
            ReadError::Busy => Self::because(
                Code::SlowDown,
                "Too many reads are waiting for the disks. Send fewer at the same time.",
            ),
            ReadError::Query(error) => error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_without_enough_disks_names_the_missing_ones() {
        let missing: Vec<DiskId> = (1..=9).map(|name| DiskId([name; 16])).collect();
        let said = |missing: &[DiskId]| {
            let missing = missing.to_vec();
            let error = S3Error::from(WriteError::NotEnoughDisks { missing });
            assert_eq!(error.code(), Code::SlowDown, "SDKs try again");
            error.message().to_owned()
        };
        assert!(
            said(&missing[..2]).ends_with(&format!("Missing: {}, {}.", missing[0], missing[1]))
        );
        assert!(said(&missing).ends_with("and 1 more."));
        assert!(!said(&[]).contains("Missing"));
    }
}
