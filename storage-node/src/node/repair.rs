//! The disk side of rebuilding a shard: check what exists, write a new record, verify it and make
//! it live.
//!
//! ```text
//!   look ──good──► nothing to do
//!     │ missing or damaged
//!   begin ─ write cells ─ hold (durable, not live) ─ prove (read back) ─ swap (make live, if nothing changed)
//! ```
//!
//! If the rebuild ends before `swap`, the disk keeps its former state and the space is freed.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use cairn_erasure::CellTable;
use cairn_model::planted::{Bug, planted};
use cairn_model::{ChunkId, DiskId};
use cairn_rpc::{ReadHint, Rebuild, ShardCells, ShardError, ShardFound, ShardRead, ShardTrailer};
use cairn_world::buggify;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::partitions::Access;
use super::upload::Upload;
use super::{OpenDisk, StorageNode};
use crate::format::Shape;
use crate::tuning::{READ_LEN, REBUILD_ORDERS, REBUILDS, SHARED_READ_LEN};
use crate::volume::{Entry, Purpose, Reservation, Source, Unreadable};

/// How often the check of a record is tried if the record moves each time.
const TRIES: usize = 4;

/// What the disk holds for a shard.
#[derive(Debug)]
pub(crate) enum Existing {
    /// The correct shard. All of its cells were read and verified.
    Good(Box<Entry>),
    /// A record that is damaged or does not match the chunk, and the reason.
    Bad(Box<Entry>, String),
    /// No record.
    Absent,
}

/// The limits on rebuilds of one disk. Rebuilds run in the order of their arrival.
#[derive(Debug)]
pub(super) struct Rebuilds {
    accepted: Arc<Semaphore>,
    running: Arc<Semaphore>,
}

impl Default for Rebuilds {
    fn default() -> Self {
        Self {
            accepted: Arc::new(Semaphore::new(REBUILD_ORDERS)),
            running: Arc::new(Semaphore::new(REBUILDS)),
        }
    }
}

/// One permit of each semaphore.
type Permits = [OwnedSemaphorePermit; 2];

impl Rebuilds {
    async fn enter(&self) -> Result<Permits, ShardError> {
        let busy =
            || ShardError::Unavailable("too many rebuilds are waiting for the disk".to_owned());
        let accepted = Arc::clone(&self.accepted).try_acquire_owned();
        let accepted = accepted.map_err(|_| busy())?;
        if buggify("rebuild-refused") {
            return Err(busy());
        }
        // This semaphore is never closed.
        let running = Arc::clone(&self.running).acquire_owned().await;
        Ok([accepted, running.map_err(|_| busy())?])
    }
}

/// One accepted rebuild order of a disk. It holds the order's permits.
#[derive(Debug)]
pub(crate) struct Repair {
    disk: Arc<OpenDisk>,
    epoch: u64,
    shape: Shape,
    chunk: ChunkId,
    table_digest: [u8; CellTable::DIGEST_LEN],
    _permits: Permits,
}

impl StorageNode {
    /// The coding and the length with which a shard was written.
    pub(crate) async fn stored_shape(
        &self,
        disk: DiskId,
        shard: ShardFound,
    ) -> Result<Shape, ShardError> {
        let disk = self.disk(disk)?;
        let located = disk.on_reader(move |volume| volume.locate(shard.incarnation, shard.shard));
        let entry = located.await?.filter(|entry| entry.chunk == shard.chunk);
        entry.map(|entry| entry.shape).ok_or(ShardError::Missing)
    }

    /// Accepts a rebuild order and waits for its turn. The generation fence does not apply: the
    /// order is derived from the chunk's current row, and shards that were stored before a restore
    /// must be repaired too.
    pub(crate) async fn repair(&self, order: &Rebuild) -> Result<Repair, ShardError> {
        let (stamp, epoch) = (order.incarnation, order.epoch);
        let disk = self.disk_at(order.disk, stamp, epoch, Access::Write)?;
        self.rebuild_epoch.fetch_max(epoch, Ordering::SeqCst);
        disk.await_releases().await;
        let permits = disk.rebuilds.enter().await?;
        // The partition's row may have changed while the order waited.
        self.disk_at(order.disk, stamp, epoch, Access::Write)?;
        Ok(Repair {
            disk,
            epoch: order.epoch,
            shape: Shape {
                incarnation: order.incarnation,
                shard: order.shard,
                coding: order.coding,
                chunk_len: order.chunk_len,
            },
            chunk: order.chunk,
            table_digest: order.table_digest,
            _permits: permits,
        })
    }
}

impl Repair {
    /// Checks the existing record.
    pub(crate) async fn look(&self) -> Result<Existing, ShardError> {
        for _ in 0..TRIES {
            let Some(entry) = self.locate().await? else {
                return Ok(Existing::Absent);
            };
            let wrong = if entry.chunk != self.chunk {
                "the record belongs to another chunk".to_owned()
            } else if entry.shape != self.shape {
                "the record has another coding or length".to_owned()
            } else {
                match self.prove(&entry).await? {
                    Ok(()) => return Ok(Existing::Good(Box::new(entry))),
                    Err(wrong) => wrong,
                }
            };
            // Compaction may have moved the record during the check, or a delete may have removed
            // it.
            if self.locate().await?.as_ref() == Some(&entry) {
                return Ok(Existing::Bad(Box::new(entry), wrong));
            }
        }
        Err(ShardError::Unavailable(
            "the record was moved several times during the check".to_owned(),
        ))
    }

