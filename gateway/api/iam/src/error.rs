//! The errors of the query protocol.

use std::borrow::Cow;

use bytes::Bytes;
use cairn_identity::iam::IamError;
use cairn_identity::sts::StsError;
use cairn_objects::{Code, S3Error};
use cairn_s3::xml::write::document_in;

/// An error response.
#[derive(Debug)]
pub struct QueryError {
    status: u16,
    code: &'static str,
    message: Cow<'static, str>,
}

impl QueryError {
    /// Creates an error with this HTTP status.
    pub fn new(status: u16, code: &'static str, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            status,
            code,
            message: message.into(),
        }
    }

    /// Creates the error for a parameter that is missing or has an invalid value.
    pub fn validation(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(400, "ValidationError", message)
    }

    /// Creates a 501 that names the missing operation or feature. A client may have chosen the name.
    #[must_use]
    pub fn not_implemented(what: &str) -> Self {
        let what: String = what.chars().take(80).collect();
        let message = format!("{what} is not implemented.");
        Self::new(501, "NotImplemented", message)
    }

    /// Returns the HTTP status.
    #[must_use]
    pub fn status(&self) -> u16 {
        self.status
    }

    /// Returns the error code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        self.code
    }

    /// Returns the message for the client.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Renders the error document.
    #[must_use]
    pub fn to_xml(&self, namespace: &str, request_id: &str) -> Bytes {
        let at_fault = if self.status >= 500 {
            "Receiver"
        } else {
            "Sender"
        };
        document_in(namespace, "ErrorResponse", |xml| {
            xml.nest("Error", |xml| {
                xml.plain("Type", at_fault);
                xml.text("Code", self.code);
                xml.text("Message", &self.message);
            });
            xml.text("RequestId", request_id);
        })
    }
}

/// IAM and STS have other names for some errors of S3.
impl From<S3Error> for QueryError {
    fn from(error: S3Error) -> Self {
        let invalid = "The security token included in the request is invalid.";
        let status = error.status();
        match error.code() {
            Code::InvalidAccessKeyId | Code::InvalidToken => {
                Self::new(403, "InvalidClientTokenId", invalid)
            }
            Code::ExpiredToken => Self::new(
                403,
                "ExpiredToken",
                "The security token included in the request is expired.",
            ),
            Code::AuthorizationHeaderMalformed => {
                Self::new(status, "IncompleteSignature", error.message().to_owned())
            }
            Code::InternalError => Self::new(status, "ServiceFailure", error.message().to_owned()),
            code => Self::new(status, code.as_str(), error.message().to_owned()),
        }
    }
}

impl From<IamError> for QueryError {
    fn from(error: IamError) -> Self {
        match error {
            IamError::Refused(code, message) => Self::new(code.status(), code.as_str(), message),
            IamError::Other(error) => error.into(),
        }
    }
}

impl From<StsError> for QueryError {
    fn from(error: StsError) -> Self {
        match error {
            StsError::Refused(code, message) => Self::new(400, code.as_str(), message),
            StsError::Other(error) => error.into(),
        }
    }
}
