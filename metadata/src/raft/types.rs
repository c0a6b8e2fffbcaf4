//! openraft's types with our parameters, and their encoding.
//!
//! The payload of an entry in the journal is one byte for the kind and then the body: 0 for a blank entry without a
//! body, 1 for a proposal with its bytes, and 2 for a membership as a [`MembershipMessage`].

use bytes::{BufMut, Bytes, BytesMut};
use cairn_wire::raft::{self as wire, Position};
use openraft::impls::leader_id_adv::LeaderId;
use openraft::{EntryPayload, Membership, StoredMembership};
use prost::Message;
use std::collections::BTreeSet;
use std::fmt;
use std::io;

use crate::journal::{LogEntry, LogPosition, Vote};

openraft::declare_raft_types!(
    /// The type parameters for openraft.
    pub TypeConfig:
        D = EntryBytes,
        R = Reply,
        NodeId = u64,
        Node = RaftNode,
);

/// What a membership says about a member, besides its node ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftNode {
    pub(super) addr: String,
    /// `None` for a member that has never rejoined.
    pub(super) incarnation: Option<Incarnation>,
}

impl RaftNode {
    pub(super) fn new(address: &str) -> Self {
        Self {
            addr: address.to_owned(),
            incarnation: None,
        }
    }
}

/// Tells a member that has rejoined from the earlier members with its node ID. A later incarnation is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Incarnation {
    /// The vote of the leader that added the member, and the index after that leader's log.
    pub(super) admitted: LogPosition,
    /// The random number with which the member asked.
    pub(super) ticket: u64,
}

impl From<Incarnation> for wire::Incarnation {
    fn from(incarnation: Incarnation) -> Self {
        Self {
            admitted: Some(incarnation.admitted.into()),
            ticket: incarnation.ticket,
        }
    }
}

impl From<wire::Incarnation> for Incarnation {
    fn from(message: wire::Incarnation) -> Self {
        Self {
            admitted: (&message.admitted.unwrap_or_default()).into(),
            ticket: message.ticket,
        }
    }
}

/// The bytes of a proposal, which openraft does not interpret.
#[derive(Clone, PartialEq, Eq)]
pub struct EntryBytes(pub Bytes);

impl fmt::Debug for EntryBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EntryBytes({})", self.0.len())
    }
}

impl fmt::Display for EntryBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The bytes of the state machine's reply, which openraft does not interpret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reply(pub Bytes);

pub(super) type Raft = openraft::Raft<TypeConfig, super::Applier>;
pub(super) type RaftLogId = openraft::alias::LogIdOf<TypeConfig>;
pub(super) type RaftVote = openraft::alias::VoteOf<TypeConfig>;
pub(super) type RaftEntry = openraft::alias::EntryOf<TypeConfig>;
pub(super) type RaftMembership = openraft::alias::StoredMembershipOf<TypeConfig>;

pub(super) fn position(log_id: &RaftLogId) -> LogPosition {
    LogPosition {
        term: log_id.leader_id.term,
        leader: log_id.leader_id.node_id,
        index: log_id.index,
    }
}

pub(super) fn log_id(position: LogPosition) -> RaftLogId {
    RaftLogId::new(
        LeaderId {
            term: position.term,
            node_id: position.leader,
        },
        position.index,
    )
}

pub(super) fn vote_out(vote: &RaftVote) -> Vote {
    Vote {
        term: vote.leader_id.term,
        leader: vote.leader_id.node_id,
        committed: vote.committed,
    }
}

pub(super) fn vote_in(vote: Vote) -> RaftVote {
    let leader_id = LeaderId {
        term: vote.term,
        node_id: vote.leader,
    };
    RaftVote {
        leader_id,
        committed: vote.committed,
    }
}

const KIND_BLANK: u8 = 0;
const KIND_PROPOSAL: u8 = 1;
const KIND_MEMBERSHIP: u8 = 2;

/// Bytes that the encoding adds to a proposal.
pub(super) const ENTRY_WRAP: usize = 1;

