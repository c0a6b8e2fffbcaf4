//! `0x10` sessions, `0x11` the replies to their commands, `0x12` the manifests that they staged.

use cairn_wire::metadata::Reply;

use super::encoding::key_kind;

/// A session id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionKey(pub u64);

/// A session that is open, or that has ended and still has rows to delete.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SessionRow {
    /// State-machine time when the session began.
    #[prost(uint64, tag = "1")]
    pub begun_ms: u64,
    /// The name of the gateway that uses it, for operators.
    #[prost(string, tag = "2")]
    pub gateway: String,
    /// The session has ended and its commands are refused. The row stays until its replies are
    /// deleted.
    #[prost(bool, tag = "3")]
    pub ended: bool,
    /// The replies up to this operation were deleted after the session's end.
    #[prost(uint64, tag = "4")]
    pub forgotten: u64,
    /// The session has written chunks that would not survive the loss of a node.
    #[prost(bool, tag = "5")]
    pub is_degraded: bool,
}

key_kind!(0x10: SessionKey(Fixed) => SessionRow);

/// The idempotency key of a command, under which its reply is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutcomeKey {
    /// The session.
    pub session: u64,
    /// The operation.
    pub operation: u64,
}

key_kind!(0x11: OutcomeKey { session: Fixed, operation: Fixed } => Reply);

/// A manifest that a session has staged and that no object or part uses yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StagedKey {
    /// The session.
    pub session: u64,
    /// The manifest.
    pub manifest: [u8; 16],
}

/// The size of a staged manifest so far, and the bucket that it is for.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct StagedRow {
    /// The number of pages so far. They are staged in order.
    #[prost(uint32, tag = "1")]
    pub pages: u32,
    /// The length in bytes so far.
    #[prost(uint64, tag = "2")]
    pub length: u64,
    /// The bucket that the content is for.
    #[prost(uint64, tag = "3")]
    pub bucket: u64,
    /// The domain of the bucket, which is needed even after the bucket is deleted.
    #[prost(uint64, tag = "4")]
    pub domain: u64,
}

key_kind!(0x12: StagedKey { session: Fixed, manifest: Fixed } => StagedRow);
