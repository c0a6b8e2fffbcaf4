//! A storage node: several disks behind one [`ShardService`].

mod erasure;
mod faults;
mod fence;
mod index_mirror;
mod intake;
mod inventory;
mod isolation;
mod maintenance;
mod partitions;
mod reads;
mod release;
mod reopen;
mod repair;
mod report;
mod run_memory;
mod share;
#[cfg(test)]
mod stall_tests;
mod threads;
mod timing;
mod upload;
mod watch;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock, RwLock};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, Incarnation, NodeId, limits};
use cairn_rpc::trace::{self, Kind};
use cairn_rpc::{
    ShardCells, ShardDelete, ShardError, ShardFound, ShardHeader, ShardRead, ShardService,
    ShardUpload,
};
use cairn_wire::rollbacks::Counter;
use cairn_world::real::RealClock;
use cairn_world::sim::SimClock;
use cairn_world::{Clock, Disk, DiskLock, Entropy, buggify, lock, read_lock};
use tokio::sync::{Notify, Semaphore, oneshot};

use crate::background::Progress;
use crate::format::Shape;
use crate::settings::{Drive, Settings};
use crate::thread_pool::ThreadPool;
use crate::volume::{
    Damage, IndexEngine, Job, OpenError, Purpose, Reservation, ScrubCounts, Source, Volume,
};
pub use erasure::{Unerased, UnerasedReason};
pub use index_mirror::MirroredIndex;
use intake::LeftOut;
use maintenance::Maintenance;
use partitions::{Access, Partitions};
pub use partitions::{PartitionUpdate, RowUpdate};
use reopen::DiskSlot;
pub use reopen::retry_pause;
use repair::Rebuilds;
pub(crate) use repair::{Existing, Repair};
pub use report::{DiskReport, DiskState, DiskStatus};
use run_memory::RunMemory;
use share::DiskShare;
use threads::DiskThreads;
pub use timing::DiskTiming;
use timing::InlineTiming;
use upload::Upload;

/// A data directory and the index engine that belongs to it.
pub struct DiskSource {
    /// The data directory.
    pub disk: Arc<dyn Disk>,
    /// The store of the index. It must not be used for anything other than this. It can be empty:
    /// the node fills it from the directory.
    pub index: Box<dyn IndexEngine>,
}

impl std::fmt::Debug for DiskSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "DiskSource({:?})", self.disk)
    }
}

/// A disk that is open.
#[derive(Debug)]
struct OpenDisk {
    volume: Arc<Volume>,
    uploads: Arc<Semaphore>,
    run_memory: Arc<RunMemory>,
    clock: Arc<dyn Clock>,
    rebuilds: Rebuilds,
    share: Arc<DiskShare>,
    /// Locked from the check of a release until it is durable.
    releasing: Arc<tokio::sync::Mutex<()>>,
    maintenance: Arc<Maintenance>,
    /// `None` with [`Drive::Inline`].
    threads: Option<DiskThreads>,
    timing: OnceLock<InlineTiming>,
    /// Whether an operation was waiting at the last review.
    is_waiting: AtomicBool,
}

/// What a process knows about its directories, besides the state of the open disks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirectoryNotes {
    /// The open disks that share a device with others, and that device.
    pub shared: BTreeMap<DiskId, String>,
    /// Directories that held a disk at an earlier start and are not open.
    pub missing: Vec<String>,
    /// The kinds of the open disks, as far as the system tells them.
    pub kinds: BTreeMap<DiskId, cairn_wire::metadata::DiskKind>,
}

