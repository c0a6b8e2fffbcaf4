//! Erases the generated master key once the operator supplies the key. Otherwise each disk would still reveal every secret.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cairn_host::dir_probe;
use cairn_keys::MasterKey;
use cairn_world::{Fault, FaultKind};

use crate::file_system::is_persistent_file;
use crate::master_key::{FILE, KeyDirs, read};
use crate::{erasure, identity, key_location};

/// The master key that the operator gives to a start.
#[derive(Clone, Copy, Debug)]
pub struct SuppliedKey<'a> {
    /// All keys of the file or the variable.
    pub key: &'a MasterKey,
    /// The value of `--master-key-file`.
    pub file: Option<&'a Path>,
    /// Whether the store has recorded the proof of a copy of its active key.
    pub has_proven_copy: bool,
}

/// Why the generated key stays on the disks.
#[derive(Debug)]
enum Obstacle {
    OtherKey,
    UnknownSource,
    Failed(cairn_host::Fatal),
}

/// Whether a name is the generated key, or what an interrupted write or a repair has left of that key.
fn is_generated(name: &str) -> bool {
    let suffix = name.strip_prefix(FILE);
    suffix.is_some_and(|suffix| matches!(suffix, "" | ".new") || suffix.starts_with(".damaged"))
}

/// The device and the inode, which are equal for all names, links and bind mounts of a file.
fn inode_of(file: &Path) -> Option<(u64, u64)> {
    file.metadata().ok().map(|found| (found.dev(), found.ino()))
}

impl KeyDirs {
    /// Erases the generated key in these directories and in `data`, if the supplied key has all its keys. Returns a fault for
    /// each reason why a data disk still has the key.
    #[must_use]
    pub fn erase_generated(&self, supplied: SuppliedKey<'_>, data: &[PathBuf]) -> Vec<Fault> {
        let all = self.all.iter().map(|(_, dir)| dir).chain(data);
        let mut dirs = Vec::from_iter(all.cloned().collect::<BTreeSet<_>>());
        dirs.retain(|dir| !dir_probe::is_hung(dir));
        let generated_in = |dir: &Path| Some((dir.to_owned(), inode_of(&dir.join(FILE))?));
        let found = dir_probe::on_each(&dirs, generated_in, |_| true);
        let found: Vec<_> = found.into_iter().flatten().flatten().collect();
        let is_on_data_disk = |file: &&Path| {
            let (place, inode) = (identity::place(file), inode_of(file));
            // The file can also be in a directory of this store that is not listed.
            (!found.is_empty() && key_location::enclosing_store(file).is_some())
                || dirs
                    .iter()
                    .any(|dir| place.starts_with(identity::place(dir)))
                || found.iter().any(|(_, other)| Some(*other) == inode)
        };
        // The generated copies stay, because they protect the operator's file against the loss of its disk.
        if let Some(file) = supplied.file.filter(is_on_data_disk) {
            return vec![on_data_disk(file)];
        }
        let is_covered = |dir: &Path| {
            let covers = |own: &MasterKey| supplied.key.with(own) == *supplied.key;
            read(dir).is_ok_and(|own| own.as_ref().is_none_or(covers))
        };
        let dirs = found.iter().map(|(dir, _)| dir.as_path());
        let uncovered: Vec<&Path> = dirs.clone().filter(|dir| !is_covered(dir)).collect();
        if !uncovered.is_empty() {
            let uncovered = uncovered.into_iter();
            return uncovered
                .map(|dir| fault(dir, &Obstacle::OtherKey))
                .collect();
        }
        // With `CAIRN_MASTER_KEY=$(cat DIR/master-key)` or systemd's `LoadCredential=`, the generated file can be the only copy.
        if !supplied.file.is_some_and(is_persistent_file) && !supplied.has_proven_copy {
            return dirs
                .map(|dir| fault(dir, &Obstacle::UnknownSource))
                .collect();
        }
        dirs.filter_map(erase).collect()
    }
}

fn erase(dir: &Path) -> Option<Fault> {
    if let Err(error) = erasure::remove_matching(dir, is_generated) {
        return Some(fault(dir, &Obstacle::Failed(error)));
    }
    tracing::info!(dir = %dir.display(), "the generated master key was erased, so every start needs the supplied key");
    None
}

