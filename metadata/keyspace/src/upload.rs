//! `0x31` multipart uploads, `0x32` their parts, `0x33` completed or aborted uploads with parts to
//! release.

use bytes::Bytes;
use cairn_wire::metadata::{Attributes, Checksum, Content};

use super::encoding::key_kind;
use super::{KeyKind, rows_of_key, rows_of_keys_with};

/// A multipart upload. Uploads of the same S3 key are ordered by their stamps, the oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadKey {
    /// Bucket id.
    pub bucket: u64,
    /// The S3 key.
    pub key: Vec<u8>,
    /// The upload's stamp.
    pub upload: [u8; 16],
}

/// An open multipart upload.
#[derive(Clone, PartialEq, prost::Message)]
pub struct UploadRow {
    /// State-machine time when the upload began.
    #[prost(uint64, tag = "1")]
    pub initiated_ms: u64,
    /// The attributes of the future object.
    #[prost(message, optional, tag = "2")]
    pub attributes: Option<Attributes>,
    /// The user id of the owner.
    #[prost(string, tag = "3")]
    pub owner: String,
    /// Rises with every part that is written.
    #[prost(uint64, tag = "4")]
    pub revision: u64,
    /// The checksum algorithm that the client chose, or nothing.
    #[prost(string, tag = "5")]
    pub checksum_algorithm: String,
    /// Whether the object's checksum is made from those of its parts instead of all bytes.
    #[prost(bool, tag = "6")]
    pub checksum_composite: bool,
    /// The domain of the bucket, which is needed even after the bucket is deleted.
    #[prost(uint64, tag = "7")]
    pub domain: u64,
    /// The length of the parts, if the usage counters include the upload. They do from feature level 23 on.
    #[prost(uint64, optional, tag = "260")]
    pub counted_bytes: Option<u64>,
}

impl UploadKey {
    /// The start of all uploads of keys that begin with `prefix`.
    #[must_use]
    pub fn keys_with(bucket: u64, prefix: &[u8]) -> Vec<u8> {
        rows_of_keys_with(Self::PREFIX, bucket, prefix)
    }

    /// The start of all uploads of one key.
    #[must_use]
    pub fn uploads_of(bucket: u64, key: &[u8]) -> Vec<u8> {
        rows_of_key(Self::PREFIX, bucket, key)
    }
}

key_kind!(0x31: UploadKey { bucket: Fixed, key: Escaped, upload: Fixed } => UploadRow);

/// A part of an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartKey {
    /// The upload's stamp.
    pub upload: [u8; 16],
    /// 1 to 10,000.
    pub number: u32,
}

/// A stored part.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PartRow {
    /// The length in bytes.
    #[prost(uint64, tag = "1")]
    pub length: u64,
    /// State-machine time when the part was committed.
    #[prost(uint64, tag = "2")]
    pub modified_ms: u64,
    /// The ETag, without quotes.
    #[prost(string, tag = "3")]
    pub etag: String,
    /// Checksums of the part.
    #[prost(message, repeated, tag = "4")]
    pub checksums: Vec<Checksum>,
    /// Where the bytes are.
    #[prost(message, optional, tag = "5")]
    pub content: Option<Content>,
    /// As [`ObjectRow::digest`](super::object::ObjectRow::digest).
    #[prost(bytes = "bytes", tag = "6")]
    pub digest: Bytes,
}

impl PartKey {
    /// The start of all parts of an upload.
    #[must_use]
    pub fn of(upload: [u8; 16]) -> Vec<u8> {
        [&[Self::PREFIX], upload.as_slice()].concat()
    }
}

key_kind!(0x32: PartKey { upload: Fixed, number: Fixed } => PartRow);

/// An upload that was completed or aborted and has parts to release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeadUploadKey(pub [u8; 16]);

/// What is needed to release the parts.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct DeadUploadRow {
    /// The domain of its chunks.
    #[prost(uint64, tag = "1")]
    pub domain: u64,
}

key_kind!(0x33: DeadUploadKey(Fixed) => DeadUploadRow);
