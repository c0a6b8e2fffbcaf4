//! Converts the cells of a shard into aligned writes, without any I/O.
//!
//! ```text
//!  push(bytes) .. push(bytes)   finish(chunk, table)       seal(sequence)
//!      |  returns full runs          |  no more cells           |  returns the last runs and the trailer
//!      v                             v                          v
//!   Run{offset, bytes}            Finished                   Run{offset, bytes}
//! ```
//!
//! The writer buffers at most one run. A run has 256 KiB, unless the caller chooses its length with `cut`. The sequence is
//! assigned at commit time, so the checksum of the trailer is computed last.

use std::sync::Arc;

use cairn_model::ChunkId;
use cairn_world::AlignedBuf;

use super::cell;
use super::checksum::{Crc32c, Salt};
use super::record::{HEADER_LEN, Trailer, encode_header, encode_trailer};
use super::shape::Shape;
use crate::tuning::{RUN_LEN, UNIT};

/// Aligned bytes and their offset from the start of the record.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) offset: u64,
    pub(crate) bytes: AlignedBuf,
}

/// The reason why the writer refuses a call that does not fit the record.
pub(crate) type Refusal = &'static str;

/// A record that is being written.
#[derive(Debug)]
pub(crate) struct RecordWriter {
    shape: Shape,
    salt: Salt,
    header: [u8; HEADER_LEN],
    runs: Runs,
    /// The number of complete cells so far.
    cells: u64,
    /// The length and checksum of the current, incomplete cell.
    begun: (u64, Crc32c),
    cells_crc: Crc32c,
    plain: Vec<u32>,
}

impl RecordWriter {
    /// Starts a record with the parameters `shape` at `unit` of the segment with this salt.
    pub(crate) fn new(shape: Shape, salt: Salt, unit: u32) -> Self {
        Self::with_first_run(shape, salt, unit, RUN_LEN)
    }

    /// Like [`RecordWriter::new`], with a first run of at most `len` bytes, a multiple of the unit.
    pub(crate) fn with_first_run(shape: Shape, salt: Salt, unit: u32, len: usize) -> Self {
        let header = encode_header(&shape, salt, unit);
        let mut runs = Runs::new(shape.padded_len(), len);
        // The header is shorter than a run, so this returns none.
        let _none = runs.append(&header);
        Self {
            shape,
            salt,
            header,
            runs,
            cells: 0,
            begun: (0, Crc32c::new()),
            cells_crc: Crc32c::new(),
            plain: Vec::new(),
        }
    }

    /// The bytes from the beginning of the present run to the end of the record.
    pub(crate) fn unwritten(&self) -> usize {
        self.runs.buffer.len() + self.runs.left
    }

    /// Whether `len` more bytes of cells can be added without filling the present run.
    pub(crate) fn fits(&self, len: usize) -> bool {
        let checksums = (len / self.shape.coding.cell() as usize + 2) * cell::CHECK_LEN;
        self.runs.left == 0 || self.runs.filled + len + checksums < self.runs.buffer.len()
    }

    /// Ends the present run after its last whole unit, and returns it unless it has none. The next run has at most `len`
    /// bytes, a multiple of the unit.
    pub(crate) fn cut(&mut self, len: usize) -> Option<Run> {
        self.runs.cut(len)
    }

    /// Adds bytes of the cells, split at any position. Returns the runs that became full.
    ///
    /// # Errors
    /// If there are more bytes than the shard has.
    pub(crate) fn push(&mut self, mut bytes: &[u8]) -> Result<Vec<Run>, Refusal> {
        let mut out = Vec::new();
        while !bytes.is_empty() {
            let missing = self.shape.cell_len(self.cells) - self.begun.0;
            if missing == 0 {
                return Err("there are more bytes than the shard has");
            }
            let most = usize::try_from(missing).unwrap_or(usize::MAX);
            let (now, later) = bytes.split_at(bytes.len().min(most));
            let (len, crc) = &mut self.begun;
            *len += now.len() as u64;
            crc.update(now);
            out.extend(self.runs.append(now));
            bytes = later;
            if now.len() == most {
                let (_, crc) = std::mem::replace(&mut self.begun, (0, Crc32c::new()));
                out.extend(self.end_cell(crc.value()));
            }
        }
        Ok(out)
    }

    /// Adds a complete cell with a known checksum, whether that is correct or not. With it,
    /// compaction keeps a damaged cell detectably damaged.
    ///
    /// # Errors
    /// If the cell has the wrong length or the shard is complete.
    pub(crate) fn carry(&mut self, bytes: &[u8], plain: u32) -> Result<Vec<Run>, Refusal> {
        if self.begun.0 > 0 || bytes.len() as u64 != self.shape.cell_len(self.cells) {
            return Err("a cell has the wrong length");
        }
        let mut out = self.runs.append(bytes);
        out.extend(self.end_cell(plain));
        Ok(out)
    }

    /// Appends the checksum of the cell.
    fn end_cell(&mut self, plain: u32) -> Vec<Run> {
        let key = cell::key(
            self.salt,
            self.shape.incarnation,
            self.shape.shard,
            self.cells,
        );
        let stored = (plain ^ key).to_be_bytes();
        self.cells_crc.update(&stored);
        self.plain.push(plain);
        self.cells += 1;
        self.runs.append(&stored)
    }

