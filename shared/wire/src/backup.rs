//! The file of a backup of the metadata, which `cairn admin backup` receives.
//!
//! ```text
//!   CAIRNBK1 | piece | piece | ... | end
//!
//!   piece    kind u8 | length of the body u32 | CRC-64/NVME u64 | body                         all numbers little-endian
//!              1   a part of a snapshot file: its length u32, and the part as an LZ4 block; an empty body has no part
//!              2   the end: the length of the snapshot file u64
//!              3   the backup has failed, for the reason in the body
//! ```
//!
//! The checksum covers the number of the piece, so a piece from another place is not accepted. A file without an end is
//! not a backup.

use cairn_model::limits::WIRE_PAYLOAD_MAX;
use crc_fast::{CrcAlgorithm, Digest};
use lz4_flex::block;

/// The first bytes of the file.
pub const MAGIC: [u8; 8] = *b"CAIRNBK1";
/// The length of the head of a piece.
pub const HEAD_LEN: usize = 13;

/// The longest part of a snapshot file in one piece.
const PART_MAX: usize = WIRE_PAYLOAD_MAX as usize;
/// The longest body. Bytes that cannot be compressed become longer by at most 1/255.
const BODY_MAX: usize = PART_MAX + PART_MAX / 128 + 64;

const PART: u8 = 1;
const END: u8 = 2;
const FAILURE: u8 = 3;

/// A piece of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// The next part of the snapshot file. It is empty while the server prepares the file.
    Part(Vec<u8>),
    /// The file is complete.
    End,
    /// The server could not complete the backup, for this reason.
    Failure(String),
}

/// Why a file is not a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// A piece is longer than any that is written.
    #[error("a piece is too long")]
    TooLong,
    /// A piece was changed.
    #[error("the checksum of piece {0} is wrong")]
    Checksum(u64),
    /// A piece has an intact checksum, but cannot be read.
    #[error("piece {0} has a form that this version does not know")]
    Unknown(u64),
    /// The end does not fit the pieces before it.
    #[error("parts are missing")]
    Incomplete,
}

fn sum(number: u64, kind: u8, body: &[u8]) -> u64 {
    let mut digest = Digest::new(CrcAlgorithm::Crc64Nvme);
    digest.update(&number.to_le_bytes());
    digest.update(&[kind]);
    digest.update(body);
    digest.finalize()
}

/// Writes the pieces of one backup.
#[derive(Debug, Default)]
pub struct Encoder {
    /// The number of pieces so far.
    pieces: u64,
    /// The length of all parts so far.
    len: u64,
}

impl Encoder {
    /// Encodes the next part of the snapshot file, which has at most [`WIRE_PAYLOAD_MAX`] bytes.
    pub fn part(&mut self, part: &[u8]) -> Vec<u8> {
        self.len += part.len() as u64;
        if part.is_empty() {
            self.piece(PART, &[])
        } else {
            self.piece(PART, &block::compress_prepend_size(part))
        }
    }

    /// Encodes the end of the backup.
    pub fn end(&mut self) -> Vec<u8> {
        self.piece(END, &self.len.to_le_bytes())
    }

    /// Encodes the reason for which the backup ends early.
    pub fn failure(&mut self, why: &str) -> Vec<u8> {
        self.piece(FAILURE, why.as_bytes())
    }

    fn piece(&mut self, kind: u8, body: &[u8]) -> Vec<u8> {
        let magic: &[u8] = if self.pieces == 0 { &MAGIC } else { &[] };
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
        let sum = sum(self.pieces, kind, body);
        self.pieces += 1;
        let head = [&[kind][..], &length.to_le_bytes(), &sum.to_le_bytes()];
        [magic, &head.concat(), body].concat()
    }
}

/// The head of a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    kind: u8,
    /// The length of the body that follows.
    pub body_len: usize,
    sum: u64,
}

