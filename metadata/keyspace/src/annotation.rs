//! `0x37` (manifest, name) -> an annotation.
//!
//! The row of a version names the manifest. Copies share it with their source, so a `0x40` row counts
//! the versions, as it does for the manifest of the content.

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_wire::metadata::{Checksum, Content};

use super::KeyKind;
use super::encoding::key_kind;

/// The manifest that is named after a row version. Gateways name the manifests of contents after their
/// sessions, and the first two bytes of these are never 0.
#[must_use]
pub fn manifest(version: RowVersion) -> [u8; 16] {
    let mut manifest = [0; 16];
    let (_, name) = manifest.split_at_mut(16 - RowVersion::LEN);
    name.copy_from_slice(&version.to_bytes());
    manifest
}

/// The key of an annotation. The annotations of a version are in the order of their names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AnnotationKey {
    /// The manifest that the row of the version names.
    pub manifest: [u8; 16],
    /// The name.
    pub name: String,
}

/// An annotation.
#[derive(Clone, PartialEq, prost::Message)]
pub struct AnnotationRow {
    /// The length in bytes.
    #[prost(uint64, tag = "1")]
    pub length: u64,
    /// State-machine time when it was committed.
    #[prost(uint64, tag = "2")]
    pub modified_ms: u64,
    /// The ETag, without quotes.
    #[prost(string, tag = "3")]
    pub etag: String,
    /// Checksums of the bytes.
    #[prost(message, repeated, tag = "4")]
    pub checksums: Vec<Checksum>,
    /// Where the bytes are: in this row or in extents.
    #[prost(message, optional, tag = "5")]
    pub content: Option<Content>,
    /// The domain of its chunks.
    #[prost(uint64, tag = "6")]
    pub domain: u64,
    /// The row version of its last change (12 bytes), or nothing below feature level 8.
    #[prost(bytes = "bytes", tag = "7")]
    pub stamp: Bytes,
}

impl AnnotationKey {
    /// The start of all annotations with this manifest whose names begin with `prefix`.
    #[must_use]
    pub fn names_with(manifest: [u8; 16], prefix: &str) -> Vec<u8> {
        [&[Self::PREFIX], manifest.as_slice(), prefix.as_bytes()].concat()
    }
}

key_kind!(0x37: AnnotationKey { manifest: Fixed, name: Rest } => AnnotationRow);
