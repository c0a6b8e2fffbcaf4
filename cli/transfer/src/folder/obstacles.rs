//! Replaces files by folders, and folders by files, without losing a file to a run that fails.
//!
//! Such an object cannot get its name while the old files exist, and they may be deleted only after all downloads have
//! succeeded. So the object is first downloaded to a hidden file, which is renamed at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use super::FolderCopy;
use crate::files::{self, about};
use crate::walk::folders_of;
use crate::{Result, TransferError, download};

/// The files that are in the way of objects. Hidden files that have not been renamed are removed with this value.
pub(super) struct Obstacles<'a> {
    copy: &'a FolderCopy<'a>,
    names: BTreeSet<String>,
    /// The hidden file of each blocked object.
    staged: BTreeMap<String, PathBuf>,
}

impl<'a> Obstacles<'a> {
    pub(super) fn new<'n>(
        copy: &'a FolderCopy<'a>,
        names: Vec<String>,
        objects: impl Iterator<Item = &'n String>,
    ) -> Result<Self> {
        let mut obstacles = Self {
            copy,
            names: names.into_iter().collect(),
            staged: BTreeMap::new(),
        };
        for name in objects {
            if obstacles.block(name) && files::inside(copy.root, name).is_ok() {
                // A rename cannot leave its file system, so the hidden file is as close to its name as possible.
                let mut folders = folders_of(name).map(|folder| copy.root.join(folder));
                let folder = folders.rfind(|folder| folder.is_dir());
                let folder = folder.unwrap_or_else(|| copy.root.to_owned());
                let path = files::partial(&folder.join("staged"), name)?;
                obstacles.staged.insert(name.clone(), path);
            }
        }
        Ok(obstacles)
    }

    /// Whether a file has the name of a folder of this object, or lies in a folder with the name of the object.
    pub(super) fn block(&self, name: &str) -> bool {
        folders_of(name).any(|folder| self.names.contains(folder)) || self.are_inside(name)
    }

    fn are_inside(&self, folder: &str) -> bool {
        let prefix = format!("{folder}/");
        let next = self.names.range(prefix.clone()..).next();
        next.is_some_and(|name| name.starts_with(&prefix))
    }

    /// Whether a folder disappears when the obstacles are deleted.
    fn fill(&self, folder: &str) -> io::Result<bool> {
        for entry in self.copy.root.join(folder).read_dir()? {
            let name = format!("{folder}/{}", entry?.file_name().to_string_lossy());
            if !(self.names.contains(&name) || (self.are_inside(&name) && self.fill(&name)?)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Downloads a blocked object to its hidden file.
    pub(super) fn stage(&self, name: &str) -> Result<()> {
        let FolderCopy {
            run,
            root,
            prefix,
            objects,
            ..
        } = self.copy;
        let target = root.join(name);
        if self.are_inside(name) && !self.fill(name).map_err(about(&target))? {
            let why = "it is a folder, and has entries that are not deleted";
            return Err(TransferError::new(target.display(), why));
        }
        match self.staged.get(name) {
            Some(path) if !run.is_dry => download::staged(run, &prefix.joined(name), path),
            _ => {
                run.head(&prefix.joined(name))?;
                run.progress
                    .add(objects.get(name).map_or(0, |object| object.size), 0);
                Ok(())
            }
        }
    }

    /// Deletes the obstacles, and gives the blocked objects their names.
    pub(super) fn replace(self) {
        let FolderCopy { run, root, .. } = self.copy;
        self.copy.delete_files(self.names.iter().cloned().collect());
        self.copy.create_folders(|name| self.block(name));
        for (name, path) in &self.staged {
            let target = root.join(name);
            let renamed = match target.parent() {
                Some(folder) if !run.is_dry => {
                    std::fs::create_dir_all(folder).and_then(|()| std::fs::rename(path, &target))
                }
                _ => Ok(()),
            };
            match renamed {
                Ok(()) => run.report("download", target.display()),
                Err(error) => run.progress.fail(&about(&target)(error)),
            }
        }
    }
}

impl Drop for Obstacles<'_> {
    fn drop(&mut self) {
        if !self.copy.run.is_dry {
            for path in self.staged.values() {
                drop(std::fs::remove_file(path));
            }
        }
    }
}
