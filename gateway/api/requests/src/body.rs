//! The bodies of requests.

use axum::body::Body;

pub use cairn_remote::body::Malformed;

/// The frames of a request body.
pub type Incoming = cairn_remote::body::Incoming<Body>;
/// The body of a `PutObject` or `UploadPart`, or the file of a form.
pub type ObjectBody = cairn_remote::body::ObjectBody<Body>;
