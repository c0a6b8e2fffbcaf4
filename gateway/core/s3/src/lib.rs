//! The S3 protocol without I/O. The gateway passes request heads and body frames to this crate and
//! sends the responses that it returns. The current time and the secret keys are arguments.
//!
//! ```text
//!  head ── Head::new ── Verifier::verify ── Target::parse ── Op::resolve ── headers::check ─┐
//!                        (sigv4)              (target)        (op, table)    (headers)      │
//!                                                                                           ▼
//!  body ── Upload::next ── decoded Bytes ──► stripes          api::<Op>::from_head ── the handler
//!             │ (chunked, digest)                                                           │
//!             └── Upload::finish ── Verified ──────────────────► commit ────────────────────┤
//!                                                                                           ▼
//!                                             api::<Op>Output::into_response, error::respond
//! ```
//!
//! The parsed types are in `cairn_objects`, which all protocols of the gateway share.
//!
//! Three rules apply everywhere:
//!
//! - Operations, headers and sub-resources that are not known are refused by name.
//! - Input that was not signed never authorises anything.
//! - [`cairn_model::limits`] bounds the memory of a request, whatever the client sends.

pub mod api;
pub mod as_of;
pub mod byte_ranges;
pub mod chunked;
pub mod client;
pub mod conditions;
pub mod copy_source;
pub mod cors;
mod decimal;
pub mod digest;
pub mod encryption;
pub mod error;
pub mod form;
pub mod head;
pub mod headers;
mod log_name;
pub mod minio;
pub mod object_headers;
pub mod op;
pub mod query;
mod separators;
mod signature_parameters;
mod signed_text;
mod sigv2;
pub mod sigv4;
pub mod target;
#[cfg(test)]
mod testing;
pub mod upload;
pub mod uri;
pub mod website;
pub mod xml;

pub use cairn_objects::{
    AnnotationName, ObjectLock, ObjectTags, Timestamp, VersionId, dates, range, results, settings,
};
pub use error::{Code, S3Error};
pub use head::Head;
pub use log_name::log_name;
pub use op::Op;
pub use query::Query;
pub use target::{BucketName, Hosts, Kind, Meant, ObjectKey, Target};
