//! Buffers the bytes of a shard until they fill complete datagrams.
//!
//! ```text
//!   two cells of 64 KiB         128 KiB and a frame header: two datagrams and a rest of 170 bytes
//!   what is sent                two bursts; the rest is sent with the next cells
//! ```
//!
//! A datagram costs sender and receiver almost the same whether it is full or not: it is encrypted,
//! sent, wakes a process and is acknowledged.

use bytes::{Bytes, BytesMut};

use crate::quic::tuning;

/// Bytes that are not sent yet. They are copied, because a reference to a few bytes would keep the
/// whole buffer of an upload in memory.
#[derive(Debug, Default)]
pub(super) struct Bursts(BytesMut);

impl Bursts {
    /// The number of buffered bytes, which is less than a burst.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Adds bytes. Returns all complete bursts, or everything if `all` is set.
    pub(super) fn pass(&mut self, pieces: &[Bytes], all: bool) -> Vec<Bytes> {
        let len = self.len() + pieces.iter().map(Bytes::len).sum::<usize>();
        let mut room = if all { len } else { len - len % tuning::BURST };
        let mut leaving = Vec::with_capacity(pieces.len() + 1);
        if room > 0 {
            room -= self.len();
            leaving.push(self.0.split().freeze());
        }
        for piece in pieces {
            let mut rest = piece.clone();
            let part = rest.split_to(rest.len().min(room));
            room -= part.len();
            leaving.push(part);
            self.0.extend_from_slice(&rest);
        }
        leaving
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        #[ignore = "full check: slow"]
        fn bytes_leave_in_order_by_whole_bursts(steps in vec(vec(0_usize..150_000, 0..4), 1..6)) {
            let mut bursts = Bursts::default();
            let (mut given, mut left) = (Vec::new(), Vec::new());
            for step in &steps {
                let pieces: Vec<Bytes> = step
                    .iter()
                    .map(|len| (0..*len).map(|at| (at % 251) as u8).collect())
                    .collect();
                given.extend(pieces.concat());
                left.extend(bursts.pass(&pieces, false).concat());
                prop_assert_eq!(left.len() % tuning::BURST, 0);
                prop_assert_eq!(bursts.len(), given.len() - left.len());
                prop_assert!(bursts.len() < tuning::BURST);
            }
            left.extend(bursts.pass(&[], true).concat());
            prop_assert!(left == given, "bytes were lost, or changed places");
            prop_assert_eq!(bursts.len(), 0);
        }
    }

    #[test]
    fn bytes_that_wait_keep_no_buffer_of_their_upload() {
        let mut bursts = Bursts::default();
        let cell = Bytes::from(vec![7; tuning::BURST + 1]);
        drop(bursts.pass(std::slice::from_ref(&cell), false));
        assert_eq!(bursts.len(), 1);
        assert!(cell.is_unique());
    }
}
