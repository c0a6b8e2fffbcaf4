//! `0x30` (bucket, key) -> the newest version of an object. Its key has no version, so that one
//! lookup finds it. [`version`](super::version) has the older versions.
//!
//! `0x34` version -> the bytes of a small object. They have rows of their own, so that listings,
//! HEAD requests and the merges of the store do not read them.

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_wire::metadata::{Annotations, Attributes, Content, Stamps};

use super::encoding::key_kind;
use super::fields::{Fields, Value};
use super::{KeyKind, RowError, read_escaped_into, rows_of_key, rows_of_keys_with};

/// The key of the newest version of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectKey {
    /// Bucket id.
    pub bucket: u64,
    /// The S3 key.
    pub key: Vec<u8>,
}

/// A version of an object.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ObjectRow {
    /// The length in bytes.
    #[prost(uint64, tag = "1")]
    pub length: u64,
    /// State-machine time when the version was committed.
    #[prost(uint64, tag = "2")]
    pub modified_ms: u64,
    /// The headers, checksums and ETag.
    #[prost(message, optional, tag = "3")]
    pub attributes: Option<Attributes>,
    /// Where the bytes are. It has no place if they are in the [`InlineRow`] of this version, or
    /// there are none.
    #[prost(message, optional, tag = "4")]
    pub content: Option<Content>,
    /// The user id of the owner.
    #[prost(string, tag = "5")]
    pub owner: String,
    /// The multipart upload that the object was made from (16 bytes). It shows whether a
    /// `CompleteUpload` is a repetition.
    #[prost(bytes = "bytes", tag = "6")]
    pub upload: Bytes,
    /// The encoded [`RowVersion`].
    #[prost(bytes = "bytes", tag = "7")]
    pub version: Bytes,
    /// The version has an id. Otherwise it is the null version, of which a key has at most one.
    #[prost(bool, tag = "8")]
    pub versioned: bool,
    /// The row is a delete marker and has no content.
    #[prost(bool, tag = "9")]
    pub delete_marker: bool,
    /// The annotations of the version. `None` if it has none.
    #[prost(message, optional, tag = "10")]
    pub annotations: Option<Annotations>,
    /// When attributes were last changed, or `None` if they are as the version was created.
    #[prost(message, optional, tag = "11")]
    pub stamps: Option<Stamps>,
    /// Identifies the content (32 bytes), or nothing if it is not known.
    #[prost(bytes = "bytes", tag = "12")]
    pub digest: Bytes,
    /// A vector with what the site had of the others when it wrote the version, or `None` if it was no site.
    #[prost(bytes = "bytes", optional, tag = "13")]
    pub knew: Option<Bytes>,
    /// It was written as a null version, and has an id only while a conflicting one of another site is newer.
    #[prost(bool, tag = "14")]
    pub is_loser: bool,
    /// In the null version, the ids of the losers of its key (12 bytes each).
    #[prost(bytes = "bytes", tag = "15")]
    pub losers: Bytes,
}

impl ObjectRow {
    /// When the version was written, as clients see it. Another store may have written an imported version long before
    /// its commit, and a renamed object keeps its time.
    #[must_use]
    pub fn shown_ms(&self) -> u64 {
        let attributes = self.attributes.as_ref();
        match attributes.map(|row| row.original_ms.max(row.kept_ms)) {
            None | Some(0) => self.modified_ms,
            Some(earlier_ms) => earlier_ms,
        }
    }

    /// The length of the version and of its annotations.
    #[must_use]
    pub fn total_length(&self) -> u64 {
        let annotations = self.annotations.as_ref().map_or(0, |all| all.length);
        self.length.saturating_add(annotations)
    }

    /// The key of the bytes, if they are stored in the metadata.
    ///
    /// # Errors
    /// The row has no version.
    pub fn inline(&self) -> Result<Option<InlineKey>, RowError> {
        let place = self
            .content
            .as_ref()
            .and_then(|content| content.place.as_ref());
        if place.is_some() || self.length == 0 {
            return Ok(None);
        }
        let version = RowVersion::from_bytes(&self.version).ok_or(RowError {
            prefix: ObjectKey::PREFIX,
            reason: "no version",
        })?;
        Ok(Some(InlineKey(version)))
    }
}

/// The key of the bytes of a small object. The row exists as long as the [`ObjectRow`] of the
/// version, wherever that is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InlineKey(pub RowVersion);

/// The bytes of a small object.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct InlineRow {
    /// At least one byte, and at most [`INLINE_LEN_MAX`](cairn_model::limits::INLINE_LEN_MAX).
    #[prost(bytes = "bytes", tag = "1")]
    pub bytes: Bytes,
}

key_kind!(0x34: InlineKey(Fixed) => InlineRow);

