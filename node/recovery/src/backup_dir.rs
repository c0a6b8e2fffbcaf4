//! The directory of an incremental backup of the metadata. It has one checkpoint, in the form in which voters keep theirs.
//!
//! ```text
//!   cairn-backup   the cluster, and the voter whose tables these are
//!   snapshots/     the manifest and the tables
//!   full-after-N   a full backup that is newer than the checkpoint with the number N
//! ```
//!
//! A voter needs free space to make a checkpoint, but none to send its rows. So while its disk is full, the directory gets a
//! full backup. The tables stay for the next checkpoint, whose number ends the validity of that file.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_api::route::Route;
use cairn_api::routes;
use cairn_dirs::layout::SHARDS;
use cairn_host::{Fatal, files};
use cairn_metadata::snapshot::{
    CheckpointManifest, Shelf, checkpoint_number, read_head, table_name,
};
use cairn_model::limits::{CHECKPOINT_MANIFEST_LEN_MAX, WIRE_PAYLOAD_MAX};
use cairn_world::real::{OsEntropy, RealDisk};
use cairn_world::{Disk, DiskLock, Entropy as _, ErrorMessage, is_shortage};

use crate::backup_file::BackupFile;

pub(super) const SOURCE: &str = "cairn-backup";
const FOLDER: &str = "snapshots";
const FULL: &str = "full-after";
const FAILED: &str = "the backup failed";

/// Sends a GET request with this path and query to the store, and returns the body of the answer.
pub type BackupRequests<'a> = dyn Fn(&str) -> Result<Box<dyn Read>, Fatal> + 'a;

/// Where the tables in a directory come from.
#[derive(Clone, Copy)]
struct Source {
    cluster_id: [u8; 16],
    voter: u64,
}

impl Source {
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.trim_start_matches('\u{feff}').split_whitespace();
        Some(Self {
            cluster_id: u128::from_str_radix(words.next()?, 16).ok()?.to_be_bytes(),
            voter: u64::from_str_radix(words.next()?, 16).ok()?,
        })
    }

    fn text(self) -> String {
        format!(
            "{:032x} {:016x}\n",
            u128::from_be_bytes(self.cluster_id),
            self.voter
        )
    }
}

/// A directory that is locked for a backup.
pub struct BackupDir {
    path: PathBuf,
    disk: Arc<dyn Disk>,
    source: Option<Source>,
    /// It remembers which tables are damaged from one attempt to the next.
    shelf: Option<Shelf>,
    transferred: u64,
    _lock: Box<dyn DiskLock>,
}

impl BackupDir {
    /// Opens the directory, or creates it.
    ///
    /// # Errors
    /// It is used by another backup or for something else, or cannot be written.
    pub fn open(path: &Path) -> Result<Self, Fatal> {
        let fail = |error: io::Error| Fatal::new(path.display(), error);
        let source = match read_at_most(&path.join(SOURCE), 256) {
            Ok(bytes) => Source::parse(&String::from_utf8_lossy(&bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(fail(error)),
        };
        if source.is_none() && path.join(FOLDER).exists() {
            let why = format!(
                "it has a folder {FOLDER}, but no valid file {SOURCE}: name a new directory, or one with an incremental backup"
            );
            return Err(Fatal::new(path.display(), why));
        }
        if path.join(SHARDS).is_dir() {
            return Err(Fatal::new(
                path.display(),
                "it is a data directory: name a directory on another disk",
            ));
        }
        files::create_dir(path)?;
        let disk = RealDisk::open(path).map_err(fail)?;
        let lock = disk.lock("lock").map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => {
                Fatal::new(path.display(), "another backup is writing to it")
            }
            _ => fail(error),
        })?;
        Ok(Self {
            path: path.to_owned(),
            disk: Arc::new(disk),
            source,
            shelf: None,
            transferred: 0,
            _lock: lock,
        })
    }

    /// The bytes of tables that all attempts have received.
    #[must_use]
    pub fn transferred(&self) -> u64 {
        self.transferred
    }

