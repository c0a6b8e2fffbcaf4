//! Keeps one worker thread of the runtime out of the metadata's tables, so that a disk that hangs cannot silence the process.
//!
//! Queries, `apply` and background tasks read rows on the runtime, because most rows are cached and a thread switch would cost
//! more than the read. The last free worker waits a moment for another read to end. If none ends, that worker hands its tasks
//! to a new thread before it reads.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Handle, worker_index};

/// How often the last free worker looks again. A cached read ends within a few microseconds.
const SPINS: usize = 128;
/// How often it then gives up its CPU, in case the other worker waits for that CPU.
const YIELDS: usize = 8;

thread_local! {
    /// Whether this thread is counted. The callback of a scan can read further rows.
    static IS_READING: Cell<bool> = const { Cell::new(false) };
}

/// Counts the workers that are reading.
#[derive(Debug)]
pub(super) struct WorkerGate {
    reading: AtomicUsize,
}

/// Counts the current thread until it is dropped.
struct Reading<'a>(&'a WorkerGate);

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        IS_READING.set(false);
        self.0.reading.fetch_sub(1, Ordering::Relaxed);
    }
}

impl WorkerGate {
    pub(super) const fn new() -> Self {
        Self {
            reading: AtomicUsize::new(0),
        }
    }

    /// Runs a read, which may block for ever.
    pub(super) fn pass<T>(&self, read: impl FnOnce() -> T) -> T {
        if IS_READING.get() || worker_index().is_none() {
            return read();
        }
        match self.enter() {
            Ok(_reading) => read(),
            Err(Refusal::OnlyWorker) => read(),
            Err(Refusal::LastFreeWorker) => tokio::task::block_in_place(read),
        }
    }

    fn enter(&self) -> Result<Reading<'_>, Refusal> {
        if let Some(reading) = self.enter_below(1) {
            return Ok(reading);
        }
        let workers = Handle::current().metrics().num_workers();
        if workers == 1 {
            return Err(Refusal::OnlyWorker);
        }
        for attempt in 0..SPINS + YIELDS {
            if let Some(reading) = self.enter_below(workers - 1) {
                return Ok(reading);
            }
            if attempt < SPINS {
                std::hint::spin_loop();
            } else {
                std::thread::yield_now();
            }
        }
        Err(Refusal::LastFreeWorker)
    }

    /// Counts the current thread if fewer than `limit` workers are reading.
    fn enter_below(&self, limit: usize) -> Option<Reading<'_>> {
        let mut seen = self.reading.load(Ordering::Relaxed);
        while seen < limit {
            let counter = &self.reading;
            match counter.compare_exchange(seen, seen + 1, Ordering::Relaxed, Ordering::Relaxed) {
                Ok(_) => {
                    IS_READING.set(true);
                    return Some(Reading(self));
                }
                Err(now) => seen = now,
            }
        }
        None
    }
}

/// Why a worker is not counted.
enum Refusal {
    /// Its runtime has no other worker, so every read would need a thread switch.
    OnlyWorker,
    /// All other workers are reading.
    LastFreeWorker,
}

#[cfg(test)]
mod tests {
    use std::sync::{RwLock, mpsc};
    use std::time::Duration;

    use cairn_world::{read_lock, write_lock};
    use tokio::runtime::{Builder, Runtime};

    use super::*;

    fn two_workers() -> Runtime {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(2).build().unwrap()
    }

    #[test]
    fn the_runtime_goes_on_while_more_reads_hang_than_it_has_workers() {
        static GATE: WorkerGate = WorkerGate::new();
        static DISK: RwLock<()> = RwLock::new(());
        let runtime = two_workers();
        let frozen = write_lock(&DISK);
        let (begun, has_begun) = mpsc::channel();
        let mut reads = Vec::new();
        for _ in 0..6 {
            let begun = begun.clone();
            let read = move || {
                begun.send(()).unwrap();
                drop(read_lock(&DISK));
            };
            reads.push(runtime.spawn(async move { GATE.pass(read) }));
            has_begun.recv_timeout(Duration::from_mins(5)).unwrap();
        }
        drop(frozen);
        for read in reads {
            runtime.block_on(read).unwrap();
        }
        assert_eq!(GATE.reading.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn a_read_and_the_reads_within_it_stay_on_their_worker() {
        static GATE: WorkerGate = WorkerGate::new();
        let runtime = two_workers();
        let nested = runtime.spawn(async { GATE.pass(|| GATE.pass(worker_index)) });
        assert!(runtime.block_on(nested).unwrap().is_some());
    }
}
