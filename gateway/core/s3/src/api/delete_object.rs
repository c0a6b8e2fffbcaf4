//! `DELETE /bucket/key`

use http::StatusCode;

use super::Response;
use super::reply;
use crate::conditions::DeleteConditions;
use crate::error::S3Error;
use crate::head::{FromHead, Head};
use crate::query;
use crate::results::DeletedObject;

/// Input of `DeleteObject`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteObject {
    /// The version to delete. `None` deletes the current object, or adds a delete marker in a
    /// bucket with versions.
    pub version_id: Option<String>,
    /// The conditions under which the object is deleted.
    pub conditions: DeleteConditions,
}

impl DeleteObject {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        Ok(Self {
            version_id: query::version_id(head.query())?,
            conditions: DeleteConditions::from_head(head)?,
        })
    }
}

/// Renders the response.
pub fn render(deleted: DeletedObject) -> Response {
    let mut response = reply::empty(StatusCode::NO_CONTENT);
    let headers = response.headers_mut();
    if deleted.is_delete_marker {
        reply::set(headers, "x-amz-delete-marker", "true");
    }
    reply::set_version(headers, deleted.version_id);
    response
}
