//! Decodes a file of rows while it arrives, without a disk.

use bytes::{Buf as _, Bytes, BytesMut};
use cairn_digest::Sha256;

use crate::format::{self, FRAME_HEAD, Frame, FrameHead, MAGIC};

/// Turns the bytes of a [`RowStream`](crate::RowStream) back into rows. Errors say what is wrong with the bytes.
#[derive(Default)]
pub struct RowDecoder {
    pending: BytesMut,
    /// The number of decoded bytes.
    at: u64,
    digest: Sha256,
    rows: u64,
    is_complete: bool,
}

impl RowDecoder {
    /// Adds the next bytes of the file.
    pub fn push(&mut self, bytes: &[u8]) {
        self.pending.extend_from_slice(bytes);
    }

    /// Whether the trailer has confirmed all rows.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the keys and values of the next frame, or `None` if more bytes are needed or the file is complete.
    ///
    /// # Errors
    /// The file is damaged.
    pub fn next_rows(&mut self) -> Result<Option<Vec<(Bytes, Bytes)>>, &'static str> {
        if self.at == 0 && self.pending.len() >= MAGIC.len() {
            if !self.pending.starts_with(&MAGIC) {
                return Err("it is no file of rows");
            }
            self.pending.advance(MAGIC.len());
            self.digest.update(MAGIC);
            self.at = MAGIC.len() as u64;
        }
        while !self.is_complete && self.pending.len() >= FRAME_HEAD {
            let head = FrameHead::decode(&self.pending)?;
            if self.pending.len() < FRAME_HEAD + head.body_len {
                break;
            }
            let bytes = self.pending.split_to(FRAME_HEAD + head.body_len).freeze();
            let frame = head.body(self.at, bytes.slice(FRAME_HEAD..))?;
            let before = self.digest.clone();
            self.digest.update(&bytes);
            self.at += bytes.len() as u64;
            match frame {
                Frame::Header { .. } => {}
                Frame::Rows(mut body) => {
                    let mut rows = Vec::new();
                    while let Some(row) = format::take_row(&mut body)? {
                        rows.push(row);
                    }
                    self.rows += rows.len() as u64;
                    return Ok(Some(rows));
                }
                Frame::Trailer { rows, digest } => {
                    if rows != self.rows || digest != before.finish() {
                        return Err("the checksum of the file is wrong");
                    }
                    self.is_complete = true;
                }
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use cairn_store::{Batch, MemoryStore, OrderedStore as _};

    use super::*;
    use crate::{RowStream, SnapshotMeta};

    type Rows = Vec<(Bytes, Bytes)>;

    fn file_of(rows: &Rows) -> Vec<u8> {
        let mut batch = Batch::default();
        for (key, value) in rows {
            batch.put(key.clone(), value.clone());
        }
        let store = MemoryStore::new();
        store.commit(&batch).unwrap();
        let mut stream = RowStream::new([1; 16], SnapshotMeta::default());
        let mut file = Vec::new();
        while !stream.has_ended() {
            file.extend(stream.next_piece(store.view().as_ref()).unwrap());
        }
        file
    }

    /// Returns the rows, or `None` if the file is incomplete.
    fn decode(file: &[u8], piece_len: usize) -> Result<Option<Rows>, &'static str> {
        let (mut decoder, mut all) = (RowDecoder::default(), Vec::new());
        for piece in file.chunks(piece_len) {
            decoder.push(piece);
            while let Some(rows) = decoder.next_rows()? {
                all.extend(rows);
            }
        }
        Ok(decoder.is_complete().then_some(all))
    }

    #[test]
    fn rows_are_decoded_from_pieces_of_any_length_and_only_from_a_whole_file() {
        let row = |key: u8| (vec![0x30, key].into(), vec![key; 3_000].into());
        let rows: Rows = (0..200).map(row).collect();
        let mut file = file_of(&rows);
        for piece_len in [5, 100_000, file.len()] {
            assert!(decode(&file, piece_len) == Ok(Some(rows.clone())));
        }
        assert_eq!(decode(&file[..file.len() - 1], 4_096), Ok(None));
        file[400_000] ^= 1;
        assert!(decode(&file, 4_096).is_err());
    }
}
