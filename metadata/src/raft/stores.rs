//! The store in use. It applies batches, is synced, and is the source and the target of snapshots.

use bytes::Bytes;
use cairn_store::{
    Batch, BatchOverlay, MemoryStore, OldFiles, OrderedStore, RewritePace, StoreError, StoredTable,
    View,
};
use cairn_world::{ErrorMessage, is_shortage, lock, read_lock, write_lock};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use tokio::sync::Notify;

use super::apply_stages::{self, ApplyThreads, ExecutedSlice};
use super::checkpoints;
use super::commit::{self, Commit};
use super::generations::Generations;
use super::rebuild;
use super::renewal::Renewal;
use super::rows::{self, Progress, Proof, Residue, StateHash};
use super::settings::{APPLY_ENTRIES, READ_BYTES, RaftSettings};
use super::types::{RaftEntry, RaftMembership, entry_in};
use super::{LogPosition, StateMachine};
use crate::journal::Journal;
use crate::snapshot::{CheckpointOrigin, Shelf, SnapshotError, SnapshotHandle, SnapshotMeta};

/// The store in use and its state.
struct Current {
    store: Arc<dyn OrderedStore>,
    progress: Progress,
    membership: RaftMembership,
    synced: Progress,
    /// The indexes of the markers in the store.
    markers: Vec<u64>,
    /// How many entries were applied since the last full sync began.
    unsynced: u64,
    generation: u64,
    /// The time of the first deletion since the store was opened, or since the last renewal of its files began.
    deleted_ms: Option<u64>,
    /// Why the store cannot be used any more. After a failed sync every row since the last good one may be lost.
    failed: Option<ErrorMessage>,
}

/// What others ask about [`Current`]. They must not wait for its lock, which an apply holds while it waits for the disk.
#[derive(Clone, Default)]
struct Summary {
    applied: Option<LogPosition>,
    synced: Option<LogPosition>,
    unsynced: u64,
    failed: Option<ErrorMessage>,
}

impl Current {
    fn summary(&self) -> Summary {
        Summary {
            applied: self.progress.position,
            synced: self.synced.position,
            unsynced: self.unsynced,
            failed: self.failed.clone(),
        }
    }

    fn new(
        store: Arc<dyn OrderedStore>,
        proof: Proof,
        generation: u64,
    ) -> Result<Self, StoreError> {
        let membership = rows::membership(&rows::membership_bytes(store.view().as_ref())?)?;
        Ok(Self {
            store,
            progress: proof.applied,
            membership,
            synced: proof.synced,
            unsynced: proof.markers.len() as u64,
            markers: proof.markers,
            generation,
            deleted_ms: None,
            failed: None,
        })
    }

    /// Adds a reply for each entry that was committed, also if a later entry fails.
    fn apply(
        &mut self,
        machine: &mut dyn StateMachine,
        entries: &[RaftEntry],
        threads: ApplyThreads,
        replies: &mut Vec<Bytes>,
    ) -> io::Result<()> {
        self.usable().map_err(io::Error::other)?;
        let store = Arc::clone(&self.store);
        apply_stages::apply(store.as_ref(), machine, entries, threads, &mut |slice| {
            replies.extend(self.commit(slice)?);
            Ok(())
        })
    }

    fn commit(&mut self, slice: ExecutedSlice) -> io::Result<Vec<Bytes>> {
        let count = slice.effects.len() as u64;
        let changes = Arc::unwrap_or_clone(slice.changes);
        let Commit {
            mut batch,
            progress,
            membership,
            replies,
        } = commit::commit(&self.progress, changes, slice.effects).map_err(io::Error::other)?;
        let deleted_ms = self.note_residue(&mut batch, slice.has_deleted);
        self.store.commit(&batch).map_err(io::Error::other)?;
        self.deleted_ms = deleted_ms;
        self.progress = progress;
        self.markers.extend(progress.index());
        self.unsynced += count;
        if let Some(membership) = membership {
            self.membership = membership;
        }
        Ok(replies)
    }

