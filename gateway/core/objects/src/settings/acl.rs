//! The access control list of a bucket. The stored form has the grants only, because the owner of the
//! bucket is known from its row.

use serde::{Deserialize, Serialize};

use super::Check;
use crate::error::S3Error;

/// The access control list of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketAcl {
    /// The permissions.
    #[serde(rename = "Grant", default)]
    pub grants: Vec<AclGrant>,
}

/// A permission for an account or for a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AclGrant {
    /// The ID of the account.
    #[serde(rename = "ID", default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The URI of the group.
    #[serde(rename = "URI", default, skip_serializing_if = "Option::is_none")]
    pub uri: Option<String>,
    /// The permission, for example `READ`.
    #[serde(rename = "Permission")]
    pub permission: String,
}

impl Check for BucketAcl {
    fn checked(self) -> Result<Self, S3Error> {
        Ok(self)
    }
}
