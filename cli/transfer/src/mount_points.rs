//! Remembers where uploads have found mounted file systems, because a missing disk looks like an emptied folder.
//!
//! Each mount point and its prefix in the store is an empty file in the cache, named after their digest. A run therefore also
//! knows the mount points that a run for a parent folder has found.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use crate::ObjectName;
use crate::store::sha256;

/// The remembered mount points, as an upload of one folder to one prefix sees them.
pub(crate) struct MountPoints<'a> {
    cache: &'a Path,
    root: PathBuf,
    prefix: &'a ObjectName,
    known: BTreeSet<OsString>,
}

impl<'a> MountPoints<'a> {
    pub(crate) fn load(cache: &'a Path, root: &Path, prefix: &'a ObjectName) -> Self {
        let entries = std::fs::read_dir(cache).into_iter().flatten().flatten();
        Self {
            cache,
            root: root.canonicalize().unwrap_or_else(|_| root.to_owned()),
            prefix,
            known: entries.map(|entry| entry.file_name()).collect(),
        }
    }

    /// `folder` is relative to the uploaded folder, here and below.
    pub(crate) fn contains(&self, folder: &str) -> bool {
        !self.known.is_empty() && self.known.contains(&self.file_name(folder))
    }

    pub(crate) fn remember(&self, folder: &str) -> io::Result<()> {
        if self.contains(folder) {
            return Ok(());
        }
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700).create(self.cache)?;
        File::create(self.cache.join(self.file_name(folder))).map(drop)
    }

    pub(crate) fn forget(&self, folder: &str) -> io::Result<()> {
        std::fs::remove_file(self.cache.join(self.file_name(folder)))
    }

    fn file_name(&self, folder: &str) -> OsString {
        let path: PathBuf = self.root.join(folder).components().collect();
        let prefix = self.prefix.joined(folder).as_folder();
        sha256(format!("{}\0{prefix}", path.display()).as_bytes()).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_point_is_known_to_runs_for_subfolders_and_through_links() {
        let home = tempfile::tempdir().unwrap();
        let [cache, source, link] = ["cache", "source", "link"].map(|name| home.path().join(name));
        std::fs::create_dir_all(source.join("a/disk")).unwrap();
        std::os::unix::fs::symlink(&source, &link).unwrap();
        let prefix = |key: &str| ObjectName {
            bucket: "bucket".to_owned(),
            key: key.to_owned(),
        };
        let top = prefix("");
        let first = MountPoints::load(&cache, &source, &top);
        first.remember("a/disk").unwrap();
        for (root, key, folder, is_known) in [
            (link, "", "a/disk", true),
            (source.join("a"), "a/", "disk", true),
            (source.join("a/disk"), "a/disk/", "", true),
            (source.clone(), "other/", "a/disk", false),
            (source, "", "a", false),
        ] {
            let prefix = prefix(key);
            let mounts = MountPoints::load(&cache, &root, &prefix);
            assert_eq!(mounts.contains(folder), is_known, "{key} {folder}");
        }
    }
}