    /// Lets the batch with the first deletion start the deadline for its erasure. Returns the next `deleted_ms`.
    fn note_residue(&self, batch: &mut Batch, has_deleted: bool) -> Option<u64> {
        let is_new_store = self.progress.position.is_none();
        if is_new_store {
            rows::put_residue(batch, None);
        }
        if !has_deleted || self.deleted_ms.is_some() {
            return self.deleted_ms;
        }
        // A row that cannot be read must not delay the erasure, so its time is 0.
        let view = self.store.view();
        let now_ms = checkpoints::time_of(&BatchOverlay::new(view.as_ref(), batch));
        match rows::residue(view.as_ref()) {
            Ok(Residue::Since(_)) => {}
            Ok(Residue::Unknown) if !is_new_store => {}
            Ok(Residue::None | Residue::Unknown) => rows::put_residue(batch, Some(now_ms)),
            Err(_) => rows::put_residue(batch, Some(0)),
        }
        Some(now_ms)
    }

    /// Applies the entries of the journal until the store has the state `target`, and persists it.
    fn replay(
        &mut self,
        machine: &mut dyn StateMachine,
        journal: &Journal,
        target: Progress,
    ) -> io::Result<()> {
        machine
            .reset(self.store.view().as_ref())
            .map_err(io::Error::other)?;
        let after = |progress: &Progress| progress.index().map_or(0, |index| index + 1);
        while after(&self.progress) < after(&target) {
            let next = after(&self.progress);
            let read = journal.entries(next..after(&target), READ_BYTES);
            let read = read.map_err(io::Error::other)?;
            if read
                .first()
                .is_none_or(|first| first.position.index != next)
            {
                return Err(io::Error::other(format!(
                    "entry {next} was purged meanwhile"
                )));
            }
            let entries = read.iter().map(entry_in).collect::<io::Result<Vec<_>>>()?;
            for batch in entries.chunks(APPLY_ENTRIES) {
                self.apply(machine, batch, ApplyThreads::One, &mut Vec::new())?;
            }
        }
        if self.progress != target {
            return Err(io::Error::other(
                "the log leads to another state than the store has",
            ));
        }
        self.store.persist().map_err(io::Error::other)
    }

    fn usable(&self) -> Result<(), StoreError> {
        match &self.failed {
            Some(reason) => Err(StoreError::Failed(ErrorMessage::caused_by(
                reason,
                format!("the store has failed: {reason}"),
            ))),
            None => Ok(()),
        }
    }
}

/// The store and its snapshots, shared by the applier, the housekeeper and readers.
pub(super) struct Stores {
    current: Mutex<Current>,
    summary: Mutex<Summary>,
    /// The same store as in `current`, for readers, which must not wait while a batch is written.
    serving: RwLock<Arc<dyn OrderedStore>>,
    /// A file of rows that the housekeeper has built and openraft has not taken yet.
    prebuilt: Mutex<Option<SnapshotHandle>>,
    /// Locked while a checkpoint is built, so that later ones have later tables.
    building: Mutex<()>,
    /// Locked while all files are replaced.
    pub(super) renewing: tokio::sync::Mutex<()>,
    /// Signals that the store could not be read.
    pub(super) doubted: Arc<Notify>,
    lacks_snapshot: AtomicBool,
    node_id: u64,
    allows_checkpoints: fn(&dyn View) -> bool,
    /// Locked during a full sync.
    syncing: Mutex<()>,
    generations: Mutex<Generations>,
    pub(super) shelf: Shelf,
    /// See [`Stores::snapshot_expected`].
    expected: AtomicU64,
    pub(super) inline: bool,
}

