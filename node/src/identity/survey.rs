//! Decides which directories a start uses. The decision changes nothing, so `cairn doctor` makes it too.
//!
//! | the directory has | it held a disk before | otherwise |
//! |---|---|---|
//! | the identity of this process, in any of its files | used | used |
//! | another identity | refused | refused |
//! | no identity | left out, unless the operator has marked it as new | a new disk, if it is empty |
//! | files that cannot be read or disagree | left out | refused |
//!
//! A new directory gets a disk id of its own, so that a disk that lost its contents is not mistaken for the old one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::file::{self, FileState, Identity};
use super::{
    Directories, FILE, NEW_DISK, check_unused, names, note_seen, of_another_command, place, seen,
};
use crate::data_dirs::SHARDS;
use crate::member::node_dir;
use crate::{Fatal, files};

/// What a start will do with its directories.
#[derive(Debug)]
pub(crate) struct Survey {
    pub(crate) directories: Directories,
    /// Why each of the directories that are left out cannot be used.
    pub(crate) reasons: Vec<Fatal>,
    /// The directories whose file is written again.
    pub(crate) rebuilt: Vec<PathBuf>,
    new: Vec<PathBuf>,
    seen: BTreeSet<PathBuf>,
}

impl Survey {
    /// Looks at the directories of a server that is no member. Returns `None` if they are free for a new store.
    pub(crate) fn of_server(dirs: &[PathBuf]) -> Result<Option<Self>, Fatal> {
        if let Some(dir) = dirs.iter().find(|dir| node_dir::is_node_dir(dir)) {
            return Err(of_another_command(dir));
        }
        let Some(ours) = owner(dirs) else {
            for dir in dirs {
                file::read(dir)?;
                check_unused(dir)?;
            }
            return Ok(None);
        };
        Self::new(dirs, seen(dirs).unwrap_or_else(|| maybe_seen(dirs)), ours).map(Some)
    }

    /// Looks at the directories of a member, whose identity comes from the cluster.
    pub(crate) fn of_member(dirs: &[PathBuf], ours: Identity) -> Result<Self, Fatal> {
        let was_started = dirs.iter().any(|dir| dir.join(SHARDS).exists());
        let seen = seen(dirs).or_else(|| was_started.then(|| maybe_seen(dirs)));
        Self::new(dirs, seen.unwrap_or_default(), ours)
    }

    fn new(dirs: &[PathBuf], seen: BTreeSet<PathBuf>, ours: Identity) -> Result<Self, Fatal> {
        let mut survey = Self {
            directories: Directories::new(ours, Vec::new()),
            reasons: Vec::new(),
            rebuilt: Vec::new(),
            new: Vec::new(),
            seen,
        };
        for dir in dirs {
            match survey.obstacle(dir, ours)? {
                None => survey.directories.paths.push(dir.clone()),
                Some(reason) => {
                    survey.directories.left_out.push(dir.clone());
                    survey.reasons.push(reason);
                }
            }
        }
        if survey.directories.paths.is_empty() {
            let reasons: Vec<String> = survey.reasons.iter().map(Fatal::to_string).collect();
            return Err(Fatal::new(
                "none of the data directories can be used",
                reasons.join("; "),
            ));
        }
        Ok(survey)
    }

    /// Returns why a directory is left out, or notes what it needs before it is used.
    fn obstacle(&mut self, dir: &Path, ours: Identity) -> Result<Option<Fatal>, Fatal> {
        crate::restore::refuse_unfinished(dir)?;
        let mut own_names = names(dir).into_iter().chain([place(dir)]);
        let was_seen = own_names.any(|name| self.seen.contains(&name));
        match file::read(dir) {
            Err(error) if was_seen => return Ok(Some(error)),
            Err(error) => return Err(error),
            Ok(Some(found)) if found != ours => {
                let why = "it belongs to another store or node: check the mount points, or name an empty directory";
                return Err(Fatal::new(dir.display(), why));
            }
            Ok(Some(_)) if matches!(file::state(dir), Ok(FileState::Intact(_))) => {}
            Ok(Some(_)) => self.rebuilt.push(dir.to_path_buf()),
            Ok(None) if was_seen && !dir.join(NEW_DISK).exists() => {
                let why = format!(
                    "it held a disk and is empty. Mount it; where the disk is a new one, put an empty file {NEW_DISK} there"
                );
                return Ok(Some(Fatal::new(dir.display(), why)));
            }
            Ok(None) => {
                check_unused(dir)?;
                self.new.push(dir.to_path_buf());
            }
        }
        Ok(None)
    }

    /// Carries the decision out. `dirs` are the directories that it was made for.
    pub(super) fn take(self, dirs: &[PathBuf]) -> Result<Directories, Fatal> {
        let ours = self.directories.identity();
        for (dir, error) in self.directories.left_out.iter().zip(&self.reasons) {
            tracing::error!(dir = %dir.display(), %error, "going on without this directory");
        }
        for dir in &self.new {
            files::create_dir(dir)?;
            file::write(dir, ours).map_err(|error| Fatal::new(dir.display(), error))?;
            // The mark holds only for this disk, not for a later one.
            let _ = std::fs::remove_file(dir.join(NEW_DISK));
        }
        for dir in &self.rebuilt {
            let path = dir.join(FILE);
            // The disk may be full, and the other files will still have the identity at the next start.
            match file::write(dir, ours) {
                Ok(()) => {
                    tracing::warn!(path = %path.display(), "this file was damaged or missing, and is rebuilt from the other files of its directory");
                }
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "this file is damaged or missing, and could not be written again");
                }
            }
        }
        note_seen(&self.directories.paths, self.seen, dirs);
        Ok(self.directories)
    }
}

/// Finds the identity of the store in the first directory that has one. A later directory that contains only an
/// identity does not count, because an interrupted first start has left it.
fn owner(dirs: &[PathBuf]) -> Option<Identity> {
    dirs.iter().enumerate().find_map(|(at, dir)| {
        let found = file::read(dir).ok()??;
        (at == 0 || check_unused(dir).is_err()).then_some(found)
    })
}

/// Replaces a lost list of the directories: any that is empty or unreadable may be the mount point of a missing disk.
fn maybe_seen(dirs: &[PathBuf]) -> BTreeSet<PathBuf> {
    let may_be_missing = |dir: &&PathBuf| file::read(dir).is_err() || check_unused(dir).is_ok();
    let missing = dirs.iter().filter(may_be_missing);
    missing.flat_map(|dir| names(dir)).collect()
}
