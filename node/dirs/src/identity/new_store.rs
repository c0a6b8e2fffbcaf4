//! Where a start may create a store.
//!
//! The mount point of a missing disk looks like a new disk. `/etc/fstab` or the record of a service may tell the difference.
//! Otherwise only the operator knows it, and says it with `--no-new-store`.

use std::path::{Path, PathBuf};

use cairn_host::{Fatal, files};
use cairn_minio::SYSTEM_FOLDER;

use crate::identity::{self, node_dir};
use crate::{fstab, layout};

/// The folder that every data directory of MinIO has.
pub const OF_MINIO: &str = SYSTEM_FOLDER;
/// What file systems, file servers, desktops and people leave in an empty directory, in lower case.
const HARMLESS: &[&str] = &[
    "#recycle",
    "#snapshot",
    "$recycle.bin",
    ".@__thumb",
    ".apdisk",
    ".appledb",
    ".appledesktop",
    ".appledouble",
    ".ckpt",
    ".directory",
    ".dockerignore",
    ".documentrevisions-v100",
    ".ds_store",
    ".empty",
    ".fseventsd",
    ".gitignore",
    ".gitkeep",
    ".keep",
    ".localized",
    ".metadata_never_index",
    ".mounted",
    ".nobackup",
    ".nomedia",
    ".placeholder",
    ".recycle",
    ".snap",
    ".snapshot",
    ".snapshots",
    ".spotlight-v100",
    ".stfolder",
    ".temporaryitems",
    ".zfs",
    "@eadir",
    "@recently-snapshot",
    "@recycle",
    "@tmp",
    "aquota.group",
    "aquota.user",
    "cachedir.tag",
    "desktop.ini",
    "lost+found",
    "quota.group",
    "quota.user",
    "readme",
    "readme.md",
    "readme.txt",
    "system volume information",
    "thumbs.db",
    "~snapshot",
];
/// The beginnings of more such names.
const HARMLESS_STARTS: [&str; 5] = ["._", ".fuse_hidden", ".keep_", ".nfs", ".trash"];

fn is_harmless(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    HARMLESS.contains(&name.as_str()) || HARMLESS_STARTS.iter().any(|start| name.starts_with(start))
}

/// Returns why a directory does not count as empty, or `None` if it does.
pub(crate) fn occupied(dir: &Path) -> std::io::Result<Option<String>> {
    occupied_beside(dir, |name| {
        identity::BEFORE_DATA.contains(&name) || layout::TAKEOVER_FILES.contains(&name)
    })
}

/// Like [`occupied`], for a directory in which some names are expected.
pub fn occupied_beside(
    dir: &Path,
    is_expected: impl Fn(&str) -> bool,
) -> std::io::Result<Option<String>> {
    if dir.join(OF_MINIO).exists() {
        return Ok(Some(advice(dir)));
    }
    let entries = std::fs::read_dir(dir)?.flatten();
    let mut names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let foreign = names.find(|name| !is_expected(name) && !is_harmless(name));
    Ok(foreign.map(|name| {
        format!("it is not empty and not a directory of cairn: it contains {name:?}. Name an empty directory, for example a new one inside of it")
    }))
}

/// Returns why a start would refuse a directory that Cairn does not use yet.
#[must_use]
pub fn obstacle(dir: &Path) -> Option<String> {
    if !lacks_identity(dir) || node_dir::is_node_dir(dir) {
        return None;
    }
    fstab::obstacle(dir).or_else(|| occupied(dir).ok().flatten())
}

/// Checks that a directory that is about to get its first data is on the intended disk.
///
/// # Errors
/// The directory is below an entry of `/etc/fstab` that is not mounted.
pub fn check_mounted(dir: &Path) -> Result<(), Fatal> {
    fstab::obstacle(dir).map_or(Ok(()), |why| Err(Fatal::new(dir.display(), why)))
}

/// Refuses directories with foreign files. A process checks this before it uses up a token and writes its identity.
pub fn check_empty(dirs: &[PathBuf]) -> Result<(), Fatal> {
    let refusal = |dir: &PathBuf| Some(Fatal::new(dir.display(), obstacle(dir)?));
    dirs.iter().find_map(refusal).map_or(Ok(()), Err)
}

/// Whether no start has taken the directory. A damaged or inaccessible identity gets its own error later.
pub fn lacks_identity(dir: &Path) -> bool {
    matches!(dir.join(identity::FILE).try_exists(), Ok(false))
        && matches!(identity::find(dir), Ok(None))
}

/// The error of a start that finds no store and may not create one.
pub fn forbidden(dirs: &[PathBuf]) -> Fatal {
    let names: Vec<_> = dirs.iter().map(|dir| dir.to_string_lossy()).collect();
    let why = "there is no store here, and --no-new-store (CAIRN_NO_NEW_STORE) forbids a new one. Mount the disks and start again. If they are new, start once without this option";
    Fatal::new(names.join(", "), why)
}

/// The folder of the store in the volume. MinIO ignores it, because no bucket can have this name.
pub const STORE: &str = ".cairn";

/// How to leave a MinIO whose volume cannot be taken over.
pub const OVER_NETWORK: &str = "keep MinIO running, start Cairn on an empty directory with --import-private-addresses, set CAIRN_SOURCE_ACCESS_KEY and CAIRN_SOURCE_SECRET_KEY to the keys of MinIO, and run `cairn admin import --from http://MINIO:9000 --all --dir NEW_DIRECTORY`";

/// Says what to do with a directory that has the files of MinIO.
pub fn advice(dir: &Path) -> String {
    format!(
        "it has the data of MinIO ({SYSTEM_FOLDER}). If this is MinIO's only drive, stop MinIO and run `cairn server {} --from-minio`, which serves and imports the data without changing MinIO's files. Otherwise {OVER_NETWORK}",
        files::pasteable(dir)
    )
}

/// Returns the data directory that `dir` stands for: the store inside a volume of MinIO, or `dir` itself.
#[must_use]
pub fn store_dir(dir: &Path) -> PathBuf {
    let store = dir.join(STORE);
    if store.is_dir() && lacks_identity(dir) {
        store
    } else {
        dir.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn harmless_entries_are_no_obstacle_and_others_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let after = |name: &str| {
            std::fs::create_dir(dir.path().join(name)).unwrap();
            obstacle(dir.path())
        };
        for name in [
            ".snapshot",
            "@eaDir",
            ".DS_Store",
            ".Trash-1000",
            "$RECYCLE.BIN",
            ".gitkeep",
        ] {
            assert_eq!(after(name), None);
        }
        assert!(after(".ssh").unwrap().contains("\".ssh\""));
        assert!(after(OF_MINIO).unwrap().contains("cairn admin import"));
    }
}
