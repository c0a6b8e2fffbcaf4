//! Opens the copies of the metadata in the directories of one process.
//!
//! Each `--metadata-dir` is one more disk of the mirror, and the first is the one that is read. So a move is as safe against
//! crashes as the filling of any other copy. [`CopyRule`] says how many copies there are.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Once};

use cairn_host::Fatal;
use cairn_metadata::journal::{self, JournalError};
use cairn_metadata::mirror;
use cairn_metadata::mirror::MirrorError;
use cairn_metadata::raft::{
    ForceError, OpenError, RaftSettings, give_up_files, is_rejoining, look_at_log,
};
use cairn_model::limits;
use cairn_world::{Disk, Entropy, is_shortage, lock};

use super::made;
use crate::copy_rule::CopyRule;
use crate::damaged_metadata::{self, FoundCopies, StoredFacts};
use crate::fast_dirs::{FastDirs, FastMetadataDirs};
use crate::layout::METADATA;
use crate::master_key::{self, KeyDirs};
use crate::metadata_files::{TableReads, folders, has_log, has_metadata, remove_stores, stores_in};
use crate::{credentials, dir_probe, file_system, identity};

/// The mirror that a voter uses.
#[derive(Clone, Debug)]
pub struct OpenMirror {
    /// The state of each copy.
    pub copies: mirror::Copies,
    /// The directories in the order of the places in the mirror.
    pub places: Vec<PathBuf>,
    /// The directory that is read.
    pub(crate) source: PathBuf,
    /// The reads of the store in that directory.
    pub(crate) reads: Arc<TableReads>,
    /// Whether the superblocks still name copies that are missing, because the other voters have not replaced them yet.
    pub(crate) is_provisional: bool,
}

impl OpenMirror {
    pub(crate) fn place(&self, dir: &Path) -> Option<usize> {
        self.places.iter().position(|other| other == dir)
    }

    pub(crate) fn state(&self, dir: &Path) -> mirror::CopyState {
        let place = self.place(dir);
        place.map_or(mirror::CopyState::Absent, |place| self.copies.state(place))
    }

    fn has_copy(&self, dir: &Path) -> bool {
        self.place(dir)
            .is_some_and(|place| self.copies.is_on(place))
    }

    /// Closes the mirror, and returns the directories that have everything.
    pub(crate) fn close(&self) -> Vec<PathBuf> {
        let complete = self.copies.close().into_iter();
        let dirs = complete.filter_map(|place| self.places.get(place));
        dirs.cloned().collect()
    }
}

/// The open copies of the metadata.
#[derive(Debug)]
pub struct MetadataDirs {
    /// The directory that is read, which also has the ordered store.
    pub(crate) source: PathBuf,
    /// The directory in which this start found the newest metadata. The files beside it are the newest too.
    pub found_in: PathBuf,
    /// The keeper of the metadata replaces it when the voter continues in another directory.
    pub(crate) mirror: Arc<Mutex<OpenMirror>>,
    /// The directories that could be opened.
    dirs: Vec<PathBuf>,
    /// The data directory to name in `cairn restore`.
    pub(crate) restore_dir: PathBuf,
    /// All data directories.
    data: Vec<PathBuf>,
    pub(crate) disk: Arc<dyn Disk>,
}

