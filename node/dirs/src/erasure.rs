//! Deletes the metadata and the secrets in the directory of a removed disk, and in all directories of a removed voter.
//!
//! A mark in the directory says what was erased. The mark of a disk is written last, so it shows that the erasure is complete.
//! The mark of a node is written first, so that no start mistakes the remains for a store.

use std::io;
use std::path::{Path, PathBuf};

use cairn_host::{Fatal, dir_probe, files};
use cairn_model::DiskId;
use cairn_storage_node::VolumeIdentity;

use crate::identity::{self, node_dir};
use crate::{layout, master_key};

/// The file that marks an erased directory.
pub const MARK: &str = "cairn-erased";
const OF_NODE: &str = "node\n";

/// The disk whose shards are in a data directory.
#[must_use]
pub fn disk_in(dir: &Path) -> Option<DiskId> {
    Some(VolumeIdentity::read(&dir.join(layout::SHARDS))?.disk)
}

fn mark_in(dir: &Path) -> Option<String> {
    files::read_text(&dir.join(MARK)).ok()
}

fn mark(dir: &Path, text: &str) -> Result<(), Fatal> {
    let path = dir.join(MARK);
    files::replace(&path, text.as_bytes(), files::OPEN)
        .map_err(|error| Fatal::new(path.display(), error))
}

/// Whether the disk in a data directory was removed and erased. The mark does not apply to a later disk in that directory.
#[must_use]
pub fn is_erased(dir: &Path) -> bool {
    mark_in(dir).is_some_and(|mark| disk_in(dir).is_some_and(|disk| mark == format!("{disk}\n")))
}

/// Erases the directory of a removed disk. Some of the `others` must have the metadata and the identity. `key_file` is the
/// value of `--master-key-file`.
pub fn erase_disk(
    dir: &Path,
    disk: DiskId,
    others: &[PathBuf],
    key_file: Option<&Path>,
) -> Result<(), Fatal> {
    let key_in = |dir: &Path| master_key::read(dir).ok().flatten();
    if let Some(key) = key_in(dir).filter(|_| identity::sealed::supplied().is_none())
        && !others
            .iter()
            .any(|other| key_in(other).is_some_and(|copy| copy.with(&key) == copy))
    {
        return Err(Fatal::new(
            dir.display(),
            "no other directory has the master key",
        ));
    }
    if disk_in(dir) != Some(disk) {
        let why = "the removed disk cannot be read here any more";
        return Err(Fatal::new(dir.display(), why));
    }
    erase(dir, key_file)?;
    mark(dir, &format!("{disk}\n"))
}

/// Erases the directories of a removed voter, whose metadata is closed. A directory that fails does not stop the others.
pub fn erase_node(dirs: &[PathBuf], key_file: Option<&Path>) -> Result<(), Fatal> {
    let marked = dirs.iter().map(|dir| mark(dir, OF_NODE));
    let erased = dirs.iter().map(|dir| erase(dir, key_file));
    let errors: Vec<Fatal> = marked.chain(erased).filter_map(Result::err).collect();
    errors.into_iter().next().map_or(Ok(()), Err)
}

/// Refuses a start on directories of a removed voter, and completes their erasure if that was interrupted.
pub fn refuse_removed_node(dirs: &[PathBuf], key_file: Option<&Path>) -> Result<(), Fatal> {
    let mut removed = dirs.to_vec();
    removed.retain(|dir| mark_in(dir).is_some_and(|mark| mark == OF_NODE));
    let Some(first) = removed.first() else {
        return Ok(());
    };
    erase_node(&removed, key_file)?;
    let why = "its node was removed from the cluster, and its metadata and keys are erased. To use the machine again, empty its directories and join with a new token";
    Err(Fatal::new(first.display(), why))
}

fn erase(dir: &Path, key_file: Option<&Path>) -> Result<(), Fatal> {
    if key_file.is_some_and(|file| identity::place(file).starts_with(identity::place(dir))) {
        let why = "it contains the file of --master-key-file, so nothing was erased. Move that file, and restart";
        return Err(Fatal::new(dir.display(), why));
    }
    let tls = dir.join(layout::TLS);
    if tls.exists() {
        remove_matching(&tls, |name| name.starts_with(layout::KEY))?;
    }
    remove_matching(dir, |name| {
        let folders = [
            layout::METADATA,
            layout::PUT_ASIDE,
            layout::UNPACKED,
            node_dir::DIR,
        ];
        let files = [
            master_key::FILE,
            layout::ROOT_CREDENTIALS,
            layout::SEALED_ROOT_KEYS,
        ];
        folders.contains(&name) || files.iter().any(|file| name.starts_with(file))
    })
}

/// Durably removes the files and folders in `dir` whose names match.
pub(crate) fn remove_matching(dir: &Path, matches: fn(&str) -> bool) -> Result<(), Fatal> {
    let remove = move |dir: &Path| -> io::Result<()> {
        for entry in std::fs::read_dir(dir)? {
            let entry = entry?;
            if !matches(&entry.file_name().to_string_lossy()) {
                continue;
            }
            if entry.file_type()?.is_dir() {
                std::fs::remove_dir_all(entry.path())?;
            } else {
                std::fs::remove_file(entry.path())?;
            }
            files::sync_parent(&entry.path())?;
        }
        Ok(())
    };
    dir_probe::call(dir, remove).map_err(|error| Fatal::new(dir.display(), error))
}