/// The shard store of one node. If it is dropped without [`StorageNode::close`], the next start
/// scans the segments that were being filled.
#[derive(Debug)]
pub struct StorageNode {
    cluster: [u8; 16],
    node: NodeId,
    settings: Settings,
    entropy: Arc<dyn Entropy>,
    clock: Arc<dyn Clock>,
    disks: RwLock<BTreeMap<DiskId, Arc<DiskSlot>>>,
    /// Notified when a disk is added.
    added: Notify,
    /// Notified when a disk is added, fails, is isolated or recovers.
    state_changed: Arc<Notify>,
    /// Signals that a disk has refused an upload for lack of space.
    upload_refused: Notify,
    /// By the positions of the directories.
    left_out: Mutex<BTreeMap<usize, LeftOut>>,
    /// The locks of the directories whose disks were removed and closed.
    retired_locks: Mutex<Vec<Box<dyn DiskLock>>>,
    notes: Mutex<DirectoryNotes>,
    partitions: Partitions,
    /// Writes and deletes of an older generation than this are refused.
    generation: Arc<AtomicU16>,
    /// The highest epoch at which a rebuild has been ordered.
    rebuild_epoch: AtomicU64,
}

impl StorageNode {
    /// Opens the store of `node` on `disks`, for the cluster with the id `cluster`. An empty
    /// directory is initialised. A disk that cannot be opened is left out, and
    /// [`StorageNode::disks`] reports the reason. This function blocks while it scans segments.
    ///
    /// # Errors
    /// If a setting is invalid, or if no disk could be opened; then the error is that of the first
    /// disk.
    pub fn open(
        cluster: [u8; 16],
        node: NodeId,
        disks: Vec<DiskSource>,
        settings: &Settings,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Self, OpenError> {
        let clock: Arc<dyn Clock> = match settings.drive {
            Drive::Threads => Arc::new(RealClock::new()),
            // A simulation must not see the time of the machine, so its clock stands still.
            Drive::Inline => Arc::new(SimClock::new()),
        };
        Self::open_with_clock(cluster, node, disks, settings, entropy, &clock)
    }

    /// Like [`StorageNode::open`], with the clock that paces scrubbing and repair.
    ///
    /// # Errors
    /// Those of [`StorageNode::open`].
    pub fn open_with_clock(
        cluster: [u8; 16],
        node: NodeId,
        disks: Vec<DiskSource>,
        settings: &Settings,
        entropy: &Arc<dyn Entropy>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, OpenError> {
        match Self::open_available(cluster, node, disks, settings, entropy, clock)? {
            (opened, Some(error)) if opened.slots().is_empty() => Err(error),
            (opened, _) => Ok(opened),
        }
    }

    /// Like [`StorageNode::open_with_clock`], but the node may be left without any disk. Also returns the error of the
    /// first disk that could not be opened.
    ///
    /// # Errors
    /// If a setting is invalid.
    pub fn open_available(
        cluster: [u8; 16],
        node: NodeId,
        disks: Vec<DiskSource>,
        settings: &Settings,
        entropy: &Arc<dyn Entropy>,
        clock: &Arc<dyn Clock>,
    ) -> Result<(Self, Option<OpenError>), OpenError> {
        settings.check()?;
        let opened = Self {
            cluster,
            node,
            settings: settings.clone(),
            entropy: Arc::clone(entropy),
            clock: Arc::clone(clock),
            disks: RwLock::default(),
            added: Notify::new(),
            state_changed: Arc::default(),
            upload_refused: Notify::new(),
            left_out: Mutex::default(),
            retired_locks: Mutex::default(),
            notes: Mutex::default(),
            partitions: Partitions::default(),
            generation: Arc::default(),
            rebuild_epoch: AtomicU64::default(),
        };
        let mut first_error = None;
        for (position, source) in disks.into_iter().enumerate() {
            if let Err(error) = opened.add_disk(position, source) {
                tracing::error!(position, %error, "a disk cannot be opened");
                first_error.get_or_insert(error);
            }
        }
        Ok((opened, first_error))
    }

    /// Adds what the process knows about the directories. It is reported with the state of the disks.
    #[must_use]
    pub fn with_notes(self, notes: DirectoryNotes) -> Self {
        self.set_notes(notes);
        self
    }

    /// Replaces what the process knows about the directories.
    pub fn set_notes(&self, notes: DirectoryNotes) {
        let mut devices: BTreeMap<&String, Arc<_>> = BTreeMap::new();
        for slot in self.slots() {
            let name = notes.shared.get(&slot.id());
            let device = name.map(|name| Arc::clone(devices.entry(name).or_default()));
            slot.join_device(device.unwrap_or_default());
        }
        *lock(&self.notes) = notes;
        self.state_changed.notify_one();
    }

    /// What the process knows about the directories.
    #[must_use]
    pub fn notes(&self) -> DirectoryNotes {
        lock(&self.notes).clone()
    }

    /// The node's id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.node
    }

    /// Updates rows of the partition table, which the node keeps in memory. For each partition the
    /// row with the highest epoch wins. From then on, calls with an older epoch get `StaleEpoch`.
    ///
    /// # Errors
    /// `Refused` if the rows are no valid partition table.
    pub fn update_partitions(&self, update: &PartitionUpdate) -> Result<(), ShardError> {
        self.partitions.learn(update, |disk| self.has(disk))
    }

    /// Waits until the node needs an update of the partition table, and returns the epoch that it
    /// needs. One task should call this, read the table from the metadata and call
    /// [`StorageNode::apply_update`]. That task must limit its own rate: a caller that sends an
    /// epoch which never existed would trigger an update again and again.
    pub async fn until_partitions_needed(&self) -> u64 {
        self.partitions.until_needed().await
    }

    /// Lists up to `limit` live shards of a disk that follow `after`, ordered by (incarnation,
    /// shard).
    ///
    /// # Errors
    /// `NotMine`, `Failed`.
    pub fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        self.disk(disk)?.volume.inventory(after, limit)
    }

