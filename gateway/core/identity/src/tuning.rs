//! Tuning constants of identities. They affect speed and timeouts, never correctness.

use std::time::Duration;

/// How long a row is cached that was read by name, such as a user by access key.
pub const CACHED_FOR: Duration = Duration::from_secs(1);
/// The maximum number of cached rows of each kind.
pub const CACHED_ROWS: usize = 4_096;

/// The maximum total length of the records of accounts that a gateway remembers, as they are stored.
pub(crate) const KNOWN_ACCOUNTS_LEN: usize = 64 << 20;
/// The maximum number of attempts to read or change an account that others are changing.
pub(crate) const ACCOUNT_TRIES: u32 = 16;

/// How old the recorded use of an access key is when it is recorded again.
pub(crate) const KEY_USE_AGE: Duration = Duration::from_secs(3_600);
/// How often a gateway records the uses of access keys.
pub(crate) const KEY_USES_EVERY: Duration = Duration::from_secs(60);

/// The time between two readings of the number of gateways, while rate limits are in use.
pub(crate) const GATEWAYS_EVERY: Duration = Duration::from_secs(1);
