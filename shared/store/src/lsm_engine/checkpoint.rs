//! The state of a store after a crash: all trees at one point in time.
//!
//! A tree replaces the list of its tables in one step, but two trees cannot do so together. A
//! checkpoint therefore copies the two small files in which each tree lists its tables. It keeps
//! the tables themselves with hard links, so that later merges cannot remove them.
//!
//! ```text
//! checkpoint       this record and its CRC-64/NVME, replaced by renaming
//! kept/rows/17     a table of the checkpoint
//! rows/current     the current version of the tree  ┐
//! rows/v5          the tables of that version       ├ files of lsm-tree
//! rows/tables/17   a table                          ┘
//! ```

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use cairn_world::lock;
use crc_fast::CrcAlgorithm::Crc64Nvme;
use lsm_tree::AbstractTree;
use prost::Message;

use super::files::{self, link, replace, sync_dir, write};
use super::foreign;
use super::saved::SavedTables;
use super::tree_files::{BLOBS, FileName, TABLES, TreeVersion};
use super::trees::{Tree, Trees};
use crate::{StoredTable, TableSum};

pub(super) const NAME: &str = "checkpoint";
const UNFINISHED: &str = "checkpoint.new";
pub(super) const KEPT: &str = "kept";
const CURRENT: &str = "current";

/// The record of a checkpoint.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Checkpoint {
    /// The first sequence number after all rows of the checkpoint.
    #[prost(uint64, tag = "1")]
    pub(super) next: u64,
    #[prost(message, repeated, tag = "2")]
    trees: Vec<TreeFiles>,
}

/// A version of a tree.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct TreeFiles {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(uint64, tag = "2")]
    version: u64,
    /// The contents of the file that names the version.
    #[prost(bytes = "vec", tag = "3")]
    current: Vec<u8>,
    /// The contents of the file of the version.
    #[prost(bytes = "vec", tag = "4")]
    manifest: Vec<u8>,
    #[prost(uint64, repeated, tag = "5")]
    tables: Vec<u64>,
    #[prost(uint64, repeated, tag = "6")]
    blob_files: Vec<u64>,
    /// The sums of the tables and then of the blob files, with 16 bytes each. Earlier builds wrote none.
    #[prost(bytes = "vec", tag = "7")]
    sums: Vec<u8>,
}

/// A checkpoint that was just made.
pub(super) struct SavedCheckpoint {
    pub(super) record: Vec<u8>,
    pub(super) tables: SavedTables,
}

/// A file that a checkpoint keeps.
pub(super) struct KeptFile {
    /// The path below the directory of the store.
    pub(super) path: PathBuf,
    pub(super) sum: TableSum,
}

impl Checkpoint {
    /// Saves the trees with their current tables. The checkpoint is durable when this returns. No
    /// tree may be flushed at the same time.
    pub(super) fn save(home: &Path, trees: &Trees, next: u64) -> io::Result<SavedCheckpoint> {
        let mut checkpoint = Self {
            next,
            trees: Vec::new(),
        };
        let mut versions = Vec::new();
        for tree in trees.all() {
            let (files, version) = TreeFiles::keep(home, tree)?;
            checkpoint.trees.push(files);
            versions.push(version);
        }
        let record = checkpoint.write(home)?;
        checkpoint.forget_others(home)?;
        let tables = SavedTables::new(versions);
        Ok(SavedCheckpoint { record, tables })
    }

    /// Makes this the last checkpoint in `home`, which must have its files. Returns the record.
    pub(super) fn write(&self, home: &Path) -> io::Result<Vec<u8>> {
        let mut bytes = self.encode_to_vec();
        bytes.extend(crc_fast::checksum(Crc64Nvme, &bytes).to_le_bytes());
        replace(home, UNFINISHED, NAME, &bytes)?;
        Ok(bytes)
    }

    /// The files of all trees.
    pub(super) fn files(&self) -> impl Iterator<Item = KeptFile> {
        self.trees.iter().flat_map(|tree| {
            let files = tree.names().zip(tree.sums.as_chunks().0);
            files.map(|(name, sum)| KeptFile {
                path: Path::new(KEPT).join(&tree.name).join(name.kept()),
                sum: TableSum(u128::from_le_bytes(*sum)),
            })
        })
    }

    /// The last checkpoint in `home`, if there is one.
    pub(super) fn read(home: &Path) -> io::Result<Option<Self>> {
        let bytes = match files::read(&home.join(NAME)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            bytes => bytes?,
        };
        Self::of_record(&bytes).map(Some)
    }

    pub(super) fn of_record(bytes: &[u8]) -> io::Result<Self> {
        let whole = bytes.split_last_chunk().and_then(|(record, sum)| {
            let sound = crc_fast::checksum(Crc64Nvme, record) == u64::from_le_bytes(*sum);
            sound.then(|| Self::decode(record).ok())?
        });
        let damaged = || io::Error::new(ErrorKind::InvalidData, "the checkpoint is damaged");
        whole.ok_or_else(damaged)
    }