    /// Whether the store has answered an attempt with a checkpoint that belongs here.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.shelf.is_some()
    }

    /// Replaces the backup with a new one, and returns its length. After a failure the old one is still complete, and the next
    /// attempt keeps the tables that have arrived.
    ///
    /// # Errors
    /// The store, the connection or the disk failed, or the directory belongs to another cluster.
    pub fn update(&mut self, requests: &BackupRequests<'_>) -> Result<u64, Fatal> {
        let mut remote = RemoteCheckpoint {
            requests,
            id: OsEntropy.next_u64(),
            voter: self.source.map_or(0, |source| source.voter),
        };
        let manifest = match remote.manifest() {
            // A server sends only the text of its error.
            Err(error) if is_shortage(&ErrorMessage::parse(error.to_string())) => {
                return self.copy_rows(requests);
            }
            manifest => manifest?,
        };
        let outdated = full_backup_in(&self.path);
        remote.voter = manifest.origin.voter;
        let shelf = self.shelf_for(&manifest)?;
        let fail = |error| Fatal::new(self.path.display(), error);
        let mut incoming = shelf.receive().map_err(fail)?;
        incoming.write(manifest.as_bytes()).map_err(fail)?;
        while incoming.lacking() > 0 {
            remote.read(incoming.len(), incoming.lacking(), |part| {
                self.transferred += part.len() as u64;
                incoming.write(part).map_err(fail)
            })?;
        }
        let new = incoming.finish().map_err(fail)?;
        if outdated.exists() {
            let removed = fs::remove_file(&outdated).and_then(|()| files::sync_parent(&outdated));
            removed.map_err(|error| Fatal::new(outdated.display(), error))?;
        }
        // After a restore, an older backup can have the later entry.
        for old in shelf
            .snapshots()
            .iter()
            .filter(|old| old.name() != new.name())
        {
            shelf.distrust(old);
        }
        shelf.prune(1).map_err(fail)?;
        Ok(new.len())
    }

    /// Adds a full backup, and returns its length.
    fn copy_rows(&mut self, requests: &BackupRequests<'_>) -> Result<u64, Fatal> {
        let (file, partial) = (
            full_backup_in(&self.path),
            files::temporary(&self.path.join(FULL)),
        );
        let fail = |error: io::Error| Fatal::new(partial.display(), error);
        let mut copy = || {
            let mut options = File::options();
            options
                .write(true)
                .create(true)
                .truncate(true)
                .mode(files::SECRET);
            let mut to = options.open(&partial).map_err(fail)?;
            let len = io::copy(&mut requests(&routes::Backup.target())?, &mut to).map_err(fail)?;
            to.sync_all().map_err(fail)?;
            let cluster_id = verify(File::open(&partial).map_err(fail)?)?;
            self.claim(cluster_id, self.source.map_or(0, |source| source.voter))?;
            fs::rename(&partial, &file).map_err(fail)?;
            files::sync_parent(&file).map_err(fail)?;
            self.transferred += len;
            Ok(len)
        };
        copy().inspect_err(|_| drop(fs::remove_file(&partial)))
    }

    /// Notes the source of the backup, unless the directory belongs to another cluster.
    fn claim(&mut self, cluster_id: [u8; 16], voter: u64) -> Result<(), Fatal> {
        let fail = |error: &dyn std::fmt::Display| Fatal::new(self.path.display(), error);
        if self
            .source
            .is_some_and(|source| source.cluster_id != cluster_id)
        {
            return Err(fail(
                &"it has the backup of another store: name a new directory",
            ));
        }
        let source = self.source.insert(Source { cluster_id, voter });
        let written = files::replace(
            &self.path.join(SOURCE),
            source.text().as_bytes(),
            files::SECRET,
        );
        written.map_err(|error| fail(&error))
    }

    fn shelf_for(&mut self, manifest: &CheckpointManifest) -> Result<Shelf, Fatal> {
        let cluster_id = manifest.cluster_id;
        self.claim(cluster_id, manifest.origin.voter)?;
        let fail = |error: &dyn std::fmt::Display| Fatal::new(self.path.display(), error);
        if let Some(shelf) = &self.shelf {
            return Ok(shelf.clone());
        }
        // Only the owner may read it, because the tables contain the names of all objects.
        files::create_dir(&self.path.join(FOLDER))?;
        let shelf =
            Shelf::open(self.disk.clone(), FOLDER, cluster_id).map_err(|error| fail(&error))?;
        Ok(self.shelf.insert(shelf).clone())
    }
}

/// One checkpoint of a running store.
struct RemoteCheckpoint<'a> {
    requests: &'a BackupRequests<'a>,
    id: u64,
    voter: u64,
}

impl RemoteCheckpoint<'_> {
    /// Passes exactly `length` bytes to `take`.
    fn read(
        &self,
        offset: u64,
        length: u64,
        mut take: impl FnMut(&[u8]) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        let Self { id, voter, .. } = self;
        let route = routes::BackupCheckpoint::new()
            .id(*id)
            .length(length)
            .offset(offset)
            .voter(*voter);
        let body = (self.requests)(&route.target())?;
        let fail = |error| Fatal::new(FAILED, error);
        let wrong_length = || Fatal::new(FAILED, "the store has sent a wrong number of bytes");
        let mut parts = BackupFile::open(body).map_err(fail)?;
        let mut left = length;
        while let Some(part) = parts.next_part().map_err(fail)? {
            left = left
                .checked_sub(part.len() as u64)
                .ok_or_else(wrong_length)?;
            take(&part)?;
        }
        if left == 0 {
            Ok(())
        } else {
            Err(wrong_length())
        }
    }

    fn manifest(&self) -> Result<CheckpointManifest, Fatal> {
        let fill = |bytes: &mut Vec<u8>, len: usize| {
            self.read(bytes.len() as u64, (len - bytes.len()) as u64, |part| {
                bytes.extend(part);
                Ok(())
            })
        };
        let mut bytes = Vec::new();
        fill(&mut bytes, CheckpointManifest::HEAD_LEN)?;
        let len = CheckpointManifest::len_of(&bytes);
        let len = len.map_err(|_| {
            Fatal::new(
                FAILED,
                "the store has sent no checkpoint: upgrade all of its processes",
            )
        })?;
        fill(&mut bytes, len)?;
        CheckpointManifest::decode(bytes).map_err(|why| Fatal::new(FAILED, why))
    }
}

