//! Limits and sizes that are internal to this crate, with assertions about their relations.

use std::time::Duration;

use cairn_model::limits;

/// The alignment of everything on disk. Space is reserved in these units.
pub(crate) const UNIT: usize = 4_096;
/// [`UNIT`] as a file offset.
pub(crate) const UNIT_U64: u64 = 4_096;
/// Bytes per write of a record of less than 2 MiB from a single client.
pub(crate) const RUN_LEN: usize = 256 << 10;
/// Bytes per write of a longer record from a single client. Every write wakes two threads, so fewer writes take less CPU
/// time.
pub(crate) const LONG_RUN_LEN: usize = 1 << 20;
/// The most bytes per write while a disk has several clients. That is a whole shard at 4+2.
pub(crate) const LONGEST_RUN_LEN: usize = 4 << 20;
/// The shortest run for which an upload keeps cells in memory.
pub(crate) const SHORT_RUN_LEN: usize = RUN_LEN / 2;
/// What a run holds besides those bytes: checksums, and the header, the trailer or the last bytes of the run before.
pub(crate) const RUN_SLACK: usize = 2 * UNIT;
/// The bytes per second below which a shard arrives slowly.
pub(crate) const SLOW_SHARD_RATE: u64 = 64 << 10;
/// Records up to this many units are small: they are written and read in one piece, and compaction
/// frees their space.
pub(crate) const SMALL_UNITS: u32 = 32;
/// Units at the end of a segment of small records that are reserved for tombstones.
pub(crate) const TOMBSTONE_RESERVE: u32 = 4;
/// Units of a segment that is created only for tombstones. 4 MiB hold several tens of thousands of
/// them.
pub(crate) const TOMBSTONE_UNITS: u32 = 1_024;
/// Units of a segment that is created for tombstones on a full disk.
pub(crate) const FULL_DISK_SEGMENT_UNITS: u32 = 16;
/// The minimum length of a segment in units.
pub(crate) const SEGMENT_UNITS_MIN: u32 = 16;
/// A segment is preallocated in steps of this fraction (one quarter) of what its disk holds.
pub(crate) const GROWTH_PART: u64 = 4;
/// On a disk that holds little, a step has room for this many further records like the one that needs it.
pub(crate) const GROWTH_RECORDS: u32 = 8;
/// The bounds of that room in units: 1 MiB and 8 MiB.
pub(crate) const GROWTH_UNITS_MIN: u32 = 256;
pub(crate) const GROWTH_UNITS_MAX: u32 = 2_048;
/// Jobs in one commit group.
pub(crate) const GROUP_JOBS: usize = 1_024;
/// The bytes of long records at which a commit group is complete. Short records then wait for few long ones, and a hard
/// disk sends receipts often enough to show gateways that it works.
pub(crate) const GROUP_LONG_LEN: usize = 12 << 20;
/// A long record counts as at least this many bytes there, because it may need a seek.
pub(crate) const GROUP_RECORD_LEN_MIN: usize = 512 << 10;
/// Maximum length of a merged write in bytes.
pub(crate) const MERGED_LEN: usize = 1 << 20;
/// Jobs that can wait for the committer.
pub(crate) const QUEUE_JOBS: usize = 8_192;
/// The open uploads of a single client: it seals two chunks while it writes the next.
pub(crate) const UPLOADS_OF_ONE: usize = 3;
/// The runs of one upload that are written at the same time while a disk has one client. With a
/// single run, the disk would be idle between two writes.
pub(crate) const RUNS_OF_ONE: usize = 3;
/// Length of the parts of a record that are synced while the rest is still arriving. A disk with a
/// large write cache takes about as long for a part as the upload needs to fill its buffers.
pub(crate) const SYNC_EARLY_LEN: u64 = 2 << 20;
/// Reads that can wait for one disk.
pub(crate) const READ_QUEUE: usize = 4_096;
/// Longest time that the read of a client waits for a reader thread. Gateways wait one second longer.
pub(crate) const READ_WAIT_MAX: Duration = Duration::from_secs(9);
/// The part of a shard that is loaded at once for a download. A hard disk transfers it in the time of three seeks.
pub(crate) const READ_AHEAD_LEN: u64 = 4 << 20;
/// The shortest range of a chunk whose first download bypasses the page cache.
pub(crate) const READ_DIRECT_MIN: u64 = 4 << 20;
/// The seconds after which an unused window is dropped. A download may wait for [`READ_WAIT_MAX`] at another disk.
pub(crate) const WINDOW_IDLE_TICKS: u32 = 10;
/// The default number of open files of sealed segments per disk.
pub(crate) const FILES_OPEN: usize = 256;
/// Bytes per read while scanning or scrubbing.
pub(crate) const SCAN_WINDOW: usize = 256 << 10;
/// Maximum bytes per read past the page cache.
pub(crate) const READ_LEN: u64 = 4 << 20;
/// Maximum bytes per read through the page cache: four cells of 64 KiB with their checksums. They are
/// still in the processor's cache when they are checked.
pub(crate) const READ_CACHED_LEN: u64 = 264 << 10;
/// Longest read that the caller's own thread carries out if the page cache has the bytes. It takes a
/// fraction of a millisecond.
pub(crate) const READ_NOW_LEN: u64 = 1 << 20;
/// The records per disk whose places are kept in memory because clients have read them lately. They take about 4 MiB.
pub(crate) const RECENT_RECORDS: usize = 16_384;
/// Damage reports that are kept until they are collected.
pub(crate) const DAMAGE_KEPT: usize = 1_024;
/// A segment is compacted if at least this percentage of its blocks is garbage.
pub(crate) const COMPACT_PERCENT: u64 = 50;
/// The percentage that is sufficient on a disk on which clients have no space left. It bounds the work: at most
/// 32 bytes are copied to free one.
pub(crate) const COMPACT_PERCENT_FULL: u64 = 3;
/// A sealed segment is short if it is less than this fraction (one eighth) of a full one.
pub(crate) const SHORT_SEGMENT_PART: u32 = 8;
/// A segment also counts as short if holes leave less than this fraction of that length.
pub(crate) const SPARSE_SEGMENT_PART: u64 = 8;
/// Short segments are merged if there are at least this many.
pub(crate) const SHORT_SEGMENTS: usize = 16;
/// The default percentage of the file system that client writes leave free.
pub(crate) const KEEP_FREE_PERCENT: u8 = 5;
/// The highest percentage that can be configured.
pub(crate) const KEEP_FREE_PERCENT_MAX: u8 = 50;
/// The minimum that client writes leave free, in segments.
pub(crate) const KEEP_FREE_SEGMENTS: u64 = 2;
/// Index rows per batch while the index is cleared.
pub(crate) const CLEAR_ROWS: usize = 4_096;
/// The number of incarnations for which one index update removes unneeded tombstones. Commits of
/// clients wait for the update.
pub(crate) const TOMBSTONE_CLEANUP: usize = 256;
/// Holes that one step punches. Neighbouring records share a hole.
pub(crate) const PUNCH_HOLES: usize = 64;
/// The time from a deletion to the pass that erases its record. That leaves 40 minutes of the promised hour for the pass.
pub(crate) const ERASE_DELAY: Duration = Duration::from_secs(20 * 60);
/// The time from the opening of a disk to its first pass. It is short, so that restarts cannot postpone the erasure.
pub(crate) const ERASE_DELAY_AT_START: Duration = Duration::from_secs(60);
/// Dead records that one step of a pass queues. They take about 2 MiB.
pub(crate) const ERASE_ROWS: usize = 8_192;
/// Reclaiming and compaction are behind if they have more than this many segments of garbage to free.
pub(crate) const BACKLOG_SEGMENTS: u64 = 4;
/// They do not pause if that garbage is more than this fraction (one tenth) of the free space.
pub(crate) const BACKLOG_FREE_PART: u64 = 10;
/// Bytes that one background step may move.
pub(crate) const STEP_BYTES: u64 = 4 << 20;
/// Pause of the background thread while there is no work.
pub(crate) const IDLE_PAUSE: Duration = Duration::from_secs(1);
/// Interval between two measurements of the free space.
pub(crate) const ROOM_PAUSE: Duration = Duration::from_secs(1);
/// Index rows that one call reads to find stray shards.
pub(crate) const STRAY_SCAN_ROWS: usize = 1 << 17;
/// Rebuilds that run on one disk at the same time.
pub(crate) const REBUILDS: usize = 2;
/// Rebuild orders that a disk accepts, including those that wait.
pub(crate) const REBUILD_ORDERS: usize = 64;
/// Bytes of a chunk's data that a rebuild processes at once. It is at least one stripe.
pub(crate) const REBUILD_WINDOW: u64 = 4 << 20;
/// How long a rebuild waits for one source.
pub(crate) const SOURCE_TIMEOUT: Duration = Duration::from_secs(5);
/// For how long the duration of a read from a source affects the choice of sources.
pub(crate) const READ_TIME_KEPT: Duration = Duration::from_secs(2);
/// For how long after the last request of a client a disk expects more of them.
pub(crate) const CLIENTS_EXPECTED_FOR: Duration = Duration::from_secs(10);
/// While clients keep a disk busy, the pause after a step of repair or reclaiming is this many times as long as the step.
pub(crate) const REPAIR_PAUSE_FACTOR: u32 = 4;
/// The longest such pause. Other steps wait during it, and must not run into [`SOURCE_TIMEOUT`].
pub(crate) const REPAIR_PAUSE_MAX: Duration = Duration::from_millis(100);
/// Bytes per read with which a rebuild verifies a record on a disk that has clients. A hard disk transfers them in less
/// time than a seek takes.
pub(crate) const SHARED_READ_LEN: u64 = 1 << 20;
/// The longest index that is verified at every start. A hard disk reads it in about a second.
pub(crate) const INDEX_VERIFIED_LEN: u64 = 128 * limits::MIB;
/// The default time within which every record is verified.
pub(crate) const SCRUB_PERIOD: Duration = Duration::from_secs(14 * 86_400);
/// The shortest period that can be configured.
pub(crate) const SCRUB_PERIOD_MIN: Duration = Duration::from_secs(86_400);
/// The longest period that can be configured.
pub(crate) const SCRUB_PERIOD_MAX: Duration = Duration::from_secs(365 * 86_400);
/// Records that one step of scrubbing queues.
pub(crate) const SCRUB_LIST_ROWS: usize = 1_024;
/// Records that one step of scrubbing verifies at most.
pub(crate) const SCRUB_CHECK_ROWS: usize = 64;
/// While clients use the disk, scrubbing pauses this many times as long, if its period allows that.
pub(crate) const SCRUB_BUSY_FACTOR: u32 = 5;
/// How often the position of a pass is made durable. A crash repeats the work of this time.
pub(crate) const SCRUB_SAVE_EVERY: Duration = Duration::from_secs(300);

const _: () = {
    assert!(UNIT as u64 == UNIT_U64);
    assert!(RUN_LEN.is_multiple_of(UNIT) && SCAN_WINDOW.is_multiple_of(UNIT));
    assert!(MERGED_LEN >= LONG_RUN_LEN && LONG_RUN_LEN.is_multiple_of(RUN_LEN));
    assert!((TOMBSTONE_RESERVE as usize) < SEGMENT_UNITS_MIN as usize);
    assert!(FULL_DISK_SEGMENT_UNITS >= SEGMENT_UNITS_MIN);
    // A record of a small chunk fits into one write.
    assert!(limits::SMALL_CHUNK_LEN as usize + 2 * UNIT <= RUN_LEN);
    assert!(limits::SMALL_CHUNK_LEN / UNIT_U64 + 2 <= SMALL_UNITS as u64);
    // The batch of a deposed leader may still be at work.
    assert!(REBUILD_ORDERS >= 2 * limits::REBUILD_BATCH_MAX);
};
