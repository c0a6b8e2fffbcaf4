//! The directory with the newest snapshots.

use cairn_model::planted::{Bug, planted};
use cairn_store::View;
use cairn_world::{Access, Disk, OpenMode, lock};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::tables::{TableFolder, table_sum};
use crate::unfinished::{self, INCOMING, UnfinishedFile};
use crate::{Incoming, RowStream, SnapshotError, SnapshotHandle, SnapshotMeta};

const ROWS: &str = "snapshot-";
const CHECKPOINT: &str = "checkpoint-";

/// The number in the name or path of a manifest. Later ones in a directory have higher numbers. `None` for other files.
#[must_use]
pub fn checkpoint_number(path: &str) -> Option<u64> {
    path.rsplit('/')
        .next()?
        .strip_prefix(CHECKPOINT)?
        .split('-')
        .next()?
        .parse()
        .ok()
}

/// Whether a file of the metadata can have this name. Other programs leave files such as `.nfs0001`, `Thumbs.db` and
/// `checkpoint-1.bak`, which are neither read, copied nor removed.
#[must_use]
pub fn is_own_file(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    name.bytes().all(is_plain)
}

/// Whether this is the name of a table, a manifest or a file of rows. Such a file was complete when it got its name.
#[must_use]
pub fn is_finished_file(name: &str) -> bool {
    name.starts_with(ROWS) || name.starts_with(CHECKPOINT) || table_sum(name).is_some()
}

/// The snapshots of a member. Clones share them.
#[derive(Clone, Debug)]
pub struct Shelf {
    disk: Arc<dyn Disk>,
    pub(crate) dir: String,
    pub(crate) cluster_id: [u8; 16],
    pub(crate) min_free: u64,
    pub(crate) tables: Arc<TableFolder>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// Oldest first.
    snapshots: Vec<SnapshotHandle>,
    /// The highest number of a manifest.
    checkpoints: u64,
    /// The manifests that cannot be used. They are removed when enough good snapshots exist.
    useless: Vec<String>,
}

impl State {
    /// An entry can have several checkpoints, because merges change the tables but not the rows.
    fn add(&mut self, snapshot: SnapshotHandle) {
        self.snapshots
            .retain(|other| other.name() != snapshot.name());
        self.snapshots.push(snapshot);
        self.snapshots
            .sort_by_key(|one| (one.meta().position, checkpoint_number(one.name())));
    }

    fn distrust(&mut self, name: &str) {
        self.snapshots.retain(|other| other.name() != name);
        if checkpoint_number(name).is_some() {
            self.useless.push(name.to_owned());
        }
    }
}

