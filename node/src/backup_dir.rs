//! The directory of an incremental backup of the metadata. It has one checkpoint, in the form in which voters keep theirs.
//!
//! ```text
//!   cairn-backup   the cluster, and the voter whose tables these are
//!   snapshots/     the manifest and the tables
//! ```

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_metadata::restore::Unpacking;
use cairn_metadata::snapshot::{CheckpointManifest, Shelf, checkpoint_number, table_name};
use cairn_model::limits::{CHECKPOINT_MANIFEST_LEN_MAX, WIRE_PAYLOAD_MAX};
use cairn_world::real::{OsEntropy, RealDisk};
use cairn_world::{Disk, DiskLock, Entropy as _};

use crate::backup_file::BackupFile;
use crate::data_dirs::SHARDS;
use crate::{Fatal, files};

const SOURCE: &str = "cairn-backup";
const FOLDER: &str = "snapshots";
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
        let manifest = remote.manifest()?;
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

    fn shelf_for(&mut self, manifest: &CheckpointManifest) -> Result<Shelf, Fatal> {
        let fail = |error: &dyn std::fmt::Display| Fatal::new(self.path.display(), error);
        let cluster_id = manifest.cluster_id;
        if self
            .source
            .is_some_and(|source| source.cluster_id != cluster_id)
        {
            return Err(fail(
                &"it has the backup of another store: name a new directory",
            ));
        }
        let voter = manifest.origin.voter;
        let source = self.source.insert(Source { cluster_id, voter });
        let written = files::replace(
            &self.path.join(SOURCE),
            source.text().as_bytes(),
            files::SECRET,
        );
        written.map_err(|error| fail(&error))?;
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
        let body = (self.requests)(&format!(
            "/v1/backup/checkpoint?id={id}&length={length}&offset={offset}&voter={voter}"
        ))?;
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

/// The manifest of the checkpoint in a directory.
pub(crate) fn newest_manifest(dir: &Path) -> Result<CheckpointManifest, Fatal> {
    let folder = dir.join(FOLDER);
    let none = || {
        Fatal::new(
            dir.display(),
            "it has no complete backup that `cairn admin backup --incremental` has written",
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

/// Passes the checkpoint in a directory to a restore. The directory is only read.
pub(crate) fn unpack(dir: &Path, to: &mut Unpacking) -> Result<(), Fatal> {
    let (folder, manifest) = (dir.join(FOLDER), newest_manifest(dir)?);
    to.write(manifest.as_bytes())
        .map_err(|error| Fatal::new(dir.display(), error))?;
    let mut piece = vec![0; WIRE_PAYLOAD_MAX as usize];
    for path in manifest.sums().map(|sum| folder.join(table_name(sum))) {
        let unreadable = |error| Fatal::new(path.display(), error);
        let mut table = File::open(&path).map_err(unreadable)?;
        while let len @ 1.. = table.read(&mut piece).map_err(unreadable)? {
            let written = to.write(piece.get(..len).unwrap_or_default());
            written.map_err(|error| Fatal::new(dir.display(), error))?;
        }
    }
    Ok(())
}