impl Stores {
    pub(super) fn new(
        store: Arc<dyn OrderedStore>,
        proof: Proof,
        generations: Generations,
        shelf: Shelf,
        settings: &RaftSettings,
    ) -> Result<Self, StoreError> {
        let serving = RwLock::new(store.clone());
        let current = Current::new(store, proof, generations.number())?;
        let doubted = Arc::<Notify>::default();
        if generations.is_doubted() {
            doubted.notify_one();
        }
        Ok(Self {
            summary: Mutex::new(current.summary()),
            current: Mutex::new(current),
            serving,
            prebuilt: Mutex::new(None),
            syncing: Mutex::new(()),
            generations: Mutex::new(generations),
            shelf,
            expected: AtomicU64::new(0),
            building: Mutex::default(),
            renewing: tokio::sync::Mutex::default(),
            doubted,
            lacks_snapshot: AtomicBool::new(false),
            node_id: settings.node_id,
            allows_checkpoints: settings.allows_checkpoints,
            inline: settings.inline,
        })
    }

    /// The room that the next snapshot is expected to need: what it replaces of the last one, and the length of the log.
    pub(super) fn snapshot_expected(&self) -> u64 {
        self.expected.load(Ordering::Relaxed)
    }

    /// Notes the length of the log.
    pub(super) fn note_logged(&self, bytes: u64) {
        let replaced = match self.shelf.newest() {
            Some(newest) if newest.manifest().is_some() => checkpoints::replaced_len(newest.len()),
            newest => newest.map_or(0, |newest| newest.len()),
        };
        self.expected.store(replaced + bytes, Ordering::Relaxed);
    }

    /// A view of all applied entries.
    pub(super) fn view(&self) -> Box<dyn View> {
        read_lock(&self.serving).view()
    }

    /// The last applied entry.
    pub(super) fn applied(&self) -> Option<LogPosition> {
        lock(&self.summary).applied
    }

    /// The last entry that a full sync covers.
    pub(super) fn synced(&self) -> Option<LogPosition> {
        lock(&self.summary).synced
    }

    /// How many entries were applied since the last full sync began.
    pub(super) fn unsynced(&self) -> u64 {
        lock(&self.summary).unsynced
    }

    /// Whether the store cannot be used any more.
    pub(super) fn failed(&self) -> bool {
        self.failure().is_some()
    }

    /// Why the store cannot be used any more.
    pub(super) fn failure(&self) -> Option<ErrorMessage> {
        lock(&self.summary).failed.clone()
    }

    fn publish(&self, current: &Current) {
        *lock(&self.summary) = current.summary();
    }

    fn switch_to(&self, next: Current) {
        let serving = next.store.clone();
        let mut current = lock(&self.current);
        self.publish(&next);
        *current = next;
        drop(current);
        *write_lock(&self.serving) = serving;
    }

    pub(super) fn state_hashes(&self) -> Result<Vec<StateHash>, StoreError> {
        rows::state_hashes(self.view().as_ref())
    }

    /// Syncs the whole store. After that a crash cannot remove any entry that was applied before the call. The markers
    /// up to there are removed, and the log may be purged up to there.
    pub(super) fn sync(&self) -> Result<(), StoreError> {
        self.sync_by(|store| store.persist())
    }

    /// Syncs the whole store and returns a view that may be kept for hours.
    pub(super) fn saved_view(&self) -> Result<Box<dyn View>, StoreError> {
        self.sync_by(|store| store.saved_view())
    }

    fn sync_by<T>(
        &self,
        persist: impl FnOnce(&dyn OrderedStore) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _one = lock(&self.syncing);
        let (store, progress, generation, unsynced) = {
            let current = lock(&self.current);
            current.usable()?;
            (
                current.store.clone(),
                current.progress,
                current.generation,
                current.unsynced,
            )
        };
        let persisted = persist(store.as_ref());
        let mut current = lock(&self.current);
        let can_be_repeated = persisted.as_ref().is_err_and(|error| is_shortage(error));
        if current.generation != generation || can_be_repeated {
            return persisted;
        }
        if let Err(error) = &persisted {
            current.failed = Some(ErrorMessage::of(error));
            self.publish(&current);
            drop(current);
            // A merge of tables may have found damaged rows, which no entry reads before the next merge.
            self.doubt();
            return persisted;
        }
        let done = current
            .markers
            .partition_point(|index| Some(*index) <= progress.index());
        let removed: Vec<u64> = current.markers.drain(..done).collect();
        // The audit syncs the store every day, which must not make an idle store write.
        if !removed.is_empty() || current.synced.index() != progress.index() {
            let mut batch = Batch::default();
            rows::put_synced(&mut batch, &progress, &removed);
            store.commit(&batch)?;
        }
        current.synced = progress;
        current.unsynced = current.unsynced.saturating_sub(unsynced);
        self.publish(&current);
        persisted
    }

