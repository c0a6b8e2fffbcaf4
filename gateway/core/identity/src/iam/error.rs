//! Why an account was not changed.

use cairn_objects::S3Error;

/// The error codes of IAM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IamCode {
    /// A record with this name exists.
    EntityAlreadyExists,
    /// There is no such record.
    NoSuchEntity,
    /// The record still has dependent ones.
    DeleteConflict,
    /// The account or the record has reached a limit.
    LimitExceeded,
    /// A policy document is not valid.
    MalformedPolicyDocument,
    /// A parameter is not possible for this record.
    InvalidInput,
    /// A parameter is not valid.
    ValidationError,
}

impl IamCode {
    /// Returns the name of the code.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::EntityAlreadyExists => "EntityAlreadyExists",
            Self::NoSuchEntity => "NoSuchEntity",
            Self::DeleteConflict => "DeleteConflict",
            Self::LimitExceeded => "LimitExceeded",
            Self::MalformedPolicyDocument => "MalformedPolicyDocument",
            Self::InvalidInput => "InvalidInput",
            Self::ValidationError => "ValidationError",
        }
    }

    /// Returns the HTTP status.
    #[must_use]
    pub fn status(self) -> u16 {
        match self {
            Self::EntityAlreadyExists | Self::DeleteConflict | Self::LimitExceeded => 409,
            Self::NoSuchEntity => 404,
            Self::MalformedPolicyDocument | Self::InvalidInput | Self::ValidationError => 400,
        }
    }
}

/// Why an account was not read or changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IamError {
    /// The request is not possible, for this reason.
    Refused(IamCode, String),
    /// An error that is not specific to IAM.
    Other(S3Error),
}

impl IamError {
    pub(crate) fn new(code: IamCode, message: impl Into<String>) -> Self {
        Self::Refused(code, message.into())
    }

    pub(crate) fn missing(noun: &str, name: &str) -> Self {
        let message = format!("The {noun} with name {name} cannot be found.");
        Self::new(IamCode::NoSuchEntity, message)
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(IamCode::ValidationError, message)
    }
}

impl From<S3Error> for IamError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}
