//! Copies of objects, and of ranges of objects into parts: one file for each operation.
//!
//! ```text
//!   find the source ──> check the conditions on it ──> transfer bytes, if necessary ──> commit
//!      ^                                                      │                          │
//!      └──────────────── the source has changed ──────────────┴──────────────────────────┘
//! ```
//!
//! The command names the version or the chunks of the source, so the conditions hold for the copied
//! bytes. After [`COPY_TRIES`](crate::tuning::COPY_TRIES) attempts, the copy fails.

mod annotations;
mod body;
mod object;
mod part;
mod range_digests;
mod recovered;
mod source;

use cairn_objects::digest::ObjectChecksum;
use cairn_objects::encryption::ShownEncryption;
use cairn_objects::lifecycle::Expiry;
use cairn_objects::{Timestamp, VersionId};

pub use object::CopyObject;
pub use part::CopyPart;
pub use recovered::{ArchivedVersion, find_archived};
pub use source::{CopyFrom, OnTransfer};

/// An object or a part that was copied.
#[derive(Clone, Debug)]
pub struct CopyOutput {
    /// The ETag of the copy, without quotes.
    pub etag: String,
    /// The time at which the copy was written.
    pub last_modified: Timestamp,
    /// The checksum of the copy.
    pub checksum: Option<ObjectChecksum>,
    /// The id of the copied version, in a bucket that has or had versions.
    pub source_version_id: Option<VersionId>,
    /// The id of the new version, in a bucket that keeps versions. A part has none.
    pub version_id: Option<VersionId>,
    /// When the copy will expire. A part has no date.
    pub expiry: Option<Box<Expiry>>,
    /// How the copy is encrypted.
    pub encryption: Option<ShownEncryption>,
}

#[cfg(test)]
pub(crate) mod tests;
