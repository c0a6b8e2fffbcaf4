//! Where the frames of a compressed chunk end in its stored bytes. A chunk that is not compressed has no frames.

use std::ops::Range;

use crate::limits::COMPRESSION_FRAME_LEN;

/// The ends of the frames of one chunk.
#[derive(Clone, Copy, Debug)]
pub struct FrameIndex<'a> {
    /// The length of the plain bytes.
    pub length: u64,
    /// The offset behind each frame.
    pub ends: &'a [u32],
}

/// The place of one frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FramePlace {
    /// Its part of the plain bytes.
    pub plain: Range<u64>,
    /// Its part of the stored bytes.
    pub stored: Range<u64>,
}

impl FrameIndex<'_> {
    /// The length of the bytes that the erasure code divides.
    #[must_use]
    pub fn stored_len(self) -> u64 {
        self.ends.last().map_or(self.length, |end| (*end).into())
    }

    /// Whether there are no frames, or frames for all plain bytes that are shorter than these together.
    #[must_use]
    pub fn is_valid(self) -> bool {
        self.ends.first().is_none_or(|first| {
            *first > 0
                && self.ends.is_sorted_by(|before, after| before < after)
                && self.ends.len() as u64 == self.length.div_ceil(COMPRESSION_FRAME_LEN)
                && self.stored_len() < self.length
        })
    }

    /// The frames that have plain bytes of a range.
    pub fn frames(self, range: Range<u64>) -> impl Iterator<Item = FramePlace> {
        let starts = std::iter::once(&0).chain(self.ends);
        let all = (0..)
            .zip(starts.zip(self.ends))
            .map(move |(number, (start, end))| {
                let first = number * COMPRESSION_FRAME_LEN;
                FramePlace {
                    plain: first..self.length.min(first + COMPRESSION_FRAME_LEN),
                    stored: u64::from(*start)..u64::from(*end),
                }
            });
        all.filter(move |frame| frame.plain.start < range.end && range.start < frame.plain.end)
    }

    /// The stored bytes that are needed for a range of the plain bytes.
    #[must_use]
    pub fn stored_range(self, range: Range<u64>) -> Range<u64> {
        let stored = self.frames(range.clone()).map(|frame| frame.stored);
        stored
            .reduce(|first, last| first.start..last.end)
            .unwrap_or(range)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAME: u64 = COMPRESSION_FRAME_LEN;

    fn index(ends: &[u32]) -> FrameIndex<'_> {
        let length = 2 * FRAME + 1;
        FrameIndex { length, ends }
    }

    #[test]
    fn a_range_needs_only_the_frames_that_it_touches() {
        let compressed = index(&[10, 30, 35]);
        assert_eq!(compressed.stored_range(0..FRAME), 0..10);
        assert_eq!(compressed.stored_range(FRAME - 1..FRAME + 1), 0..30);
        assert_eq!(compressed.stored_range(2 * FRAME..2 * FRAME + 1), 30..35);
        assert_eq!(index(&[]).stored_range(5..9), 5..9);
    }

    #[test]
    fn the_frames_must_cover_the_chunk_and_shorten_it() {
        assert!(index(&[]).is_valid());
        assert!(index(&[10, 30, 35]).is_valid());
        for ends in [
            &[10, 30][..],
            &[0, 30, 35],
            &[10, 10, 35],
            &[10, 30, 1 << 20],
        ] {
            assert!(!index(ends).is_valid(), "{ends:?}");
        }
    }
}
