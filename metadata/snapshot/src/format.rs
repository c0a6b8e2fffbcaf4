//! The format of a snapshot file: a magic number, and then frames.

use bytes::{Buf, BufMut, Bytes};
use cairn_model::limits;
use crc_fast::{CrcAlgorithm, Digest};
use prost::Message;

use super::SnapshotMeta;
use cairn_journal::LogPosition;

/// The first bytes of the file.
pub(super) const MAGIC: [u8; 8] = *b"CAIRNSN1";
/// The version of the format. Only this one is read.
const VERSION: u32 = 1;
/// The length of a frame's head: body length, kind and checksum.
pub(super) const FRAME_HEAD: usize = 13;
/// The longest frame with its head, which fits into one message.
pub(super) const FRAME_MAX: usize = limits::WIRE_PAYLOAD_MAX as usize;
/// The length at which a frame of rows is complete.
pub(super) const FRAME_FULL: usize = 256 * limits::KIB as usize;
/// The longest row, with key and value together.
pub(super) const ROW_MAX: usize = FRAME_MAX - FRAME_HEAD - 8;

const KIND_HEADER: u8 = 1;
const KIND_ROWS: u8 = 2;
const KIND_TRAILER: u8 = 3;

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct HeaderMessage {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(bytes = "vec", tag = "2")]
    cluster_id: Vec<u8>,
    #[prost(bool, tag = "3")]
    applied: bool,
    #[prost(uint64, tag = "4")]
    term: u64,
    #[prost(uint64, tag = "5")]
    leader: u64,
    #[prost(uint64, tag = "6")]
    index: u64,
    #[prost(bytes = "vec", tag = "7")]
    membership: Vec<u8>,
    #[prost(bytes = "vec", tag = "8")]
    hash: Vec<u8>,
}

/// The content of a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Frame {
    Header {
        cluster_id: [u8; 16],
        meta: SnapshotMeta,
    },
    Rows(Bytes),
    Trailer {
        rows: u64,
        digest: [u8; 32],
    },
}

/// The checksum of a frame. It covers the offset, so that a frame from another place is not accepted.
fn sum(offset: u64, kind: u8, body: &[u8]) -> u64 {
    let mut digest = Digest::new(CrcAlgorithm::Crc64Nvme);
    digest.update(&MAGIC);
    digest.update(&offset.to_le_bytes());
    digest.update(&[kind]);
    digest.update(body);
    digest.finalize()
}

impl Frame {
    /// Encodes the frame for `offset` in the file.
    pub(super) fn encode(&self, offset: u64) -> FrameBuffer {
        let mut frame = FrameBuffer::default();
        let kind = match self {
            Self::Header { cluster_id, meta } => {
                frame.bytes.put(header_body(*cluster_id, meta));
                KIND_HEADER
            }
            Self::Rows(body) => {
                frame.bytes.put_slice(body);
                KIND_ROWS
            }
            Self::Trailer { rows, digest } => {
                frame.bytes.put_u64_le(*rows);
                frame.bytes.put_slice(digest);
                KIND_TRAILER
            }
        };
        frame.close(kind, offset);
        frame
    }
}

/// A buffer in which a frame is built.
#[derive(Clone, Debug)]
pub(super) struct FrameBuffer {
    bytes: Vec<u8>,
}

impl Default for FrameBuffer {
    fn default() -> Self {
        Self {
            bytes: vec![0; FRAME_HEAD],
        }
    }
}

impl FrameBuffer {
    /// The length of the body.
    pub(super) fn body_len(&self) -> usize {
        self.bytes.len() - FRAME_HEAD
    }

    /// Appends a row.
    pub(super) fn put_row(&mut self, key: &[u8], value: &[u8]) {
        put_row(&mut self.bytes, key, value);
    }

    /// Completes a frame of rows for `offset` in the file.
    pub(super) fn close_rows(&mut self, offset: u64) {
        self.close(KIND_ROWS, offset);
    }

    fn close(&mut self, kind: u8, offset: u64) {
        if let Some((mut head, body)) = self.bytes.split_at_mut_checked(FRAME_HEAD) {
            head.put_u32_le(u32::try_from(body.len()).unwrap_or(u32::MAX));
            head.put_u8(kind);
            head.put_u64_le(sum(offset, kind, body));
        }
    }

