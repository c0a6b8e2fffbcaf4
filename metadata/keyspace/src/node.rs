//! `0x07` node id -> a process of the cluster, `0x08` digest of a join token -> the roles that it
//! allows and when it expires.

use cairn_wire::metadata::Node;

use super::encoding::key_kind;

/// The id of a node. The node draws it at random, and it is not used again after the node has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeKey(pub u64);

key_kind!(0x07: NodeKey(Fixed) => Node);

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
    /// The voter with which the token ends, or 0.
    #[prost(uint64, tag = "3")]
    pub creator: u64,
}

key_kind!(0x08: JoinTokenKey(Fixed) => JoinTokenRow);
