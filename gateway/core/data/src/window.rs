//! Runs the work of a job in a moving window of tasks, so that a job uses several cores and connections, and a slow item
//! delays no other.
//!
//! ```text
//!   items   done done done | running done running done running | waiting waiting
//!                          └───── the next item starts as soon as its load fits
//! ```
//!
//! An item starts when its [`Load`] fits into two limits. Each job has *places* in proportion to the cores, and all jobs of a
//! gateway share a part of the memory for uploads. One task of each [`TaskSet`] runs outside these limits. So no job can
//! stop another, and a task that starts a nested set cannot deadlock.
//!
//! A task inherits the lease, the cause and the trace of the task that starts it, and is cancelled when its set is dropped.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_model::limits::{KIB, MIB};
use cairn_world::Clock;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinError, JoinSet};

use crate::memory::permits;
use crate::session::Lease;
use crate::{DataPath, origin};

/// Jobs use at most this fraction (one quarter) of the memory for uploads.
const MEMORY_PART: u64 = 4;
/// The places of a job for each worker thread, and their bounds.
const PLACES_PER_WORKER: usize = 16;
const PLACES_MIN: usize = 32;
const PLACES_MAX: usize = 256;
/// The places of a large chunk. A worker thread gets two such chunks: it encodes one while the other waits for the disks.
const PLACES_OF_CHUNK: u32 = 8;
/// The memory of a task and its connection, without the bytes of an object.
const TASK_MEMORY: u64 = 128 * KIB;
/// The memory for the stripes of an object that is streamed.
const STREAM_MEMORY: u64 = 4 * MIB;

/// The memory that all jobs of a gateway share. A permit stands for a KiB.
#[derive(Clone, Debug)]
pub(crate) struct JobMemory {
    free: Arc<Semaphore>,
    total: u32,
}

impl JobMemory {
    pub(crate) fn new(upload_memory: u64) -> Self {
        let total = permits(upload_memory / MEMORY_PART);
        Self {
            free: Arc::new(Semaphore::new(total as usize)),
            total,
        }
    }

    fn permits(&self, load: Load) -> u32 {
        permits(load.memory).min(self.total)
    }
}

/// What a task takes of a window.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    memory: u64,
    places: u32,
}

impl Load {
    /// The load of a task that streams an object of this length, and mostly waits for the network or the disks.
    #[must_use]
    pub fn of_stream(length: u64) -> Self {
        Self {
            memory: TASK_MEMORY + length.saturating_mul(2).min(STREAM_MEMORY),
            places: if length > MIB { 2 } else { 1 },
        }
    }

    /// The load of a task that decodes or encodes a chunk, and holds this many bytes of it.
    #[must_use]
    pub fn of_chunk(memory: u64) -> Self {
        let mebibytes = u32::try_from(memory.div_ceil(MIB)).unwrap_or(u32::MAX);
        Self {
            memory: TASK_MEMORY.saturating_add(memory),
            places: mebibytes.clamp(1, PLACES_OF_CHUNK),
        }
    }
}

/// The work for one item.
pub struct Task<T> {
    load: Load,
    work: BoxFuture<'static, T>,
}

impl<T> Task<T> {
    /// Describes work that has not started yet.
    pub fn new(load: Load, work: impl Future<Output = T> + Send + 'static) -> Self {
        Self {
            load,
            work: Box::pin(work),
        }
    }
}

/// Which items [`Window::run`] starts. It always starts the first item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// All items.
    All,
    /// The items that fit at once. This is for a job that pauses between its batches.
    OneBatch,
    /// Items start until this time of the monotonic clock, and then for as long as an item from before that time is
    /// running. The caller has to wait for that item anyway.
    Until(Duration),
}

/// The limits of one job. Clones share them.
#[derive(Clone, Debug)]
pub struct Window {
    places: Arc<Semaphore>,
    width: usize,
    memory: JobMemory,
    clock: Arc<dyn Clock>,
    is_closed: Arc<AtomicBool>,
}

/// The room of a task in a window. It is free again when this is dropped.
#[derive(Debug)]
pub struct Slot {
    _places: OwnedSemaphorePermit,
    _memory: Option<OwnedSemaphorePermit>,
}

impl Window {
    /// Creates the window of a job.
    #[must_use]
    pub fn new(path: &DataPath) -> Self {
        let workers = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        Self::sized(workers, path.job_memory.clone(), Arc::clone(&path.clock))
    }

    fn sized(workers: usize, memory: JobMemory, clock: Arc<dyn Clock>) -> Self {
        let width = (workers * PLACES_PER_WORKER).clamp(PLACES_MIN, PLACES_MAX);
        Self {
            places: Arc::new(Semaphore::new(width)),
            width,
            memory,
            clock,
            is_closed: Arc::default(),
        }
    }

    /// Ends the time of [`Admission::Until`] now, and starts no further item even if an earlier item is still running.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    /// Returns how many large chunks the cores allow at a time.
    #[must_use]
    pub fn chunks_at_once(&self) -> usize {
        self.width / PLACES_OF_CHUNK as usize
    }

