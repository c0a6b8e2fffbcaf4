//! Tuning constants of connections to other servers. They affect speed and timeouts, never correctness.

use std::time::Duration;

/// The maximum time for opening a connection, with the proxy and TLS.
pub(crate) const CONNECT_PATIENCE: Duration = Duration::from_secs(60);
/// The maximum number of open connections to a server that are kept for later requests.
pub(crate) const IDLE_CONNECTIONS: usize = 64;
/// The time for which such a connection is kept.
pub(crate) const IDLE_FOR: Duration = Duration::from_secs(90);
/// The maximum time for an answer of Vault, including a login.
pub(crate) const VAULT_PATIENCE: Duration = Duration::from_secs(10);
/// The time for which requests fail at once after Vault could not be reached.
pub const VAULT_PAUSE: Duration = Duration::from_secs(1);
/// The maximum number of requests to Vault at the same time.
pub(crate) const VAULT_AT_ONCE: usize = 64;
/// How often the gateway looks whether its token for Vault has to be renewed.
pub(crate) const VAULT_LOOK_EVERY: Duration = Duration::from_secs(10);
/// The time until the next attempt to renew a token that could not be renewed.
pub(crate) const VAULT_RENEW_AGAIN: Duration = Duration::from_secs(60);
/// The maximum time for a target to take a message.
pub const NOTIFY_PATIENCE: Duration = Duration::from_secs(10);
