//! Tells the metadata that a session writes chunks which would not survive the loss of a node.
//!
//! Such a chunk has no row until its upload commits, which can be long after the missing node has returned. No node may
//! be stopped until the session has ended.

use std::time::Duration;

use cairn_model::limits;
use cairn_wire::metadata::MarkSessionDegraded;
use cairn_wire::metadata::entry::Command;

use super::{Entered, Session};
use crate::tuning;

impl Session {
    /// For how long the session accepts new requests.
    pub(super) fn lifetime(&self) -> Duration {
        if self.degraded.initialized() {
            tuning::DEGRADED_SESSION
        } else {
            Duration::from_secs(limits::SESSION_SECS)
        }
    }
}

impl Entered {
    /// Marks the session, unless it is marked already. A failure is no reason to refuse the upload, whose next step tries again.
    pub(crate) async fn mark_degraded(&self) {
        let command = Command::MarkSessionDegraded(MarkSessionDegraded {});
        let mark = async || self.propose(command).await.map(drop);
        if let Err(error) = self.session.degraded.get_or_try_init(mark).await {
            tracing::debug!(%error, "the session could not be marked as degraded");
        }
    }
}
