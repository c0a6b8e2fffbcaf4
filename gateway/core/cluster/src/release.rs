//! The release of a store that was restored from a complete backup.

use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::ClusterControl;

impl ClusterControl<'_> {
    /// Lets the store contact other servers, run jobs and delete by time.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn release_restore(&self) -> Result<(), S3Error> {
        let session = self.enter().await?;
        let command = Command::ReleaseRestore(wire::ReleaseRestore::default());
        session.propose(command).await?;
        // This refreshes the view, so that the background work of this gateway begins at once.
        self.path.views.is_unreleased().await.map(drop)
    }
}
