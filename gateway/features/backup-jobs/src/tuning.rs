//! The limits and the timing of backups.

use std::time::Duration;

use cairn_model::limits;

const MINUTE: Duration = Duration::from_secs(60);

/// The targets of a store. The same number of forgotten targets is remembered besides.
pub(crate) const TARGETS_MAX: usize = 16;
/// The longest name of a target, in bytes.
pub(crate) const NAME_LEN_MAX: usize = 512;
/// The longest stored message of a failure, in bytes.
pub(crate) const MESSAGE_LEN_MAX: usize = 1_100;
/// The longest name, location and secret of a target together, as JSON. The rest of the document is for results.
pub(crate) const ACCESS_LEN_MAX: usize = limits::READER_LEN_MAX - MESSAGE_LEN_MAX - 1_200;
/// The jobs for one target that have not ended.
pub(crate) const OPEN_JOBS_MAX: usize = 4;
/// The runs of one gateway at the same time.
pub(crate) const RUNS_AT_ONCE: usize = 2;
/// The lowest rate limit in bytes per second. At this rate the unfinished uploads of a backup take less than [`STALL`].
pub(crate) const RATE_MIN: u64 = 100_000;
/// The most backups that can be kept by number.
pub(crate) const KEEP_MAX: u64 = 10_000;
/// The longest lock of a backup, in days.
pub(crate) const LOCK_DAYS_MAX: u64 = 3_650;
/// The ranges of abandoned backups in a target. Beyond that the oldest two merge, so that schedules prune less.
pub(crate) const ABANDONED_RANGES_MAX: usize = 12;
/// The ranges of backups with unrecorded damage. Beyond that the oldest merge, so that intact backups count as damaged.
pub(crate) const UNRECORDED_RANGES_MAX: usize = 3;
/// How often a conditional write of a document is tried.
pub(crate) const WRITE_ATTEMPTS: usize = 8;

/// How often a run stores its progress, and looks at its target's document and at the disks.
pub(crate) const TICK: Duration = Duration::from_secs(1);
/// How long a run goes on without a confirmation that its gateway holds the job.
pub(crate) const UNCONFIRMED_MAX: Duration = Duration::from_secs(limits::SESSION_EXPIRY_SECS / 2);
/// The status shows that a backup has made no progress for this long.
pub(crate) const SILENCE_SHOWN: Duration = MINUTE.saturating_mul(2);
/// A backup fails if it makes no progress for this long.
pub(crate) const STALL: Duration = MINUTE.saturating_mul(15);
/// The comparison of the rows with the target reports no progress, so it gets the time that it needs at this speed.
pub(crate) const ROWS_PER_SECOND_MIN: u64 = 20_000;
/// The attempts of a job that may fail in a row.
pub(crate) const ATTEMPTS_MAX: u32 = 8;
/// The longest pause between two attempts.
pub(crate) const ATTEMPT_PAUSE_MAX: Duration = MINUTE;
/// An attempt that has lasted this long starts the count of failures again.
pub(crate) const LONG_ATTEMPT: Duration = MINUTE.saturating_mul(20);
/// How long a target that was opened for lost chunks stays open without a read.
pub(crate) const READ_TARGET_KEPT: Duration = Duration::from_secs(300);
/// How long a request waits for a target.
pub(crate) const OPEN_WITHIN: Duration = Duration::from_secs(20);
/// How long a gateway looks for a directory before it decides whether to take a job. Other jobs wait meanwhile.
pub(crate) const LOOK_WITHIN: Duration = Duration::from_secs(3);
/// How often such a gateway looks.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(10);
/// How long a job waits for a gateway that has its directory.
pub(crate) const ABSENT_MAX_MS: u64 = 3 * 60_000;

/// How often a gateway looks at the schedules and updates the metrics.
pub(crate) const SCHEDULES_EVERY: Duration = Duration::from_secs(15);
/// How often a gateway checks a directory between jobs.
pub(crate) const WATCH_DIRECTORY_EVERY: Duration = Duration::from_secs(30);
/// The same for a bucket, whose requests may cost money.
pub(crate) const WATCH_BUCKET_EVERY: Duration = MINUTE.saturating_mul(10);
/// When such a check reports that the target hangs. The requests to a bucket are repeated for three minutes.
pub(crate) const WATCH_WITHIN: Duration = MINUTE.saturating_mul(4);
/// For how many of its checks a gateway waits until another gateway confirms that it reaches a target.
pub(crate) const ROLL_CALL_CHECKS: u32 = 4;
/// After how many checks it asks again, because that gateway may be gone.
pub(crate) const ROLL_CALL_EVERY_CHECKS: u32 = 20;
/// The pause after a failed scheduled backup. It doubles with each failure.
pub(crate) const RETRY_MS: u64 = 5 * 60_000;
/// How long the status of a store without targets waits to learn where the master key is.
pub(crate) const KEY_LOCATION_WITHIN: Duration = Duration::from_secs(1);
/// The share of a target's data that a schedule verifies after each backup, unless the operator chooses another.
pub(crate) const VERIFY_PERCENT: u8 = 5;
