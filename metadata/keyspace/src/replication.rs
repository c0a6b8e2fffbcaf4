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

use super::{KeyKind, Present, read_escaped, read_u64, write_escaped};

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

impl KeyKind for DestinationKey {
    const PREFIX: u8 = 0x67;
    type Row = Destination;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.bucket.to_be_bytes());
        out.extend_from_slice(&self.id.to_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (bucket, rest) = read_u64(fields)?;
        RowVersion::from_bytes(rest).map(|id| Self { bucket, id })
    }
}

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

impl KeyKind for ReplicaKey {
    const PREFIX: u8 = 0x68;
    type Row = Replica;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.destination.to_bytes());
        write_escaped(&self.key, out);
        out.extend(self.version.to_bytes().map(|byte| !byte));
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (destination, rest) = fields.split_at_checked(RowVersion::LEN)?;
        let (key, rest) = read_escaped(rest)?;
        let inverted = <[u8; RowVersion::LEN]>::try_from(rest).ok()?;
        Some(Self {
            destination: RowVersion::from_bytes(destination)?,
            key,
            version: RowVersion::from_bytes(&inverted.map(|byte| !byte))?,
        })
    }
}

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

impl KeyKind for FailedKey {
    const PREFIX: u8 = 0x69;
    type Row = Present;

    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
    }

    fn read(fields: &[u8]) -> Option<Self> {
        ReplicaKey::read(fields).map(Self)
    }
}

/// The name of a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetKey(pub String);

impl KeyKind for TargetKey {
    const PREFIX: u8 = 0x6a;
    type Row = Target;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.0.as_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        String::from_utf8(fields.to_vec()).ok().map(Self)
    }
}
