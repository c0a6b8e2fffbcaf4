//! `0x51` (epoch, chunk, incarnation) -> the deletion of an incarnation's shards, in the order of
//! epochs.

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{ChunkId, Incarnation};

use super::KeyKind;
use super::encoding::key_kind;

/// A condemned incarnation of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CondemnedKey {
    /// The newest session when it was condemned. This session and all older ones must end first.
    pub epoch: u64,
    /// The chunk.
    pub chunk: ChunkId,
    /// The incarnation.
    pub incarnation: Incarnation,
}

impl CondemnedKey {
    /// The start of the keys of this epoch and all later ones.
    #[must_use]
    pub fn since(epoch: u64) -> Vec<u8> {
        let mut key = vec![Self::PREFIX];
        key.extend_from_slice(&epoch.to_be_bytes());
        key
    }

    /// Whether a session is still open that may read the incarnation, given the oldest open one.
    #[must_use]
    pub fn is_in_use(&self, oldest_open: Option<u64>) -> bool {
        let in_use = oldest_open.is_some_and(|session| session <= self.epoch);
        in_use && !planted(Bug::DeletesUnderSessions)
    }
}

/// The progress of a deletion.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CondemnedRow {
    /// The deletion is committed, so nodes may be told to delete the shards.
    #[prost(bool, tag = "1")]
    pub deleting: bool,
    /// The sequence number of the entry that committed the deletion.
    #[prost(uint64, tag = "2")]
    pub token: u64,
    /// Ids of disks that may have shards of it, besides the disks of its partition.
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub disks: Vec<Bytes>,
}

key_kind!(0x51: CondemnedKey { epoch: Fixed, chunk: Fixed, incarnation: Fixed } => CondemnedRow);