pub(super) fn entry_out(entry: &RaftEntry) -> LogEntry {
    let mut payload = BytesMut::new();
    match &entry.payload {
        EntryPayload::Blank => payload.put_u8(KIND_BLANK),
        EntryPayload::Normal(EntryBytes(bytes)) => {
            payload.reserve(ENTRY_WRAP + bytes.len());
            payload.put_u8(KIND_PROPOSAL);
            payload.put_slice(bytes);
        }
        EntryPayload::Membership(membership) => {
            payload.put_u8(KIND_MEMBERSHIP);
            payload.put_slice(&MembershipMessage::from(membership).encode_to_vec());
        }
    }
    LogEntry {
        position: position(&entry.log_id),
        payload: payload.freeze(),
    }
}

pub(super) fn entry_in(entry: &LogEntry) -> io::Result<RaftEntry> {
    let mut body = entry.payload.clone();
    let kind = if body.is_empty() {
        None
    } else {
        body.split_to(1).first().copied()
    };
    let payload = match kind {
        Some(KIND_BLANK) if body.is_empty() => EntryPayload::Blank,
        Some(KIND_PROPOSAL) => EntryPayload::Normal(EntryBytes(body)),
        Some(KIND_MEMBERSHIP) => {
            let message = MembershipMessage::decode(body).map_err(invalid)?;
            EntryPayload::Membership(message.membership()?)
        }
        _ => {
            return Err(invalid(format!(
                "entry {} has an unknown kind",
                entry.position.index
            )));
        }
    };
    Ok(RaftEntry {
        log_id: log_id(entry.position),
        payload,
    })
}

fn invalid(error: impl fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

/// The sets of voters (two during a change) and all nodes.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct MembershipMessage {
    #[prost(message, repeated, tag = "1")]
    pub(crate) configs: Vec<VotersMessage>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) nodes: Vec<NodeMessage>,
}

/// A set of voters, in ascending order.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct VotersMessage {
    #[prost(uint64, repeated, tag = "1")]
    pub(crate) ids: Vec<u64>,
}

/// A voter or learner.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct NodeMessage {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(string, tag = "2")]
    pub(crate) address: String,
    #[prost(message, optional, tag = "3")]
    pub(crate) incarnation: Option<wire::Incarnation>,
}

/// A membership and the position of its entry.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct StoredMembershipMessage {
    #[prost(message, optional, tag = "1")]
    pub(crate) position: Option<Position>,
    #[prost(message, optional, tag = "2")]
    pub(crate) membership: Option<MembershipMessage>,
}

impl From<&Membership<u64, RaftNode>> for MembershipMessage {
    fn from(membership: &Membership<u64, RaftNode>) -> Self {
        let configs = membership
            .get_joint_config()
            .iter()
            .map(|voters| VotersMessage {
                ids: voters.iter().copied().collect(),
            })
            .collect();
        let nodes = membership
            .nodes()
            .map(|(id, node)| NodeMessage {
                id: *id,
                address: node.addr.clone(),
                incarnation: node.incarnation.map(Into::into),
            })
            .collect();
        Self { configs, nodes }
    }
}

impl MembershipMessage {
    fn membership(&self) -> io::Result<Membership<u64, RaftNode>> {
        let configs: Vec<BTreeSet<u64>> = self
            .configs
            .iter()
            .map(|voters| voters.ids.iter().copied().collect())
            .collect();
        let nodes: std::collections::BTreeMap<u64, RaftNode> = self
            .nodes
            .iter()
            .map(|node| {
                (
                    node.id,
                    RaftNode {
                        addr: node.address.clone(),
                        incarnation: node.incarnation.map(Into::into),
                    },
                )
            })
            .collect();
        if configs.is_empty() {
            return Ok(Membership::default());
        }
        Membership::new(configs, nodes).map_err(invalid)
    }
}

impl From<&RaftMembership> for StoredMembershipMessage {
    fn from(stored: &RaftMembership) -> Self {
        Self {
            position: stored.log_id().as_ref().map(|id| position(id).into()),
            membership: Some(stored.membership().into()),
        }
    }
}

impl StoredMembershipMessage {
    pub(super) fn stored(&self) -> io::Result<RaftMembership> {
        let log_id = self.position.as_ref().map(|message| log_id(message.into()));
        let membership = match &self.membership {
            Some(message) => message.membership()?,
            None => Membership::default(),
        };
        Ok(StoredMembership::new(log_id, membership))
    }
}

#[cfg(test)]
mod tests;
