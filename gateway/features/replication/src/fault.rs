//! Why a version was not copied, and whether trying again can help.

use std::fmt;

use cairn_data::metadata::QueryError;
use cairn_objects::{Code, S3Error};
use cairn_remote::s3::Answer;
use cairn_s3::client::writes::element;

/// The maximum number of characters of a code or a message.
const TEXT_LEN_MAX: usize = 300;

/// The code for a version that the destination has lost.
pub(crate) const REPLICA_MISSING: &str = "ReplicaMissing";
/// The code for a version with a key of the client.
pub(crate) const CUSTOMER_KEY: &str = "SSECNotReplicable";
/// The code for a destination that does not keep versions.
pub(crate) const NOT_VERSIONED: &str = "DestinationNotVersioned";

/// Refusals that another attempt does not get.
const PASSING: [&str; 7] = [
    "BadDigest",
    "IncompleteBody",
    "InvalidPart",
    "NoSuchUpload",
    "OperationAborted",
    "RequestTimeout",
    "ConditionalRequestConflict",
];

/// What follows from a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    /// A store is busy or full. The version waits for as long as this takes.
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
    /// The status of the answer of the destination, or 0.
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
    pub(crate) fn of_answer(answer: &Answer) -> Self {
        let status = answer.status.as_u16();
        let reason = || {
            answer
                .status
                .canonical_reason()
                .unwrap_or("Unknown")
                .replace(' ', "")
        };
        let code = element(&answer.body, "Code").unwrap_or_else(reason);
        let told = element(&answer.body, "Message").unwrap_or_default();
        let kind = match status {
            429 | 503 | 507 => FaultKind::Busy,
            _ if code.contains("Quota") || code.contains("StorageFull") => FaultKind::Busy,
            501 => FaultKind::Refused,
            // The completion of an upload can fail after its status was sent.
            200..300 | 408 | 500.. => FaultKind::Passing,
            _ if PASSING.contains(&code.as_str()) => FaultKind::Passing,
            _ => FaultKind::Refused,
        };
        let message = format!("The destination answered with the status {status}. {told}");
        Self {
            status,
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
            (500, "InternalError", FaultKind::Passing),
            (200, "InternalError", FaultKind::Passing),
            (400, "RequestTimeout", FaultKind::Passing),
            (404, "NoSuchUpload", FaultKind::Passing),
            (403, "AccessDenied", FaultKind::Refused),
            (501, "NotImplemented", FaultKind::Refused),
            (301, "PermanentRedirect", FaultKind::Refused),
        ] {
            let fault = CopyFault::of_answer(&Answer {
                status: status.try_into().unwrap(),
                body: format!("<Error><Code>{code}</Code><Message>a\nb</Message></Error>").into(),
                ..Answer::default()
            });
            assert_eq!((fault.kind, fault.code.as_str()), (expected, code));
            assert!(fault.message.ends_with("a b"), "{fault}");
        }
    }
}
