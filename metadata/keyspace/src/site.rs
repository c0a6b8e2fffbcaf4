//! The rows of a cluster that is one of several sites. Bucket ids differ between sites, so these rows name a bucket by its
//! name and its owner.
//!
//! ```text
//!   0x70   the progress of the exchange
//!   0x71   member -> whether it was removed
//!   0x72   (name, owner) -> the stamps of a bucket, or its tombstone
//!   0x73   (name, owner, key, version) -> the tombstone of a version
//!   0x74   position -> the key of a tombstone that was logged there
//!   0x75   a record, an access key or an annotation that has no ordinary row
//!   0x76   (bucket, key, version) -> a conflict
//!   0x77   (name, owner) -> a bucket whose name another one has
//!   0x78   an account, a record or an access key -> the stamps of its parts
//!   0x79   what merges have made stricter
//!   0x7a   (name, owner) -> the deleted bucket that had the name before
//! ```

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_wire::metadata::{
    Bucket, PartHistory, SharedBucket, SharedMember, SharedRow, SiteProgress, SiteRestriction,
};

use super::bucket::BucketNameRow;
use super::encoding::{Encoding, Fixed, Nested, Rest, key_kind};
use super::object::ObjectRow;
use super::user::RecordKey;
use super::version::VersionKey;
use super::{KeyKind, write_escaped};

/// The key of the progress. The stored row lacks the positions that only the change log tells, so that a write of a client
/// does not change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProgressKey;

key_kind!(0x70: ProgressKey => SiteProgress);

/// A site that is or was a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberKey(pub u32);

key_kind!(0x71: MemberKey(Fixed) => SharedMember);

/// A bucket, as all sites name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharedBucketKey {
    /// The name.
    pub name: String,
    /// The account that owns it.
    pub owner: String,
}

impl SharedBucketKey {
    /// The key of a bucket of this site.
    #[must_use]
    pub fn of(bucket: &Bucket) -> Self {
        Self {
            name: bucket.name.clone(),
            owner: bucket.owner.clone(),
        }
    }
}

/// What sites know about a bucket besides its own rows. A bucket from before the cluster became a site has no such row
/// until another site changes it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SharedBucketRow {
    /// The bucket. While this site has rows of it, the settings that those contain are left out.
    #[prost(message, optional, tag = "1")]
    pub bucket: Option<SharedBucket>,
    /// The position at which the row was last written (12 bytes).
    #[prost(bytes = "bytes", tag = "2")]
    pub position: Bytes,
}

key_kind!(0x72: SharedBucketKey { name: Escaped, owner: Escaped } => SharedBucketRow);

/// A version, as all sites name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TombstoneKey {
    /// The bucket.
    pub bucket: SharedBucketKey,
    /// The S3 key.
    pub key: Vec<u8>,
    /// The version.
    pub version: RowVersion,
}

/// A deleted version that not all sites have confirmed yet.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TombstoneRow {
    /// The version, its stamps, and the attributes that were changed after its creation.
    #[prost(message, optional, tag = "1")]
    pub row: Option<ObjectRow>,
    /// The position at which the row was last written (12 bytes).
    #[prost(bytes = "bytes", tag = "2")]
    pub position: Bytes,
}

key_kind!(0x73: TombstoneKey { bucket: Nested, key: Escaped, version: Fixed } => TombstoneRow);

/// The position at which a tombstone was written. Tombstones are purged in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PurgeKey(pub RowVersion);

/// Names a tombstone. If that has another position by now or is gone, only this row is purged.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PurgeRow {
    /// An encoded [`TombstoneKey`], [`SharedBucketKey`], [`FormerBucketKey`] or [`RegisterKey`].
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
}

key_kind!(0x74: PurgeKey(Fixed) => PurgeRow);

/// A register is a row that sites replace as a whole.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RegisterKey {
    /// An access key.
    AccessKey(String),
    /// A record of an account.
    Record(RecordKey),
    /// The annotation of a version that has this name.
    Annotation(TombstoneKey, String),
    /// The name of a local bucket.
    LocalBucket {
        /// The name.
        name: String,
        /// The site that has the bucket.
        member: u32,
    },
}

impl RegisterKey {
    /// The start of the keys of all local buckets.
    pub const LOCAL_BUCKETS: [u8; 2] = [Self::PREFIX, 10];
}

