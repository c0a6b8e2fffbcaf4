//! Page-aligned memory for direct I/O, without `unsafe`.
//!
//! Large buffers are needed for every run of an upload and for every read. Their pages are kept and
//! reused. Otherwise the kernel would have to allocate and clear them each time, although they are
//! overwritten at once.

use std::sync::{Mutex, MutexGuard};

use crate::lock;

use bytemuck::{Pod, Zeroable};

const PAGE_LEN: usize = 4_096;
/// Shorter buffers are not kept.
const SPARE_MIN: usize = 16;
/// Maximum number of kept pages.
const SPARE_MAX: usize = 4_096;

#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C, align(4096))]
struct Page([u8; PAGE_LEN]);

/// A buffer with an address and a length that are multiples of 4 KiB.
#[derive(Clone)]
pub struct AlignedBuf {
    /// The pages of a buffer that is used again may be more than `count`.
    pages: Vec<Page>,
    count: usize,
}

/// The pages of dropped buffers.
static SPARE: Mutex<Spare> = Mutex::new(Spare {
    buffers: Vec::new(),
    pages: 0,
});

struct Spare {
    buffers: Vec<Vec<Page>>,
    /// The number of pages in all buffers.
    pages: usize,
}

fn spare() -> MutexGuard<'static, Spare> {
    lock(&SPARE)
}

impl Spare {
    /// Returns the most recent buffer of a suitable length. It keeps its length, so that it still suits
    /// its earlier use when it comes back.
    fn take(&mut self, pages: usize) -> Option<Vec<Page>> {
        let fits = |spare: &Vec<Page>| (pages..=pages + pages / 4).contains(&spare.len());
        let at = self.buffers.iter().rposition(fits)?;
        let taken = self.buffers.remove(at);
        self.pages -= taken.len();
        Some(taken)
    }

    /// Keeps a buffer and drops the oldest ones if there are too many, so that unused lengths do
    /// not stay forever.
    fn keep(&mut self, pages: Vec<Page>) {
        if !(SPARE_MIN..=SPARE_MAX).contains(&pages.len()) {
            return;
        }
        self.pages += pages.len();
        self.buffers.push(pages);
        while self.pages > SPARE_MAX {
            self.pages -= self.buffers.remove(0).len();
        }
    }
}

impl AlignedBuf {
    /// Creates a buffer of at least `len` bytes, rounded up to whole pages and filled with zeros.
    #[must_use]
    pub fn zeroed(len: usize) -> Self {
        let count = len.div_ceil(PAGE_LEN);
        Self {
            pages: vec![Page::zeroed(); count],
            count,
        }
    }

    /// Creates a buffer that may contain old data. The caller must overwrite everything that it
    /// passes on.
    #[must_use]
    pub fn unfilled(len: usize) -> Self {
        let count = len.div_ceil(PAGE_LEN);
        let kept = (count >= SPARE_MIN).then(|| spare().take(count)).flatten();
        kept.map_or_else(|| Self::zeroed(len), |pages| Self { pages, count })
    }

    /// Returns all bytes.
    #[must_use]
    pub fn as_slice(&self) -> &[u8] {
        bytemuck::cast_slice(self.pages.split_at(self.count).0)
    }

    /// Returns all bytes.
    pub fn as_mut_slice(&mut self) -> &mut [u8] {
        bytemuck::cast_slice_mut(self.pages.split_at_mut(self.count).0)
    }

    /// The length in bytes, a multiple of the page length.
    #[must_use]
    pub fn len(&self) -> usize {
        self.count * PAGE_LEN
    }

    /// Whether the buffer has no pages.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl Drop for AlignedBuf {
    fn drop(&mut self) {
        if self.pages.len() >= SPARE_MIN {
            spare().keep(std::mem::take(&mut self.pages));
        }
    }
}

impl AsRef<[u8]> for AlignedBuf {
    fn as_ref(&self) -> &[u8] {
        self.as_slice()
    }
}

impl std::fmt::Debug for AlignedBuf {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "AlignedBuf({} bytes)", self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_whole_zeroed_and_aligned() {
        let mut buf = AlignedBuf::zeroed(5_000);
        assert_eq!(buf.len(), 8_192);
        assert!(buf.as_slice().iter().all(|byte| *byte == 0));
        assert_eq!(buf.as_slice().as_ptr() as usize % 4_096, 0);
        buf.as_mut_slice()[8_191] = 7;
        assert_eq!(buf.as_slice()[8_191], 7);
    }

    #[test]
    fn pages_of_a_buffer_that_is_gone_are_used_again_where_they_fit() {
        let pages = |count| vec![Page([7; PAGE_LEN]); count];
        let mut spare = Spare {
            buffers: Vec::new(),
            pages: 0,
        };
        spare.keep(pages(SPARE_MIN - 1));
        assert!(spare.buffers.is_empty(), "not worth it");
        spare.keep(pages(100));
        assert!(spare.take(101).is_none(), "too short");
        assert!(spare.take(79).is_none(), "too long");
        let taken = spare.take(80).unwrap();
        assert_eq!((taken.len(), taken[79].0[0]), (100, 7));
        assert!(spare.take(80).is_none(), "one buffer is used by one");
        assert_eq!(spare.pages, 0);
        (0..100).for_each(|_| spare.keep(pages(100)));
        assert_eq!(spare.pages, spare.buffers.len() * 100);
        assert_eq!(spare.pages, SPARE_MAX / 100 * 100, "no more than so many");
        spare.keep(pages(500));
        assert_eq!(
            spare.take(500).map(|taken| taken.len()),
            Some(500),
            "the last"
        );
        assert!(spare.take(100).is_some() && spare.pages < SPARE_MAX);
        spare.keep(pages(SPARE_MAX + 1));
        assert!(spare.take(SPARE_MAX + 1).is_none(), "longer than all");
    }

    /// Buffers on several threads must never share pages.
    #[test]
    fn a_filled_buffer_keeps_its_bytes() {
        std::thread::scope(|scope| {
            for thread in 0..4_u8 {
                scope.spawn(move || {
                    for round in 0..50_usize {
                        let len = (64 << 10) + round % 7 * 9_000;
                        let mut buf = AlignedBuf::unfilled(len);
                        assert_eq!(buf.len(), len.next_multiple_of(PAGE_LEN));
                        buf.as_mut_slice().fill(thread);
                        std::thread::yield_now();
                        assert!(buf.as_slice().iter().all(|byte| *byte == thread));
                    }
                });
            }
        });
    }
}
