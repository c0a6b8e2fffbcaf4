//! Deletes the contents of the directory of a removed disk, and of all directories of a removed voter.
//!
//! | mark | names | is written |
//! |---|---|---|
//! | `cairn-removed` | the disk | after its metadata and keys are deleted, so that nothing puts them back |
//! | `cairn-removed` | the node | first, so that no start mistakes the remains for a store |
//! | `cairn-erased` | either | last, and only if no segment is left |

use std::io;
use std::path::{Path, PathBuf};

use cairn_host::{Fatal, dir_probe, files};
use cairn_model::DiskId;
use cairn_storage_node::VolumeIdentity;

use crate::identity::{self, node_dir};
use crate::{index_pointer, layout, master_key};

/// The file that marks a directory without shards, metadata and keys.
const ERASED: &str = "cairn-erased";
const REMOVED: &str = "cairn-removed";
const SEGMENTS: &str = "segments";
const OF_NODE: &str = "node\n";

/// The disk whose shards are in a data directory.
#[must_use]
pub fn disk_in(dir: &Path) -> Option<DiskId> {
    Some(VolumeIdentity::read(&dir.join(layout::SHARDS))?.disk)
}

fn mark_in(dir: &Path) -> Option<String> {
    files::read_text(&dir.join(REMOVED)).ok()
}

fn mark(dir: &Path, name: &str, text: &str) -> Result<(), Fatal> {
    let path = dir.join(name);
    files::replace(&path, text.as_bytes(), files::OPEN)
        .map_err(|error| Fatal::new(path.display(), error))
}

/// Whether the disk in a data directory was removed, and has lost its keys. The mark does not apply to a later disk in that directory.
#[must_use]
pub fn is_removed(dir: &Path) -> bool {
    mark_in(dir).is_some_and(|mark| disk_in(dir).is_some_and(|disk| mark == format!("{disk}\n")))
}

/// Whether a directory is completely erased after the removal of its node.
#[must_use]
pub fn is_node_erased(dir: &Path) -> bool {
    files::read_text(&dir.join(ERASED)).is_ok_and(|mark| mark == OF_NODE)
}

/// Deletes the metadata and the keys on a removed disk. Some of the `others` must have the metadata and the identity.
/// `key_file` is the value of `--master-key-file`.
pub fn erase_secrets(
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
    require_disk(dir, disk)?;
    erase(dir, key_file)?;
    mark(dir, REMOVED, &format!("{disk}\n"))?;
    mark_if_erased(dir)
}

/// Deletes the segments and the index of a removed disk. The disk must be closed, and the store must need none of its shards.
/// The identity stays, so that a start does not take the directory for a new disk.
pub fn erase_shards(dir: &Path, disk: DiskId) -> Result<(), Fatal> {
    require_disk(dir, disk)?;
    remove_matching(dir, |name| {
        // `index.damaged` is an index that was set aside.
        name.split('.').next() == Some(layout::INDEX) || name == index_pointer::POINTER
    })?;
    remove_matching(&dir.join(layout::SHARDS).join(SEGMENTS), |_| true)?;
    mark_if_erased(dir)
}

/// Removes an outdated mark from the directory of a disk that is in use. The operator can put a new disk into an erased directory.
pub fn unmark(dir: &Path) {
    let path = dir.join(ERASED);
    if path.exists()
        && let Err(error) = files::remove(&path)
    {
        tracing::warn!(path = %path.display(), %error, "this directory has shards again, but its mark could not be removed");
    }
}

/// The disk may have been unmounted or exchanged since the start.
fn require_disk(dir: &Path, disk: DiskId) -> Result<(), Fatal> {
    if disk_in(dir) == Some(disk) {
        return Ok(());
    }
    let why = "the removed disk cannot be read here any more";
    Err(Fatal::new(dir.display(), why))
}

fn mark_if_erased(dir: &Path) -> Result<(), Fatal> {
    let has_segments = match std::fs::read_dir(dir.join(layout::SHARDS).join(SEGMENTS)) {
        Ok(mut files) => files.next().is_some(),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    };
    match mark_in(dir) {
        Some(text) if !has_segments && (text == OF_NODE || is_removed(dir)) => {
            mark(dir, ERASED, &text)
        }
        _ => Ok(()),
    }
}

/// Deletes the metadata and the keys of a removed voter, whose metadata is closed. Shards that are still there stay, because
/// the node can no longer check that the store has them. A directory that fails does not stop the others.
pub fn erase_node(dirs: &[PathBuf], key_file: Option<&Path>) -> Result<(), Fatal> {
    let marked = dirs.iter().map(|dir| mark(dir, REMOVED, OF_NODE));
    let erased = (dirs.iter()).map(|dir| erase(dir, key_file).and_then(|()| mark_if_erased(dir)));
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
