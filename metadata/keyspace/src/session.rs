//! `0x10` sessions, `0x11` the replies to their commands, `0x12` the manifests that they staged.

use cairn_wire::metadata::Reply;

use super::{KeyKind, last, read_stamp, read_u64};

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

impl KeyKind for SessionKey {
    const PREFIX: u8 = 0x10;
    type Row = SessionRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        read_u64(fields).and_then(last).map(Self)
    }
}

/// The idempotency key of a command, under which its reply is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutcomeKey {
    /// The session.
    pub session: u64,
    /// The operation.
    pub operation: u64,
}

impl KeyKind for OutcomeKey {
    const PREFIX: u8 = 0x11;
    type Row = Reply;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.session.to_be_bytes());
        out.extend_from_slice(&self.operation.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (session, rest) = read_u64(fields)?;
        let (operation, rest) = read_u64(rest)?;
        rest.is_empty().then_some(Self { session, operation })
    }
}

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

impl KeyKind for StagedKey {
    const PREFIX: u8 = 0x12;
    type Row = StagedRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.session.to_be_bytes());
        out.extend_from_slice(&self.manifest);
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (session, rest) = read_u64(fields)?;
        let (manifest, rest) = read_stamp(rest)?;
        rest.is_empty().then_some(Self { session, manifest })
    }
}
