//! Decides which directories a start uses. The decision changes nothing, so `cairn doctor` makes it too.
//!
//! | the directory has | it held a disk before | otherwise |
//! |---|---|---|
//! | the identity of this process, in any of its files | used | used |
//! | another identity than most directories | left out | left out |
//! | no identity | left out, unless the operator has marked it as new | a new disk, if it is empty |
//! | files that cannot be read or disagree | left out | refused |
//!
//! A new directory gets a disk id of its own, so that a disk that lost its contents is not mistaken for the old one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cairn_host::{Fatal, files};

use super::file::{self, FileState, Identity};
use super::{
    Directories, FILE, LeftOutReason, NEW_DISK, Owners, check_unused, names, note_seen,
    of_another_command, place, seen,
};
use crate::identity::new_store::check_mounted;
use crate::identity::node_dir::{self, NodeDir};
use crate::layout::SHARDS;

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
        let owners = has_store(dirs).then(|| Owners::of(dirs)).transpose()?;
        let is_foreign = |dir: &Path| owners.as_ref().is_some_and(|owners| owners.is_foreign(dir));
        let mut own = dirs.iter().filter(|dir| !is_foreign(dir));
        if let Some(dir) = own.find(|dir| node_dir::is_node_dir(dir)) {
            return Err(of_another_command(dir));
        }
        let Some(ours) = owners.as_ref().and_then(Owners::majority) else {
            for dir in dirs {
                file::read(dir)?;
                check_mounted(dir)?;
                check_unused(dir)?;
            }
            return Ok(None);
        };
        Self::new(
            dirs,
            |own| seen(own).unwrap_or_else(|| maybe_seen(own)),
            ours,
        )
        .map(Some)
    }

    /// Looks at the directories of a member, whose identity comes from the cluster.
    pub(crate) fn of_member(dirs: &[PathBuf], ours: Identity) -> Result<Self, Fatal> {
        let seen_by = |own: &[PathBuf]| {
            let was_started = own.iter().any(|dir| dir.join(SHARDS).exists());
            let seen = seen(own).or_else(|| was_started.then(|| maybe_seen(own)));
            seen.unwrap_or_default()
        };
        Self::new(dirs, seen_by, ours)
    }

    /// Looks at the directories of a server for an additional check. Returns `None` if there is no store, or if opening the
    /// directories will report an error.
    pub(crate) fn if_usable(dirs: &[PathBuf], member: Option<&NodeDir>) -> Option<Self> {
        match member {
            Some(member) => Self::of_member(dirs, member.profile.identity()).ok(),
            None => Self::of_server(dirs).ok()?,
        }
    }

    /// The usable directories that already belong to the process.
    pub(crate) fn used_before(&self) -> Vec<PathBuf> {
        let mut used = self.directories.paths.clone();
        used.retain(|dir| !self.new.contains(dir));
        used
    }

    /// Whether a directory is new, and is no replacement for a disk at the same path.
    pub(crate) fn adds_disks(&self) -> bool {
        self.new.iter().any(|dir| !self.was_seen(dir))
    }

    fn was_seen(&self, dir: &Path) -> bool {
        let mut own_names = names(dir).into_iter().chain([place(dir)]);
        own_names.any(|name| self.seen.contains(&name))
    }

    /// `seen_by` gets the directories that are not foreign, and says which directories held a disk before.
    fn new(
        dirs: &[PathBuf],
        seen_by: fn(&[PathBuf]) -> BTreeSet<PathBuf>,
        ours: Identity,
    ) -> Result<Self, Fatal> {
        let owners = Owners::of(dirs)?;
        let mut own = dirs.to_vec();
        own.retain(|dir| !owners.is_foreign(dir));
        if let Some(majority) = owners.majority().filter(|majority| *majority != ours) {
            let own: Vec<_> = own.iter().map(|dir| dir.to_string_lossy()).collect();
            let why = format!(
                "the data belongs to another store or node than the folder `{}`: to {majority} instead of {ours}. Nothing was changed. Put back the folder of this node",
                node_dir::DIR
            );
            return Err(Fatal::new(own.join(", "), why));
        }
        let seen = seen_by(&own);
        let mut survey = Self {
            directories: Directories::new(ours, Vec::new()),
            reasons: Vec::new(),
            rebuilt: Vec::new(),
            new: Vec::new(),
            seen,
        };
        for dir in dirs {
            match survey.obstacle(dir, ours, &owners)? {
                None => survey.directories.paths.push(dir.clone()),
                Some(reason) => {
                    survey.directories.left_out.push(dir.clone());
                    survey
                        .directories
                        .reasons
                        .insert(dir.clone(), LeftOutReason::Unusable(reason.to_string()));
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
    fn obstacle(
        &mut self,
        dir: &Path,
        ours: Identity,
        owners: &Owners,
    ) -> Result<Option<Fatal>, Fatal> {
        crate::restore_mark::refuse_unfinished(dir)?;
        let was_seen = self.was_seen(dir);
        match file::read(dir) {
            Err(error) if was_seen => return Ok(Some(error)),
            Err(error) => return Err(error),
            Ok(Some(found)) if found != ours => return Ok(Some(owners.foreign(dir, found, ours))),
            Ok(Some(_)) if matches!(file::state(dir), Ok(FileState::Intact(_))) => {}
            Ok(Some(_)) => self.rebuilt.push(dir.to_path_buf()),
            Ok(None) if was_seen && !dir.join(NEW_DISK).exists() => {
                let why = format!(
                    "it held a disk and is empty. Mount it; where the disk is a new one, put an empty file {NEW_DISK} there"
                );
                return Ok(Some(Fatal::new(dir.display(), why)));
            }
            Ok(None) => {
                check_mounted(dir)?;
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
            let _ = files::remove(&dir.join(NEW_DISK));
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

/// Whether the directories have a store. A later directory that contains only an identity does not count, because an
/// interrupted first start has left it.
pub(super) fn has_store(dirs: &[PathBuf]) -> bool {
    dirs.iter().enumerate().any(|(at, dir)| {
        matches!(file::read(dir), Ok(Some(_))) && (at == 0 || check_unused(dir).is_err())
    })
}

/// Replaces a lost list of the directories: any that is empty or unreadable may be the mount point of a missing disk.
fn maybe_seen(dirs: &[PathBuf]) -> BTreeSet<PathBuf> {
    let may_be_missing = |dir: &&PathBuf| file::read(dir).is_err() || check_unused(dir).is_ok();
    let missing = dirs.iter().filter(may_be_missing);
    missing.flat_map(|dir| names(dir)).collect()
}