/// The fields of an [`ObjectRow`] that a listing shows, read in place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListedRow<'a> {
    /// As [`ObjectRow::length`].
    pub length: u64,
    /// As [`ObjectRow::modified_ms`].
    pub modified_ms: u64,
    /// When another store wrote the version, or 0.
    pub original_ms: u64,
    /// The time that the other store reports, or 0.
    pub source_ms: u64,
    /// Whether `original_ms` comes from a backup instead of another store.
    pub recovered: bool,
    /// The time that the object had before it was renamed, or 0.
    pub kept_ms: u64,
    /// The storage class.
    pub storage_class: &'a [u8],
    /// The ETag.
    pub etag: &'a [u8],
    /// The algorithm of the first checksum, or nothing if there is none.
    pub checksum_algorithm: &'a [u8],
    /// Whether any checksum is composite.
    pub checksum_composite: bool,
    /// As [`ObjectRow::owner`].
    pub owner: &'a [u8],
    /// As [`ObjectRow::version`].
    pub version: &'a [u8],
    /// As [`ObjectRow::versioned`].
    pub versioned: bool,
    /// As [`ObjectRow::delete_marker`].
    pub delete_marker: bool,
    /// Whether the object was uploaded in parts.
    pub multipart: bool,
    /// What protects the version, an encoded [`ObjectLock`](cairn_wire::metadata::ObjectLock).
    pub lock: Option<&'a [u8]>,
    /// How the object is encrypted, an encoded [`Encryption`](cairn_wire::metadata::Encryption).
    pub encryption: Option<&'a [u8]>,
}

impl<'a> ListedRow<'a> {
    /// Reads an encoded [`ObjectRow`].
    ///
    /// # Errors
    /// The row has another format or is malformed.
    pub fn of(value: &'a [u8]) -> Result<Self, RowError> {
        let refused = |reason| RowError {
            prefix: ObjectKey::PREFIX,
            reason,
        };
        let mut row = Self::default();
        match value.split_first() {
            Some((&super::ROW_FORMAT, message)) => row.read(message),
            _ => return Err(refused("unknown row format")),
        }
        .ok_or(refused("malformed row"))?;
        Ok(row)
    }

    /// As [`ObjectRow::shown_ms`].
    #[must_use]
    pub fn shown_ms(&self) -> u64 {
        match self.original_ms.max(self.kept_ms) {
            0 => self.modified_ms,
            earlier_ms => earlier_ms,
        }
    }

    /// Returns the time that the other store reports for an imported version, if the row tells it for certain.
    ///
    /// Rows from before feature level 27 have only `original_ms`, which was lowered to the time of the commit, or to the
    /// creation of the multipart upload.
    #[must_use]
    pub fn certain_source_ms(&self) -> Option<u64> {
        if self.original_ms == 0 || self.recovered {
            None
        } else if self.source_ms != 0 {
            Some(self.source_ms)
        } else {
            (self.original_ms < self.modified_ms && !self.multipart).then_some(self.original_ms)
        }
    }

    fn read(&mut self, row: &'a [u8]) -> Option<()> {
        for field in Fields::of(row) {
            match field? {
                (1, Value::Number(length)) => self.length = length,
                (2, Value::Number(modified_ms)) => self.modified_ms = modified_ms,
                (3, Value::Bytes(attributes)) => self.read_attributes(attributes)?,
                (5, Value::Bytes(owner)) => self.owner = owner,
                (7, Value::Bytes(version)) => self.version = version,
                (8, Value::Number(versioned)) => self.versioned = versioned != 0,
                (9, Value::Number(marker)) => self.delete_marker = marker != 0,
                _ => {}
            }
        }
        Some(())
    }

    fn read_attributes(&mut self, attributes: &'a [u8]) -> Option<()> {
        for field in Fields::of(attributes) {
            match field? {
                (3, Value::Bytes(class)) => self.storage_class = class,
                (4, Value::Bytes(checksum)) => self.read_checksum(checksum)?,
                (5, Value::Bytes(etag)) => self.etag = etag,
                (6, Value::Number(parts)) => self.multipart = parts != 0,
                (9, Value::Bytes(lock)) => self.lock = Some(lock),
                (30, Value::Bytes(encryption)) => self.encryption = Some(encryption),
                (40, Value::Number(original_ms)) => self.original_ms = original_ms,
                (42, Value::Number(source_ms)) => self.source_ms = source_ms,
                (43, Value::Number(recovered)) => self.recovered = recovered != 0,
                (80, Value::Number(kept_ms)) => self.kept_ms = kept_ms,
                _ => {}
            }
        }
        Some(())
    }

    fn read_checksum(&mut self, checksum: &'a [u8]) -> Option<()> {
        for field in Fields::of(checksum) {
            match field? {
                (1, Value::Bytes(algorithm)) if self.checksum_algorithm.is_empty() => {
                    self.checksum_algorithm = algorithm;
                }
                (3, Value::Number(composite)) => self.checksum_composite |= composite != 0,
                _ => {}
            }
        }
        Some(())
    }
}