    /// Records in the store that a majority of the voters has another state at `index`.
    pub(super) fn mark_diverged(&self, index: u64) -> Result<(), StoreError> {
        let current = lock(&self.current);
        let mut batch = Batch::default();
        rows::put_diverged(&mut batch, index);
        current.store.commit(&batch)?;
        current.store.persist()
    }

    /// Lets go of the store for good, so that its files can be moved. Later views are empty.
    pub(super) fn close(&self) {
        let _one = lock(&self.syncing);
        lock(&self.generations).close();
        let empty: Arc<dyn OrderedStore> = Arc::new(MemoryStore::new());
        *write_lock(&self.serving) = empty.clone();
        let mut current = lock(&self.current);
        let store = std::mem::replace(&mut current.store, empty);
        current.failed = Some("it was closed".into());
        self.publish(&current);
        // Closing the engine waits for its threads.
        drop(current);
        drop(store);
    }

    /// Notes that the deletions so far are about to be erased. Returns the number of the store in use.
    pub(super) fn begin_renewal(&self) -> u64 {
        let mut current = lock(&self.current);
        current.deleted_ms = None;
        current.generation
    }

    /// Records that the files may contain data that was deleted at `since_ms`, unless the store knows better.
    pub(super) fn assume_residue(&self, since_ms: u64) -> Result<(), StoreError> {
        let current = lock(&self.current);
        current.usable()?;
        if rows::residue(current.store.view().as_ref())? != Residue::Unknown {
            return Ok(());
        }
        let mut batch = Batch::default();
        rows::put_residue(&mut batch, Some(since_ms));
        current.store.commit(&batch)
    }

    /// Writes the rows again without replaced and removed values, see [`OrderedStore::rewrite`]. Also removes the store
    /// before this one, which has no readers left after that time.
    pub(super) fn rewrite(&self, pace: &Arc<RewritePace>) -> Result<OldFiles, StoreError> {
        let store = lock(&self.current).store.clone();
        let old = store.rewrite(pace)?;
        lock(&self.generations).remove_previous()?;
        Ok(old)
    }

    /// Records that all files were replaced since entry `index`, if the store is still that of `generation`. Returns
    /// whether it is.
    pub(super) fn mark_renewed(
        &self,
        generation: u64,
        index: u64,
        renewal: Renewal,
    ) -> Result<bool, StoreError> {
        let current = lock(&self.current);
        if current.generation != generation {
            return Ok(false);
        }
        let mut batch = Batch::default();
        match renewal {
            Renewal::ClearText => rows::put_renewed(&mut batch, index),
            Renewal::Deletions(request) => rows::put_purged(&mut batch, request),
        }
        rows::put_residue(&mut batch, current.deleted_ms);
        current.store.commit(&batch)?;
        let store = current.store.clone();
        drop(current);
        store.persist()?;
        Ok(true)
    }

    /// Applies entries, and adds a reply for each applied entry. If that fails, the member stops, and the next start
    /// checks every row of the store. Otherwise it could stop at the same entry again. After a shortage, the call can be
    /// repeated with the entries that have no reply.
    #[inline(never)] // The performance guard counts the instructions of this function.
    pub(super) fn apply(
        &self,
        machine: &mut dyn StateMachine,
        entries: &[RaftEntry],
        replies: &mut Vec<Bytes>,
    ) -> io::Result<()> {
        let threads = if self.inline {
            ApplyThreads::One
        } else {
            ApplyThreads::Two
        };
        let mut current = lock(&self.current);
        let applied = current.apply(machine, entries, threads, replies);
        self.publish(&current);
        drop(current);
        if applied.as_ref().is_err_and(|error| !is_shortage(error)) {
            self.doubt();
        }
        applied
    }

