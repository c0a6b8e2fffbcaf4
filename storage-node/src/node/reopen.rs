//! Closes a failed disk and opens it again while the node runs, which heals whatever a restart would heal.
//!
//! ```text
//!   read-only ──a test write succeeds, uploads have ended──> closed ──last user is gone──> opened as at a start ──> open
//!                                                               ^──────── failed, and tried again later ──┘
//! ```
//!
//! A closed disk is reported as failed. Its reads are `Unavailable`, so none of its shards counts as missing.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::DiskId;
use cairn_rpc::ShardError;
use cairn_world::{Clock, Disk, Entropy, lock, read_lock, write_lock};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{Notify, oneshot};

use super::isolation::{Isolation, PAUSE_MAX};
use super::{DiskReport, DiskSource, DiskState, OpenDisk, StorageNode};
use crate::activity::{Activity, Operation, TICK};
use crate::settings::{Drive, Settings};
use crate::volume::offline::OfflineDisk;
use crate::volume::{OpenError, SharedDevice, Volume, VolumeIdentity, open};

/// How often the remaining users of a disk are counted.
const USERS_POLL: Duration = Duration::from_millis(50);
/// How often a failed disk is tested.
const RETRY_EVERY: Duration = Duration::from_secs(5);
/// A stop goes on without a disk whose operation is unfinished for this long.
const STOP_PATIENCE: Duration = Duration::from_secs(20);

/// The pause after an attempt to open a disk has failed that `took` this long. A dying disk is not scanned all the time.
#[must_use]
pub fn retry_pause(took: Duration) -> Duration {
    took.saturating_mul(4).clamp(RETRY_EVERY, PAUSE_MAX)
}

/// A disk of the node, and what it takes to open it again.
pub(super) struct DiskSlot {
    /// The position in the list given to [`StorageNode::open`].
    pub(super) position: usize,
    pub(super) directory: String,
    pub(super) activity: Arc<Activity>,
    pub(super) isolation: Mutex<Isolation>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) state_changed: Arc<Notify>,
    /// Whether the last test of the failed disk has found that it can be read but not written.
    pub(super) is_read_only: AtomicBool,
    /// Notified when the node gives the disk up.
    retired: Notify,
    device: Mutex<Arc<SharedDevice>>,
    pub(super) source: DiskSource,
    identity: VolumeIdentity,
    settings: Settings,
    entropy: Arc<dyn Entropy>,
    state: RwLock<SlotState>,
}

#[derive(Clone, Debug)]
pub(super) enum SlotState {
    Open(Arc<OpenDisk>),
    /// Has the last report of the open disk.
    Closed(Box<DiskReport>),
}

impl std::fmt::Debug for DiskSlot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "DiskSlot({})", self.identity.disk)
    }
}

impl DiskSlot {
    pub(super) fn new(
        position: usize,
        source: DiskSource,
        disk: OpenDisk,
        activity: Arc<Activity>,
        node: &StorageNode,
    ) -> Self {
        Self {
            position,
            directory: disk.volume.directory(),
            activity,
            isolation: Mutex::default(),
            is_read_only: AtomicBool::new(false),
            retired: Notify::new(),
            device: Mutex::default(),
            source,
            identity: disk.volume.identity,
            settings: disk.volume.settings.clone(),
            entropy: Arc::clone(&node.entropy),
            clock: Arc::clone(&node.clock),
            state_changed: Arc::clone(&node.state_changed),
            state: RwLock::new(SlotState::Open(Arc::new(disk))),
        }
    }

    pub(super) fn id(&self) -> DiskId {
        self.identity.disk
    }

    pub(super) fn join_device(&self, device: Arc<SharedDevice>) {
        let mut current = lock(&self.device);
        if let Ok(disk) = self.open_disk() {
            disk.volume.join_device(&device);
        }
        *current = device;
    }

    pub(super) fn state(&self) -> SlotState {
        read_lock(&self.state).clone()
    }

    pub(super) fn open_disk(&self) -> Result<Arc<OpenDisk>, ShardError> {
        match &*read_lock(&self.state) {
            SlotState::Open(disk) => Ok(Arc::clone(disk)),
            SlotState::Closed(_) => Err(ShardError::Unavailable("the disk is closed".to_owned())),
        }
    }

    async fn keep(self: Arc<Self>, rounds: &dyn Clock) {
        tokio::select! {
            biased;
            () = self.retired.notified() => {}
            _ = async { tokio::join!(self.keep_open(), self.tend_index(rounds)) } => {}
        }
    }