    /// The names of the trees.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.trees.iter().map(|tree| tree.name.as_str())
    }

    /// Restores the trees in `home` to the checkpoint. None of them may be open.
    pub(super) fn restore(&self, home: &Path) -> io::Result<()> {
        // An unfinished later checkpoint can have kept tables. Their names will be used again.
        self.forget_others(home)?;
        self.trees.iter().try_for_each(|tree| tree.restore(home))
    }

    /// Removes the links to tables that only other checkpoints need.
    fn forget_others(&self, home: &Path) -> io::Result<()> {
        for tree in &self.trees {
            let tables: BTreeSet<String> = tree.names().map(FileName::kept).collect();
            for kept in files::list(&home.join(KEPT).join(&tree.name))? {
                let name = kept.file_name().and_then(|name| name.to_str());
                let is_other = |name| foreign::is_kept_name(name) && !tables.contains(name);
                if name.is_some_and(is_other) && !kept.is_dir() {
                    files::remove(&kept)?;
                }
            }
        }
        Ok(())
    }
}

impl TreeFiles {
    fn names(&self) -> impl Iterator<Item = FileName> {
        let blob_files = self.blob_files.iter().copied().map(FileName::Blobs);
        self.tables
            .iter()
            .copied()
            .map(FileName::Table)
            .chain(blob_files)
    }

    /// Keeps the tables of a tree. Merges can run at the same time, so it repeats until the files
    /// that it has read belong together.
    fn keep(home: &Path, tree: &Tree) -> io::Result<(Self, TreeVersion)> {
        let (dir, kept) = (home.join(&tree.name), home.join(KEPT).join(&tree.name));
        loop {
            // The files of its tables stay as long as this value is held.
            let version = TreeVersion::of(tree);
            let id = version.id;
            let current = files::read(&dir.join(CURRENT))?;
            let manifest = match files::read(&manifest(&dir, id)) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                manifest => manifest?,
            };
            if !current.starts_with(&id.to_le_bytes()) {
                if tree.lsm.current_version().id() == id {
                    // A merge has failed after it replaced the file. Its next attempt puts that right.
                    let _merging = lock(&tree.merging);
                    if tree.lsm.current_version().id() == id {
                        let cause = lock(&tree.merge_shortage).clone();
                        let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
                        return Err(io::Error::other(format!("a merge is unfinished{cause}")));
                    }
                }
                continue;
            }
            let linked: BTreeSet<PathBuf> = files::list(&kept)?.into_iter().collect();
            let mut sums = Vec::new();
            for file in version.files() {
                sums.extend(file.sum().0.to_le_bytes());
                let to = kept.join(file.name().kept());
                if !linked.contains(&to) {
                    link(&dir.join(file.name().in_tree()), &to)?;
                }
            }
            sync_dir(&kept)?;
            let files = Self {
                name: tree.name.clone(),
                version: id,
                current,
                manifest,
                tables: version.tables().map(lsm_tree::Table::id).collect(),
                blob_files: version.blob_files.keys().copied().collect(),
                sums,
            };
            return Ok((files, version));
        }
    }

    fn restore(&self, home: &Path) -> io::Result<()> {
        let (dir, kept) = (home.join(&self.name), home.join(KEPT).join(&self.name));
        let mut folders = vec![dir.join(TABLES)];
        if !self.blob_files.is_empty() {
            folders.push(dir.join(BLOBS));
        }
        folders.iter().try_for_each(|dir| files::create_dir(dir))?;
        for name in self.names() {
            link(&kept.join(name.kept()), &dir.join(name.in_tree()))?;
        }
        folders.iter().try_for_each(|dir| sync_dir(dir))?;
        let manifest = manifest(&dir, self.version);
        if files::read(&manifest).ok().as_ref() != Some(&self.manifest) {
            write(&manifest, &self.manifest)?;
        }
        if files::read(&dir.join(CURRENT)).ok().as_ref() != Some(&self.current) {
            replace(&dir, "restored", CURRENT, &self.current)?;
        }
        Ok(())
    }
}

/// Prepares `home` for trees that have no checkpoint yet. Files of such trees are left from a store
/// that was never completely created, and are removed.
///
/// # Errors
/// If there are files of another engine.
pub(super) fn begin(home: &Path, names: &[String]) -> io::Result<()> {
    for entry in files::list(home)? {
        let ours = |name: &str| name == KEPT || names.iter().any(|tree| tree == name);
        match entry.file_name().and_then(|name| name.to_str()) {
            Some(name) if ours(name) => files::remove_dir(&entry)?,
            Some(UNFINISHED | super::LOCK) => {}
            Some(name) if foreign::is_name_of_an_engine(name) => {
                let other = format!("{} does not belong to this engine", entry.display());
                return Err(io::Error::new(ErrorKind::InvalidData, other));
            }
            Some(_) | None => {}
        }
    }
    Ok(())
}

/// Creates the directories that checkpoints of these trees need. Their names are durable when this
/// returns.
pub(super) fn make_dirs(home: &Path, names: &[String]) -> io::Result<()> {
    let kept = home.join(KEPT);
    names
        .iter()
        .try_for_each(|name| files::create_dir(&kept.join(name)))
}

/// The directory in which checkpoints keep the files of a tree.
pub(super) fn kept_dir(home: &Path, tree: &str) -> PathBuf {
    home.join(KEPT).join(tree)
}

fn manifest(tree: &Path, version: u64) -> PathBuf {
    tree.join(format!("v{version}"))
}