    /// The complete frame.
    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Removes the body, to build the next frame in the same memory.
    pub(super) fn clear(&mut self) {
        self.bytes.truncate(FRAME_HEAD);
    }
}

pub(super) fn header_body(cluster_id: [u8; 16], meta: &SnapshotMeta) -> Bytes {
    let position = meta.position.unwrap_or(LogPosition {
        term: 0,
        leader: 0,
        index: 0,
    });
    let message = HeaderMessage {
        version: VERSION,
        cluster_id: cluster_id.to_vec(),
        applied: meta.position.is_some(),
        term: position.term,
        leader: position.leader,
        index: position.index,
        membership: meta.membership.clone(),
        hash: meta.hash.to_vec(),
    };
    message.encode_to_vec().into()
}

/// The head of a frame.
#[derive(Clone, Copy, Debug)]
pub(super) struct FrameHead {
    pub(super) body_len: usize,
    kind: u8,
    sum: u64,
}

impl FrameHead {
    /// Decodes the head.
    pub(super) fn decode(mut bytes: &[u8]) -> Result<Self, &'static str> {
        let short = "the file ends inside a frame";
        let body_len = bytes.try_get_u32_le().map_err(|_| short)? as usize;
        let kind = bytes.try_get_u8().map_err(|_| short)?;
        let sum = bytes.try_get_u64_le().map_err(|_| short)?;
        if body_len > FRAME_MAX - FRAME_HEAD {
            return Err("a frame is too long");
        }
        Ok(Self {
            body_len,
            kind,
            sum,
        })
    }

    /// Verifies and decodes the body of the frame at `offset`.
    pub(super) fn body(self, offset: u64, body: Bytes) -> Result<Frame, &'static str> {
        if body.len() != self.body_len {
            return Err("the file ends inside a frame");
        }
        if sum(offset, self.kind, &body) != self.sum {
            return Err("a frame's checksum is wrong");
        }
        match self.kind {
            KIND_HEADER => header(body),
            KIND_ROWS => Ok(Frame::Rows(body)),
            KIND_TRAILER => trailer(body),
            _ => Err("a frame has an unknown kind"),
        }
    }
}

pub(super) fn header(body: Bytes) -> Result<Frame, &'static str> {
    let message = HeaderMessage::decode(body).map_err(|_| "the header cannot be decoded")?;
    if message.version != VERSION {
        return Err("the snapshot's version is not known here");
    }
    let cluster_id = message
        .cluster_id
        .try_into()
        .map_err(|_| "the cluster id in the header is invalid")?;
    let hash = message
        .hash
        .try_into()
        .map_err(|_| "the hash in the header is invalid")?;
    let position = LogPosition {
        term: message.term,
        leader: message.leader,
        index: message.index,
    };
    let meta = SnapshotMeta {
        position: message.applied.then_some(position),
        membership: message.membership,
        hash,
    };
    Ok(Frame::Header { cluster_id, meta })
}

fn trailer(mut body: Bytes) -> Result<Frame, &'static str> {
    let bad = "the trailer is invalid";
    let rows = body.try_get_u64_le().map_err(|_| bad)?;
    let digest = <[u8; 32]>::try_from(body.as_ref()).map_err(|_| bad)?;
    Ok(Frame::Trailer { rows, digest })
}

/// Appends a row to a frame's body.
fn put_row(body: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    body.put_u32_le(u32::try_from(key.len()).unwrap_or(u32::MAX));
    body.put_u32_le(u32::try_from(value.len()).unwrap_or(u32::MAX));
    body.put_slice(key);
    body.put_slice(value);
}

/// Takes the next row from the body of a frame; `None` at its end.
pub(super) fn take_row(body: &mut Bytes) -> Result<Option<(Bytes, Bytes)>, &'static str> {
    if body.is_empty() {
        return Ok(None);
    }
    let bad = "a row is longer than its frame";
    let key_len = body.try_get_u32_le().map_err(|_| bad)? as usize;
    let value_len = body.try_get_u32_le().map_err(|_| bad)? as usize;
    if key_len
        .checked_add(value_len)
        .is_none_or(|len| len > body.len())
    {
        return Err(bad);
    }
    let key = body.split_to(key_len);
    let value = body.split_to(value_len);
    Ok(Some((key, value)))
}

#[cfg(test)]
mod tests;
