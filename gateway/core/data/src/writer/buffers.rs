//! The buffers for the encrypted bytes of an upload.
//!
//! The encryption can only write to memory that has been initialized, and to clear a new buffer takes a fifth of the
//! time of the encryption. Buffers are therefore used again when the disks and the hashing threads are done with them.

use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use cairn_world::lock;

/// The most buffers that are kept while they are not in use.
const FREE_MAX: usize = 2;

/// The buffers of one upload that are not in use.
#[derive(Debug, Default)]
pub(super) struct Buffers(Arc<Free>);

type Free = Mutex<Vec<Vec<u8>>>;

impl Buffers {
    /// Returns a buffer of `length` bytes, which have any value, with room for `padding` more.
    pub(super) fn take(&self, length: usize, padding: usize) -> Vec<u8> {
        if padding > 0 {
            let mut buffer = Vec::with_capacity(length + padding);
            buffer.resize(length, 0);
            return buffer;
        }
        // The steps of an upload become longer, so a buffer of another length is not needed any more.
        let mut free = lock(&self.0);
        while let Some(buffer) = free.pop() {
            if buffer.len() == length {
                return buffer;
            }
        }
        drop(free);
        vec![0; length]
    }

    /// Frees the buffers that are not in use, and lets those in use not come back.
    pub(super) fn release(&mut self) {
        self.0 = Arc::default();
    }

    /// Returns the bytes of a buffer. It comes back when all of them are dropped. A buffer with room for padding does
    /// not, because the encoder can only append to a buffer that it owns.
    pub(super) fn lend(&self, buffer: Vec<u8>) -> Bytes {
        if buffer.capacity() > buffer.len() {
            return Bytes::from(buffer);
        }
        Bytes::from_owner(Lent {
            buffer,
            home: Arc::downgrade(&self.0),
        })
    }
}

/// A buffer in use.
struct Lent {
    buffer: Vec<u8>,
    home: Weak<Free>,
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        if let Some(home) = self.home.upgrade() {
            let mut free = lock(&home);
            if free.len() < FREE_MAX {
                free.push(std::mem::take(&mut self.buffer));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_used_again_when_its_bytes_are_dropped() {
        let buffers = Buffers::default();
        let mut first = buffers.take(4, 0);
        first.copy_from_slice(b"once");
        let bytes = buffers.lend(first);
        let part = bytes.slice(1..);
        drop(bytes);
        assert_eq!(buffers.take(4, 0), [0; 4], "a part is in use");
        drop(part);
        assert_eq!(buffers.take(4, 0), b"once");
        assert_eq!(buffers.take(4, 0), [0; 4]);
    }

    #[test]
    fn few_buffers_of_one_length_are_kept() {
        let buffers = Buffers::default();
        let lent = [(); FREE_MAX + 1].map(|()| buffers.lend(vec![7; 4]));
        drop(lent);
        assert_eq!(lock(&buffers.0).len(), FREE_MAX);
        assert_eq!(buffers.take(5, 0), [0; 5]);
        assert!(lock(&buffers.0).is_empty());
    }

    #[test]
    fn a_buffer_with_room_for_padding_belongs_to_the_encoder() {
        let buffers = Buffers::default();
        let bytes = buffers.lend(buffers.take(4, 100));
        let mut own = bytes.try_into_mut().unwrap();
        assert!(own.try_reclaim(100));
        drop(own);
        assert!(lock(&buffers.0).is_empty());
    }

    /// An upload that has ended leaves no memory behind.
    #[test]
    fn bytes_may_outlive_the_upload() {
        let buffers = Buffers::default();
        let bytes = buffers.lend(vec![7; 4]);
        drop(buffers);
        assert_eq!(bytes, [7; 4][..]);
    }
}
