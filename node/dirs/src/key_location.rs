//! Tells whether a master key, or a copy of it, would be lost together with the data directories.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cairn_metadata::keys::KeyLocation;
use cairn_wire::metadata::MasterKeyPlace;

use crate::{dir_probe, identity, layout, master_key};

/// The files by which the directories of a store are known.
pub const STORE_MARKS: &[&str] = &[identity::FILE, layout::OWNER];

/// Where a process takes its master key from.
#[derive(Clone, Copy, Debug)]
pub enum KeySource<'a> {
    /// The store generates the key, or another voter sends it.
    Store,
    /// The operator names a file.
    File(&'a Path),
    /// The operator sets `CAIRN_MASTER_KEY`.
    Environment,
}

/// Returns the directory of a store that contains an existing path. Symbolic links are followed.
#[must_use]
pub fn enclosing_store(path: &Path) -> Option<PathBuf> {
    let real = path.canonicalize().ok()?;
    let is_marked = |dir: &&Path| STORE_MARKS.iter().any(|mark| dir.join(mark).exists());
    real.ancestors().find(is_marked).map(Path::to_owned)
}

/// Returns the device numbers of the directories that respond.
#[must_use]
pub fn devices_of(dirs: &[PathBuf]) -> Vec<u64> {
    let found = dir_probe::on_each(dirs, |dir| dir.metadata().ok(), |_| true);
    let found = found.into_iter().flatten().flatten();
    found.map(|dir| dir.dev()).collect()
}

/// Locates the master key of a process with the data directories `dirs`.
#[must_use]
pub fn locate(source: KeySource<'_>, dirs: &[PathBuf]) -> KeyLocation {
    let (place, file) = match source {
        KeySource::Store => {
            let mut files = dirs.iter().map(|dir| dir.join(master_key::FILE));
            // At the first start, the key is generated later.
            let file = files.clone().find(|file| file.exists());
            (MasterKeyPlace::DataDirectory, file.or_else(|| files.next()))
        }
        KeySource::File(file) => (place_of(file, dirs), Some(file.to_owned())),
        KeySource::Environment => (MasterKeyPlace::Elsewhere, None),
    };
    let file = file.and_then(|file| std::path::absolute(file).ok());
    KeyLocation {
        place,
        file: file.unwrap_or_default().display().to_string(),
    }
}

fn place_of(file: &Path, dirs: &[PathBuf]) -> MasterKeyPlace {
    let device = file.metadata().map(|found| found.dev());
    if enclosing_store(file).is_some() {
        MasterKeyPlace::DataDirectory
    } else if device.is_ok_and(|device| devices_of(dirs).contains(&device)) {
        MasterKeyPlace::DataFileSystem
    } else {
        MasterKeyPlace::Elsewhere
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_supplied_key_counts_as_separate_only_on_another_file_system() {
        let home = tempfile::tempdir().unwrap();
        let path = |name: &str| home.path().join(name);
        let dirs = [path("data")];
        std::fs::create_dir_all(path("data/keys")).unwrap();
        for file in [dirs[0].join(identity::FILE), path("data/keys/k"), path("k")] {
            std::fs::write(file, "").unwrap();
        }
        std::os::unix::fs::symlink(path("data/keys/k"), path("link")).unwrap();
        for (file, place) in [
            (path("data/keys/k"), MasterKeyPlace::DataDirectory),
            (path("link"), MasterKeyPlace::DataDirectory),
            (path("k"), MasterKeyPlace::DataFileSystem),
            ("/proc/version".into(), MasterKeyPlace::Elsewhere),
        ] {
            assert_eq!(locate(KeySource::File(&file), &dirs).place, place);
        }
        let generated = locate(KeySource::Store, &dirs);
        assert_eq!(generated.place, MasterKeyPlace::DataDirectory);
        assert_eq!(Path::new(&generated.file), path("data/master-key"));
    }
}