    /// Returns the damaged shards that reads and scrubs of a disk have found since the last call.
    ///
    /// # Errors
    /// `NotMine`.
    pub fn take_damage(&self, disk: DiskId) -> Result<Vec<Damage>, ShardError> {
        Ok(self.disk(disk)?.volume.take_damage())
    }

    /// Does one step of reclaiming, compaction or erasure. Simulations call this in place of the
    /// background thread.
    ///
    /// # Errors
    /// `NotMine`.
    pub fn maintenance_step(&self, disk: DiskId) -> Result<Progress, ShardError> {
        Ok(self.disk(disk)?.maintenance.step())
    }

    /// Does one step of scrubbing and returns the counts so far. [`Progress::Idle`] marks the end
    /// of a pass.
    ///
    /// # Errors
    /// `NotMine`.
    pub fn scrub_step(&self, disk: DiskId) -> Result<(Progress, ScrubCounts), ShardError> {
        Ok(self.disk(disk)?.maintenance.scrub_step())
    }

    /// Does one step of scrubbing if the period calls for it, as the background thread does.
    /// Returns the time until the next step, or `None` if the disk is scrubbed on request only.
    ///
    /// # Errors
    /// `NotMine`.
    pub fn scrub_if_due(&self, disk: DiskId) -> Result<Option<Duration>, ShardError> {
        Ok(self.disk(disk)?.maintenance.scrub_if_due())
    }

    /// Verifies all live records of a disk and returns the counts of this pass. This function
    /// blocks.
    ///
    /// # Errors
    /// `NotMine`, `Failed`.
    pub fn verify_all(&self, disk: DiskId) -> Result<ScrubCounts, ShardError> {
        Maintenance::verify_all(&self.disk(disk)?.volume)
    }

    /// Shuts the node down: refuses new work, finishes queued work, ends the threads and marks the
    /// indexes as clean, so that the next start does not scan segments. Open uploads fail. This
    /// function blocks.
    ///
    /// # Errors
    /// The error of the first disk that could not be closed properly. The other disks are closed
    /// all the same.
    pub fn close(&self) -> Result<(), ShardError> {
        let outcomes: Vec<_> = self.open_disks().map(|disk| disk.close()).collect();
        outcomes.into_iter().collect()
    }

