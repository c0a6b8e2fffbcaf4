//! Sends the versions that a destination has lost or never got, as far as that hides nothing there.
//!
//! S3 can put a version only on top. So a version is sent only if the key has no versions there, or if the newest one is
//! the replica of an older version. A delete marker is sent only if the key showed no object before the repair.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_objects::settings::{Replication, ReplicationRule};
use cairn_s3::client::StoredVersion;
use cairn_service::replication;
use cairn_wire::metadata::ReplicaFailure;

use super::KeyTask;
use super::source::SourceVersion;
use crate::fault::{CopyFault, REPLICA_MISSING};
use crate::presence::{self, KnownVersions};
use crate::remote;

/// The reason for a version whose replica is gone.
pub(super) const LOST: &str = "The destination no longer has the replica.";
const WOULD_HIDE: &str = "The destination no longer has the replica, and sending it again would hide a version \
                          there. `cairn admin replication copy-existing` sends it, followed by the key's newer versions.";

/// The repair of a key.
#[derive(Debug)]
pub(super) struct KeyRepair {
    /// Newer versions that were never copied are left to the change log.
    until: Bytes,
    /// Whether the key had a current object in the destination when the repair began.
    showed_object: bool,
    /// Whether the newest version in the source is a delete marker.
    is_deleted: bool,
}

impl KeyRepair {
    pub(super) fn new(until: Bytes) -> Self {
        Self {
            until,
            showed_object: true,
            is_deleted: false,
        }
    }
}

impl KeyTask<'_> {
    /// Returns the versions that the destination lacks. A key that it refuses to describe must not hold up the pass.
    pub(super) async fn load_for_repair(
        &mut self,
        rules: &Replication,
    ) -> Result<BTreeSet<Bytes>, CopyFault> {
        let Some(rule) = rules.rule_for_key(&self.link.row.arn, &self.order.key) else {
            return Ok(BTreeSet::new());
        };
        if let Err(fault) = self.find_losses(rules).await {
            if !self.is_final(rule, &fault).await {
                return Err(fault);
            }
            tracing::warn!(destination = rule.arn(), %fault, "a key is left out of the repair");
            return Ok(BTreeSet::new());
        }
        let versions = self.versions_after(&Bytes::new()).await?;
        if let Some(repair) = &mut self.repair
            && let Some(newest) = versions.first()
        {
            let (_, found) = self.link.find(&self.key, newest).await?;
            repair.is_deleted = found.row().is_some_and(|row| row.delete_marker);
        }
        let is_missing = |version: &Bytes| {
            let is_due = self
                .repair
                .as_ref()
                .is_some_and(|repair| *version <= repair.until);
            self.history.is_lost(version) || is_due && self.history.replica(version).is_none()
        };

        Ok(versions.into_iter().filter(is_missing).collect())
    }

    /// Takes the replicas that the destination no longer has out of their rows.
    async fn find_losses(&mut self, rules: &Replication) -> Result<(), CopyFault> {
        self.load_rows(&Bytes::new()).await?;
        let remote = self.link.remote(None);
        let key = self.key.clone();
        let there = remote
            .versions(key.as_str(), None, LIST_KEYS_MAX as usize)
            .await?;
        if let Some(repair) = &mut self.repair {
            repair.showed_object = there.first().is_some_and(|newest| !newest.is_delete_marker);
        }
        let known = KnownVersions::new(there);
        for version in self.history.versions_after(&Bytes::new()) {
            let replica = self.history.replica(&version);
            let Some(replica) =
                replica.filter(|row| !known.proves(key.as_str(), &row.target_version))
            else {
                continue;
            };
            let (_, found) = self.link.find(&key, &version).await?;
            if presence::has_replica(&remote, key.as_str(), &replica.target_version, found.row())
                .await?
            {
                continue;
            }
            match found
                .row()
                .and_then(|row| replication::rule_for(rules, &self.link.row.arn, row))
            {
                Some(rule) if !replica.is_original => self.note_loss(&version, rule, LOST),
                _ => self.history.remove(&version),
            }
        }
        Ok(())
    }

    /// Lists a version as missing. The repetition of failures leaves it alone, because it would put it on top of anything.
    pub(super) fn note_loss(&mut self, version: &Bytes, rule: &ReplicationRule, message: &str) {
        let failure = ReplicaFailure {
            rule: rule.id().to_owned(),
            code: REPLICA_MISSING.to_owned(),
            message: message.to_owned(),
            time_ms: self.link.service.clock.wall(),
            is_permanent: true,
        };
        self.history.lost(version, failure);
    }

    /// Sends a missing version, unless it would hide something.
    pub(super) async fn send_if_harmless(
        &mut self,
        source: &mut SourceVersion<'_>,
    ) -> Result<(), CopyFault> {
        let remote = self.link.remote(Some(source.rule));
        let newest = remote.versions(self.key.as_str(), None, 1).await?.pop();
        let last = self.history.last();
        let newest_id = newest.as_ref().and_then(|one| one.version_id.as_ref());
        let is_next = newest_id == last.map(|row| &row.target_version)
            && last.is_none_or(|row| row.version < source.version());
        // Without its marker, a version of a deleted key would stay on top.
        let hides_object = |repair: &KeyRepair| {
            repair.showed_object && (source.row.delete_marker || repair.is_deleted)
        };
        if !is_next || self.repair.as_ref().is_some_and(hides_object) {
            if self.history.is_lost(source.version()) {
                self.note_loss(source.version(), source.rule, WOULD_HIDE);
            }
            return Ok(());
        }
        self.send_on_top_of(newest, source).await
    }

    /// Sends a version on the condition that nobody writes the key while it is on its way.
    pub(super) async fn send_on_top_of(
        &mut self,
        newest: Option<StoredVersion>,
        source: &mut SourceVersion<'_>,
    ) -> Result<(), CopyFault> {
        match newest.filter(|newest| !newest.is_delete_marker) {
            Some(object) => remote::set(
                &mut source.conditions,
                "if-match",
                &format!("\"{}\"", object.etag),
            ),
            None => remote::set(&mut source.conditions, "if-none-match", "*"),
        }
        match self.send(source).await {
            // The store has no conditional writes.
            Err(fault)
                if fault.status == 501 && self.history.replica(source.version()).is_none() =>
            {
                source.conditions.clear();
                self.send(source).await
            }
            sent => sent,
        }
    }
}
