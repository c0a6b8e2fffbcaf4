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
    /// The error that `why` quotes.
    pub(crate) source: Option<Box<TransferError>>,
}

impl TransferError {
    pub(crate) fn new(what: impl Display, why: impl Display) -> Self {
        Self {
            what: what.to_string(),
            why: why.to_string(),
            is_final: false,
            source: None,
        }
    }

    /// Names the object that the error concerns.
    pub(crate) fn concerning(self, object: impl Display) -> Self {
        let named = Self::new(object, &self);
        let source = Some(Box::new(self));
        Self { source, ..named }
    }

    /// Whether this error quotes a refusal with this code.
    pub(crate) fn is_caused_by(&self, code: &str) -> bool {
        self.source
            .as_ref()
            .is_some_and(|source| source.what == code)
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.what == "AccessDenied"
    }
}

pub(crate) type Result<T, E = TransferError> = std::result::Result<T, E>;