    /// Whether the disk belongs to this node.
    #[must_use]
    pub fn has(&self, disk: DiskId) -> bool {
        read_lock(&self.disks).contains_key(&disk)
    }

    /// The disks that belong to this node.
    #[must_use]
    pub fn disk_ids(&self) -> Vec<DiskId> {
        read_lock(&self.disks).keys().copied().collect()
    }

    /// The open disks. None of them can be opened again until the result is dropped.
    pub(crate) fn volumes(&self) -> Vec<Arc<Volume>> {
        let volumes = self.open_disks().map(|disk| Arc::clone(&disk.volume));
        volumes.collect()
    }

    /// Durably records the counter of a disk.
    pub(crate) async fn save_counter(&self, disk: DiskId, next: Counter) -> Result<(), ShardError> {
        let save = move |volume: &Volume| volume.save_counter(next);
        self.disk(disk)?.on_reader(save).await
    }

    #[cfg(test)]
    pub(crate) fn volume(&self, disk: DiskId) -> Arc<Volume> {
        Arc::clone(&self.disk(disk).unwrap().volume)
    }

    fn disk(&self, disk: DiskId) -> Result<Arc<OpenDisk>, ShardError> {
        let disks = read_lock(&self.disks);
        disks.get(&disk).ok_or(ShardError::NotMine)?.open_disk()
    }

    fn slots(&self) -> Vec<Arc<DiskSlot>> {
        read_lock(&self.disks).values().cloned().collect()
    }

    fn open_disks(&self) -> impl Iterator<Item = Arc<OpenDisk>> {
        self.slots()
            .into_iter()
            .filter_map(|slot| slot.open_disk().ok())
    }

    /// Returns the disk if a call with this incarnation and epoch may use it.
    fn disk_at(
        &self,
        disk: DiskId,
        incarnation: Incarnation,
        epoch: u64,
        access: Access,
    ) -> Result<Arc<OpenDisk>, ShardError> {
        let open = self.disk(disk)?;
        self.partitions.check(disk, incarnation, epoch, access)?;
        Ok(open)
    }

    fn disk_to_read(&self, read: &ShardRead) -> Result<Arc<OpenDisk>, ShardError> {
        let disk = self.disk_at(read.disk, read.incarnation, read.epoch, Access::Read)?;
        if buggify("node-takes-no-read") {
            return Err(ShardError::Unavailable("the disk is busy".to_owned()));
        }
        Ok(disk)
    }

    /// Validates the header of a client's shard before any space is reserved for it.
    fn shape(&self, header: &ShardHeader) -> Result<Shape, ShardError> {
        fence::check(&self.generation, header.incarnation.generation)?;
        if usize::from(header.shard) >= header.coding.shards() {
            return Err(ShardError::Refused(
                "the coding has no shard with this number",
            ));
        }
        if header.chunk_len > limits::CHUNK_LEN_MAX {
            return Err(ShardError::Refused("the chunk is too long"));
        }
        Ok(Shape {
            incarnation: header.incarnation,
            shard: header.shard,
            coding: header.coding,
            chunk_len: header.chunk_len,
        })
    }
}

impl OpenDisk {
    /// Starts the threads and the background work of a volume.
    fn start(volume: Arc<Volume>, clock: &Arc<dyn Clock>) -> Result<Self, OpenError> {
        tracing::debug!(disk = %volume.id(), directory = volume.directory(), "a disk is open");
        volume.measure_space();
        let share = Arc::new(DiskShare::new(clock));
        let maintenance = Arc::new(Maintenance::new(&volume, &share, clock));
        let threads = match volume.settings.drive {
            Drive::Threads => Some(DiskThreads::start(&volume, &maintenance)?),
            Drive::Inline => None,
        };
        Ok(Self {
            uploads: Arc::new(Semaphore::new(volume.settings.open_uploads)),
            run_memory: RunMemory::new(volume.settings.upload_memory),
            clock: Arc::clone(clock),
            volume,
            rebuilds: Rebuilds::default(),
            share,
            releasing: Arc::default(),
            maintenance,
            threads,
            timing: OnceLock::new(),
            is_waiting: AtomicBool::new(false),
        })
    }

