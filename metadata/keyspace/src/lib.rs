//! The kinds of rows in the metadata store. `docs/internals/formats/keyspace.md` lists all of them.
//!
//! ```text
//!  prefix u8 | key fields, big-endian, in an order that makes range scans useful
//!  value     = row format u8 (1) | protobuf
//! ```
//!
//! The Raft host has prefix 0x00 for its own rows: applied log id, membership, running hash,
//! markers. A prefix never gets another meaning.

use bytes::{Buf, Bytes};

pub mod annotation;
pub mod bucket;
pub mod bucket_snapshot;
pub mod change;
pub mod check;
pub mod chunk;
pub mod chunk_index;
pub mod cluster;
pub mod commit_token;
pub mod condemned;
pub mod deletion;
pub mod disk_counter;
pub mod due_chunk;
mod encoding;
pub mod encryption_key;
mod fields;
pub mod history_gap;
pub mod job;
pub mod lease;
pub mod manifest;
pub mod master_key;
pub mod missing;
pub mod node;
pub mod object;
pub mod object_details;
pub mod partition;
pub mod pin;
pub mod recoding;
pub mod replication;
pub mod round;
pub mod session;
pub mod site;
pub mod upload;
pub mod usage;
pub mod user;
pub mod version;

/// The initial capacity for an encoded key. Most keys are shorter.
const KEY_ROOM: usize = 64;

/// The version byte at the start of every value.
const ROW_FORMAT: u8 = 1;

/// A stored key or value cannot be read. It is damaged, or a newer build has written it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("row under prefix {prefix:#04x} cannot be read: {reason}")]
pub struct RowError {
    /// The key kind.
    pub prefix: u8,
    /// What is wrong.
    pub reason: &'static str,
}

/// A kind of key, and the type of the rows under it. Most kinds implement it with `key_kind!`.
pub trait KeyKind: Sized {
    /// The first byte of every key of this kind.
    const PREFIX: u8;
    /// The type of the rows.
    type Row: prost::Message + Default + Clone + 'static;

    /// Appends the fields after the prefix.
    fn write(&self, out: &mut Vec<u8>);

    /// Reads the fields after the prefix, or returns `None` if they are malformed.
    fn read(fields: &[u8]) -> Option<Self>;

    /// The encoded key.
    fn encode(&self) -> Vec<u8> {
        let mut key = Vec::with_capacity(KEY_ROOM);
        key.push(Self::PREFIX);
        self.write(&mut key);
        key
    }

    /// Decodes a key.
    ///
    /// # Errors
    /// The key is of another kind or malformed.
    fn decode(key: &[u8]) -> Result<Self, RowError> {
        key.split_first()
            .filter(|(prefix, _)| **prefix == Self::PREFIX)
            .and_then(|(_, fields)| Self::read(fields))
            .ok_or(RowError {
                prefix: Self::PREFIX,
                reason: "malformed key",
            })
    }

    /// The encoded row.
    fn encode_row(row: &Self::Row) -> Bytes {
        use prost::Message as _;
        let mut value = Vec::with_capacity(1 + row.encoded_len());
        value.push(ROW_FORMAT);
        row.encode_raw(&mut value);
        value.into()
    }

    /// Decodes a row.
    ///
    /// # Errors
    /// The row has another format or is malformed.
    fn decode_row(value: &Bytes) -> Result<Self::Row, RowError> {
        read_row(Self::PREFIX, value.clone())
    }
}

/// Decodes a row of the kind `prefix`. Long fields share the memory of `value` if it is [`Bytes`].
fn read_row<R: prost::Message + Default>(prefix: u8, mut value: impl Buf) -> Result<R, RowError> {
    let refused = |reason| RowError { prefix, reason };
    if value.try_get_u8() != Ok(ROW_FORMAT) {
        return Err(refused("unknown row format"));
    }
    R::decode(value).map_err(|_| refused("malformed row"))
}

/// A row without fields, for keys that say everything.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Present {}

/// Ends a field of variable length.
const END_OF_FIELD: [u8; 2] = [0x00, 0x01];

/// Appends a field of variable length. 0x00 becomes `00 FF`, and `00 01` ends the field. So encoded
/// fields sort like their bytes, and none is a prefix of another.
pub(crate) fn write_escaped(bytes: &[u8], out: &mut Vec<u8>) {
    write_escaped_open(bytes, out);
    out.extend_from_slice(&END_OF_FIELD);
}

/// The start of all rows of a kind that belong to one S3 key of a bucket.
pub fn rows_of_key(prefix: u8, bucket: u64, key: &[u8]) -> Vec<u8> {
    let mut out = rows_of_keys_with(prefix, bucket, key);
    out.extend_from_slice(&END_OF_FIELD);
    out
}

/// The start of all rows of a kind that belong to the S3 keys of a bucket that begin with `start`.
pub fn rows_of_keys_with(prefix: u8, bucket: u64, start: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(KEY_ROOM.max(start.len() + 16));
    out.push(prefix);
    out.extend_from_slice(&bucket.to_be_bytes());
    write_escaped_open(start, &mut out);
    out
}

/// Appends the start of all encoded fields that begin with `bytes`.
fn write_escaped_open(bytes: &[u8], out: &mut Vec<u8>) {
    for piece in bytes.split_inclusive(|byte| *byte == 0x00) {
        out.extend_from_slice(piece);
        if piece.ends_with(&[0x00]) {
            out.push(0xff);
        }
    }
}

/// Reads an escaped field and appends it to `bytes`. Returns the rest.
pub(crate) fn read_escaped_into<'a>(mut fields: &'a [u8], bytes: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let plain = fields.iter().position(|byte| *byte == 0x00)?;
        let (before, marked) = fields.split_at(plain);
        bytes.extend_from_slice(before);
        match marked {
            [0x00, 0x01, rest @ ..] => return Some(rest),
            [0x00, 0xff, rest @ ..] => {
                bytes.push(0x00);
                fields = rest;
            }
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests;
