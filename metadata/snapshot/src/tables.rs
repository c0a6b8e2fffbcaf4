//! The tables of the checkpoints in one directory. Each stays for as long as a manifest in memory lists it.
//!
//! They are copies and not hard links, so that one damaged block cannot take both the store and its checkpoints.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use cairn_store::access::is_damage;
use cairn_store::{StoredTable, TableSum};
use cairn_world::{Access, AlignedBuf, Disk, DiskFile, OpenMode, lock};

use crate::unfinished::{INCOMING, UnfinishedFile};
use crate::{CheckpointManifest, SnapshotError};

const PREFIX: &str = "table-";
/// Bytes of a table that are read at a time.
const BLOCK_LEN: usize = 1 << 20;

/// The name of the file of a table.
#[must_use]
pub fn table_name(sum: TableSum) -> String {
    format!("{PREFIX}{sum}")
}

/// The table in the file with this name. `None` for other files.
pub(crate) fn table_sum(name: &str) -> Option<TableSum> {
    let sum = TableSum(u128::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()?);
    (table_name(sum) == name).then_some(sum)
}

#[derive(Debug, Default)]
struct State {
    /// The tables that have a file.
    present: BTreeSet<TableSum>,
    /// The tables that a checkpoint needs, and of which no replica is good.
    damaged: BTreeSet<TableSum>,
    /// The tables that this process has received or verified for a transfer.
    received: BTreeSet<TableSum>,
    holders: Vec<Weak<CheckpointManifest>>,
    /// The last checkpoint that was not received completely. The next one probably needs most of its tables.
    interrupted: Option<Arc<CheckpointManifest>>,
    /// Whether there is a new holder. Until the first one, the tables of a transfer before the start stay.
    is_sweep_due: bool,
}

#[derive(Debug)]
pub(crate) struct TableFolder {
    disk: Arc<dyn Disk>,
    dir: String,
    next_incoming: AtomicU64,
    state: Mutex<State>,
    /// Held while tables are named or removed. That takes too long for the lock of the state.
    naming: Mutex<()>,
}

