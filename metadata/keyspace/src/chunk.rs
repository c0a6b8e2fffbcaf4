//! `0x50` (domain, SHA-256) -> where the shards of a chunk are, and how many references it has.

use bytes::Bytes;
use cairn_model::ChunkId;
use cairn_model::frame_index::FrameIndex;
use cairn_wire::metadata::{Coding, MissingShard};

use super::encoding::key_kind;

/// A chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChunkKey(pub ChunkId);

/// The state of a chunk. It goes from Live to Condemned to Deleting, and then the row is removed.
/// An upload of the same chunk makes it Live again, under another incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ChunkState {
    /// The chunk has references.
    Live = 0,
    /// The chunk has no references. It is deleted once every session has ended that was open then.
    Condemned = 1,
    /// The deletion of its shards is committed.
    Deleting = 2,
}

/// A chunk's row.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ChunkRow {
    /// The current incarnation (16 bytes).
    #[prost(bytes = "bytes", tag = "1")]
    pub incarnation: Bytes,
    /// The coding of the current incarnation.
    #[prost(message, optional, tag = "2")]
    pub coding: Option<Coding>,
    /// The length in bytes.
    #[prost(uint32, tag = "3")]
    pub length: u32,
    /// The CRC-64/NVME of the bytes.
    #[prost(fixed64, tag = "4")]
    pub crc64nvme: u64,
    /// The digest of the cell table (16 bytes).
    #[prost(bytes = "bytes", tag = "5")]
    pub table_digest: Bytes,
    /// The number of references from manifests and leases.
    #[prost(uint64, tag = "6")]
    pub refs: u64,
    /// The state, a [`ChunkState`].
    #[prost(enumeration = "ChunkState", tag = "7")]
    pub state: i32,
    /// The shards that are missing on the disks of the chunk's partition.
    #[prost(message, repeated, tag = "8")]
    pub missing: Vec<MissingShard>,
    /// A read or scrub of the chunk has failed. New references do not use a suspect chunk.
    #[prost(bool, tag = "9")]
    pub suspect: bool,
    /// How often the chunk was marked suspect. A repair compares it with the value that it started
    /// with.
    #[prost(uint32, tag = "10")]
    pub suspicions: u32,
    /// The chunk belongs to encrypted bodies only, so the chunk API does not show it.
    #[prost(bool, tag = "11")]
    pub encrypted: bool,
    /// How many of the references are leases that count towards the quota.
    #[prost(uint64, tag = "12")]
    pub leases: u64,
    /// The storage classes that use the chunk. Empty if its pool and coding tell them.
    #[prost(string, repeated, tag = "13")]
    pub classes: Vec<String>,
    /// If the current incarnation is compressed, the offset behind each of its frames.
    #[prost(uint32, repeated, tag = "14")]
    pub frame_ends: Vec<u32>,
    /// The storage class whose coding the chunk [waits for](super::due_chunk), or nothing.
    #[prost(string, tag = "28")]
    pub due_class: String,
}

impl ChunkRow {
    /// The frames of the chunk, if it is compressed.
    #[must_use]
    pub fn frames(&self) -> FrameIndex<'_> {
        FrameIndex {
            length: self.length.into(),
            ends: &self.frame_ends,
        }
    }

    /// What the chunk adds to the leased bytes of its account. A chunk of an object counts with that object instead.
    #[must_use]
    pub fn leased_bytes(&self) -> u64 {
        if self.leases > 0 && self.leases == self.refs {
            self.length.into()
        } else {
            0
        }
    }
}

key_kind!(0x50: ChunkKey(Fixed) => ChunkRow);
