//! Why a transfer fails.

use std::fmt::Display;

/// Why something was not transferred, in a sentence for the user.
#[derive(Debug, thiserror::Error)]
#[error("{what}: {why}")]
pub struct TransferError {
    /// What has failed, or the code of the store's refusal.
    pub what: String,
    /// The cause.
    pub why: String,
    /// Whether the transfer is over. Otherwise it was interrupted, and the next one can continue it.
    pub(crate) is_final: bool,
}

impl TransferError {
    pub(crate) fn new(what: impl Display, why: impl Display) -> Self {
        Self {
            what: what.to_string(),
            why: why.to_string(),
            is_final: false,
        }
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.what == "AccessDenied"
    }
}

pub(crate) type Result<T, E = TransferError> = std::result::Result<T, E>;
