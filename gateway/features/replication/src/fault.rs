//! Why a version was not copied, and whether trying again can help.

use std::fmt;

use cairn_data::metadata::QueryError;
use cairn_objects::{Code, S3Error};
use cairn_s3::client::{Failure, FailureKind};
use http::StatusCode;

/// The maximum number of characters of a code or a message.
const TEXT_LEN_MAX: usize = 300;

/// The code for a version that the destination has lost.
pub(crate) const REPLICA_MISSING: &str = "ReplicaMissing";
/// The code for a version with a key of the client.
pub(crate) const CUSTOMER_KEY: &str = "SSECNotReplicable";
/// The code for a destination that does not keep versions.
pub(crate) const NOT_VERSIONED: &str = "DestinationNotVersioned";

/// Refusals of a multipart upload that a new upload does not get.
const OF_THE_UPLOAD: [&str; 2] = ["InvalidPart", "NoSuchUpload"];

/// What follows from a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    /// A store is busy or full, or the credentials have expired. The version waits for as long as this takes.
    Busy,
    /// The version is tried again, and listed as failed if other requests succeed in the meantime.
    Passing,
    /// The version is listed as failed, unless the destination refuses everything.
    Refused,
    /// The version can never be copied.
    Permanent,
}

/// Why a version was not copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CopyFault {
    pub(crate) kind: FaultKind,
    /// The code of S3.
    pub(crate) code: String,
    pub(crate) message: String,
    /// The status of the answer of the destination. It is 0 without an answer, and for a 400 or 404 that is not final, because
    /// callers take those statuses for statements about a version.
    pub(crate) status: u16,
}

impl CopyFault {
    pub(crate) fn new(kind: FaultKind, code: &str, message: &str) -> Self {
        let cut = |text: &str| {
            let printable = text
                .chars()
                .map(|one| if one.is_control() { ' ' } else { one });
            printable.take(TEXT_LEN_MAX).collect()
        };
        Self {
            kind,
            code: cut(code),
            message: cut(message),
            status: 0,
        }
    }

    /// Describes a request without an answer.
    pub(crate) fn unanswered(why: &str) -> Self {
        let message = format!("The destination cannot be reached: {why}");
        Self::new(FaultKind::Passing, "ServiceUnavailable", &message)
    }

    /// Describes a destination that does not keep versions.
    pub(crate) fn not_versioned(message: &str) -> Self {
        Self::new(FaultKind::Refused, NOT_VERSIONED, message)
    }

    /// Describes a refusal by the destination.
    pub(crate) fn of_failure(failure: &Failure) -> Self {
        let Failure {
            status, message, ..
        } = failure;
        let reason = StatusCode::from_u16(*status).ok();
        let reason = reason.and_then(|status| status.canonical_reason());
        let code = match (failure.kind, failure.code.as_str()) {
            (FailureKind::Expired, _) => Code::ExpiredToken.as_str().to_owned(),
            (FailureKind::Unrecognized, _) => "IncompleteAnswer".to_owned(),
            (_, "") => reason.unwrap_or("Unknown").replace(' ', ""),
            (_, code) => code.to_owned(),
        };
        let kind = match failure.kind {
            FailureKind::Throttled | FailureKind::Full | FailureKind::Expired => FaultKind::Busy,
            FailureKind::Temporary | FailureKind::Unrecognized => FaultKind::Passing,
            // The completion of an upload can fail after its status was sent.
            FailureKind::Refused if *status < 300 || OF_THE_UPLOAD.contains(&code.as_str()) => {
                FaultKind::Passing
            }
            FailureKind::Refused | FailureKind::Unauthenticated => FaultKind::Refused,
        };
        let is_misleading = failure.kind != FailureKind::Refused && matches!(status, 400 | 404);
        let message = format!("The destination answered with the status {status}. {message}");
        Self {
            status: if is_misleading { 0 } else { *status },
            ..Self::new(kind, &code, message.trim_end())
        }
    }
}

impl fmt::Display for CopyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message)
    }
}

impl From<S3Error> for CopyFault {
    /// Describes a version that cannot be read.
    fn from(error: S3Error) -> Self {
        let kind = match error.status() {
            500.. => FaultKind::Passing,
            // An upload can heal the version.
            _ if error.code() == Code::DataLost => FaultKind::Passing,
            _ => FaultKind::Refused,
        };
        let message = format!("The source cannot be read. {}", error.message());
        Self::new(kind, error.code().as_str(), &message)
    }
}

impl From<QueryError> for CopyFault {
    fn from(error: QueryError) -> Self {
        Self::new(FaultKind::Busy, "ServiceUnavailable", &error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_of_the_version_itself_is_final() {
        for (status, code, expected) in [
            (503, "SlowDown", FaultKind::Busy),
            (507, "XMinioStorageFull", FaultKind::Busy),
            (403, "QuotaExceeded", FaultKind::Busy),
            (400, "XMinioAdminBucketQuotaExceeded", FaultKind::Busy),
            (400, "ExpiredToken", FaultKind::Busy),
            (400, "Throttling", FaultKind::Busy),
            (500, "InternalError", FaultKind::Passing),
            (200, "InternalError", FaultKind::Passing),
            (400, "RequestTimeout", FaultKind::Passing),
            (404, "NoSuchUpload", FaultKind::Passing),
            (403, "RequestTimeTooSkewed", FaultKind::Passing),
            (403, "AccessDenied", FaultKind::Refused),
            (501, "NotImplemented", FaultKind::Refused),
            (301, "PermanentRedirect", FaultKind::Refused),
        ] {
            let body = format!("<Error><Code>{code}</Code><Message>a\nb</Message></Error>");
            let fault = CopyFault::of_failure(&Failure::read(status, |_| None, body.as_bytes()));
            assert!(
                fault.status != 400,
                "{code} would mean that a replica is missing"
            );
            assert_eq!((fault.kind, fault.code.as_str()), (expected, code));
            assert!(fault.message.ends_with("a b"), "{fault}");
        }
    }
}
