//! Tuning constants of the object service. They affect speed and timeouts, never correctness.

use std::time::Duration;

/// How long a gateway uses a bucket key without asking the key service again.
pub(crate) const BUCKET_KEYS_FOR: Duration = Duration::from_secs(300);

/// The maximum total length of the bucket settings that a gateway remembers, as they are stored.
pub(crate) const KNOWN_SETTINGS_LEN: usize = 16 << 20;

/// The time between two queries for new changes, while a reader of the change log waits.
pub(crate) const CHANGES_EVERY: Duration = Duration::from_millis(100);
/// The number of newest changes that a gateway keeps for its readers.
pub(crate) const CHANGES_KNOWN: usize = 2_048;

/// The length of a body above which quotas are checked before it is received.
pub(crate) const QUOTA_CHECK_LEN: u64 = 1 << 20;

/// How long the search for one page of lost objects goes on.
pub(crate) const LOST_PAGE_TIME: Duration = Duration::from_secs(5);

/// Chunk rows that a read receives together with the row of its object.
pub(crate) const CHUNK_ROWS_FOUND: u32 = 8;

/// The maximum number of attempts at a copy whose source is being changed.
pub const COPY_TRIES: u32 = 8;
/// The operations of a commit that are prepared at the same time.
pub const PREPARED_AT_ONCE: usize = 32;
/// The maximum number of attempts to read or change what is stored with an object that is being replaced, besides its
/// content.
pub const AMEND_TRIES: u32 = 4;
/// The maximum number of attempts to complete an upload whose parts are being replaced.
pub const COMPLETE_TRIES: u32 = 4;

/// The keys that one call of a restoration looks at.
pub const RESTORED_PER_CALL: u32 = 500;
/// The objects that a restoration copies or deletes at the same time.
pub(crate) const RESTORED_AT_ONCE: usize = 32;
/// After this time, a call of a restoration begins no further objects.
pub(crate) const RESTORE_CALL_TIME: Duration = Duration::from_secs(10);
/// How long a change of versioning waits until the objects of the bucket are counted.
pub const COUNTING_PATIENCE: Duration = Duration::from_secs(3);
/// The pause between two attempts to change the versioning.
pub(crate) const COUNTING_PAUSE: Duration = Duration::from_millis(250);

/// How often a gateway asks whether the snapshot for a backup is ready.
pub(crate) const BACKUP_LOOK_EVERY: Duration = Duration::from_millis(250);
/// The pause between two parts of a backup. It limits a backup to some 30 MiB per second, so that requests hardly notice.
pub(crate) const BACKUP_PAUSE: Duration = Duration::from_millis(30);
/// The same for the tables of a checkpoint, which cost less because no row is decoded.
pub(crate) const CHECKPOINT_PAUSE: Duration = Duration::from_millis(5);

/// How often a process with `--encrypt` checks that the store still has this setting.
pub(crate) const ENCRYPT_OPTION_CHECK: Duration = Duration::from_secs(10);
/// The pause after `--encrypt` could not be stored.
pub(crate) const ENCRYPT_OPTION_RETRY: Duration = Duration::from_secs(1);
