//! The allocator of the program: mimalloc, behind a small stack of free blocks for each thread and size.
//!
//! The allocator of the C library returns memory to the system and requests it again for almost every request body.
//! mimalloc keeps the memory, but it hands out all free blocks of a page before it reuses a block that was just freed. A
//! request makes dozens of small allocations, and nearly each of them would miss the processor's cache. With the stacks, a
//! request gets the blocks of the previous request.
//!
//! Every block comes from mimalloc with the layout of its [`Class`], so any thread can keep it or give it back.

#![expect(unsafe_code, reason = "an allocator handles raw memory")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr::{self, NonNull};

use mimalloc::MiMalloc;

/// The alignment of all blocks in the stacks, and the length of the shortest block.
const ALIGN: usize = 16;
/// The longest block in the stacks. It suffices for the futures of a request and for hyper's read buffer.
const BLOCK_LEN_MAX: usize = 8 << 10;
const CLASSES: usize = 32;
/// The bytes in one stack. A thread keeps at most 512 KiB in all of them.
const STACK_BYTES_MAX: usize = 16 << 10;
/// A shorter block counts as this many bytes, because it can keep mimalloc from releasing a whole page.
const WEIGHT_MIN: usize = 512;

/// A size of blocks. There are steps of 16 bytes up to 128, and then four steps up to each power of two, as in mimalloc.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Class {
    index: usize,
    len: usize,
}

impl Class {
    /// Returns the smallest class that fits, if the stacks have such blocks.
    #[inline]
    fn of(size: usize, align: usize) -> Option<Self> {
        if size > BLOCK_LEN_MAX || align > ALIGN {
            return None;
        }
        let last = size.saturating_sub(1);
        let shift = (last | 64).ilog2() as usize - 2;
        let steps = last >> shift;
        Some(Self {
            index: 4 * (shift - 4) + steps,
            len: (steps + 1) << shift,
        })
    }

    #[inline]
    fn layout(self) -> Layout {
        // SAFETY: the alignment is a power of two, and the length is at most `BLOCK_LEN_MAX`.
        unsafe { Layout::from_size_align_unchecked(self.len, ALIGN) }
    }

    #[inline]
    fn weight(self) -> usize {
        self.len.max(WEIGHT_MIN)
    }
}

/// The start of a free block, which points to the block below it.
struct FreeBlock(Option<NonNull<FreeBlock>>);

/// The free blocks of one class.
struct Stack {
    top: Cell<Option<NonNull<FreeBlock>>>,
    weight: Cell<usize>,
}

/// The stacks of one thread.
struct Stacks([Stack; CLASSES]);

thread_local! {
    // The standard library does not call the global allocator for thread-local variables.
    static STACKS: Stacks = const { Stacks::new() };
}

impl Stacks {
    const fn new() -> Self {
        Self(
            [const {
                Stack {
                    top: Cell::new(None),
                    weight: Cell::new(0),
                }
            }; CLASSES],
        )
    }

    /// Takes the block of this class that was freed last.
    #[inline]
    fn pop(&self, class: Class) -> Option<*mut u8> {
        let stack = self.0.get(class.index)?;
        let block = stack.top.get()?;
        // SAFETY: `push` has written the start of the block, and only this stack refers to the block.
        stack.top.set(unsafe { block.read() }.0);
        stack.weight.set(stack.weight.get() - class.weight());
        Some(block.as_ptr().cast())
    }

    /// Keeps a block. Returns `None` if its stack is full.
    ///
    /// # Safety
    /// mimalloc has allocated the block with the layout of the class, and nothing uses the block any more.
    #[inline]
    unsafe fn push(&self, class: Class, block: *mut u8) -> Option<()> {
        let stack = self.0.get(class.index)?;
        let weight = stack.weight.get() + class.weight();
        if weight > STACK_BYTES_MAX {
            return None;
        }
        let block = NonNull::new(block.cast::<FreeBlock>())?;
        // SAFETY: the block is unused, and its length and alignment suffice for a pointer.
        unsafe { block.write(FreeBlock(stack.top.get())) };
        stack.top.set(Some(block));
        stack.weight.set(weight);
        Some(())
    }
}

