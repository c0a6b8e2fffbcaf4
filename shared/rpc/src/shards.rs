//! The interface of storage nodes: storing, reading, deleting and rebuilding shards.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{ChunkId, Coding, DiskId, Incarnation};
use futures_util::future::join_all;

/// What is known about a shard before its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardHeader {
    /// The disk to write to.
    pub disk: DiskId,
    /// The epoch of the partition row that names this disk.
    pub epoch: u64,
    /// The incarnation of the chunk. Each upload of a chunk has its own.
    pub incarnation: Incarnation,
    /// The shard number, from 0 to k + m - 1.
    pub shard: u8,
    /// The coding of the chunk.
    pub coding: Coding,
    /// The length of the whole chunk in bytes. The length of the shard is
    /// `coding.shard_len(chunk_len)`.
    pub chunk_len: u64,
}

/// What is known after the whole chunk was uploaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardTrailer {
    /// The chunk's id.
    pub chunk: ChunkId,
    /// The CRC-32C of every padded data cell, computed during the upload: k values per stripe,
    /// stripe by stripe.
    pub cell_table: Arc<[u32]>,
}

/// A shard of one cell whose content is known before its upload.
#[derive(Clone, Copy, Debug)]
pub struct WholeShard<'a> {
    /// The cell.
    pub cell: &'a Bytes,
    /// The trailer.
    pub trailer: &'a ShardTrailer,
}

/// Confirms that a shard is durable on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardReceipt {
    /// The disk.
    pub disk: DiskId,
    /// The incarnation.
    pub incarnation: Incarnation,
    /// The shard number.
    pub shard: u8,
}

/// A request to read consecutive cells of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardRead {
    /// The disk.
    pub disk: DiskId,
    /// The epoch of the partition row that the reader knows.
    pub epoch: u64,
    /// The chunk. If the record belongs to another chunk, it is corrupt.
    pub chunk: ChunkId,
    /// The incarnation.
    pub incarnation: Incarnation,
    /// The shard number.
    pub shard: u8,
    /// The first cell, which is the number of its stripe.
    pub first_cell: u64,
    /// The number of cells. Cells after the end of the shard are left out.
    pub cells: u32,
    /// Whether to return the chunk's cell table too.
    pub with_table: bool,
    /// What the caller does after this read.
    pub hint: ReadHint,
}

/// Tells a node what to read ahead. It never changes the result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadHint {
    /// The number of further cells that the caller will read next.
    pub ahead: u32,
}

/// Cells that were verified against their checksums.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardCells {
    /// The requested cells in order, padded as they are stored.
    pub cells: Vec<Bytes>,
    /// The CRC-32C of each cell, if it was computed in this process from these very bytes. The
    /// caller need not compute it again. It is `None` for cells from another process.
    pub checksums: Option<Vec<u32>>,
    /// The cell table, if it was requested.
    pub cell_table: Option<Arc<[u32]>>,
}

impl ShardCells {
    /// Adds the cells that follow these in the shard.
    #[must_use]
    pub fn followed_by(mut self, next: Self) -> Self {
        self.cells.extend(next.cells);
        let checksums = self.checksums.zip(next.checksums);
        Self {
            cells: self.cells,
            checksums: checksums.map(|(first, next)| [first, next].concat()),
            cell_table: self.cell_table.or(next.cell_table),
        }
    }
}

/// A committed order to delete all shards of one incarnation of a chunk from a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardDelete {
    /// The chunk.
    pub chunk: ChunkId,
    /// The incarnation. Others of the same chunk are not affected.
    pub incarnation: Incarnation,
}

/// Why a call failed, classified by what the caller can do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShardError {
    /// The caller's partition row is outdated. Refresh the partition table and try again.
    #[error("the partition epoch is outdated, the current one is {current}")]
    StaleEpoch {
        /// The epoch that the node knows.
        current: u64,
    },
    /// The disk does not belong to this node. Refresh the view of the cluster.
    #[error("the disk does not belong to this node")]
    NotMine,
    /// The disk does not have the shard. Reconstruct it from other shards.
    #[error("the shard is missing")]
    Missing,
    /// The shard failed its checks. Reconstruct it from other shards and report the damage.
    #[error("the shard is corrupt: {0}")]
    Corrupt(String),
    /// The disk has no space for client writes. Use other disks.
    #[error("the disk is full")]
    Full,
    /// Like `Full`, but other files have taken even the reserve. This is a fault of one disk, and no sign that the store
    /// is full.
    #[error("other files have filled the disk")]
    Filled,
    /// The disk has failed and accepts no writes until the node has opened it again.
    #[error("the disk has failed: {0}")]
    Failed(String),
    /// The node cannot be reached or did not answer in time.
    #[error("the storage node is unavailable: {0}")]
    Unavailable(String),
    /// The call violates the protocol, which is a bug of the caller.
    #[error("refused: {0}")]
    Refused(&'static str),
}

