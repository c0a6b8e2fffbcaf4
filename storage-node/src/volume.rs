//! The store of one disk: its segments, its index, and the order in which they change.
//!
//! ```text
//!  prepare  reserve units -------------------------------.         (creates and syncs a new segment if needed)
//!  write    write full runs to their place                } the record is not live yet
//!  finish   job --> commit: last run, sync, index row, ack         the record is live
//!  delete   job --> commit: tombstone, sync, index rows, ack       the record is dead
//!                        later: punch holes or compact             its space is free
//! ```
//!
//! All calls block, and the volume has no threads of its own, so simulations can run the same code
//! inline. After a failed write or sync the volume is read-only, and the node replaces it; nothing is
//! retried. Reads still work, because every byte is verified.

mod commit;
pub(crate) mod counter;
mod counting;
mod damage;
mod device;
mod erasure;
mod files;
mod identity;
mod index;
mod ledger;
pub(crate) mod offline;
pub(crate) mod open;
mod read;
mod recent;
mod recovery;
mod reservation;
mod room;
pub(crate) mod salt;
mod scanner;
mod segments;
mod span;
mod txn;
mod unchanged;
mod usage;
pub(crate) mod verify;
mod windows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, Incarnation};
use cairn_rpc::{ShardDelete, ShardError, ShardFound};
use cairn_store::StoreError;
use cairn_world::{Disk, DiskLock, Entropy, is_shortage, lock};
use tokio::sync::Notify;

use crate::format::writer::Run;
use crate::settings::Settings;
use crate::thread_pool::Workers;
pub(crate) use commit::Job;
use commit::{CommitState, Queue};
pub use counter::RecordedCounter;
use counting::Counting;
pub use damage::Damage;
use damage::DamageLog;
pub(crate) use damage::Unreadable;
pub(crate) use device::SharedDevice;
use erasure::ErasureState;
use files::Files;
pub use identity::{VolumeIdentity, read_fence, restore_identity};
pub use index::IndexEngine;
use index::{Effect, Index};
pub(crate) use index::{Entry, ScrubRow, ScrubStage, SegmentRow};
pub(crate) use ledger::{Ledger, Phase, Place, Purpose};
pub use open::OpenError;
use recent::Recent;
pub(crate) use reservation::Reservation;
pub(crate) use room::MeasuredRoom;
pub(crate) use scanner::{Item, Scanner};
pub(crate) use span::Source;
pub use verify::ScrubCounts;
use windows::Windows;

/// The shard store of one disk.
pub(crate) struct Volume {
    pub(crate) identity: VolumeIdentity,
    pub(crate) settings: Settings,
    pub(crate) index: Index,
    pub(crate) files: Files,
    /// The records that clients have read lately.
    recent: Recent,
    pub(crate) windows: Windows,
    disk: Arc<dyn Disk>,
    entropy: Arc<dyn Entropy>,
    ledger: Arc<Mutex<Ledger>>,
    device: Mutex<Arc<SharedDevice>>,
    /// Locked while a segment is created.
    creation: Mutex<()>,
    /// Locked during a test write, because all of them use the same file.
    testing: Mutex<()>,
    queue: Queue,
    /// Locked during a commit step.
    commit_state: Mutex<CommitState>,
    fault: OnceLock<String>,
    /// Notified at each failure.
    pub(crate) failed: Notify,
    /// The thread that commits.
    committer: Workers,
    /// Set while every write would wait behind an operation that hangs.
    is_shedding: AtomicBool,
    damage: DamageLog,
    measured_room: Mutex<MeasuredRoom>,
    /// Dead records that wait for reclaiming, in the order of the disk: large ones, and those that a pass has listed.
    punches: Mutex<BTreeMap<Place, Entry>>,
    pub(crate) erasure: ErasureState,
    /// The number of reads in progress. Background work gives way to them.
    reading: AtomicUsize,
    closed: AtomicBool,
    /// The generation fence that is recorded on the disk.
    fenced: AtomicU16,
    /// Some region could not be read when the disk was opened, so no tombstone may be removed.
    pub(crate) has_unreadable: bool,
    counting: Counting,
    _lock: Option<Box<dyn DiskLock>>,
}

