//! The errors of MinIO's admin API: `{"Code","Message","Resource","RequestId","HostId"}`. `mc` prints the message.

use cairn_identity::iam::IamError;
use cairn_s3::S3Error;
use cairn_service::usage::UsageError;
use http::StatusCode;

/// Why a request was refused.
#[derive(Debug)]
pub(super) struct AdminError {
    pub(super) status: StatusCode,
    pub(super) code: &'static str,
    pub(super) message: String,
}

impl AdminError {
    pub(super) fn new(status: StatusCode, code: &'static str, message: impl Into<String>) -> Self {
        Self {
            status,
            code,
            message: message.into(),
        }
    }

    /// Creates the error for a request that is not valid.
    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "InvalidArgument", message)
    }

    /// Creates the error for something that this server does not have.
    pub(super) fn not_implemented(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_IMPLEMENTED, "NotImplemented", message)
    }

    pub(super) fn no_user(name: &str) -> Self {
        let message = format!("There is no user {}.", short(name));
        Self::new(StatusCode::NOT_FOUND, "XMinioAdminNoSuchUser", message)
    }

    pub(super) fn no_group(name: &str) -> Self {
        let message = format!("There is no group {}.", short(name));
        Self::new(StatusCode::NOT_FOUND, "XMinioAdminNoSuchGroup", message)
    }

    pub(super) fn no_policy(name: &str) -> Self {
        let message = format!("There is no policy {}.", short(name));
        Self::new(StatusCode::NOT_FOUND, "XMinioAdminNoSuchPolicy", message)
    }

    pub(super) fn no_key(name: &str) -> Self {
        let message = format!(
            "There is no access key {} that belongs to a user.",
            short(name)
        );
        Self::new(
            StatusCode::NOT_FOUND,
            "XMinioInvalidIAMCredentials",
            message,
        )
    }
}

/// Returns the beginning of a text that a client has chosen.
pub(super) fn short(text: &str) -> String {
    text.chars().take(128).collect()
}

impl From<S3Error> for AdminError {
    fn from(error: S3Error) -> Self {
        let status = cairn_s3::error::status(&error);
        Self::new(status, error.code().as_str(), error.message())
    }
}

impl From<IamError> for AdminError {
    fn from(error: IamError) -> Self {
        match error {
            IamError::Refused(code, message) => {
                let status = StatusCode::from_u16(code.status());
                Self::new(
                    status.unwrap_or(StatusCode::BAD_REQUEST),
                    code.as_str(),
                    message,
                )
            }
            IamError::Other(error) => error.into(),
        }
    }
}

impl From<UsageError> for AdminError {
    fn from(error: UsageError) -> Self {
        match error {
            UsageError::NoSuchAccount => Self::new(
                StatusCode::NOT_FOUND,
                "NoSuchAccount",
                "There is no such account.",
            ),
            UsageError::Other(error) => error.into(),
        }
    }
}