impl ShardError {
    /// Only this text crosses the network.
    const QUEUE_FULL: &str = "too many requests are waiting for the disk";

    /// The error of a disk that works, but has more requests than it can serve in time.
    #[must_use]
    pub fn queue_full() -> Self {
        Self::Unavailable(Self::QUEUE_FULL.to_owned())
    }

    /// Whether this is [`ShardError::queue_full`].
    #[must_use]
    pub fn is_queue_full(&self) -> bool {
        matches!(self, Self::Unavailable(why) if why == Self::QUEUE_FULL)
    }
}

/// The shard store of one node.
#[boxed]
pub trait ShardService: Send + Sync + std::fmt::Debug {
    /// Reserves space for a shard. Nothing is stored before [`ShardUpload::finish`].
    ///
    /// # Errors
    /// `Full`, `Filled`, `Failed`, `NotMine`, `StaleEpoch`, `Unavailable`, `Refused`.
    async fn prepare(&self, header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError>;

    /// As [`ShardService::prepare`], but another process may get the shard with the request, which saves a round trip. The
    /// caller still writes the same cell and trailer. The shard can be stored although the upload is dropped.
    ///
    /// # Errors
    /// As [`ShardService::prepare`].
    async fn prepare_whole(
        &self,
        header: ShardHeader,
        _shard: WholeShard<'_>,
    ) -> Result<Box<dyn ShardUpload>, ShardError> {
        self.prepare(header).await
    }

    /// Reads cells. Each of them is verified before it is returned. If the future is dropped, a read that still waits
    /// for the disk is not carried out.
    ///
    /// # Errors
    /// All except `Full`.
    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError>;

    /// Reads cells for a rebuild. A disk carries out one such read at a time, so that clients keep their share of it.
    ///
    /// # Errors
    /// As [`ShardService::read`].
    async fn read_for_repair(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        self.read(read).await
    }

    /// Carries out deletes on one disk that were committed in this generation of the metadata.
    /// Returns once they are durable. Shards that do not exist are ignored.
    ///
    /// # Errors
    /// `Failed`, `NotMine`, `Unavailable`; `Refused` if the node knows a newer generation, because
    /// a history that a restore has abandoned must not delete anything.
    async fn delete(
        &self,
        disk: DiskId,
        generation: u16,
        deletes: &[ShardDelete],
    ) -> Result<(), ShardError>;

    /// Returns the bytes available to client writes on a disk and its total size.
    ///
    /// # Errors
    /// `Failed`, `NotMine`, `Unavailable`.
    async fn space(&self, disk: DiskId) -> Result<(u64, u64), ShardError>;

    /// Reads from a disk and writes to it, which wakes it and shows whether it still works.
    ///
    /// # Errors
    /// `Failed`, `NotMine`, `Unavailable`; `Refused` if the service has no disk to test.
    async fn probe(&self, _disk: DiskId) -> Result<(), ShardError> {
        Err(ShardError::Refused("this service cannot test disks"))
    }

    /// Erases the deleted records on all disks of this disk's node. Returns false after some seconds if the erasure is
    /// still in progress.
    ///
    /// # Errors
    /// `Failed` if a disk keeps deleted records, `Unavailable`; `Refused` if the service cannot erase.
    async fn erase(&self, _disk: DiskId) -> Result<bool, ShardError> {
        Err(ShardError::Refused("this service cannot erase disks"))
    }
}

/// The upload of one shard to a disk. If it is dropped before `finish`, its space is freed.
#[boxed]
pub trait ShardUpload: Send + std::fmt::Debug {
    /// Adds bytes of the shard: its cells in order, each padded to `coding.cell_len`, split at any
    /// position. The implementation may buffer them. It waits if the disk is slow.
    ///
    /// # Errors
    /// `Full`, `Failed`, `Unavailable`, `Refused`.
    async fn write(&mut self, pieces: &[Bytes]) -> Result<(), ShardError>;

    /// Adds whole cells. `checksums` has the CRC-32C of the first ones, so that a disk of the same
    /// process does not compute them again.
    ///
    /// # Errors
    /// As [`ShardUpload::write`].
    async fn write_cells(&mut self, cells: &[Bytes], _checksums: &[u32]) -> Result<(), ShardError> {
        self.write(cells).await
    }

