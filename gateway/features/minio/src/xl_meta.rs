//! Parses the file `xl.meta`, which has the versions of one key. Nothing here does I/O.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_s3::Timestamp;
use cairn_s3::digest::{Algorithm, Checksum, hex_digits};
use rmpv::Value;
use twox_hash::XxHash64;

use crate::tuning;

/// The name of the file.
pub(crate) const FILE: &str = "xl.meta";
/// The name of the format, and its version 1.3.
const MAGIC: &[u8] = b"XL2 \x01\x00\x03\x00";
/// The newest known layout of the list of versions.
const LAYOUT_MAX: u64 = 3;
/// The ID of a version that was written without versioning.
const NULL_ID: &str = "null";

/// The length of the hash in front of each block.
pub(crate) const HASH_LEN: u64 = 32;

/// Returns the length of a part with the hashes of its blocks.
pub(crate) fn stored_len(length: u64, block_len: u64) -> u64 {
    length.saturating_add(length.div_ceil(block_len).saturating_mul(HASH_LEN))
}

/// Why a file cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the file is damaged")]
    Damaged,
    #[error("the file has an unknown format version")]
    UnknownFormat,
    #[error("the object is encrypted")]
    Encrypted,
    #[error("the object is compressed")]
    Compressed,
    #[error("the object was moved to a remote tier")]
    Tiered,
    #[error("the object is erasure-coded over several drives")]
    ErasureCoded,
}

#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) id: String,
    pub(crate) modified: Timestamp,
    /// `None` is a delete marker.
    pub(crate) object: Option<Object>,
    /// The version is deleted, and keeps its record until a replication target has deleted its copy too.
    pub(crate) awaits_purge: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Object {
    pub(crate) length: u64,
    pub(crate) etag: String,
    /// Headers, user metadata, tags and locks, by lower-case header name.
    pub(crate) headers: BTreeMap<String, Vec<u8>>,
    /// The checksum that the client sent, as the value of its header.
    pub(crate) checksum: Option<(Algorithm, String)>,
    pub(crate) parts: Vec<Part>,
    pub(crate) block_len: u64,
    pub(crate) place: Place,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Part {
    pub(crate) number: u64,
    pub(crate) length: u64,
}

/// Where the blocks of an object are.
#[derive(Clone, Debug)]
pub(crate) enum Place {
    Inline(Bytes),
    /// In part files in the subfolder with this name.
    Folder(String),
}

impl Object {
    pub(crate) fn is_multipart(&self) -> bool {
        self.etag.contains('-')
    }
}

/// Decodes the next MessagePack value.
pub(crate) fn decode(bytes: &mut &[u8]) -> Result<Value, Refusal> {
    rmpv::decode::read_value_with_max_depth(bytes, tuning::DEPTH_MAX).map_err(|_| Refusal::Damaged)
}

fn entries(map: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let entries = map.as_map().into_iter().flatten();
    entries.filter_map(|(name, value)| Some((name.as_str()?, value)))
}

/// Returns a field of a map, or nil.
pub(crate) fn field<'a>(map: &'a Value, name: &str) -> &'a Value {
    let found = entries(map).find(|(other, _)| *other == name);
    found.map_or(&Value::Nil, |(_, value)| value)
}

fn number(value: &Value) -> Result<u64, Refusal> {
    value.as_u64().ok_or(Refusal::Damaged)
}

fn slice(value: &Value) -> Result<&[u8], Refusal> {
    value.as_slice().ok_or(Refusal::Damaged)
}

fn uuid(value: &Value) -> Result<String, Refusal> {
    let bytes: [u8; 16] = slice(value)?.try_into().map_err(|_| Refusal::Damaged)?;
    if bytes == [0; 16] {
        return Ok(NULL_ID.to_owned());
    }
    let mut text = hex_digits(&bytes);
    for position in [20, 16, 12, 8] {
        text.insert(position, '-');
    }
    Ok(text)
}

fn metadata(map: &Value) -> Result<BTreeMap<String, Vec<u8>>, Refusal> {
    entries(map)
        .map(|(name, value)| Ok((name.to_ascii_lowercase(), slice(value)?.to_vec())))
        .collect()
}

