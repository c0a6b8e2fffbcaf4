//! The shard store of a storage node: segments, group commit, recovery, index and background work.
//!
//! ```text
//!  StorageNode (ShardService)            async; checks epochs and generations, selects the disk
//!   |  prepare / write / finish / delete / read
//!   v
//!  Volume  (one per disk)                blocking, without threads of its own
//!   |-- ledger      which units of which segment are free, live or dead      no I/O
//!   |-- format      the binary format of segments, records and tombstones    no I/O
//!   |-- commit      jobs -> merged writes -> one sync per file -> index -> acknowledgements
//!   |-- index       (incarnation, shard) -> place; a cache in an OrderedStore
//!   |-- recovery    rebuilds the index from the segments
//!   `-- background  reclaim (punch holes), compact, erase, scrub; one step at a time
//! ```
//!
//! Each disk has reader threads, writer threads, a committer thread, a background thread and a thread
//! for the reads of repair. They only call the steps of `Volume`. With [`Drive::Inline`] the same steps run on
//! the caller's thread, which makes simulations deterministic.
//!
//! Every operation on a disk is recorded in its `Activity`. The node isolates a disk that hangs or is slow, and opens a
//! failed disk again when it accepts writes.
//!
//! [`Rebuilder`] reconstructs a shard on one of the node's disks from shards on other disks.
//!
//! This crate does not know about buckets, users or HTTP. `docs/internals/storage-node.md` explains
//! the design and `docs/internals/formats/segment.md` the format on disk.

mod activity;
mod background;
pub mod counting;
mod format;
mod node;
mod rebuild;
pub mod registration;
mod settings;
mod thread_pool;
mod tuning;
pub mod upkeep;
mod volume;

pub use background::{BackgroundStep, Progress, ScrubReport};
pub use node::{
    DirectoryNotes, DiskReport, DiskSource, DiskState, DiskStatus, DiskTiming, MirroredIndex,
    PartitionUpdate, RowUpdate, StorageNode, Unerased, UnerasedReason, retry_pause,
};
pub use rebuild::Rebuilder;
pub use settings::{Drive, Settings, SettingsError};
pub use volume::offline::{OfflineDisk, OfflineShards, ScanEvent, ScanScope};
pub use volume::{
    Damage, IndexEngine, OpenError, RecordedCounter, ScrubCounts, VolumeIdentity, read_fence,
    restore_identity,
};
