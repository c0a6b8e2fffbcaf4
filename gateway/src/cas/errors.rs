//! The errors of the chunk API.

use cairn_requests::json::JsonError;
use cairn_s3::{Code, S3Error};
use http::StatusCode;
use http::header::{ALLOW, HeaderValue};

/// Creates a 405.
pub(super) fn method_not_allowed(allowed: &'static str) -> JsonError {
    let message = "the method is not allowed here";
    JsonError::new(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", message)
        .header(ALLOW, HeaderValue::from_static(allowed))
}

/// Creates a 413 that says how long a body may be.
pub(super) fn too_long(longest: u64) -> JsonError {
    JsonError::from(S3Error::new(Code::EntityTooLarge)).with("longest", longest)
}
