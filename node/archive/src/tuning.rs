//! The sizes of files, buffers and windows. Readers do not depend on the sizes that a writer has used.

use std::time::Duration;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// Requests that one step sends at the same time.
pub(crate) const REQUESTS: usize = 16;
/// Index files of which one step holds pages at the same time.
pub(crate) const INDEX_READS: usize = 4;
/// Pieces of rows that are read or written at the same time.
pub(crate) const PIECES: usize = 8;
/// Parts of one piece that are read or written at the same time.
pub(crate) const PARTS: usize = 4;
/// The fewest rows and bytes of a part. Each further row ends the part with a probability of one in `PART_END_ODDS`.
pub(crate) const PART_ROWS_MIN: usize = 6;
pub(crate) const PART_LEN_MIN: usize = 8 * KIB;
pub(crate) const PART_END_ODDS: u64 = 4;
/// The longest read from a pack, unless a single chunk is longer.
pub(crate) const READ_LEN: u32 = 2 << 20;
/// The longest unneeded range that a read from a pack includes, to save a request.
pub(crate) const READ_SKIP: u32 = 64 << 10;
/// The bytes of chunks that are read ahead.
pub(crate) const READ_AHEAD: usize = 16 * MIB;
/// The bytes of the chunks in one batch of the writer.
pub(crate) const BATCH_BYTES: u64 = 1 << 30;
/// The most bytes of packs that an interruption can leave without index entries.
pub(crate) const UNINDEXED_MAX: u64 = 4 << 30;
/// The time after which a slow run first writes its index.
pub(crate) const FIRST_CHECKPOINT: Duration = Duration::from_secs(5);
/// The gaps that a manifest lists.
pub(crate) const LISTED_GAPS: usize = 1_000;
/// The damaged files that a report names.
pub(crate) const NAMED_FILES: usize = 1_000;
/// The faulty manifests and pieces that a record of damage names.
pub(crate) const SUSPECT_PIECES: usize = 1 << 18;
/// The time after which the removal of a leftover file is left to a later run.
pub(crate) const TIDY_PATIENCE: Duration = Duration::from_secs(5);

/// The sizes that tests reduce.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tuning {
    /// The length of a pack, unless a single chunk is longer.
    pub(crate) pack_len: usize,
    /// The bytes of packs that are uploaded at the same time.
    pub(crate) upload_len: usize,
    pub(crate) index_page_len: usize,
    pub(crate) index_file_len: usize,
    /// A backup compacts the index if it has the files of more runs than this.
    pub(crate) index_runs: usize,
    /// The usual length of a piece of rows. The shortest has about a quarter of it, and the longest four times as much.
    pub(crate) piece_len: usize,
    /// The small objects whose contents are stored in parts. Every backup reads every piece, so their number needs a limit.
    pub(crate) divided_rows: u64,
    pub(crate) pieces_per_list: usize,
    /// The chunks in one batch of the writer. A window spans several batches, so that most of its reads are sequential.
    pub(crate) batch: usize,
    /// The chunks that are looked up together.
    pub(crate) window: usize,
    /// The chunks that one search of all packs looks for, and the entries that one step of a compaction sorts.
    pub(crate) long_window: usize,
    /// The blocks of 64 packs that one pass of a prune counts.
    pub(crate) blocks_per_pass: usize,
    /// The pieces that one pass of a prune marks.
    pub(crate) pieces_per_pass: usize,
    /// How long a run waits for a lease that is not released.
    pub(crate) lease_wait: Duration,
}

impl Tuning {
    pub(crate) const DEFAULT: Self = Self {
        pack_len: 8 * MIB,
        upload_len: 32 * MIB,
        index_page_len: 32 * KIB,
        index_file_len: 2 * MIB,
        index_runs: 12,
        piece_len: 256 * KIB,
        divided_rows: 4_000_000,
        pieces_per_list: 2_048,
        batch: 2_048,
        window: 16_384,
        long_window: 65_536,
        blocks_per_pass: 1 << 17,
        pieces_per_pass: 1 << 22,
        lease_wait: Duration::from_secs(90),
    };
}
