//! `0x0c` account number -> account, `0x0d` (account, stamp) -> something of the account that was deleted.
//!
//! Another site may still have what was deleted here. The stamp shows which of both is newer.

use bytes::Bytes;
use cairn_model::RowVersion;

use super::{KeyKind, last, read_escaped, read_u64, write_escaped};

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

impl KeyKind for AccountNumberKey {
    const PREFIX: u8 = 0x0c;
    type Row = AccountNumberRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        read_u64(fields).and_then(last).map(Self)
    }
}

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

impl KeyKind for DeletionKey {
    const PREFIX: u8 = 0x0d;
    type Row = DeletionRow;

    fn write(&self, out: &mut Vec<u8>) {
        write_escaped(self.account.as_bytes(), out);
        out.extend_from_slice(&self.stamp.to_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (account, stamp) = read_escaped(fields)?;
        Some(Self {
            account: String::from_utf8(account).ok()?,
            stamp: RowVersion::from_bytes(stamp)?,
        })
    }
}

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
