//! The upload of one shard to a disk. One run is being filled while earlier ones are written. The committer writes the
//! last run, which is the whole record if the disk has the [memory](super::run_memory) for it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_rpc::{ShardError, ShardReceipt, ShardTrailer, ShardUpload};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::run_memory::{Claim, Granted};
use super::{OpenDisk, fence, lost};
use crate::format::Shape;
use crate::format::writer::{RecordWriter, Run};
use crate::tuning::{RUN_LEN, RUN_SLACK, RUNS_OF_ONE, SLOW_SHARD_RATE, UNIT};
use crate::volume::{Job, Reservation};

/// An open upload. If it is dropped, its space is freed as soon as no write is in progress.
#[derive(Debug)]
pub(crate) struct Upload {
    disk: Arc<OpenDisk>,
    shape: Shape,
    reservation: Arc<Reservation>,
    writer: RecordWriter,
    /// The permit for the buffer of the present run.
    memory: Option<OwnedSemaphorePermit>,
    /// `None` before the first cells, and while they arrive slowly.
    claim: Option<Claim>,
    /// The bytes so far, and the time for which the upload has waited for them.
    received: u64,
    waited: Duration,
    /// When the last call ended.
    idle_since: Duration,
    /// The results of the runs that are being written, the oldest first.
    pending: VecDeque<oneshot::Receiver<Result<(), ShardError>>>,
    /// The first error. The upload accepts no more data after it.
    failed: Option<ShardError>,
    /// For uploads of clients: the permit, and the generation fence to check at the end. A rebuild
    /// has permits of its own, and it may write shards of older generations.
    client: Option<(OwnedSemaphorePermit, Arc<AtomicU16>)>,
}

impl Upload {
    pub(super) fn new(
        disk: Arc<OpenDisk>,
        shape: Shape,
        reservation: Arc<Reservation>,
        client: Option<(OwnedSemaphorePermit, Arc<AtomicU16>)>,
    ) -> Self {
        // The buffer of a longer record is chosen when its first cells arrive.
        let first_run = if is_one_cell(&shape) { RUN_LEN } else { UNIT };
        let (salt, unit) = (reservation.salt, reservation.place.unit);
        Self {
            writer: RecordWriter::with_first_run(shape, salt, unit, first_run),
            memory: None,
            claim: None,
            received: 0,
            waited: Duration::ZERO,
            idle_since: disk.clock.monotonic(),
            disk,
            shape,
            reservation,
            pending: VecDeque::new(),
            failed: None,
            client,
        }
    }

    /// Waits until at most `left` runs are being written.
    async fn settle(&mut self, left: usize) -> Result<(), ShardError> {
        while self.pending.len() > left
            && let Some(pending) = self.pending.pop_front()
        {
            pending.await.map_err(|_| lost())??;
        }
        Ok(())
    }

    /// Starts to write a run. That of a rebuild may have to wait for its turn, which lasts until it is written.
    async fn send(&mut self, run: Run) -> Result<(), ShardError> {
        if self.client.is_some() {
            return self.begin_run(run).await;
        }
        let share = Arc::clone(&self.disk.share);
        let turn = share.turn_to_write().await;
        self.begin_run(run).await?;
        if turn.is_some() {
            self.settle(0).await?;
        }
        Ok(())
    }

    /// Starts to write a run as soon as few enough others are being written. This provides
    /// backpressure.
    async fn begin_run(&mut self, run: Run) -> Result<(), ShardError> {
        let memory = self.memory.take();
        let has_one_client = self.claim.is_some() && self.disk.run_memory.has_one_client();
        let most = if has_one_client { RUNS_OF_ONE } else { 1 };
        self.settle(most - 1).await?;
        let request = self
            .client
            .is_some()
            .then(|| self.disk.share.begin_request());
        let Some(threads) = &self.disk.threads else {
            let written = self.reservation.write(&run);
            self.disk.elapse().await;
            return written;
        };
        let reservation = Arc::downgrade(&self.reservation);
        let written = threads.writers.send(move || {
            let _held = (request, memory);
            // The run of an upload that was given up is not written.
            let reservation = reservation.upgrade().ok_or_else(lost)?;
            reservation.write(&run)?;
            // The syncs of many uploads come often enough.
            if has_one_client {
                reservation.sync_early(&run)
            } else {
                Ok(())
            }
        })?;
        self.pending.push_back(written);
        Ok(())
    }

