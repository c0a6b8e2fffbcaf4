//! The time of the metadata, and whether background work may write objects.
//!
//! The leader dates every object by its clock, and cannot tell a client's object from one that the store writes by itself.
//! If that clock has jumped ahead, the first object takes the store's time along for good. Only a client or an operator
//! should cause that, so background work asks before it writes objects.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_model::limits::CLOCK_JUMP_MAX_MS;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use crate::Service;

impl Service {
    /// Returns the time of the last entry of the metadata. The clock of a gateway may be wrong.
    pub(crate) async fn metadata_time(&self) -> Result<u64, S3Error> {
        // No bucket has a higher ID, so the answer has only the time.
        let query = wire::ListConfigured {
            kind: 0,
            after: u64::MAX,
        };
        let answer = self.path.metadata.configured(query).await;
        Ok(answer.map_err(error::of_query)?.time_ms)
    }

    async fn is_store_behind(&self) -> Result<bool, S3Error> {
        let time_ms = self.metadata_time().await?;
        Ok(self.clock.wall().saturating_sub(time_ms) > CLOCK_JUMP_MAX_MS)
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