    /// Completes the shard. Returns once it is durable.
    ///
    /// # Errors
    /// `Full`, `Failed`, `Unavailable`, `Refused`.
    async fn finish(self: Box<Self>, trailer: ShardTrailer) -> Result<ShardReceipt, ShardError>;
}

/// A shard that was found on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardFound {
    /// The chunk that its record names.
    pub chunk: ChunkId,
    /// The incarnation.
    pub incarnation: Incarnation,
    /// The shard number.
    pub shard: u8,
}

/// Lists the shards on the disks of one node. The metadata leader uses this to find orphans and
/// missing shards.
#[boxed]
pub trait ShardInventory: Send + Sync + std::fmt::Debug {
    /// Lists up to `limit` live shards of a disk that follow `after`, ordered by (incarnation,
    /// shard).
    ///
    /// # Errors
    /// `NotMine`, `Failed`, `Unavailable`.
    async fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError>;
}

/// An order to ensure that a disk has an intact copy of one shard. Its content is derived from the
/// metadata rows of the chunk and its partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rebuild {
    /// The chunk.
    pub chunk: ChunkId,
    /// The incarnation.
    pub incarnation: Incarnation,
    /// The coding.
    pub coding: Coding,
    /// The length of the whole chunk in bytes.
    pub chunk_len: u64,
    /// The expected digest of the cell table.
    pub table_digest: [u8; 16],
    /// The number of the wanted shard.
    pub shard: u8,
    /// The disk that needs it, which must belong to the called node.
    pub disk: DiskId,
    /// The epoch of the partition row.
    pub epoch: u64,
    /// The disks from which shards can be read, in order of preference, at most
    /// `limits::REBUILD_SOURCES_MAX`. The wanted shard may be among them, and a shard may be on
    /// several disks.
    pub sources: Vec<(u8, DiskId)>,
    /// Also compare existing parity with what the data cells give. This is for chunks that are
    /// suspected to be damaged. Data cells are always compared with the cell table.
    pub thorough: bool,
}

/// The result of a rebuild.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rebuilt {
    /// The disk already had an intact shard. All of its cells were read and verified, data cells
    /// also against the cell table. Parity cells are as they were written. If the order was
    /// thorough, they also match the data.
    Found,
    /// The shard was rebuilt. It is durable and was verified after writing.
    Written,
}

/// A question about an incarnation that no chunk row names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkInspection {
    /// A disk of the called node.
    pub disk: DiskId,
    /// A shard of the incarnation on that disk.
    pub shard: ShardFound,
    /// The epoch of the partition row, or the highest epoch if its pool is unknown.
    pub epoch: u64,
    /// As in [`Rebuild`]. If there are any, the whole chunk is read and compared with its SHA-256.
    pub sources: Vec<(u8, DiskId)>,
}

/// What a chunk row has to know about an incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredForm {
    /// The coding.
    pub coding: Coding,
    /// The digest of the cell table, if the bytes were verified.
    pub table_digest: Option<[u8; 16]>,
    /// The ends of its frames, if the bytes were verified and are compressed.
    pub frame_ends: Vec<u32>,
}

/// Rebuilds shards on the disks of one node, with data from other nodes.
#[boxed]
pub trait ShardRebuild: Send + Sync + std::fmt::Debug {
    /// Returns once the disk has an intact copy of the shard. If the rebuild fails or is cancelled,
    /// the disk keeps what it had.
    ///
    /// # Errors
    /// `Missing` if too few sources have intact cells, which is evidence of data loss.
    /// `Unavailable` if sources that cannot be read now might have them, if too many orders are
    /// waiting, or if the shard was written or deleted during the rebuild. `Corrupt` if the new
    /// record could not be verified. `Full` if there is no space even for repairs. For other errors
    /// see [`ShardService::prepare`].
    async fn rebuild(&self, order: Rebuild) -> Result<Rebuilt, ShardError>;

    /// Carries out up to `limits::REBUILD_BATCH_MAX` orders, and returns their results in the same order.
    /// The node decides how many of them run at once.
    async fn rebuild_batch(&self, orders: Vec<Rebuild>) -> Vec<Result<Rebuilt, ShardError>> {
        join_all(orders.into_iter().map(|order| self.rebuild(order))).await
    }

    /// Answers up to `limits::SUCCESSORS_PER_ENTRY` questions, in the same order. `Missing` means that too few shards are
    /// intact, and `Corrupt` that the named shard is damaged or the bytes are not those of the chunk. Other errors say
    /// nothing about the incarnation.
    async fn inspect(&self, orders: Vec<ChunkInspection>) -> Vec<Result<StoredForm, ShardError>> {
        vec![Err(ShardError::Refused("the node does not inspect chunks")); orders.len()]
    }
}
