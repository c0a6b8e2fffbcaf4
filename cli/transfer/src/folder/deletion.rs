//! Deletes what the source of a copy lacks.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::os::unix::fs::MetadataExt as _;

use super::{FolderCopy, marks_folder};
use crate::files::{self, about};
use crate::mount_points::MountPoints;
use crate::store::DeletionTarget;
use crate::walk::{FileIdentity, LinkRule, LocalTree, folders_of};
use crate::{Result, TransferError};

/// Whether there are other files than those that a check of the file system has put into `lost+found`.
fn has_user_files<'a>(mut names: impl Iterator<Item = &'a String>) -> bool {
    names.any(|name| !name.starts_with("lost+found/"))
}

impl FolderCopy<'_> {
    /// After a failure, a listing can be incomplete, or the old name of a renamed file can be its only copy.
    pub(super) fn may_delete(&self) -> bool {
        if self.options.deletes && self.run.failures() > 0 {
            self.run.store.output.note("--delete is not carried out after a failure. Remove its cause, or --exclude the name");
            return false;
        }
        self.options.deletes
    }

    /// Refuses a run that would delete more than it may, before it has changed anything.
    pub(super) fn check_deletions(&self, count: usize) -> Result<()> {
        match self.options.deletions_max {
            Some(most) if count as u64 > most => Err(TransferError::new(
                format!("--max-delete {most}"),
                format!("{count} would be deleted, so nothing is copied or deleted"),
            )),
            _ => Ok(()),
        }
    }

    /// Refuses a download that would empty the folder because its source has no files, as with swapped arguments. Not even
    /// `--max-delete` allows that for a prefix without objects, because scripts pass the option as a general limit.
    pub(super) fn check_source(&self, surplus: usize) -> Result<()> {
        let names = self.included_files().map(|(name, _)| name);
        if self.run.failures() > 0 || has_user_files(names) {
            return Ok(());
        }
        if !self
            .objects
            .iter()
            .all(|(name, object)| marks_folder(name, object))
        {
            return self.check_empty_source(&self.prefix, surplus);
        }
        let why = if !self.objects.keys().all(String::is_empty) {
            "it has only empty folders"
        } else if self.prefix.key.is_empty() {
            "it has no objects"
        } else {
            "no object has this prefix"
        };
        if surplus > 0 {
            let why = format!(
                "{why}, so nothing is deleted. Check the order of the arguments, or empty {} with rm",
                self.root.display()
            );
            return Err(TransferError::new(&self.prefix, why));
        }
        self.run
            .store
            .output
            .note(&format!("{}: {why}", self.prefix));
        Ok(())
    }

    /// Refuses an upload that would delete objects only because a disk is not mounted.
    pub(super) fn check_local_source(
        &self,
        tree: &LocalTree,
        surplus: &[DeletionTarget],
    ) -> Result<()> {
        if !has_user_files(tree.sizes.keys()) {
            self.check_empty_source(self.root.display(), surplus.len())?;
        }
        let Some(cache) = &self.options.mount_cache else {
            return Ok(());
        };
        let mounts = MountPoints::load(cache, self.root, &self.prefix);
        let deleted = surplus
            .iter()
            .filter_map(|target| target.object.key.strip_prefix(&self.prefix.key));
        let mut unmounted: BTreeSet<&str> = deleted
            .flat_map(|name| folders_of(name).chain([""]))
            .collect();
        unmounted.retain(|folder| !tree.mount_points.contains(*folder) && mounts.contains(folder));
        if let Some(folder) = unmounted.first() {
            let why = "an earlier run found a file system mounted here, which is missing now";
            self.require_max_delete(self.root.join(folder).display(), why, surplus.len())?;
        }
        if self.run.is_dry {
            return Ok(());
        }
        // This comes before the transfers, because a killed run has uploaded files of the disks too.
        let remembered = tree
            .mount_points
            .iter()
            .try_for_each(|folder| mounts.remember(folder));
        let forgotten = unmounted
            .iter()
            .try_for_each(|folder| mounts.forget(folder));
        if let Err(error) = remembered.and(forgotten)
            && self.options.deletes
        {
            let text = format!(
                "the next run cannot notice a missing disk, because the cache cannot be written: {error}"
            );
            self.run.store.output.note(&text);
        }
        Ok(())
    }

    /// The mount point of a missing disk looks like a folder that was emptied on purpose.
    fn check_empty_source(&self, source: impl Display, surplus: usize) -> Result<()> {
        self.require_max_delete(source, "it has no files to copy", surplus)
    }

    /// Refuses doubtful deletions unless the user has named a limit, which [`Self::check_deletions`] enforces.
    fn require_max_delete(&self, source: impl Display, why: &str, surplus: usize) -> Result<()> {
        if surplus == 0 || self.options.deletions_max.is_some() {
            return Ok(());
        }
        let why = format!(
            "{why}, so nothing is copied or deleted. To delete {surplus} at the destination anyway, add --max-delete {surplus}"
        );
        Err(TransferError::new(source, why))
    }

    /// Returns the objects that are to be deleted. There are none unless both sides are known completely.
    pub(super) fn surplus_objects(&self, tree: &LocalTree) -> Vec<DeletionTarget> {
        if !self.options.deletes || self.run.failures() > 0 {
            return Vec::new();
        }
        let marks_local_folder = |name: &str| {
            let folder = name
                .strip_suffix('/')
                .and_then(|name| files::inside(self.root, name).ok());
            name.is_empty() || folder.is_some_and(|path| path.is_dir())
        };
        let names = self.objects.keys();
        let names = names.filter(|name| {
            self.options.filter.includes(name) && tree.lacks(name) && !marks_local_folder(name)
        });
        names
            .map(|name| DeletionTarget::current(self.prefix.joined(name)))
            .collect()
    }

    /// Returns the files that are to be deleted. There are none unless both sides are known completely.
    pub(super) fn surplus_files(&self) -> Result<Vec<String>> {
        if !self.options.deletes || !self.root.try_exists().map_err(about(self.root))? {
            return Ok(Vec::new());
        }
        let tree = LocalTree::read(self.run, self.root, &self.options.filter, LinkRule::List)?;
        if self.run.failures() > 0 {
            return Ok(Vec::new());
        }
        let is_needed_link = |name: &str| {
            self.root.join(name).is_symlink()
                && (self.has_folder(name) || !self.options.filter.enters(name))
        };
        let names = tree.sizes.into_keys();
        let names = names.filter(|name| !self.objects.contains_key(name) && !is_needed_link(name));
        Ok(self.without_aliases(names.collect()))
    }

    /// A link, or a file system that ignores case, can show the file of an object under another name.
    fn without_aliases(&self, mut names: Vec<String>) -> Vec<String> {
        if names.is_empty() {
            return names;
        }
        let paths = self
            .objects
            .keys()
            .filter_map(|name| files::inside(self.root, name).ok());
        let found = paths
            .filter_map(|path| path.metadata().ok())
            .filter(|found| found.nlink() == 1);
        let needed: BTreeSet<_> = found.map(|found| FileIdentity::of(&found)).collect();
        names.retain(|name| {
            let found = self.root.join(name).symlink_metadata();
            !found.is_ok_and(|found| needed.contains(&FileIdentity::of(&found)))
        });
        names
    }

    /// Whether a file keeps an object from getting its name, because a file has become a folder or the other way round.
    pub(super) fn is_in_the_way(&self, name: &str) -> bool {
        let is_object = |folder: &str| {
            self.objects.contains_key(folder)
                && self.options.filter.includes(folder)
                && !self.has_folder(folder)
        };
        self.has_folder(name) || folders_of(name).any(is_object)
    }

    pub(super) fn delete_files(&self, names: Vec<String>) {
        // The downloads can have made further aliases.
        for name in &self.without_aliases(names) {
            let path = self.root.join(name);
            if !self.run.is_dry {
                if let Err(error) = std::fs::remove_file(&path) {
                    self.run.progress.fail(&about(&path)(error));
                    continue;
                }
                for folder in folders_of(name).rev() {
                    // Only a folder that is empty now can be removed.
                    if self.has_folder(folder)
                        || std::fs::remove_dir(self.root.join(folder)).is_err()
                    {
                        break;
                    }
                }
            }
            self.run.report_deletion(path.display(), None);
        }
    }
}
