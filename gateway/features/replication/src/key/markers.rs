//! Sends delete markers. A marker may hide in the destination only what it hides in the source: a replica of an
//! earlier version, or the original of a replica that has come from there. It does so only after the earlier writes of all
//! keys have arrived, which the turn decides.

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_objects::VersionId;
use cairn_remote::s3::Answer;
use cairn_s3::client::StoredVersion;
use cairn_service::replication::{DELETION_WAITS, origin_of, replica_of};
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_wire::metadata::{ListedVersion, Replica, ReplicaDetails, ReplicaFailure};

use super::KeyTask;
use super::adopt::is_copy;
use super::source::SourceVersion;
use crate::fault::CopyFault;
use crate::{remote, rows};

/// The versions below a marker among which a replica is looked for. Both sides can have them in another order.
const VERSIONS_BELOW_MAX: u32 = 16;

/// What has become of a delete marker.
enum MarkerOutcome {
    /// It has this ID in the destination.
    Sent(String),
    /// It would hide an object before earlier writes have arrived.
    Waits,
    /// It has nothing that it may hide.
    LeftOut,
}

/// Returns whether the first version of `there` can be a later write of the bytes of a replica, which has not arrived here.
/// The clocks of two stores need not agree, so they decide only if the destination has more such versions than the source.
fn is_written_again(
    replica: &ListedVersion,
    here: &[ListedVersion],
    there: &[StoredVersion],
) -> bool {
    let Some(current) = there.first() else {
        return true;
    };
    let is_alike = |length: u64, etag: &str| {
        length == replica.length && (etag == replica.etag || current.etag != replica.etag)
    };
    let alike_here = here.iter().filter(|one| is_alike(one.length, &one.etag));
    let alike_there = there.iter().filter(|one| is_alike(one.length, &one.etag));
    alike_there.count() > alike_here.count() && current.modified.millis() > replica.modified_ms
}

