//! Why a request about receipts, or the work on a log, fails.

use cairn_data::metadata::QueryError;
use cairn_objects::{Code, S3Error};
use cairn_tlog::Invalid;

/// An error. Its text is for users.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// There is no such log or witness.
    #[error("{0}")]
    NoLog(String),
    /// The log does not have the entry, and will not get it.
    #[error("{0}")]
    NoReceipt(String),
    /// The receipt is not there yet.
    #[error("{0}")]
    Pending(String),
    /// The state of the log does not allow the request.
    #[error("{0}")]
    State(String),
    /// Somebody has changed or deleted files of the log.
    #[error("{0}")]
    Damaged(String),
    /// An error that is not specific to receipts.
    #[error("{0}")]
    Other(#[from] S3Error),
}

pub(crate) fn invalid<T>(why: impl Into<String>) -> Result<T, ReceiptError> {
    Err(ReceiptError::Invalid(why.into()))
}

impl ReceiptError {
    /// Returns the error for a request that contains an invalid key, policy or checkpoint.
    pub(crate) fn of_request(why: Invalid) -> Self {
        Self::Invalid(why.0)
    }

    /// Returns the error of a request that has lost against others too often.
    pub(crate) fn contended() -> Self {
        S3Error::new(Code::OperationAborted).into()
    }

    /// Returns whether trying again would fail in the same way.
    pub(crate) fn is_final(&self) -> bool {
        match self {
            Self::Other(error) => {
                error.status() < 500
                    && !matches!(error.code(), Code::OperationAborted | Code::DataLost)
            }
            _ => true,
        }
    }
}

impl From<Invalid> for ReceiptError {
    fn from(why: Invalid) -> Self {
        Self::Damaged(why.0)
    }
}

impl From<QueryError> for ReceiptError {
    fn from(error: QueryError) -> Self {
        Self::Other(error.into())
    }
}
