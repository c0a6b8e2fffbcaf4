//! The clock of the state machine.
//!
//! After a jump of more than an hour, nothing is deleted because of its age until the new time is accepted.
//! The cause can be a wrong clock, or servers that were down for so long.

use cairn_api::cluster::Clock;
use cairn_boxed::boxed;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::ClusterControl;

pub(super) fn describe(cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Clock {
    let seen = status.clock.clone().unwrap_or_default();
    Clock {
        time: Timestamp::from_millis(cluster.time_ms).to_iso8601(),
        suspended: cluster.clock_suspended || seen.suspended,
        refuses_writes: seen.refuses_writes,
        notice: Some(seen.notice).filter(|notice| !notice.is_empty()),
    }
}

impl ClusterControl<'_> {
    /// Returns the state-machine time, and whether deletions by time are suspended.
    #[boxed]
    pub async fn cluster_clock(&self) -> Result<Clock, S3Error> {
        let cluster = self.read_cluster().await?;
        Ok(describe(&cluster, &self.read_status().await?))
    }

    /// Accepts the time after a jump. Deletions by time then continue.
    #[boxed]
    pub async fn accept_clock(&self) -> Result<Clock, S3Error> {
        let session = self.enter().await?;
        let command = Command::AcceptClock(wire::AcceptClock::default());
        session.propose(command).await?;
        self.cluster_clock().await
    }
}
