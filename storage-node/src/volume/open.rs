//! Opens a disk.

use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize};
use std::sync::{Arc, Mutex, OnceLock};

use cairn_model::NodeId;
use cairn_rpc::ShardError;
use cairn_store::StoreError;
use cairn_world::{Access, Disk, DiskLock, Entropy, OpenMode};
use tokio::sync::Notify;

use super::commit::{CommitState, Queue};
use super::counting::Counting;
use super::damage::DamageLog;
use super::erasure::ErasureState;
use super::files::{self, Files};
use super::identity::Origin;
use super::index::{Index, IndexEngine};
use super::recent::Recent;
use super::recovery::Mixture;
use super::unchanged::UnchangedDisk;
use super::windows::Windows;
use super::{RecordedCounter, Volume, VolumeIdentity, identity, recovery};
use crate::activity::{Activity, Operation};
use crate::counting::tracker::Tracker;
use crate::node::DiskSource;
use crate::settings::{Settings, SettingsError};
use crate::thread_pool::Workers;
use crate::tuning::UNIT;

const LOCK: &str = "lock";
/// The file among the segments with which a failed or stalling disk is tested.
const PROBE: &str = "probe";

/// Why a disk cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process uses the directory.
    #[error("the directory is in use by another process")]
    InUse,
    /// The directory belongs to another cluster or node.
    #[error("the directory belongs to another node or cluster (node {})", .0.node.0)]
    Foreign(VolumeIdentity),
    /// The directory has segments, but its identity is lost and cannot be rebuilt. Nothing was changed.
    #[error("the directory is damaged: {0}")]
    Damaged(String),
    /// The identity of the directory has a format that this release does not know.
    #[error("the directory was written by another version of cairn")]
    OtherVersion,
    /// Two directories have the same disk id, so one is a copy of the other.
    #[error("the same disk is configured twice")]
    Twice,
    /// A setting is invalid.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// An error of the file system.
    #[error("disk: {0}")]
    Io(#[from] std::io::Error),
    /// An error of the index, which could not be replaced by an empty one either.
    #[error("index: {0}")]
    Index(#[from] StoreError),
}

impl Volume {
    /// Opens or creates the store of one disk. A read-only disk begins as a failed disk, which still serves reads.
    ///
    /// # Errors
    /// If this disk cannot be used. The other disks of the node are not affected.
    pub(crate) fn open(
        source: &DiskSource,
        (cluster, node): ([u8; 16], NodeId),
        settings: Settings,
        entropy: Arc<dyn Entropy>,
        activity: &Arc<Activity>,
    ) -> Result<Arc<Self>, OpenError> {
        let (disk, engine) = (Arc::clone(&source.disk), source.index.as_ref());
        let lock = match lock(disk.as_ref()) {
            Err(OpenError::Io(error)) if error.kind() == std::io::ErrorKind::ReadOnlyFilesystem => {
                Err(error)
            }
            locked => Ok(locked?),
        };
        let indexed = || Some(Index::new(engine.open().ok()?).state().ok()??.disk);
        let (identity, origin) = match &lock {
            Ok(_) => identity::open_or_create(&disk, cluster, node, indexed, &entropy)?,
            Err(error) => (
                own_identity(disk.as_ref(), (cluster, node), error)?,
                Origin::Used,
            ),
        };
        let fenced = identity::read_fence(disk.as_ref())?;
        let counter = RecordedCounter::read(disk.as_ref(), identity.disk)?;
        let mixture = Mixture::shown_by(counter);
        let files = Files::new(Arc::clone(&disk)).keeping(settings.open_segments);
        let (found, index) = match &lock {
            Ok(_) => recover(source, &files, &identity, mixture, activity)?,
            Err(_) => recover_read_only(source, &identity, mixture)?,
        };
        // The leader checks a disk once for each number. The sequence alone would not do, because two losses
        // can leave the same contents.
        let doubt = if found.may_lack_shards && origin == Origin::Used {
            let random = found.next_sequence ^ entropy.next_u64();
            found.doubt().number(random)
        } else {
            0
        };
        let (lock, refusal) = match lock {
            Ok(lock) => (Some(lock), None),
            Err(error) => (None, Some(error)),
        };
        let volume = Arc::new(Self {
            identity,
            recent: Recent::new(settings.recent_records),
            windows: Windows::new(settings.download_memory),
            settings,
            index,
            files,
            disk,
            entropy,
            ledger: Arc::new(Mutex::new(found.ledger)),
            device: Mutex::default(),
            creation: Mutex::default(),
            queue: Queue::default(),
            commit_state: Mutex::new(CommitState {
                next_sequence: found.next_sequence,
            }),
            fault: OnceLock::new(),
            failed: Notify::new(),
            committer: Workers::default(),
            is_shedding: AtomicBool::new(false),
            testing: Mutex::default(),
            damage: DamageLog::default(),
            measured_room: Mutex::default(),
            punches: Mutex::new(found.punches),
            erasure: ErasureState::default(),
            reading: AtomicUsize::new(0),
            closed: AtomicBool::new(false),
            fenced: AtomicU16::new(fenced),
            has_unreadable: found.has_unreadable,
            counting: Counting::new(Tracker::new(counter, doubt)),
            _lock: lock,
        });
        if let Some(error) = refusal {
            volume.poison("opening the disk for writes", &error);
        }
        Ok(volume)
    }

    /// Reads from the device and writes to it. A disk that fails this test is taken out of service. A full disk passes.
    pub(crate) fn probe(&self) -> Result<(), ShardError> {
        self.check()?;
        let disk = self.disk();
        let tested = disk
            .list(files::DIR)
            .and_then(|_| identity::check_device(disk))
            .and_then(|()| self.test_write());
        match tested.map_err(|error| self.write_failed("a test of the disk", &error)) {
            Err(ShardError::Full) => Ok(()),
            outcome => outcome,
        }
    }

    /// [`Volume::check_writable`] for a disk that is open.
    pub(crate) fn test_write(&self) -> std::io::Result<()> {
        let _alone = cairn_world::lock(&self.testing);
        Self::check_writable(self.disk())
    }

    /// Tests whether a disk takes writes, with a new file. No sync that has failed is repeated.
    pub(crate) fn check_writable(disk: &dyn Disk) -> std::io::Result<()> {
        let name = format!("{}/{PROBE}", files::DIR);
        disk.create_dir(files::DIR)?;
        // An earlier attempt may have left the file. If it cannot be removed, its creation fails.
        let _ = disk.remove(&name);
        let file = disk.open(&name, OpenMode::CreateNew, Access::Buffered)?;
        disk.remove(&name)?;
        file.write_at(&[1; UNIT], 0)?;
        file.sync()?;
        disk.sync_dir(files::DIR)
    }
}

fn recover(
    source: &DiskSource,
    files: &Files,
    identity: &VolumeIdentity,
    mixture: Mixture,
    activity: &Arc<Activity>,
) -> Result<(recovery::Recovered, Index), OpenError> {
    let (disk, engine) = (source.disk.as_ref(), source.index.as_ref());
    disk.create_dir(files::DIR)?;
    warn_of_fallbacks(disk, identity);
    let recover = |index: &Index| recovery::recover(disk, files, index, identity.disk, mixture);
    let opened = open_index(engine, activity).and_then(|index| Ok((recover(&index)?, index)));
    match opened {
        // The index is only a cache, and the lock ensures that no other process uses it, so a
        // damaged one can be discarded. If it merely cannot be accessed, it is kept: a new one
        // might not be accessible either.
        Err(OpenError::Index(error @ StoreError::Failed(_))) => {
            tracing::warn!(disk = %identity.disk, %error, "the index cannot be used and is rebuilt from the segments");
            engine.discard()?;
            let index = open_index(engine, activity)?;
            Ok((recover(&index)?, index))
        }
        opened => opened,
    }
}

fn recover_read_only(
    source: &DiskSource,
    identity: &VolumeIdentity,
    mixture: Mixture,
) -> Result<(recovery::Recovered, Index), OpenError> {
    let disk: Arc<dyn Disk> = Arc::new(UnchangedDisk(Arc::clone(&source.disk)));
    let index = Index::new(source.index.open_copy()?);
    index.verify()?;
    let files = Files::new(Arc::clone(&disk)).keeping(1);
    Ok((
        recovery::recover(disk.as_ref(), &files, &index, identity.disk, mixture)?,
        index,
    ))
}

/// Reads the identity of a disk on which none can be created, for the reason `unwritable`.
fn own_identity(
    disk: &dyn Disk,
    owner: ([u8; 16], NodeId),
    unwritable: &std::io::Error,
) -> Result<VolumeIdentity, OpenError> {
    match identity::read(disk) {
        Ok(Some(identity)) if (identity.cluster, identity.node) == owner => Ok(identity),
        Ok(Some(identity)) => Err(OpenError::Foreign(identity)),
        Ok(None) | Err(_) => Err(OpenError::Io(unwritable.kind().into())),
    }
}

fn open_index(engine: &dyn IndexEngine, activity: &Arc<Activity>) -> Result<Index, OpenError> {
    let store = activity.during(Operation::Index, || engine.open())?;
    let index = Index::new(store).watched_by(activity);
    index.verify()?;
    Ok(index)
}

/// Locks a directory against other processes.
pub(crate) fn lock(disk: &dyn Disk) -> Result<Box<dyn DiskLock>, OpenError> {
    disk.lock(LOCK).map_err(|error| match error.kind() {
        std::io::ErrorKind::WouldBlock => OpenError::InUse,
        _ => OpenError::Io(identity::named(disk, LOCK, &error)),
    })
}

fn warn_of_fallbacks(disk: &dyn Disk, identity: &VolumeIdentity) {
    let can = disk.capabilities();
    if !(can.direct && can.allocate && can.punch) {
        tracing::warn!(
            disk = %identity.disk, direct = can.direct, allocate = can.allocate, punch = can.punch,
            "the file system lacks some features, so the disk works without them"
        );
    }
}
