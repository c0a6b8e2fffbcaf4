//! Tells the metadata that uploads are writing chunks which would not survive the loss of a node.
//!
//! Such a chunk has no row until its upload commits, which can be long after the missing node has returned. No node may
//! be stopped while a marked session is open. Downloads and jobs can keep the session of an upload open for an hour, so
//! the mark goes to a separate *marker session*, which only degraded uploads hold.

use cairn_wire::metadata::MarkSessionDegraded;
use cairn_wire::metadata::entry::Command;

use super::{Entered, Purpose};
use crate::metadata::CommitError;

impl Entered {
    /// Holds a marker session until this guard and its clones are dropped. A failure is no reason to refuse the upload,
    /// whose next step tries again.
    pub(crate) async fn mark_degraded(&self) {
        if let Err(error) = self.marker.get_or_try_init(|| self.enter_marker()).await {
            tracing::debug!(%error, "the upload could not be marked as degraded");
        }
    }

    async fn enter_marker(&self) -> Result<Self, CommitError> {
        let marker = self.sessions.enter_for(Purpose::Marker).await?;
        let mark = async || {
            // The loop that keeps the sessions retires a marker sooner than its next round.
            self.sessions.idle.notify_one();
            let command = Command::MarkSessionDegraded(MarkSessionDegraded {});
            marker.propose(command).await.map(drop)
        };
        marker.session.degraded.get_or_try_init(mark).await?;
        Ok(marker)
    }
}