/// When the version of an encoded [`ObjectRow`] was committed.
///
/// # Errors
/// The row has another format or is malformed.
pub fn written_ms(value: &[u8]) -> Result<u64, RowError> {
    let malformed = RowError {
        prefix: ObjectKey::PREFIX,
        reason: "malformed row",
    };
    let Some((&super::ROW_FORMAT, message)) = value.split_first() else {
        return Err(malformed);
    };
    for field in Fields::of(message) {
        if let (2, Value::Number(modified_ms)) = field.ok_or_else(|| malformed.clone())? {
            return Ok(modified_ms);
        }
    }
    Ok(0)
}

impl ObjectKey {
    /// Reads the S3 key from an encoded key, in place of what is in `key`.
    ///
    /// # Errors
    /// The encoded key is of another kind or malformed.
    pub fn read_key(encoded: &[u8], key: &mut Vec<u8>) -> Result<(), RowError> {
        key.clear();
        encoded
            .strip_prefix(&[Self::PREFIX])
            .and_then(|fields| fields.get(size_of::<u64>()..))
            .and_then(|fields| read_escaped_into(fields, key))
            .filter(|rest| rest.is_empty())
            .map(drop)
            .ok_or(RowError {
                prefix: Self::PREFIX,
                reason: "malformed key",
            })
    }

    /// The start of all versions of one key.
    #[must_use]
    pub fn versions_of(bucket: u64, key: &[u8]) -> Vec<u8> {
        rows_of_key(Self::PREFIX, bucket, key)
    }

    /// The start of all keys of a bucket that begin with `prefix`.
    #[must_use]
    pub fn keys_with(bucket: u64, prefix: &[u8]) -> Vec<u8> {
        rows_of_keys_with(Self::PREFIX, bucket, prefix)
    }
}

key_kind!(0x30: ObjectKey { bucket: Fixed, key: Escaped } => ObjectRow);

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::{Checksum, Encryption, Header, ObjectLock, content};

    use super::*;

    #[test]
    fn a_listing_sees_the_fields_of_the_row() {
        let checksum = Checksum {
            algorithm: "crc64nvme".to_owned(),
            value: Bytes::from_static(b"12345678"),
            composite: true,
        };
        let attributes = Attributes {
            headers: vec![Header::default()],
            user_metadata: vec![Header::default()],
            storage_class: "STANDARD_IA".to_owned(),
            checksums: vec![checksum],
            etag: "e".to_owned(),
            parts: 3,
            lock: Some(ObjectLock::default()),
            encryption: Some(Encryption {
                bucket_key: true,
                ..Encryption::default()
            }),
            original_ms: 6,
            source_ms: 9,
            recovered: true,
            kept_ms: 4,
            ..Attributes::default()
        };
        let row = ObjectRow {
            length: 7,
            modified_ms: 8,
            attributes: Some(attributes),
            content: Some(Content {
                place: Some(content::Place::Inline(Bytes::from_static(b"content"))),
                ..Content::default()
            }),
            owner: "o".to_owned(),
            upload: Bytes::from_static(b"u"),
            version: Bytes::from_static(b"twelve bytes"),
            versioned: true,
            delete_marker: false,
            annotations: Some(Annotations::default()),
            stamps: Some(Stamps::default()),
            digest: Bytes::from_static(b"d"),
            ..ObjectRow::default()
        };
        let value = ObjectKey::encode_row(&row);
        let listed = ListedRow {
            length: 7,
            modified_ms: 8,
            original_ms: 6,
            source_ms: 9,
            recovered: true,
            kept_ms: 4,
            storage_class: b"STANDARD_IA",
            etag: b"e",
            checksum_algorithm: b"crc64nvme",
            checksum_composite: true,
            owner: b"o",
            version: b"twelve bytes",
            versioned: true,
            delete_marker: false,
            multipart: true,
            lock: Some(b""),
            encryption: Some(b"\x28\x01"),
        };
        assert_eq!(ListedRow::of(&value), Ok(listed));
        assert_eq!((row.shown_ms(), listed.shown_ms()), (6, 6));
        assert_eq!(written_ms(&value), Ok(8));
        let cut = value.get(..value.len() - 1).unwrap();
        assert!(ListedRow::of(cut).is_err());
    }

    #[test]
    fn a_listing_sees_a_delete_marker_and_refuses_other_formats() {
        let marker = ObjectKey::encode_row(&ObjectRow {
            delete_marker: true,
            ..ObjectRow::default()
        });
        assert!(ListedRow::of(&marker).unwrap().delete_marker);
        assert!(written_ms(b"").is_err() && ListedRow::of(b"").is_err());
        assert!(ListedRow::of(b"\x02").is_err());
    }
}