fn read_at_most(path: &Path, longest: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(longest).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a whole full backup, and returns its cluster.
fn verify(file: File) -> Result<[u8; 16], Fatal> {
    let fail = |error| Fatal::new(FAILED, error);
    let (mut parts, mut first) = (
        BackupFile::open(BufReader::new(file)).map_err(fail)?,
        Vec::new(),
    );
    while let Some(part) = parts.next_part().map_err(fail)? {
        if first.is_empty() {
            first = part;
        }
    }
    let head = read_head(&first).ok_or_else(|| Fatal::new(FAILED, "its header is damaged"))?;
    Ok(head.0)
}

/// The path of the full backup that would be newer than the checkpoint in a directory.
fn full_backup_in(dir: &Path) -> PathBuf {
    let entries = fs::read_dir(dir.join(FOLDER))
        .into_iter()
        .flatten()
        .flatten();
    let numbers = entries.filter_map(|entry| checkpoint_number(entry.file_name().to_str()?));
    match numbers.max() {
        Some(newest) => dir.join(format!("{FULL}-{newest}")),
        None => dir.join(format!("{FULL}-none")),
    }
}

/// Returns the path with the newest state of a backup: the full backup in its directory, or else `backup` itself.
#[must_use]
pub fn newest_state(backup: &Path) -> PathBuf {
    let full = full_backup_in(backup);
    if full.is_file() {
        full
    } else {
        backup.to_owned()
    }
}

/// The manifest of the checkpoint in a directory.
fn newest_manifest(dir: &Path) -> Result<CheckpointManifest, Fatal> {
    let folder = dir.join(FOLDER);
    let none = || {
        Fatal::new(
            dir.display(),
            "it has no finished backup from `cairn backup create` or `cairn admin backup --incremental`",
        )
    };
    let entries = fs::read_dir(&folder).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => none(),
        _ => Fatal::new(folder.display(), error),
    })?;
    let names = entries
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok());
    let manifests = names.filter(|name| checkpoint_number(name).is_some());
    let path = folder.join(
        manifests
            .max_by_key(|name| checkpoint_number(name))
            .ok_or_else(none)?,
    );
    let fail = |error: &dyn std::fmt::Display| Fatal::new(path.display(), error);
    let bytes = read_at_most(&path, CHECKPOINT_MANIFEST_LEN_MAX).map_err(|error| fail(&error))?;
    CheckpointManifest::decode(bytes).map_err(|why| fail(&why))
}

/// Reads the tables of the checkpoint in a directory, in the order of its manifest.
pub(super) struct CheckpointParts {
    tables: VecDeque<PathBuf>,
    /// The position in the first of them.
    offset: u64,
}

impl CheckpointParts {
    /// Also returns the bytes of the manifest.
    pub(super) fn open(dir: &Path) -> Result<(Vec<u8>, Self), Fatal> {
        let (folder, manifest) = (dir.join(FOLDER), newest_manifest(dir)?);
        let tables = manifest
            .sums()
            .map(|sum| folder.join(table_name(sum)))
            .collect();
        Ok((manifest.as_bytes().to_vec(), Self { tables, offset: 0 }))
    }

    pub(super) fn next_part(&mut self) -> Result<Option<Vec<u8>>, Fatal> {
        let mut part = vec![0; WIRE_PAYLOAD_MAX as usize];
        while let Some(path) = self.tables.front() {
            let read = File::open(path).and_then(|table| table.read_at(&mut part, self.offset));
            if let len @ 1.. = read.map_err(|error| Fatal::new(path.display(), error))? {
                self.offset += len as u64;
                part.truncate(len);
                return Ok(Some(part));
            }
            self.tables.pop_front();
            self.offset = 0;
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::empty_backup;

    #[test]
    fn a_full_backup_is_replaced_only_by_a_complete_one_of_the_same_store() {
        let dir = tempfile::tempdir().unwrap();
        let mut backups = BackupDir::open(dir.path()).unwrap();
        let mut receive =
            |file: &[u8]| backups.copy_rows(&|_| Ok(Box::new(io::Cursor::new(file.to_vec()))));
        let first = empty_backup([1; 16]);
        receive(&first).unwrap();
        let count = || fs::read_dir(dir.path()).unwrap().count();
        let files = count();
        for refused in [&first[..first.len() - 1], &empty_backup([2; 16])] {
            assert!(receive(refused).is_err());
            assert_eq!(fs::read(newest_state(dir.path())).unwrap(), first);
            assert_eq!(count(), files);
        }
    }
}
