//! Deletes what the source of a copy lacks.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::os::unix::fs::MetadataExt as _;

use super::FolderCopy;
use crate::files::{self, about};
use crate::store::NO_HEADERS;
use crate::walk::{FileIdentity, LinkRule, LocalTree, folders_of};
use crate::{Result, TransferError, workers};

/// The limit of DeleteObjects.
const DELETED_TOGETHER: usize = 1_000;

impl FolderCopy<'_> {
    /// After a failure, a listing can be incomplete, or the old name of a renamed file can be its only copy.
    pub(super) fn may_delete(&self) -> bool {
        if self.options.deletes && self.run.failures() > 0 {
            self.run.store.output.note("--delete is not carried out after a failure. Remove its cause, or --exclude the name");
            return false;
        }
        self.options.deletes
    }

    fn count_deletion(&self, subject: impl Display) {
        self.run.progress.add_deletion();
        self.run.report("delete", subject);
    }

    pub(super) fn delete_objects(&self, tree: &LocalTree) -> Result<()> {
        let marks_folder = |name: &str| {
            let folder = name
                .strip_suffix('/')
                .and_then(|name| files::inside(self.root, name).ok());
            name.is_empty() || folder.is_some_and(|path| path.is_dir())
        };
        let names = self.objects.keys();
        let names = names.filter(|name| {
            self.options.filter.includes(name) && tree.lacks(name) && !marks_folder(name)
        });
        let surplus: Vec<_> = names.map(|name| self.prefix.joined(name)).collect();
        for objects in surplus.chunks(DELETED_TOGETHER) {
            if self.run.is_dry || self.run.delete_together(objects)? {
                objects
                    .iter()
                    .for_each(|object| self.count_deletion(object));
                continue;
            }
            // Single requests also take keys that XML cannot contain, and each refusal has its cause.
            workers::map(objects.iter(), |object| {
                self.check_store()?;
                let answer = self
                    .run
                    .store
                    .send("DELETE", &object.path(), NO_HEADERS, &[]);
                match answer {
                    // The page of a proxy can have the status 200.
                    Ok(answer) if answer.status == 204 => self.count_deletion(object),
                    Ok(answer) => self
                        .run
                        .progress
                        .fail(&TransferError::new(object, answer.refusal())),
                    Err(error) => self.run.progress.fail(&TransferError::new(object, error)),
                }
                Ok(())
            })?;
        }
        Ok(())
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
        Ok(names
            .filter(|name| !self.objects.contains_key(name) && !is_needed_link(name))
            .collect())
    }

    /// Whether a file has to go before the downloads, because a file has become a folder or the other way round.
    pub(super) fn is_in_the_way(&self, name: &str) -> bool {
        let is_object = |folder: &str| {
            self.objects.contains_key(folder)
                && self.options.filter.includes(folder)
                && !self.has_folder(folder)
        };
        self.has_folder(name) || folders_of(name).any(is_object)
    }

    pub(super) fn delete_files(&self, names: &[String]) {
        if names.is_empty() {
            return;
        }
        // A link, or a file system that ignores case, can show the file of an object under another name.
        let paths = self
            .objects
            .keys()
            .filter_map(|name| files::inside(self.root, name).ok());
        let found = paths
            .filter_map(|path| path.metadata().ok())
            .filter(|found| found.nlink() == 1);
        let needed: BTreeSet<_> = found.map(|found| FileIdentity::of(&found)).collect();
        for name in names {
            let path = self.root.join(name);
            if path
                .symlink_metadata()
                .is_ok_and(|found| needed.contains(&FileIdentity::of(&found)))
            {
                continue;
            }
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
            self.count_deletion(path.display());
        }
    }
}
