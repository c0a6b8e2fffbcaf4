//! Sends delete markers. A marker must never hide an object that somebody else has written to the destination.

use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::ReplicaDetails;

use super::Task;
use super::source::Source;
use crate::fault::Fault;
use crate::remote;

impl Task<'_> {
    /// Sends a delete marker if the current version in the destination is the replica that was written last.
    pub(super) async fn send_marker(&mut self, source: &Source<'_>) -> Result<(), Fault> {
        match self.mark(source).await? {
            Some(id) => self.note_arrival(source, id, ReplicaDetails::default()),
            None => self.history.give_up(source.version()),
        }
        Ok(())
    }

    async fn mark(&self, source: &Source<'_>) -> Result<Option<String>, Fault> {
        let own = self.history.written_last();
        let Some(own) = own.filter(|own| own.version < source.version()) else {
            return Ok(None);
        };
        let (remote, key) = (self.link.remote(Some(source.rule)), self.key.as_str());
        let described = remote.head(key, None).await?;
        let current = match &described {
            Some(object) => Some(remote::version_id(object)),
            // Not every store names the delete marker in its refusal.
            None => remote
                .versions(key, None, 1)
                .await?
                .pop()
                .and_then(|one| one.version_id),
        };
        if current.as_ref() != Some(&own.target_version) && !planted(Bug::MarkerOverForeignObject) {
            let destination = self.link.row.arn.as_str();
            tracing::debug!(
                destination,
                key,
                "a delete marker is not sent over a version of somebody else"
            );
            return Ok(None);
        }
        remote
            .mark_deleted(key, described.as_ref().map(remote::etag))
            .await
    }
}
