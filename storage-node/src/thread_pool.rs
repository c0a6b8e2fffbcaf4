//! A thread pool for blocking jobs, which run in the order of their arrival.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;

use cairn_rpc::{ShardError, trace};
use cairn_world::{ignore_poison, lock};
use tokio::sync::oneshot;

type Work = Box<dyn FnOnce() + Send>;

/// Tells whether the threads that serve a queue get anything done.
#[derive(Debug, Default)]
pub(crate) struct Workers {
    busy: AtomicUsize,
    has_moved: AtomicBool,
}

impl Workers {
    /// Runs one job.
    pub(crate) fn work<T>(&self, job: impl FnOnce() -> T) -> T {
        self.has_moved.store(true, Ordering::SeqCst);
        self.busy.fetch_add(1, Ordering::SeqCst);
        let outcome = job();
        self.busy.fetch_sub(1, Ordering::SeqCst);
        outcome
    }

    /// Whether all `threads` have been in the same jobs since the last call.
    pub(crate) fn are_stuck(&self, threads: usize) -> bool {
        let is_full = self.busy.load(Ordering::SeqCst) >= threads;
        !self.has_moved.swap(false, Ordering::SeqCst) && is_full
    }
}

/// A small thread pool with one bounded queue.
#[derive(Debug)]
pub(crate) struct ThreadPool {
    shared: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

struct Shared {
    queue: Mutex<VecDeque<Work>>,
    arrived: Condvar,
    stopped: AtomicBool,
    bound: usize,
    threads: usize,
    workers: Workers,
    /// Set while all threads wait for a disk that hangs.
    is_shedding: AtomicBool,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ThreadPool")
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, VecDeque<Work>> {
        lock(&self.queue)
    }

    fn run(&self) {
        loop {
            let mut queue = self.queue();
            let work = loop {
                if let Some(work) = queue.pop_front() {
                    break work;
                }
                if self.stopped.load(Ordering::SeqCst) {
                    return;
                }
                queue = ignore_poison(self.arrived.wait(queue));
            };
            drop(queue);
            self.workers.work(work);
            self.is_shedding.store(false, Ordering::SeqCst);
        }
    }
}

impl ThreadPool {
    /// Starts `threads` threads. At most `bound` jobs can wait in the queue.
    pub(crate) fn start(name: &str, threads: usize, bound: usize) -> std::io::Result<Self> {
        let shared = Arc::new(Shared {
            queue: Mutex::default(),
            arrived: Condvar::new(),
            stopped: AtomicBool::new(false),
            bound,
            threads,
            workers: Workers::default(),
            is_shedding: AtomicBool::new(false),
        });
        let thread_pool = Self {
            shared: Arc::clone(&shared),
            threads: Mutex::default(),
        };
        for _ in 0..threads {
            let shared = Arc::clone(&shared);
            let thread = std::thread::Builder::new()
                .name(name.to_owned())
                .spawn(move || shared.run())?;
            thread_pool.threads().push(thread);
        }
        Ok(thread_pool)
    }

    fn threads(&self) -> MutexGuard<'_, Vec<JoinHandle<()>>> {
        lock(&self.threads)
    }

    /// Adds a job to the queue. The receiver gets its result.
    ///
    /// # Errors
    /// `Unavailable` if the queue is full, the threads are stuck, or the pool has stopped.
    pub(crate) fn send<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<oneshot::Receiver<T>, ShardError> {
        self.check()?;
        let (sender, receiver) = oneshot::channel();
        let work = trace::carry(work);
        let mut queue = self.shared.queue();
        if self.shared.stopped.load(Ordering::SeqCst) {
            return Err(ShardError::Unavailable("the disk is closing".to_owned()));
        }
        if queue.len() >= self.shared.bound {
            return Err(ShardError::Unavailable(
                "too many requests are waiting for the disk".to_owned(),
            ));
        }
        queue.push_back(Box::new(move || {
            // The job runs even if the caller no longer waits for its result.
            let _gone = sender.send(work());
        }));
        drop(queue);
        self.shared.arrived.notify_one();
        Ok(receiver)
    }

    /// Returns an error while the threads are stuck.
    pub(crate) fn check(&self) -> Result<(), ShardError> {
        if self.shared.is_shedding.load(Ordering::SeqCst) {
            return Err(ShardError::Unavailable("the disk hangs".to_owned()));
        }
        Ok(())
    }

    /// If the disk hangs and no job has begun since the last call although all threads are busy, drops the queued jobs
    /// and refuses new ones until a job ends. Returns whether it did.
    pub(crate) fn shed_if_stuck(&self, is_hung: bool) -> bool {
        let shared = &self.shared;
        let is_stuck = shared.workers.are_stuck(shared.threads) && is_hung;
        shared.is_shedding.store(is_stuck, Ordering::SeqCst);
        if is_stuck {
            let queued = std::mem::take(&mut *shared.queue());
            drop(queued);
        }
        is_stuck
    }

    /// Finishes the queued jobs and ends the threads.
    pub(crate) fn stop(&self) {
        let queue = self.shared.queue();
        self.shared.stopped.store(true, Ordering::SeqCst);
        self.shared.arrived.notify_all();
        drop(queue);
        let threads: Vec<JoinHandle<()>> = self.threads().drain(..).collect();
        for thread in threads {
            // One of the pool's own jobs may drop the pool. That thread cannot join itself.
            if thread.thread().id() != std::thread::current().id() {
                let _panicked = thread.join();
            }
        }
    }
}

impl Drop for ThreadPool {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_is_done_in_order_and_before_stopping() {
        let thread_pool = ThreadPool::start("test", 1, 100).unwrap();
        let done = Arc::new(Mutex::new(Vec::new()));
        let waits: Vec<_> = (0..50)
            .map(|number| {
                let done = Arc::clone(&done);
                thread_pool
                    .send(move || done.lock().unwrap().push(number))
                    .unwrap()
            })
            .collect();
        thread_pool.stop();
        assert_eq!(*done.lock().unwrap(), (0..50).collect::<Vec<_>>());
        assert!(waits.into_iter().all(|wait| wait.blocking_recv().is_ok()));
        assert!(matches!(
            thread_pool.send(|| ()),
            Err(ShardError::Unavailable(_))
        ));
    }

    #[test]
    fn a_full_queue_refuses() {
        let thread_pool = ThreadPool::start("test", 1, 1).unwrap();
        let (block, blocked) = std::sync::mpsc::channel::<()>();
        let (began, begun) = std::sync::mpsc::channel::<()>();
        let first = thread_pool
            .send(move || {
                began.send(()).unwrap();
                blocked.recv()
            })
            .unwrap();
        begun.recv().unwrap();
        assert!(thread_pool.send(|| ()).is_ok());
        assert!(matches!(
            thread_pool.send(|| ()),
            Err(ShardError::Unavailable(_))
        ));
        block.send(()).unwrap();
        first.blocking_recv().unwrap().unwrap();
    }
}
