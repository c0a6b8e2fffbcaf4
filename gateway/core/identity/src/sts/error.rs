//! The errors of STS.

use std::fmt;

use cairn_objects::{Code, S3Error};
use cairn_policy::Fault;

/// An error code that only STS has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StsCode {
    /// The identity provider could not be reached, or did not answer with its keys.
    IdpCommunicationError,
    /// The token of an identity provider has expired.
    ExpiredToken,
    /// The token of an identity provider is not valid.
    InvalidIdentityToken,
    /// The session tags contradict each other or those of the calling session.
    InvalidParameterValue,
    /// A session policy is not valid.
    MalformedPolicyDocument,
    /// The session policies and tags are too long together.
    PackedPolicyTooLarge,
    /// A parameter is missing or invalid.
    ValidationError,
}

impl StsCode {
    /// Returns the code as AWS writes it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::IdpCommunicationError => "IDPCommunicationError",
            Self::ExpiredToken => "ExpiredTokenException",
            Self::InvalidIdentityToken => "InvalidIdentityToken",
            Self::InvalidParameterValue => "InvalidParameterValue",
            Self::MalformedPolicyDocument => "MalformedPolicyDocument",
            Self::PackedPolicyTooLarge => "PackedPolicyTooLarge",
            Self::ValidationError => "ValidationError",
        }
    }
}

/// Why no credentials were issued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StsError {
    /// An error of STS. Its HTTP status is 400.
    Refused(StsCode, String),
    /// An error that other services have too, such as `AccessDenied`.
    Other(S3Error),
}

impl StsError {
    pub(super) fn validation(message: impl Into<String>) -> Self {
        Self::Refused(StsCode::ValidationError, message.into())
    }

    pub(super) fn denied(message: impl Into<String>) -> Self {
        Self::Other(S3Error::because(Code::AccessDenied, message.into()))
    }
}

impl From<S3Error> for StsError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

impl From<Fault> for StsError {
    fn from(fault: Fault) -> Self {
        let code = match fault.code() {
            "PackedPolicyTooLarge" => StsCode::PackedPolicyTooLarge,
            _ => StsCode::MalformedPolicyDocument,
        };
        Self::Refused(code, fault.message().to_owned())
    }
}

impl fmt::Display for StsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(code, message) => write!(f, "{}: {message}", code.as_str()),
            Self::Other(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for StsError {}
