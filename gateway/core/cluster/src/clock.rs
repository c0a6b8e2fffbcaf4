//! The clock of the state machine.
//!
//! After a jump of more than an hour, nothing is deleted because of its age until the new time is accepted.
//! The cause can be a wrong clock, or servers that were down for so long.

use cairn_boxed::boxed;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::ClusterControl;

/// The clock of the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockInfo {
    /// The state-machine time.
    pub time: Timestamp,
    /// Whether deletions by time are suspended after a jump.
    pub is_suspended: bool,
    /// Whether writes are refused, because they could get a wrong date.
    pub refuses_writes: bool,
    /// What waits because of the clock, and what the operator can do.
    pub notice: Option<String>,
}

impl ClockInfo {
    pub(super) fn new(cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Self {
        let seen = status.clock.clone().unwrap_or_default();
        Self {
            time: Timestamp::from_millis(cluster.time_ms),
            is_suspended: cluster.clock_suspended || seen.suspended,
            refuses_writes: seen.refuses_writes,
            notice: Some(seen.notice).filter(|notice| !notice.is_empty()),
        }
    }
}

impl ClusterControl<'_> {
    /// Returns the state-machine time, and whether deletions by time are suspended.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn cluster_clock(&self) -> Result<ClockInfo, S3Error> {
        let cluster = self.read_cluster().await?;
        Ok(ClockInfo::new(&cluster, &self.read_status().await?))
    }

    /// Accepts the time after a jump. Deletions by time then continue.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn accept_clock(&self) -> Result<ClockInfo, S3Error> {
        let session = self.enter().await?;
        let command = Command::AcceptClock(wire::AcceptClock::default());
        session.propose(command).await?;
        self.cluster_clock().await
    }
}
