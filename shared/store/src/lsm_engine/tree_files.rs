//! The files of one version of a tree. lsm-tree removes none of them while it is held here.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek};
use std::path::Path;

use lsm_tree::{AbstractTree, BlobFile, Table};

use super::files::at;
use super::trees::Tree;
use crate::{StoredTable, TableSum};

/// The folder of a tree's tables.
pub(super) const TABLES: &str = "tables";
/// The folder of its blob files.
pub(super) const BLOBS: &str = "blobs";

/// The name of a file in its tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileName {
    Table(u64),
    Blobs(u64),
}

impl FileName {
    /// The path below the directory of the tree.
    pub(super) fn in_tree(self) -> String {
        match self {
            Self::Table(id) => format!("{TABLES}/{id}"),
            Self::Blobs(id) => format!("{BLOBS}/{id}"),
        }
    }

    /// The name of the link with which a checkpoint keeps the file.
    pub(super) fn kept(self) -> String {
        match self {
            Self::Table(id) => id.to_string(),
            Self::Blobs(id) => format!("{BLOBS}-{id}"),
        }
    }
}

/// A file of a tree.
pub(super) enum TreeFile {
    Table(Table),
    Blobs(BlobFile),
}

impl TreeFile {
    pub(super) fn name(&self) -> FileName {
        match self {
            Self::Table(table) => FileName::Table(table.id()),
            Self::Blobs(file) => FileName::Blobs(file.id()),
        }
    }

    fn path(&self) -> &Path {
        match self {
            Self::Table(table) => &table.path,
            Self::Blobs(file) => file.path(),
        }
    }
}

impl StoredTable for TreeFile {
    fn sum(&self) -> TableSum {
        match self {
            Self::Table(table) => TableSum(table.checksum().into_u128()),
            Self::Blobs(file) => TableSum(file.checksum().into_u128()),
        }
    }

    fn size(&self) -> io::Result<u64> {
        Ok(at(self.path(), fs::metadata(self.path()))?.len())
    }

    fn open(&self) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(at(self.path(), File::open(self.path()))?))
    }

    /// The file is written in place, so that open descriptors and hard links see the repair.
    fn repair(&self, good: &mut dyn Read) -> io::Result<()> {
        let mut overwrite = || {
            let mut file = OpenOptions::new().write(true).open(self.path())?;
            self.sum().copy(good, &mut file)?;
            let len = file.stream_position()?;
            file.set_len(len)?;
            file.sync_all()
        };
        at(self.path(), overwrite())
    }
}

/// One version of a tree.
pub(super) struct TreeVersion {
    pub(super) name: String,
    pub(super) id: u64,
    /// Newest first. The tables of a run do not overlap, and are in the order of their keys.
    pub(super) runs: Vec<Vec<Table>>,
    pub(super) blob_files: BTreeMap<u64, BlobFile>,
}

impl TreeVersion {
    /// The current version of a tree.
    pub(super) fn of(tree: &Tree) -> Self {
        let version = tree.lsm.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        let blob_files = version.blob_files.iter();
        Self {
            name: tree.name.clone(),
            id: version.id(),
            runs: runs.map(|run| run.iter().cloned().collect()).collect(),
            blob_files: blob_files.map(|file| (file.id(), file.clone())).collect(),
        }
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.runs.iter().flatten()
    }

    /// The tables, and then the blob files.
    pub(super) fn files(&self) -> impl Iterator<Item = TreeFile> {
        let blob_files = self.blob_files.values().cloned().map(TreeFile::Blobs);
        self.tables()
            .cloned()
            .map(TreeFile::Table)
            .chain(blob_files)
    }
}
