//! The time of the metadata, and whether background work may write objects.
//!
//! The leader dates every object by its clock, and cannot tell a client's object from one that the store writes by itself.
//! If that clock has jumped ahead, the first object takes the store's time along for good. Only a client or an operator
//! should cause that, so background work asks before it writes objects.

use cairn_boxed::boxed;
use cairn_model::limits::CLOCK_JUMP_MAX_MS;
use cairn_model::object_lock::RetentionClock;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use crate::Service;

impl Service {
    /// Returns the time of the last entry of the metadata. The clock of a gateway may be wrong.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub async fn metadata_time(&self) -> Result<u64, S3Error> {
        // No bucket has a higher ID, so the answer has only the time.
        let query = wire::ListConfigured {
            kind: 0,
            after: u64::MAX,
        };
        Ok(self.path.metadata.configured(query).await?.time_ms)
    }

    /// Predicts the time at which the state machine would check the retentions of a bucket for a command that is sent now.
    #[boxed]
    pub async fn retention_clock(&self, bucket: &wire::Bucket) -> Result<RetentionClock, S3Error> {
        let mut clock = RetentionClock {
            now_ms: self.voters_wall(),
            is_suspended: false,
        };
        if bucket.object_lock {
            let cluster = self.cluster().read_cluster().await?;
            let status = self
                .cluster()
                .read_status()
                .await?
                .clock
                .unwrap_or_default();
            // The command moves the time of an idle store forward to the leader's clock, and so also makes a pending jump.
            clock.now_ms = clock.now_ms.max(cluster.time_ms);
            clock.is_suspended =
                cluster.clock_suspended || status.suspended && status.ahead_ms == 0;
        }
        Ok(clock)
    }

    async fn is_store_behind(&self) -> Result<bool, S3Error> {
        let time_ms = self.metadata_time().await?;
        Ok(self.latest_wall().saturating_sub(time_ms) > CLOCK_JUMP_MAX_MS)
    }

    /// The later of this gateway's time and the voters' time. The leader dates objects by its own clock, however right
    /// the clock of the gateway is.
    fn latest_wall(&self) -> u64 {
        self.clock.wall().max(self.voters_wall())
    }

    /// The time of the voters' clocks, or of this gateway's until it has measured the difference.
    fn voters_wall(&self) -> u64 {
        let board = self.health.get();
        let offset = board.and_then(|board| board.clocks.offset(self.clock.as_ref()));
        let ahead_ms = offset.map_or(0, |offset| offset.ahead_ms);
        self.clock.wall().saturating_sub_signed(ahead_ms)
    }

    /// Fails while the clock has made a jump that the store has not followed. Call it only when there is something to
    /// write, because it may begin a session.
    ///
    /// # Errors
    /// `ServiceUnavailable`, with the notice for the operator.
    #[boxed]
    pub async fn require_followed_clock(&self) -> Result<(), S3Error> {
        if !self.is_store_behind().await? {
            return Ok(());
        }
        // The time of an idle store is behind too, but the entry that begins a session brings it up to date.
        let _session = self.enter().await?;
        let status = self.cluster().read_status().await?;
        let clock = status.clock.unwrap_or_default();
        if clock.suspended && self.is_store_behind().await? {
            let message = format!("Background work writes no objects now. {}", clock.notice);
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::NodeId;
    use cairn_world::voter_clocks::{ClockSample, TimeBasis};

    use super::*;
    use crate::testing::TestGateway;

    #[tokio::test]
    async fn a_gateway_with_a_right_clock_notices_that_the_voters_are_ahead_of_the_store() {
        let TestGateway { service, .. } = TestGateway::new();
        let wall = service.clock.wall();
        let board = service.health.get_or_init(Default::default);
        assert_eq!(service.latest_wall(), wall);
        let sample = ClockSample {
            wall: wall.max(service.metadata_time().await.unwrap()) + 2 * CLOCK_JUMP_MAX_MS,
            at: service.clock.monotonic(),
            basis: TimeBasis::OwnClock,
        };
        board.clocks.note(NodeId(1), sample);
        assert_eq!(service.latest_wall(), sample.wall);
        assert!(service.is_store_behind().await.unwrap());
    }
}