    /// Completes the record with the id and the cell table of its chunk.
    ///
    /// # Errors
    /// If cells are missing, or if the table has the wrong length or contradicts the cells.
    pub(crate) fn finish(self, chunk: ChunkId, table: Arc<[u32]>) -> Result<Finished, Refusal> {
        if self.cells != self.shape.cells() {
            return Err("cells are missing");
        }
        if table.len() != self.shape.table_len() {
            return Err("the cell table has the wrong length");
        }
        let shard = usize::from(self.shape.shard);
        let data = self.shape.coding.data();
        if shard < data && !table.iter().skip(shard).step_by(data).eq(&self.plain) {
            return Err("the cell table contradicts the cells");
        }
        self.finish_carried(chunk, table)
    }

    /// Completes a record without comparing the cell table. The table was checked when the record
    /// was first written.
    ///
    /// # Errors
    /// If cells are missing.
    pub(crate) fn finish_carried(
        self,
        chunk: ChunkId,
        table: Arc<[u32]>,
    ) -> Result<Finished, Refusal> {
        if self.cells != self.shape.cells() {
            return Err("cells are missing");
        }
        let cells_crc = self.cells_crc.value();
        Ok(Finished {
            writer: self,
            trailer: Trailer {
                sequence: 0,
                chunk,
                cells_crc,
                table,
            },
        })
    }
}

/// A record that is complete except for its sequence.
#[derive(Debug)]
pub(crate) struct Finished {
    writer: RecordWriter,
    trailer: Trailer,
}

impl Finished {
    pub(crate) fn shape(&self) -> &Shape {
        &self.writer.shape
    }

    pub(crate) fn chunk(&self) -> ChunkId {
        self.trailer.chunk
    }

    /// The bytes that [`Finished::seal`] returns.
    pub(crate) fn unwritten(&self) -> usize {
        self.writer.unwritten()
    }

    /// Returns the last runs, including the trailer.
    pub(crate) fn seal(mut self, sequence: u64) -> Vec<Run> {
        self.trailer.sequence = sequence;
        let writer = &mut self.writer;
        let trailer = encode_trailer(&self.trailer, &writer.shape, writer.salt, &writer.header);
        let mut out = writer.runs.append(&trailer);
        out.extend(writer.runs.rest());
        out
    }
}

/// A buffer that splits a record into aligned runs.
#[derive(Debug)]
struct Runs {
    /// Bytes of the record that no buffer covers yet.
    left: usize,
    offset: u64,
    buffer: AlignedBuf,
    filled: usize,
}

impl Runs {
    fn new(padded_len: usize, first: usize) -> Self {
        let first = padded_len.min(first);
        Self {
            left: padded_len - first,
            offset: 0,
            buffer: AlignedBuf::unfilled(first),
            filled: 0,
        }
    }

    fn cut(&mut self, len: usize) -> Option<Run> {
        let begun = self.filled % UNIT;
        let whole = self.filled - begun;
        let rest = self.left + self.buffer.len() - whole;
        let next = AlignedBuf::unfilled(rest.min(len.max(UNIT)));
        let mut bytes = std::mem::replace(&mut self.buffer, next);
        let (_, last) = bytes.as_slice().split_at(whole);
        let (start, _) = self.buffer.as_mut_slice().split_at_mut(begun);
        start.copy_from_slice(last.split_at(begun).0);
        bytes.truncate(whole);
        let offset = self.offset;
        self.offset += whole as u64;
        self.left = rest - self.buffer.len();
        self.filled = begun;
        (whole > 0).then_some(Run { offset, bytes })
    }

    fn append(&mut self, mut bytes: &[u8]) -> Vec<Run> {
        let mut out = Vec::new();
        while !bytes.is_empty() {
            let room = self
                .buffer
                .as_mut_slice()
                .get_mut(self.filled..)
                .unwrap_or_default();
            let (now, later) = bytes.split_at(bytes.len().min(room.len()));
            room.split_at_mut(now.len()).0.copy_from_slice(now);
            self.filled += now.len();
            bytes = later;
            if self.filled == self.buffer.len() {
                out.extend(self.next_buffer());
                assert!(
                    bytes.is_empty() || !self.buffer.is_empty(),
                    "the record is longer than its shape"
                );
            }
        }
        out
    }

    /// Returns the full buffer and starts the next one.
    fn next_buffer(&mut self) -> Option<Run> {
        let next = self.left.min(RUN_LEN);
        self.left -= next;
        let bytes = std::mem::replace(&mut self.buffer, AlignedBuf::unfilled(next));
        let run = Run {
            offset: self.offset,
            bytes,
        };
        self.offset += run.bytes.len() as u64;
        self.filled = 0;
        (!run.bytes.is_empty()).then_some(run)
    }

    /// Returns the last, partly filled buffer, padded with zeros.
    fn rest(&mut self) -> Option<Run> {
        let padding = self.buffer.as_mut_slice().get_mut(self.filled..);
        padding.unwrap_or_default().fill(0);
        (self.filled > 0).then(|| self.next_buffer()).flatten()
    }
}

#[cfg(test)]
mod tests;
