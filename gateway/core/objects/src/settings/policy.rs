//! The policy of a bucket. Unlike the other settings, clients send and receive it as JSON.

use serde::{Deserialize, Serialize};

use super::Check;
use crate::error::S3Error;

/// The policy of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketPolicy {
    /// The document as the client sent it.
    #[serde(rename = "Policy")]
    pub text: String,
}

impl Check for BucketPolicy {
    fn checked(self) -> Result<Self, S3Error> {
        Ok(self)
    }
}
