//! Recognises the kinds of backups, and reads both forms of a metadata backup. `cairn-archive` reads complete backups.

use std::error::Error;
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use cairn_archive::Target;
use cairn_host::{Fatal, files};
use cairn_metadata::raft::SnapshotOrigin;
use cairn_model::limits::WIRE_PAYLOAD_MAX;

use super::backup_dir::{self, CheckpointParts};
use super::backup_file::BackupFile;

/// The kinds of backups that a command line can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupKind {
    /// A file or a directory of `cairn admin backup`.
    Metadata,
    /// A directory or a bucket of `cairn backup create`.
    Complete,
}

impl BackupKind {
    /// Whether a path or URL is meant as a backup of this kind. It may be damaged, and a directory can have both kinds.
    #[must_use]
    pub fn is_at(self, place: &Path) -> bool {
        match self {
            Self::Metadata => place.is_file() || place.join(backup_dir::SOURCE).exists(),
            Self::Complete => place.to_string_lossy().contains("://") || Target::is_in(place),
        }
    }
}

/// Refuses a metadata backup where a command needs the target of complete backups.
///
/// # Errors
/// The commands that take this backup.
pub fn refuse_metadata_backup(place: &Path) -> Result<(), Fatal> {
    if BackupKind::Complete.is_at(place)
        || !BackupKind::Metadata.is_at(place)
        || MetadataBackup::open(place).is_err()
    {
        return Ok(());
    }
    let backup = files::pasteable(place);
    let why = format!(
        "it is a metadata backup from `cairn admin backup`, and this command needs a target of `cairn backup create`. To use it with the data directories of the stopped store, run `cairn restore --backup {backup} DIR` or `cairn export {backup} DIR... --to FOLDER`"
    );
    Err(Fatal::new(place.display(), why))
}

enum Parts {
    Full(BackupFile<BufReader<File>>),
    Incremental(CheckpointParts),
}

impl Parts {
    fn next(&mut self, path: &Path) -> Result<Option<Vec<u8>>, Fatal> {
        match self {
            Self::Full(file) => file
                .next_part()
                .map_err(|error| Fatal::new(path.display(), error)),
            Self::Incremental(checkpoint) => checkpoint.next_part(),
        }
    }
}

/// The snapshot in a full or incremental metadata backup. Its files are only read.
pub(super) struct MetadataBackup {
    pub(super) origin: SnapshotOrigin,
    path: PathBuf,
    head: Vec<u8>,
    rest: Parts,
}

impl MetadataBackup {
    pub(super) fn open(place: &Path) -> Result<Self, Fatal> {
        let path = backup_dir::newest_state(place);
        let fail = |error: &dyn std::fmt::Display| Fatal::new(path.display(), error);
        let (mut head, mut rest) = if path.is_dir() {
            let (manifest, tables) = CheckpointParts::open(&path)?;
            (manifest, Parts::Incremental(tables))
        } else {
            let file = File::open(&path).map_err(|error| fail(&error))?;
            let file = BackupFile::open(BufReader::new(file)).map_err(|error| fail(&error))?;
            (Vec::new(), Parts::Full(file))
        };
        loop {
            if let Some(origin) = SnapshotOrigin::read(&head) {
                return Ok(Self {
                    origin,
                    path,
                    head,
                    rest,
                });
            }
            match rest.next(&path)? {
                Some(part) if (head.len() as u64) < WIRE_PAYLOAD_MAX => head.extend(part),
                _ => return Err(fail(&"the header of the backup is damaged")),
            }
        }
    }

    /// Passes the whole snapshot to `write`.
    pub(super) fn copy<E: Error + Send + Sync + 'static>(
        mut self,
        mut write: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), Fatal> {
        let mut next = Some(self.head);
        while let Some(part) = next {
            write(&part).map_err(|error| Fatal::caused_by(self.path.display(), error))?;
            next = self.rest.next(&self.path)?;
        }
        Ok(())
    }
}
