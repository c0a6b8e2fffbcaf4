//! `0x52` (domain, SHA-256) -> lease of the `/cas` API, `0x53` (end, domain, SHA-256) -> the same
//! leases in the order in which they end. `0x5b` and `0x5c` are the same for target leases, which have a holder.

use cairn_model::ChunkId;

use super::Present;
use super::encoding::key_kind;

/// The lease of a chunk. All users of a domain share one lease per chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseKey(pub ChunkId);

/// When a lease ends.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct LeaseRow {
    /// The lease ends when state-machine time reaches this value.
    #[prost(uint64, tag = "1")]
    pub end_ms: u64,
    /// Only a version of another site waits for the chunk, so the lease ends when that refers to it.
    #[prost(bool, tag = "2")]
    pub for_site: bool,
    /// The lease counts towards the quota. Those of sites and those from before feature level 13 do not.
    #[prost(bool, tag = "3")]
    pub is_counted: bool,
}

key_kind!(0x52: LeaseKey(Fixed) => LeaseRow);

/// The entry of a lease in the order of ends. There is exactly one for each [`LeaseKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseEndKey {
    /// The same as [`LeaseRow::end_ms`].
    pub end_ms: u64,
    /// The chunk.
    pub chunk: ChunkId,
}

key_kind!(0x53: LeaseEndKey { end_ms: Fixed, chunk: Fixed } => Present);

/// The lease of a chunk for one user and one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetLeaseKey {
    /// A hash of the user, the bucket and the key.
    pub holder: [u8; 16],
    /// The chunk.
    pub chunk: ChunkId,
}

key_kind!(0x5b: TargetLeaseKey { holder: Fixed, chunk: Fixed } => LeaseRow);

/// The entry of a target lease in the order of ends. There is exactly one for each [`TargetLeaseKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetLeaseEndKey {
    /// The same as [`LeaseRow::end_ms`].
    pub end_ms: u64,
    /// The lease.
    pub lease: TargetLeaseKey,
}

key_kind!(0x5c: TargetLeaseEndKey { end_ms: Fixed, lease: Nested } => Present);
