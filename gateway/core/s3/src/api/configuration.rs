//! The configuration of buckets and objects that cannot be changed: the documents that describe the
//! fixed state, and the check whether a `Put...` request asks for exactly that state.
//!
//! If a configuration does not exist, the response is an error such as `NoSuchCORSConfiguration`.
//! These errors are in [`Code`](crate::Code) and need no document.

use http::StatusCode;
use serde::Deserialize;

use super::Response;
use super::reply;
use crate::error::S3Error;
use crate::head::Head;
use crate::op::Op;
use crate::query;
use crate::xml::{read, write};

/// The account that pays for requests: always the owner of the bucket.
const PAYER: &str = "BucketOwner";

/// Parses the id of the version that a request names.
///
/// # Errors
/// `InvalidArgument`.
pub fn version_id(head: &Head) -> Result<Option<String>, S3Error> {
    query::version_id(head.query())
}

/// Renders an empty root element, such as the `AccelerateConfiguration` of a bucket without acceleration.
#[must_use]
pub fn empty(root: &str) -> Response {
    reply::xml(write::document(root, |_| {}))
}

/// Renders an empty list of configurations.
#[must_use]
pub fn empty_list(root: &str) -> Response {
    reply::xml(write::document(root, |xml| xml.flag("IsTruncated", false)))
}

/// Renders the payment configuration: the owner pays.
#[must_use]
pub fn request_payment() -> Response {
    reply::xml(write::document("RequestPaymentConfiguration", |xml| {
        xml.text("Payer", PAYER);
    }))
}

/// Renders the policy status.
#[must_use]
pub fn policy_status(is_public: bool) -> Response {
    reply::xml(write::document("PolicyStatus", |xml| {
        xml.flag("IsPublic", is_public);
    }))
}

/// Responds with 204 to the deletion of a configuration that does not exist.
#[must_use]
pub fn removed() -> Response {
    reply::empty(StatusCode::NO_CONTENT)
}

/// Responds with 200 to a `Put...` request.
#[must_use]
pub fn stored() -> Response {
    reply::empty(StatusCode::OK)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RequestPaymentConfiguration {
    #[serde(rename = "Payer")]
    payer: String,
}

/// Accepts a `Put...` request that asks for the state that already exists.
///
/// # Errors
/// - `NotImplemented` for a request that would change something.
/// - `MalformedXML` for an invalid document.
pub fn check_unchanged(op: Op, document: &[u8]) -> Result<(), S3Error> {
    let unchanged = match op {
        Op::PutBucketRequestPayment => {
            let read: RequestPaymentConfiguration =
                read::document(document, "RequestPaymentConfiguration")?;
            match read.payer.trim() {
                PAYER => true,
                "Requester" => false,
                other => {
                    let why = format!("<Payer> is {other:?}, expected {PAYER} or Requester");
                    return Err(read::malformed(why));
                }
            }
        }
        _ => false,
    };
    if unchanged {
        Ok(())
    } else {
        Err(S3Error::not_implemented(op.name()))
    }
}

#[cfg(test)]
mod tests;