impl Shelf {
    /// Opens the directory. Unfinished files are removed. Files without a valid header are not used.
    ///
    /// # Errors
    /// The disk failed.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &str,
        cluster_id: [u8; 16],
    ) -> Result<Self, SnapshotError> {
        let io = SnapshotError::in_file(dir);
        disk.create_dir(dir).map_err(io)?;
        disk.sync_dir("").map_err(io)?;
        // The log may have been purged because of one of these snapshots, so their names must be durable.
        disk.sync_dir(dir).map_err(io)?;
        let mut files = disk.list(dir).map_err(io)?;
        files.retain(|file| is_own_file(file));
        let state = State {
            checkpoints: files
                .iter()
                .filter_map(|file| checkpoint_number(file))
                .max()
                .unwrap_or(0),
            ..State::default()
        };
        let shelf = Self {
            tables: Arc::new(TableFolder::new(disk.clone(), dir, &files)),
            disk,
            dir: dir.to_owned(),
            cluster_id,
            min_free: 0,
            state: Arc::new(Mutex::new(state)),
        };
        for file in files {
            let name = format!("{dir}/{file}");
            if file.starts_with(INCOMING) {
                shelf.disk.remove(&name).map_err(io)?;
            } else if file.starts_with(ROWS) || file.starts_with(CHECKPOINT) {
                match shelf.open_file(&name) {
                    Ok(snapshot) => shelf.state().add(snapshot),
                    Err(error) => {
                        tracing::warn!(%error, "a snapshot cannot be used");
                        shelf.state().distrust(&name);
                    }
                }
            }
        }
        Ok(shelf)
    }

    /// Opens a snapshot. If its header or manifest is damaged, that of a replica is taken.
    fn open_file(&self, name: &str) -> Result<SnapshotHandle, SnapshotError> {
        let open = |disk: &Arc<dyn Disk>| {
            let file = disk.open(name, OpenMode::Existing, Access::Buffered);
            let file = file.map_err(SnapshotError::in_file(name))?;
            SnapshotHandle::open(name.to_owned(), file, self)
        };
        open(&self.disk).or_else(|error| {
            let replicas = self.disk.replicas();
            replicas
                .iter()
                .find_map(|disk| open(disk).ok())
                .ok_or(error)
        })
    }

    /// Makes new snapshots fail before less than `bytes` of the disk are free. A store on a full disk fails for good.
    #[must_use]
    pub fn leaving(self, bytes: u64) -> Self {
        Self {
            min_free: bytes,
            ..self
        }
    }

    /// Whether the disk has room for `more` bytes besides the space that must stay free. If the disk does not report
    /// its free space, it is assumed to have enough.
    #[must_use]
    pub fn has_room(&self, more: u64) -> bool {
        unfinished::has_room(self.disk.as_ref(), self.min_free, more)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// All usable snapshots, newest first.
    #[must_use]
    pub fn snapshots(&self) -> Vec<SnapshotHandle> {
        self.state().snapshots.iter().rev().cloned().collect()
    }

    /// The newest usable snapshot.
    #[must_use]
    pub fn newest(&self) -> Option<SnapshotHandle> {
        self.state().snapshots.last().cloned()
    }

    /// The length of the newest usable snapshot; 0 if there is none.
    #[must_use]
    pub fn newest_len(&self) -> u64 {
        self.state().snapshots.last().map_or(0, SnapshotHandle::len)
    }

    /// The bytes of the tables of all usable checkpoints. A table that they share counts once.
    #[must_use]
    pub fn tables_len(&self) -> u64 {
        let snapshots = self.snapshots();
        let manifests = snapshots.iter().filter_map(SnapshotHandle::manifest);
        let tables: BTreeMap<_, _> = manifests
            .flat_map(|manifest| manifest.table_lens())
            .collect();
        tables.values().sum()
    }

    /// Stops using `snapshot`, because it is damaged. A file of rows is kept for inspection.
    pub fn distrust(&self, snapshot: &SnapshotHandle) {
        self.state().distrust(snapshot.name());
    }

    /// Whether a damaged file of rows is kept for inspection.
    ///
    /// # Errors
    /// The disk failed.
    pub fn has_distrusted_rows(&self) -> std::io::Result<bool> {
        let (files, usable) = (self.disk.list(&self.dir)?, self.snapshots());
        let is_usable = |file: &str| usable.iter().any(|one| one.name().ends_with(file));
        Ok((files.iter()).any(|file| file.starts_with(ROWS) && !is_usable(file)))
    }

    /// Stops using the snapshots in which damage was found.
    pub fn distrust_damaged(&self) {
        for snapshot in self.snapshots().iter().filter(|one| one.is_damaged()) {
            self.distrust(snapshot);
        }
    }

    /// Writes a file with the rows of the state machine in `view`, and verifies it.
    ///
    /// # Errors
    /// See [`SnapshotError`]. It is [`SnapshotError::Damaged`] if the written file is not valid.
    pub fn build(
        &self,
        meta: &SnapshotMeta,
        view: &dyn View,
    ) -> Result<SnapshotHandle, SnapshotError> {
        let mut file = self.tables.create(self.min_free)?;
        let mut rows = RowStream::new(self.cluster_id, meta.clone());
        while !rows.has_ended() {
            file.append(&rows.next_piece(view)?)?;
        }
        self.publish(file)
    }

    /// Begins to receive a snapshot.
    ///
    /// # Errors
    /// The disk failed.
    pub fn receive(&self) -> Result<Incoming, SnapshotError> {
        Incoming::new(self)
    }

    /// Returns `snapshot` if it is on this shelf, and otherwise a copy of it.
    ///
    /// # Errors
    /// The same as for [`Incoming::finish`].
    pub fn adopt(&self, snapshot: &SnapshotHandle) -> Result<SnapshotHandle, SnapshotError> {
        let ours = self
            .state()
            .snapshots
            .iter()
            .find(|ours| ours.is(snapshot))
            .cloned();
        if let Some(ours) = ours {
            ours.check()?;
            return Ok(ours);
        }
        let mut incoming = self.receive()?;
        loop {
            let piece = snapshot.read(incoming.len())?;
            if piece.is_empty() {
                return incoming.finish();
            }
            incoming.write(&piece)?;
        }
    }

    /// Removes all but the newest `keep` snapshots, and the tables that no open checkpoint needs.
    ///
    /// # Errors
    /// The disk failed.
    pub fn prune(&self, keep: usize) -> Result<(), SnapshotError> {
        let mut state = self.state();
        let Some(surplus) = state.snapshots.len().checked_sub(keep) else {
            drop(state);
            return self.tables.sweep();
        };
        let surplus: Vec<SnapshotHandle> = state.snapshots.drain(..surplus).collect();
        let mut names = std::mem::take(&mut state.useless);
        // Removing a large file takes long, and proposals need the newest snapshot's length.
        drop(state);
        names.extend(surplus.iter().map(|snapshot| snapshot.name().to_owned()));
        for name in &names {
            match self.disk.remove(name) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                removed => removed.map_err(SnapshotError::in_file(name))?,
            }
        }
        if !names.is_empty() {
            self.disk
                .sync_dir(&self.dir)
                .map_err(SnapshotError::in_file(&self.dir))?;
        }
        if planted(Bug::NeededTableDeleted) {
            for sum in surplus
                .iter()
                .filter_map(SnapshotHandle::manifest)
                .flat_map(|old| old.sums())
            {
                let _ = self.disk.remove(&self.tables.path(sum));
            }
        }
        // The tables go only now, so that no crash leaves a manifest without them.
        drop(surplus);
        self.tables.sweep()
    }

    /// Verifies a file of rows or a manifest, and gives it its name.
    pub(crate) fn publish(&self, file: UnfinishedFile) -> Result<SnapshotHandle, SnapshotError> {
        file.sync()?;
        let written = SnapshotHandle::open(file.name.clone(), file.file.clone(), self)?;
        written.check()?;
        let position = match written.meta().position {
            Some(at) => format!("{:020}-{:020}-{:020}", at.index, at.term, at.leader),
            None => "empty".to_owned(),
        };
        let name = if written.manifest().is_some() {
            let mut state = self.state();
            state.checkpoints += 1;
            format!(
                "{}/{CHECKPOINT}{:010}-{position}",
                self.dir, state.checkpoints
            )
        } else {
            format!("{}/{ROWS}{position}", self.dir)
        };
        file.rename(&name)?;
        if let Err(error) = self.disk.sync_dir(&self.dir) {
            // After a failed sync the name may never become durable, but the next start would see it and rely on it.
            let _ = self.disk.remove(&name);
            return Err(SnapshotError::in_file(&name)(error));
        }
        let snapshot = self.open_file(&name)?;
        snapshot.set_read_back();
        self.state().add(snapshot.clone());
        Ok(snapshot)
    }
}

#[cfg(test)]
pub(crate) mod tests;
