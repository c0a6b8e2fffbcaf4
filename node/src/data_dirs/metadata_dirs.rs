//! Opens the copies of the metadata in the directories of one process.
//!
//! `--metadata-dir` is one more disk of the mirror, and the one that is read. So a move is as safe against crashes as the
//! filling of any other copy, and the data directories still have everything if that disk is lost.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use cairn_metadata::journal::{self, JournalError};
use cairn_metadata::raft::{
    ForceError, OpenError, RaftSettings, SET_ASIDE, generation_number, look_at_log,
};
use cairn_metadata::{mirror, snapshot};
use cairn_model::limits;
use cairn_world::real::RealDisk;
use cairn_world::{Disk, Entropy};

use super::{METADATA, made};
use crate::damaged_metadata::{self, FoundCopies, StoredFacts};
use crate::fast_dirs::FastDirs;
use crate::master_key::{self, KeyDirs};
use crate::{Fatal, credentials, file_system, identity};

/// The open copies of the metadata.
#[derive(Debug)]
pub(crate) struct MetadataDirs {
    /// The directory that is read, which also has the ordered store.
    pub(crate) source: PathBuf,
    /// The directory in which this start found the newest metadata. The files beside it are the newest too.
    pub(crate) found_in: PathBuf,
    pub(crate) copies: mirror::Copies,
    /// The directories in the order of the places in the mirror.
    dirs: Vec<PathBuf>,
    /// The data directory to name in `cairn restore`.
    pub(super) restore_dir: PathBuf,
    /// All data directories.
    data: Vec<PathBuf>,
    pub(super) disk: Arc<dyn Disk>,
}

