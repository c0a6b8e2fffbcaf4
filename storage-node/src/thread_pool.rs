//! A thread pool for blocking jobs, which run in the order of their arrival. It has threads only while it has jobs.

mod concurrency;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;

use cairn_rpc::{ShardError, trace};
use cairn_world::real::RealClock;
use cairn_world::{Clock as _, ignore_poison, lock};
use tokio::sync::oneshot;

use self::concurrency::Concurrency;

/// A thread ends after this time without a job.
const THREAD_KEPT: std::time::Duration = std::time::Duration::from_secs(5);

/// What happens to a queued job when its caller no longer waits for the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfAbandoned {
    Run,
    Skip,
}

trait Job: Send {
    fn is_skipped(&self) -> bool;
    fn run(self: Box<Self>);
}

struct Call<F, T> {
    work: F,
    result: oneshot::Sender<T>,
    if_abandoned: IfAbandoned,
}

impl<F: FnOnce() -> T + Send, T: Send> Job for Call<F, T> {
    fn is_skipped(&self) -> bool {
        self.if_abandoned == IfAbandoned::Skip && self.result.is_closed()
    }

    fn run(self: Box<Self>) {
        let Self { work, result, .. } = *self;
        let _gone = result.send(work());
    }
}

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
}

struct Shared {
    name: String,
    state: Mutex<State>,
    arrived: Condvar,
    bound: usize,
    workers: Workers,
    /// Set while all threads wait for a disk that hangs.
    is_shedding: AtomicBool,
}

struct State {
    queue: VecDeque<Box<dyn Job>>,
    running: usize,
    concurrency: Concurrency,
    threads: Vec<JoinHandle<()>>,
    is_stopped: bool,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ThreadPool")
    }
}

impl State {
    fn may_begin(&self) -> bool {
        self.running < self.concurrency.limit() || self.is_stopped
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Starts a thread if a queued job may begin and no thread is free for it.
    fn add_thread_if_needed(self: &Arc<Self>, state: &mut State) -> std::io::Result<()> {
        let wanted = (state.running + state.queue.len()).min(state.concurrency.limit());
        if state.threads.len() < wanted && !state.is_stopped {
            let shared = Arc::clone(self);
            let thread = std::thread::Builder::new().name(self.name.clone());
            state.threads.push(thread.spawn(move || shared.run())?);
        }
        Ok(())
    }

    fn run(self: &Arc<Self>) {
        let clock = RealClock::new();
        let mut state = self.state();
        loop {
            let job = if state.may_begin() {
                state.queue.pop_front()
            } else {
                None
            };
            let Some(job) = job else {
                if state.is_stopped {
                    return;
                }
                let waited;
                (state, waited) = ignore_poison(self.arrived.wait_timeout(state, THREAD_KEPT));
                if waited.timed_out() && state.queue.is_empty() {
                    let own = std::thread::current().id();
                    state.threads.retain(|thread| thread.thread().id() != own);
                    return;
                }
                continue;
            };
            if job.is_skipped() {
                continue;
            }
            state.running += 1;
            drop(state);
            let began = clock.monotonic();
            self.workers.work(|| job.run());
            let took = clock.monotonic().saturating_sub(began);
            self.is_shedding.store(false, Ordering::SeqCst);
            state = self.state();
            state.running -= 1;
            let (before, queued) = (state.concurrency.limit(), state.queue.len());
            state.concurrency.note(took, queued);
            if state.concurrency.limit() > before {
                self.grow(&mut state);
            }
        }
    }

    /// Lets one more thread work.
    fn grow(self: &Arc<Self>, state: &mut State) {
        self.arrived.notify_one();
        if let Err(error) = self.add_thread_if_needed(state) {
            tracing::warn!(%error, name = self.name, "a pool could not start another thread");
            state.concurrency = Concurrency::fixed(state.threads.len());
        }
    }
}

impl ThreadPool {
    /// Creates a pool of up to `threads` threads. At most `bound` jobs can wait in the queue.
    pub(crate) fn new(name: &str, threads: usize, bound: usize) -> Self {
        let shared = Arc::new(Shared {
            name: name.to_owned(),
            state: Mutex::new(State {
                queue: VecDeque::new(),
                running: 0,
                concurrency: Concurrency::fixed(threads),
                threads: Vec::new(),
                is_stopped: false,
            }),
            arrived: Condvar::new(),
            bound,
            workers: Workers::default(),
            is_shedding: AtomicBool::new(false),
        });
        Self { shared }
    }

    /// Allows up to `most` threads, as far as the disk gains by them.
    pub(crate) fn growing_to(self, most: usize) -> Self {
        self.shared.state().concurrency.allow(most);
        self
    }