impl std::fmt::Debug for Volume {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Volume({})", self.identity.disk)
    }
}

impl Volume {
    /// The disk's id.
    pub(crate) fn id(&self) -> DiskId {
        self.identity.disk
    }

    pub(crate) fn disk(&self) -> &dyn Disk {
        self.disk.as_ref()
    }

    /// The data directory, for messages to operators. It is empty in simulation.
    pub(crate) fn directory(&self) -> String {
        let path = self.disk.path("").unwrap_or_default();
        let path = std::path::absolute(&path).unwrap_or(path);
        path.display().to_string()
    }

    pub(crate) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        lock(&self.ledger)
    }

    pub(crate) fn punches(&self) -> MutexGuard<'_, BTreeMap<Place, Entry>> {
        lock(&self.punches)
    }

    /// Why the disk is read-only, if it is.
    pub(crate) fn fault(&self) -> Option<&str> {
        self.fault.get().map(String::as_str)
    }

    /// Returns an error unless the disk accepts writes.
    pub(crate) fn check(&self) -> Result<(), ShardError> {
        if let Some(fault) = self.fault() {
            return Err(ShardError::Failed(fault.to_owned()));
        }
        if self.closed.load(Ordering::SeqCst) {
            return Err(ShardError::Unavailable("the disk is closing".to_owned()));
        }
        if self.is_shedding.load(Ordering::SeqCst) {
            return Err(ShardError::Failed("its writes hang".to_owned()));
        }
        Ok(())
    }

    /// Whether the committer has been in one step since the last call, or no segment can be created now.
    pub(crate) fn is_stuck(&self) -> bool {
        self.committer.are_stuck(1) || self.creation.try_lock().is_err()
    }

    /// Begins or ends to refuse writes. The jobs that wait for the committer fail.
    pub(crate) fn shed_writes(&self, is_shedding: bool) {
        self.is_shedding.store(is_shedding, Ordering::SeqCst);
        if is_shedding {
            self.queue.clear();
        }
    }

    /// Makes the disk read-only after a failure. A failed operation is never retried.
    pub(crate) fn poison(&self, what: &str, error: &dyn std::fmt::Display) -> ShardError {
        let fault = self.fault.get_or_init(|| {
            let (disk, directory) = (self.id(), self.directory());
            tracing::error!(%disk, directory, what, %error, "the disk failed and is now read-only");
            format!("{what} failed: {error}")
        });
        self.failed.notify_one();
        ShardError::Failed(fault.clone())
    }

    /// Converts the error of a write. A full disk or another shortage is not a failure of the disk.
    pub(crate) fn write_failed(&self, what: &str, error: &std::io::Error) -> ShardError {
        if is_full(error) {
            ShardError::Full
        } else if is_shortage(error) {
            ShardError::Unavailable(format!("{what}: {error}"))
        } else {
            self.poison(what, error)
        }
    }

    /// Writes a run of a record to its place. It is not durable yet.
    pub(crate) fn write_run(&self, place: Place, run: &Run) -> Result<(), ShardError> {
        self.files
            .get(place.segment)
            .and_then(|file| file.write_at(run.bytes.as_slice(), place.offset() + run.offset))
            .map_err(|error| self.write_failed("a write", &error))
    }

    /// Makes writes to a segment durable early, if that is worthwhile on this disk.
    pub(crate) fn sync_early(&self, segment: u64) -> Result<(), ShardError> {
        self.files
            .get(segment)
            .and_then(|file| file.sync_early())
            .map_err(|error| self.poison("a sync", &error))
    }

    /// Makes all writes to these segments durable.
    pub(crate) fn sync_segments(&self, numbers: &BTreeSet<u64>) -> Result<(), ShardError> {
        for number in numbers {
            self.files
                .get(*number)
                .and_then(|file| file.sync())
                .map_err(|error| self.poison("a sync", &error))?;
        }
        Ok(())
    }

    /// Makes the disk read-only after an error of the index.
    pub(crate) fn index_failed(&self, error: &StoreError) -> ShardError {
        self.poison("an index operation", error)
    }

    /// Converts an error of reading the index. If its files cannot be accessed now, a later read
    /// may succeed.
    pub(crate) fn index_unread(&self, error: &StoreError) -> ShardError {
        match error {
            StoreError::Inaccessible(why) => ShardError::Unavailable(format!("index: {why}")),
            StoreError::Failed(_) => self.index_failed(error),
        }
    }

    /// Updates the ledger after a change of the index.
    pub(crate) fn apply(&self, effects: Vec<Effect>) {
        let punch = self.disk.capabilities().punch;
        let mut ledger = self.ledger();
        for effect in effects {
            match effect {
                Effect::Live(place) => ledger.add_live(place),
                Effect::Garbage(place) => {
                    ledger.add_garbage(place);
                    self.erasure.request_pass();
                }
                Effect::Dead(entry) => {
                    self.recent.remove(&entry);
                    ledger.mark_dead(entry.place);
                    if punch
                        && is_punched(&entry.place)
                        && self.punches().insert(entry.place, entry).is_none()
                    {
                        ledger.queue_punch(entry.place);
                    }
                    self.erasure.request_pass();
                }
                Effect::TombstoneKept(number) => {
                    if let Some(segment) = ledger.segments.get_mut(&number) {
                        segment.tombstones += 1;
                    }
                }
                Effect::TombstoneDropped(number) => {
                    if let Some(segment) = ledger.segments.get_mut(&number) {
                        segment.tombstones = segment.tombstones.saturating_sub(1);
                    }
                }
            }
        }
    }

    /// Lists up to `limit` live shards that follow `after`, ordered by (incarnation, shard).
    pub(crate) fn inventory(
        &self,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let mut rows = Vec::new();
        if limit == 0 {
            return Ok(rows);
        }
        self.index
            .each_live(after, |entry| {
                rows.push(entry.found());
                rows.len() < limit
            })
            .map_err(|error| self.index_unread(&error))?;
        Ok(rows)
    }

    /// All incarnations on this disk of the chunks that `deletes` names. Only the planted bug
    /// [`Bug::DeletesByChunk`] uses this.
    pub(crate) fn all_incarnations(
        &self,
        deletes: &[ShardDelete],
    ) -> Result<Vec<ShardDelete>, ShardError> {
        let named = |chunk| deletes.iter().any(|delete| delete.chunk == chunk);
        let found = self.inventory(None, usize::MAX)?.into_iter();
        let found = found.filter(|shard| named(shard.chunk));
        Ok(found
            .map(|shard| ShardDelete {
                chunk: shard.chunk,
                incarnation: shard.incarnation,
            })
            .collect())
    }

    /// Returns the damaged shards found since the last call.
    pub(crate) fn take_damage(&self) -> Vec<Damage> {
        self.damage.take()
    }

    /// Whether foreground work is waiting or running.
    pub(crate) fn busy(&self) -> bool {
        self.reading.load(Ordering::Relaxed) > 0 || !self.queue.is_empty()
    }

    /// Durably refuses writes of generations before `generation`.
    pub(crate) fn fence(&self, generation: u16) -> Result<(), ShardError> {
        self.check()?;
        if self.fenced() >= generation {
            return Ok(());
        }
        self.record_fence(generation)?;
        self.fenced.fetch_max(generation, Ordering::SeqCst);
        Ok(())
    }

    /// The fence is recorded on the disk, so that it survives a restart.
    fn record_fence(&self, generation: u16) -> Result<(), ShardError> {
        if planted(Bug::FenceForgotten) {
            return Ok(());
        }
        identity::write_fence(self.disk(), generation)
            .map_err(|error| self.write_failed("recording the fence", &error))
    }

    /// The disk refuses writes of generations before this one.
    pub(crate) fn fenced(&self) -> u16 {
        self.fenced.load(Ordering::SeqCst)
    }
}

/// Whether an error means that the disk or the quota is full.
pub(crate) fn is_full(error: &std::io::Error) -> bool {
    matches!(
        error.kind(),
        std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded
    )
}

/// Whether a dead record is punched at once. Smaller records wait for compaction or the next pass of
/// the erasure.
pub(crate) fn is_punched(place: &Place) -> bool {
    place.units > crate::tuning::SMALL_UNITS
}
