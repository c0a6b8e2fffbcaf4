//! The cells that direct reads have loaded ahead of downloads.
//!
//! A download has at most one window in each shard. The memory of a window is counted until its last cell is dropped,
//! also after the window has left this table. Nothing waits for that memory: without it, reads use the page cache.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_model::Incarnation;
use cairn_rpc::ShardRead;
use cairn_world::lock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::index::Entry;
use crate::tuning::{READ_AHEAD_LEN, READ_DIRECT_MIN, WINDOW_IDLE_TICKS};

/// Returns the cells to load for a step of a long download, or `None` for any other read.
pub(super) fn plan(entry: &Entry, read: &ShardRead) -> Option<Range<u64>> {
    let coding = entry.shape.coding;
    let left = cells_left(entry, read);
    if read.hint.ahead == 0 || left * coding.stripe_len() < READ_DIRECT_MIN {
        return None;
    }
    // The windows have equal lengths, because a short last one would cost another seek.
    let windows = (left * u64::from(coding.cell()) / READ_AHEAD_LEN).max(1);
    let len = left.div_ceil(windows).max(read.cells.into()).min(left);
    Some(read.first_cell..read.first_cell + len)
}

/// The number of cells from the start of a read to the end of its download.
pub(super) fn cells_left(entry: &Entry, read: &ShardRead) -> u64 {
    let end = download_end(read).min(entry.shape.cells());
    end.saturating_sub(read.first_cell)
}

fn download_end(read: &ShardRead) -> u64 {
    let cells = u64::from(read.cells) + u64::from(read.hint.ahead);
    read.first_cell.saturating_add(cells)
}

/// The bytes of a window with their share of the memory.
pub(super) struct WindowBuffer {
    pub(super) bytes: Bytes,
    pub(super) _memory: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for WindowBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[derive(Debug)]
struct Window {
    entry: Entry,
    first_cell: u64,
    /// Verified cells with their checksums.
    cells: Vec<(Bytes, u32)>,
    idle_ticks: u32,
}

/// The windows of one disk.
#[derive(Debug)]
pub(crate) struct Windows {
    /// Concurrent ranges of a shard are told apart by the cell at which they end.
    by_download: Mutex<BTreeMap<(Incarnation, u8, u64), Window>>,
    /// A permit stands for a byte.
    memory: Arc<Semaphore>,
}

impl Windows {
    pub(super) fn new(memory: usize) -> Self {
        Self {
            by_download: Mutex::default(),
            memory: Arc::new(Semaphore::new(memory.min(Semaphore::MAX_PERMITS))),
        }
    }

    /// Takes the memory for a window, if it is free.
    pub(super) fn reserve(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes).ok()?;
        Arc::clone(&self.memory).try_acquire_many_owned(bytes).ok()
    }

    /// Keeps the cells from the start of `read` on for the next steps of its download.
    pub(super) fn keep(&self, entry: &Entry, read: &ShardRead, cells: Vec<(Bytes, u32)>) {
        let window = Window {
            entry: *entry,
            first_cell: read.first_cell,
            cells,
            idle_ticks: 0,
        };
        let key = (read.incarnation, read.shard, download_end(read));
        lock(&self.by_download).insert(key, window);
    }

    /// Returns the first cells of a read, and the record that they came from. It may no longer be live.
    pub(super) fn take(&self, read: &ShardRead) -> Option<(Entry, Vec<(Bytes, u32)>)> {
        let key = |end| (read.incarnation, read.shard, end);
        let end = download_end(read);
        let mut windows = lock(&self.by_download);
        // The last stripe of a range is announced to all shards, but may end before this one.
        let (&key, window) = (windows.range_mut(key(end)..=key(end.saturating_add(1)))).next()?;
        let skip = usize::try_from(read.first_cell.checked_sub(window.first_cell)?).ok()?;
        let left = window.cells.get(skip..).filter(|left| !left.is_empty())?;
        let cells: Vec<_> = left.iter().take(read.cells as usize).cloned().collect();
        let entry = window.entry;
        window.idle_ticks = 0;
        if cells.len() == left.len() || read.hint.ahead == 0 {
            windows.remove(&key);
        }
        Some((entry, cells))
    }

    /// Drops the windows of downloads that have stalled or were abandoned. It must be called once a second.
    pub(crate) fn tick(&self) {
        lock(&self.by_download).retain(|_, window| {
            window.idle_ticks += 1;
            window.idle_ticks < WINDOW_IDLE_TICKS
        });
    }
}