    /// Adds a job that runs even if the caller no longer waits. The receiver gets its result.
    ///
    /// # Errors
    /// `Unavailable` if the queue is full, the threads are stuck, or the pool has stopped.
    pub(crate) fn send<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<oneshot::Receiver<T>, ShardError> {
        self.submit(IfAbandoned::Run, work)
    }

    /// Like [`ThreadPool::send`]. The caller abandons the job by dropping the receiver.
    pub(crate) fn submit<T: Send + 'static>(
        &self,
        if_abandoned: IfAbandoned,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<oneshot::Receiver<T>, ShardError> {
        let (result, receiver) = oneshot::channel();
        self.enqueue(Box::new(Call {
            work: trace::carry(work),
            result,
            if_abandoned,
        }))?;
        Ok(receiver)
    }

    fn enqueue(&self, job: Box<dyn Job>) -> Result<(), ShardError> {
        self.check()?;
        let mut state = self.shared.state();
        if state.is_stopped {
            return Err(ShardError::Unavailable("the disk is closing".to_owned()));
        }
        if state.queue.len() >= self.shared.bound {
            state.queue.retain(|job| !job.is_skipped());
            if state.queue.len() >= self.shared.bound {
                return Err(ShardError::queue_full());
            }
        }
        state.queue.push_back(job);
        if let Err(error) = self.shared.add_thread_if_needed(&mut state)
            && state.threads.is_empty()
        {
            let refused = state.queue.pop_back();
            drop(state);
            drop(refused);
            return Err(ShardError::Unavailable(format!(
                "no thread can be started: {error}"
            )));
        }
        // Otherwise a thread takes the job when it has finished its present one.
        let may_begin = state.may_begin();
        drop(state);
        if may_begin {
            self.shared.arrived.notify_one();
        }
        Ok(())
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
        let limit = shared.state().concurrency.limit();
        let is_stuck = shared.workers.are_stuck(limit) && is_hung;
        shared.is_shedding.store(is_stuck, Ordering::SeqCst);
        if is_stuck {
            let queued = std::mem::take(&mut shared.state().queue);
            drop(queued);
        }
        is_stuck
    }

    /// Finishes the queued jobs and ends the threads.
    pub(crate) fn stop(&self) {
        let mut state = self.shared.state();
        state.is_stopped = true;
        let threads = std::mem::take(&mut state.threads);
        drop(state);
        self.shared.arrived.notify_all();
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
        let thread_pool = ThreadPool::new("test", 1, 100);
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
    fn abandoned_jobs_are_skipped_on_request_and_leave_a_full_queue() {
        let thread_pool = ThreadPool::new("test", 1, 3);
        let (block, blocked) = std::sync::mpsc::channel::<()>();
        let (began, begun) = std::sync::mpsc::channel::<()>();
        let first = thread_pool.send(move || (began.send(()), blocked.recv()));
        begun.recv().unwrap();
        let done = Arc::new(Mutex::new(Vec::new()));
        let submit = |if_abandoned, name: &'static str| {
            let done = Arc::clone(&done);
            let work = move || done.lock().unwrap().push(name);
            thread_pool.submit(if_abandoned, work).unwrap()
        };
        drop(submit(IfAbandoned::Run, "needed"));
        let _awaited = submit(IfAbandoned::Skip, "awaited");
        (0..9).for_each(|_| drop(submit(IfAbandoned::Skip, "abandoned")));
        drop((block, first));
        thread_pool.stop();
        assert_eq!(*done.lock().unwrap(), ["needed", "awaited"]);
    }

    #[test]
    fn a_pool_grows_while_its_jobs_queue() {
        let thread_pool = ThreadPool::new("test", 1, 1_000).growing_to(3);
        let job = || {
            std::thread::sleep(std::time::Duration::from_micros(200));
            std::thread::current().id()
        };
        let jobs: Vec<_> = (0..300).map(|_| thread_pool.send(job).unwrap()).collect();
        let threads = jobs.into_iter().map(|job| job.blocking_recv().unwrap());
        assert_eq!(threads.collect::<std::collections::HashSet<_>>().len(), 3);
    }

    #[test]
    fn a_pool_starts_a_thread_only_for_a_job_that_finds_none_free() {
        let pool = ThreadPool::new("test", 2, 8);
        let threads = || pool.shared.state().threads.len();
        assert_eq!(threads(), 0);
        let (release, released) = std::sync::mpsc::channel::<()>();
        let first = pool.send(move || released.recv()).unwrap();
        assert_eq!(threads(), 1);
        assert_eq!(pool.send(|| 7).unwrap().blocking_recv(), Ok(7));
        drop((release, first));
        assert_eq!(threads(), 2);
    }

    #[test]
    fn a_full_queue_refuses() {
        let thread_pool = ThreadPool::new("test", 1, 1);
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
