//! Restores of a bucket to a point in time, in calls instead of a job.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Asks for the next part of a restore.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Restoration {
    /// The point in time, in any of the formats of `x-cairn-as-of`.
    pub to: String,
    /// `began` of the first response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub began: Option<String>,
    /// The prefix of the keys to restore.
    #[serde(default)]
    pub prefix: String,
    /// Whether a prefix without a slash at its end may select more than the folder or the object with its name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plain_prefix: bool,
    /// Whether the remaining versions are restored although versions from that time may be gone. Nothing is deleted then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_incomplete: bool,
    /// `next` of the previous response.
    #[serde(default)]
    pub after: String,
    /// Whether nothing is changed.
    #[serde(default)]
    pub dry_run: bool,
}

/// A part of a restore. All copies precede the first deletion, and nothing is deleted if a copy has failed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Restored {
    /// The point in time.
    #[schema(format = DateTime)]
    pub to: String,
    /// When the restore began. Later changes of clients are kept.
    #[schema(format = DateTime)]
    pub began: String,
    /// The objects that differed. A part can have none although more parts follow.
    pub keys: Vec<RestoredKey>,
    /// What to send as `after` to continue. It is null in the last part.
    #[schema(required)]
    pub next: Option<String>,
    /// Only in the first part: a warning if the prefix matches nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// What a restore has done with an object.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoredKey {
    /// The key.
    pub key: String,
    /// The change.
    pub change: RestoreChange,
    /// Why the object has failed, or why it was not deleted. An object that a client has changed meanwhile is kept without a
    /// reason.
    #[schema(required)]
    pub error: Option<String>,
    /// Whether the restored object has replaced another one.
    #[serde(default)]
    pub replaced: Option<bool>,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RestoreChange {
    /// The old version was copied.
    Restored,
    /// A delete marker was added.
    Deleted,
    /// The object stays as it is.
    Kept,
    /// The object could not be restored or deleted.
    Failed,
}

impl RestoreChange {
    /// Returns the name that people and programs see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Restored => "restored",
            Self::Deleted => "deleted",
            Self::Kept => "kept",
            Self::Failed => "failed",
        }
    }
}