impl KeyTask<'_> {
    /// Finds out whether the destination shows an object, if a delete marker may depend on that. Without an answer, the
    /// marker waits.
    pub(super) async fn look_before_markers(&mut self, missing: &[SourceVersion<'_>]) {
        let may_wait = |one: &SourceVersion<'_>| {
            one.row.delete_marker && !self.order.cleared.contains(one.version())
        };
        if self.showed_object.is_none()
            && self.repair.is_none()
            && self.order.is_catching_up
            && missing.iter().any(may_wait)
        {
            let current = self.link.remote(None).head(self.key.as_str(), None).await;
            self.showed_object = current.ok().map(|current| current.is_some());
        }
    }

    /// Returns whether a marker may hide an object now. It need not wait if it only hides again what this task has put
    /// on top. A repair sends no other markers.
    fn is_due(&self, marker: &Bytes) -> bool {
        self.order.cleared.contains(marker)
            || self.showed_object == Some(false)
            || self.history.is_repeated(marker)
            || self.repair.is_some()
    }

    /// Sends a delete marker, unless it would hide an object that the source does not know.
    pub(super) async fn send_marker(
        &mut self,
        source: &SourceVersion<'_>,
    ) -> Result<(), CopyFault> {
        match self.mark(source).await? {
            MarkerOutcome::Sent(id) if id == VersionId::NULL => {
                return Err(CopyFault::not_versioned(
                    "The destination has given the delete marker no version ID.",
                ));
            }
            MarkerOutcome::Sent(id) => self.note_arrival(source, id, ReplicaDetails::default()),
            MarkerOutcome::Waits => {
                let reason = ReplicaFailure {
                    rule: rows::waiting_id(source.rule.id()),
                    code: DELETION_WAITS.to_owned(),
                    message: "The delete marker waits for earlier writes.".to_owned(),
                    time_ms: self.link.service.clock.wall(),
                    is_permanent: false,
                };
                self.history.wait(source.version(), reason);
            }
            MarkerOutcome::LeftOut => self.history.give_up(source.version()),
        }
        Ok(())
    }

    async fn mark(&self, source: &SourceVersion<'_>) -> Result<MarkerOutcome, CopyFault> {
        let own = self.history.written_last();
        if own.is_some_and(|own| own.version >= source.version()) {
            return Ok(MarkerOutcome::LeftOut);
        }
        let remote = self.remote_for(source);
        let key = self.key.as_str();
        let current = remote.head(key, None).await?;
        let may_send = match &current {
            Some(object) => self.may_hide(source, object).await?,
            None => self.is_current_marker(own).await?,
        };
        if may_send && current.is_some() && !self.is_due(source.version()) {
            return Ok(MarkerOutcome::Waits);
        }
        let mut id = None;
        if may_send || planted(Bug::MarkerOverForeignObject) {
            self.link.require_versioning_now().await?;
            id = remote
                .mark_deleted(key, current.as_ref().map(remote::etag))
                .await?;
        }
        if id.is_none() {
            self.require_unchanged().await?;
        }
        if id.is_none() && current.is_some() {
            let destination = self.link.row.arn.as_str();
            tracing::debug!(
                destination,
                key,
                "a delete marker is not sent over a version of somebody else"
            );
            self.note_skipped(source.version(), source.rule);
        }
        Ok(id.map_or(MarkerOutcome::LeftOut, MarkerOutcome::Sent))
    }

    /// Returns whether a replica is the newest version of a key without an object. Not every store names a delete marker
    /// in its refusal, so this takes a listing.
    async fn is_current_marker(&self, own: Option<&Replica>) -> Result<bool, CopyFault> {
        let Some(own) = own.filter(|own| own.target_version != VersionId::NULL) else {
            return Ok(false);
        };
        let newest = self.link.remote(None).newest_id(self.key.as_str()).await?;
        Ok(newest.as_ref() == Some(&own.target_version))
    }

    /// Returns whether a marker may hide the current object of the destination.
    async fn may_hide(
        &self,
        marker: &SourceVersion<'_>,
        current: &Answer,
    ) -> Result<bool, CopyFault> {
        let id = remote::version_id(current);
        // MinIO would delete a folder for good.
        if id == VersionId::NULL && self.key.as_str().ends_with('/') {
            return Ok(false);
        }
        // An older replica is the current one again after a delete marker was removed.
        if id != VersionId::NULL && self.history.claims(&id) {
            return Ok(true);
        }
        let own = self.history.written_last();
        let Some(own) = own.filter(|own| own.target_version == id) else {
            return self.is_original_below(marker.version(), current).await;
        };
        // Every writer gets this ID while versioning is off, so only the content tells whose object it is.
        let (_, found) = self.link.find(&self.key, &own.version).await?;
        Ok(found.row().is_some_and(|row| is_copy(row, current)))
    }

    /// Returns whether the current object of the destination was replicated to the source before the marker was written.
    async fn is_original_below(&self, marker: &Bytes, current: &Answer) -> Result<bool, CopyFault> {
        let start = ScanStart::AfterVersion {
            key: self.order.key.clone(),
            version: marker.clone(),
        };
        let mut scan =
            VersionScan::new(self.link.row.bucket, start).with_prefix(self.order.key.clone());
        let page = scan
            .next_page(&self.link.service, VERSIONS_BELOW_MAX)
            .await?;
        let mut below = page.versions;
        below.retain(|listed| listed.key == self.order.key);
        // With three stores, both sides can have the object from the third.
        let is_replica_there = current.header("x-amz-replication-status") == Some("REPLICA");
        for listed in &below {
            let (_, found) = self.link.find(&self.key, &listed.version).await?;
            let Some(row) = found.row().filter(|row| is_copy(row, current)) else {
                continue;
            };
            // Another site can have sent a version before this one had the rule.
            if rows::is_shared(&self.link.row)
                || replica_of(row).is_some_and(|origin| origin.is_empty() || is_replica_there)
                || self.is_from_destination(origin_of(row)).await?
            {
                let remote = self.link.remote(None);
                let most = VERSIONS_BELOW_MAX as usize + 1;
                let there = remote.versions(self.key.as_str(), None, most).await?;
                return Ok(!is_written_again(listed, &below, &there));
            }
        }
        Ok(false)
    }
}
