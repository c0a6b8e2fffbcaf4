//! Finds the files below a folder, and names what it has to leave out.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{DirEntry, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};

use crate::files::{self, about};
use crate::{NameFilter, Result, TransferRun};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkRule {
    Follow,
    Skip,
    /// A link counts as a file. That is for deletions, which must not leave the folder.
    List,
}

/// What all names of one file have in common.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileIdentity {
    device: u64,
    inode: u64,
}

impl FileIdentity {
    pub(crate) fn of(found: &Metadata) -> Self {
        Self {
            device: found.dev(),
            inode: found.ino(),
        }
    }
}

/// The included content of a folder, by relative names.
#[derive(Default)]
pub(crate) struct LocalTree {
    pub(crate) sizes: BTreeMap<String, u64>,
    /// The folders that are mounted, or on another file system than their parents. The empty name is that of the folder itself.
    pub(crate) mount_points: BTreeSet<String>,
    /// Links that were not followed, and the partial files of downloads.
    skipped: BTreeSet<String>,
}

/// Also recognises a bind mount, which can have the device of its parent.
fn is_mount_root(path: &Path) -> bool {
    let found = statx(CWD, path, AtFlags::empty(), StatxFlags::empty());
    found.is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

/// Returns the names of the folders on the way to a name.
pub(crate) fn folders_of(name: &str) -> impl DoubleEndedIterator<Item = &str> {
    name.match_indices('/').filter_map(|(at, _)| name.get(..at))
}

impl LocalTree {
    /// Reads a folder. What cannot be read below it counts as a failure of the run.
    pub(crate) fn read(
        run: &TransferRun<'_>,
        root: &Path,
        filter: &NameFilter,
        links: LinkRule,
    ) -> Result<Self> {
        let top = FileIdentity::of(&root.metadata().map_err(about(root))?);
        let mut walk = Walk {
            run,
            filter,
            links,
            above: vec![top],
            tree: Self::default(),
        };
        let parent = root.join("..").metadata();
        if parent.is_ok_and(|parent| parent.dev() != top.device) || is_mount_root(root) {
            walk.tree.mount_points.insert(String::new());
        }
        walk.folder(root, "").map_err(about(root))?;
        Ok(walk.tree)
    }

    /// Whether there is certainly no file with this name.
    pub(crate) fn lacks(&self, name: &str) -> bool {
        !self.sizes.contains_key(name)
            && !folders_of(name)
                .chain([name])
                .any(|name| self.skipped.contains(name))
    }
}

struct Walk<'a> {
    run: &'a TransferRun<'a>,
    filter: &'a NameFilter,
    links: LinkRule,
    /// The folders that are being read.
    above: Vec<FileIdentity>,
    tree: LocalTree,
}

impl Walk<'_> {
    fn note(&self, path: &Path, text: &str) {
        self.run
            .store
            .output
            .note(&format!("{}: {text}", path.display()));
    }

    fn folder(&mut self, path: &Path, prefix: &str) -> io::Result<()> {
        let mut is_empty = true;
        for entry in path.read_dir()? {
            let entry = entry?;
            is_empty = false;
            if let Err(error) = self.entry(&entry, prefix) {
                self.run.progress.fail(&about(&entry.path())(error));
            }
        }
        if is_empty && self.links != LinkRule::List && self.filter.includes(prefix) {
            self.note(path, "an empty folder is not stored");
        }
        Ok(())
    }

    fn entry(&mut self, entry: &DirEntry, prefix: &str) -> io::Result<()> {
        let path = entry.path();
        let last = entry.file_name();
        let name = format!("{prefix}{}", last.to_string_lossy());
        let kind = entry.file_type()?;
        let found = if self.links == LinkRule::Follow {
            path.metadata()
        } else {
            entry.metadata()
        };
        let is_folder = found.as_ref().map_or(kind.is_dir(), Metadata::is_dir);
        let is_partial = !is_folder && files::is_partial(&last.to_string_lossy());
        if is_partial || (kind.is_symlink() && (self.links == LinkRule::Skip || found.is_err())) {
            self.tree.skipped.insert(name.clone());
        }
        let is_included = if is_folder {
            self.filter.enters(&name)
        } else {
            self.filter.includes(&name) && !is_partial
        };
        if !is_included {
            return Ok(());
        }
        if last.to_str().is_none() {
            return Err(io::Error::other("its name is not UTF-8"));
        }
        let found = match found {
            Err(error) if kind.is_symlink() => {
                return Err(io::Error::other(format!(
                    "the link cannot be followed: {error}"
                )));
            }
            found => found?,
        };
        if is_folder && self.above.contains(&FileIdentity::of(&found)) {
            self.note(
                &path,
                "skipped, because it leads back to a folder that contains it",
            );
            self.tree.skipped.insert(name);
        } else if is_folder {
            if self
                .above
                .last()
                .is_some_and(|parent| parent.device != found.dev())
                || is_mount_root(&path)
            {
                self.tree.mount_points.insert(name.clone());
            }
            self.above.push(FileIdentity::of(&found));
            let read = self.folder(&path, &format!("{name}/"));
            self.above.pop();
            read?;
        } else if found.is_symlink() && self.links == LinkRule::Skip {
            self.note(&path, "skipped, because it is a link");
        } else if found.is_file() || found.is_symlink() {
            self.tree.sizes.insert(name, found.len());
        } else if self.links == LinkRule::List {
            self.note(
                &path,
                "not deleted, because it is a device, a pipe or a socket",
            );
        } else {
            return Err(io::Error::other(
                "a device, a pipe or a socket cannot be stored",
            ));
        }
        Ok(())
    }
}
