//! The change log: its lines and its retention.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How much the change log has and keeps.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChangeLog {
    /// The number of changes in the log.
    pub changes: u64,
    /// The time of the oldest change.
    #[schema(format = DateTime)]
    pub oldest: Option<String>,
    /// The maximum number of changes that the log keeps.
    pub keep_changes: u64,
    /// How long the log keeps a change.
    pub keep_seconds: u64,
}

/// Changes the limits of the change log. An absent limit stays as it is, and 0 selects the default.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeRetention {
    /// The number of changes, at most 1,000,000,000.
    pub keep_changes: Option<u64>,
    /// Their age, at most 366 days.
    pub keep_seconds: Option<u64>,
}

/// A line of the change log. It has only the fields that apply to its event.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Change {
    /// Where a reader continues.
    pub position: String,
    /// What has happened. `Position` only tells a position, and `Gap` says that earlier changes are missing.
    pub event: String,
    /// When it happened.
    #[schema(format = DateTime)]
    pub time: Option<String>,
    /// The bucket.
    pub bucket: Option<String>,
    /// The key of the object.
    pub key: Option<String>,
    /// The ID of the version.
    pub version: Option<String>,
    /// The length of the version.
    pub size: Option<u64>,
    /// Its ETag.
    pub etag: Option<String>,
    /// The name of an annotation.
    pub annotation: Option<String>,
    /// The former key of a renamed object.
    pub renamed_from: Option<String>,
    /// The new key of a renamed object.
    pub renamed_to: Option<String>,
    /// The number of the change in its commit, from 1 on.
    pub commit_index: Option<u64>,
    /// The number of changes in that commit.
    pub commit_count: Option<u64>,
    /// The ID of a node.
    pub node: Option<String>,
    /// The ID of a disk.
    pub disk: Option<String>,
    /// Who made the change.
    pub principal: Option<String>,
    /// The ID of the request.
    pub request: Option<String>,
    /// What was changed about a bucket.
    pub setting: Option<String>,
    /// What protects the version after the change.
    pub lock: Option<ChangedLock>,
    /// Identifies the content.
    pub digest: Option<String>,
    /// How the digest is computed.
    pub digest_kind: Option<String>,
    /// The number of changes of the bucket, including this change.
    pub changes: Option<u64>,
    /// The bytes that these changes have written.
    pub written: Option<u64>,
    /// The ID of an account.
    pub account: Option<String>,
    /// The kind of a record of an account.
    pub record: Option<String>,
    /// The name of that record.
    pub name: Option<String>,
    /// The new quota.
    pub quota: Option<ChangedQuota>,
    /// Rises with each restore of the metadata.
    pub generation: Option<u64>,
}

/// The Object Lock settings in a line of the change log.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChangedLock {
    /// `GOVERNANCE` or `COMPLIANCE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    /// The end of the retention.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub until: Option<String>,
    /// Whether there is a legal hold.
    pub legal_hold: bool,
}

/// The quota in a line of the change log. 0 stands for no limit.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChangedQuota {
    /// The length of all versions.
    pub bytes: u64,
    /// The number of versions.
    pub versions: u64,
}
