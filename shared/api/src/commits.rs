//! Atomic changes of several objects.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

/// Changes several objects of a bucket: all of them or none.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Commit {
    /// Makes the request safe to repeat for an hour.
    #[schema(max_length = 64)]
    pub token: Option<String>,
    // The server reads each operation on its own, so that an error can name its index.
    /// 1 to 256 operations.
    #[schema(value_type = Vec<CommitOperation>, min_items = 1, max_items = 256)]
    pub operations: Vec<Map<String, Value>>,
}

impl Commit {
    /// Builds a request.
    #[must_use]
    pub fn new(token: Option<String>, operations: &[CommitOperation]) -> Self {
        let members = |operation| match serde_json::to_value(operation) {
            Ok(Value::Object(members)) => members,
            // A structure with names as keys is always an object.
            Ok(_) | Err(_) => Map::new(),
        };
        let operations = operations.iter().map(members).collect();
        Self { token, operations }
    }
}

/// One of the six actions, and the conditions on its key.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct CommitOperation {
    /// What is done.
    #[serde(flatten)]
    pub action: CommitAction,
    /// An ETag, or `*`.
    pub if_match: Option<String>,
    /// An ETag, or `*`.
    pub if_none_match: Option<String>,
}

/// What an operation does.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum CommitAction {
    /// Writes a small object.
    Put(CommitPut),
    /// Completes a multipart upload.
    Complete(CommitUpload),
    /// Copies an object by reference.
    Copy(CommitCopy),
    /// Renames an object.
    Rename(CommitCopy),
    /// Deletes an object, if it exists.
    Delete(CommitKey),
    /// Only checks the conditions.
    Check(CommitKey),
}

/// A small object.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CommitPut {
    /// The key.
    pub key: String,
    /// The content, at most 4,096 bytes.
    pub base64: String,
    /// The type of the content.
    pub content_type: Option<String>,
    /// The user metadata.
    pub metadata: Option<BTreeMap<String, String>>,
    /// The tags.
    pub tags: Option<BTreeMap<String, String>>,
}

/// A multipart upload.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CommitUpload {
    /// The key.
    pub key: String,
    /// The ID of the upload.
    pub upload_id: String,
    /// The parts of the object, sorted by number.
    pub parts: Vec<CommitPart>,
}

/// A part of a multipart upload.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CommitPart {
    /// The number.
    pub number: u32,
    /// The ETag.
    pub etag: String,
}

/// The two names of a copy or a rename.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CommitCopy {
    /// The new key.
    pub key: String,
    /// The key of the source.
    pub from: String,
    // The server checks the type together with the other conditions.
    /// A condition on the source: an ETag, or `*`.
    #[schema(value_type = Option<String>)]
    pub from_if_match: Option<Value>,
}

/// The object that is deleted or checked.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CommitKey {
    /// The key.
    pub key: String,
}

/// What a commit has done.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Committed {
    /// The time of the commit.
    pub time: String,
    /// The position of its last change in the change log.
    #[schema(required)]
    pub position: Option<String>,
    /// One result for each operation.
    pub results: Vec<CommitResult>,
}

/// What an operation has done.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CommitResult {
    /// The key.
    pub key: String,
    /// The ETag of the new object.
    #[schema(required)]
    pub etag: Option<String>,
    /// The length of the new object.
    #[schema(required)]
    pub size: Option<u64>,
    /// The ID of the new version or delete marker, in a bucket with versioning.
    #[schema(required)]
    pub version_id: Option<String>,
    /// Whether the operation has written a delete marker.
    pub delete_marker: bool,
    /// Whether the new object has replaced another one.
    #[serde(default)]
    pub replaced: Option<bool>,
    /// The position of the operation's first change in the change log.
    #[schema(required)]
    pub position: Option<String>,
}
