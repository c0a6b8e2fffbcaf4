//! Asks whether a node may be stopped.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::QueryError;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;

use crate::ClusterControl;

const OLD_LEADER: &str = "The leading metadata node runs 0.2.0 or older, which cannot tell. Until the upgrade is complete, stop a node only if `cairn admin cluster` and `cairn admin repair` print no warning.";

impl ClusterControl<'_> {
    /// Asks the leader whether the quorum, writes and all readable data survive without a node. It takes a few seconds.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn check_stop(&self, node: u64) -> Result<wire::StopAnswer, S3Error> {
        match self
            .path
            .metadata
            .check_stop(wire::CheckStop { node })
            .await
        {
            Ok(answer) => Ok(answer),
            Err(QueryError::Protocol(_)) => Ok(wire::StopAnswer {
                verdict: wire::StopVerdict::No.into(),
                reasons: vec![OLD_LEADER.to_owned()],
            }),
            Err(error) => Err(error::of_query(error)),
        }
    }
}
