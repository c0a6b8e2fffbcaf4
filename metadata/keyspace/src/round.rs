//! The rows of other sites that wait for their round, and what a site keeps for the rounds of other sites.
//!
//! ```text
//!   0x7b   member -> the inbox of a peer
//!   0x7c   (inbox, owner, bucket) -> a queue
//!   0x7d   (queue, position) -> a waiting row
//!   0x7e   (queue, key, version, position) -> finds the waiting rows of a key
//!   0x7f   (name, owner, kind, key, version) -> an owed version
//!   0x80   bucket -> its holds
//!   0x81   (hold, number) -> a content that a hold keeps
//!   0x82   (name, owner, member) -> settings that wait for owed deletions
//! ```

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_wire::metadata::{
    BucketQueue, Content, Inbox, OwedKind, OwedVersion, SharedBucket, SharedRow,
};

use super::encoding::{Encoding, Escaped, Fixed, Nested, key_kind};
use super::site::{SharedBucketKey, TombstoneKey};
use super::{KeyKind, Present, write_escaped};

fn keys_after(prefix: u8, position: RowVersion) -> Vec<u8> {
    [[prefix].as_slice(), &position.to_bytes()].concat()
}

/// The inbox of the peer with this member number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InboxKey(pub u32);

key_kind!(0x7b: InboxKey(Fixed) => Inbox);

/// The queue of a bucket in an inbox. It exists while it has rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueKey {
    /// The id of the inbox.
    pub inbox: RowVersion,
    /// The bucket. The queue of an account's records has an empty name.
    pub bucket: SharedBucketKey,
}

impl QueueKey {
    /// The start of the keys of all queues in an inbox.
    #[must_use]
    pub fn keys_of(inbox: RowVersion) -> Vec<u8> {
        keys_after(Self::PREFIX, inbox)
    }

    /// The start of the keys of an account's queues in an inbox.
    #[must_use]
    pub fn keys_of_owner(inbox: RowVersion, owner: &str) -> Vec<u8> {
        let mut prefix = Self::keys_of(inbox);
        write_escaped(owner.as_bytes(), &mut prefix);
        prefix
    }
}

impl KeyKind for QueueKey {
    const PREFIX: u8 = 0x7c;
    type Row = BucketQueue;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.inbox.to_bytes());
        write_escaped(self.bucket.owner.as_bytes(), out);
        write_escaped(self.bucket.name.as_bytes(), out);
    }

    fn read(mut fields: &[u8]) -> Option<Self> {
        let rest = &mut fields;
        let inbox = Fixed::read(rest)?;
        let owner = Escaped::read(rest)?;
        let name = Escaped::read(rest)?;
        let bucket = SharedBucketKey { name, owner };
        rest.is_empty().then_some(Self { inbox, bucket })
    }
}

/// A row in a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueuedKey {
    /// The id of the queue.
    pub queue: RowVersion,
    /// The position at which the row has arrived.
    pub position: RowVersion,
}

impl QueuedKey {
    /// The place of the bucket's own row in the round.
    #[must_use]
    pub fn of_sealed_bucket(queue: RowVersion) -> Self {
        let position = RowVersion::of_entry(0, 0);
        Self { queue, position }
    }

    /// The place of the bucket's own row among the rows that follow the round.
    #[must_use]
    pub fn of_later_bucket(queue: RowVersion) -> Self {
        let position = RowVersion::of_entry(0, 1);
        Self { queue, position }
    }
}

