//! ETags, without quotes.
//!
//! ```text
//!   5d41402abc4b2a76b9719d911017c592     the MD5 of the body
//!   33778570065242570000000000000005-1  its CRC-64/NVME and its length, if the MD5 was not computed
//!   9b4edb5cf1d22a0ae2b5e4ff25dbd7c5-3   an object of three parts
//! ```
//!
//! Clients compare an ETag of 32 digits with the MD5 of what they sent. They do not expect one that ends
//! in a number of parts to be an MD5.

use cairn_digest::Md5;

use super::hex_digits;

/// The end of an ETag that is not an MD5. An object of one part has the same.
const ONE_PIECE: &str = "-1";

/// What the ETags of new objects and parts are made of. If the client declares the MD5 of a body, it has
/// to be computed anyway, and is the ETag in any case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EtagKind {
    /// The MD5, as on AWS.
    #[default]
    Md5,
    /// The CRC-64/NVME and the length. The MD5 takes most of the processor time of a large upload.
    Crc64Nvme,
}

impl EtagKind {
    /// Finds a kind by its name in the settings.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "md5" => Some(Self::Md5),
            "crc64nvme" => Some(Self::Crc64Nvme),
            _ => None,
        }
    }
}

/// Returns the ETag of a body without an MD5.
#[must_use]
pub fn of_crc64nvme(crc64nvme: u64, length: u64) -> String {
    let mut bytes = [0; 16];
    let (first, second) = bytes.split_at_mut(8);
    first.copy_from_slice(&crc64nvme.to_be_bytes());
    second.copy_from_slice(&length.to_be_bytes());
    hex_digits(&bytes) + ONE_PIECE
}

/// Returns the bytes in the ETag of a body that was stored in one piece, or `None` for the ETag of
/// another object.
#[must_use]
pub fn etag_digest(etag: &str) -> Option<[u8; 16]> {
    let digits = etag.strip_suffix(ONE_PIECE).unwrap_or(etag);
    let mut bytes = [0; 16];
    hex::decode_to_slice(digits, &mut bytes).ok()?;
    Some(bytes)
}

/// Returns the ETag of an object from the bytes in the ETags of its parts: their MD5, and the number of
/// parts.
#[must_use]
pub fn multipart_etag(parts: &[[u8; 16]]) -> String {
    let mut md5 = Md5::new();
    for part in parts {
        md5.update(part);
    }
    format!("{}-{}", hex::encode(md5.finish()), parts.len())
}
