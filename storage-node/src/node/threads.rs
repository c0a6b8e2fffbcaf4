//! The threads of one disk. They only call the steps that the other modules provide.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use cairn_world::real::io_errors;
use cairn_world::{ignore_poison, lock};

use super::maintenance::Maintenance;
use crate::thread_pool::ThreadPool;
use crate::tuning::{READ_QUEUE, ROOM_PAUSE, RUNS_OF_ONE};
use crate::volume::Volume;

/// Reader threads, writer threads, the committer and the background thread of a disk.
#[derive(Debug)]
pub(super) struct DiskThreads {
    pub(super) readers: ThreadPool,
    pub(super) writers: ThreadPool,
    /// Reads for repair have their own thread, so that they do not wait in the queue of the clients.
    pub(super) repair_reader: ThreadPool,
    volume: Arc<Volume>,
    committing: Arc<AtomicBool>,
    maintaining: Arc<Signal>,
    /// Whether the background thread probes the disk.
    probing: Arc<AtomicBool>,
    committer: Mutex<Option<JoinHandle<()>>>,
    maintainer: Mutex<Option<JoinHandle<()>>>,
}

/// A stop flag with a wait function.
#[derive(Debug, Default)]
struct Signal {
    stopped: Mutex<bool>,
    changed: Condvar,
}

impl Signal {
    /// Sleeps for up to `pause`. Returns true if the flag is set.
    fn pause(&self, pause: Duration) -> bool {
        let stopped = lock(&self.stopped);
        let (stopped, _) = ignore_poison(self.changed.wait_timeout_while(
            stopped,
            pause,
            |stopped| !*stopped,
        ));
        *stopped
    }

    fn stop(&self) {
        *lock(&self.stopped) = true;
        self.changed.notify_all();
    }
}

impl DiskThreads {
    pub(super) fn start(
        volume: &Arc<Volume>,
        maintenance: &Arc<Maintenance>,
    ) -> std::io::Result<Self> {
        let settings = &volume.settings;
        let write_queue = settings.open_uploads.saturating_mul(RUNS_OF_ONE);
        let threads = Self {
            readers: ThreadPool::new("cairn-read", settings.readers, READ_QUEUE)
                .growing_to(settings.readers_max),
            writers: ThreadPool::new("cairn-write", settings.writers, write_queue),
            repair_reader: ThreadPool::new("cairn-repair", 1, READ_QUEUE),
            volume: Arc::clone(volume),
            committing: Arc::new(AtomicBool::new(true)),
            maintaining: Arc::default(),
            probing: Arc::default(),
            committer: Mutex::default(),
            maintainer: Mutex::default(),
        };
        let (committed, go_on) = (Arc::clone(volume), Arc::clone(&threads.committing));
        let committer = std::thread::Builder::new()
            .name("cairn-commit".to_owned())
            .spawn(move || commit(&committed, &go_on))?;
        keep(&threads.committer, committer);
        let (maintained, maintenance) = (Arc::clone(volume), Arc::clone(maintenance));
        let signal = Arc::clone(&threads.maintaining);
        let probing = Arc::clone(&threads.probing);
        let maintainer = std::thread::Builder::new()
            .name("cairn-maintain".to_owned())
            .spawn(move || run_maintenance(&maintained, &maintenance, &signal, &probing))?;
        keep(&threads.maintainer, maintainer);
        Ok(threads)
    }

    /// Begins or ends to write to the disk once a second, which shows whether it stalls.
    pub(super) fn set_probing(&self, is_probing: bool) {
        self.probing.store(is_probing, Ordering::Relaxed);
    }

    /// Ends background work and finishes queued reads and writes. The committer continues to run.
    pub(super) fn stop_work(&self) {
        self.maintaining.stop();
        join(&self.maintainer);
        self.readers.stop();
        self.repair_reader.stop();
        self.writers.stop();
    }

    /// Ends all threads.
    pub(super) fn stop(&self) {
        self.stop_work();
        self.committing.store(false, Ordering::SeqCst);
        self.volume.wake();
        join(&self.committer);
    }
}

impl Drop for DiskThreads {
    fn drop(&mut self) {
        self.stop();
    }
}

fn keep(slot: &Mutex<Option<JoinHandle<()>>>, thread: JoinHandle<()>) {
    *lock(slot) = Some(thread);
}

fn join(slot: &Mutex<Option<JoinHandle<()>>>) {
    let thread = lock(slot).take();
    if let Some(thread) = thread {
        let _panicked = thread.join();
    }
}

fn commit(volume: &Volume, go_on: &AtomicBool) {
    while go_on.load(Ordering::SeqCst) {
        volume.wait_for_jobs(&|| !go_on.load(Ordering::SeqCst));
        while volume.step() > 0 {}
    }
}

/// Probes the disk if any file of its data directory has met an I/O error.
fn probe_after_error(volume: &Volume) {
    let directory = volume.directory();
    let directory = Path::new(directory.strip_suffix("/shards").unwrap_or(&directory));
    if directory.is_absolute() && io_errors::take_below(directory) {
        // A failure is recorded in the volume.
        let _ = volume.probe();
        // A bad sector that the probe itself has met must not cause the next probe.
        io_errors::take_below(directory);
    }
}

/// Runs background steps with pauses between them. The pauses leave clients their share of the disk.
fn run_maintenance(
    volume: &Volume,
    maintenance: &Maintenance,
    signal: &Signal,
    probing: &AtomicBool,
) {
    let settings = &volume.settings;
    let mut pause = settings.maintenance_pause;
    let mut until_look = ROOM_PAUSE;
    let mut until_step = Duration::ZERO;
    let mut urgency = Maintenance::urgency(volume);
    while !signal.pause(pause) {
        let began = maintenance.clock.monotonic();
        until_look = until_look.saturating_sub(pause);
        if until_look.is_zero() {
            volume.measure_space();
            volume.check_open_segments();
            if probing.load(Ordering::Relaxed) && volume.fault().is_none() {
                // Only its duration matters. The writes of clients find out whether the disk is full or has failed.
                let _ = volume.test_write();
            }
            probe_after_error(volume);
            urgency = Maintenance::urgency(volume);
            until_look = ROOM_PAUSE;
        }
        until_step = until_step.saturating_sub(pause);
        if until_step.is_zero() {
            until_step = maintenance.paced_step(urgency);
        }
        pause = until_step;
        // Scrubbing has a deadline, so it decides by itself how long it can give way.
        if let Some(until_scrub) = maintenance.scrub_if_due() {
            pause = pause.min(until_scrub.max(settings.maintenance_pause));
        }
        let worked = maintenance.clock.monotonic().saturating_sub(began);
        until_look = until_look.saturating_sub(worked);
    }
}