/// Returns the versions from the oldest to the newest.
pub(crate) fn parse(file: &[u8]) -> Result<Vec<Version>, Refusal> {
    let mut rest = match file.strip_prefix(MAGIC) {
        Some(rest) => rest,
        None if file.starts_with(b"XL2 ") => return Err(Refusal::UnknownFormat),
        None => return Err(Refusal::Damaged),
    };
    let list = decode(&mut rest)?;
    let mut list = slice(&list)?;
    if number(&decode(&mut rest)?)? != XxHash64::oneshot(0, list) & u64::from(u32::MAX) {
        return Err(Refusal::Damaged);
    }
    let inline = match rest.split_first() {
        None => Value::Nil,
        Some((1, mut map)) => decode(&mut map)?,
        Some(_) => return Err(Refusal::UnknownFormat),
    };
    let inline: BTreeMap<&str, &Value> = entries(&inline).collect();
    for _ in 0..2 {
        if number(&decode(&mut list)?)? > LAYOUT_MAX {
            return Err(Refusal::UnknownFormat);
        }
    }
    let mut versions = Vec::new();
    for _ in 0..number(&decode(&mut list)?)? {
        let _summary = decode(&mut list)?;
        let record = decode(&mut slice(&decode(&mut list)?)?)?;
        versions.extend(version(&record, &inline)?);
    }
    versions.reverse();
    Ok(versions)
}

/// Returns `None` for a record that clients do not see.
fn version(record: &Value, inline: &BTreeMap<&str, &Value>) -> Result<Option<Version>, Refusal> {
    let (fields, is_marker) = match number(field(record, "Type"))? {
        1 => (field(record, "V2Obj"), false),
        2 => (field(record, "DelObj"), true),
        _ => return Err(Refusal::UnknownFormat),
    };
    let internal = metadata(field(fields, "MetaSys"))?;
    let awaits_purge = internal
        .get("x-minio-internal-purgestatus")
        .is_some_and(|status| !status.is_empty());
    // Such a record remains after the deletion of an object in a remote tier.
    if internal.contains_key("x-minio-internal-free-version") {
        return Ok(None);
    }
    let id = uuid(field(fields, "ID"))?;
    let object = (!is_marker).then(|| object(fields, &internal, inline.get(id.as_str()).copied()));
    Ok(Some(Version {
        id,
        modified: Timestamp::from_millis(number(field(fields, "MTime"))? / 1_000_000),
        object: object.transpose()?,
        awaits_purge,
    }))
}

fn object(
    fields: &Value,
    internal: &BTreeMap<String, Vec<u8>>,
    inline: Option<&Value>,
) -> Result<Object, Refusal> {
    for (start, refusal) in [
        (
            "x-minio-internal-server-side-encryption",
            Refusal::Encrypted,
        ),
        ("x-minio-internal-compression", Refusal::Compressed),
        ("x-minio-internal-transition", Refusal::Tiered),
    ] {
        if internal.keys().any(|name| name.starts_with(start)) {
            return Err(refusal);
        }
    }
    if number(field(fields, "EcM"))? != 1 {
        return Err(Refusal::ErasureCoded);
    }
    let block_len = number(field(fields, "EcBSize"))?;
    if number(field(fields, "CSumAlgo"))? != 1 || !(1..=tuning::BLOCK_LEN_MAX).contains(&block_len)
    {
        return Err(Refusal::UnknownFormat);
    }
    let items = |name| field(fields, name).as_array().into_iter().flatten();
    let mut parts = Vec::new();
    for (part, length) in items("PartNums").zip(items("PartSizes")) {
        parts.push(Part {
            number: number(part)?,
            length: number(length)?,
        });
    }
    let length = number(field(fields, "Size"))?;
    let sum: u128 = parts.iter().map(|part| u128::from(part.length)).sum();
    if sum != u128::from(length) {
        return Err(Refusal::Damaged);
    }
    let blocks = inline.and_then(Value::as_slice).unwrap_or_default();
    // The attribute that marks inline data is not reliable: some releases lose it when they copy an object onto itself.
    let place = if blocks.len() as u64 == stored_len(length, block_len) {
        Place::Inline(Bytes::copy_from_slice(blocks))
    } else {
        Place::Folder(uuid(field(fields, "DDir"))?)
    };
    let mut headers = metadata(field(fields, "MetaUsr"))?;
    let etag = headers.remove("etag").ok_or(Refusal::Damaged)?;
    let etag = String::from_utf8(etag).map_err(|_| Refusal::Damaged)?;
    // An import receives the ETag as a header.
    if etag.contains(|letter: char| letter.is_ascii_control()) {
        return Err(Refusal::Damaged);
    }
    let stored = internal.get("x-minio-internal-crc");
    Ok(Object {
        length,
        checksum: stored.and_then(|stored| checksum(stored, &etag)),
        etag,
        headers,
        parts,
        block_len,
        place,
    })
}

