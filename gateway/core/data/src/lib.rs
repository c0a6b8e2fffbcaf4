//! The chunk data path: it stores bodies as durable shards and reads shards back as checked bytes.
//!
//! ```text
//!  PUT  body ─> Source ─> writer ── stripes ──> chunk_writer ── cells ──> k+m disks (nodes)
//!                 │          │ cut, CRC, encrypt     │ SHA-256, codec, receipts ─> ack rule
//!                 └ Verified ┴─> manifest ── extents (staged pages) ──> the commit
//!
//!  GET  object row ─> layout ── runs ──> reader ── stripes ──> chunk_reader ── cells <── any k disks
//!                                          │ CRC of whole chunks,    └ every cell against the table
//!                                          │ decrypt
//!                                          └─> ReadBody: checked bytes, or an aborted connection
//! ```
//!
//! Writers and readers work inside a [session] and find the disks of a chunk with a cached [view]. Each
//! holds a fixed number of stripes, whatever the length of the object.

pub mod ack;
pub mod archived;
pub mod chunk_reader;
mod chunk_writer;
mod client_rate;
pub mod compression;
pub mod content_digest;
mod decryption;
pub mod documents;
pub mod error;
mod frames;
pub mod hashing;
pub mod key_service;
pub mod layout;
pub mod lost_chunks;
pub mod manifest;
pub mod memory;
pub mod metadata;
pub mod nodes;
pub mod origin;
pub mod pieces;
mod proven;
pub mod range_checksum;
pub mod read_body;
pub mod readability;
pub mod reader;
pub mod reader_row;
pub mod recoding;
pub mod response_memory;
#[cfg(test)]
mod rig;
pub mod session;
pub mod shard_census;
pub mod stored_chunk;
pub mod stored_form;
mod table_cache;
pub mod takeover;
mod traced_shards;
pub mod tuning;
mod unresponsive;
pub mod view;
pub mod wanted_chunks;
pub mod window;
mod write_queue;
pub mod writer;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use cairn_model::DiskId;
use cairn_rpc::{ShardError, ShardRoutes};
use cairn_world::Clock;
use tokio::sync::Semaphore;

pub use cairn_world::token_bucket;
pub use frames::Frames;

use crate::hashing::Hashing;
use crate::memory::{MemoryPools, RequestMemory};
use crate::metadata::{CommitError, Metadata, QueryError};

/// The shared state of all reads and writes.
#[derive(Debug)]
pub struct DataPath {
    /// The client of the metadata group.
    pub metadata: Metadata,
    /// The disks, with a short memory of their failures and latencies.
    pub nodes: nodes::Nodes,
    /// The cached view of the cluster.
    pub views: Arc<view::Views>,
    /// Reads the pages of long manifests.
    pub pages: layout::Pages,
    /// The clock for all timeouts.
    pub clock: Arc<dyn Clock>,
    /// Computes the MD5 and the SHA-256 of long bodies.
    pub hashing: Hashing,
    /// The chunks that are being written, and those that wait for the disks.
    pub(crate) write_queues: write_queue::WriteQueues,
    /// The memory for uploads and downloads.
    pub(crate) memory: MemoryPools,
    /// The part of the memory that jobs may use.
    pub(crate) job_memory: window::JobMemory,
    /// The chunks with proven cell tables.
    pub(crate) proven: proven::ProvenTables,
    /// The cell tables of recent reads.
    pub(crate) tables: table_cache::TableCache,
    /// The chunks and manifests in which reads have met lost data.
    pub(crate) losses: readability::KnownLosses,
    /// The lost chunks for which clients wait.
    pub wanted: wanted_chunks::WantedChunks,
    /// The checksums up to places inside of chunks.
    pub(crate) cuts: range_checksum::KnownCuts,
    /// The KiB that responses may take for longer steps.
    pub(crate) reading_far_ahead: Arc<Semaphore>,
}

