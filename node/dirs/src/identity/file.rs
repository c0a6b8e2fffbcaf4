//! The file with the identity of a data directory, and the other files that repeat its two ids.
//!
//! Only files of the same directory count. That another directory lists its path proves nothing, because any disk can
//! be mounted there.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use cairn_host::{Fatal, dir_probe, files};
use cairn_metadata::journal;
use cairn_metadata::raft::RaftSettings;
use cairn_model::{DiskId, NodeId, format_version};
use cairn_storage_node::VolumeIdentity;
use cairn_store::access::is_damage;
use serde::{Deserialize, Serialize};

use super::FILE;
use crate::layout::{self, METADATA, SHARDS};

/// The store and the process that a directory belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The id of the store.
    pub cluster: [u8; 16],
    /// The id of the process in that store.
    pub node: NodeId,
}

impl std::fmt::Display for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "store {} and node {:016x}",
            hex::encode(self.cluster),
            self.node.0
        )
    }
}

/// The contents of the file. The ids are hexadecimal.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Record {
    format: u16,
    cluster: String,
    node: String,
}

/// The state of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileState {
    Intact(Identity),
    Damaged,
    Missing,
}

pub(super) fn state(dir: &Path) -> Result<FileState, Fatal> {
    let text = match files::read_text(&dir.join(FILE)) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(FileState::Missing),
        Err(error) if is_damage(&error) => return Ok(FileState::Damaged),
        Err(error) => return Err(Fatal::new(dir.display(), error)),
    };
    let Ok(record) = toml::from_str::<Record>(&text) else {
        return Ok(FileState::Damaged);
    };
    if record.format != format_version::DIRECTORY {
        return Err(Fatal::new(
            dir.display(),
            "it was written by another version of cairn: start the version that was used last",
        ));
    }
    let ids = DiskId::from_hex(&record.cluster).zip(u64::from_str_radix(&record.node, 16).ok());
    Ok(ids.map_or(FileState::Damaged, |(cluster, node)| {
        FileState::Intact(Identity {
            cluster: cluster.0,
            node: NodeId(node),
        })
    }))
}

/// The identity of a directory according to all its files. Returns `None` if none of them has one.
///
/// # Errors
/// A directory that cannot be read, and files that disagree.
pub fn find(dir: &Path) -> Result<Option<Identity>, Fatal> {
    crate::restore_mark::refuse_unfinished(dir)?;
    let shards = dir.join(SHARDS);
    let of_shards = VolumeIdentity::read(&shards).map(|found| Identity {
        cluster: found.cluster,
        node: found.node,
    });
    let other: Option<(PathBuf, Identity)> = match state(dir)? {
        FileState::Intact(identity) => Some((dir.join(FILE), identity)),
        // `--metadata-dir` has a journal too, but is no data directory.
        FileState::Missing if dir.join(layout::OWNER).exists() => None,
        FileState::Damaged | FileState::Missing => {
            of_journal(dir).map(|identity| (dir.join(METADATA), identity))
        }
    };
    match (other, of_shards) {
        (Some((path, one)), Some(other)) if one != other => {
            let why = format!(
                "it belongs to {one}, but {} belongs to {other}. Check the mount points, and move whichever is wrong out of the directory",
                shards.display()
            );
            Err(Fatal::new(path.display(), why))
        }
        (other, of_shards) => Ok(other.map(|(_, identity)| identity).or(of_shards)),
    }
}

/// Like [`find`], but a damaged file that nothing can replace is an error.
pub(super) fn read(dir: &Path) -> Result<Option<Identity>, Fatal> {
    match find(dir)? {
        None if state(dir)? == FileState::Damaged => {
            let path = dir.join(FILE);
            let why = match std::fs::read(&path) {
                // Nothing else in the directory could be read either, so a copy of the file would not help.
                Err(error) => {
                    format!("the disk cannot be read: {error}. See docs/runbooks/failed-disk.md")
                }
                Ok(_) => format!(
                    "the file is damaged, and neither the shards nor the metadata in this directory say which store it belongs to. Check the disk. If the disk works, copy the file from another data directory of the store. Only if no directory has the metadata, restore a backup with `cairn restore --backup BACKUP {}`",
                    files::pasteable(dir)
                ),
            };
            Err(Fatal::new(path.display(), why))
        }
        found => Ok(found),
    }
}

/// The identity that the journal in a directory records.
pub fn of_journal(dir: &Path) -> Option<Identity> {
    let disk = dir_probe::open_disk(&dir.join(METADATA)).ok()?;
    let (cluster, node) = journal::owner(disk.as_ref(), &RaftSettings::new([0; 16], 0).journal)?;
    Some(Identity {
        cluster,
        node: NodeId(node),
    })
}

/// Writes the file, and keeps a damaged one.
pub(super) fn write(dir: &Path, identity: Identity) -> io::Result<()> {
    if matches!(state(dir), Ok(FileState::Damaged)) {
        files::keep_damaged(&dir.join(FILE));
    }
    let record = Record {
        format: format_version::DIRECTORY,
        cluster: DiskId(identity.cluster).to_string(),
        node: format!("{:016x}", identity.node.0),
    };
    let text = toml::to_string(&record).map_err(io::Error::other)?;
    files::replace(&dir.join(FILE), text.as_bytes(), files::OPEN)
}