/// Parses a varint of flags, which the digest follows. A checksum of an unknown kind is left out.
fn checksum(stored: &[u8], etag: &str) -> Option<(Algorithm, String)> {
    const SENT_AS_TRAILER: u16 = 0x01;
    const OF_PARTS: u16 = 0xc0;
    let (flags, rest) = match stored {
        [low @ 0..0x80, rest @ ..] => (u16::from(*low), rest),
        [low, high @ 0..0x80, rest @ ..] => (u16::from(low & 0x7f) | (u16::from(*high) << 7), rest),
        _ => return None,
    };
    let algorithm = match flags & !(SENT_AS_TRAILER | OF_PARTS) {
        0x02 => Algorithm::Sha256,
        0x04 => Algorithm::Sha1,
        0x08 => Algorithm::Crc32,
        0x10 => Algorithm::Crc32c,
        0x100 => Algorithm::Crc64Nvme,
        _ => return None,
    };
    let digest = Checksum::new(algorithm, rest.get(..algorithm.length())?)?.to_base64();
    match (flags & OF_PARTS, etag.split_once('-')) {
        (0, None) => Some((algorithm, digest)),
        (OF_PARTS, Some((_, parts))) if algorithm != Algorithm::Crc64Nvme => {
            Some((algorithm, format!("{digest}-{parts}")))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a file with an object of one byte that has this internal attribute.
    fn file(attribute: &str) -> Vec<u8> {
        file_with_etag(attribute, "e")
    }

    fn file_with_etag(attribute: &str, etag: &str) -> Vec<u8> {
        let map = |fields: &[(&str, Value)]| {
            Value::Map(
                fields
                    .iter()
                    .map(|(name, value)| ((*name).into(), value.clone()))
                    .collect(),
            )
        };
        let encode = |values: &[Value]| {
            let mut bytes = Vec::new();
            for value in values {
                rmpv::encode::write_value(&mut bytes, value).unwrap();
            }
            bytes
        };
        let object = map(&[
            ("ID", Value::Binary(vec![0; 16])),
            ("DDir", Value::Binary(vec![1; 16])),
            ("EcM", 1.into()),
            ("EcBSize", 1_024.into()),
            ("CSumAlgo", 1.into()),
            ("Size", 1.into()),
            ("PartNums", Value::Array(vec![1.into()])),
            ("PartSizes", Value::Array(vec![1.into()])),
            ("MTime", 5_000_000.into()),
            ("MetaSys", map(&[(attribute, "x".into())])),
            ("MetaUsr", map(&[("etag", etag.into())])),
        ]);
        let record = encode(&[map(&[("Type", 1.into()), ("V2Obj", object)])]);
        let list = encode(&[3.into(), 3.into(), 1.into(), Value::Nil, record.into()]);
        let sum = XxHash64::oneshot(0, &list) & u64::from(u32::MAX);
        [MAGIC, &encode(&[list.into(), sum.into()])].concat()
    }

    #[test]
    fn objects_whose_bytes_are_not_stored_plainly_are_refused() {
        for (attribute, expected) in [
            ("X-Minio-Internal-actual-size", Ok(1)),
            ("x-minio-internal-free-version", Ok(0)),
            ("X-Minio-Internal-compression", Err(Refusal::Compressed)),
            ("x-minio-internal-transition-tier", Err(Refusal::Tiered)),
            (
                "X-Minio-Internal-Server-Side-Encryption-Iv",
                Err(Refusal::Encrypted),
            ),
        ] {
            assert_eq!(parse(&file(attribute)).map(|all| all.len()), expected);
        }
    }

    #[test]
    fn an_etag_that_no_header_can_hold_is_refused() {
        for etag in ["a\nb", "\0", "a-\x7f"] {
            let versions = parse(&file_with_etag("any", etag));
            assert_eq!(versions.err(), Some(Refusal::Damaged), "{etag:?}");
        }
    }

    #[test]
    fn inline_data_is_found_without_its_attribute() {
        let mut file = file("any");
        let place = |file: &[u8]| parse(file).unwrap().remove(0).object.unwrap().place;
        assert!(matches!(place(&file), Place::Folder(_)));
        file.push(1);
        let inline = Value::Map(vec![(NULL_ID.into(), Value::Binary(vec![0; 33]))]);
        rmpv::encode::write_value(&mut file, &inline).unwrap();
        assert!(matches!(place(&file), Place::Inline(_)));
    }

    #[test]
    fn every_flipped_byte_and_every_truncation_is_refused() {
        let intact = file("any");
        for position in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[position] ^= 0xff;
            assert!(parse(&flipped).is_err(), "{position}");
            assert!(parse(&intact[..position]).is_err(), "{position}");
        }
    }

    #[test]
    fn a_version_that_awaits_its_purge_is_marked() {
        let awaits_purge = |attribute| parse(&file(attribute)).unwrap()[0].awaits_purge;
        assert!(awaits_purge("x-minio-internal-purgestatus") && !awaits_purge("any"));
    }
}
