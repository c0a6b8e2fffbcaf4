//! The interface of the metadata service: commands and queries.

use cairn_boxed::boxed;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Answer, Query, Reply};

/// Why a metadata call failed, classified by what the caller can do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// This replica is not the leader. Retry with the leader, if one is named.
    #[error("this replica is not the leader")]
    NotLeader {
        /// The leader, if the replica knows it.
        leader: Option<u64>,
    },
    /// The command may or may not have been committed. To find out, send it again with the same
    /// session and operation. This is only safe in the same session.
    #[error("the outcome of the command is unknown")]
    Unknown,
    /// Nothing was done. Try again later.
    #[error("the metadata service is unavailable: {0}")]
    Unavailable(String),
    /// A voter's disk is full, and nothing was done. Commands that store no additional data are
    /// still accepted.
    #[error("the disk of the metadata is full")]
    Full,
    /// The command exceeds the maximum length of a log entry. Nothing was done.
    #[error("the command is too large for an entry")]
    TooLarge,
    /// The call violates the protocol, which is a bug of the caller.
    #[error("refused: {0}")]
    Refused(&'static str),
}

/// A metadata group or one replica of it.
#[boxed]
pub trait MetadataService: Send + Sync + std::fmt::Debug {
    /// Commits a command. Within a session, the pair (session, operation) makes the command
    /// idempotent: a repeated command returns the first reply.
    ///
    /// # Errors
    /// See [`MetadataError`]. If the state machine rejects the command, that is a [`Reply`] and not
    /// an error.
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<Reply, MetadataError>;

    /// Answers a query. The state it reads includes every command that was acknowledged before the
    /// call (ReadIndex).
    ///
    /// # Errors
    /// All except `Unknown` and `TooLarge`.
    async fn query(&self, query: Query) -> Result<Answer, MetadataError>;

    /// Keeps sessions alive. The leader expires a session after `limits::SESSION_EXPIRY_SECS`
    /// without this call, measured by its monotonic clock. `level` is the highest feature level
    /// that the gateway of these sessions knows, or 0 if it does not report one.
    ///
    /// # Errors
    /// All except `Unknown` and `TooLarge`.
    async fn keep_alive(&self, sessions: &[u64], level: u32) -> Result<(), MetadataError>;
}