impl Drop for Stacks {
    fn drop(&mut self) {
        let sizes = (ALIGN..=BLOCK_LEN_MAX).step_by(ALIGN);
        for class in sizes.filter_map(|size| Class::of(size, ALIGN)) {
            while let Some(block) = self.pop(class) {
                // SAFETY: mimalloc has allocated the block with this layout, and the stack no longer has it.
                unsafe { MiMalloc.dealloc(block, class.layout()) };
            }
        }
    }
}

/// The allocator. A thread that is ending has no stacks, and uses mimalloc directly.
pub(crate) struct Allocator;

// SAFETY: a block of a class is long and aligned enough for every layout of that class. It belongs to one caller or to one
// stack at a time. All other blocks are left to mimalloc.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = Class::of(layout.size(), layout.align());
        let kept = class.and_then(|class| STACKS.try_with(|stacks| stacks.pop(class)).ok()?);
        // SAFETY: neither the layout of the caller nor that of a class is empty.
        kept.unwrap_or_else(|| unsafe { MiMalloc.alloc(class.map_or(layout, Class::layout)) })
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let class = Class::of(layout.size(), layout.align());
        // SAFETY: as in `alloc`.
        unsafe { MiMalloc.alloc_zeroed(class.map_or(layout, Class::layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let class = Class::of(layout.size(), layout.align());
        // SAFETY: the caller gives up the block, which was allocated with the layout of its class if it has one.
        unsafe {
            let keep = |class| STACKS.try_with(|stacks| stacks.push(class, block)).ok()?;
            if class.and_then(keep).is_none() {
                MiMalloc.dealloc(block, class.map_or(layout, Class::layout));
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let old = Class::of(layout.size(), layout.align());
        let new = Class::of(size, layout.align());
        // SAFETY: the caller guarantees that the block has `layout`, and that `size` is valid with its alignment.
        unsafe {
            match (old, new) {
                (None, None) => MiMalloc.realloc(block, layout, size),
                _ if old == new => block,
                _ => {
                    let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                    if !moved.is_null() {
                        ptr::copy_nonoverlapping(block, moved, layout.size().min(size));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[test]
    fn each_index_has_one_length_that_fits_closely() {
        let mut lengths = [None; CLASSES];
        for size in 1..=BLOCK_LEN_MAX {
            let class = Class::of(size, 1).unwrap();
            assert!((size..size + ALIGN.max(size / 4 + 1)).contains(&class.len));
            assert_eq!(*lengths[class.index].get_or_insert(class.len), class.len);
            assert_eq!(Class::of(class.len, ALIGN), Some(class));
        }
        assert_eq!(Class::of(BLOCK_LEN_MAX + 1, 1), None);
        assert_eq!(Class::of(64, 2 * ALIGN), None);
    }

    #[test]
    fn the_block_that_was_freed_last_is_used_first() {
        let first = black_box(Vec::<u8>::with_capacity(3_000));
        let address = first.as_ptr().addr();
        drop(first);
        let second = black_box(Vec::<u8>::with_capacity(2_900));
        assert_eq!(second.as_ptr().addr(), address);
    }

    #[test]
    fn a_thread_keeps_few_of_the_blocks_that_it_frees() {
        let blocks: Vec<Vec<u8>> = (1..20_000).map(|n| vec![7; n % 9_000]).collect();
        let freeing = std::thread::spawn(move || {
            drop(blocks);
            STACKS.with(|stacks| stacks.0.iter().map(|stack| stack.weight.get()).max())
        });
        assert_eq!(freeing.join().unwrap(), Some(STACK_BYTES_MAX));
    }

    #[test]
    fn contents_survive_growing_and_shrinking_through_all_classes() {
        let expected: Vec<u8> = (0..2 * BLOCK_LEN_MAX).map(|at| (at % 251) as u8).collect();
        let mut bytes = Vec::new();
        for piece in expected.chunks(13) {
            bytes.reserve_exact(piece.len());
            bytes.extend_from_slice(piece);
        }
        while !bytes.is_empty() {
            assert_eq!(bytes, expected[..bytes.len()]);
            bytes.truncate(bytes.len().saturating_sub(13));
            bytes.shrink_to_fit();
            assert_eq!(
                black_box(vec![0_u8; bytes.len()])
                    .iter()
                    .max()
                    .unwrap_or(&0),
                &0
            );
        }
    }
}
