//! The memory allocator and its options.
//!
//! A server has about a dozen threads per disk, and most buffers are allocated by one thread and freed by another. An
//! allocator with a heap per thread keeps free blocks of every size in every heap, which no budget can account for. The
//! threads therefore share a few arenas of jemalloc. `docs/internals/dependencies.md` has the comparison.

use std::ffi::{CStr, CString};
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

use tikv_jemallocator::Jemalloc;

#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// | Option | Reason |
/// |---|---|
/// | `narenas` | The default is four per CPU, however little memory the process may use. |
/// | `dirty_decay_ms` | Free pages count against the memory limit until they are returned to the kernel. |
/// | `oversize_threshold` | By default, buffers from 8 MiB on are returned at once, and cleared again for the next chunk. |
/// | `cache_oblivious` | It adds a page to each large buffer, which is 64 KiB on ARM64. |
const OPTIONS: &CStr = c"narenas:4,dirty_decay_ms:1000,oversize_threshold:0,cache_oblivious:false";

/// jemalloc reads this `const char *` before its first allocation. A build variable in `.cargo/config.toml` would not
/// reach `cargo install --git`.
// SAFETY: jemalloc defines the symbol as weak. `Option<&u8>` has the layout of a pointer, and the text ends with a zero.
#[allow(unsafe_code, reason = "jemalloc finds its options by a symbol name")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static MALLOC_CONF: Option<&u8> = OPTIONS.to_bytes_with_nul().first();

/// The value of `narenas` in [`OPTIONS`].
const ARENAS: usize = 4;

/// Whether the budget has no room for free memory in the allocator.
static IS_FRUGAL: AtomicBool = AtomicBool::new(false);

/// Returns free pages to the kernel at once if the budget has no room for them. Every reuse then costs a page fault.
/// `chosen` is `--memory`.
pub(crate) fn fit_into_budget(chosen: Option<u64>) {
    if cairn_dirs::budget::has_room_for_free_pages(chosen) {
        return;
    }
    IS_FRUGAL.store(true, Ordering::Relaxed);
    // An arena is created when a thread first needs it. Until then it refuses the setting, and later it takes this default.
    set_option("arenas.dirty_decay_ms", 0_isize);
    for arena in 0..ARENAS {
        set_option(&format!("arena.{arena}.dirty_decay_ms"), 0_isize);
    }
}

/// Prepares a thread of the runtime. These threads never end, so an idle thread would keep its cache of free blocks for ever.
pub(crate) fn prepare_thread() {
    if IS_FRUGAL.load(Ordering::Relaxed) {
        set_option("thread.tcache.enabled", false);
    }
}

#[allow(unsafe_code, reason = "jemalloc changes options through a C function")]
fn set_option<T: Copy>(name: &str, mut value: T) {
    let Ok(name) = CString::new(name) else {
        return;
    };
    // SAFETY: the name ends with a zero, the options above are plain values whose size jemalloc checks, and the old value is
    // not requested.
    unsafe {
        tikv_jemalloc_sys::mallctl(
            name.as_ptr(),
            ptr::null_mut(),
            ptr::null_mut(),
            (&raw mut value).cast(),
            size_of::<T>(),
        );
    }
}