/// The tombstone of a register, the name of a local bucket, or an access key of another site that the root user of this one has too.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RegisterRow {
    /// The row as deltas have it.
    #[prost(message, optional, tag = "1")]
    pub row: Option<SharedRow>,
    /// The position at which the row was last written (12 bytes).
    #[prost(bytes = "bytes", tag = "2")]
    pub position: Bytes,
}

impl KeyKind for RegisterKey {
    const PREFIX: u8 = 0x75;
    type Row = RegisterRow;

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::AccessKey(access_key) => {
                out.push(1);
                out.extend_from_slice(access_key.as_bytes());
            }
            Self::Record(record) => {
                out.push(2);
                record.write(out);
            }
            Self::LocalBucket { name, member } => {
                out.push(10);
                out.extend_from_slice(&member.to_be_bytes());
                out.extend_from_slice(name.as_bytes());
            }
            Self::Annotation(version, name) => {
                out.push(3);
                version.write(out);
                out.extend_from_slice(name.as_bytes());
            }
        }
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (variant, mut fields) = fields.split_first()?;
        let rest = &mut fields;
        match variant {
            1 => Rest::read(rest).map(Self::AccessKey),
            2 => RecordKey::read(rest).map(Self::Record),
            10 => Some(Self::LocalBucket {
                member: Fixed::read(rest)?,
                name: Rest::read(rest)?,
            }),
            3 => Some(Self::Annotation(Nested::read(rest)?, Rest::read(rest)?)),
            _ => None,
        }
    }
}

/// The older version of a conflict. The row exists at most as long as the version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConflictKey(pub VersionKey);

/// A conflict.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ConflictRow {
    /// The newer version (12 bytes).
    #[prost(bytes = "bytes", tag = "1")]
    pub newer: Bytes,
    /// As [`ObjectRow::knew`], for the older version.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub knew: Option<Bytes>,
}

key_kind!(0x76: ConflictKey(Nested) => ConflictRow);

/// A bucket of another site whose name a local bucket or one of another owner has here. This row replaces its `0x20` row, so
/// clients cannot reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShadowedKey(pub SharedBucketKey);

impl ShadowedKey {
    /// The start of the keys of all buckets with a name.
    #[must_use]
    pub fn keys_of(name: &str) -> Vec<u8> {
        let mut prefix = vec![Self::PREFIX];
        write_escaped(name.as_bytes(), &mut prefix);
        prefix
    }
}

key_kind!(0x77: ShadowedKey(Nested) => BucketNameRow);

/// A row that sites merge part by part. Its history exists as long as the row or its tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryKey {
    /// An access key.
    AccessKey(String),
    /// A record of an account.
    Record(RecordKey),
    /// The account with this id.
    Account(String),
}

impl HistoryKey {
    /// The history of a register, if its kind has one.
    #[must_use]
    pub fn of(register: &RegisterKey) -> Option<Self> {
        match register {
            RegisterKey::AccessKey(access_key) => Some(Self::AccessKey(access_key.clone())),
            RegisterKey::Record(record) => Some(Self::Record(record.clone())),
            RegisterKey::Annotation(..) | RegisterKey::LocalBucket { .. } => None,
        }
    }
}

impl KeyKind for HistoryKey {
    const PREFIX: u8 = 0x78;
    type Row = PartHistory;

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::AccessKey(access_key) => {
                out.push(1);
                out.extend_from_slice(access_key.as_bytes());
            }
            Self::Record(record) => {
                out.push(2);
                record.write(out);
            }
            Self::Account(id) => {
                out.push(3);
                out.extend_from_slice(id.as_bytes());
            }
        }
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (variant, mut fields) = fields.split_first()?;
        let rest = &mut fields;
        match variant {
            1 => Rest::read(rest).map(Self::AccessKey),
            2 => RecordKey::read(rest).map(Self::Record),
            3 => Rest::read(rest).map(Self::Account),
            _ => None,
        }
    }
}

/// The key of the only [`RestrictionsRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestrictionsKey;

/// The last things that merges at this site have made stricter.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RestrictionsRow {
    /// The oldest one comes first.
    #[prost(message, repeated, tag = "1")]
    pub restrictions: Vec<SiteRestriction>,
}

key_kind!(0x79: RestrictionsKey => RestrictionsRow);

/// The deleted bucket that had this name before. Another site can still send versions that were written to it. The row
/// exists until all sites have confirmed its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerBucketKey(pub SharedBucketKey);

key_kind!(0x7a: FormerBucketKey(Nested) => SharedBucketRow);
