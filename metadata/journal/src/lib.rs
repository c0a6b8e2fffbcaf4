//! The journal stores the Raft log, the vote and the log pointers of a member.
//!
//! ```text
//!   segment files, zeroed before their first use                 one group, one write, one sync
//!   0001 lap 7  [g51 first][g52][g53]......[end block]           +--------+---------------------+
//!   0002 lap 8  [g54 first][g55][seal 56]  0  0  0               | header | records, zero-padded|
//!   0003 (free: lap 5 < oldest lap)                              +--------+---------------------+
//! ```
//! * A *group* has all changes that came in while the previous group was synced. It is written after that sync has
//!   returned. So its header proves that all groups before it are durable (`durable_upto` is its number - 1).
//! * A *lap* is one use of a segment file. Laps are numbered in ascending order, and groups of older laps in the same
//!   file are ignored. The first group of a lap repeats the vote and the pointers, so a segment can be used again once
//!   no entry in it is needed.
//! * A *seal* is an empty header with the number of the next group, which overwrites it. It proves that the last group
//!   is durable.
//! * *Recovery* reads every block. A bad group above the highest `durable_upto` was never acknowledged and is cut off.
//!   A bad group at or below it was acknowledged, so the journal is damaged and does not open.
//! * A [`Survey`] reads what is left of a damaged journal, and can replace it with a new one.
//!
//! | module | what it does |
//! |---|---|
//! | [`log`], [`reading`] | the handle for callers, and its reads |
//! | [`driver`], [`writer`], [`group_buffer`] | collect changes, and write them in groups |
//! | [`opening`], [`recovery`], [`sweep`] | open a journal, and read it back |
//! | [`survey`], [`copies`] | read a damaged journal, and combine its copies |
//! | [`scrubbing`] | finds damage in an open journal |
//! | [`renewal`] | replaces the files, so that removed entries leave no trace |
//! | [`index`] | where each entry is |
//! | [`segments`], [`format`], [`identity`], [`two_slot`] | the files and their contents |
//!
//! `docs/internals/formats/journal.md` describes the format.

mod copies;
mod driver;
mod format;
mod group_buffer;
mod identity;
mod index;
mod log;
mod opening;
mod reading;
mod recovery;
mod renewal;
mod scrubbing;
mod segments;
mod settings;
mod survey;
mod sweep;
pub mod two_slot;
mod writer;

pub use copies::{mend, remove_later_segments};
pub use identity::owner;
pub use log::{Done, Journal, JournalState, JournalUsage};
pub use opening::lock;
pub use settings::{Driver, JournalSettings};
pub use survey::{NewLog, Survey};

use bytes::Bytes;
use cairn_wire::raft::Position;
use cairn_world::ErrorMessage;

/// Whether a file in the directory of a journal is its identity or a segment.
#[must_use]
pub fn is_journal_file(name: &str) -> bool {
    name == "identity" || segments::parse(name).is_some()
}

/// The position of an entry in the log, in the order of Raft's log ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// The term of the leader that proposed the entry.
    pub term: u64,
    /// The id of that leader.
    pub leader: u64,
    /// The index of the entry.
    pub index: u64,
}

impl From<LogPosition> for Position {
    fn from(position: LogPosition) -> Self {
        Self {
            term: position.term,
            leader: position.leader,
            index: position.index,
        }
    }
}

impl From<&Position> for LogPosition {
    fn from(message: &Position) -> Self {
        Self {
            term: message.term,
            leader: message.leader,
            index: message.index,
        }
    }
}

/// The vote of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// The term of the vote.
    pub term: u64,
    /// The candidate or leader that got the vote.
    pub leader: u64,
    /// Whether a majority voted for it.
    pub committed: bool,
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The position of the entry.
    pub position: LogPosition,
    /// The payload, which the journal does not interpret.
    pub payload: Bytes,
}

/// Why an operation of the journal failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JournalError {
    /// Another process has the journal open.
    #[error("the journal is in use by another process")]
    Locked,
    /// The journal belongs to another cluster or member.
    #[error("the journal belongs to cluster {cluster} node {node}")]
    Foreign {
        /// The id of its cluster, in hexadecimal.
        cluster: String,
        /// The id of its member.
        node: u64,
    },
    /// The journal has lost acknowledged changes. A [`Survey`] tells which.
    #[error("the journal is damaged: {file} bytes {from}..{to}: {reason}")]
    Damaged {
        /// The path of the file on the disk.
        file: String,
        /// The first damaged byte.
        from: u64,
        /// The end of the damaged bytes.
        to: u64,
        /// What is wrong there.
        reason: String,
    },
    /// The settings are contradictory.
    #[error("journal settings: {0}")]
    Settings(&'static str),
    /// The entry is longer than [`JournalSettings::entry_len_max`]. Nothing was written.
    #[error("entry of {len} bytes is too long")]
    TooLong {
        /// The length of the entry.
        len: usize,
    },
    /// The entry does not follow the last one, which is a bug of the caller. Nothing was written.
    #[error("entry {found} does not follow {expected}")]
    Gap {
        /// The next index of the log.
        expected: u64,
        /// The index of the entry.
        found: u64,
    },
    /// A write or sync has failed. The journal must be opened again.
    #[error("the journal failed and stopped: {0}")]
    Failed(#[source] ErrorMessage),
    /// The journal was closed.
    #[error("the journal is closed")]
    Closed,
}

impl JournalError {
    fn failed(what: &str, error: &std::io::Error) -> Self {
        Self::Failed(ErrorMessage::caused_by(error, format!("{what}: {error}")))
    }
}
