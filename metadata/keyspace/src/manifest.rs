//! `0x40` reference counts of shared manifests, `0x41` pages of manifests, `0x43` manifests that
//! are being released.

use cairn_wire::metadata::{Checksum, Content, ExtentWrite};

use super::encoding::key_kind;

/// A manifest that several rows share. Without such a row a manifest has exactly one reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ManifestKey(pub [u8; 16]);

/// The reference count of a shared manifest.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct ManifestRow {
    /// The number of rows that name the manifest, at least 2.
    #[prost(uint64, tag = "1")]
    pub refs: u64,
}

key_kind!(0x40: ManifestKey(Fixed) => ManifestRow);

/// A page of a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PageKey {
    /// The manifest.
    pub manifest: [u8; 16],
    /// The number of the page, from 0.
    pub page: u32,
}

/// The content of a page: either extents, at most `limits::PAGE_EXTENTS_MAX`, or parts, at most
/// `limits::PAGE_PARTS_MAX`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PageRow {
    /// Extents in order.
    #[prost(message, repeated, tag = "1")]
    pub extents: Vec<ExtentWrite>,
    /// Parts in order.
    #[prost(message, repeated, tag = "2")]
    pub parts: Vec<PagePart>,
}

/// A part of a completed upload.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PagePart {
    /// Its number in the upload.
    #[prost(uint32, tag = "1")]
    pub number: u32,
    /// The length in bytes.
    #[prost(uint64, tag = "2")]
    pub length: u64,
    /// Where the bytes are.
    #[prost(message, optional, tag = "3")]
    pub content: Option<Content>,
    /// Checksums of the part.
    #[prost(message, repeated, tag = "4")]
    pub checksums: Vec<Checksum>,
    /// The ETag, without quotes. It is empty below
    /// [`LEVEL_OF_PART_ETAGS`](cairn_model::format_version::LEVEL_OF_PART_ETAGS).
    #[prost(string, tag = "5")]
    pub etag: String,
}

key_kind!(0x41: PageKey { manifest: Fixed, page: Fixed } => PageRow);

/// A manifest without references. Its pages are released one by one. Keys are ordered by epoch, so
/// those that must still wait come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReleaseKey {
    /// The newest session when the last reference was removed. This session and older ones may
    /// still read the pages. It is 0 if no session could ever read them.
    pub epoch: u64,
    /// The manifest.
    pub manifest: [u8; 16],
}

/// The progress of a release.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct ReleaseRow {
    /// The next page to release.
    #[prost(uint32, tag = "1")]
    pub next: u32,
    /// The number of all pages.
    #[prost(uint32, tag = "2")]
    pub pages: u32,
    /// The domain of its chunks.
    #[prost(uint64, tag = "3")]
    pub domain: u64,
    /// The manifest has annotations instead of pages. `next` then counts the entries so far, and
    /// `pages` is 0.
    #[prost(bool, tag = "4")]
    pub annotations: bool,
}

key_kind!(0x43: ReleaseKey { epoch: Fixed, manifest: Fixed } => ReleaseRow);
