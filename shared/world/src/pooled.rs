//! A buffer from the [pool](crate::aligned) that is filled from the front and then shared.

use std::ops::Deref;

use bytes::Bytes;

use crate::aligned::{AlignedBuf, POOLED_LEN_MIN};

/// Like a `BytesMut`, but the memory returns to the pool. Only the appended bytes can be read.
#[derive(Debug)]
pub struct PooledBuf(Memory);

#[derive(Debug)]
enum Memory {
    Heap(Vec<u8>),
    Pool { pages: AlignedBuf, len: usize },
}

impl PooledBuf {
    /// Creates an empty buffer. If it grows beyond `capacity`, its bytes are moved.
    #[must_use]
    pub fn with_capacity(capacity: usize) -> Self {
        Self(if capacity < POOLED_LEN_MIN {
            Memory::Heap(Vec::with_capacity(capacity))
        } else {
            Memory::Pool {
                pages: AlignedBuf::unfilled(capacity),
                len: 0,
            }
        })
    }

    /// Appends bytes.
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        match &mut self.0 {
            Memory::Heap(heap) => heap.extend_from_slice(bytes),
            Memory::Pool { .. } => self.extend_unfilled(bytes.len()).copy_from_slice(bytes),
        }
    }

    /// Appends `count` bytes that may contain old data. The caller must overwrite all of them, or drop the buffer.
    pub fn extend_unfilled(&mut self, count: usize) -> &mut [u8] {
        let (start, end) = (self.len(), self.len() + count);
        if matches!(&self.0, Memory::Pool { pages, .. } if pages.len() < end) {
            self.0 = Memory::Heap(self.to_vec());
        }
        let all = match &mut self.0 {
            Memory::Heap(heap) => {
                heap.resize(end, 0);
                heap.as_mut_slice()
            }
            Memory::Pool { pages, len } => {
                *len = end;
                pages.as_mut_slice().split_at_mut(end).0
            }
        };
        all.split_at_mut(start).1
    }

    /// Returns the bytes. Their memory is reused when the last clone or slice is dropped.
    #[must_use]
    pub fn freeze(self) -> Bytes {
        match self.0 {
            Memory::Heap(heap) => Bytes::from(heap),
            Memory::Pool { pages, len } => Bytes::from_owner(pages).slice(..len),
        }
    }
}

impl Deref for PooledBuf {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.0 {
            Memory::Heap(heap) => heap,
            Memory::Pool { pages, len } => pages.as_slice().split_at(*len).0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::aligned::POISON;

    #[test]
    fn only_appended_bytes_can_be_read() {
        for capacity in [0, 100, POOLED_LEN_MIN, POOLED_LEN_MIN + 1] {
            for piece in [0, 1, 4_097, POOLED_LEN_MIN / 2, POOLED_LEN_MIN] {
                AlignedBuf::unfilled(capacity).as_mut_slice().fill(POISON);
                let pieces = [vec![1; piece], vec![2; piece]];
                let mut buffer = PooledBuf::with_capacity(capacity);
                assert!(buffer.is_empty());
                pieces
                    .iter()
                    .for_each(|piece| buffer.extend_from_slice(piece));
                assert_eq!(*buffer, pieces.concat());
                assert_eq!(buffer.freeze(), pieces.concat());
            }
        }
    }

    #[test]
    fn memory_is_not_reused_while_a_slice_exists() {
        let filled = |byte| {
            let mut buffer = PooledBuf::with_capacity(POOLED_LEN_MIN);
            buffer.extend_unfilled(POOLED_LEN_MIN).fill(byte);
            buffer.freeze().slice(7..9)
        };
        assert_eq!([filled(1), filled(2)].concat(), [1, 1, 2, 2]);
    }
}
