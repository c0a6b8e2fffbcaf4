//! Encodes plain bytes to cells.

use bytes::Bytes;
use cairn_model::{Coding, limits};
use cairn_world::PooledBuf;

use crate::cell_table::{CellTable, crc32c};
use crate::codec::{Codec, CodecError};

/// The caller used the encoder in the wrong way, which is a bug. Nothing was encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// A chunk must have 1 byte to 64 MiB.
    #[error("a chunk cannot have {0} bytes")]
    ChunkLength(u64),
    /// A buffer must consist of whole stripes or end where the chunk ends.
    #[error("a buffer of {len} bytes at {taken} of {chunk_len} does not end with a stripe")]
    Buffer {
        /// Number of bytes in the buffer.
        len: u64,
        /// Number of bytes encoded before the buffer.
        taken: u64,
        /// Length of the chunk.
        chunk_len: u64,
    },
    /// The chunk was finished before all of its bytes were encoded.
    #[error("only {taken} of {chunk_len} bytes were encoded")]
    Incomplete {
        /// Number of bytes encoded.
        taken: u64,
        /// Length of the chunk.
        chunk_len: u64,
    },
    /// The codec refused the cells.
    #[error(transparent)]
    Codec(#[from] CodecError),
}

/// All cells of one stripe, each padded to the cell length of the stripe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stripe {
    /// The index of the stripe in the chunk.
    pub index: u64,
    /// The k data cells, then the m parity cells. The position is the shard index.
    pub cells: Vec<Bytes>,
    /// The CRC-32C of the first cells: of the data cells, or of all if they are equal.
    pub checksums: Vec<u32>,
}

/// Encodes one chunk, a few stripes at a time.
#[derive(Debug)]
pub struct StripeEncoder {
    coding: Coding,
    codec: Codec,
    chunk_len: u64,
    taken: u64,
    entries: Vec<u32>,
}

impl StripeEncoder {
    /// An encoder for a chunk of `chunk_len` bytes.
    ///
    /// # Errors
    /// `ChunkLength`.
    pub fn new(coding: Coding, chunk_len: u64) -> Result<Self, EncodeError> {
        if chunk_len == 0 || chunk_len > limits::CHUNK_LEN_MAX {
            return Err(EncodeError::ChunkLength(chunk_len));
        }
        let cells = usize::try_from(CellTable::cells(coding, chunk_len)).unwrap_or(0);
        Ok(Self {
            coding,
            codec: Codec::of(coding)?,
            chunk_len,
            taken: 0,
            entries: Vec::with_capacity(cells),
        })
    }

    /// Number of bytes encoded so far.
    #[must_use]
    pub fn taken(&self) -> u64 {
        self.taken
    }

    /// Encodes the next plain bytes, which must be whole stripes or the rest of the chunk.
    ///
    /// The data cells are slices of the buffer. Only a cell that needs padding is copied.
    ///
    /// # Errors
    /// `Buffer` if the buffer is empty, goes past the end of the chunk, or ends inside a stripe
    /// that is not the last.
    pub fn push(&mut self, buffer: impl Into<Bytes>) -> Result<Vec<Stripe>, EncodeError> {
        let mut buffer: Bytes = buffer.into();
        let len = u64::try_from(buffer.len()).unwrap_or(u64::MAX);
        let end = self.taken.saturating_add(len);
        let whole = len.is_multiple_of(self.coding.stripe_len());
        if len == 0 || end > self.chunk_len || (end < self.chunk_len && !whole) {
            let (taken, chunk_len) = (self.taken, self.chunk_len);
            return Err(EncodeError::Buffer {
                len,
                taken,
                chunk_len,
            });
        }
        let first = self.taken / self.coding.stripe_len();
        let stripes = first..first + self.coding.stripes(len);
        self.taken = end;
        stripes
            .map(|index| self.encode(index, &mut buffer))
            .collect()
    }

    /// Finishes the chunk and returns its cell table.
    ///
    /// # Errors
    /// `Incomplete` if some bytes of the chunk are missing.
    pub fn finish(&self) -> Result<CellTable, EncodeError> {
        let (taken, chunk_len) = (self.taken, self.chunk_len);
        CellTable::new(self.coding, chunk_len, self.entries.as_slice().into())
            .ok()
            .filter(|_| taken == chunk_len)
            .ok_or(EncodeError::Incomplete { taken, chunk_len })
    }

    fn cell_len(&self, stripe: u64) -> usize {
        usize::try_from(self.coding.cell_len(self.chunk_len, stripe)).unwrap_or(0)
    }

    /// Encodes the stripe at the beginning of `buffer`. The checksum of a cell is computed just before its parity, so the cell
    /// is loaded from memory only once.
    fn encode(&mut self, index: u64, buffer: &mut Bytes) -> Result<Stripe, EncodeError> {
        let (k, m, len) = (self.codec.data(), self.codec.parity(), self.cell_len(index));
        let mut cells = Vec::with_capacity(k + m);
        cells.extend((0..k).map(|_| take_cell(buffer, len)));
        let mut checksums: Vec<u32> = cells.iter().map(|cell| crc32c(cell)).collect();
        self.entries.extend(&checksums);
        if let ([only], &[checksum]) = (cells.as_slice(), checksums.as_slice()) {
            let only = only.clone();
            cells.resize(1 + m, only);
            checksums.resize(1 + m, checksum);
        } else {
            let mut parity = PooledBuf::with_capacity(m * len);
            let data: Vec<&[u8]> = cells.iter().map(|cell| &**cell).collect();
            let mut places: Vec<_> = parity
                .extend_unfilled(m * len)
                .chunks_exact_mut(len)
                .collect();
            self.codec.encode(&data, &mut places)?;
            let mut parity = parity.freeze();
            cells.extend((0..m).map(|_| parity.split_to(len)));
        }
        Ok(Stripe {
            index,
            cells,
            checksums,
        })
    }
}

/// Takes `len` bytes from the buffer, and pads them with zeros if the buffer ends earlier.
fn take_cell(buffer: &mut Bytes, len: usize) -> Bytes {
    if buffer.len() >= len {
        return buffer.split_to(len);
    }
    let mut cell = Vec::with_capacity(len);
    cell.extend_from_slice(&std::mem::take(buffer));
    cell.resize(len, 0);
    Bytes::from(cell)
}
