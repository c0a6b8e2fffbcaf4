//! `0x07` node id -> a process of the cluster, `0x08` digest of a join token -> the roles that it
//! allows and when it expires.

use cairn_wire::metadata::Node;

use super::{KeyKind, last, read_u64};

/// The id of a node. The node draws it at random, and it is not used again after the node has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeKey(pub u64);

impl KeyKind for NodeKey {
    const PREFIX: u8 = 0x07;
    type Row = Node;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        read_u64(fields).and_then(last).map(Self)
    }
}

/// The SHA-256 of a join token. The token itself is not stored, so it cannot be taken from a copy
/// of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JoinTokenKey(pub [u8; 32]);

/// A join token, with which one node can join.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct JoinTokenRow {
    /// The roles that the node may have, as in [`Node::roles`].
    #[prost(uint32, tag = "1")]
    pub roles: u32,
    /// The token expires when state-machine time reaches this value.
    #[prost(uint64, tag = "2")]
    pub end_ms: u64,
}

impl KeyKind for JoinTokenKey {
    const PREFIX: u8 = 0x08;
    type Row = JoinTokenRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }

    fn read(fields: &[u8]) -> Option<Self> {
        fields.try_into().ok().map(Self)
    }
}