impl Head {
    /// Decodes the head of a piece.
    ///
    /// # Errors
    /// [`Malformed::TooLong`].
    pub fn decode(bytes: [u8; HEAD_LEN]) -> Result<Self, Malformed> {
        let [kind, l0, l1, l2, l3, sum @ ..] = bytes;
        let body_len = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
        if body_len <= BODY_MAX {
            Ok(Self {
                kind,
                body_len,
                sum: u64::from_le_bytes(sum),
            })
        } else {
            Err(Malformed::TooLong)
        }
    }
}

/// Reads the pieces of one backup, after [`MAGIC`].
#[derive(Debug, Default)]
pub struct Decoder {
    pieces: u64,
    len: u64,
}

impl Decoder {
    /// Verifies and decodes the body of the next piece.
    ///
    /// # Errors
    /// See [`Malformed`].
    pub fn piece(&mut self, head: Head, body: &[u8]) -> Result<Piece, Malformed> {
        let number = self.pieces;
        self.pieces += 1;
        if sum(number, head.kind, body) != head.sum {
            return Err(Malformed::Checksum(number));
        }
        let unknown = Malformed::Unknown(number);
        match head.kind {
            PART => {
                let part = decompress(body).ok_or(unknown)?;
                self.len += part.len() as u64;
                Ok(Piece::Part(part))
            }
            END if body == self.len.to_le_bytes() => Ok(Piece::End),
            END => Err(Malformed::Incomplete),
            FAILURE => Ok(Piece::Failure(String::from_utf8_lossy(body).into_owned())),
            _ => Err(unknown),
        }
    }
}

fn decompress(body: &[u8]) -> Option<Vec<u8>> {
    if body.is_empty() {
        return Some(Vec::new());
    }
    let (length, block) = block::uncompressed_size(body).ok()?;
    if length > PART_MAX {
        return None;
    }
    let part = block::decompress(block, length).ok()?;
    (part.len() == length).then_some(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a whole backup.
    fn read(file: &[u8]) -> Result<Vec<Piece>, Malformed> {
        let mut rest = file.strip_prefix(&MAGIC).unwrap();
        let (mut decoder, mut pieces) = (Decoder::default(), Vec::new());
        while let Some((head, after)) = rest.split_first_chunk() {
            let head = Head::decode(*head)?;
            let Some((body, after)) = after.split_at_checked(head.body_len) else {
                return Err(Malformed::Incomplete);
            };
            pieces.push(decoder.piece(head, body)?);
            rest = after;
        }
        Ok(pieces)
    }

    #[test]
    fn a_backup_is_read_as_it_was_written() {
        let mut encoder = Encoder::default();
        let mixed: Vec<u8> = (0..PART_MAX as u64)
            .map(|number| (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8)
            .collect();
        let parts = [Vec::new(), vec![7; PART_MAX], mixed, vec![1]];
        let mut file: Vec<u8> = parts.iter().flat_map(|part| encoder.part(part)).collect();
        assert!(file.len() < PART_MAX + PART_MAX / 50, "it is compressed");
        file.extend(encoder.end());
        let mut expected: Vec<Piece> = parts.into_iter().map(Piece::Part).collect();
        expected.push(Piece::End);
        assert!(read(&file).unwrap() == expected);
    }

    #[test]
    fn a_changed_or_incomplete_file_is_noticed() {
        let mut encoder = Encoder::default();
        let (first, second) = (encoder.part(b"first"), encoder.part(b"second"));
        let end = encoder.end();
        let whole = [&first[..], &second, &end].concat();
        assert_eq!(read(&whole).unwrap().len(), 3);
        let without = [&first[..], &end].concat();
        assert_eq!(read(&without), Err(Malformed::Checksum(1)));
        for place in MAGIC.len()..whole.len() {
            let mut changed = whole.clone();
            changed[place] ^= 1;
            assert!(read(&changed).is_err(), "byte {place}");
        }
        let mut short = Encoder { pieces: 0, len: 1 };
        assert_eq!(read(&short.end()), Err(Malformed::Incomplete));
    }

    #[test]
    fn a_failure_has_its_reason() {
        let file = Encoder::default().failure("the disk is full");
        let reason = Piece::Failure("the disk is full".to_owned());
        assert_eq!(read(&file), Ok(vec![reason]));
    }
}
