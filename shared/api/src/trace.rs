//! The live trace of the requests to one server.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A line of the trace.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "lowercase")]
pub enum TraceLine {
    /// A request has ended.
    Request(Box<TracedRequest>),
    /// The listener has read too slowly.
    Dropped {
        /// The number of requests that it has missed since the last such line.
        count: u64,
    },
    /// The server ends the trace.
    End {
        /// The reason.
        message: String,
    },
}

/// A request and its outcome. Values that may be secret are replaced by `REDACTED`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct TracedRequest {
    /// When the response began.
    pub time: String,
    /// The value of `x-amz-request-id`.
    pub request_id: Option<String>,
    /// The address of the client.
    pub client: Option<String>,
    /// The ARN of the caller, if it was authenticated.
    pub identity: Option<String>,
    /// The access key, or only its first characters if it is unknown.
    pub access_key: Option<String>,
    /// The API and the operation, such as `s3.GetObject`.
    pub operation: String,
    /// The bucket.
    pub bucket: Option<String>,
    /// The HTTP version.
    pub protocol: String,
    /// The HTTP method.
    pub method: String,
    /// The decoded path.
    pub path: String,
    /// The query string.
    pub query: String,
    /// The request headers.
    pub headers: BTreeMap<String, String>,
    /// The HTTP status, or 499 if the client disconnected before the response.
    pub status: u16,
    /// The microseconds until the response began.
    pub duration_us: u64,
    /// The length of the request body, if it was announced.
    pub request_bytes: Option<u64>,
    /// The length of the response body, if it is known in advance.
    pub response_bytes: Option<u64>,
    /// The error code, such as `AccessDenied`.
    pub error: Option<String>,
    /// Why the request has failed, as lines of text.
    pub cause: Vec<String>,
}
