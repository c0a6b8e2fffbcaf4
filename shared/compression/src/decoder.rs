//! Decompresses ranges of a chunk.

use std::cell::Cell;
use std::ops::Range;

use bytes::Bytes;
use cairn_model::frame_index::FrameIndex;
use zstd::bulk::Decompressor;

use crate::FrameError;

thread_local! {
    /// A context has about 100 KiB, which a slow download should not hold.
    static CONTEXT: Cell<Option<Decompressor<'static>>> = const { Cell::new(None) };
}

/// Decompresses a frame of at most `most` plain bytes, and compares its checksum.
pub(crate) fn decompress_frame(frame: &[u8], most: usize) -> Result<Vec<u8>, FrameError> {
    let mut context = CONTEXT.take().map_or_else(Decompressor::new, Ok)?;
    let mut plain = Vec::with_capacity(most);
    context.decompress_to_buffer(frame, &mut plain)?;
    CONTEXT.set(Some(context));
    Ok(plain)
}

/// Returns a range of the plain bytes. `stored` has the bytes of its [stored range](FrameIndex::stored_range).
///
/// # Errors
/// A frame is damaged, or is not where the index says.
pub fn decompress_range(
    index: FrameIndex<'_>,
    range: Range<u64>,
    mut stored: &[u8],
) -> Result<Vec<Bytes>, FrameError> {
    let between = |from: u64, to: u64| usize::try_from(to.saturating_sub(from)).unwrap_or(0);
    let mut pieces = Vec::new();
    for place in index.frames(range.clone()) {
        let frame = stored.split_off(..between(place.stored.start, place.stored.end));
        let length = between(place.plain.start, place.plain.end);
        let plain = decompress_frame(frame.ok_or(FrameError::Length)?, length)?;
        let from = between(place.plain.start, range.start);
        let to = between(place.plain.start, range.end).min(length);
        match plain.get(from..to).filter(|_| plain.len() == length) {
            Some(wanted) if wanted.len() == length => pieces.push(plain.into()),
            // A slice would keep the whole frame in memory until the client has received it.
            Some(wanted) => pieces.push(Bytes::copy_from_slice(wanted)),
            None => return Err(FrameError::Length),
        }
    }
    Ok(pieces)
}