    fn close(&self) -> Result<(), ShardError> {
        if let Some(threads) = &self.threads {
            threads.stop_work();
        }
        let closed = self.volume.close();
        if let Some(threads) = &self.threads {
            threads.stop();
        }
        closed
    }

    fn open_uploads(&self) -> usize {
        let most = self.volume.settings.open_uploads;
        most.saturating_sub(self.uploads.available_permits())
    }

    /// Runs `work` on a reader thread, or directly with [`Drive::Inline`].
    async fn on_reader<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Volume) -> Result<T, ShardError> + Send + 'static,
    ) -> Result<T, ShardError> {
        let _reader = self.modelled_reader().await;
        let readers = self.threads.as_ref().map(|threads| &threads.readers);
        self.read_on(readers, work).await
    }

    /// Runs `work` as a step of repair, when it is its turn.
    async fn on_repair_reader<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Volume) -> Result<T, ShardError> + Send + 'static,
    ) -> Result<T, ShardError> {
        let _turn = self.share.turn().await;
        let reader = self.threads.as_ref().map(|threads| &threads.repair_reader);
        self.read_on(reader, work).await
    }

    async fn read_on<T: Send + 'static>(
        &self,
        threads: Option<&ThreadPool>,
        work: impl FnOnce(&Volume) -> Result<T, ShardError> + Send + 'static,
    ) -> Result<T, ShardError> {
        let Some(threads) = threads else {
            let outcome = work(&self.volume);
            self.elapse().await;
            return outcome;
        };
        let volume = Arc::clone(&self.volume);
        let outcome = threads.send(move || work(&volume))?;
        let outcome = trace::span(Kind::Internal, "read disk".into(), outcome);
        outcome.await.map_err(|_| lost())?
    }

    /// Reserves space for a client's record.
    async fn reserve(&self, units: u32) -> Result<Arc<Reservation>, ShardError> {
        if units <= self.volume.record_units_max()
            && let Some(reservation) = Reservation::without_io(&self.volume, units)?
        {
            return Ok(reservation);
        }
        self.reserve_for(units, Purpose::Client(units)).await
    }

    /// Reserves space for a record of `units`, on a writer thread if there is one.
    async fn reserve_for(
        &self,
        units: u32,
        purpose: Purpose,
    ) -> Result<Arc<Reservation>, ShardError> {
        if units > self.volume.record_units_max() {
            return Err(ShardError::Refused("the record is longer than a segment"));
        }
        let volume = Arc::clone(&self.volume);
        let Some(threads) = &self.threads else {
            let reservation = Reservation::new(&volume, purpose);
            self.elapse().await;
            return reservation;
        };
        let outcome = threads
            .writers
            .send(move || Reservation::new(&volume, purpose))?;
        outcome.await.map_err(|_| lost())?
    }

    async fn commit(
        &self,
        job: impl FnOnce(oneshot::Sender<Result<(), ShardError>>) -> Job,
    ) -> Result<(), ShardError> {
        let (ack, outcome) = oneshot::channel();
        self.volume.submit(job(ack))?;
        self.elapse().await;
        let outcome = trace::span(Kind::Internal, "flush disk".into(), outcome);
        outcome.await.map_err(|_| lost())?
    }
}