    /// Starts a task for each item, in order, and waits for all that it has started. No further item starts once a result
    /// is a failure.
    ///
    /// Returns the results of the leading items, in their order and without gaps. A position behind them therefore passes
    /// no unfinished work.
    pub async fn run<I: Sync, T: Send + 'static>(
        &self,
        items: &[I],
        admission: Admission,
        task_of: impl Fn(&I) -> Task<T> + Send + Sync,
        is_failure: fn(&T) -> bool,
    ) -> Vec<T> {
        let mut tasks: TaskSet<(usize, T)> = TaskSet::new(self);
        let mut results: Vec<Option<T>> = Vec::new();
        // The items that were started in time and may still be running.
        let mut awaited: Option<Range<usize>> = None;
        for (index, item) in items.iter().enumerate() {
            let Task { load, work } = task_of(item);
            let slot = match admission {
                Admission::OneBatch => tasks.try_admit(load),
                Admission::All | Admission::Until(_) => tasks.admit(load).await,
            };
            let mut has_failed = false;
            while let Some(finished) = tasks.try_next() {
                has_failed |= is_failure(&finished.1);
                store(&mut results, finished);
            }
            if let Admission::Until(end) = admission
                && index > 0
            {
                if self.is_closed.load(Ordering::Relaxed) {
                    break;
                }
                if self.clock.monotonic() >= end {
                    let awaited = awaited.get_or_insert(0..index);
                    let rest = results.iter().take(awaited.end).skip(awaited.start);
                    awaited.start += rest.take_while(|result| result.is_some()).count();
                }
            }
            if has_failed || awaited.as_ref().is_some_and(Range::is_empty) {
                break;
            }
            let Some(slot) = slot else {
                break;
            };
            results.push(None);
            tasks.spawn(Box::pin(async move {
                let _slot = slot;
                (index, work.await)
            }));
        }
        while let Some(finished) = tasks.next().await {
            store(&mut results, finished);
        }
        results.into_iter().map_while(|result| result).collect()
    }
}

fn store<T>(results: &mut [Option<T>], (index, result): (usize, T)) {
    if let Some(entry) = results.get_mut(index) {
        *entry = Some(result);
    }
}

/// Tasks in a window, for a caller that takes their results in any order.
#[derive(Debug)]
pub struct TaskSet<T> {
    window: Window,
    /// The permit of the task that runs outside the limits.
    guaranteed: Arc<Semaphore>,
    running: JoinSet<T>,
}

impl<T: Send + 'static> TaskSet<T> {
    /// Creates an empty set.
    #[must_use]
    pub fn new(window: &Window) -> Self {
        Self {
            window: window.clone(),
            guaranteed: Arc::new(Semaphore::new(1)),
            running: JoinSet::new(),
        }
    }

    /// Returns a slot if the load fits now. It always fits if all earlier slots of this set were dropped.
    #[must_use]
    pub fn try_admit(&self, load: Load) -> Option<Slot> {
        // Otherwise tokio lets a task wait that has run for long, although the permits are free.
        let admitted = tokio::task::unconstrained(self.admit(load));
        admitted.now_or_never().flatten()
    }

    /// Waits for a slot. The semaphores are never closed, so there always is one in the end.
    async fn admit(&self, load: Load) -> Option<Slot> {
        let Window { places, memory, .. } = &self.window;
        let within_limits = async {
            let places = Arc::clone(places).acquire_many_owned(load.places).await;
            let memory = Arc::clone(&memory.free).acquire_many_owned(memory.permits(load));
            Some(Slot {
                _places: places.ok()?,
                _memory: Some(memory.await.ok()?),
            })
        };
        tokio::select! {
            biased;
            guaranteed = Arc::clone(&self.guaranteed).acquire_owned() => Some(Slot {
                _places: guaranteed.ok()?,
                _memory: None,
            }),
            slot = within_limits => slot,
        }
    }

    /// Starts a task. The work should own its slot.
    pub fn spawn(&mut self, work: BoxFuture<'static, T>) {
        self.running.spawn(Lease::keep(origin::keep(work)));
    }

    /// Waits for the next task to finish. Returns `None` if no task is left.
    pub async fn next(&mut self) -> Option<T> {
        match result_of(self.running.join_next().await?) {
            Some(result) => Some(result),
            // The caller must not take the work as done.
            None => std::future::pending().await,
        }
    }

    fn try_next(&mut self) -> Option<T> {
        result_of(self.running.try_join_next()?)
    }
}

/// Passes a panic on. Returns `None` for a task that was cancelled because the runtime is shutting down.
fn result_of<T>(joined: Result<T, JoinError>) -> Option<T> {
    match joined.map_err(JoinError::try_into_panic) {
        Ok(result) => Some(result),
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_cancelled)) => None,
    }
}

#[cfg(test)]
mod tests;
