//! `0x52` (domain, SHA-256) -> lease of the `/cas` API, `0x53` (end, domain, SHA-256) -> the same
//! leases in the order in which they end. `0x5b` and `0x5c` are the same for target leases, which have a holder.

use cairn_model::ChunkId;

use super::{KeyKind, Present, read_u64};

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

impl KeyKind for LeaseKey {
    const PREFIX: u8 = 0x52;
    type Row = LeaseRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        ChunkId::from_bytes(fields).map(Self)
    }
}

/// The entry of a lease in the order of ends. There is exactly one for each [`LeaseKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseEndKey {
    /// The same as [`LeaseRow::end_ms`].
    pub end_ms: u64,
    /// The chunk.
    pub chunk: ChunkId,
}

impl KeyKind for LeaseEndKey {
    const PREFIX: u8 = 0x53;
    type Row = Present;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.end_ms.to_be_bytes());
        out.extend_from_slice(&self.chunk.to_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (end_ms, chunk) = read_u64(fields)?;
        Some(Self {
            end_ms,
            chunk: ChunkId::from_bytes(chunk)?,
        })
    }
}

/// The lease of a chunk for one user and one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetLeaseKey {
    /// A hash of the user, the bucket and the key.
    pub holder: [u8; 16],
    /// The chunk.
    pub chunk: ChunkId,
}

impl KeyKind for TargetLeaseKey {
    const PREFIX: u8 = 0x5b;
    type Row = LeaseRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.holder);
        out.extend_from_slice(&self.chunk.to_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (holder, chunk) = fields.split_first_chunk()?;
        Some(Self {
            holder: *holder,
            chunk: ChunkId::from_bytes(chunk)?,
        })
    }
}

/// The entry of a target lease in the order of ends. There is exactly one for each [`TargetLeaseKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetLeaseEndKey {
    /// The same as [`LeaseRow::end_ms`].
    pub end_ms: u64,
    /// The lease.
    pub lease: TargetLeaseKey,
}

impl KeyKind for TargetLeaseEndKey {
    const PREFIX: u8 = 0x5c;
    type Row = Present;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.end_ms.to_be_bytes());
        self.lease.write(out);
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (end_ms, lease) = read_u64(fields)?;
        Some(Self {
            end_ms,
            lease: TargetLeaseKey::read(lease)?,
        })
    }
}