fn on_data_disk(file: &Path) -> Fault {
    Fault {
        kind: FaultKind::Credentials,
        part: file.display().to_string(),
        problem: "the file of --master-key-file is in a data directory, or is a link to a file there, so a stolen disk reveals all secrets"
            .to_owned(),
        remedy: "Copy the file to a disk without data, name the copy in --master-key-file, and restart the server. That start \
                 erases the generated `master-key` files; delete any other copy in the data directories yourself"
            .to_owned(),
    }
}

fn fault(dir: &Path, obstacle: &Obstacle) -> Fault {
    let (why, remedy) = match obstacle {
        Obstacle::OtherKey => (
            "The file is unreadable, or has a key that is not supplied".to_owned(),
            "Add the missing lines to the supplied key, or move the file off the data disks",
        ),
        Obstacle::UnknownSource => (
            "The supplied key comes from a variable, a pipe or a file in memory, which may be filled from this file"
                .to_owned(),
            "Make sure that the key has a copy outside the data directories, and delete the file",
        ),
        Obstacle::Failed(error) => (
            format!("Its erasure has failed: {error}"),
            "Delete the file",
        ),
    };
    Fault {
        kind: FaultKind::Credentials,
        part: dir.join(FILE).display().to_string(),
        problem: format!(
            "the generated master key is still on the data disks, although a key is supplied, so a stolen disk reveals all secrets. {why}"
        ),
        remedy: format!("{remedy}. Then restart the server"),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn ring(bytes: &[u8]) -> MasterKey {
        let lines = bytes.iter().map(|byte| hex::encode([*byte; 32]));
        MasterKey::parse(&Vec::from_iter(lines).join("\n")).unwrap()
    }

    #[test]
    fn the_generated_key_is_erased_only_if_all_its_keys_are_safe_elsewhere() {
        let in_memory = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
        // The supplied file and its keys, the proof of a copy, whether the key stays, and the number of faults.
        for (file, keys, has_proven_copy, stays, faults) in [
            (Some("outside"), &[1, 2][..], false, false, 0),
            (Some("outside"), &[3, 2, 1], false, false, 0),
            (Some("outside"), &[1], true, true, 1),
            (Some("outside"), &[2], true, true, 2),
            (Some("a/master-key"), &[1, 2], true, true, 1),
            (Some("b/../a/./master-key"), &[1, 2], true, true, 1),
            (Some("a/master-key.new"), &[1, 2], true, true, 1),
            (Some("linked/master-key"), &[1, 2], true, true, 1),
            (Some("symbolic"), &[1, 2], true, true, 1),
            (Some("hard"), &[1, 2], true, true, 1),
            (Some("/dev/null"), &[1, 2], false, true, 2),
            (in_memory.path().to_str(), &[1, 2], false, true, 2),
            (None, &[1, 2], false, true, 2),
            (None, &[1, 2], true, false, 0),
        ] {
            // The temporary directory can be in memory.
            let program = std::env::current_exe().unwrap();
            let home = tempfile::tempdir_in(program.parent().unwrap()).unwrap();
            let path = |name: &str| home.path().join(name);
            let dirs = [path("a"), path("b")];
            for (dir, own) in dirs.iter().zip([&[1, 2][..], &[1]]) {
                fs::create_dir(dir).unwrap();
                crate::master_key::write(dir, &ring(own)).unwrap();
            }
            for name in [
                "outside",
                "a/master-key.new",
                "a/master-key.damaged-2",
                "a/master-key-check",
            ] {
                fs::write(path(name), "").unwrap();
            }
            std::os::unix::fs::symlink(path("a"), path("linked")).unwrap();
            std::os::unix::fs::symlink(path("a/master-key"), path("symbolic")).unwrap();
            fs::hard_link(path("b/master-key"), path("hard")).unwrap();
            let (key, named) = (ring(keys), file.map(path));
            let supplied = SuppliedKey {
                key: &key,
                file: named.as_deref(),
                has_proven_copy,
            };
            let key_dirs = KeyDirs::new(vec![path("a")], &path("a"), |_| true);
            let found = key_dirs.erase_generated(supplied, &dirs);
            assert_eq!(found.len(), faults, "{file:?} {keys:?}: {found:?}");
            for name in [
                "a/master-key",
                "b/master-key",
                "a/master-key.new",
                "a/master-key.damaged-2",
            ] {
                assert_eq!(path(name).exists(), stays, "{file:?} {keys:?}: {name}");
            }
            assert!(path("a/master-key-check").exists());
        }
    }
}
