//! `0x0c` account number -> account, `0x0d` (account, stamp) -> something of the account that was deleted.
//!
//! Another site may still have what was deleted here. The stamp shows which of both is newer.

use bytes::Bytes;
use cairn_model::RowVersion;

use super::encoding::key_kind;
use super::{KeyKind, write_escaped};

/// A drawn number of an account, which no other account gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountNumberKey(pub u64);

/// The account with a number.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AccountNumberRow {
    /// The account id.
    #[prost(string, tag = "1")]
    pub account: String,
}

key_kind!(0x0c: AccountNumberKey(Fixed) => AccountNumberRow);

/// A deletion. Those of an account are in the order of their stamps.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeletionKey {
    /// The account id.
    pub account: String,
    /// The row version of the deletion.
    pub stamp: RowVersion,
}

/// What was deleted.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct DeletionRow {
    /// The kind of record, or [`ACCESS_KEY`] or [`BUCKET`].
    #[prost(uint32, tag = "1")]
    pub kind: u32,
    /// The name of the record or bucket, or the access key.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The number of the account's deletions before this one.
    #[prost(uint64, tag = "3")]
    pub number: u64,
}

/// The kind of access keys. Those of records are lower.
pub const ACCESS_KEY: u32 = 256;
/// The kind of buckets.
pub const BUCKET: u32 = 257;

impl DeletionKey {
    /// The start of all keys of an account.
    #[must_use]
    pub fn keys_of(account: &str) -> Vec<u8> {
        let mut prefix = vec![Self::PREFIX];
        write_escaped(account.as_bytes(), &mut prefix);
        prefix
    }
}

key_kind!(0x0d: DeletionKey { account: Escaped, stamp: Fixed } => DeletionRow);

/// How far the oldest deletions of an account were forgotten.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Forgotten {
    /// The stamp of the last one (12 bytes), or nothing.
    #[prost(bytes = "bytes", tag = "1")]
    pub last: Bytes,
    /// The number of all deletions of the account so far.
    #[prost(uint64, tag = "2")]
    pub deletions: u64,
    /// How many of them were forgotten.
    #[prost(uint64, tag = "3")]
    pub count: u64,
}
