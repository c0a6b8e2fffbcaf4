//! Moves uploads to a newer session.

use bytes::Bytes;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::Entered;
use crate::metadata::CommitError;

impl Entered {
    /// Moves an upload to the current session, which adopts the `staged` manifest. Everything that the upload has
    /// written in the old session must be staged.
    ///
    /// # Errors
    /// See [`CommitError`]. After `Unavailable` the upload is still in its old session and can try again. Any other
    /// error ends the upload, because it is not known which session owns the staged chunks.
    pub(crate) async fn carry(&mut self, staged: Option<&Bytes>) -> Result<(), CommitError> {
        let mut newer = self.sessions.enter().await?;
        if newer.session.id == self.session.id {
            return Ok(());
        }
        if let Some(manifest) = staged {
            let adopt = wire::AdoptStaged {
                from: self.session.id,
                manifest: manifest.clone(),
            };
            newer.persist(Command::AdoptStaged(adopt)).await?;
        }
        tracing::debug!(
            from = self.session.id,
            to = newer.session.id,
            "an upload moved to a newer session"
        );
        newer.hold(self.held);
        *self = newer;
        Ok(())
    }
}
