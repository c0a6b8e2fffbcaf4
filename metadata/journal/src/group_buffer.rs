//! The memory in which a group is encoded, and from which it is written.

use bytes::BufMut;
use cairn_world::AlignedBuf;

use super::format::{BLOCK, HEADER_LEN, Record};

/// The header and the records of one group. The memory is used again for every group.
pub(super) struct GroupBuffer {
    bytes: AlignedBuf,
    /// The end of the records.
    end: usize,
}

impl Default for GroupBuffer {
    fn default() -> Self {
        Self {
            bytes: AlignedBuf::zeroed(BLOCK),
            end: HEADER_LEN,
        }
    }
}

impl GroupBuffer {
    /// Removes all records.
    pub(super) fn clear(&mut self) {
        self.end = HEADER_LEN;
    }

    /// Appends a record.
    pub(super) fn push(&mut self, record: &Record) {
        let end = self.end + record.encoded_len();
        if end > self.bytes.len() {
            let mut longer = AlignedBuf::zeroed(end.next_power_of_two());
            let mut start = longer.as_mut_slice();
            start.put_slice(self.bytes.as_slice());
            self.bytes = longer;
        }
        let (_, mut free) = self.bytes.as_mut_slice().split_at_mut(self.end);
        record.encode(&mut free);
        self.end = end;
    }

    /// The encoded records.
    pub(super) fn payload(&self) -> &[u8] {
        let payload = self.bytes.as_slice().get(HEADER_LEN..self.end);
        payload.unwrap_or_default()
    }

    /// Adds the header and the padding. Returns the blocks of the group.
    pub(super) fn finish(&mut self, header: &[u8; HEADER_LEN]) -> &[u8] {
        let len = self.end.next_multiple_of(BLOCK);
        let (blocks, _) = self.bytes.as_mut_slice().split_at_mut(len);
        let (mut used, padding) = blocks.split_at_mut(self.end);
        used.put_slice(header);
        padding.fill(0);
        blocks
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LogPosition;

    #[test]
    fn a_group_has_its_own_records_and_no_bytes_of_earlier_groups() {
        let position = LogPosition {
            term: 1,
            leader: 1,
            index: 1,
        };
        let mut buffer = GroupBuffer::default();
        for lengths in [&[3_000, 3_000, 20_000][..], &[10], &[]] {
            let mut expected = vec![7; HEADER_LEN];
            buffer.clear();
            for len in lengths {
                let record = Record::Entry(position, vec![0xff; *len].into());
                record.encode(&mut expected);
                buffer.push(&record);
            }
            assert_eq!(buffer.payload(), &expected[HEADER_LEN..]);
            expected.resize(expected.len().next_multiple_of(BLOCK), 0);
            assert_eq!(buffer.finish(&[7; HEADER_LEN]), expected);
        }
    }
}