    /// Tests and fills the mirror of the index, if there is one. An idle process tests a complete mirror less often.
    async fn tend_index(self: &Arc<Self>, rounds: &dyn Clock) {
        loop {
            let now = rounds.monotonic();
            let tended = self.blocking(move |slot| Ok(slot.source.index.tend(now)));
            let Some(pause) = tended.await.unwrap_or(Some(RETRY_EVERY)) else {
                return;
            };
            if pause < RETRY_EVERY || self.source.index.fault().is_some() {
                rounds.sleep(pause).await;
            } else {
                rounds.next_round(pause).await;
            }
        }
    }

    /// Opens the disk again after each failure.
    async fn keep_open(self: &Arc<Self>) {
        while let Ok(disk) = self.open_disk() {
            disk.volume.failed.notified().await;
            self.state_changed.notify_one();
            let why = disk.volume.fault().unwrap_or_default().to_owned();
            drop(disk);
            let mut pause = {
                let mut isolation = lock(&self.isolation);
                isolation.note_fault(self.clock.monotonic());
                isolation.pause()
            };
            let (disk, directory) = (self.id(), self.directory.as_str());
            let mut logged = String::new();
            loop {
                if !pause.is_zero() {
                    self.clock.sleep(pause).await;
                }
                pause = RETRY_EVERY;
                match self
                    .reopen(&why, &mut pause)
                    .await
                    .map_err(|error| error.to_string())
                {
                    Ok(()) => break,
                    Err(error) if error == logged => {}
                    Err(error) => {
                        tracing::error!(%disk, directory, error, "the disk cannot be opened again yet");
                        logged = error;
                    }
                }
            }
            self.state_changed.notify_one();
            tracing::warn!(%disk, directory, why, "the disk is open again and accepts writes: check its health");
        }
    }

    /// Closes a disk that has failed for the reason `why`, and opens it again. A long attempt lengthens the `pause` before
    /// the next one. Only one task may call this.
    async fn reopen(self: &Arc<Self>, why: &str, pause: &mut Duration) -> Result<(), OpenError> {
        // A slow client can keep an upload open for minutes. The disk serves reads meanwhile.
        while self.open_disk().is_ok_and(|disk| disk.open_uploads() > 0) {
            self.clock.sleep(USERS_POLL).await;
        }
        // A read-only disk still serves reads, so it is closed only if it can be opened again.
        let present = self.blocking(Self::check_present).await;
        let is_read_only = match &present {
            Err(OpenError::Io(error)) if error.kind() == std::io::ErrorKind::ReadOnlyFilesystem => {
                true
            }
            Err(OpenError::Io(_)) => {
                let test = |slot: &Self| Ok(Volume::fails_only_writes(slot.source.disk.as_ref()));
                self.blocking(test).await?
            }
            Ok(()) | Err(_) => false,
        };
        if self.is_read_only.swap(is_read_only, Ordering::Relaxed) != is_read_only {
            self.state_changed.notify_one();
        }
        present?;
        if let Some(disk) = self.take_out(format!("{why}, so the disk is being opened again")) {
            self.close(disk).await?;
        }
        let began = self.clock.monotonic();
        let opened = self.blocking(Self::open).await;
        *pause = retry_pause(self.clock.monotonic().saturating_sub(began));
        opened.inspect_err(|error| {
            self.note(format!("{why}, and the disk does not open again: {error}"));
        })
    }

    /// Ends the use of an open disk by new calls, and returns it.
    fn take_out(&self, why: String) -> Option<Arc<OpenDisk>> {
        let disk = self.open_disk().ok()?;
        let report = disk.report(DiskState::Failed(why), &[disk.volume.measured_room()]);
        *write_lock(&self.state) = SlotState::Closed(Box::new(report));
        Some(disk)
    }

    fn note(&self, failure: String) {
        if let SlotState::Closed(report) = &mut *write_lock(&self.state) {
            report.state = DiskState::Failed(failure);
        }
    }

    /// Checks that the directory is writable and has this disk. An empty mount point would become a new disk.
    fn check_present(&self) -> Result<(), OpenError> {
        let disk: &dyn Disk = self.source.disk.as_ref();
        if OfflineDisk::identity(disk) != Some(self.identity) {
            return Err(OpenError::Damaged("its identity cannot be read".to_owned()));
        }
        Ok(Volume::check_writable(disk)?)
    }

    /// Drops the volume, which has the locks of the directory and of the index.
    async fn close(self: &Arc<Self>, disk: Arc<OpenDisk>) -> Result<(), OpenError> {
        let disk = self.until_unshared(disk).await;
        let stop = move |_: &Self| {
            // The failure is known, and the recovery deals with what it has left.
            let _failed = disk.close();
            Ok(Arc::clone(&disk.volume))
        };
        let volume = self.until_unshared(self.blocking(stop).await?).await;
        let release = move |slot: &Self| {
            slot.activity.during(Operation::Index, || drop(volume));
            Ok(())
        };
        self.blocking(release).await
    }

