//! Records that the master key has a copy outside the store's disks.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::ClusterControl;

impl ClusterControl<'_> {
    /// Records that the master key with this check value has a copy. The cluster must have the level of safe defaults.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn record_key_copy(&self, check: &[u8]) -> Result<(), S3Error> {
        let command = Command::PutSafeguards(wire::PutSafeguards {
            copied_master_key: Some(Bytes::copy_from_slice(check)),
            ..wire::PutSafeguards::default()
        });
        let session = self.enter().await?;
        session.propose(command).await?;
        Ok(())
    }
}
