//! What the operations on objects return. The object service fills these records, and each protocol renders them.

use crate::digest::{Algorithm, Checksum, ChecksumType, ObjectChecksum};
use crate::lifecycle::Expiry;
use crate::object_headers::ObjectHeaders;
use crate::range::Span;
use crate::{ShownEncryption, Timestamp, VersionId};

/// The description of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectInfo {
    /// The headers stored with the object. They are boxed, because the futures of all requests have room for them.
    pub headers: Box<ObjectHeaders>,
    /// The ETag, without quotes.
    pub etag: String,
    /// The time at which the object was written.
    pub last_modified: Timestamp,
    /// The length of the whole object.
    pub size: u64,
    /// The bytes that are read. `None` means all.
    pub span: Option<Span>,
    /// The checksum of the bytes that are read, if it is stored.
    pub checksum: Option<ObjectChecksum>,
    /// The number of parts, if a part of a multipart object was requested.
    pub parts_count: Option<u32>,
    /// The id of the version, in a bucket that has or had versions.
    pub version_id: Option<VersionId>,
    /// When the object will expire. Older versions, and versions that are asked for by their ids, have no date.
    pub expiry: Option<Box<Expiry>>,
    /// How the object is encrypted. This is boxed like the headers.
    pub encryption: Option<Box<ShownEncryption>>,
    /// The salt of the digest of an encrypted object, if it was asked for.
    pub digest_salt: Option<Box<[u8; 32]>>,
    /// Whether the conditions say that the client already has the object. The response then
    /// contains only the ETag and the time.
    pub not_modified: bool,
}

/// The attributes of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectAttributes {
    /// The time at which the object was written.
    pub last_modified: Timestamp,
    /// The ETag, without quotes.
    pub etag: String,
    pub checksum: Option<ObjectChecksum>,
    /// The requested parts. An object that was not written by a multipart upload has none.
    pub parts: Option<ObjectParts>,
    pub storage_class: String,
    pub size: u64,
    /// The id of the version, in a bucket that has or had versions.
    pub version_id: Option<VersionId>,
}

/// A page of the parts of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectParts {
    /// The total number of parts.
    pub total: u32,
    /// The parts, sorted by number.
    pub parts: Vec<ObjectPart>,
    /// Whether more parts follow.
    pub is_truncated: bool,
}

/// A part of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectPart {
    /// The position among the parts, starting with 1.
    pub number: u32,
    pub size: u64,
    /// The checksum, if the object has one with the same algorithm.
    pub checksum: Option<Checksum>,
}

/// An object that was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutOutput {
    /// The ETag, without quotes.
    pub etag: String,
    pub checksum: ObjectChecksum,
    /// The id of the version, in a bucket that keeps versions.
    pub version_id: Option<VersionId>,
    /// When the object will expire.
    pub expiry: Option<Box<Expiry>>,
    /// How the object is encrypted.
    pub encryption: Option<ShownEncryption>,
}

/// An object or a part that was copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyOutput {
    /// The ETag of the copy, without quotes.
    pub etag: String,
    /// The time at which the copy was written.
    pub last_modified: Timestamp,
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

/// What a deletion has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeletedObject {
    /// The version that was deleted for good, or the new delete marker.
    pub version_id: Option<VersionId>,
    /// Whether this version is a delete marker.
    pub is_delete_marker: bool,
}

/// The description of an annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnnotationInfo {
    pub name: String,
    /// The ETag, without quotes.
    pub etag: String,
    /// The time at which it was written.
    pub last_modified: Timestamp,
    pub size: u64,
    pub checksum: Option<ObjectChecksum>,
}

/// A part that was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartOutput {
    /// The ETag, without quotes.
    pub etag: String,
    /// The checksum that the client declared. If it declared none, this is the one of the algorithm of the upload,
    /// which the client may have left to the server.
    pub checksum: Option<Checksum>,
    /// How the part is encrypted.
    pub encryption: Option<ShownEncryption>,
}

/// The description of a part that is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartInfo {
    /// Whether the upload is completed. Until then the part can be replaced.
    pub is_completed: bool,
    /// The ETag, without quotes. Objects from before feature level 7 have none for their parts.
    pub etag: Option<String>,
    /// The length of the whole part.
    pub size: u64,
    /// The bytes that are read. `None` means all.
    pub span: Option<Span>,
    /// The checksum of the part, if all of it is read.
    pub checksum: Option<Checksum>,
    /// The id of the version that the upload has become, in a bucket that has or had versions.
    pub version_id: Option<VersionId>,
    /// How the part is encrypted.
    pub encryption: Option<ShownEncryption>,
}

/// The object that an upload has become.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompletedUpload {
    /// The ETag, without quotes.
    pub etag: String,
    pub checksum: Option<ObjectChecksum>,
    /// The id of the version, in a bucket that keeps versions.
    pub version_id: Option<VersionId>,
    /// When the object will expire.
    pub expiry: Option<Box<Expiry>>,
    /// How the object is encrypted, if the response can say it.
    pub encryption: Option<ShownEncryption>,
}

/// A bucket in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedBucket {
    pub name: String,
    /// The time at which the bucket was created.
    pub created: Timestamp,
    pub region: String,
}

/// An object in a listing. Its texts are borrowed from the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedObject<'a> {
    pub key: &'a str,
    /// The time at which the object was written.
    pub last_modified: Timestamp,
    /// The ETag, without quotes.
    pub etag: &'a str,
    pub size: u64,
    /// The algorithm and type of the stored checksum.
    pub checksum: Option<(Algorithm, ChecksumType)>,
    pub storage_class: &'a str,
    /// The ID of the account that owns the object.
    pub owner: &'a str,
}

/// A version in a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedVersion<'a> {
    /// The object. A delete marker has only a key, a time and an owner.
    pub object: ListedObject<'a>,
    pub version_id: VersionId,
    /// Whether this is the newest version.
    pub is_latest: bool,
    /// When the key got this version. After a rename this is later than the time that clients see.
    pub written: Timestamp,
    /// Whether another store wrote it. Below feature level 27, this can be missing if the other store's clock was ahead.
    pub is_imported: bool,
    /// The time that the other store reports for an imported version, if it is certain.
    pub source_time: Option<Timestamp>,
    /// Whether this is a delete marker.
    pub is_delete_marker: bool,
    /// Whether the object is encrypted so that its ETag tells nothing about its bytes.
    pub hides_md5: bool,
}

/// A stored part of an upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedPart {
    pub number: u32,
    /// The time at which the part was written.
    pub last_modified: Timestamp,
    /// The ETag, without quotes.
    pub etag: String,
    pub size: u64,
    pub checksum: Option<Checksum>,
}
