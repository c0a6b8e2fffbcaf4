//! The upload of one shard to a disk. One run is being filled while earlier ones are written.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;

use async_trait::async_trait;
use bytes::Bytes;
use cairn_rpc::{ShardError, ShardReceipt, ShardTrailer, ShardUpload};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::{OpenDisk, fence, lost};
use crate::format::Shape;
use crate::format::writer::{RecordWriter, Run};
use crate::tuning::RUNS_OF_FEW;
use crate::volume::{Job, Reservation};

/// An open upload. If it is dropped, its space is freed as soon as no write is in progress.
#[derive(Debug)]
pub(crate) struct Upload {
    disk: Arc<OpenDisk>,
    shape: Shape,
    reservation: Arc<Reservation>,
    writer: RecordWriter,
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
        let mut writer = RecordWriter::new(shape, reservation.salt, reservation.place.unit);
        if disk.has_many_uploads() {
            // The first bytes of a slow client can take long.
            writer.use_short_runs();
        }
        Self {
            disk,
            shape,
            reservation,
            writer,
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
        let is_one_of_few = self.disk.has_few_uploads();
        let most = if is_one_of_few { RUNS_OF_FEW } else { 1 };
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
        let reservation = Arc::clone(&self.reservation);
        let written = threads.writers.send(move || {
            let _request = request;
            reservation.write(&run)?;
            // The syncs of many uploads come often enough.
            if is_one_of_few {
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
        if self.disk.has_many_uploads() {
            self.writer.use_short_runs();
        } else {
            self.writer.use_long_runs(self.disk.has_few_uploads());
        }
        let checksums = checksums.iter().copied().map(Some);
        for (piece, checksum) in pieces.iter().zip(checksums.chain(std::iter::repeat(None))) {
            let runs = match checksum {
                Some(checksum) => self.writer.carry(piece, checksum),
                None => self.writer.push(piece),
            };
            for run in runs.map_err(ShardError::Refused)? {
                self.send(run).await?;
            }
        }
        Ok(())
    }
}

#[async_trait]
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
            client,
            ..
        } = self;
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
