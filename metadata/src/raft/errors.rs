//! Errors and metrics of the host.

use cairn_world::ErrorMessage;

use super::LogPosition;
use super::salvage::Damage;
use super::types::RaftNode;
use crate::journal::{JournalError, JournalUsage};
use crate::snapshot::SnapshotError;

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The id.
    pub id: u64,
    /// The address on which it listens.
    pub address: String,
}

impl Member {
    pub(super) fn of(id: Option<u64>, node: Option<RaftNode>) -> Option<Self> {
        Some(Self {
            id: id?,
            address: node?.addr,
        })
    }
}

/// Why a member does not start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal cannot be opened.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// Acknowledged changes may be missing, or the member cannot prove that it keeps its promises. Its files are as they
    /// were.
    #[error("{}", .0.cause)]
    Damaged(Box<Damage>),
    /// The journal has lost entries that the store has applied.
    #[error("store and journal do not fit: {0}")]
    Mismatch(String),
    /// The store is lost, and there is no snapshot to rebuild it from. Another member has to send one.
    #[error("the store cannot be rebuilt: {0}")]
    Unrecoverable(String),
    /// The disk or the store engine failed.
    #[error("cannot open: {0}")]
    Io(#[source] ErrorMessage),
    /// The state machine refused the rows of the store.
    #[error(transparent)]
    Machine(#[from] super::ApplyError),
    /// This member has another state than a majority of the voters, so none of its data can be trusted. It can join
    /// again with an empty directory and a new id.
    #[error("this member's state differs from the majority's at entry {0}")]
    Diverged(u64),
    /// The settings are contradictory.
    #[error("raft settings: {0}")]
    Settings(String),
}

impl From<std::io::Error> for OpenError {
    fn from(error: std::io::Error) -> Self {
        Self::Io(ErrorMessage::of(&error))
    }
}

impl From<cairn_store::StoreError> for OpenError {
    fn from(error: cairn_store::StoreError) -> Self {
        Self::Io(ErrorMessage::of(&error))
    }
}

impl From<SnapshotError> for OpenError {
    fn from(error: SnapshotError) -> Self {
        Self::Io(ErrorMessage::of(&error))
    }
}

/// Why a voter was not made a cluster of its own. The operation can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForceError {
    /// The journal cannot be opened, because it is in use, belongs to another member or is damaged.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The directory has no log.
    #[error("the directory holds no log")]
    Empty,
    /// The arguments are wrong.
    #[error("refused: {0}")]
    Refused(&'static str),
}

/// Why a proposal got no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The entry was not proposed, because another member leads.
    #[error("this node is not the leader, {leader:?} is")]
    NotLeader {
        /// The leader, if known.
        leader: Option<Member>,
    },
    /// The entry was not proposed, because it is too long.
    #[error("a proposal of {len} bytes is too long")]
    TooLarge {
        /// The length of the proposal.
        len: usize,
    },
    /// The entry was not proposed, because no majority of the voters has answered this leader recently.
    #[error("no majority of voters answers")]
    Unavailable,
    /// The entry may have been committed, or may still be.
    #[error("the outcome of the proposal is unknown")]
    Unknown,
    /// The entry was not proposed, because this member has stopped.
    #[error("the node has stopped")]
    Stopped,
}

/// Why a linearizable read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Another member leads.
    #[error("this node is not the leader, {leader:?} is")]
    NotLeader {
        /// The leader, if known.
        leader: Option<Member>,
    },
    /// No majority of the voters answers.
    #[error("no majority of voters answers")]
    Unavailable,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

/// Why a cluster was not created.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InitializeError {
    /// This member has a log already.
    #[error("the cluster exists already")]
    Exists,
    /// The list of members is wrong, or this member is not on it.
    #[error("the members are no cluster: {0}")]
    Members(String),
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

/// Why a change of the members failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Another member leads.
    #[error("this node is not the leader, {leader:?} is")]
    NotLeader {
        /// The leader, if known.
        leader: Option<Member>,
    },
    /// The previous change is not finished, or the leader has not committed an entry of its term yet. The change can be
    /// tried again.
    #[error("another change of members is in progress")]
    InProgress,
    /// The id is 0 or belongs to a member.
    #[error("id {0} cannot be used for a new member")]
    IdInUse(u64),
    /// There is no such member, or it has no vote.
    #[error("{0} is not a member, or has no vote")]
    NotAMember(u64),
    /// The learner must catch up first.
    #[error("member {id} lacks {entries} entries")]
    Behind {
        /// The member.
        id: u64,
        /// How many entries it lacks.
        entries: u64,
    },
    /// Without its last voter the group could not commit anything.
    #[error("the last voter cannot be removed")]
    LastVoter,
    /// The leader must hand over its leadership first.
    #[error("the leader cannot remove itself")]
    Leads,
    /// openraft refused the change.
    #[error("the change is refused: {0}")]
    Refused(String),
    /// The change may have been made, or may still be. The list of members shows it.
    #[error("the outcome of the change is unknown")]
    Unknown,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

/// Why a sync, a snapshot or an orderly stop failed. The next start repairs the damage.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not done: {0}")]
pub struct UpkeepError(#[source] pub(super) ErrorMessage);

/// The state of a member, for operators and dashboards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftMetrics {
    /// The id of the member.
    pub node_id: u64,
    /// The current term.
    pub term: u64,
    /// The leader, if known.
    pub leader: Option<u64>,
    /// The last index in the log.
    pub last_index: Option<u64>,
    /// The last entry that was applied.
    pub applied: Option<LogPosition>,
    /// The last entry that a full sync of the store covers.
    pub synced: Option<LogPosition>,
    /// The last entry in the newest snapshot.
    pub snapshot: Option<LogPosition>,
    /// The last entry that was purged from the log.
    pub purged: Option<LogPosition>,
    /// The disk space of the journal.
    pub journal: JournalUsage,
    /// Why the member stopped, if it did.
    pub failure: Option<String>,
}
