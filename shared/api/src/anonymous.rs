//! What clients without credentials can do in a bucket.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The access that the policy, the ACLs and the public access block of a bucket give to anonymous clients.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AnonymousReport {
    /// The bucket.
    pub bucket: String,
    /// The summary.
    pub access: AnonymousSummary,
    /// Whether they can download objects.
    pub get: AnonymousExtent,
    /// Whether they can list objects.
    pub list: AnonymousExtent,
    /// Whether they can write objects.
    pub put: AnonymousExtent,
    /// Whether they can delete objects.
    pub delete: AnonymousExtent,
    /// What gives the access.
    pub grants: Vec<ReportedGrant>,
    /// Whether `RestrictPublicBuckets` is set, so that a public policy gives no access.
    pub restricted: bool,
}

/// The name of an amount of anonymous access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum AnonymousSummary {
    /// No access.
    Private,
    /// Get objects.
    Read,
    /// Get and list objects.
    Download,
    /// Write and delete objects.
    Upload,
    /// Get, list, write and delete objects.
    Public,
    /// Any other access, including access that depends on conditions or on the ACLs of objects.
    #[serde(other)]
    Custom,
}

/// Which anonymous requests of one kind are allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum AnonymousExtent {
    /// No request.
    No,
    /// Possibly some requests, depending on the key, a condition or the ACL of the object.
    Sometimes,
    /// Every request.
    Yes,
}

/// A source of anonymous access.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReportedGrant {
    /// The position of the statement in the bucket policy, starting at 1. Null for ACLs.
    pub statement: Option<usize>,
    /// The actions that it may allow.
    pub actions: Vec<String>,
    /// The grant in words.
    pub description: String,
}
