//! The errors of the chunk API and the admin API: `{"error":{"code","message","details"}}`.

use std::borrow::Cow;

use axum::body::Body;
use axum::response::IntoResponse;
use cairn_api::error::{ErrorBody, ErrorResponse};
use cairn_s3::{Code, S3Error};
use http::header::{HeaderName, HeaderValue, WWW_AUTHENTICATE};
use http::{Response, StatusCode};
use serde_json::{Map, Value, json};

use crate::{log_refusal, trail};

/// An error response.
#[derive(Debug)]
pub struct JsonError {
    status: StatusCode,
    code: &'static str,
    message: Cow<'static, str>,
    details: Box<Map<String, Value>>,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl JsonError {
    /// Creates an error without details.
    pub fn new(
        status: StatusCode,
        code: &'static str,
        message: impl Into<Cow<'static, str>>,
    ) -> Self {
        let message = match message.into() {
            Cow::Owned(text) => Cow::Owned(super::shortened(text)),
            fixed @ Cow::Borrowed(_) => fixed,
        };
        Self {
            status,
            code,
            message,
            details: Box::default(),
            headers: Vec::new(),
        }
    }

    /// Creates a 400 for a request that is not valid.
    pub fn invalid(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "InvalidArgument", message)
    }

    /// Creates a 404 for an unknown path.
    pub fn not_found() -> Self {
        let message = "there is no such resource";
        Self::new(StatusCode::NOT_FOUND, "NotFound", message)
    }

    /// Adds a detail.
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        let value = match value.into() {
            Value::String(text) => Value::String(super::shortened(text)),
            other => other,
        };
        self.details.insert(name.to_owned(), value);
        self
    }

    /// Adds a response header.
    pub fn header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Creates a 401, which names the ways to authenticate.
    pub fn unauthorized(code: &'static str, message: impl Into<Cow<'static, str>>) -> Self {
        let ways = HeaderValue::from_static("Bearer, AWS4-HMAC-SHA256");
        Self::new(StatusCode::UNAUTHORIZED, code, message).header(WWW_AUTHENTICATE, ways)
    }

    /// Converts the error of a signature or a token. Tokens get a 401, for which clients request a new one.
    pub fn unauthenticated(error: S3Error) -> Self {
        match error.code() {
            Code::InvalidToken | Code::ExpiredToken => {
                Self::unauthorized(error.code().as_str(), error.message().to_owned())
            }
            _ => error.into(),
        }
    }

    /// Returns the name of the error, such as `NotFound`.
    pub fn code(&self) -> &'static str {
        self.code
    }

    /// Returns the status of the response.
    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Logs the error.
    pub fn log(&self, id: &str, operation: &str) {
        log_refusal(id, operation, self.status, self.code, &self.message);
    }
}

impl std::fmt::Display for JsonError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

/// The name of the error in a response, as an extension of that response.
#[derive(Clone, Copy, Debug)]
pub struct ErrorCode(pub &'static str);

impl IntoResponse for JsonError {
    fn into_response(self) -> Response<Body> {
        trail::failure(self.code, &self.message);
        let error = ErrorBody {
            code: self.code.to_owned(),
            message: self.message.into_owned(),
            details: *self.details,
        };
        let mut response = super::answer(self.status, &json!(ErrorResponse { error }));
        response.headers_mut().extend(self.headers);
        response.extensions_mut().insert(ErrorCode(self.code));
        response
    }
}

impl From<S3Error> for JsonError {
    fn from(error: S3Error) -> Self {
        let is_rate = |(name, _): (&str, &str)| name.starts_with("x-ratelimit-");
        let is_rate_limit = error.headers().any(is_rate);
        let status = match error.code() {
            Code::EntityTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Code::SlowDown if is_rate_limit => StatusCode::TOO_MANY_REQUESTS,
            _ => cairn_s3::error::status(&error),
        };
        let bucket = error.field("BucketName");
        let message = match (error.code(), bucket) {
            // A request can name several buckets.
            (Code::NoSuchBucket, Some(bucket)) if error.has_default_message() => {
                format!("There is no bucket {bucket}.")
            }
            _ => error.message().to_owned(),
        };
        let mut refused = Self::new(status, error.code().as_str(), message);
        if is_rate_limit {
            let headers = error.headers().filter_map(|(name, value)| {
                let name = HeaderName::from_static(name);
                Some((name, HeaderValue::from_bytes(value.as_bytes()).ok()?))
            });
            refused.headers = headers.collect();
        }
        refused
    }
}