    async fn locate(&self) -> Result<Option<Entry>, ShardError> {
        let Shape {
            incarnation, shard, ..
        } = self.shape;
        let look = move |volume: &crate::volume::Volume| volume.locate(incarnation, shard);
        self.disk.on_reader(look).await
    }

    /// Reads and verifies all cells of a record, live or not: their stored checksums, the digest of
    /// the cell table, and data cells against that table. Returns the reason if a check fails.
    pub(crate) async fn prove(&self, entry: &Entry) -> Result<Result<(), String>, ShardError> {
        if planted(Bug::RebuildUnverified) {
            return Ok(Ok(()));
        }
        self.verify_cells(entry).await
    }

    async fn verify_cells(&self, entry: &Entry) -> Result<Result<(), String>, ShardError> {
        let shape = self.shape;
        let read_len = if self.disk.share.has_clients() {
            SHARED_READ_LEN
        } else {
            READ_LEN
        };
        let step = (read_len / u64::from(shape.coding.cell())).max(1);
        let mut table = None;
        let mut first = 0;
        while first < shape.cells() {
            let end = (first + step).min(shape.cells());
            let found = match self.read(entry, first..end, table.is_none()).await? {
                Ok(found) => found,
                Err(wrong) => return Ok(Err(wrong)),
            };
            if let Some(entries) = found.cell_table {
                let digest = &self.table_digest;
                match CellTable::checked(shape.coding, shape.chunk_len, entries, digest) {
                    Ok(read) => table = Some(read),
                    Err(wrong) => return Ok(Err(wrong.to_string())),
                }
            }
            let agrees = |(stripe, cell): (u64, &Bytes)| match plain_shard(&shape) {
                Some(plain) => (table.as_ref()).is_some_and(|t| t.agrees(stripe, plain, cell)),
                None => true,
            };
            if !(first..end).zip(&found.cells).all(agrees) {
                return Ok(Err(format!(
                    "the cells from {first} on do not match the chunk's cell table"
                )));
            }
            first = end;
        }
        Ok(Ok(()))
    }

    /// Reads cells of a record, live or not. Returns the reason if one of them fails its check.
    pub(crate) async fn read(
        &self,
        entry: &Entry,
        cells: Range<u64>,
        with_table: bool,
    ) -> Result<Result<ShardCells, String>, ShardError> {
        let read = ShardRead {
            disk: self.disk.volume.id(),
            epoch: self.epoch,
            chunk: self.chunk,
            incarnation: self.shape.incarnation,
            shard: self.shape.shard,
            first_cell: cells.start,
            cells: u32::try_from(cells.end - cells.start).unwrap_or(u32::MAX),
            with_table,
            hint: ReadHint::default(),
        };
        let entry = *entry;
        let found = self
            .disk
            .on_repair_reader(
                move |volume| match volume.read_entry(&entry, &read, Source::Disk) {
                    Ok(cells) => Ok(Ok(cells)),
                    Err(Unreadable::Damaged(problem)) => Ok(Err(problem)),
                    // The record may be intact, so it must not be replaced.
                    Err(Unreadable::Inaccessible(why)) => {
                        Err(ShardError::Unavailable(why.to_string()))
                    }
                },
            )
            .await?;
        Ok(found.and_then(|found| {
            let all = u64::try_from(found.cells.len()) == Ok(cells.end - cells.start);
            all.then_some(found)
                .ok_or_else(|| format!("the cells from {} on are missing", cells.start))
        }))
    }

    /// Whether this is a parity shard, which the cell table does not cover.
    pub(crate) fn is_parity(&self) -> bool {
        plain_shard(&self.shape).is_none()
    }

    /// Reserves space for the new record, if necessary from the headroom that clients leave free.
    pub(crate) async fn begin(&self) -> Result<Upload, ShardError> {
        let units = self.shape.units();
        let units = units.ok_or(ShardError::Refused("the record is too long"))?;
        let room = self.disk.reserve_for(units, Purpose::Repair(units)).await?;
        Ok(Upload::new(Arc::clone(&self.disk), self.shape, room, None))
    }

    /// Completes the new record. It is durable but not live yet. If the reservation is dropped, the
    /// record becomes garbage.
    pub(crate) async fn hold(
        &self,
        upload: Upload,
        table: &CellTable,
    ) -> Result<Arc<Reservation>, ShardError> {
        let trailer = ShardTrailer {
            chunk: self.chunk,
            cell_table: Arc::clone(table.entries()),
        };
        upload.seal(trailer).await
    }

    /// Reads the new record back and makes it live in place of `former`.
    pub(crate) async fn swap(
        &self,
        held: Arc<Reservation>,
        former: Option<Entry>,
    ) -> Result<(), ShardError> {
        let entry = held.held().ok_or(ShardError::Refused(
            "the reservation has no complete record",
        ))?;
        if let Err(wrong) = self.prove(&entry).await? {
            return Err(ShardError::Corrupt(format!(
                "the new record failed its check: {wrong}"
            )));
        }
        self.disk
            .on_reader(move |volume| volume.land(&held, former.as_ref()))
            .await
    }
}

/// The data shard that has the same content as this shard, or `None` for parity. With one data
/// shard, all shards have the same content.
fn plain_shard(shape: &Shape) -> Option<u8> {
    match shape.coding.data() {
        1 => Some(0),
        data if usize::from(shape.shard) < data => Some(shape.shard),
        _ => None,
    }
}
