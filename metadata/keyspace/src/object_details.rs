//! Reads the headers, tags and checksums of an encoded [`ObjectRow`](super::object::ObjectRow) in place. A search looks
//! at millions of rows, and decoding one takes a dozen allocations.

use cairn_model::digest_kind::{PieceKind, StoredDigest};
use cairn_wire::metadata::EncryptionMode;

use super::fields::{Fields, Value};

/// A header, a tag, or an entry of the user metadata.
#[derive(Clone, Copy, Debug)]
pub struct NamedValue<'a> {
    /// The name.
    pub name: &'a [u8],
    /// The value.
    pub value: &'a [u8],
}

/// What a listing does not show of a row.
#[derive(Clone, Copy, Debug)]
pub struct RowDetails<'a> {
    row: &'a [u8],
    attributes: &'a [u8],
}

fn all(message: &[u8], tag: u64) -> impl Iterator<Item = &[u8]> {
    Fields::of(message)
        .flatten()
        .filter_map(move |field| match field {
            (found, Value::Bytes(bytes)) if found == tag => Some(bytes),
            _ => None,
        })
}

fn first(message: &[u8], tag: u64) -> &[u8] {
    all(message, tag).next().unwrap_or_default()
}

fn has_number(message: &[u8], tag: u64, number: u64) -> bool {
    Fields::of(message).any(|field| field == Some((tag, Value::Number(number))))
}

impl<'a> RowDetails<'a> {
    /// Looks at a row that is known to be well-formed.
    #[must_use]
    pub fn of(value: &'a [u8]) -> Self {
        let row = value.get(1..).unwrap_or_default();
        Self {
            row,
            attributes: first(row, 3),
        }
    }

    fn pairs(self, tag: u64) -> impl Iterator<Item = NamedValue<'a>> {
        all(self.attributes, tag).map(|pair| NamedValue {
            name: first(pair, 1),
            value: first(pair, 2),
        })
    }

    /// The content type, if one is stored.
    #[must_use]
    pub fn content_type(self) -> Option<&'a [u8]> {
        Some(
            self.pairs(1)
                .find(|header| header.name == b"content-type")?
                .value,
        )
    }

    /// The user metadata.
    pub fn metadata(self) -> impl Iterator<Item = NamedValue<'a>> {
        self.pairs(2)
    }

    /// The tags.
    pub fn tags(self) -> impl Iterator<Item = NamedValue<'a>> {
        self.pairs(8)
    }

    /// The encoded access control list.
    #[must_use]
    pub fn acl(self) -> Option<&'a [u8]> {
        all(self.attributes, 7).next()
    }

    /// Whether the object has server-side encryption of any kind.
    #[must_use]
    pub fn is_encrypted(self) -> bool {
        !first(self.attributes, 30).is_empty()
    }

    /// Whether the object is encrypted with a key of the client (SSE-C).
    #[must_use]
    pub fn has_customer_key(self) -> bool {
        has_number(
            first(self.attributes, 30),
            1,
            EncryptionMode::Customer as u64,
        )
    }

    /// The SHA-256 of the bytes, if it is a stored checksum or the digest of an object without encryption.
    #[must_use]
    pub fn sha256(self) -> Option<&'a [u8]> {
        let is_whole = |sum: &&[u8]| first(sum, 1) == b"sha256" && !has_number(sum, 3, 1);
        if let Some(checksum) = all(self.attributes, 4).find(is_whole) {
            return Some(first(checksum, 2));
        }
        let digest = StoredDigest::split(first(self.row, 12));
        let is_of_bytes = match digest.kind {
            "" => !digest.hash.is_empty() && self.is_one_piece(),
            kind => kind == PieceKind::Bytes.name(),
        };
        (is_of_bytes && !self.is_encrypted()).then_some(digest.hash)
    }

    /// Whether the bytes are in the metadata or in one chunk.
    fn is_one_piece(self) -> bool {
        let content = first(self.row, 4);
        let has_pages = !first(content, 3).is_empty() || !first(content, 4).is_empty();
        !has_pages && all(first(content, 2), 2).count() <= 1
    }
}
