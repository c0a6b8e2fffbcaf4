//! The kinds of discrepancies that an audit can find.

use bytes::Bytes;
use cairn_keyspace::chunk::ChunkState;
use cairn_keyspace::chunk_index::{IncarnationKey, TotalKey, TotalRow};
use cairn_keyspace::missing::MissingKey;
use cairn_keyspace::pin::PinTarget;
use cairn_model::{ChunkId, Incarnation, RowVersion};

/// Something that does not agree with the other rows. The text is for operators. Stamps in it are
/// hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Discrepancy {
    /// The reference count of a chunk is wrong.
    #[error("{chunk:?} has {counted} references, but its row says {recorded}")]
    ChunkReferences {
        /// The chunk.
        chunk: ChunkId,
        /// The references that exist.
        counted: u64,
        /// The count in the chunk's row.
        recorded: u64,
    },
    /// A chunk has references and no row.
    #[error("{chunk:?} has {counted} references and no row")]
    ChunkWithoutRow {
        /// The chunk.
        chunk: ChunkId,
        /// The references that exist.
        counted: u64,
    },
    /// A chunk has references, but its state leads to its deletion.
    #[error("{chunk:?} has {refs} references, but its state is {state:?}")]
    ReferencedButNotLive {
        /// The chunk.
        chunk: ChunkId,
        /// The references.
        refs: u64,
        /// The state in its row.
        state: ChunkState,
    },
    /// A chunk is Live without any reference.
    #[error("{chunk:?} is Live without references")]
    LiveWithoutReferences {
        /// The chunk.
        chunk: ChunkId,
    },
    /// A chunk has no references, and its incarnation is not condemned exactly once. Its shards
    /// would never be deleted, or twice.
    #[error(
        "{chunk:?} has no references, and its incarnation {incarnation} is condemned {times} times"
    )]
    NotCondemnedOnce {
        /// The chunk.
        chunk: ChunkId,
        /// Its current incarnation.
        incarnation: Incarnation,
        /// The number of rows that condemn it.
        times: u64,
    },
    /// The current incarnation of a chunk with references is condemned.
    #[error("{chunk:?} has {refs} references, but its incarnation {incarnation} is condemned")]
    CondemnedButReferenced {
        /// The chunk.
        chunk: ChunkId,
        /// Its current incarnation.
        incarnation: Incarnation,
        /// The references that its row counts.
        refs: u64,
    },
    /// The row of a chunk and that of its condemned incarnation differ about the deletion.
    #[error("{chunk:?} is {state:?}, but the deletion of its incarnation is committed: {deleting}")]
    DeletionDiffers {
        /// The chunk.
        chunk: ChunkId,
        /// The state in its row.
        state: ChunkState,
        /// Whether the row of the incarnation says that the deletion is committed.
        deleting: bool,
    },
    /// The reference count of a manifest is wrong.
    #[error("manifest {:032x} has {counted} references, but its row says {recorded}", u128::from_be_bytes(*manifest))]
    ManifestReferences {
        /// The manifest.
        manifest: [u8; 16],
        /// The rows that name it.
        counted: u64,
        /// The count in its `0x40` row.
        recorded: u64,
    },
    /// No row names these pages of a manifest. They would never be deleted.
    #[error("no row names the pages {first} to below {end} of manifest {:032x}", u128::from_be_bytes(*manifest))]
    PagesUnreferenced {
        /// The manifest.
        manifest: [u8; 16],
        /// The first page.
        first: u32,
        /// The page after the last one.
        end: u32,
    },
    /// A row names pages of a manifest, and some of them are missing or there are others. Content
    /// is lost.
    #[error("pages {first} to below {end} of manifest {:032x} are referenced, but not all of them exist", u128::from_be_bytes(*manifest))]
    PagesMissing {
        /// The manifest.
        manifest: [u8; 16],
        /// The first page.
        first: u32,
        /// The page after the last one.
        end: u32,
    },
    /// Several rows name the same pages without a reference count.
    #[error("{times} rows name the pages {first} to below {end} of manifest {:032x}, which has no reference count", u128::from_be_bytes(*manifest))]
    PagesReferencedTwice {
        /// The manifest.
        manifest: [u8; 16],
        /// The first page.
        first: u32,
        /// The page after the last one.
        end: u32,
        /// The rows that name the pages.
        times: u64,
    },
    /// A part does not belong to exactly one upload.
    #[error("part {number} belongs to {times} uploads {:032x}", u128::from_be_bytes(*upload))]
    PartReferences {
        /// The stamp of the upload.
        upload: [u8; 16],
        /// The number of the part.
        number: u32,
        /// The number of uploads with this stamp.
        times: u64,
    },
    /// The bytes of a small object are missing, or they belong to no object or to several.
    #[error("{times} objects have the version {version:?}, whose bytes exist {rows} times")]
    InlineReferences {
        /// The version of the object.
        version: RowVersion,
        /// 0 if the bytes are lost.
        rows: u64,
        /// 0 if the bytes would never be deleted.
        times: u64,
    },
    /// Annotations belong to no version, or to several without a reference count.
    #[error("manifest {:032x} has {rows} annotations, but versions refer to {times}", u128::from_be_bytes(*manifest))]
    AnnotationReferences {
        /// The manifest.
        manifest: [u8; 16],
        /// The annotations that exist.
        rows: u64,
        /// 0 if they would never be deleted.
        times: u64,
    },
    /// The row of a version has a wrong number or length of its annotations. Some of them may be lost.
    #[error("the annotations with manifest {:032x} are not those that their version counts", u128::from_be_bytes(*manifest))]
    AnnotationTotals {
        /// The manifest.
        manifest: [u8; 16],
    },
    /// A lease is missing in the order of ends. It would never end.
    #[error("the lease of {chunk:?} is missing in the order of ends at {end_ms}")]
    LeaseNotInOrder {
        /// The chunk.
        chunk: ChunkId,
        /// When the lease ends.
        end_ms: u64,
    },
    /// The order of ends names a lease that does not exist or ends at another time.
    #[error("there is no lease of {chunk:?} that ends at {end_ms}")]
    LeaseEndAlone {
        /// The chunk.
        chunk: ChunkId,
        /// When the lease should end.
        end_ms: u64,
    },
    /// One of the two rows of a pin is missing.
    #[error("one of the two rows is missing for the pin of {target:?} by session {session}")]
    PinAlone {
        /// What is pinned.
        target: PinTarget,
        /// The session that pins it.
        session: u64,
    },
    /// An index key for missing shards does not exist. The chunk would not be repaired.
    #[error("the index of missing shards lacks {key:?}")]
    MissingNotIndexed {
        /// The key.
        key: MissingKey,
    },
    /// An index key does not follow from the row of its chunk.
    #[error("no chunk misses what the index says: {key:?}")]
    IndexedNotMissing {
        /// The key.
        key: MissingKey,
    },
    /// The index by incarnation lacks a chunk, or has a key that no chunk row has.
    #[error("the index by incarnation and the row of the chunk disagree: {key:?}")]
    IncarnationIndex {
        /// The key that is missing or too much.
        key: IncarnationKey,
    },
    /// A total of a partition is wrong.
    #[error("{key:?} has {counted:?}, but its row says {recorded:?}")]
    PartitionTotal {
        /// What the chunks have in common.
        key: TotalKey,
        /// The chunks that exist.
        counted: TotalRow,
        /// The row of the total.
        recorded: TotalRow,
    },
    /// The row of a chunk lists a missing shard twice.
    #[error("the row of {chunk:?} lists the missing shard {shard} twice")]
    MissingTwice {
        /// The chunk.
        chunk: ChunkId,
        /// The number of the shard.
        shard: u32,
    },
    /// The row of a bucket and that of its name do not refer to each other.
    #[error("bucket {id} and its name do not refer to each other")]
    BucketName {
        /// The id of the bucket.
        id: u64,
    },
    /// A bucket has another number of snapshots than its row says, or it lacks versioning. Held versions could be deleted.
    #[error("bucket {bucket} and its snapshots do not agree")]
    BucketSnapshots {
        /// The id of the bucket.
        bucket: u64,
    },
    /// A setting belongs to a bucket that does not exist or has no settings.
    #[error("bucket {bucket} does not know its setting of kind {kind}")]
    SettingAlone {
        /// The id of the bucket.
        bucket: u64,
        /// The kind of setting.
        kind: u8,
    },
    /// An access key belongs to no account, or it is not the one that its account names.
    #[error("access key {access_key} is not known to its account")]
    AccessKeyAlone {
        /// The access key.
        access_key: String,
    },
    /// The access key of an account's root user does not exist.
    #[error("the access key of the root user of account {account} does not exist")]
    AccountWithoutKey {
        /// The id of the account.
        account: String,
    },
    /// A record belongs to an account that does not exist or has no records.
    #[error("account {account} does not know its record of kind {kind}")]
    RecordAlone {
        /// The id of the account.
        account: String,
        /// The kind of record.
        kind: u8,
    },
    /// A usage counter is wrong.
    #[error("there are {counted} {counter}, but the usage counter says {recorded}")]
    Usage {
        /// What it counts, and for which bucket (by its id) or account (by its domain).
        counter: String,
        /// The number that exists.
        counted: u64,
        /// The number in the row.
        recorded: u64,
    },
    /// The change log has another number of changes than were logged and not trimmed.
    #[error("the change log has {counted} changes instead of {recorded}")]
    Changes {
        /// The changes that exist.
        counted: u64,
        /// The number that the counters lead to.
        recorded: u64,
    },
    /// The row that names the null version of a key, and the row of that version, do not agree. The
    /// version would not be found, or another write would not replace it.
    #[error("the null version of {} in bucket {bucket} is not named correctly", key.escape_ascii())]
    NullVersion {
        /// The id of the bucket.
        bucket: u64,
        /// The S3 key.
        key: Bytes,
    },
    /// An older version is newer than the newest version of its key, or it should be the newest.
    #[error("the versions of {} in bucket {bucket} are not in order", key.escape_ascii())]
    VersionOrder {
        /// The id of the bucket.
        bucket: u64,
        /// The S3 key.
        key: Bytes,
    },
    /// There are objects in a bucket that does not exist. Their references cannot be counted.
    #[error("there are objects in bucket {id}, which does not exist")]
    NoBucket {
        /// The id of the bucket.
        id: u64,
    },
    /// A row cannot be read.
    #[error("row {} cannot be read", key.escape_ascii())]
    Unreadable {
        /// Its key.
        key: Bytes,
    },
}
