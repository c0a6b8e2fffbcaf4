//! `0x05` access key -> user, `0x06` account id -> account, `0x0a` the records of accounts.
//!
//! Below [`LEVEL_OF_SEALED_SECRETS`](cairn_model::format_version::LEVEL_OF_SEALED_SECRETS) the row of
//! an access key has everything about its user, and the secret key in clear text. From that level on
//! it has the account id, the user, the status and the encrypted secret key. The account has the
//! rest.

use bytes::Bytes;
use cairn_wire::metadata::{Header, User};

use super::deletion::Forgotten;
use super::encoding::key_kind;
use super::{KeyKind, write_escaped};

/// An access key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserKey(pub String);

key_kind!(0x05: UserKey(Rest) => User);

/// An account id. Its row stays when the account has no access key any more. An account that gets a
/// new one under this id owns the same buckets and has the same deduplication domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountKey(pub String);

/// An account. Rows from before
/// [`LEVEL_OF_SEALED_SECRETS`](cairn_model::format_version::LEVEL_OF_SEALED_SECRETS) have only the
/// first two fields.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AccountRow {
    /// The access key of the account's root user, or nothing after it was removed.
    #[prost(string, tag = "1")]
    pub access_key: String,
    /// The deduplication domain.
    #[prost(uint64, tag = "2")]
    pub domain: u64,
    /// The name that listings show.
    #[prost(string, tag = "3")]
    pub display_name: String,
    /// The email address.
    #[prost(string, tag = "4")]
    pub email: String,
    /// Whether the account administers the cluster.
    #[prost(bool, tag = "5")]
    pub root: bool,
    /// Validated settings that have no effect yet.
    #[prost(message, repeated, tag = "6")]
    pub extra: Vec<Header>,
    /// The revision of the account's records, or nothing if there never was one.
    #[prost(bytes = "bytes", tag = "7")]
    pub revision: Bytes,
    /// The number in ARNs, or 0 if that is the domain.
    #[prost(uint64, tag = "8")]
    pub number: u64,
    /// The row version of the last change of this row by `PutUser` or `RemoveUser` (12 bytes), or nothing below feature
    /// level 8.
    #[prost(bytes = "bytes", tag = "9")]
    pub stamp: Bytes,
    /// What is known of deleted records, access keys and buckets.
    #[prost(message, optional, tag = "10")]
    pub forgotten: Option<Forgotten>,
}

/// A user, group, role or policy of an account.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordKey {
    /// The account id.
    pub account: String,
    /// The kind of record.
    pub kind: u8,
    /// The name, which is unique within the kind.
    pub name: String,
}

/// The document of a record. Only gateways read it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RecordRow {
    /// JSON.
    #[prost(bytes = "bytes", tag = "1")]
    pub document: Bytes,
    /// The row version of the last change (12 bytes), or nothing below feature level 8.
    #[prost(bytes = "bytes", tag = "2")]
    pub stamp: Bytes,
}

impl RecordKey {
    /// The start of all keys of one kind of record of an account.
    #[must_use]
    pub fn keys_of(account: &str, kind: u8) -> Vec<u8> {
        let mut prefix = vec![Self::PREFIX];
        write_escaped(account.as_bytes(), &mut prefix);
        prefix.push(kind);
        prefix
    }
}

key_kind!(0x0a: RecordKey { account: Escaped, kind: Fixed, name: Rest } => RecordRow);

key_kind!(0x06: AccountKey(Rest) => AccountRow);
