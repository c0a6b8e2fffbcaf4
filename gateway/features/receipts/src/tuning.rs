//! How often and how much the writer of logs works.

use std::time::Duration;

/// The seconds between two checkpoints of a log with changes, unless its owner chooses otherwise.
pub(crate) const EVERY_SECS: u64 = 10;
/// The pause between two looks at the rows.
pub(crate) const ROUND_EVERY: Duration = Duration::from_secs(1);
/// The changes that are in memory at the same time.
pub(crate) const BATCH_CHANGES: usize = 16_384;
/// The queries of one batch of the change log.
pub(crate) const BATCH_QUERIES: usize = 64;
/// The logs that are written at the same time.
pub(crate) const LOGS_AT_ONCE: usize = 16;
/// The files of a log that are written at the same time.
pub(crate) const FILES_AT_ONCE: usize = 8;
/// The time after which a position is stored although the bucket had no change. The change log must still have it.
pub(crate) const STORE_POSITION_EVERY: Duration = Duration::from_secs(30);
/// How often the writer looks for expired entries and deleted buckets, as a part of a day.
pub(crate) const TIDY_PER_DAY: u32 = 24;
/// How long the writer waits for further changes before the job rests.
pub(crate) const LINGER: Duration = Duration::from_secs(60);
/// The bundles of one log from which entries are removed in one round.
pub(crate) const REMOVAL_BUNDLES: usize = 32;
/// How long the writer waits for a witness.
pub(crate) const WITNESS_PATIENCE: Duration = Duration::from_secs(3);
/// How long a witness that did not answer is not asked again.
pub(crate) const WITNESS_REST: Duration = Duration::from_secs(10);
/// How long a log waits after a restore for a checkpoint from the operator, in milliseconds.
pub(crate) const RESUME_AFTER_MS: u64 = 3_600_000;
/// The pause between two looks whether a receipt is there.
pub(crate) const WAIT_EVERY: Duration = Duration::from_millis(250);
/// How often a request tries to change a row that others change at the same time.
pub(crate) const ATTEMPTS: usize = 8;
/// The bytes of a problem that are stored.
pub(crate) const PROBLEM_LEN: usize = 300;
