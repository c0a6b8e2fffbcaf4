//! Opens the copies of the metadata in the directories of one process.
//!
//! `--metadata-dir` is one more disk of the mirror, and the one that is read. So a move is as safe against crashes as the
//! filling of any other copy, and the data directories still have everything if that disk is lost.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_metadata::mirror::{self, MirrorError};
use cairn_metadata::raft::{ForceError, RaftSettings, look_at_log};
use cairn_model::limits;
use cairn_world::real::RealDisk;
use cairn_world::{Disk, Entropy};

use super::{METADATA, made};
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
        let open = |dirs: &[PathBuf], copies| Self::open_mirror(dirs, copies, settings, entropy);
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
        let folders = mirror::Folders {
            log: settings.journal.dir.clone(),
            snapshots: settings.snapshot_dir.clone(),
        };
        let ends = |disk| match look_at_log(settings, disk, entropy.as_ref()) {
            Ok(last) => Ok((last.term, last.index)),
            Err(ForceError::Empty) => Ok((0, 0)),
            Err(error) => Err(error.to_string()),
        };
        let opened = mirror::open(&disks, folders, copies, entropy, ends);
        let opened = opened.map_err(|error| match error {
            MirrorError::Diverged(..) => Fatal::new(format!("metadata in {dirs:?}"), error),
            _ => Fatal::new("metadata", error),
        })?;
        let none = || Fatal::new("metadata", "no directory");
        let source = dirs.get(opened.source).cloned().ok_or_else(none)?;
        for other in dirs.iter().filter(|other| **other != source) {
            remove_stores(&other.join(METADATA));
        }
        Ok(Self {
            found_in: source.clone(),
            source,
            copies: opened.copies(),
            dirs,
            disk: opened.disk,
        })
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

/// Whether any of the directories has a journal of the metadata.
pub(crate) fn has_log(directories: &[PathBuf], settings: &RaftSettings) -> bool {
    let log = Path::new(METADATA).join(&settings.journal.dir);
    let has_files = |dir: &PathBuf| {
        let files = std::fs::read_dir(dir.join(&log)).into_iter().flatten();
        files.flatten().any(|file| file.file_name() != "lock")
    };
    directories.iter().any(has_files)
}

/// Removes the ordered stores of a copy that is not read any more. They are rebuilt from the journal and the snapshots
/// if this copy is read again.
fn remove_stores(dir: &Path) {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let is_store =
        |entry: &std::fs::DirEntry| entry.path().is_dir() && is_store(&entry.file_name());
    for old in entries.filter(is_store) {
        if let Err(error) = std::fs::remove_dir_all(old.path()) {
            tracing::warn!(path = %old.path().display(), %error, "an old store could not be removed");
        }
    }
}

fn is_store(name: &std::ffi::OsStr) -> bool {
    name.to_str().is_some_and(|name| name.starts_with("gen-"))
}
