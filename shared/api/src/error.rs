//! The body of every response with an error status.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

/// Why a request has failed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Error)]
pub struct ErrorResponse {
    /// The error.
    pub error: ErrorBody,
}

/// The code and the message of an error.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ErrorBody {
    /// A name for programs, such as `AccessDenied`.
    pub code: String,
    /// A sentence for people.
    pub message: String,
    /// Further values, which depend on the code.
    #[serde(default)]
    #[schema(value_type = Object)]
    pub details: Map<String, Value>,
}
