//! Takes the metadata off the disks that were removed from the store.
//!
//! ```text
//!   other directories get complete copies ─> the voter reads one of them ─> the mirror gives the directory up ─> vacated
//! ```
//!
//! A voter without another directory keeps its copy.

use std::path::{Path, PathBuf};

use cairn_metadata::mirror::CopyState;
use cairn_world::lock;

use super::place::PlaceKind;
use super::{MetadataKeeper, Rounds};
use crate::data_dirs::OpenMirror;
use crate::{dir_probe, fast_dirs, identity};

/// How far the metadata has left the directory of a removed disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Vacancy {
    Requested,
    Vacated,
}

impl MetadataKeeper {
    /// Asks the keeper to give up the directory of a removed disk. Returns true once it does not use the directory any more.
    pub fn vacate(&self, dir: &Path) -> bool {
        let is_place = self.dirs.iter().any(|(place, _)| place == dir);
        let mut removed = lock(&self.removed);
        let vacancy = removed
            .entry(dir.to_path_buf())
            .or_insert(Vacancy::Requested);
        !is_place || *vacancy == Vacancy::Vacated
    }

    /// The directories that may have a copy and belong to this process now, including each `--metadata-dir`. Reads the disks.
    pub fn own_dirs(&self) -> Vec<PathBuf> {
        let owner = self.directories.identity();
        let is_own = |(dir, kind): &&(PathBuf, PlaceKind)| match kind {
            _ if dir_probe::is_hung(dir) => false,
            PlaceKind::Fast => fast_dirs::claim(dir, &self.directories),
            PlaceKind::Data => matches!(identity::find(dir), Ok(Some(found)) if found == owner),
        };
        self.dirs
            .iter()
            .filter(is_own)
            .map(|(dir, _)| dir.clone())
            .collect()
    }

    /// Whether a directory that may have a copy is not on a removed disk.
    pub fn has_staying_dir(&self) -> bool {
        self.dirs.iter().any(|(dir, _)| !self.is_removed(dir))
    }

    /// Whether a directory has a complete copy now.
    pub fn has_copy(&self, dir: &Path) -> bool {
        self.mirror().state(dir) == CopyState::Complete
    }

    pub(super) fn is_removed(&self, dir: &Path) -> bool {
        lock(&self.removed).contains_key(dir)
    }

    /// The number of complete copies on removed disks. They do not count towards the wanted copies.
    pub(super) fn removed_copies(&self, mirror: &OpenMirror) -> usize {
        let removed = lock(&self.removed);
        let has_copy = |dir: &&PathBuf| mirror.state(dir) == CopyState::Complete;
        removed.keys().filter(has_copy).count()
    }

    /// Whether the other directories have all wanted copies.
    pub(super) fn can_do_without_removed(&self, mirror: &OpenMirror) -> bool {
        mirror.copies.count() >= self.copies_wanted() + self.removed_copies(mirror)
    }
}

impl Rounds<'_> {
    /// Takes the next step for a removed disk that is not read. [`Rounds::better_place`] moves the voter off the one that is.
    pub(super) fn vacate_removed(&mut self, mirror: &OpenMirror) {
        let keeper = self.keeper;
        if !keeper.can_do_without_removed(mirror) {
            return;
        }
        self.places.retain_mut(|place| {
            if !keeper.is_removed(&place.dir) || place.dir == mirror.source {
                return true;
            }
            match mirror.state(&place.dir) {
                CopyState::Complete => place.give_up_copy(mirror, &keeper.keys),
                CopyState::Spare if !place.is_refilling() => {
                    lock(&keeper.removed).insert(place.dir.clone(), Vacancy::Vacated);
                    return false;
                }
                CopyState::Spare
                | CopyState::Filling
                | CopyState::Failed(_)
                | CopyState::Absent => {}
            }
            true
        });
    }
}
