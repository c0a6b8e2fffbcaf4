//! The settings and limits of the journal.

use cairn_model::limits;
use std::time::Duration;

/// The size of a segment file.
pub(super) const SEGMENT_LEN: u64 = 16 * limits::MIB;
/// The size of the first segment files.
const FIRST_SEGMENT_LEN: u64 = limits::MIB;
/// The number of segment files while the log is short. A long log has more.
pub(super) const SEGMENTS: u32 = 4;
/// Most payload bytes in one group.
pub(super) const GROUP_LEN: usize = limits::MIB as usize;
/// Most bytes of recent entries in memory.
pub(super) const CACHE_LEN: usize = 16 * limits::MIB as usize;
/// Idle time after which the last group is sealed.
pub(super) const SEAL_AFTER: Duration = Duration::from_millis(1);
/// The same while changes keep arriving within this time. The next group then does the work of the seal, and a client that
/// sends one upload after the other does not pay for a second sync each.
pub(super) const SEAL_AFTER_IN_SERIES: Duration = Duration::from_millis(5);
/// Bytes that are read at a time for old entries.
pub(super) const READ_AHEAD: usize = 256 * limits::KIB as usize;
/// Bytes that are written or read at a time when a file is zeroed or scanned.
pub(super) const SWEEP_LEN: usize = limits::MIB as usize;
/// The smallest segment that is allowed. A segment must also have room for the longest entry, the
/// vote, the pointers and a seal.
pub(super) const SEGMENT_LEN_MIN: u64 = 16 * limits::KIB;

/// On which thread the journal writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Driver {
    /// On a thread of its own. Changes that come in during a sync are written together.
    Thread,
    /// On the thread of the caller, for deterministic simulations.
    Inline,
}

/// The settings of a journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalSettings {
    /// The directory of the journal on the disk.
    pub dir: String,
    /// The id of the cluster.
    pub cluster_id: [u8; 16],
    /// The id of the member.
    pub node_id: u64,
    /// The size of a new segment file, a multiple of 4 KiB.
    pub segment_len: u64,
    /// A new journal begins with files of this size, if `segment_len` is larger.
    pub first_segment_len: u64,
    /// The number of segment files while the log is short, at least 2.
    pub segments: u32,
    /// Up to this many files stay after a purge. A new file is filled with zeros first, which doubles what the log writes.
    pub segments_kept: usize,
    /// Most payload bytes in one entry.
    pub entry_len_max: usize,
    /// Most payload bytes in one group.
    pub group_len: usize,
    /// Most bytes of recent entries in memory.
    pub cache_len: usize,
    /// Idle time after which the last group is sealed. Only [`Driver::Thread`] seals groups this way.
    pub seal_after: Duration,
    /// On which thread the journal writes.
    pub driver: Driver,
}

impl JournalSettings {
    /// The default settings.
    #[must_use]
    pub fn new(cluster_id: [u8; 16], node_id: u64) -> Self {
        Self {
            dir: "journal".to_owned(),
            cluster_id,
            node_id,
            segment_len: SEGMENT_LEN,
            first_segment_len: FIRST_SEGMENT_LEN,
            segments: SEGMENTS,
            segments_kept: 0,
            // The encoding of an entry adds at most 4 KiB to its payload.
            entry_len_max: (limits::ENTRY_LEN_MAX + 4 * limits::KIB) as usize,
            group_len: GROUP_LEN,
            cache_len: CACHE_LEN,
            seal_after: SEAL_AFTER,
            driver: Driver::Thread,
        }
    }

    pub(super) fn shortest_len(&self) -> u64 {
        self.first_segment_len.min(self.segment_len)
    }

    /// Why the settings cannot be used. `None` if they can.
    pub(super) fn fault(&self) -> Option<&'static str> {
        let (shortest, block) = (self.shortest_len(), super::format::BLOCK as u64);
        let room = shortest.saturating_sub(2 * block);
        if shortest < SEGMENT_LEN_MIN
            || !shortest.is_multiple_of(block)
            || !self.segment_len.is_multiple_of(block)
        {
            return Some("segment_len must be a multiple of 4 KiB and at least 16 KiB");
        }
        if self.segments < 2 {
            return Some("the journal needs at least two segments");
        }
        if self.entry_len_max as u64 > room {
            return Some("a segment must have room for the longest entry");
        }
        if self.group_len == 0 {
            return Some("group_len must not be 0");
        }
        None
    }
}
