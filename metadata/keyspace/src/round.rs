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

use super::site::{SharedBucketKey, TombstoneKey};
use super::{KeyKind, Present, last, read_escaped, read_u32, read_u64, write_escaped};

fn read_position(fields: &[u8]) -> Option<(RowVersion, &[u8])> {
    let (position, rest) = fields.split_at_checked(RowVersion::LEN)?;
    Some((RowVersion::from_bytes(position)?, rest))
}

fn read_text(fields: &[u8]) -> Option<(String, &[u8])> {
    let (text, rest) = read_escaped(fields)?;
    Some((String::from_utf8(text).ok()?, rest))
}

fn keys_after(prefix: u8, position: RowVersion) -> Vec<u8> {
    [[prefix].as_slice(), &position.to_bytes()].concat()
}

/// The inbox of the peer with this member number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InboxKey(pub u32);

impl KeyKind for InboxKey {
    const PREFIX: u8 = 0x7b;
    type Row = Inbox;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        read_u32(fields).and_then(last).map(Self)
    }
}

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

    fn read(fields: &[u8]) -> Option<Self> {
        let (inbox, rest) = read_position(fields)?;
        let (owner, rest) = read_text(rest)?;
        let name = read_text(rest).and_then(last)?;
        let bucket = SharedBucketKey { name, owner };
        Some(Self { inbox, bucket })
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

impl KeyKind for QueuedKey {
    const PREFIX: u8 = 0x7d;
    type Row = QueuedRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.queue.to_bytes());
        out.extend_from_slice(&self.position.to_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (queue, rest) = read_position(fields)?;
        let position = read_position(rest).and_then(last)?;
        Some(Self { queue, position })
    }
}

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

    fn read(fields: &[u8]) -> Option<Self> {
        let (queue, rest) = read_position(fields)?;
        let (key, rest) = read_escaped(rest)?;
        let (version, rest) = read_position(rest)?;
        let (annotation, rest) = read_text(rest)?;
        let position = read_position(rest).and_then(last)?;
        Some(Self {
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

    fn read(fields: &[u8]) -> Option<Self> {
        let (name, rest) = read_text(fields)?;
        let (owner, rest) = read_text(rest)?;
        let (kind, rest) = rest.split_first()?;
        let (key, rest) = read_escaped(rest)?;
        Some(Self {
            kind: OwedKind::try_from(i32::from(*kind)).ok()?,
            name: TombstoneKey {
                bucket: SharedBucketKey { name, owner },
                key,
                version: read_position(rest).and_then(last)?,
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

impl KeyKind for HoldsKey {
    const PREFIX: u8 = 0x80;
    type Row = HoldsRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        read_u64(fields).and_then(last).map(Self)
    }
}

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

impl KeyKind for KeptKey {
    const PREFIX: u8 = 0x81;
    type Row = KeptRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.hold.to_bytes());
        out.extend_from_slice(&self.number.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (hold, rest) = read_position(fields)?;
        let number = read_u64(rest).and_then(last)?;
        Some(Self { hold, number })
    }
}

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

impl KeyKind for WithheldKey {
    const PREFIX: u8 = 0x82;
    type Row = WithheldRow;

    fn write(&self, out: &mut Vec<u8>) {
        self.bucket.write(out);
        out.extend_from_slice(&self.member.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (name, rest) = read_text(fields)?;
        let (owner, rest) = read_text(rest)?;
        let member = read_u32(rest).and_then(last)?;
        let bucket = SharedBucketKey { name, owner };
        Some(Self { bucket, member })
    }
}
