//! The operations that a client asks for, and their limits.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::limits::{COMMIT_OPERATIONS_MAX, INLINE_LEN_MAX, PARTS_MAX};
use cairn_objects::conditions::{ReadConditions, WriteConditions};
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::parts::CompletedPart;
use cairn_objects::{Code, ObjectKey, S3Error};

use super::RefusedCommit;
use crate::BucketAccess;
use crate::access::Writing;

/// An operation of a commit.
#[derive(Clone, Debug)]
pub struct CommitOperation {
    /// The key that is written, deleted or checked.
    pub key: ObjectKey,
    /// The conditions on its object. Only copies and renames can have dates.
    pub conditions: ReadConditions,
    /// What is done.
    pub action: CommitAction,
}

/// What an operation does with its key.
#[derive(Clone, Debug)]
pub enum CommitAction {
    /// Writes a small object.
    Put {
        /// Its content.
        bytes: Bytes,
        /// What is stored with it.
        headers: Box<ObjectHeaders>,
    },
    /// Completes a multipart upload.
    Complete {
        /// The id of the upload.
        upload_id: String,
        /// The parts of the object, sorted by number.
        parts: Vec<CompletedPart>,
    },
    /// Copies an object of the bucket by reference.
    Copy(CommitSource),
    /// Copies an unencrypted object of a snapshot by reference. Both buckets belong to one account.
    Fork {
        /// The snapshot.
        snapshot: BucketAccess,
        /// The object.
        source: CommitSource,
    },
    /// Gives an object this key instead of its own.
    Rename(CommitSource),
    /// Deletes the object, or hides it behind a delete marker.
    Delete,
    /// Only checks the conditions.
    Check,
}

/// The object that is copied or renamed.
#[derive(Clone, Debug)]
pub struct CommitSource {
    /// Its key.
    pub key: ObjectKey,
    /// The keys that the client may mean if there is no such object, the most likely one first.
    pub alternatives: Vec<ObjectKey>,
    /// The conditions on it. `NotModified` counts as a failure too.
    pub conditions: ReadConditions,
}

impl CommitSource {
    /// Names the object with this key, without conditions.
    #[must_use]
    pub fn new(key: ObjectKey) -> Self {
        Self {
            key,
            alternatives: Vec::new(),
            conditions: ReadConditions::default(),
        }
    }

    /// Returns all keys that the client may mean, in the order in which they are tried.
    pub(super) fn keys(&self) -> impl Iterator<Item = &ObjectKey> {
        [&self.key].into_iter().chain(&self.alternatives)
    }
}

impl CommitOperation {
    /// Describes a write of the key under the conditions on the ETag.
    pub(super) fn writing<'a>(&'a self, object: Writing<'a>) -> Writing<'a> {
        Writing {
            if_match: self.conditions.if_match.as_ref(),
            if_none_match: self.conditions.if_none_match.as_ref(),
            ..object
        }
    }

    /// Returns the conditions on the ETag.
    pub(super) fn etags(&self) -> WriteConditions {
        WriteConditions {
            if_match: self.conditions.if_match.clone(),
            if_none_match: self.conditions.if_none_match.clone(),
        }
    }
}

pub(super) fn invalid(message: impl Into<String>) -> S3Error {
    S3Error::because(Code::InvalidRequest, message.into())
}

/// What the operations so far have used.
#[derive(Default)]
struct Used<'a> {
    named: BTreeSet<&'a str>,
    changed: BTreeSet<&'a str>,
    parts: usize,
}

impl<'a> Used<'a> {
    fn add(&mut self, operation: &'a CommitOperation) -> Result<(), S3Error> {
        match &operation.action {
            CommitAction::Put { bytes, headers } => {
                headers.check()?;
                if !u64::try_from(bytes.len()).is_ok_and(|length| length <= INLINE_LEN_MAX) {
                    let message = format!(
                        "A put has at most {INLINE_LEN_MAX} bytes. Upload a longer object in parts, and complete it in the commit."
                    );
                    return Err(S3Error::because(Code::EntityTooLarge, message));
                }
            }
            CommitAction::Complete { parts, .. } => self.add_parts(parts)?,
            CommitAction::Copy(source) if self.changed.contains(source.key.as_str()) => {
                return Err(invalid(
                    "An earlier operation changes the source of this copy.",
                ));
            }
            // Whether the source is the destination is known only when it has been found.
            CommitAction::Rename(source) if source.key != operation.key => {
                self.change(&source.key)?
            }
            CommitAction::Check if operation.etags().is_empty() => {
                return Err(invalid("A check needs a condition."));
            }
            CommitAction::Check => return self.name(&operation.key),
            CommitAction::Copy(_)
            | CommitAction::Fork { .. }
            | CommitAction::Rename(_)
            | CommitAction::Delete => {}
        }
        self.change(&operation.key)
    }

    fn add_parts(&mut self, parts: &[CompletedPart]) -> Result<(), S3Error> {
        self.parts += parts.len();
        if parts.is_empty() {
            Err(invalid("An upload needs at least one part."))
        } else if !u32::try_from(self.parts).is_ok_and(|all| all <= PARTS_MAX) {
            Err(invalid(format!(
                "A commit has at most {PARTS_MAX} parts in all."
            )))
        } else if parts.is_sorted_by(|one, next| one.number < next.number) {
            Ok(())
        } else {
            Err(S3Error::new(Code::InvalidPartOrder))
        }
    }

    fn change(&mut self, key: &'a ObjectKey) -> Result<(), S3Error> {
        self.changed.insert(key.as_str());
        self.name(key)
    }

    fn name(&mut self, key: &'a ObjectKey) -> Result<(), S3Error> {
        let key = key.as_str();
        if self.named.insert(key) {
            Ok(())
        } else {
            Err(invalid(format!(
                "An earlier operation has the key {key} too."
            )))
        }
    }
}

/// Checks what can be known without the bucket.
pub(super) fn check_limits(operations: &[CommitOperation]) -> Result<(), RefusedCommit> {
    if !(1..=COMMIT_OPERATIONS_MAX).contains(&operations.len()) {
        return Err(invalid(format!(
            "A commit has 1 to {COMMIT_OPERATIONS_MAX} operations."
        ))
        .into());
    }
    let mut used = Used::default();
    for (index, operation) in operations.iter().enumerate() {
        used.add(operation)
            .map_err(|error| RefusedCommit::at(index, error))?;
    }
    Ok(())
}