/// A row of another site that waits for its round.
#[derive(Clone, PartialEq, prost::Message)]
pub struct QueuedRow {
    /// The row as the peer has sent it.
    #[prost(message, optional, tag = "1")]
    pub row: Option<SharedRow>,
    /// The vector of the peer when it read the row.
    #[prost(bytes = "bytes", tag = "2")]
    pub vector: Bytes,
    /// The content with the chunks of this site. It holds their references.
    #[prost(message, optional, tag = "3")]
    pub attached: Option<Content>,
    /// The domain of those chunks.
    #[prost(uint64, tag = "4")]
    pub domain: u64,
    /// The position of a later row that makes this one unnecessary. A round that reaches that far skips this row.
    #[prost(bytes = "bytes", tag = "5")]
    pub superseded: Bytes,
    /// Whether the peer cannot read the content.
    #[prost(bool, tag = "6")]
    pub is_unreadable: bool,
    /// The bytes that the row adds to [`BucketQueue::missing_bytes`].
    #[prost(uint64, tag = "7")]
    pub missing_bytes: u64,
    /// The domain of the chunks at the peer.
    #[prost(uint64, tag = "8")]
    pub sender_domain: u64,
}

key_kind!(0x7d: QueuedKey { queue: Fixed, position: Fixed } => QueuedRow);

/// Finds the waiting rows of a version and of its annotations. A record of an account has its kind as the key, no version,
/// and its name as the annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueuedNameKey {
    /// The row.
    pub row: QueuedKey,
    /// The S3 key.
    pub key: Vec<u8>,
    /// The version.
    pub version: RowVersion,
    /// The name of the annotation. It is empty for the version itself.
    pub annotation: String,
}

impl QueuedNameKey {
    /// The start of the keys with the same S3 key.
    #[must_use]
    pub fn keys_of_key(&self) -> Vec<u8> {
        let mut prefix = keys_after(Self::PREFIX, self.row.queue);
        write_escaped(&self.key, &mut prefix);
        prefix
    }

    /// The start of the keys with the same version.
    #[must_use]
    pub fn keys_of_version(&self) -> Vec<u8> {
        [self.keys_of_key().as_slice(), &self.version.to_bytes()].concat()
    }

    /// The start of the keys with the same version and annotation.
    #[must_use]
    pub fn keys_of_name(&self) -> Vec<u8> {
        let mut prefix = self.keys_of_version();
        write_escaped(self.annotation.as_bytes(), &mut prefix);
        prefix
    }
}

impl KeyKind for QueuedNameKey {
    const PREFIX: u8 = 0x7e;
    type Row = Present;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.row.queue.to_bytes());
        write_escaped(&self.key, out);
        out.extend_from_slice(&self.version.to_bytes());
        write_escaped(self.annotation.as_bytes(), out);
        out.extend_from_slice(&self.row.position.to_bytes());
    }

    fn read(mut fields: &[u8]) -> Option<Self> {
        let rest = &mut fields;
        let queue = Fixed::read(rest)?;
        let key = Escaped::read(rest)?;
        let version = Fixed::read(rest)?;
        let annotation = Escaped::read(rest)?;
        let position = Fixed::read(rest)?;
        rest.is_empty().then_some(Self {
            row: QueuedKey { queue, position },
            key,
            version,
            annotation,
        })
    }
}

/// A version or a deletion that the vector covers, but that is not merged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwedKey {
    /// Why it is owed.
    pub kind: OwedKind,
    /// The version.
    pub name: TombstoneKey,
}

impl OwedKey {
    /// The start of the keys of a bucket.
    #[must_use]
    pub fn keys_of(bucket: &SharedBucketKey) -> Vec<u8> {
        let mut prefix = vec![Self::PREFIX];
        bucket.write(&mut prefix);
        prefix
    }

    /// The start of the keys with the same kind and S3 key.
    #[must_use]
    pub fn keys_of_key(&self) -> Vec<u8> {
        let mut prefix = self.encode();
        prefix.truncate(prefix.len() - RowVersion::LEN);
        prefix
    }
}

impl KeyKind for OwedKey {
    const PREFIX: u8 = 0x7f;
    type Row = OwedVersion;

    fn write(&self, out: &mut Vec<u8>) {
        self.name.bucket.write(out);
        out.push(self.kind as u8);
        write_escaped(&self.name.key, out);
        out.extend_from_slice(&self.name.version.to_bytes());
    }

