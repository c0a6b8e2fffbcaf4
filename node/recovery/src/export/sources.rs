//! Sorts the paths of the command line into directories and a backup, and keeps servers out of the directories.

use std::fs::{File, TryLockError};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cairn_dirs::layout::{INDEX, METADATA, SHARDS};
use cairn_dirs::master_key;
use cairn_host::Fatal;
use cairn_keys::MasterKey;
use cairn_state::query;
use cairn_store::View;

use super::ExportOutput;
use crate::backup::BackupKind;

/// The files that a running process has locked.
const LOCKS: [&str; 3] = [
    "shards/lock",
    "metadata/journal/lock",
    "metadata/mirror-lock",
];

/// What an export reads.
#[derive(Debug)]
pub(crate) struct Sources {
    /// The directories with metadata or shards.
    pub(crate) dirs: Vec<PathBuf>,
    pub(crate) backup: Option<PathBuf>,
    /// All paths that were named.
    named: Vec<PathBuf>,
    _locks: Vec<File>,
}

/// Identifies a directory under all its paths, also in another mount.
fn inode(path: &Path) -> Option<(u64, u64)> {
    path.metadata().ok().map(|found| (found.dev(), found.ino()))
}

/// Whether `inner` is `outer` or lies below it.
fn is_within(inner: &Path, outer: &Path) -> bool {
    let (Ok(inner), Some(outer)) = (inner.canonicalize(), inode(outer)) else {
        return false;
    };
    inner.ancestors().any(|above| inode(above) == Some(outer))
}

/// Shares the locks of a directory, which needs no permission to write.
fn lock_shared(dir: &Path) -> Result<Vec<File>, Fatal> {
    let paths = LOCKS.iter().map(|name| dir.join(name));
    let files = paths.filter(|path| path.is_file()).flat_map(File::open);
    let lock = |file: File| match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Err(Fatal::new(
            dir.display(),
            "a running process uses this directory. Stop that process, or download the objects from it with `cairn sync`",
        )),
        // On a file system without locks, no server can run either.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    };
    files.map(lock).collect()
}

impl Sources {
    /// A directory that is missing or empty is left out, because the others may have enough shards.
    pub(crate) fn open(named: &[PathBuf], output: &dyn ExportOutput) -> Result<Self, Fatal> {
        let (mut dirs, mut backup, mut locks) = (Vec::<PathBuf>::new(), None, Vec::new());
        for path in named {
            if BackupKind::Metadata.is_at(path) {
                if backup.replace(path.clone()).is_some() {
                    return Err(Fatal::new(path.display(), "name only one backup"));
                }
            } else if !path.join(METADATA).is_dir() && !path.join(SHARDS).is_dir() {
                let why = match path.read_dir() {
                    Ok(_) => format!("it has no folder {METADATA} or {SHARDS}"),
                    Err(error) => error.to_string(),
                };
                output.note(&format!("continuing without {}: {why}", path.display()));
            } else if dirs.iter().all(|other| inode(other) != inode(path)) {
                locks.extend(lock_shared(path)?);
                dirs.push(path.clone());
            }
        }
        if backup.is_none() && !dirs.iter().any(|dir| dir.join(METADATA).is_dir()) {
            let why = "none of the directories has the metadata, which names the objects. Name all directories of the store, add a backup from `cairn admin backup`, or name only the target of `cairn backup create`";
            return Err(Fatal::new("export", why));
        }
        Ok(Self {
            dirs,
            backup,
            named: named.to_vec(),
            _locks: locks,
        })
    }

    /// The target of a complete backup, which has neither data directories nor locks.
    pub(crate) fn of_target(named: &[PathBuf]) -> Self {
        Self {
            dirs: Vec::new(),
            backup: None,
            named: named.to_vec(),
            _locks: Vec::new(),
        }
    }

    /// Refuses a folder whose files could end up in a source. The folder need not exist yet.
    pub(crate) fn check_apart(&self, folder: &Path) -> Result<(), Fatal> {
        let absolute = std::path::absolute(folder);
        let absolute = absolute.map_err(|error| Fatal::new(folder.display(), error))?;
        let existing = absolute.ancestors().find(|above| above.exists());
        for source in self.named.iter().filter(|source| source.is_dir()) {
            // The folders of a directory may be links to other disks.
            for part in ["", METADATA, SHARDS, INDEX].map(|name| source.join(name)) {
                let why = if existing.is_some_and(|existing| is_within(existing, &part)) {
                    "is inside"
                } else if is_within(&part, folder) {
                    "contains"
                } else {
                    continue;
                };
                let source = source.display();
                let why = format!("it {why} {source}, which must not change: name another folder");
                return Err(Fatal::new(folder.display(), why));
            }
        }
        Ok(())
    }

    /// The master key of the store, if it was given or a directory has it.
    pub(crate) fn master_key(
        &self,
        given: Option<&MasterKey>,
        rows: &dyn View,
    ) -> Result<Option<MasterKey>, Fatal> {
        let row = query::master_key_row(rows).ok().flatten();
        let resolve = |key: &MasterKey| match &row {
            Some(row) => key.resolve(&row.check, &row.predecessors),
            None => Some(key.clone()),
        };
        match given.map(resolve) {
            Some(Some(key)) => Ok(Some(key)),
            Some(None) => Err(Fatal::new(
                "--master-key-file (CAIRN_MASTER_KEY)",
                "this is not the master key of the store. Unencrypted objects can be exported without any key",
            )),
            None => {
                let kept = self.named.iter().map(|dir| master_key::read(dir));
                Ok(kept.flatten().flatten().find_map(|key| resolve(&key)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    struct Silent;

    impl ExportOutput for Silent {
        fn note(&self, _: &str) {}
        fn status(&self, _: &str) {}
    }

    #[test]
    fn a_folder_that_overlaps_a_source_is_refused() {
        let home = tempfile::tempdir().unwrap();
        let path = |name: &str| home.path().join(name);
        fs::create_dir_all(path("disk/data/metadata")).unwrap();
        fs::create_dir(path("slow")).unwrap();
        std::os::unix::fs::symlink(path("slow"), path("disk/data/shards")).unwrap();
        std::os::unix::fs::symlink(path("disk/data"), path("link")).unwrap();
        let sources = Sources::open(&[path("disk/data")], &Silent).unwrap();
        for (folder, why) in [
            ("disk/data", "is inside"),
            ("disk/data/new", "is inside"),
            ("link/new", "is inside"),
            ("slow/new", "is inside"),
            ("slow/../disk/data/new", "is inside"),
            ("disk", "contains"),
        ] {
            let refused = sources.check_apart(&path(folder)).unwrap_err().to_string();
            assert!(refused.contains(why), "{folder}: {refused}");
        }
        for folder in ["disk/data2", "disk/data/../new", "new"] {
            sources.check_apart(&path(folder)).unwrap();
        }
    }

    #[test]
    fn no_server_can_start_during_an_export() {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir_all(home.path().join("metadata/journal")).unwrap();
        let server = File::create(home.path().join("metadata/journal/lock")).unwrap();
        let _sources = Sources::open(&[home.path().to_owned()], &Silent).unwrap();
        assert!(matches!(server.try_lock(), Err(TryLockError::WouldBlock)));
    }
}
