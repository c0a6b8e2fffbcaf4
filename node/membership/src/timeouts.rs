//! Timeouts of the calls between members. Every [`PeerNetwork`](super::PeerNetwork) uses them.

use std::time::Duration;

/// Timeout of one step of a shard call.
pub const SHARD: Duration = Duration::from_secs(15);
/// Timeout of one call to a metadata replica.
pub const METADATA: Duration = Duration::from_secs(8);
/// Timeout of one Raft call. Raft itself gives up earlier.
pub const CONSENSUS: Duration = Duration::from_secs(5);
/// Timeout of one report about the state of disks.
pub const REPORT: Duration = Duration::from_millis(1_500);