    fn read(mut fields: &[u8]) -> Option<Self> {
        let rest = &mut fields;
        let bucket = Nested::read(rest)?;
        let kind: u8 = Fixed::read(rest)?;
        let key = Escaped::read(rest)?;
        let version = Fixed::read(rest)?;
        rest.is_empty().then_some(Self {
            kind: OwedKind::try_from(i32::from(kind)).ok()?,
            name: TombstoneKey {
                bucket,
                key,
                version,
            },
        })
    }
}

/// The holds of the bucket with this id. The row can outlast the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HoldsKey(pub u64);

/// The holds of a bucket.
#[derive(Clone, PartialEq, prost::Message)]
pub struct HoldsRow {
    /// At most one for each peer has not ended.
    #[prost(message, repeated, tag = "1")]
    pub holds: Vec<Hold>,
}

/// Keeps the contents that a peer still needs for a round.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Hold {
    /// The position at which the hold began (12 bytes).
    #[prost(bytes = "bytes", tag = "1")]
    pub position: Bytes,
    /// The peer.
    #[prost(uint32, tag = "2")]
    pub member: u32,
    /// The id that the peer has chosen.
    #[prost(uint64, tag = "3")]
    pub id: u64,
    /// A vector of the versions that the peer has.
    #[prost(bytes = "bytes", tag = "4")]
    pub known: Bytes,
    /// The newest stamp of the round, or empty if the round can still grow.
    #[prost(bytes = "bytes", tag = "5")]
    pub newest: Bytes,
    /// The state-machine time at which the hold ends.
    #[prost(uint64, tag = "6")]
    pub end_ms: u64,
    /// The number of contents that it keeps.
    #[prost(uint64, tag = "7")]
    pub contents: u64,
    /// Their length.
    #[prost(uint64, tag = "8")]
    pub bytes: u64,
}

key_kind!(0x80: HoldsKey(Fixed) => HoldsRow);

/// A content that a hold keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptKey {
    /// The position of the hold.
    pub hold: RowVersion,
    /// Counts the contents of the hold, from 1. The highest is released first.
    pub number: u64,
}

/// The content of a version or of an annotation that is gone. The row holds its references.
#[derive(Clone, PartialEq, prost::Message)]
pub struct KeptRow {
    /// The domain of the chunks.
    #[prost(uint64, tag = "1")]
    pub domain: u64,
    /// The content.
    #[prost(message, optional, tag = "2")]
    pub content: Option<Content>,
    /// The manifest of the version's annotations, or empty.
    #[prost(bytes = "bytes", tag = "3")]
    pub annotations: Bytes,
    /// The length of the content and of the annotations.
    #[prost(uint64, tag = "4")]
    pub length: u64,
}

key_kind!(0x81: KeptKey { hold: Fixed, number: Fixed } => KeptRow);

/// The settings that a peer has sent for a bucket with owed deletions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WithheldKey {
    /// The bucket.
    pub bucket: SharedBucketKey,
    /// The peer.
    pub member: u32,
}

impl WithheldKey {
    /// The start of the keys of a bucket.
    #[must_use]
    pub fn keys_of(bucket: &SharedBucketKey) -> Vec<u8> {
        let mut prefix = vec![Self::PREFIX];
        bucket.write(&mut prefix);
        prefix
    }
}

/// A bucket row that grants access, and is merged once the deletions before it are.
#[derive(Clone, PartialEq, prost::Message)]
pub struct WithheldRow {
    /// The row as the peer has sent it.
    #[prost(message, optional, tag = "1")]
    pub bucket: Option<SharedBucket>,
    /// The vector of the peer when it read the row.
    #[prost(bytes = "bytes", tag = "2")]
    pub sender: Bytes,
    /// The vector of this site before it covered the row.
    #[prost(bytes = "bytes", tag = "3")]
    pub own: Bytes,
}

key_kind!(0x82: WithheldKey { bucket: Nested, member: Fixed } => WithheldRow);
