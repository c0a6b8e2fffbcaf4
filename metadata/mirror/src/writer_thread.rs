//! A thread that writes to one disk, so that a disk that hangs does not block the others.
//!
//! Jobs are carried out in order. After the first one that fails or takes too long, no later job is. The job that took too
//! long may still change the disk, until the thread has ended.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use cairn_world::{DiskFile, ignore_poison, lock};

/// Most bytes and jobs in the queue. A snapshot is synced often enough to stay below them.
const BYTES_MAX: usize = 16 << 20;
const JOBS_MAX: usize = 4_096;
/// A wait has this many parts. If the machine was paused during one part, the thread still has the others.
const WAIT_PARTS: u32 = 10;

/// The files that are open on the disk, by numbers that the mirror assigns.
pub(super) type Files = BTreeMap<u64, Arc<dyn DiskFile>>;
/// One operation on the disk.
pub(super) type Job = Box<dyn FnOnce(&mut Files) -> io::Result<()> + Send>;

/// The handle of a writer thread. After it is dropped, the thread finishes the queued jobs and ends.
#[derive(Debug)]
pub(super) struct WriterThread {
    shared: Arc<Shared>,
    timeout: Duration,
}

/// Why a thread takes no further jobs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum WriterFailure {
    /// The copy is not needed.
    #[error("the other disks have enough copies")]
    Retired,
    #[error("{0}")]
    Fault(String),
}

#[derive(Debug, Default)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<(usize, Job)>,
    bytes: usize,
    sent: u64,
    done: u64,
    /// Why no further job is carried out.
    failed: Option<WriterFailure>,
    has_timed_out: bool,
    is_closed: bool,
    has_ended: bool,
}

impl std::fmt::Debug for Queue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Queue({} of {} done)", self.done, self.sent)
    }
}

impl WriterThread {
    /// Starts the thread. Its disk counts as failed if a caller has to wait longer than `timeout`.
    pub(super) fn start(timeout: Duration) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let served = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("mirror".to_owned());
        thread.spawn(move || served.serve())?;
        Ok(Self { shared, timeout })
    }

    /// Queues a job that holds `bytes` in memory. Waits only while the queue is full.
    pub(super) fn send(&self, bytes: usize, job: Job) {
        let is_full = |queue: &mut Queue| {
            let is_long = queue.bytes + bytes > BYTES_MAX || queue.jobs.len() >= JOBS_MAX;
            queue.failed.is_none() && is_long && !queue.jobs.is_empty()
        };
        let mut parts = WAIT_PARTS;
        let mut queue = self.wait_while(&mut parts, is_full);
        if queue.failed.is_none() && !queue.is_closed {
            queue.bytes += bytes;
            queue.sent += 1;
            queue.jobs.push_back((bytes, job));
            self.shared.changed.notify_all();
        }
    }

    /// Waits until all queued jobs are done.
    ///
    /// # Errors
    /// The reason why a job failed.
    pub(super) fn wait(&self) -> Result<(), String> {
        Self::wait_for_all(&[self]);
        self.failure().map_or(Ok(()), |why| Err(why.to_string()))
    }

    /// Waits until each thread has done its queued jobs or has failed. Disks that hang together share one timeout.
    pub(super) fn wait_for_all(writers: &[&Self]) {
        let sent = writers.iter().map(|one| one.shared.queue().sent);
        let sent: Vec<u64> = sent.collect();
        let mut parts = WAIT_PARTS;
        for (writer, sent) in writers.iter().zip(sent) {
            let is_busy = |queue: &mut Queue| queue.failed.is_none() && queue.done < sent;
            drop(writer.wait_while(&mut parts, is_busy));
        }
    }

    /// Why the thread carries out no further job.
    pub(super) fn failure(&self) -> Option<WriterFailure> {
        self.shared.queue().failed.clone()
    }

    /// Whether a job has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.shared.queue().failed.is_some()
    }

    /// Whether a job took too long.
    pub(super) fn has_timed_out(&self) -> bool {
        self.shared.queue().has_timed_out
    }

    /// The number of the job in progress.
    pub(super) fn operation(&self) -> Option<u64> {
        let queue = self.shared.queue();
        (queue.done < queue.sent).then_some(queue.done)
    }

    /// Ends all waits as if the job in progress had taken too long.
    pub(super) fn time_out(&self, why: &str) {
        self.shared.queue().has_timed_out = true;
        self.fail(&WriterFailure::Fault(why.to_owned()));
    }

    /// Drops the queued jobs, and takes no further ones.
    pub(super) fn fail(&self, why: &WriterFailure) {
        let mut queue = self.shared.queue();
        if queue.failed.is_none() {
            queue.fail(why.clone());
        }
        self.shared.changed.notify_all();
    }

    /// Takes no further jobs. The thread ends after the queued ones.
    pub(super) fn close(&self) {
        self.shared.queue().is_closed = true;
        self.shared.changed.notify_all();
    }

    /// Waits shortly for the end of a thread that has failed or was closed. Returns whether it has ended, so that it has no
    /// open file and cannot change the disk any more.
    pub(super) fn join(&self) -> bool {
        let (queue, part) = (self.shared.queue(), self.timeout / WAIT_PARTS);
        let waited = (self.shared.changed).wait_timeout_while(queue, part, |one| !one.has_ended);
        ignore_poison(waited).0.has_ended
    }

    /// Waits while `waits` holds, for the remaining `parts` of the timeout and at least for one.
    fn wait_while(
        &self,
        parts: &mut u32,
        mut waits: impl FnMut(&mut Queue) -> bool,
    ) -> MutexGuard<'_, Queue> {
        let (mut queue, part) = (self.shared.queue(), self.timeout / WAIT_PARTS);
        loop {
            let waited = (self.shared.changed).wait_timeout_while(queue, part, &mut waits);
            let (after, waited) = ignore_poison(waited);
            queue = after;
            if !waited.timed_out() {
                return queue;
            }
            *parts = parts.saturating_sub(1);
            if *parts == 0 {
                break;
            }
        }
        if queue.failed.is_none() {
            queue.has_timed_out = true;
            let why = format!("no response for {} s", self.timeout.as_secs());
            queue.fail(WriterFailure::Fault(why));
            self.shared.changed.notify_all();
        }
        queue
    }
}

impl Queue {
    fn fail(&mut self, why: WriterFailure) {
        self.failed = Some(why);
        self.jobs.clear();
        self.bytes = 0;
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        lock(&self.queue)
    }

    fn serve(&self) {
        let mut files = Files::new();
        loop {
            let has_nothing = |queue: &mut Queue| {
                queue.jobs.is_empty() && !queue.is_closed && queue.failed.is_none()
            };
            let waited = self.changed.wait_while(self.queue(), has_nothing);
            let next = ignore_poison(waited).jobs.pop_front();
            let Some((bytes, job)) = next else {
                drop(files);
                self.queue().has_ended = true;
                self.changed.notify_all();
                return;
            };
            let done = job(&mut files);
            let mut queue = self.queue();
            queue.done += 1;
            queue.bytes = queue.bytes.saturating_sub(bytes);
            if let (Err(error), None) = (done, &queue.failed) {
                queue.fail(WriterFailure::Fault(error.to_string()));
            }
            self.changed.notify_all();
        }
    }
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        self.close();
    }
}
