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

/// How long a promotion waits for the other sites. Their state is stored every five seconds, and the command line waits for 30.
pub(crate) const PROMOTION_TIMEOUT: Duration = Duration::from_secs(24);
/// After this time, no request waits for a mark any more.
pub(crate) const PROMOTION_ABANDONED_MS: u64 = 60_000;
/// The maximum number of marks that wait at the same time. They are stored in one record.
pub(crate) const PROMOTIONS_PENDING: usize = 64;
/// How often a promotion reads the state of the other sites.
pub(crate) const PROMOTION_LOOK: Duration = Duration::from_millis(250);

/// How old the recorded use of an access key is when it is recorded again.
pub(crate) const KEY_USE_AGE: Duration = Duration::from_secs(3_600);
/// How often a gateway records the uses of access keys.
pub(crate) const KEY_USES_EVERY: Duration = Duration::from_secs(60);

/// The time between two readings of the number of gateways, while rate limits are in use.
pub(crate) const GATEWAYS_EVERY: Duration = Duration::from_secs(1);

/// The maximum time for opening a connection to the LDAP directory, with TLS and the bind of the lookup account.
pub(crate) const LDAP_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum time for the searches about one user. Active Directory can need seconds for nested groups.
pub(crate) const LDAP_SEARCH_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum number of connections to the directory. So many passwords can be tried before the first failure counts.
pub(crate) const LDAP_CONNECTIONS: usize = 8;
/// The maximum number of entries of which a gateway remembers that it has found them.
pub(crate) const LDAP_SEEN_ENTRIES: usize = 32_768;
/// The maximum number of users whose sessions a gateway checks. The sessions of further users last until they expire.
pub(crate) const LDAP_SESSION_OWNERS: usize = 10_000;
/// The time from the start of a gateway to its first check of the owners of personal keys.
pub(crate) const LDAP_FIRST_CHECK: Duration = Duration::from_secs(5);
/// The pause between two checks. It leaves half of the promised ten minutes for the check itself.
pub(crate) const LDAP_CHECK_EVERY: Duration = Duration::from_secs(300);
/// The pause after a check that has failed.
pub(crate) const LDAP_CHECK_AGAIN: Duration = Duration::from_secs(120);
