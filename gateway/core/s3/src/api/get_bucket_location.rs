//! `GET /bucket?location`

use super::Response;
use super::reply;
use crate::xml::write;

/// The region for which S3 sends an empty location constraint.
const UNNAMED_REGION: &str = "us-east-1";

/// Output of `GetBucketLocation`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetBucketLocationOutput {
    /// The location constraint with which the bucket was created, or the region of the server.
    pub location: String,
}

impl GetBucketLocationOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        reply::xml(write::document("LocationConstraint", |xml| {
            if self.location != UNNAMED_REGION {
                xml.bare(&self.location);
            }
        }))
    }
}