    /// Adds pieces. The first ones are whole cells with these checksums.
    async fn take(&mut self, pieces: &[Bytes], checksums: &[u32]) -> Result<(), ShardError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let outcome = self.add(pieces, checksums).await;
        self.failed = outcome.clone().err();
        outcome
    }

    async fn add(&mut self, pieces: &[Bytes], checksums: &[u32]) -> Result<(), ShardError> {
        let mut left: usize = pieces.iter().map(Bytes::len).sum();
        let is_managed = !is_one_cell(&self.shape);
        if is_managed {
            self.note_arrival(left).await?;
        }
        let checksums = checksums.iter().copied().map(Some);
        for (piece, checksum) in pieces.iter().zip(checksums.chain(std::iter::repeat(None))) {
            if is_managed && !self.writer.fits(piece.len()) {
                self.next_run(piece.len(), left).await?;
            }
            left -= piece.len();
            let runs = match checksum {
                Some(checksum) => self.writer.carry(piece, checksum),
                None => self.writer.push(piece),
            };
            for run in runs.map_err(ShardError::Refused)? {
                self.send(run).await?;
            }
        }
        if is_managed {
            if self.memory.is_none() {
                // The caller has memory for these cells only during its call.
                self.end_run().await?;
                self.settle(0).await?;
            }
            self.idle_since = self.disk.clock.monotonic();
        }
        Ok(())
    }

    /// Judges the rate of the shard when `len` more bytes arrive. A shard that has become slow gives up its buffer, unless
    /// memory is ample.
    async fn note_arrival(&mut self, len: usize) -> Result<(), ShardError> {
        self.received += len as u64;
        self.waited += self.disk.clock.monotonic().saturating_sub(self.idle_since);
        let is_slow = self.received < self.waited.as_secs() * SLOW_SHARD_RATE;
        if is_slow && self.claim.take().is_some() && !self.disk.run_memory.is_ample() {
            return self.end_run().await;
        }
        if !is_slow && self.claim.is_none() {
            self.claim = Some(self.disk.run_memory.claim(self.shape.padded_len()));
        }
        Ok(())
    }

    /// Starts to write the whole units of the present run, and keeps only one unit in memory.
    async fn end_run(&mut self) -> Result<(), ShardError> {
        if let Some(run) = self.writer.cut(UNIT) {
            self.send(run).await?;
        }
        self.memory = None;
        Ok(())
    }

    /// Ends the present run, and begins one with room for the next piece. The call has `of_call` more bytes.
    async fn next_run(&mut self, piece: usize, of_call: usize) -> Result<(), ShardError> {
        self.end_run().await?;
        let (claim, unwritten) = (self.claim.as_ref(), self.writer.unwritten());
        let len = match self.disk.run_memory.take(claim, piece, unwritten) {
            Some(Granted { len, permit }) => {
                self.memory = Some(permit);
                len
            }
            None => of_call.min(RUN_LEN).max(piece).next_multiple_of(UNIT) + RUN_SLACK,
        };
        // Less than a unit is buffered, so this returns no run.
        let _none = self.writer.cut(len);
        Ok(())
    }
}

/// Whether a record has at most one cell. Its buffer then counts as a part of its connection.
fn is_one_cell(shape: &Shape) -> bool {
    shape.cells() <= 1
}

#[boxed]
impl ShardUpload for Upload {
    async fn write(&mut self, pieces: &[Bytes]) -> Result<(), ShardError> {
        self.take(pieces, &[]).await
    }

    async fn write_cells(&mut self, cells: &[Bytes], checksums: &[u32]) -> Result<(), ShardError> {
        self.take(cells, checksums).await
    }

    async fn finish(self: Box<Self>, trailer: ShardTrailer) -> Result<ShardReceipt, ShardError> {
        let (disk, shape) = (self.disk.volume.id(), self.shape);
        let fence = self.client.as_ref().map(|(_, fence)| Arc::clone(fence));
        (*self).seal(trailer).await?;
        // An upload that began before the fence was raised gets no receipt. Otherwise a gateway of
        // the abandoned history could acknowledge it.
        if let Some(fence) = fence {
            fence::check(&fence, shape.incarnation.generation)?;
        }
        Ok(ShardReceipt {
            disk,
            incarnation: shape.incarnation,
            shard: shape.shard,
        })
    }
}

impl Upload {
    /// Makes the record durable. The record of a client is live from then on. The record of a
    /// rebuild is not: it must be read back first.
    pub(super) async fn seal(
        mut self,
        trailer: ShardTrailer,
    ) -> Result<Arc<Reservation>, ShardError> {
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        self.settle(0).await?;
        let Self {
            disk,
            reservation,
            writer,
            memory,
            claim: _claim,
            client,
            ..
        } = self;
        if let Some(permit) = memory {
            reservation.hold_memory(permit);
        }
        let finished = writer
            .finish(trailer.chunk, trailer.cell_table)
            .map_err(ShardError::Refused)?;
        let finished = Box::new(finished);
        let sealed = Arc::clone(&reservation);
        let _request = client.is_some().then(|| disk.share.begin_request());
        let _turn = if client.is_some() {
            None
        } else {
            disk.share.turn_to_write().await
        };
        let permit = client.map(|(permit, _)| permit);
        disk.commit(|ack| Job::Finish {
            reservation,
            finished,
            permit,
            ack,
        })
        .await?;
        Ok(sealed)
    }
}
