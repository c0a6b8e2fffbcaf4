//! `0x60` position -> a change of the change log, `0x61` the end of what was deleted from the log, `0x62` name -> a
//! reader of the log.

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_wire::metadata::ChangeRecord;

use super::encoding::key_kind;

/// The position of a change: a row version that the change has drawn. Positions rise in the order in
/// which changes are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangeKey(pub RowVersion);

key_kind!(0x60: ChangeKey(Fixed) => ChangeRecord);

/// The key of [`TrimmedRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrimmedKey;

/// How far the log was trimmed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TrimmedRow {
    /// The position of the last change that was deleted (12 bytes). A reader at an earlier position
    /// has missed changes.
    #[prost(bytes = "bytes", tag = "1")]
    pub last: Bytes,
    /// The number of all changes that were deleted.
    #[prost(uint64, tag = "2")]
    pub count: u64,
}

key_kind!(0x61: TrimmedKey => TrimmedRow);

/// The name of a reader of the change log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReaderKey(pub String);

/// Where a reader of the change log is.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ReaderRow {
    /// The row version of the entry that last changed the row.
    #[prost(bytes = "bytes", tag = "1")]
    pub revision: Bytes,
    /// JSON, which only gateways read.
    #[prost(bytes = "bytes", tag = "2")]
    pub document: Bytes,
    /// The last change that the reader has seen (12 bytes), or nothing. The log keeps what follows for longer.
    #[prost(bytes = "bytes", tag = "3")]
    pub position: Bytes,
}

key_kind!(0x62: ReaderKey(Rest) => ReaderRow);
