//! The rows of replication.
//!
//! ```text
//!   0x67  bucket, destination                       a destination and the position of its reader
//!   0x68  destination, key, inverted version        what the destination has of a version
//!   0x69  as 0x68                                   exists if that row has a failure
//!   0x6a  name                                      a target
//! ```

use cairn_model::RowVersion;
use cairn_wire::metadata::{Destination, Replica, Target};

use super::encoding::key_kind;
use super::{KeyKind, Present, write_escaped};

/// A destination of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DestinationKey {
    /// The id of the source bucket.
    pub bucket: u64,
    /// The id of the destination.
    pub id: RowVersion,
}

impl DestinationKey {
    /// The start of all destinations of a bucket.
    #[must_use]
    pub fn keys_of(bucket: u64) -> Vec<u8> {
        let mut prefix = vec![Self::PREFIX];
        prefix.extend_from_slice(&bucket.to_be_bytes());
        prefix
    }
}

key_kind!(0x67: DestinationKey { bucket: Fixed, id: Fixed } => Destination);

/// A version in a destination. The versions of a key are in order, the newest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaKey {
    /// The id of the destination.
    pub destination: RowVersion,
    /// The S3 key.
    pub key: Vec<u8>,
    /// The version in the source bucket.
    pub version: RowVersion,
}

fn rows_of_destination(prefix: u8, destination: RowVersion) -> Vec<u8> {
    let mut out = vec![prefix];
    out.extend_from_slice(&destination.to_bytes());
    out
}

impl ReplicaKey {
    /// The start of all rows of a destination.
    #[must_use]
    pub fn keys_of(destination: RowVersion) -> Vec<u8> {
        rows_of_destination(Self::PREFIX, destination)
    }

    /// The start of all rows of one S3 key.
    #[must_use]
    pub fn versions_of(destination: RowVersion, key: &[u8]) -> Vec<u8> {
        let mut out = Self::keys_of(destination);
        write_escaped(key, &mut out);
        out
    }
}

key_kind!(0x68: ReplicaKey { destination: Fixed, key: Escaped, version: Inverted } => Replica);

/// A version whose replication has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedKey(pub ReplicaKey);

impl FailedKey {
    /// The start of all failures of a destination.
    #[must_use]
    pub fn keys_of(destination: RowVersion) -> Vec<u8> {
        rows_of_destination(Self::PREFIX, destination)
    }
}

key_kind!(0x69: FailedKey(Nested) => Present);

/// The name of a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetKey(pub String);

key_kind!(0x6a: TargetKey(Rest) => Target);