    /// Notes that the store could not be read. Its tables are verified now, and every row at the next start unless they
    /// were repaired.
    pub(super) fn doubt(&self) {
        self.doubted.notify_one();
        // Readers must not wait for a rebuild, which replaces the store anyway.
        let Ok(generations) = self.generations.try_lock() else {
            return;
        };
        if generations.is_doubted() {
            return;
        }
        match generations.doubt() {
            Ok(()) => tracing::error!("the store could not be read, so it is checked"),
            Err(error) => {
                tracing::error!(%error, "the store could not be read, and the next start will not know it")
            }
        }
    }

    /// Whether a read has failed, and no repair has succeeded since.
    pub(super) fn is_doubted(&self) -> bool {
        self.generations
            .try_lock()
            .map_or(true, |generations| generations.is_doubted())
    }

    /// Whether the last rebuild has found no intact snapshot that reaches the log.
    pub(super) fn lacks_snapshot(&self) -> bool {
        self.lacks_snapshot.load(Ordering::Acquire)
    }

    /// Notes that all tables are intact again.
    pub(super) fn trust(&self) -> io::Result<()> {
        lock(&self.generations).trust()
    }

    /// Replaces the store with an equal one, made from a snapshot and the log. Readers use the old store meanwhile, which
    /// stays after an error.
    pub(super) fn rebuild(
        &self,
        machine: &mut dyn StateMachine,
        journal: &Journal,
    ) -> io::Result<()> {
        let _one = lock(&self.syncing);
        let mut generations = lock(&self.generations);
        generations.distrust();
        generations.remove_previous().map_err(io::Error::other)?;
        let target = lock(&self.current).progress;
        let mut build = || {
            let store = rebuild::prepare(journal, &self.shelf, &generations, target.position);
            let is_hopeless = matches!(store, Err(rebuild::RebuildError::NoSnapshot(_)));
            self.lacks_snapshot.store(is_hopeless, Ordering::Release);
            let store = store.map_err(io::Error::other)?;
            let proof = rows::prove(store.view().as_ref()).map_err(io::Error::other)?;
            let next = Current::new(
                store,
                proof.map_err(io::Error::other)?,
                generations.number() + 1,
            );
            let mut next = next.map_err(io::Error::other)?;
            next.replay(machine, journal, target).map(|()| next)
        };
        let next = match build() {
            Ok(next) => next,
            Err(error) => {
                // If this fails, the next attempt or the next start removes it.
                let _ = generations.remove_next();
                machine
                    .reset(self.view().as_ref())
                    .map_err(io::Error::other)?;
                return Err(error);
            }
        };
        generations.switch()?;
        self.switch_to(next);
        Ok(())
    }

    /// Replaces the store with the rows of a snapshot. The new store is durable when the function returns.
    pub(super) fn install(&self, snapshot: &SnapshotHandle) -> io::Result<()> {
        let snapshot = self.shelf.adopt(snapshot)?;
        let _one = lock(&self.syncing);
        let mut generations = lock(&self.generations);
        // The previous generation was replaced long ago and has no readers left. The current one stays for now,
        // because readers may still have views of it.
        generations.remove_previous().map_err(io::Error::other)?;
        let store = rebuild::install(&snapshot, &mut generations).map_err(|error| {
            // An unfinished store would keep the disk full. If this fails, the next attempt removes it.
            if is_shortage(&error) {
                let _ = generations.remove_next();
            }
            io::Error::other(error)
        })?;
        let meta = snapshot.meta();
        let progress = Progress {
            position: meta.position,
            hash: meta.hash,
        };
        let membership = rows::membership(&meta.membership).map_err(io::Error::other)?;
        let next = Current {
            store,
            progress,
            membership,
            synced: progress,
            markers: Vec::new(),
            unsynced: 0,
            generation: generations.number(),
            deleted_ms: None,
            failed: None,
        };
        self.switch_to(next);
        Ok(())
    }

