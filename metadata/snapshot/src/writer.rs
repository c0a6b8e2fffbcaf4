//! Encodes the rows of a read view as a file of rows, one frame at a time.

use std::ops::Bound;

use bytes::{Bytes, BytesMut};
use cairn_digest::Sha256;
use cairn_model::limits::WIRE_PAYLOAD_MAX;
use cairn_store::View;

use crate::format::{FRAME_FULL, Frame, FrameBuffer, MAGIC, ROW_MAX};
use crate::{SnapshotError, SnapshotMeta};

/// The first key of the state machine. Lower keys belong to the Raft host, whose state is in the header.
const FIRST_KEY: &[u8] = &[1];

/// The bytes of a file of rows.
pub struct RowStream {
    /// Encoded bytes that were not returned yet.
    pending: BytesMut,
    /// The number of encoded bytes.
    at: u64,
    digest: Sha256,
    rows: u64,
    /// Where the next frame begins. `None` after the trailer.
    next_key: Option<Bytes>,
    frame: FrameBuffer,
}

impl RowStream {
    /// Begins a file.
    #[must_use]
    pub fn new(cluster_id: [u8; 16], meta: SnapshotMeta) -> Self {
        let mut stream = Self {
            pending: BytesMut::new(),
            at: 0,
            digest: Sha256::new(),
            rows: 0,
            next_key: Some(Bytes::from_static(FIRST_KEY)),
            frame: FrameBuffer::default(),
        };
        stream.put(&MAGIC);
        stream.put(
            Frame::Header { cluster_id, meta }
                .encode(stream.at)
                .as_bytes(),
        );
        stream
    }

    /// Returns the next bytes, at most as many as fit into one message, and none at the end. All calls need the same view.
    ///
    /// # Errors
    /// The store failed, or a row is too long. The stream cannot be continued then.
    pub fn next_piece(&mut self, view: &dyn View) -> Result<Bytes, SnapshotError> {
        let longest = WIRE_PAYLOAD_MAX as usize;
        while self.pending.len() < longest
            && let Some(first) = self.next_key.clone()
        {
            self.next_key = self.put_rows(view, &first)?;
            if self.next_key.is_none() {
                let rows = self.rows;
                let digest = self.digest.clone().finish();
                self.put(Frame::Trailer { rows, digest }.encode(self.at).as_bytes());
            }
        }
        Ok(self
            .pending
            .split_to(self.pending.len().min(longest))
            .freeze())
    }

    /// Whether all bytes were returned.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.next_key.is_none() && self.pending.is_empty()
    }

    fn put(&mut self, bytes: &[u8]) {
        self.pending.extend_from_slice(bytes);
        self.digest.update(bytes);
        self.at += bytes.len() as u64;
    }

    /// Encodes one frame. Returns the key of the first row that is left.
    fn put_rows(&mut self, view: &dyn View, first: &[u8]) -> Result<Option<Bytes>, SnapshotError> {
        let mut frame = std::mem::take(&mut self.frame);
        let mut next_key = None;
        for row in view.scan(Bound::Included(first), Bound::Unbounded) {
            let (key, value) = row?;
            let len = key.len() + value.len();
            if len > ROW_MAX {
                return Err(SnapshotError::RowTooLong { len });
            }
            if frame.body_len() > 0 && frame.body_len() + len + 8 > FRAME_FULL {
                next_key = Some(key);
                break;
            }
            frame.put_row(&key, &value);
            self.rows += 1;
        }
        if frame.body_len() > 0 {
            frame.close_rows(self.at);
            self.put(frame.as_bytes());
        }
        frame.clear();
        self.frame = frame;
        Ok(next_key)
    }
}
