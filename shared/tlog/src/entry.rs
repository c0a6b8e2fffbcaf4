//! The members of an entry that searches and checks need.

use serde::Deserialize;

use crate::{Invalid, invalid};

/// The event of an entry that stands for changes which the log has missed.
pub const GAP: &str = "Gap";

/// An entry of a log of Cairn: a line of the change feed, or a statement about the log itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Entry {
    /// The position of the change. It is empty in a statement about the log.
    pub position: String,
    /// In a statement about the log, the position up to which it had read the changes.
    pub after: String,
    /// What has happened.
    pub event: String,
    /// When it has happened.
    pub time: String,
    /// The key of the object.
    pub key: String,
    /// The ID of the version.
    pub version: String,
    /// The length of the version.
    pub size: Option<u64>,
    /// The ETag of the version.
    pub etag: String,
    /// The digest of its content, in hexadecimal.
    pub digest: String,
    /// How the digest is computed. It is empty for a content from before feature level 13.
    pub digest_kind: String,
    /// The number of changes that the bucket has had, this one included, or 0.
    pub changes: u64,
}

impl Entry {
    /// Reads an entry.
    ///
    /// # Errors
    /// It is not the JSON object that Cairn writes.
    pub fn parse(entry: &[u8]) -> Result<Self, Invalid> {
        let read = serde_json::from_slice(entry);
        read.or_else(|error| invalid(format!("an entry cannot be read: {error}")))
    }

    /// Returns whether this is a change, and not a statement about the log.
    #[must_use]
    pub fn is_change(&self) -> bool {
        !self.position.is_empty()
    }

    /// Returns whether the change has written an object with this key.
    pub(crate) fn has_written(&self, key: &str) -> bool {
        self.key == key && self.event.starts_with("ObjectCreated:")
    }

    /// Returns whether the change has created this version, which can be a delete marker.
    pub(crate) fn has_created(&self, key: &str, version: &str) -> bool {
        let is_marker = self.key == key && self.event.ends_with(":DeleteMarkerCreated");
        self.version == version && (self.has_written(key) || is_marker)
    }

    /// Returns the position by which the entries of a log are sorted.
    pub(crate) fn place(&self) -> &str {
        if self.position.is_empty() {
            &self.after
        } else {
            &self.position
        }
    }
}
