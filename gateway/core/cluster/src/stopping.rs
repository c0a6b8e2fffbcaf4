//! Asks whether a node may be stopped.

use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;

use crate::ClusterControl;

impl ClusterControl<'_> {
    /// Asks the leader whether the quorum, writes and all readable data survive without a node. It takes a few seconds.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn check_stop(&self, node: u64) -> Result<wire::StopAnswer, S3Error> {
        let answer = self.path.metadata.check_stop(wire::CheckStop { node });
        Ok(answer.await?)
    }
}
