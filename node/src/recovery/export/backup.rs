//! Reads the rows in a backup of the metadata: a file, or the directory of an incremental backup.

use std::fs::File;
use std::io::{BufReader, Read as _};
use std::path::Path;

use cairn_metadata::raft::OfflineRows;
use cairn_metadata::snapshot::{Shelf, SnapshotHandle, checkpoint_number, read_head};
use cairn_model::limits::CHECKPOINT_MANIFEST_LEN_MAX;

use super::overlay::Overlay;
use super::scratch::{Scratch, ScratchStores};
use crate::recovery::backup_dir::newest_state;
use crate::recovery::backup_file::BackupFile;

/// The folder of an incremental backup with its checkpoint.
const SNAPSHOTS: &str = "snapshots";
/// The file that marks an incremental backup.
const MARK: &str = "cairn-backup";

type Error = Box<dyn std::error::Error>;

/// Whether a path of the command line is meant as a backup.
pub(crate) fn is_backup(path: &Path) -> bool {
    path.is_file() || path.join(MARK).exists()
}

/// Returns the cluster of a backup, and its rows.
pub(crate) fn open(path: &Path, scratch: &Scratch) -> Result<([u8; 16], OfflineRows), Error> {
    let path = &newest_state(path);
    let (cluster, snapshot) = if path.is_dir() {
        newest_checkpoint(path, scratch)?
    } else {
        unpack(path, scratch)?
    };
    let stores = ScratchStores::over(None, scratch);
    let rows = OfflineRows::of_snapshot(&snapshot, Overlay::empty(scratch), stores)?;
    Ok((cluster, rows))
}

fn unpack(path: &Path, scratch: &Scratch) -> Result<([u8; 16], SnapshotHandle), Error> {
    let mut file = BackupFile::open(BufReader::new(File::open(path)?))?;
    let mut first = Vec::new();
    while first.is_empty() {
        first = file.next_part()?.ok_or("the backup is empty")?;
    }
    let (cluster, _) = read_head(&first).ok_or("the beginning of the backup is damaged")?;
    let mut incoming = Shelf::open(Overlay::empty(scratch), SNAPSHOTS, cluster)?.receive()?;
    incoming.write(&first)?;
    while let Some(part) = file.next_part()? {
        incoming.write(&part)?;
    }
    Ok((cluster, incoming.finish()?))
}

/// After a restore, an older checkpoint can have the later entry, so the numbers of the files decide.
fn newest_checkpoint(dir: &Path, scratch: &Scratch) -> Result<([u8; 16], SnapshotHandle), Error> {
    let none = "it has no complete backup that `cairn admin backup --incremental` has written";
    let disk = Overlay::over(dir.to_owned(), scratch);
    let cluster = cluster_in(&dir.join(SNAPSHOTS)).ok_or(none)?;
    let all = Shelf::open(disk, SNAPSHOTS, cluster)?
        .snapshots()
        .into_iter();
    let newest = all.max_by_key(|snapshot| checkpoint_number(snapshot.name()));
    Ok((cluster, newest.ok_or(none)?))
}

/// The cluster of the checkpoints in a folder.
fn cluster_in(folder: &Path) -> Option<[u8; 16]> {
    let paths = folder.read_dir().ok()?.flatten().map(|entry| entry.path());
    let mut manifests = paths.filter(|path| checkpoint_number(&path.to_string_lossy()).is_some());
    manifests.find_map(|path| {
        let mut manifest = File::open(path).ok()?.take(CHECKPOINT_MANIFEST_LEN_MAX);
        let mut bytes = Vec::new();
        manifest.read_to_end(&mut bytes).ok()?;
        Some(read_head(&bytes)?.0)
    })
}
