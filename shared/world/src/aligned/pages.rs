//! The memory of one buffer.

use std::ops::{Deref, DerefMut, Range};

use bytemuck::{Pod, Zeroable};
use memmap2::{Advice, MmapMut};

pub(super) const PAGE_LEN: usize = 4_096;
const HUGE_PAGE_LEN: usize = 2 << 20;

#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C, align(4096))]
pub(super) struct Page(pub(super) [u8; PAGE_LEN]);

/// Long buffers ask for huge pages. A device takes a limited number of memory segments per request, so direct I/O with small
/// pages needs several times as many requests.
pub(super) enum Pages {
    Heap(Vec<Page>),
    /// The pages outside the range are never touched, and take no memory.
    Mapped(MmapMut, Range<usize>),
}

impl Pages {
    pub(super) fn zeroed(count: usize) -> Self {
        Self::mapped(count * PAGE_LEN).unwrap_or_else(|| Self::Heap(vec![Page::zeroed(); count]))
    }

    fn mapped(len: usize) -> Option<Self> {
        if len < HUGE_PAGE_LEN {
            return None;
        }
        let map = MmapMut::map_anon(len + HUGE_PAGE_LEN).ok()?;
        let address = map.as_ptr().addr();
        let start = address.next_multiple_of(HUGE_PAGE_LEN) - address;
        // A huge page for the end of the buffer would be mostly unused. Kernels without huge pages refuse both calls.
        let _ = map.advise(Advice::NoHugePage);
        let _ = map.advise_range(Advice::HugePage, start, len - len % HUGE_PAGE_LEN);
        Some(Self::Mapped(map, start..start + len))
    }
}

impl Clone for Pages {
    fn clone(&self) -> Self {
        Self::Heap(self.to_vec())
    }
}

impl Deref for Pages {
    type Target = [Page];

    fn deref(&self) -> &[Page] {
        match self {
            Self::Heap(pages) => pages,
            Self::Mapped(map, range) => {
                bytemuck::cast_slice(map.split_at(range.end).0.split_at(range.start).1)
            }
        }
    }
}

impl DerefMut for Pages {
    fn deref_mut(&mut self) -> &mut [Page] {
        match self {
            Self::Heap(pages) => pages,
            Self::Mapped(map, range) => {
                bytemuck::cast_slice_mut(map.split_at_mut(range.end).0.split_at_mut(range.start).1)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_buffer_begins_with_a_huge_page() {
        let count = HUGE_PAGE_LEN / PAGE_LEN + 3;
        let mut pages = Pages::zeroed(count);
        assert_eq!(
            (pages.len(), pages.as_ptr().addr() % HUGE_PAGE_LEN),
            (count, 0)
        );
        pages[count - 1].0[1] = 7;
        assert_eq!(pages.clone()[count - 1].0[..3], [0, 7, 0]);
    }
}