impl MetadataDirs {
    /// Opens the metadata, and keeps it in up to three directories. Moves it if `--metadata-dir` has changed.
    pub(crate) fn open(
        data: &[PathBuf],
        fast: &FastDirs,
        settings: &RaftSettings,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Self, Fatal> {
        let open =
            |dirs: &[PathBuf], copies| Self::open_mirror(dirs, data, copies, settings, entropy);
        let mut dirs = fast.with_metadata(data);
        let opened = open(&dirs, limits::METADATA_COPIES)?;
        let former = fast.metadata.former.as_ref();
        let is_in_place = |opened: &Self| {
            fast.metadata
                .current
                .as_ref()
                .is_none_or(|dir| *dir == opened.source)
        };
        if former.is_none() && is_in_place(&opened) {
            return Ok(opened);
        }
        let found_in = opened.source.clone();
        tracing::info!(from = %found_in.display(), "moving the metadata");
        drop(opened);
        // The new copy is complete before an old one is given up. Of equal copies the first is read.
        drop(open(&dirs, limits::METADATA_COPIES + 1)?);
        dirs.retain(|dir| Some(dir) != former);
        let opened = open(&dirs, limits::METADATA_COPIES)?;
        if !is_in_place(&opened) {
            tracing::error!(dir = %opened.source.display(), "--metadata-dir could not take the metadata, so it is read from this directory");
        }
        if let Some(former) = former {
            clear(former, &dirs);
        }
        Ok(Self { found_in, ..opened })
    }

    fn open_mirror(
        named: &[PathBuf],
        data: &[PathBuf],
        copies: usize,
        settings: &RaftSettings,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Self, Fatal> {
        let (mut disks, mut dirs) = (Vec::new(), Vec::new());
        let mut failed = None;
        for directory in named {
            if dirs
                .iter()
                .any(|other: &PathBuf| identity::place(other) == identity::place(directory))
            {
                continue;
            }
            match metadata_in(directory) {
                Ok(disk) => {
                    disks.push(disk);
                    dirs.push(directory.clone());
                }
                Err(error) => {
                    tracing::error!(%error, "this directory cannot hold a copy of the metadata");
                    failed.get_or_insert(error);
                }
            }
        }
        // The directory that failed may have the only journal, so no new one may be created.
        if let (false, Some(error)) = (has_log(&dirs, settings), failed) {
            return Err(error);
        }
        let found = FoundCopies { dirs, disks };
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
        let none = || Fatal::new("metadata", "no directory");
        let source = found.dirs.get(opened.source).cloned().ok_or_else(none)?;
        // The store of an old copy may belong to another history.
        let is_old = |dir: &&PathBuf| **dir != source && !complete.dirs.contains(dir);
        found
            .dirs
            .iter()
            .filter(is_old)
            .for_each(|dir| remove_stores(dir));
        Ok(Self {
            found_in: source.clone(),
            source,
            copies: opened.copies(),
            restore_dir: complete.data_dir(data).to_path_buf(),
            data: data.to_vec(),
            dirs: found.dirs,
            disk: opened.disk,
        })
    }

    /// Removes the stores of the copies that are not read. Until the metadata has opened, one may be the last intact state.
    pub(super) fn remove_unused_stores(&self) {
        let others = self.dirs.iter().filter(|dir| **dir != self.source);
        others.for_each(|dir| remove_stores(dir));
    }

    /// Explains why the metadata has not opened. Unless all copies were examined, the next start reads another one.
    pub(super) fn failed(&self, error: &OpenError) -> Fatal {
        // The state machine refuses the rows of a newer release, which all copies have.
        if !matches!(error, OpenError::Damaged(_) | OpenError::Machine(_)) {
            self.copies.leave_first(&error.to_string());
        }
        self.refusal(error)
    }

    /// The message for an error of the metadata, with the commands that continue.
    pub(crate) fn refusal(&self, error: &OpenError) -> Fatal {
        damaged_metadata::refusal(error, &self.source, &self.restore_dir, &self.data)
    }

    /// Whether a directory has a complete copy now.
    pub(crate) fn has_copy(&self, dir: &Path) -> bool {
        let place = self.dirs.iter().position(|other| other == dir);
        place.is_some_and(|place| self.copies.is_on(place))
    }

    /// The places of the master key.
    pub(crate) fn key_dirs(&self) -> KeyDirs {
        let copies = self.copies.clone();
        KeyDirs::new(self.dirs.clone(), &self.source, move |place| {
            copies.is_on(place)
        })
    }
}

/// Removes the metadata and the secrets from a former `--metadata-dir`. The last copy of a master key stays.
fn clear(former: &Path, dirs: &[PathBuf]) {
    if let Err(error) = std::fs::remove_dir_all(former.join(METADATA)) {
        tracing::warn!(dir = %former.display(), %error, "the old copy of the metadata could not be removed");
    }
    // Both files exist only in some stores.
    let _ = std::fs::remove_file(former.join(credentials::FILE));
    let key = |dir: &Path| master_key::read(dir).ok().flatten();
    if key(former).is_some() && dirs.iter().any(|dir| key(dir) == key(former)) {
        let _ = std::fs::remove_file(former.join(master_key::FILE));
    }
}

fn metadata_in(directory: &Path) -> Result<Arc<dyn Disk>, Fatal> {
    let dir = directory.join(METADATA);
    let disk = RealDisk::open(made(&dir)?).map_err(|error| Fatal::new(dir.display(), error))?;
    if let Some(name) = file_system::copies_on_write(&dir) {
        tracing::warn!(dir = %dir.display(), "{}", file_system::advice(name));
    }
    Ok(Arc::new(disk))
}

/// The folders that the mirror copies.
pub(crate) fn folders(settings: &RaftSettings) -> mirror::Folders {
    mirror::Folders {
        log: settings.journal.dir.clone(),
        snapshots: settings.snapshot_dir.clone(),
    }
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

fn names_in(folder: &Path) -> impl Iterator<Item = String> + use<> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok())
}

/// Whether any of the directories has a journal of the metadata.
pub(crate) fn has_log(directories: &[PathBuf], settings: &RaftSettings) -> bool {
    let log = Path::new(METADATA).join(&settings.journal.dir);
    let has_files =
        |dir: &PathBuf| names_in(&dir.join(&log)).any(|name| journal::is_journal_file(&name));
    directories.iter().any(has_files)
}

/// Whether any of the directories has a journal, a snapshot or a store, or has set them aside.
pub(crate) fn has_metadata(directories: &[PathBuf], settings: &RaftSettings) -> bool {
    let has_state = |dir: &PathBuf| {
        let folder = dir.join(METADATA);
        let mut snapshots = names_in(&folder.join(&settings.snapshot_dir));
        snapshots.any(|name| snapshot::is_finished_file(&name))
            || !stores_in(&folder).is_empty()
            || folder.join(SET_ASIDE).is_dir()
    };
    has_log(directories, settings) || directories.iter().any(has_state)
}

/// The names of the ordered stores in a folder of the metadata.
pub(crate) fn stores_in(folder: &Path) -> Vec<String> {
    let stores = names_in(folder).filter(|name| generation_number(name).is_some());
    stores.collect()
}

/// Removes the ordered stores of a copy that is not read any more. They are rebuilt from the journal and the snapshots
/// if this copy is read again.
fn remove_stores(dir: &Path) {
    let folder = dir.join(METADATA);
    for path in stores_in(&folder).into_iter().map(|name| folder.join(name)) {
        if let Err(error) = std::fs::remove_dir_all(&path) {
            tracing::warn!(path = %path.display(), %error, "an old store could not be removed");
        }
    }
}
