//! The errors of the JSON API.

use std::borrow::Cow;

use axum::body::Body;
use axum::response::IntoResponse;
use cairn_requests::json::JsonError;
use cairn_s3::S3Error;
use http::{Response, StatusCode};

/// An error response. It wraps [`JsonError`], so that this crate can convert the errors of jobs, sites and other
/// features with `?`. Each conversion is next to the routes of its feature.
#[derive(Debug)]
pub(crate) struct ApiError(JsonError);

pub(crate) type ApiResult<T> = Result<T, ApiError>;

impl ApiError {
    pub(crate) fn new(
        status: StatusCode,
        code: &'static str,
        message: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self(JsonError::new(status, code, message))
    }

    /// Creates a 400 for a request that is not valid.
    pub(crate) fn invalid(message: impl Into<Cow<'static, str>>) -> Self {
        Self(JsonError::invalid(message))
    }

    /// Creates a 404 for an unknown path.
    pub(crate) fn not_found() -> Self {
        Self(JsonError::not_found())
    }
}

impl From<JsonError> for ApiError {
    fn from(error: JsonError) -> Self {
        Self(error)
    }
}

impl From<S3Error> for ApiError {
    fn from(error: S3Error) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response<Body> {
        self.0.into_response()
    }
}
