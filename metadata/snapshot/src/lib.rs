//! Snapshots of the store of a voter, in two forms. `docs/internals/formats/journal.md` describes both.
//!
//! ```text
//!  checkpoint     checkpoint-...   a manifest, which lists tables      voters, incremental backups
//!                 table-SUM        a copy of a table of the store, which checkpoints share
//!  file of rows   snapshot-...     all rows, for any engine            full backups, voters below feature level 15
//! ```
//!
//! Each file is written as `incoming-N`, and gets its name after it was synced and verified. Either form is sent as one
//! sequence of bytes ([`SnapshotHandle::read`], [`Incoming::write`]). That of a checkpoint is its manifest and then its
//! tables, of which the receiver skips those that it has.

mod checkpoints;
mod decoder;
mod format;
mod head;
mod incoming;
mod manifest;
mod reader;
mod shelf;
mod tables;
mod unfinished;
mod writer;

pub use decoder::RowDecoder;
pub use head::read_head;
pub use incoming::Incoming;
pub use manifest::{CheckpointManifest, CheckpointOrigin};
pub use reader::SnapshotHandle;
pub use shelf::{Shelf, checkpoint_number, is_finished_file, is_own_file};
pub use tables::table_name;
pub use writer::RowStream;

use cairn_journal::LogPosition;

/// The metadata of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The last entry that was applied to its state.
    pub position: Option<LogPosition>,
    /// The membership after that entry, as the host encodes it.
    pub membership: Vec<u8>,
    /// The running hash after that entry.
    pub hash: [u8; 32],
}

/// Why a snapshot cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The file is damaged or incomplete.
    #[error("snapshot {name} is damaged at byte {at}: {reason}")]
    Damaged {
        /// The path of the file on the disk.
        name: String,
        /// The offset at which the damage was noticed.
        at: u64,
        /// What is wrong there.
        reason: &'static str,
    },
    /// The disk failed.
    #[error("snapshot {name}: {error}")]
    Io {
        /// The path of the file on the disk.
        name: String,
        /// The error of the disk.
        #[source]
        error: std::io::Error,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] cairn_store::StoreError),
    /// A row is too long. No entry of the state machine creates such a row.
    #[error("a row of {len} bytes is too long for a snapshot")]
    RowTooLong {
        /// The length of the row.
        len: usize,
    },
}

impl SnapshotError {
    /// Whether the content of the snapshot is wrong or lost. After other errors the snapshot can be intact.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Damaged { .. } => true,
            Self::Io { error, .. } => cairn_store::access::is_damage(error),
            Self::Store(_) | Self::RowTooLong { .. } => false,
        }
    }

    fn damaged(name: &str, at: u64, reason: &'static str) -> Self {
        let name = name.to_owned();
        Self::Damaged { name, at, reason }
    }

    /// Returns a function that adds the name of a file to an error.
    fn in_file(name: &str) -> impl Fn(std::io::Error) -> Self + Copy {
        move |error| Self::Io {
            name: name.to_owned(),
            error,
        }
    }
}

impl From<SnapshotError> for std::io::Error {
    fn from(error: SnapshotError) -> Self {
        Self::other(error)
    }
}