    /// The last applied entry, and the membership after it.
    pub(super) fn applied_state(&self) -> (Option<LogPosition>, RaftMembership) {
        let current = lock(&self.current);
        (current.progress.position, current.membership.clone())
    }

    /// A view of the current state, and the metadata for a snapshot of it.
    pub(super) fn freeze(&self) -> (SnapshotMeta, Box<dyn View>) {
        let current = lock(&self.current);
        let meta = SnapshotMeta {
            position: current.progress.position,
            membership: rows::membership_row(&current.membership),
            hash: current.progress.hash,
        };
        (meta, current.store.view())
    }

    /// Whether snapshots are checkpoints.
    pub(super) fn makes_checkpoints(&self) -> bool {
        (self.allows_checkpoints)(self.view().as_ref())
    }

    /// The tables of the store.
    pub(super) fn tables(&self) -> Vec<Arc<dyn StoredTable>> {
        read_lock(&self.serving).tables()
    }

    /// Removes the store that a snapshot has replaced, once it has no readers.
    pub(super) fn remove_replaced(&self) -> Result<(), StoreError> {
        match self.generations.try_lock() {
            Ok(generations) if generations.is_previous_closed() => generations.remove_previous(),
            _ => Ok(()),
        }
    }

    /// Returns a snapshot for openraft, which stops if there is none. The store is synced first, because entries may be purged
    /// from the log once a snapshot covers them.
    pub(super) fn build(&self, meta: &SnapshotMeta, view: &dyn View) -> io::Result<SnapshotHandle> {
        if self.makes_checkpoints() {
            // A newer one was received, and is not installed yet.
            let mut snapshots = self.shelf.snapshots().into_iter();
            let applied = self.applied();
            let built = snapshots.find(|snapshot| snapshot.meta().position <= applied);
            return built.map_or_else(|| self.build_checkpoint(), Ok);
        }
        self.sync().map_err(io::Error::other)?;
        Ok(self.shelf.build(meta, view)?)
    }

    /// Builds a snapshot of the current state, which openraft takes later. It can be tried again after a failure.
    pub(super) fn prebuild(&self) -> io::Result<()> {
        if self.makes_checkpoints() {
            self.take_prebuilt();
            return self.build_checkpoint().map(drop);
        }
        let view = self.saved_view().map_err(io::Error::other)?;
        let meta = rows::snapshot_meta(view.as_ref()).map_err(io::Error::other)?;
        *lock(&self.prebuilt) = Some(self.doubting(self.shelf.build(&meta, view.as_ref()))?);
        Ok(())
    }

    fn build_checkpoint(&self) -> io::Result<SnapshotHandle> {
        let _one = lock(&self.building);
        let image = self
            .sync_by(|store| store.export())
            .map_err(io::Error::other)?;
        let meta = self.doubting(rows::snapshot_meta(image.view.as_ref()).map_err(Into::into))?;
        let origin = CheckpointOrigin {
            voter: self.node_id,
            time_ms: checkpoints::time_of(image.view.as_ref()),
        };
        self.doubting(self.shelf.build_checkpoint(&meta, origin, &image))
    }

    /// Passes on a result, and notes it if the store could not be read.
    pub(super) fn doubting<T>(&self, result: Result<T, SnapshotError>) -> io::Result<T> {
        if let Err(SnapshotError::Store(error)) = &result
            && !is_shortage(error)
        {
            self.doubt();
        }
        Ok(result?)
    }

    /// Takes the snapshot that was built by [`Stores::prebuild`].
    pub(super) fn take_prebuilt(&self) -> Option<SnapshotHandle> {
        lock(&self.prebuilt).take()
    }
}
