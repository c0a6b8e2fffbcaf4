//! The identity of a caller, and its permissions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::usage::UploadRoom;

/// The identity that has signed a request.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Caller {
    /// Its ARN.
    pub arn: String,
    /// Its unique ID.
    pub user_id: String,
    /// The ID of the account.
    pub account: String,
    /// The number of the account in ARNs, with 12 digits.
    pub account_number: String,
    /// Whether the caller is the root user of the cluster, with a permanent access key.
    pub operator: bool,
    /// The operator actions that the caller has for this request.
    #[serde(default)]
    pub operator_actions: Vec<String>,
    /// When the access key expires, or the key that the temporary credentials come from. Absent if it does not expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_expires: Option<String>,
    /// Whether temporary credentials sign the request.
    pub temporary: bool,
    /// The person who has signed in, if an identity provider vouches for the caller.
    pub person: Option<Person>,
}

/// A user of an identity provider.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Person {
    /// The URL of the identity provider, or `ldap`.
    pub source: String,
    /// The ID of the person at the provider.
    pub subject: String,
    /// The name to show.
    pub name: String,
}

/// A page of the buckets that the caller can use.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct UsableBuckets {
    /// The buckets, sorted by name.
    pub buckets: Vec<UsableBucket>,
    /// The value of `after` for the next page. Null on the last page.
    pub next: Option<String>,
}

/// A bucket that the caller can use.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UsableBucket {
    /// The name.
    pub name: String,
    /// When the bucket was created.
    pub created: String,
}

/// Asks which of some actions the caller may carry out.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PermissionQuestion {
    /// Up to 100 actions, such as `s3:PutObject`.
    pub actions: Vec<String>,
    /// The bucket of the actions. Without a bucket and a resource, they are about all buckets of the account.
    pub bucket: Option<String>,
    /// An object in the bucket.
    pub key: Option<String>,
    /// The ARN of a resource outside of S3, such as a user.
    pub resource: Option<String>,
    /// A KMS key for the default encryption of the bucket. If the key is unusable, the request fails as an upload would.
    /// This needs `s3:PutEncryptionConfiguration`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kms_key: Option<String>,
}

/// The permissions of the caller.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Permissions {
    /// The actions of the question that the caller may carry out.
    pub allowed: Vec<String>,
    /// The headers that an upload needs, if `s3:PutObject` on the key is allowed only with an encryption or with
    /// `If-None-Match`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub upload_headers: BTreeMap<String, String>,
    /// What the quotas still allow, if the caller may upload to the key and the bucket or its account has a quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload_room: Option<UploadRoom>,
    /// The folders that the caller's own policies let it read, if `s3:ListBucket` on the whole bucket is denied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub folders: Vec<String>,
}