impl TableFolder {
    /// `files` are the names in the directory.
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &str, files: &[String]) -> Self {
        let state = State {
            present: files.iter().filter_map(|name| table_sum(name)).collect(),
            ..State::default()
        };
        Self {
            disk,
            dir: dir.to_owned(),
            next_incoming: AtomicU64::new(1),
            state: Mutex::new(state),
            naming: Mutex::default(),
        }
    }

    pub(crate) fn path(&self, sum: TableSum) -> String {
        format!("{}/{}", self.dir, table_name(sum))
    }

    pub(crate) fn create(&self, min_free: u64) -> Result<UnfinishedFile, SnapshotError> {
        let number = self.next_incoming.fetch_add(1, Ordering::Relaxed);
        let name = format!("{}/{INCOMING}{number}", self.dir);
        UnfinishedFile::create(self.disk.clone(), name, min_free)
    }

    /// Keeps the tables of a complete checkpoint.
    pub(crate) fn hold(&self, manifest: &Arc<CheckpointManifest>) {
        let state = &mut *lock(&self.state);
        state.holders.push(Arc::downgrade(manifest));
        state
            .damaged
            .extend(manifest.sums().filter(|sum| !state.present.contains(sum)));
    }

    /// Keeps the tables of a checkpoint that is about to be built or received.
    pub(crate) fn expect(&self, manifest: &Arc<CheckpointManifest>) {
        let mut state = lock(&self.state);
        state.holders.push(Arc::downgrade(manifest));
        state.is_sweep_due = true;
    }

    pub(crate) fn set_interrupted(&self, manifest: Option<Arc<CheckpointManifest>>) {
        lock(&self.state).interrupted = manifest;
    }

    /// Whether the table is here, and not known to be damaged.
    pub(crate) fn has(&self, sum: TableSum) -> bool {
        let state = lock(&self.state);
        state.present.contains(&sum) && !state.damaged.contains(&sum)
    }

    /// A table of this checkpoint that is known to be damaged.
    pub(crate) fn first_damaged(&self, manifest: &CheckpointManifest) -> Option<TableSum> {
        lock(&self.state)
            .damaged
            .iter()
            .copied()
            .find(|sum| manifest.has(*sum))
    }

    /// Notes the tables whose files were removed by somebody else.
    pub(crate) fn note_missing(&self) -> Result<(), SnapshotError> {
        let _naming = lock(&self.naming);
        let files = self
            .disk
            .list(&self.dir)
            .map_err(SnapshotError::in_file(&self.dir))?;
        let listed: BTreeSet<TableSum> = files.iter().filter_map(|name| table_sum(name)).collect();
        let state = &mut *lock(&self.state);
        state.damaged.extend(state.present.difference(&listed));
        Ok(())
    }

    /// All tables that have a file.
    pub(crate) fn sums(&self) -> BTreeSet<TableSum> {
        lock(&self.state).present.clone()
    }

    fn add(&self, sum: TableSum, file: UnfinishedFile) -> Result<(), SnapshotError> {
        file.sync()?;
        let _naming = lock(&self.naming);
        file.rename(&self.path(sum))?;
        let mut state = lock(&self.state);
        state.present.insert(sum);
        state.damaged.remove(&sum);
        Ok(())
    }

    /// Verifies a table that was received, and adds it.
    pub(crate) fn add_received(
        &self,
        sum: TableSum,
        file: UnfinishedFile,
    ) -> Result<(), SnapshotError> {
        let verified = sum.verify(&mut FileReader::new(file.file.clone()));
        verified.map_err(|error| self.explain(sum, error))?;
        self.add(sum, file)?;
        lock(&self.state).received.insert(sum);
        Ok(())
    }

    /// Copies and verifies a table, and adds it.
    pub(crate) fn add_copy(
        &self,
        sum: TableSum,
        from: &mut dyn Read,
        min_free: u64,
    ) -> Result<(), SnapshotError> {
        let mut file = self.create(min_free)?;
        sum.copy(from, &mut file)
            .map_err(SnapshotError::in_file(&file.name))?;
        self.add(sum, file)
    }

    /// Makes the names of new tables durable. After a failure they may never become so, and these tables are written again.
    pub(crate) fn sync(&self, new: &[TableSum]) -> Result<(), SnapshotError> {
        let synced = self.disk.sync_dir(&self.dir);
        if synced.is_err() {
            lock(&self.state).damaged.extend(new);
            for sum in new {
                // The next start must not rely on them either.
                let _ = self.disk.remove(&self.path(*sum));
            }
        }
        synced.map_err(SnapshotError::in_file(&self.dir))
    }

    /// Removes the tables that no manifest lists.
    pub(crate) fn sweep(&self) -> Result<(), SnapshotError> {
        let _naming = lock(&self.naming);
        let mut state = lock(&self.state);
        let holders: Vec<_> = state.holders.iter().filter_map(Weak::upgrade).collect();
        if holders.len() == state.holders.len() && !state.is_sweep_due {
            return Ok(());
        }
        state.holders = holders.iter().map(Arc::downgrade).collect();
        state.is_sweep_due = false;
        let is_needed = |sum: &TableSum| holders.iter().any(|manifest| manifest.has(*sum));
        let surplus: Vec<TableSum> = state
            .present
            .extract_if(.., |sum| !is_needed(sum))
            .collect();
        state.damaged.retain(is_needed);
        state.received.retain(is_needed);
        drop(state);
        let mut swept = Ok(());
        for path in surplus.into_iter().map(|sum| self.path(sum)) {
            match self.disk.remove(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => swept = swept.and(removed.map_err(SnapshotError::in_file(&path))),
            }
        }
        swept
    }

    fn explain(&self, sum: TableSum, error: io::Error) -> SnapshotError {
        if is_damage(&error) {
            self.damage(sum)
        } else {
            SnapshotError::in_file(&self.path(sum))(error)
        }
    }

    pub(crate) fn damage(&self, sum: TableSum) -> SnapshotError {
        SnapshotError::damaged(
            &self.path(sum),
            0,
            "the table is missing, or its checksum is wrong",
        )
    }

    fn replicas(&self) -> Vec<Arc<dyn Disk>> {
        let replicas = self.disk.replicas();
        if replicas.is_empty() {
            vec![self.disk.clone()]
        } else {
            replicas
        }
    }

    /// Opens and verifies the table on one disk. `None` if it is damaged there.
    fn verified(
        &self,
        disk: &dyn Disk,
        sum: TableSum,
        access: Access,
    ) -> Result<Option<Arc<dyn DiskFile>>, SnapshotError> {
        let path = self.path(sum);
        let file = disk.open(&path, OpenMode::Existing, access);
        match file.and_then(|file| {
            sum.verify(&mut FileReader::new(file.clone()))
                .map(|()| file)
        }) {
            Ok(file) => Ok(Some(file)),
            Err(error) if is_damage(&error) => {
                let path = disk.path(&path).unwrap_or_else(|| path.into());
                tracing::warn!(path = %path.display(), %error, "a table of a checkpoint is damaged");
                Ok(None)
            }
            Err(error) => Err(SnapshotError::in_file(&path)(error)),
        }
    }

    /// Opens the first replica of a table that is good.
    pub(crate) fn open_good(&self, sum: TableSum) -> Result<Arc<dyn DiskFile>, SnapshotError> {
        for disk in self.replicas() {
            if let Some(file) = self.verified(disk.as_ref(), sum, Access::Buffered)? {
                return Ok(file);
            }
        }
        lock(&self.state).damaged.insert(sum);
        Err(self.damage(sum))
    }

    /// Verifies the tables that a transfer has skipped. All of them are read, so that one more transfer replaces all that are
    /// damaged.
    pub(crate) fn verify_skipped(
        &self,
        manifest: &CheckpointManifest,
    ) -> Result<(), SnapshotError> {
        let mut verified = Ok(());
        for sum in manifest.sums() {
            if lock(&self.state).received.contains(&sum) {
                continue;
            }
            match self.open_good(sum) {
                Ok(_) => drop(lock(&self.state).received.insert(sum)),
                Err(error) => verified = Err(error),
            }
        }
        verified
    }

    /// See [`crate::Shelf::scrub`].
    pub(crate) fn scrub(
        &self,
        sum: TableSum,
        stored: Option<&dyn StoredTable>,
    ) -> Result<(), SnapshotError> {
        // No sweep may remove the table meanwhile.
        let naming = lock(&self.naming);
        let mut replicas = Vec::new();
        if lock(&self.state).present.contains(&sum) {
            for disk in self.replicas() {
                // The page cache would hide damage.
                replicas.push(self.verified(disk.as_ref(), sum, Access::Direct)?);
            }
        }
        drop(naming);
        let good = replicas.iter().flatten().next().cloned();
        if good.is_none() && !replicas.is_empty() {
            lock(&self.state).damaged.insert(sum);
        }
        let of_store = |error: io::Error| SnapshotError::Store(error.into());
        if let Some(stored) = stored
            && let Err(error) = stored.verify()
        {
            let Some(good) = good.clone().filter(|_| is_damage(&error)) else {
                return Err(of_store(error));
            };
            stored
                .repair(&mut FileReader::new(good))
                .map_err(of_store)?;
            tracing::warn!(%error, "a damaged table of the store was repaired from a checkpoint");
        }
        if replicas.iter().all(Option::is_some) {
            return Ok(());
        }
        let mut source: Box<dyn Read> = match (good, stored) {
            (Some(good), _) => Box::new(FileReader::new(good)),
            (None, Some(stored)) => stored.open().map_err(of_store)?,
            (None, None) => return Err(self.damage(sum)),
        };
        self.add_copy(sum, &mut source, 0)?;
        self.sync(&[])?;
        tracing::warn!(%sum, "a damaged table of a checkpoint was repaired");
        Ok(())
    }
}

/// Reads a file from its beginning, in blocks that suit direct access too.
pub(crate) struct FileReader {
    file: Arc<dyn DiskFile>,
    block: AlignedBuf,
    /// The part of the block that is left.
    unread: std::ops::Range<usize>,
    /// Where the next block begins. `None` after the last one.
    next: Option<u64>,
}

impl FileReader {
    pub(crate) fn new(file: Arc<dyn DiskFile>) -> Self {
        Self {
            file,
            block: AlignedBuf::unfilled(BLOCK_LEN),
            unread: 0..0,
            next: Some(0),
        }
    }
}

impl Read for FileReader {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty()
            && let Some(offset) = self.next
        {
            let block = self.block.as_mut_slice();
            let len = self.file.read_at(block, offset)?;
            self.unread = 0..len;
            self.next = (len == block.len()).then_some(offset + len as u64);
        }
        let mut unread = self
            .block
            .as_slice()
            .get(self.unread.clone())
            .unwrap_or_default();
        let len = unread.read(buf)?;
        self.unread.start += len;
        Ok(len)
    }
}