impl MetadataDirs {
    /// Opens the metadata, and keeps it in as many directories as `rule` says. Moves it if `--metadata-dir` has changed.
    pub(crate) fn open(
        data: &[PathBuf],
        fast: &FastDirs,
        rule: CopyRule,
        settings: &RaftSettings,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Self, Fatal> {
        let open = |dirs: &[PathBuf], copies| {
            let found = usable_copies(dirs, settings)?;
            Self::open_mirror(found, data, copies, settings, entropy)
        };
        let mut dirs = fast.with_metadata(data);
        let with_log = dirs.chunks(1).filter(|dir| has_log(dir, settings)).count();
        // Only the running voter knows whether the other voters allow fewer copies.
        let wanted = rule.keeping(with_log);
        let opened = open(&dirs, wanted.max(with_log.min(limits::METADATA_COPIES)))?;
        let FastMetadataDirs { current, former } = &fast.metadata;
        let present = opened.mirror().copies.count();
        let lacking = current.iter().filter(|dir| !opened.has_copy(dir)).count();
        let is_in_place = current.first().is_none_or(|dir| *dir == opened.source);
        if is_in_place && former.is_empty() && lacking == 0 && present <= wanted {
            return Ok(opened);
        }
        let found_in = opened.source.clone();
        tracing::info!(from = %found_in.display(), "moving the metadata");
        drop(opened);
        // The new copies are complete before an old one is given up. Of equal copies the first is read.
        drop(open(&dirs, (present + lacking).max(wanted + former.len()))?);
        dirs.retain(|dir| !former.contains(dir));
        let opened = open(&dirs, wanted)?;
        if !current.is_empty() && !current.contains(&opened.source) {
            tracing::error!(dir = %opened.source.display(), "--metadata-dir could not take the metadata, so it is read from this directory");
        }
        former.iter().for_each(|former| clear(former, &dirs));
        Ok(Self { found_in, ..opened })
    }

    /// Opens one directory for a member whose current metadata is in none of them, so that the other voters rebuild it.
    /// Returns `None` if there is a current copy.
    pub(crate) fn open_to_rejoin(
        data: &[PathBuf],
        fast: &FastDirs,
        settings: &RaftSettings,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Option<Self>, Fatal> {
        let (found, failed) = copies_in(&fast.with_metadata(data));
        let is_lost = !has_metadata(&found.dirs, settings)
            || matches!(found.complete(settings), Err(MirrorError::Missing));
        if !is_lost || failed.iter().any(|error| is_shortage(error)) {
            return Ok(None);
        }
        // `cairn restore` can take back the old copy that a rejoin has set aside.
        let rank = |(dir, disk): &(&PathBuf, &Arc<dyn Disk>)| {
            let has_log = has_log(std::slice::from_ref(*dir), settings);
            (!is_rejoining(disk.as_ref()), !has_log)
        };
        let Some((source, _)) = found.dirs.iter().zip(&found.disks).min_by_key(rank) else {
            return Ok(None);
        };
        tracing::error!(dir = %source.display(), "no directory has the current metadata. This member does not vote until it has rebuilt its metadata from the other voters, which it does by itself, and keeps its shards. If a disk is only unmounted, mount it and restart");
        let opened = Self::open_provisional(source, data, settings, entropy)?;
        Ok(Some(Self {
            dirs: found.dirs,
            ..opened
        }))
    }

    /// Gives up the metadata in `source`, and opens that directory alone. The superblocks stay as they are, so that a current
    /// copy that comes back is not taken for an old one while no majority has replaced it.
    pub(crate) fn open_provisional(
        source: &Path,
        data: &[PathBuf],
        settings: &RaftSettings,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Self, Fatal> {
        let fail = |error: &dyn std::fmt::Display| Fatal::new(source.display(), error);
        let opened = mirror::open_alone(&metadata_in(source)?, folders(settings), entropy);
        let opened = opened.map_err(|error| fail(&error))?;
        give_up_files(opened.disk.as_ref()).map_err(|error| fail(&error))?;
        let restore_dir = data.iter().find(|dir| *dir == source).or(data.first());
        let restore_dir = restore_dir.map_or(source, PathBuf::as_path);
        let dirs = Self::of(opened, vec![source.to_path_buf()], data, restore_dir)?;
        lock(&dirs.mirror).is_provisional = true;
        Ok(dirs)
    }

    /// Opens directories whose copies were complete when their mirror was closed. Of equal copies the first is read.
    pub(crate) fn reopen(
        complete: &[PathBuf],
        data: &[PathBuf],
        settings: &RaftSettings,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Self, Fatal> {
        let found = usable_copies(complete, settings)?;
        let has_store = |dir: &PathBuf| !stores_in(&dir.join(METADATA)).is_empty();
        if !has_log(&found.dirs, settings) {
            return Err(Fatal::new("metadata", "its journal has disappeared"));
        }
        if !found.dirs.iter().any(has_store) {
            // The directory that is left out may have the last intact state, and would count as an old copy.
            found.examine_unless_used(data, settings, &mut StoredFacts::default())?;
        }
        Self::open_mirror(found, data, complete.len(), settings, entropy)
    }

    fn of(
        opened: mirror::Mirror,
        dirs: Vec<PathBuf>,
        data: &[PathBuf],
        restore_dir: &Path,
    ) -> Result<Self, Fatal> {
        let none = || Fatal::new("metadata", "no directory");
        let source = dirs.get(opened.source).cloned().ok_or_else(none)?;
        let mirror = OpenMirror {
            copies: opened.copies(),
            places: dirs.clone(),
            source: source.clone(),
            reads: Arc::default(),
            is_provisional: false,
        };
        Ok(Self {
            found_in: source.clone(),
            source,
            mirror: Arc::new(Mutex::new(mirror)),
            restore_dir: restore_dir.to_path_buf(),
            data: data.to_vec(),
            dirs,
            disk: opened.disk,
        })
    }

    fn open_mirror(
        found: FoundCopies,
        data: &[PathBuf],
        copies: usize,
        settings: &RaftSettings,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Self, Fatal> {
        let refused = |error| found.mirror_refusal(error, data, settings);
        let complete = found.complete(settings).map_err(refused)?;
        let has_other_files = |dir: &PathBuf| {
            let alone = std::slice::from_ref(dir);
            has_metadata(alone, settings)
                && !(complete.dirs.contains(dir) && has_log(alone, settings))
        };
        let has_store = |dir: &PathBuf| !stores_in(&dir.join(METADATA)).is_empty();
        let loses_last_store =
            found.dirs.iter().any(has_store) && !complete.dirs.iter().any(has_store);
        if found.dirs.iter().any(has_other_files)
            && (loses_last_store || complete.is_journal_damaged(settings))
        {
            // Old copies are about to be overwritten, and a missing journal to be created. Neither may happen before a
            // refusal: an export can still read the intact rows of a damaged store.
            found.examine_unless_used(data, settings, &mut StoredFacts::default())?;
        }
        let mended = Once::new();
        let ends = |disk| {
            mended.call_once(|| mend(&complete, settings));
            end_of_log(disk, settings, entropy.as_ref())
        };
        let opened = mirror::open(&found.disks, folders(settings), copies, entropy, ends);
        let opened = opened.map_err(refused)?;
        let opened = Self::of(opened, found.dirs, data, complete.data_dir(data))?;
        // The store of an old copy may belong to another history.
        let is_old = |dir: &&PathBuf| **dir != opened.source && !complete.dirs.contains(dir);
        let old = opened.dirs.iter().filter(is_old);
        old.for_each(|dir| remove_stores(dir));
        Ok(opened)
    }

    /// The mirror that is in use now.
    pub fn mirror(&self) -> OpenMirror {
        lock(&self.mirror).clone()
    }

    /// Removes the stores of the copies that are not read. Until the metadata has opened, one may be the last intact state.
    pub(crate) fn remove_unused_stores(&self) {
        let mirror = self.mirror();
        let others = mirror.places.iter().filter(|dir| **dir != self.source);
        others.for_each(|dir| remove_stores(dir));
    }

    /// Explains why the metadata has not opened. Unless all copies were examined, the next attempt reads another one.
    pub(crate) fn failed(&self, error: &OpenError) -> Fatal {
        // The state machine refuses the rows of a newer release, which all copies have.
        if !matches!(error, OpenError::Damaged(_) | OpenError::Machine(_)) && !is_shortage(error) {
            self.mirror().copies.leave_first(&error.to_string());
        }
        self.refusal(error)
    }

    /// The message for an error of the metadata, with the commands that continue.
    pub fn refusal(&self, error: &OpenError) -> Fatal {
        damaged_metadata::refusal(error, &self.mirror().source, &self.restore_dir, &self.data)
    }

    /// Whether a directory has a complete copy now.
    pub fn has_copy(&self, dir: &Path) -> bool {
        self.mirror().has_copy(dir)
    }

    /// The places of the master key. If only SSDs have the metadata, the first data directories get the key too, because a
    /// backup needs it after the loss of the SSDs.
    pub fn key_dirs(&self) -> KeyDirs {
        let (mirror, dirs) = (Arc::clone(&self.mirror), self.dirs.clone());
        let data = self.data.clone();
        KeyDirs::new(self.dirs.clone(), &self.source, move |place| {
            let mirror = lock(&mirror);
            let is_reserve = |dir: &PathBuf| {
                let mut first = data.iter().take(limits::METADATA_COPIES - 1);
                first.any(|other| other == dir)
                    && mirror.state(dir) == mirror::CopyState::Spare
                    && !data.iter().any(|other| mirror.has_copy(other))
            };
            let dir = dirs.get(place);
            dir.is_some_and(|dir| mirror.has_copy(dir) || is_reserve(dir))
        })
    }
}

/// Opens the folders of the metadata in the directories. Also returns the errors of those that cannot be opened.
fn copies_in(named: &[PathBuf]) -> (FoundCopies, Vec<Fatal>) {
    let (mut dirs, mut disks, mut failed) = (Vec::<PathBuf>::new(), Vec::new(), Vec::new());
    let named = identity::distinct(named.iter());
    for (directory, opened) in named.iter().zip(dir_probe::on_all(&named, metadata_in)) {
        match opened {
            Ok(disk) => {
                disks.push(disk);
                dirs.push(directory.clone());
            }
            Err(error) => failed.push(error),
        }
    }
    (FoundCopies { dirs, disks }, failed)
}

fn usable_copies(named: &[PathBuf], settings: &RaftSettings) -> Result<FoundCopies, Fatal> {
    let (found, failed) = copies_in(named);
    for error in &failed {
        tracing::error!(%error, "this directory cannot hold a copy of the metadata");
    }
    for dir in found.dirs.iter().map(|dir| dir.join(METADATA)) {
        if let Some(name) = file_system::copies_on_write(&dir) {
            tracing::warn!(dir = %dir.display(), "{}", file_system::advice(name));
        }
    }
    // The directory that failed may have the only journal, so no new one may be created.
    match failed.into_iter().next() {
        Some(error) if !has_log(&found.dirs, settings) => {
            tracing::error!(
                "the server needs a writable directory with the metadata: repair or remount a disk. `cairn export` can copy the objects from read-only directories"
            );
            Err(error)
        }
        _ => Ok(found),
    }
}

/// Removes the metadata and the secrets from a former `--metadata-dir`. The last copy of a master key stays.
fn clear(former: &Path, dirs: &[PathBuf]) {
    if let Err(error) = std::fs::remove_dir_all(former.join(METADATA)) {
        tracing::warn!(dir = %former.display(), %error, "the old copy of the metadata could not be removed");
    }
    let removed = credentials::copies::remove_clear(former);
    if let Err(error) = removed.and(credentials::copies::remove_sealed(former)) {
        tracing::warn!(%error, "an old copy of the root credentials could not be removed");
    }
    let key = |dir: &Path| master_key::read(dir).ok().flatten();
    if key(former).is_some() && dirs.iter().any(|dir| key(dir) == key(former)) {
        let _ = std::fs::remove_file(former.join(master_key::FILE));
    }
}

/// Opens the folder of the metadata in a directory, which tests that the disk takes writes.
pub fn metadata_in(directory: &Path) -> Result<Arc<dyn Disk>, Fatal> {
    let dir = directory.join(METADATA);
    if dir_probe::is_hung(directory) {
        // An abandoned write could still land in a new copy.
        return Err(Fatal::new(dir.display(), dir_probe::HUNG));
    }
    dir_probe::open_disk(made(&dir)?).map_err(|error| Fatal::caused_by(dir.display(), error))
}

/// Gives each complete copy what only the others have intact, before one of them is chosen.
fn mend(complete: &FoundCopies, settings: &RaftSettings) {
    if let Err(error) = journal::mend(&complete.disks, &settings.journal) {
        tracing::error!(%error, "the copies of the journal could not be combined");
    }
}

/// The term and index at which the log of a copy ends. A damaged journal ranks below every log that has had a leader, and
/// higher with a store than without one.
fn end_of_log(
    disk: Arc<dyn Disk>,
    settings: &RaftSettings,
    entropy: &dyn Entropy,
) -> Result<(u64, u64), String> {
    let has_store = disk.path("").is_some_and(|dir| !stores_in(&dir).is_empty());
    match look_at_log(settings, disk, entropy) {
        Ok(last) => Ok((last.term, last.index)),
        Err(ForceError::Empty) => Ok((0, 0)),
        Err(ForceError::Journal(JournalError::Damaged { .. })) => Ok((0, 1 + u64::from(has_store))),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use cairn_keys::MasterKey;

    use super::*;

    #[test]
    fn a_former_metadata_dir_keeps_foreign_files_and_the_last_copy_of_the_master_key() {
        let key = |byte| MasterKey::from_bytes(&[byte; 32]).unwrap();
        for (in_data_dir, stays) in [(None, true), (Some(key(2)), true), (Some(key(1)), false)] {
            let [former, data] = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let (former, data) = (former.path(), data.path());
            std::fs::create_dir_all(former.join(METADATA).join("journal")).unwrap();
            for name in [credentials::FILE, "notes.txt"] {
                std::fs::write(former.join(name), "text").unwrap();
            }
            master_key::write(former, &key(1)).unwrap();
            if let Some(key) = &in_data_dir {
                master_key::write(data, key).unwrap();
            }
            clear(former, &[data.to_path_buf()]);
            assert_eq!(master_key::read(former).unwrap(), stays.then(|| key(1)));
            assert_eq!(master_key::read(data).unwrap(), in_data_dir);
            assert!(!former.join(METADATA).exists() && !former.join(credentials::FILE).exists());
            assert!(former.join("notes.txt").exists());
        }
    }
}
