//! Computes the CRC-64/NVME of a range of an object from those in the rows of its chunks.
//!
//! Where the range ends inside of a chunk, the shorter side of that cut is read. The checksum of the other side follows
//! from that of the chunk.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_digest::Crc64;
use cairn_model::ChunkId;
use cairn_world::lock;
use tokio::sync::OnceCell;

use crate::chunk_reader::ChunkRow;
use crate::layout::{ChunkRun, Layout, Run};
use crate::metadata::QueryError;
use crate::reader::{self, Reader};
use crate::session::Entered;
use crate::{DataPath, ReadError, tuning};

/// A place inside of a chunk.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Cut {
    chunk: ChunkId,
    offset: u64,
}

/// The checksums of the bytes before recent cuts. Each part of a copy begins where another one ends, and clients copy
/// both at the same time.
#[derive(Debug, Default)]
pub(crate) struct KnownCuts(Mutex<BTreeMap<Cut, Arc<OnceCell<u64>>>>);

impl KnownCuts {
    fn entry(&self, cut: Cut) -> Arc<OnceCell<u64>> {
        let mut all = lock(&self.0);
        if all.len() >= tuning::CUTS_KNOWN {
            all.clear();
        }
        Arc::clone(all.entry(cut).or_default())
    }
}

/// Returns the CRC-64/NVME of the runs of an object without encryption, whose row was read in the session.
///
/// # Errors
/// See [`ReadError`].
#[boxed]
pub async fn crc64nvme(
    path: &Arc<DataPath>,
    session: &Entered,
    mut layout: Layout,
) -> Result<u64, ReadError> {
    let mut sum = 0;
    loop {
        let mut runs = Vec::new();
        let mut chunks = Vec::new();
        while runs.len() < tuning::CHUNK_ROWS_AHEAD
            && let Some(run) = layout.next_joined().await?
        {
            if let Run::Chunk(run) = &run {
                chunks.push(run.chunk);
            }
            runs.push(run);
        }
        if runs.is_empty() {
            return Ok(sum);
        }
        let rows = ChunkRow::fetch(&path.metadata, chunks).await?;
        for run in runs {
            sum = match run {
                Run::Chunk(run) => {
                    let row = rows
                        .get(&run.chunk)
                        .filter(|row| row.length == run.chunk_length);
                    let chunk = StoredChunk {
                        path,
                        session,
                        row: row.ok_or(ReadError::Unavailable)?,
                    };
                    Crc64::of_both(sum, chunk.of_run(&run).await?, run.length)
                }
                Run::Inline {
                    bytes,
                    wanted,
                    crc64nvme,
                } => {
                    let bytes = reader::inline(&bytes, wanted, crc64nvme)?;
                    let mut own = Crc64::new();
                    own.update(&bytes);
                    Crc64::of_both(sum, own.finish(), bytes.len() as u64)
                }
                Run::Encrypted(_) => {
                    return Err(QueryError::Protocol("a plain object has an encrypted part").into());
                }
            };
        }
    }
}

struct StoredChunk<'a> {
    path: &'a Arc<DataPath>,
    session: &'a Entered,
    row: &'a ChunkRow,
}

impl StoredChunk<'_> {
    async fn of_run(&self, run: &ChunkRun) -> Result<u64, ReadError> {
        let end = run.offset + run.length;
        if run.length < self.shorter_side(run.offset) + self.shorter_side(end) {
            return self.read(run.offset..end).await;
        }
        let before = self.up_to(run.offset).await?;
        Ok(Crc64::of_second(self.up_to(end).await?, before, run.length))
    }

    fn shorter_side(&self, offset: u64) -> u64 {
        offset.min(self.row.length - offset)
    }

    async fn up_to(&self, offset: u64) -> Result<u64, ReadError> {
        let ChunkRow {
            chunk,
            length,
            crc64nvme,
            ..
        } = *self.row;
        if offset == 0 {
            return Ok(0);
        }
        if offset == length {
            return Ok(crc64nvme);
        }
        let compute = || async move {
            if offset == self.shorter_side(offset) {
                return self.read(0..offset).await;
            }
            let rest = self.read(offset..length).await?;
            Ok(Crc64::of_first(crc64nvme, rest, length - offset))
        };
        let known = self.path.cuts.entry(Cut { chunk, offset });
        known.get_or_try_init(compute).await.copied()
    }

    async fn read(&self, range: Range<u64>) -> Result<u64, ReadError> {
        let mut reader = Reader::of_chunk(self.path, self.session.clone(), self.row.clone(), range);
        let mut sum = Crc64::new();
        while let Some(pieces) = reader.next().await? {
            pieces.iter().for_each(|piece| sum.update(piece));
        }
        Ok(sum.finish())
    }
}
