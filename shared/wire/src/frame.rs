//! The frame header that precedes every message.
//!
//! ```text
//!  0         1      2                6          8
//!  | version | type | payload length | checksum | payload, at most 1 MiB     numbers are big-endian
//! ```
//!
//! The checksum is the CRC-32C of bytes 0..6 and the payload, with its two halves XORed. TLS
//! already protects the data. This checksum detects a sender or receiver that has lost its position
//! in the stream. A frame of cells only has a checksum of bytes 0..6, because the receiver verifies
//! the checksums of the cells anyway. The type indicates this.

mod assembler;

use cairn_model::limits;
use crc_fast::{CrcAlgorithm, Digest};

pub use assembler::{FrameAssembler, Step};

/// Length of a header.
pub const HEADER_LEN: usize = 8;

/// The first protocol version with frames of cells.
pub const CELLS_SINCE: u8 = 2;
/// This bit of the type marks a frame of cells.
const CELLS: u8 = 0x80;

/// The kind of message in a frame. It determines which roles may send it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FrameType {
    /// A signed change between sites.
    Delta,
    /// A request for synchronisation between sites.
    SyncRequest,
    /// The response to a [`FrameType::SyncRequest`].
    SyncResponse,
    /// Raft messages.
    Consensus,
    /// Calls to a storage node, including the raw bytes of shards.
    Storage,
    /// Commands to and queries of the metadata service.
    Metadata,
    /// HELLO, heartbeats and requests to join.
    Control,
    /// Tests of a connection, and connections through a third member.
    Path,
}

impl FrameType {
    /// All types in the order of their numbers, beginning with 1.
    pub const ALL: [Self; 8] = [
        Self::Delta,
        Self::SyncRequest,
        Self::SyncResponse,
        Self::Consensus,
        Self::Storage,
        Self::Metadata,
        Self::Control,
        Self::Path,
    ];

    /// The number of the type on the wire.
    #[must_use]
    pub fn number(self) -> u8 {
        match self {
            Self::Delta => 0x01,
            Self::SyncRequest => 0x02,
            Self::SyncResponse => 0x03,
            Self::Consensus => 0x04,
            Self::Storage => 0x05,
            Self::Metadata => 0x06,
            Self::Control => 0x07,
            Self::Path => 0x08,
        }
    }

    /// Returns the type with this number.
    #[must_use]
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.number() == number)
    }
}

/// Why received data is not a valid frame. The stream cannot be used any more, because the next
/// frame cannot be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The version differs from the negotiated one.
    #[error("the frame has version {found}, but {expected} was negotiated")]
    Version {
        /// The version in the header.
        found: u8,
        /// The negotiated version.
        expected: u8,
    },
    /// The type is unknown to this version.
    #[error("the frame has the unknown type {0:#04x}")]
    Type(u8),
    /// The payload exceeds [`limits::WIRE_PAYLOAD_MAX`].
    #[error("a frame of {0} bytes is too long")]
    TooLong(u64),
    /// The header or the payload was changed.
    #[error("the checksum of the frame is wrong")]
    Checksum,
}

/// A decoded header. Its payload must still be verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHeader {
    version: u8,
    kind: FrameType,
    /// Whether the payload consists of cells. The type is [`FrameType::Storage`] then.
    cells: bool,
    len: u32,
    checksum: u16,
}

impl FrameHeader {
    /// Creates the header of a payload in several pieces.
    ///
    /// # Errors
    /// [`FrameError::TooLong`].
    pub fn of<'a, P>(version: u8, kind: FrameType, pieces: P) -> Result<Self, FrameError>
    where
        P: IntoIterator<Item = &'a [u8]> + Clone,
    {
        let len = length(pieces.clone().into_iter().map(<[u8]>::len).sum())?;
        Ok(Self {
            version,
            kind,
            cells: false,
            len,
            checksum: checksum(version, kind.number(), len, pieces),
        })
    }

    /// Creates the header of a payload that consists of cells. The version must be at least
    /// [`CELLS_SINCE`]. The receiver must verify the checksums of the cells.
    ///
    /// # Errors
    /// [`FrameError::TooLong`].
    pub fn of_cells(version: u8, bytes: usize) -> Result<Self, FrameError> {
        let (kind, len) = (FrameType::Storage, length(bytes)?);
        Ok(Self {
            version,
            kind,
            cells: true,
            len,
            checksum: checksum(version, kind.number() | CELLS, len, []),
        })
    }

    /// Encodes the header.
    #[must_use]
    pub fn to_bytes(self) -> [u8; HEADER_LEN] {
        let [a, b, c, d] = self.len.to_be_bytes();
        let [e, f] = self.checksum.to_be_bytes();
        let kind = self.kind.number() | if self.cells { CELLS } else { 0 };
        [self.version, kind, a, b, c, d, e, f]
    }

    /// Decodes a header of the negotiated version.
    ///
    /// # Errors
    /// All except [`FrameError::Checksum`], which [`FrameHeader::check`] returns.
    pub fn from_bytes(bytes: [u8; HEADER_LEN], expected: u8) -> Result<Self, FrameError> {
        let [version, kind, a, b, c, d, e, f] = bytes;
        if version != expected {
            return Err(FrameError::Version {
                found: version,
                expected,
            });
        }
        let len = u32::from_be_bytes([a, b, c, d]);
        if u64::from(len) > limits::WIRE_PAYLOAD_MAX {
            return Err(FrameError::TooLong(u64::from(len)));
        }
        let cells = version >= CELLS_SINCE && kind == FrameType::Storage.number() | CELLS;
        let known = FrameType::from_number(if cells { kind ^ CELLS } else { kind });
        Ok(Self {
            version,
            kind: known.ok_or(FrameError::Type(kind))?,
            cells,
            len,
            checksum: u16::from_be_bytes([e, f]),
        })
    }

    /// The type of the message.
    #[must_use]
    pub fn kind(self) -> FrameType {
        self.kind
    }

    /// The length of the payload, at most [`limits::WIRE_PAYLOAD_MAX`].
    #[must_use]
    pub fn payload_len(self) -> usize {
        usize::try_from(self.len).unwrap_or(usize::MAX)
    }

    /// Verifies the payload, which can be in several pieces.
    ///
    /// # Errors
    /// [`FrameError::Checksum`].
    pub fn check<'a, P>(self, pieces: P) -> Result<(), FrameError>
    where
        P: IntoIterator<Item = &'a [u8]> + Clone,
    {
        let found = if self.cells {
            Self::of_cells(self.version, pieces.into_iter().map(<[u8]>::len).sum())
        } else {
            Self::of(self.version, self.kind, pieces)
        };
        match found {
            Ok(found) if found == self => Ok(()),
            _ => Err(FrameError::Checksum),
        }
    }
}

fn length(bytes: usize) -> Result<u32, FrameError> {
    let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
    u32::try_from(bytes)
        .ok()
        .filter(|_| bytes <= limits::WIRE_PAYLOAD_MAX)
        .ok_or(FrameError::TooLong(bytes))
}

fn checksum<'a>(
    version: u8,
    kind: u8,
    len: u32,
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> u16 {
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    digest.update(&[version, kind]);
    digest.update(&len.to_be_bytes());
    for piece in pieces {
        digest.update(piece);
    }
    let [_, _, _, _, a, b, c, d] = digest.finalize().to_be_bytes();
    u16::from_be_bytes([a ^ c, b ^ d])
}

#[cfg(test)]
mod tests;
