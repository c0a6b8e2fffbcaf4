//! Reads the chunks that a target lacks, and decides what becomes of those that cannot be read.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_archive::{StoredChunk, WantedChunk};
use cairn_backup_jobs::BackupError;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::metadata::QueryError;
use cairn_data::{ReadError, stored_chunk};
use cairn_model::{ChunkId, Incarnation};
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_world::lock;

use crate::outage::{AfterFailure, DiskGroup, Outage};

/// The pause before a chunk is read again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Reads chunks for one backup.
#[derive(Debug)]
pub(crate) struct ChunkSource {
    service: Arc<Service>,
    partition_bits: u32,
    outage: Mutex<Outage>,
}

/// Converts the row that a chunk had at the time of the backup. It saves a query, and is refreshed if a read fails.
pub(crate) fn row_of(wanted: WantedChunk) -> wire::Chunk {
    let WantedChunk { chunk, row } = wanted;
    wire::Chunk {
        domain: chunk.domain.0,
        sha256: Bytes::copy_from_slice(&chunk.sha256.0),
        incarnation: row.incarnation,
        coding: row.coding,
        length: row.length,
        crc64nvme: row.crc64nvme,
        table_digest: row.table_digest,
        live: true,
        suspect: row.suspect,
        missing: row.missing,
        frame_ends: row.frame_ends,
        ..wire::Chunk::default()
    }
}

impl ChunkSource {
    pub(crate) fn new(service: Arc<Service>, partition_bits: u32) -> Self {
        Self {
            service,
            partition_bits: partition_bits.max(1),
            outage: Mutex::default(),
        }
    }

    fn group_of(&self, row: &wire::Chunk) -> DiskGroup {
        let incarnation = Incarnation::from_bytes(&row.incarnation);
        let coding = row.coding.and_then(|coding| coding.read());
        DiskGroup {
            partition: incarnation.map_or(0, |one| one.partition_number(self.partition_bits)),
            shards: coding.map_or(0, |coding| coding.shards()),
        }
    }

    /// Returns the verified bytes of a chunk, or `None` for a gap.
    ///
    /// # Errors
    /// `Outdated` if the chunk cannot be read and no object needs it any more. Fresh rows will not name it.
    pub(crate) async fn fetch(
        &self,
        chunk: ChunkId,
        mut row: wire::Chunk,
    ) -> Result<Option<StoredChunk>, BackupError> {
        let clock = &self.service.clock;
        if lock(&self.outage).skips(self.group_of(&row)) {
            return Ok(None);
        }
        let mut attempt = 0;
        loop {
            attempt += 1;
            let (group, begun) = (self.group_of(&row), clock.monotonic());
            let mut failure = match self.read(&row).await {
                Ok(stored) => {
                    lock(&self.outage).note_success(group, attempt);
                    return Ok(Some(stored));
                }
                Err(failure) => failure,
            };
            match self.current_row(chunk).await {
                Ok(None) => return Err(BackupError::Outdated),
                Ok(Some(current)) => {
                    let earlier = std::mem::replace(&mut row, current);
                    if earlier.incarnation != row.incarnation {
                        continue;
                    }
                }
                Err(error) => failure = error.into(),
            }
            if failure != ReadError::Lost {
                let next = lock(&self.outage).note_failure(group, begun, clock.monotonic());
                if next == AfterFailure::Retry {
                    clock.sleep(RETRY_PAUSE).await;
                    continue;
                }
            }
            return match failure {
                // Without the metadata, nothing is known about the chunk.
                ReadError::Query(error) => Err(S3Error::from(error).into()),
                ReadError::Busy => Err(S3Error::from(ReadError::Busy).into()),
                ReadError::Lost | ReadError::Unavailable if row.live => Ok(None),
                ReadError::Lost | ReadError::Unavailable => Err(BackupError::Outdated),
            };
        }
    }

    /// Each read enters the current session of the job, so that the backup keeps no session open for long.
    async fn read(&self, row: &wire::Chunk) -> Result<StoredChunk, ReadError> {
        let row = ChunkRow::read(row).ok_or(QueryError::Protocol("a chunk row is malformed"))?;
        let session = self.service.enter().await;
        let session = session.map_err(|error| QueryError::Unavailable(error.to_string()))?;
        let stored = stored_chunk::read(&self.service.path, &session, row).await?;
        Ok(StoredChunk {
            bytes: stored.bytes,
            frame_ends: stored.frame_ends,
        })
    }

    async fn current_row(&self, chunk: ChunkId) -> Result<Option<wire::Chunk>, QueryError> {
        let query = wire::GetChunks {
            chunks: vec![chunk.into()],
            ..wire::GetChunks::default()
        };
        Ok(self.service.path.metadata.chunks(query).await?.chunks.pop())
    }
}

#[cfg(test)]
mod tests;
