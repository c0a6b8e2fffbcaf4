//! Reads whose snapshot a sequence of bytes is, before there is a shelf to receive it.

use bytes::Bytes;

use crate::format::{FRAME_HEAD, Frame, FrameHead, MAGIC};
use crate::{CheckpointManifest, SnapshotMeta};

/// Returns the cluster and the metadata of the snapshot that begins with `head`. Returns `None` unless `head` contains
/// an intact header or manifest.
#[must_use]
pub fn read_head(head: &[u8]) -> Option<([u8; 16], SnapshotMeta)> {
    if let Ok(len) = CheckpointManifest::len_of(head) {
        let manifest = CheckpointManifest::decode(head.get(..len)?.to_vec()).ok()?;
        return Some((manifest.cluster_id, manifest.meta));
    }
    let (frame, rest) = head.strip_prefix(&MAGIC)?.split_at_checked(FRAME_HEAD)?;
    let frame = FrameHead::decode(frame).ok()?;
    let body = Bytes::copy_from_slice(rest.get(..frame.body_len)?);
    match frame.body(MAGIC.len() as u64, body).ok()? {
        Frame::Header { cluster_id, meta } => Some((cluster_id, meta)),
        Frame::Rows(_) | Frame::Trailer { .. } => None,
    }
}
