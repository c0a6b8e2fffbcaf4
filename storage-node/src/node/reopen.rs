//! Closes a disk and opens it again while the node runs, which heals whatever a restart would heal.
//!
//! ```text
//!   open, but read-only ──uploads have ended──> closed ──last user is gone──> opened as at a start ──> open
//!                                                  ^──────────── failed, and tried again later ──┘
//! ```
//!
//! A closed disk is reported as failed. Its calls are `Unavailable`, so none of its shards counts as missing.

use std::sync::{Arc, RwLock};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_rpc::ShardError;
use cairn_world::{Clock, Disk, Entropy, read_lock, write_lock};
use futures_util::future::join_all;
use tokio::sync::oneshot;

use super::{DiskReport, DiskSource, DiskState, OpenDisk, StorageNode};
use crate::settings::{Drive, Settings};
use crate::volume::offline::OfflineDisk;
use crate::volume::{OpenError, Volume, VolumeIdentity};

/// How often the remaining users of a disk are counted.
const USERS_POLL: Duration = Duration::from_millis(50);
/// The pause after an attempt doubles between these limits, because a dying disk damages each new index too.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(6 * 3_600);

/// A disk of the node, and what it takes to open it again.
pub(super) struct DiskSlot {
    /// The position in the list given to [`StorageNode::open`].
    pub(super) position: usize,
    source: DiskSource,
    identity: VolumeIdentity,
    settings: Settings,
    entropy: Arc<dyn Entropy>,
    clock: Arc<dyn Clock>,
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
        entropy: &Arc<dyn Entropy>,
        clock: &Arc<dyn Clock>,
    ) -> Self {
        Self {
            position,
            source,
            identity: disk.volume.identity,
            settings: disk.volume.settings.clone(),
            entropy: Arc::clone(entropy),
            clock: Arc::clone(clock),
            state: RwLock::new(SlotState::Open(Arc::new(disk))),
        }
    }

    pub(super) fn state(&self) -> SlotState {
        read_lock(&self.state).clone()
    }

    pub(super) fn open_disk(&self) -> Result<Arc<OpenDisk>, ShardError> {
        match &*read_lock(&self.state) {
            SlotState::Open(disk) => Ok(Arc::clone(disk)),
            SlotState::Closed(_) => Err(ShardError::Unavailable(
                "the disk is being opened again".to_owned(),
            )),
        }
    }

    async fn keep_index(self: &Arc<Self>) {
        let mut pause = PAUSE_MIN;
        loop {
            if let Ok(disk) = self.open_disk() {
                disk.volume.index_damaged.notified().await;
            }
            match self.reopen("the index is damaged").await {
                Ok(()) => {
                    tracing::warn!(disk = %self.identity.disk, "the index is repaired, and the disk accepts writes again: check its health");
                }
                Err(error) => {
                    tracing::error!(disk = %self.identity.disk, %error, "the index could not be repaired, which is tried again");
                    if let Ok(disk) = self.open_disk() {
                        disk.volume.index_damaged.notify_one();
                    }
                }
            }
            self.clock.sleep(pause).await;
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }

    /// Closes a disk that has failed for the reason `why`, and opens it again. Only one task may call this.
    async fn reopen(self: &Arc<Self>, why: &str) -> Result<(), OpenError> {
        // A read-only disk still serves reads, so it is closed only if it can be opened again.
        self.blocking(Self::check_present).await?;
        if let Ok(disk) = self.open_disk() {
            // A slow client can keep an upload open for minutes. The disk serves reads meanwhile.
            while disk.open_uploads() > 0 {
                self.clock.sleep(USERS_POLL).await;
            }
            let report = Box::new(disk.report(self.identity.disk, None));
            *write_lock(&self.state) = SlotState::Closed(report);
            self.note(format!("{why}, so the disk is being opened again"));
            self.close(disk).await?;
        }
        let opened = self.blocking(Self::open).await;
        opened.inspect_err(|error| {
            self.note(format!("{why}, and the disk does not open again: {error}"));
        })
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
        let release = move |_: &Self| {
            drop(volume);
            Ok(())
        };
        self.blocking(release).await
    }

    fn open(&self) -> Result<(), OpenError> {
        let volume = Volume::open(
            Arc::clone(&self.source.disk),
            self.source.index.as_ref(),
            self.identity.cluster,
            self.identity.node,
            self.settings.clone(),
            Arc::clone(&self.entropy),
        )?;
        if volume.identity != self.identity {
            return Err(OpenError::Foreign(volume.identity));
        }
        let disk = OpenDisk::start(volume, &self.clock)?;
        *write_lock(&self.state) = SlotState::Open(Arc::new(disk));
        Ok(())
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
    /// Rebuilds each index that is found damaged, for as long as the future is polled.
    #[boxed]
    pub(crate) async fn keep_indexes(&self) {
        join_all(self.disks.values().map(DiskSlot::keep_index)).await;
    }
}
