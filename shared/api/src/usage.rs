//! The usage and the quotas of buckets and accounts.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::anonymous::AnonymousReport;
use crate::typed;

/// Replaces a quota. What it leaves out is not limited.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewQuota {
    /// The most bytes in all versions, as a number or a size such as `10TB`.
    #[serde(default, deserialize_with = "typed::size")]
    #[schema(schema_with = typed::size_schema)]
    pub bytes: Option<u64>,
    /// The most versions.
    #[serde(default, deserialize_with = "typed::count")]
    pub versions: Option<u64>,
}

/// A quota. Without numbers it limits nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Quota {
    /// The most bytes in all versions.
    pub bytes: Option<u64>,
    /// The most versions.
    pub versions: Option<u64>,
}

/// What the quotas still allow for an upload to a key.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct UploadRoom {
    /// What the quota of the bucket still allows.
    pub bucket: Quota,
    /// What the quota of the account still allows, before `leased_bytes` is subtracted.
    pub account: Quota,
    /// The length of the chunks of the account that belong to no object.
    pub leased_bytes: u64,
    /// The bytes that the upload frees by replacing a version. Null if it replaces none, or if the caller may neither read nor
    /// list the object.
    pub replaced_bytes: Option<u64>,
}

/// What a bucket or an account contains.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// The bucket or the account.
    pub name: String,
    /// The account that owns it.
    pub account: String,
    /// The current objects.
    pub objects: u64,
    /// All versions, without delete markers.
    pub versions: u64,
    /// The delete markers.
    pub delete_markers: u64,
    /// The length of all versions.
    pub bytes: u64,
    /// The length of the chunks of an account that belong to no object.
    #[serde(default)]
    pub leased_bytes: u64,
    /// The open multipart uploads. Null until an upgrade has counted them.
    pub open_uploads: Option<u64>,
    /// The length of their parts. The quota limits it separately from `bytes`.
    pub open_upload_bytes: Option<u64>,
    /// The quota.
    pub quota: Quota,
    /// Whether older objects are still being counted.
    pub counting: bool,
    /// Whether a live import is filling the bucket. The objects that have not arrived are not counted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub importing: bool,
    /// The job that is still filling the bucket, if the bucket is a fork. Lists of buckets omit this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fork_job: Option<String>,
}

/// The result of a request that ends the target leases of an account.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct EndedLeases {
    /// The account.
    pub account: String,
    /// The number of leases that have ended.
    pub ended: u64,
    /// The length of the account's chunks that still belong to no object.
    pub leased_bytes: u64,
    /// The `from` of the next request, if more target leases may be left.
    pub next: Option<String>,
}

/// A page of buckets or accounts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UsagePage {
    /// Their usage, by name.
    pub usages: Vec<Usage>,
    /// The `after` of the next page, if there is one.
    pub next: Option<String>,
    /// Who has access to the buckets of this page, with `public` or `naming`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessReview>,
}

/// The findings about the access to some buckets.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct AccessReview {
    /// The buckets that are not private, with `public`.
    pub public: Vec<PublicBucket>,
    /// The statements that name the user, with `naming`.
    pub statements: Vec<NamingStatement>,
    /// The buckets with a setting that cannot be read. Nothing is known about their access.
    pub unreadable: Vec<String>,
}

/// A bucket that anonymous clients may be able to use.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PublicBucket {
    /// The account that owns the bucket.
    pub account: String,
    /// What anonymous clients can do.
    #[serde(flatten)]
    pub report: AnonymousReport,
}

/// A statement of a bucket policy that names a user.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NamingStatement {
    /// The bucket.
    pub bucket: String,
    /// The account that owns the bucket.
    pub account: String,
    /// The position of the statement in the policy, starting at 1.
    pub statement: usize,
    /// How it names the user: `principal`, `not-principal`, `condition`, `possible-condition` or `account`.
    pub named_by: String,
    /// The statement in JSON.
    pub document: String,
}
