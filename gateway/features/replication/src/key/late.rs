//! Versions of other sites, which can arrive long after they were written.
//!
//! The ID of such a version tells nothing about its place in the change log. It can be older than the rule, than the position
//! from which a pass copies, and than versions of its key that were dealt with long ago.

use bytes::Bytes;
use cairn_objects::settings::ReplicationRule;
use cairn_wire::metadata as wire;

use super::KeyTask;
use super::source::SourceVersion;
use crate::fault::CopyFault;
use crate::rows;

impl KeyTask<'_> {
    /// Returns whether a version is new for a rule because of the time of its arrival.
    pub(super) fn is_wanted_late(&self, version: &Bytes, rule: &ReplicationRule) -> bool {
        let (order, row) = (&self.order, &self.link.row);
        // A site that joins receives all existing objects after the rule.
        let has_arrived = order.received.contains(version)
            && (rule.copies_existing() || rows::was_added_here(row));
        let may_have_arrived = order.is_comparison
            && !rows::have_same_site(version, &order.read)
            && (rule.copies_existing() || version > rows::beginning(row));
        has_arrived || may_have_arrived
    }

    fn want_all_after(&mut self, version: &Bytes) {
        let after = self.order.after.iter().chain([version]).min();
        self.order.after = after.cloned();
    }

    /// Makes a comparison send what follows a missing version, so that a late one does not end on top.
    pub(super) fn note_missing(&mut self, source: &SourceVersion<'_>) {
        if self.order.is_comparison && !source.row.delete_marker {
            self.want_all_after(source.version());
        }
    }

    /// Opens and returns the current version if it lies above a late one, and no change will bring it. It is then older
    /// than the rule, or a delete marker that had nothing to hide in its turn.
    pub(super) async fn current_above_late(
        &mut self,
        missing: &[SourceVersion<'_>],
    ) -> Result<Option<Bytes>, CopyFault> {
        let order = &self.order;
        let late = missing
            .iter()
            .rfind(|one| !one.row.delete_marker && order.received.contains(one.version()));
        let Some(late) = late.filter(|_| order.withheld.is_empty() && self.repair.is_none()) else {
            return Ok(None);
        };
        let query = wire::FindVersion {
            bucket: self.link.row.bucket_name.clone(),
            key: order.key.clone(),
            bare: true,
            ..wire::FindVersion::default()
        };
        let found = self.link.service.path.metadata.find_version(query).await?;
        let Some(current) = found.object else {
            return Ok(None);
        };
        let version = current.version;
        let is_passed = version <= order.read
            && (current.delete_marker || version <= rows::beginning(&self.link.row));
        let is_above = missing.iter().all(|one| *one.version() < version);
        if !is_passed || !is_above || self.history.row(&version).is_some() {
            return Ok(None);
        }
        self.want_all_after(late.version());
        self.order.named.entry(version.clone()).or_default();
        self.open.get_or_insert_default().insert(version.clone());
        Ok(Some(version))
    }
}
