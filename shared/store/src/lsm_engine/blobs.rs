//! Reads the blob files of lsm-tree, which has no public functions for that. The version of the library is pinned.
//!
//! ```text
//! blob     "BLOB" | XXH3-128 of key and value | sequence number u64 | key length u16 | value length u32, twice | key | value
//! pointer  offset of the blob | number of its file | value length, twice                                       all varints
//! ```

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::sync::Mutex;

use bytes::{Buf, Bytes};
use cairn_world::lock;
use lsm_tree::{BlobFile, InternalValue, ValueType};
use prost::encoding::decode_varint;
use xxhash_rust::xxh3::xxh3_128;

use super::files::at;
use super::tree_files::TreeVersion;

const MAGIC: &[u8] = b"BLOB";
const HEAD_LEN: usize = 38;
/// The most memory that is reserved for a blob before it is read. The checksum does not cover its length.
const RESERVED_MAX: u64 = 64 << 10;

fn damaged() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "a blob is damaged")
}

/// The place of a value in a blob file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BlobPointer {
    offset: u64,
    file: u64,
    pub(super) len: u64,
}

impl BlobPointer {
    /// The pointer in a row of a table. `None` if the row has its value itself.
    pub(super) fn of(row: &InternalValue) -> io::Result<Option<Self>> {
        if row.key.value_type != ValueType::Indirection {
            return Ok(None);
        }
        let mut bytes: &[u8] = &row.value;
        let mut next = || decode_varint(&mut bytes).map_err(|_| damaged());
        Ok(Some(Self {
            offset: next()?,
            file: next()?,
            len: next()?,
        }))
    }
}

/// A verified key and value.
pub(super) struct StoredBlob {
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    pub(super) place: BlobPointer,
}

fn decode(from: &mut impl Read, file: u64, offset: u64) -> io::Result<StoredBlob> {
    let mut head = [0; HEAD_LEN];
    from.read_exact(&mut head)?;
    let mut head = head.strip_prefix(MAGIC).ok_or_else(damaged)?;
    let sum = head.get_u128_le();
    let _sequence_number = head.get_u64_le();
    let key_len = head.get_u16_le();
    let len = u64::from(head.get_u32_le());
    let body_len = u64::from(key_len) + len;
    let mut body = Vec::with_capacity(body_len.min(RESERVED_MAX) as usize);
    from.take(body_len).read_to_end(&mut body)?;
    if body.len() as u64 != body_len || xxh3_128(&body) != sum {
        return Err(damaged());
    }
    let mut value = Bytes::from(body);
    Ok(StoredBlob {
        key: value.split_to(key_len.into()),
        value,
        place: BlobPointer { offset, file, len },
    })
}

/// Reads all blobs of a file.
pub(super) fn scan(file: &BlobFile) -> io::Result<impl Iterator<Item = io::Result<StoredBlob>>> {
    let mut reader = BufReader::with_capacity(256 << 10, at(file.path(), File::open(file.path()))?);
    let mut offset = 0;
    Ok((0..file.len()).map(move |_| {
        let blob = at(file.path(), decode(&mut reader, file.id(), offset))?;
        offset += (HEAD_LEN + blob.key.len() + blob.value.len()) as u64;
        Ok(blob)
    }))
}

struct OpenFile {
    number: u64,
    file: File,
}

/// Reads single values of one tree without the cache. The last file stays open, because neighbours mostly share it.
#[derive(Default)]
pub(super) struct BlobReader(Mutex<Option<OpenFile>>);

impl BlobReader {
    /// Reads the value to which a row points. `None` if the row has its value itself.
    pub(super) fn read(
        &self,
        tree: &TreeVersion,
        row: &InternalValue,
    ) -> io::Result<Option<Bytes>> {
        let Some(place) = BlobPointer::of(row)? else {
            return Ok(None);
        };
        let path = tree.blob_files.get(&place.file).ok_or_else(damaged)?.path();
        let mut last = lock(&self.0);
        let open = match last.take() {
            Some(open) if open.number == place.file => open,
            _ => OpenFile {
                number: place.file,
                file: at(path, File::open(path))?,
            },
        };
        let key: &[u8] = &row.key.user_key;
        let len = usize::try_from(place.len).map_err(|_| damaged())?;
        let mut bytes = vec![0; HEAD_LEN + key.len() + len];
        at(
            path,
            last.insert(open)
                .file
                .read_exact_at(&mut bytes, place.offset),
        )?;
        let blob = at(
            path,
            decode(&mut bytes.as_slice(), place.file, place.offset),
        )?;
        if blob.key != key {
            return at(path, Err(damaged()));
        }
        Ok(Some(blob.value))
    }
}