impl DataPath {
    /// Creates a data path to these disks. It contacts neither disks nor metadata before the first request.
    #[must_use]
    pub fn new(
        metadata: Metadata,
        disks: Arc<dyn ShardRoutes>,
        clock: Arc<dyn Clock>,
        hashing: Hashing,
    ) -> Self {
        Self {
            nodes: nodes::Nodes::new(disks, Arc::clone(&clock)),
            views: Arc::new(view::Views::new(metadata.clone(), Arc::clone(&clock))),
            pages: layout::Pages::new(metadata.clone()),
            clock,
            hashing,
            write_queues: write_queue::WriteQueues::default(),
            memory: MemoryPools::new(RequestMemory::default()),
            job_memory: window::JobMemory::new(RequestMemory::default().uploads),
            proven: proven::ProvenTables::default(),
            tables: table_cache::TableCache::new(tuning::TABLE_CACHE_MAX),
            losses: readability::KnownLosses::default(),
            wanted: wanted_chunks::WantedChunks::default(),
            cuts: range_checksum::KnownCuts::default(),
            reading_far_ahead: read_body::far_ahead_pool(RequestMemory::default()),
            metadata,
        }
    }

    /// Limits the memory of uploads and downloads.
    #[must_use]
    pub fn with_memory(mut self, mut memory: RequestMemory) -> Self {
        let tables = (memory.read_ahead / 8).min(tuning::TABLE_CACHE_MAX);
        memory.read_ahead -= tables;
        self.tables = table_cache::TableCache::new(tables);
        self.reading_far_ahead = read_body::far_ahead_pool(memory);
        self.memory = MemoryPools::new(memory);
        self.job_memory = window::JobMemory::new(memory.uploads);
        self
    }

    /// The error of a write for which too few disks are available.
    fn not_enough_disks(&self) -> WriteError {
        if self.nodes.lacks_descriptors() {
            return WriteError::NoDescriptors;
        }
        WriteError::NotEnoughDisks {
            missing: self.nodes.missing(),
        }
    }

    /// Waits for a shard call for at most `patience`, and then fails with `Unavailable`.
    async fn within<T>(
        &self,
        patience: Duration,
        call: impl Future<Output = Result<T, ShardError>>,
    ) -> Result<T, ShardError> {
        tokio::select! {
            biased;
            outcome = call => outcome,
            () = self.clock.sleep(patience) => {
                Err(ShardError::Unavailable("the storage node did not answer in time".to_owned()))
            }
        }
    }
}

/// Why a body was not stored. Nothing was committed.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// Too few disks accept the chunk to meet the ack rule. The client can try again later.
    #[error("too few disks are available to store a chunk")]
    NotEnoughDisks {
        /// The disks that do not answer or fail.
        missing: Vec<DiskId>,
    },
    /// The ack rule cannot be met because disks are full. Trying again does not help until space is freed or added.
    #[error("too few disks have free space for a chunk")]
    Full,
    /// A process with disks has reached its limit of open files. The client can try again later.
    #[error("a server has run out of file descriptors")]
    NoDescriptors,
    /// Other uploads hold the memory. The client can try again later.
    #[error("other uploads use all memory")]
    NoMemory,
    /// More chunks wait for the disks than they can write soon. The client can try again later.
    #[error("too many uploads are waiting for the disks")]
    Overloaded,
    /// The body is incomplete or failed its verification.
    #[error("{0}")]
    Body(#[source] cairn_objects::S3Error),
    /// The metadata refused the command or could not be reached.
    #[error(transparent)]
    Commit(#[from] CommitError),
    /// A query to the metadata failed.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// A bug, or a failure of the gateway process.
    #[error("internal error: {0}")]
    Internal(String),
}

/// Why bytes could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// A chunk is lost by the [rule](cairn_placement::LossRule): waiting cannot help.
    #[error("a chunk is lost, because too many of its shards are damaged or missing")]
    Lost,
    /// Too few intact shards of a chunk can be read now, or its bytes fail a check. It may be readable later.
    #[error("too few shards of a chunk can be read")]
    Unavailable,
    /// The disks work, but have more reads than they can serve in time.
    #[error("too many reads are waiting for the disks")]
    Busy,
    /// A query to the metadata failed, or its answer is malformed.
    #[error(transparent)]
    Query(#[from] QueryError),
}
