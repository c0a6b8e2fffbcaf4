//! The buffer pool: page-aligned memory for bodies, parity and direct I/O, without `unsafe`.
//!
//! The pages of large buffers are kept and reused. Otherwise the kernel would have to allocate and clear them each time,
//! although they are overwritten at once. Debug builds fill these buffers with [`POISON`], so that tests notice code that
//! passes on bytes which it has not written.

mod pages;

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::lock;

use self::pages::{PAGE_LEN, Page, Pages};

/// The content of an [unfilled](AlignedBuf::unfilled) buffer in a debug build.
pub const POISON: u8 = 0xa5;
/// Shorter buffers come from the allocator.
pub(crate) const POOLED_LEN_MIN: usize = SPARE_MIN * PAGE_LEN;

/// Shorter buffers are not kept.
const SPARE_MIN: usize = 4;
/// Longer buffers are not kept.
const SPARE_MAX: usize = 4_096;
/// The lists of spare buffers. There are four for each doubling of the length.
const CLASSES: usize = class_of(SPARE_MAX) + 1;

/// A buffer with an address and a length that are multiples of 4 KiB.
#[derive(Clone)]
pub struct AlignedBuf {
    /// The pages of a buffer that is used again may be more than `count`.
    pages: Pages,
    count: usize,
}

/// The pages of dropped buffers.
static SPARE: Spare = Spare::new();

/// Lets the process keep this many bytes of dropped buffers, and at least 16 MiB.
pub fn keep_spare_buffers(bytes: u64) {
    let pages = usize::try_from(bytes / PAGE_LEN as u64).unwrap_or(usize::MAX);
    SPARE.limit.store(pages.max(SPARE_MAX), Ordering::Relaxed);
}

/// Spare buffers by their length. One thread fills a buffer and another one drops it, so they cannot be kept by thread.
struct Spare {
    /// Each list has its own lock, and its oldest buffer first.
    classes: [Mutex<VecDeque<Pages>>; CLASSES],
    /// The number of pages in all buffers.
    pages: AtomicUsize,
    limit: AtomicUsize,
    /// Selects the list that gives up a buffer next.
    evictions: AtomicUsize,
}

/// Returns the list for buffers of at least [`SPARE_MIN`] pages.
const fn class_of(pages: usize) -> usize {
    let log = pages.ilog2();
    // The two bits after the leading one.
    let quarter = (pages >> (log - 2)) & 3;
    (log - SPARE_MIN.ilog2()) as usize * 4 + quarter
}

impl Spare {
    const fn new() -> Self {
        Self {
            classes: [const { Mutex::new(VecDeque::new()) }; CLASSES],
            pages: AtomicUsize::new(0),
            limit: AtomicUsize::new(SPARE_MAX),
            evictions: AtomicUsize::new(0),
        }
    }

    /// Returns the most recent buffer of a suitable length. It keeps its length, so that it still suits
    /// its earlier use when it comes back.
    fn take(&self, pages: usize) -> Option<Pages> {
        if !(SPARE_MIN..=SPARE_MAX).contains(&pages) {
            return None;
        }
        let longest = (pages + pages / 4).min(SPARE_MAX);
        let fits = |spare: &Pages| (pages..=longest).contains(&spare.len());
        let classes = self.classes.get(class_of(pages)..=class_of(longest))?;
        let taken = classes.iter().find_map(|class| {
            let mut class = lock(class);
            let at = class.iter().rposition(fits)?;
            class.remove(at)
        })?;
        self.pages.fetch_sub(taken.len(), Ordering::Relaxed);
        Some(taken)
    }

    /// Keeps a buffer. If there are too many, the lists give up their oldest buffers in turn, so that unused lengths do
    /// not stay forever.
    fn keep(&self, pages: Pages) {
        if !(SPARE_MIN..=SPARE_MAX).contains(&pages.len()) {
            return;
        }
        let Some(class) = self.classes.get(class_of(pages.len())) else {
            return;
        };
        self.pages.fetch_add(pages.len(), Ordering::Relaxed);
        lock(class).push_back(pages);
        while self.pages.load(Ordering::Relaxed) > self.limit.load(Ordering::Relaxed) {
            let Some(oldest) = (0..CLASSES).find_map(|_| self.evict()) else {
                return;
            };
            self.pages.fetch_sub(oldest.len(), Ordering::Relaxed);
        }
    }

    fn evict(&self) -> Option<Pages> {
        let next = self.evictions.fetch_add(1, Ordering::Relaxed) % CLASSES;
        lock(self.classes.get(next)?).pop_front()
    }
}

impl AlignedBuf {
    /// Creates a buffer of at least `len` bytes, rounded up to whole pages and filled with zeros.
    #[must_use]
    pub fn zeroed(len: usize) -> Self {
        let count = len.div_ceil(PAGE_LEN);
        Self {
            pages: Pages::zeroed(count),
            count,
        }
    }

    /// Creates a buffer that may contain old data. The caller must overwrite everything that it
    /// passes on.
    #[must_use]
    pub fn unfilled(len: usize) -> Self {
        let count = len.div_ceil(PAGE_LEN);
        let kept = SPARE.take(count);
        let mut buffer = kept.map_or_else(|| Self::zeroed(len), |pages| Self { pages, count });
        if cfg!(debug_assertions) {
            buffer.pages.fill(Page([POISON; PAGE_LEN]));
        }
        buffer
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

    /// Shortens the buffer to the whole pages among its first `len` bytes. The memory of the others stays allocated.
    pub fn truncate(&mut self, len: usize) {
        self.count = self.count.min(len / PAGE_LEN);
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
        SPARE.keep(std::mem::replace(&mut self.pages, Pages::Heap(Vec::new())));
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
        let pages = |count| Pages::Heap(vec![Page([7; PAGE_LEN]); count]);
        let spare = Spare::new();
        let kept = || spare.pages.load(Ordering::Relaxed);
        spare.keep(pages(SPARE_MIN - 1));
        assert_eq!(kept(), 0, "not worth it");
        spare.keep(pages(100));
        assert!(spare.take(101).is_none(), "too short");
        assert!(spare.take(79).is_none(), "too long");
        let taken = spare.take(80).unwrap();
        assert_eq!((taken.len(), taken[79].0[0]), (100, 7));
        assert!(spare.take(80).is_none(), "one buffer is used by one");
        assert_eq!(kept(), 0);
        (0..100).for_each(|_| spare.keep(pages(100)));
        assert_eq!(kept(), SPARE_MAX / 100 * 100, "no more than so many");
        for _ in 0..9 {
            spare.keep(spare.take(500).unwrap_or_else(|| pages(500)));
        }
        assert!(spare.take(500).is_some(), "a new length finds room");
        assert!(spare.take(100).is_some() && kept() < SPARE_MAX);
        spare.keep(pages(SPARE_MAX + 1));
        assert!(spare.take(SPARE_MAX + 1).is_none(), "longer than all");
    }

    #[test]
    fn a_higher_limit_keeps_more_buffers() {
        let spare = Spare::new();
        spare.limit.store(2 * SPARE_MAX, Ordering::Relaxed);
        (0..9).for_each(|_| spare.keep(Pages::zeroed(SPARE_MAX / 4)));
        assert_eq!(std::iter::from_fn(|| spare.take(SPARE_MAX / 4)).count(), 8);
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
