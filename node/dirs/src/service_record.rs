//! Lets a service remember its data directories in its state directory, so that it never takes the mount points of missing
//! disks for new disks.
//!
//! A deleted store and an unmounted store both leave nothing behind. The record tells them apart by the inodes of each data
//! directory and of its parents on the same file system: after a deletion, the innermost path that still exists has its old
//! inode.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use cairn_host::{Fatal, files, text};
use serde::{Deserialize, Serialize};

use crate::identity::{self, new_store};
use crate::layout::SERVICE_RECORD;

/// The variable in which systemd names the state directories of a service, separated by colons.
pub const VARIABLE: &str = "STATE_DIRECTORY";

#[derive(Debug, Deserialize, Serialize)]
struct Contents {
    directory: Vec<RememberedDir>,
}

#[derive(Debug, Deserialize, Serialize)]
struct RememberedDir {
    path: PathBuf,
    /// The fingerprints of the directory and of its parents, up to the mount point.
    inodes: Vec<String>,
}

impl RememberedDir {
    fn of(dir: &Path) -> Self {
        let path = identity::place(dir);
        let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
        let parents = path.ancestors();
        let on_same_device = parents.take_while(|parent| device(parent) == device(&path));
        Self {
            inodes: on_same_device.map_while(fingerprint).collect(),
            path,
        }
    }

    /// Whether the file system of the directory is there, and the store is not.
    fn was_deleted(&self) -> bool {
        let mut remembered = self.path.ancestors().zip(&self.inodes);
        let is_unchanged = remembered.find_map(|(path, inode)| Some(fingerprint(path)? == *inode));
        is_unchanged == Some(true) && new_store::lacks_identity(&self.path)
    }
}

/// Device numbers change between boots, and inode numbers are used again. So the time of creation is added.
fn fingerprint(path: &Path) -> Option<String> {
    let found = path.metadata().ok()?;
    let created = found.created().unwrap_or(UNIX_EPOCH);
    let created = created.duration_since(UNIX_EPOCH).unwrap_or_default();
    Some(format!("{}@{}", found.ino(), created.as_nanos()))
}

/// The file in which a service remembers its data directories.
#[derive(Debug)]
pub struct ServiceRecord(PathBuf);

impl ServiceRecord {
    /// The record of this process, if it runs as a service with a state directory.
    #[must_use]
    pub fn of_process() -> Option<Self> {
        let first = std::env::split_paths(&std::env::var_os(VARIABLE)?).next()?;
        first
            .is_absolute()
            .then(|| Self(first.join(SERVICE_RECORD)))
    }

    /// Checks that the service may begin anew in the empty directories `dirs`.
    ///
    /// # Errors
    /// The service has had a store, and nothing shows that the store was deleted.
    pub fn check_new_store(&self, dirs: &[PathBuf]) -> Result<(), Fatal> {
        let Some(text) = text::find(&self.0)? else {
            return Ok(());
        };
        let place = match toml::from_str::<Contents>(&text) {
            Ok(known) if known.directory.iter().all(RememberedDir::was_deleted) => return Ok(()),
            Ok(known) => list(known.directory.iter().map(|dir| &dir.path)),
            Err(_) => "directories that its damaged record no longer names".to_owned(),
        };
        let why = format!(
            "there is no store here, but this service has had a store in {place}. Mount those disks and start again. To begin with empty directories instead, run `rm {}`",
            files::pasteable(&self.0)
        );
        Err(Fatal::new(list(dirs.iter()), why))
    }

    /// Records the directories in use. A failure does not stop a store that works.
    pub fn remember(&self, dirs: &[PathBuf]) {
        let directory = dirs.iter().map(|dir| RememberedDir::of(dir)).collect();
        let text = toml::to_string(&Contents { directory }).map_err(std::io::Error::other);
        let written = text.and_then(|text| files::replace(&self.0, text.as_bytes(), files::OPEN));
        if let Err(error) = written {
            tracing::warn!(path = %self.0.display(), %error, "the service could not record its data directories");
        }
    }
}

fn list<'a>(dirs: impl Iterator<Item = &'a PathBuf>) -> String {
    let names: Vec<_> = dirs.map(|dir| dir.to_string_lossy()).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use cairn_world::real::OsEntropy;

    use super::*;
    use crate::identity::Directories;

    /// Creates a store in `mount/data`, makes a change to `mount`, and returns whether a new store is allowed.
    fn allows_new_store(change: impl Fn(&Path)) -> bool {
        let home = tempfile::tempdir().unwrap();
        let record = ServiceRecord(home.path().join(SERVICE_RECORD));
        let dirs = [home.path().join("mount/data")];
        record.check_new_store(&dirs).unwrap();
        Directories::open(&dirs, &OsEntropy).unwrap();
        record.remember(&dirs);
        change(&home.path().join("mount"));
        record.check_new_store(&dirs).is_ok()
    }

    fn unmount(point: &Path) {
        fs::rename(point, point.with_extension("away")).unwrap();
        fs::create_dir(point).unwrap();
    }

    #[test]
    fn a_deleted_store_may_be_replaced() {
        assert!(allows_new_store(|mount| fs::remove_dir_all(mount).unwrap()));
        assert!(allows_new_store(|mount| {
            fs::remove_dir_all(mount.join("data")).unwrap();
        }));
        assert!(allows_new_store(|mount| {
            for entry in fs::read_dir(mount.join("data")).unwrap() {
                fs::remove_file(entry.unwrap().path()).unwrap();
            }
        }));
    }

    #[test]
    fn a_store_that_is_unmounted_or_still_exists_is_not_replaced() {
        assert!(!allows_new_store(unmount));
        assert!(!allows_new_store(|mount| unmount(&mount.join("data"))));
        assert!(!allows_new_store(|_| {}));
    }
}