    fn open(&self) -> Result<(), OpenError> {
        let volume = Volume::open(
            &self.source,
            (self.identity.cluster, self.identity.node),
            self.settings.clone(),
            Arc::clone(&self.entropy),
            &self.activity,
        )?;
        if volume.identity != self.identity {
            return Err(OpenError::Foreign(volume.identity));
        }
        let disk = OpenDisk::start(volume, &self.clock)?;
        let device = lock(&self.device);
        disk.volume.join_device(&device);
        *write_lock(&self.state) = SlotState::Open(Arc::new(disk));
        Ok(())
    }

    /// Closes the disk for good, and gives up its locks unless it hangs.
    async fn shut_down(self: Arc<Self>) -> Result<(), ShardError> {
        let Some(disk) = self.take_out("the process is stopping".to_owned()) else {
            return Ok(());
        };
        let close = move |slot: &Self| {
            let closed = disk.close();
            slot.activity.during(Operation::Index, || drop(disk));
            Ok(closed)
        };
        let hangs = async {
            // Not every call is recorded, so a disk also hangs if no further operation begins.
            let (mut last, mut unchanged) = (self.activity.evidence(), Duration::ZERO);
            while last.waited().max(unchanged) < STOP_PATIENCE {
                self.clock.sleep(TICK).await;
                self.activity.tick();
                let next = self.activity.evidence();
                unchanged = if next.begun == last.begun {
                    unchanged + TICK
                } else {
                    Duration::ZERO
                };
                last = next;
            }
        };
        tokio::select! {
            biased;
            closed = self.blocking(close) => closed.map_err(|error| ShardError::Failed(error.to_string()))?,
            () = hangs => {
                let directory = self.directory.as_str();
                tracing::warn!(directory, "stopping without this disk, which hangs. The next start checks it as after a crash");
                Ok(())
            }
        }
    }

    async fn until_unshared<T>(&self, mut shared: Arc<T>) -> T {
        loop {
            match Arc::try_unwrap(shared) {
                Ok(only) => return only,
                Err(still) => shared = still,
            }
            self.clock.sleep(USERS_POLL).await;
        }
    }

    /// Runs `work` on a thread that nobody joins. A scan can take hours, and the process may end during it.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, OpenError> + Send + 'static,
    ) -> Result<T, OpenError> {
        if self.settings.drive == Drive::Inline {
            return work(self);
        }
        let (slot, (done, outcome)) = (Arc::clone(self), oneshot::channel());
        let thread = std::thread::Builder::new().name("cairn-reopen".to_owned());
        thread.spawn(move || drop(done.send(work(&slot))))?;
        outcome.await.map_err(std::io::Error::other)?
    }
}

impl StorageNode {
    /// Isolates disks that hang or are slow and opens failed disks again, for as long as the future is polled. The
    /// clock `rounds` paces the mirrors of the indexes.
    #[boxed]
    pub(crate) async fn keep_disks(&self, rounds: &dyn Clock) {
        let reopen = async {
            let (mut kept, mut tasks) = (BTreeSet::new(), FuturesUnordered::new());
            loop {
                let new = self
                    .slots()
                    .into_iter()
                    .filter(|slot| kept.insert(slot.id()));
                tasks.extend(new.map(|slot| slot.keep(rounds)));
                tokio::select! {
                    biased;
                    Some(()) = tasks.next() => {}
                    () = self.added.notified() => {}
                }
            }
        };
        tokio::join!(self.watch(), reopen);
    }

    /// Closes a disk that was removed from the store, so that its files can be deleted. The node then lacks that disk.
    ///
    /// # Errors
    /// If no thread can be started, or the directory cannot be locked again.
    #[boxed]
    pub async fn retire(&self, disk: DiskId) -> Result<(), OpenError> {
        let Some(slot) = write_lock(&self.disks).remove(&disk) else {
            return Ok(());
        };
        slot.retired.notify_one();
        self.state_changed.notify_one();
        if let Some(disk) = slot.take_out("the disk was removed".to_owned()) {
            slot.close(disk).await?;
        }
        // The lock tells other processes and `--dir` that this process still has the directory.
        let directory_lock = slot
            .blocking(|slot| open::lock(slot.source.disk.as_ref()))
            .await?;
        lock(&self.retired_locks).push(directory_lock);
        Ok(())
    }

    /// Like [`StorageNode::close`], but closes all disks at the same time, releases their locks, and does not wait for
    /// one that hangs.
    ///
    /// # Errors
    /// The error of the first disk that could not be closed properly.
    #[boxed]
    pub async fn shut_down(&self) -> Result<(), ShardError> {
        let closed = join_all(self.slots().into_iter().map(DiskSlot::shut_down)).await;
        lock(&self.retired_locks).clear();
        closed.into_iter().collect()
    }
}