/// A delete removes the named incarnations of a chunk and no others.
fn only_named_incarnations(
    volume: &Volume,
    deletes: &[ShardDelete],
) -> Result<Vec<ShardDelete>, ShardError> {
    if planted(Bug::DeletesByChunk) {
        return volume.all_incarnations(deletes);
    }
    Ok(deletes.to_vec())
}

/// The error for a job that a thread did not finish, which happens only while the disk is closing or hangs.
fn lost() -> ShardError {
    ShardError::Unavailable("the disk is closing or hangs".to_owned())
}

#[boxed]
impl ShardService for StorageNode {
    async fn prepare(&self, header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        let (stamp, epoch) = (header.incarnation, header.epoch);
        let disk = self.disk_at(header.disk, stamp, epoch, Access::Write)?;
        let shape = self.shape(&header)?;
        let units = shape
            .units()
            .ok_or(ShardError::Refused("the record is too long"))?;
        let permit = Arc::clone(&disk.uploads).try_acquire_owned().ok();
        let permit = permit.filter(|_| !buggify("node-takes-no-upload"));
        let busy = || ShardError::Unavailable("too many uploads are open".to_owned());
        let permit = permit.ok_or_else(busy)?;
        let reservation = disk.reserve(units).await;
        if matches!(reservation, Err(ShardError::Full)) {
            self.upload_refused.notify_one();
        }
        let reservation = reservation.map_err(|error| match error {
            ShardError::Full if self.filled_with(&disk).is_some() => ShardError::Filled,
            error => error,
        })?;
        Ok(Box::new(Upload::new(
            disk,
            shape,
            reservation,
            Some((permit, Arc::clone(&self.generation))),
        )))
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        let disk = self.disk_to_read(&read)?;
        disk.read_for_client(read, &self.clock).await
    }

    async fn read_for_repair(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        let disk = self.disk_to_read(&read)?;
        // No other reader needs these bytes, and one long read takes fewer seeks than those through the page cache.
        let job = move |volume: &Volume| volume.read(&read, Source::Disk);
        disk.on_repair_reader(job).await
    }

    async fn delete(
        &self,
        disk: DiskId,
        generation: u16,
        deletes: &[ShardDelete],
    ) -> Result<(), ShardError> {
        // The leader waits for a disk that is unavailable, but not for one that has failed.
        let disk = self.disk(disk).map_err(|error| match error {
            ShardError::Unavailable(why) => ShardError::Failed(why),
            error => error,
        })?;
        fence::check(&self.generation, generation)?;
        disk.volume.check()?;
        disk.volume.check_deletion()?;
        let deletes = only_named_incarnations(&disk.volume, deletes)?;
        disk.commit(|ack| Job::Delete { deletes, ack }).await
    }

    async fn erase(&self, _disk: DiskId) -> Result<bool, ShardError> {
        let left = self.erase_now(Duration::from_secs(3)).await;
        let is_in_progress = |disk: &Unerased| disk.reason == UnerasedReason::InProgress;
        if left.is_empty() || left.iter().any(is_in_progress) {
            return Ok(left.is_empty());
        }
        let describe = |disk: &Unerased| format!("{}: {}", disk.directory, disk.reason);
        let problems: Vec<String> = left.iter().map(describe).collect();
        Err(ShardError::Failed(problems.join("; ")))
    }

    async fn probe(&self, disk: DiskId) -> Result<(), ShardError> {
        self.disk(disk)?.on_reader(Volume::probe).await
    }

    async fn space(&self, disk: DiskId) -> Result<(u64, u64), ShardError> {
        let disk = self.disk(disk)?;
        let Some(threads) = &disk.threads else {
            disk.volume.check()?;
            return disk.on_reader(Volume::room).await;
        };
        // Health checks ask this, and must not wait behind the reads of a busy disk.
        threads.readers.check()?;
        disk.volume.check()?;
        Ok((
            disk.volume.measured_for_clients(),
            disk.volume.measured_room().total,
        ))
    }
}

#[cfg(test)]
mod tests;
