//! Compares single versions with a destination.

use cairn_api::replication::{DifferenceKind, ReplicaDifference};
use cairn_data::readability::{Readability, ReadabilityCheck};
use cairn_model::DomainId;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_objects::VersionId;
use cairn_objects::settings::Replication;
use cairn_s3::client::StoredVersion;
use cairn_service::Service;
use cairn_service::replication::{is_waiting_deletion, origin_of, route, rule_for};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ListedVersion;
use cairn_wire::metadata::find_version::Which;

use crate::fault::{CopyFault, FaultKind};
use crate::key::{rule_without_kms_key, shows_all, user_metadata};
use crate::presence::{self, KnownDamage, KnownVersions};
use crate::remote::RemoteBucket;
use crate::{rows, versioning};

/// What the comparison of a version shows.
#[derive(Debug)]
pub(super) enum Finding {
    Equal,
    Pending,
    NotSelected,
    Different(ReplicaDifference),
}

fn different(version: &ListedVersion, kind: DifferenceKind, message: &str) -> Finding {
    Finding::Different(ReplicaDifference {
        key: String::from_utf8_lossy(&version.key).into_owned(),
        version_id: VersionId::of_row(version.versioned, &version.version).to_string(),
        kind,
        message: message.to_owned(),
    })
}

/// Returns whether a listing shows the same contents for both.
fn looks_alike(version: &ListedVersion, there: &StoredVersion) -> bool {
    if version.delete_marker {
        return there.is_delete_marker;
    }
    !there.is_delete_marker && version.length == there.length && version.etag == there.etag
}

/// What the versions of a page share.
pub(super) struct PageComparison<'a> {
    pub(super) service: &'a Service,
    pub(super) source: &'a wire::Bucket,
    /// Whether this store may have data that it cannot read.
    pub(super) is_source_damaged: bool,
    pub(super) destination: &'a wire::Destination,
    pub(super) rules: &'a Replication,
    pub(super) remote: RemoteBucket<'a>,
    pub(super) known: KnownVersions,
}

impl PageComparison<'_> {
    /// Lists the part of the destination that should have the replicas of these versions.
    pub(super) async fn read_ahead(
        &mut self,
        after_key: &[u8],
        versions: &[ListedVersion],
    ) -> Result<(), CopyFault> {
        let arn = &self.destination.arn;
        let first_rule = versions
            .iter()
            .find_map(|one| self.rules.rule_for_key(arn, &one.key));
        if let Some(rule) = first_rule {
            // The key of the target may be limited to the prefix.
            let after = String::from_utf8_lossy(after_key);
            self.known = self.remote.page_after(rule.prefix(), &after).await?;
        }
        Ok(())
    }

    pub(super) async fn compare(&self, version: &ListedVersion) -> Result<Finding, CopyFault> {
        if self
            .rules
            .rule_for_key(&self.destination.arn, &version.key)
            .is_none()
        {
            return Ok(Finding::NotSelected);
        }
        // Boxed, so that the versions that wait take little memory.
        match Box::pin(self.look_for(version)).await {
            Err(fault) if fault.kind == FaultKind::Refused => Ok(different(
                version,
                DifferenceKind::Unreadable,
                &fault.to_string(),
            )),
            finding => finding,
        }
    }

    async fn look_for(&self, version: &ListedVersion) -> Result<Finding, CopyFault> {
        let key = String::from_utf8_lossy(&version.key);
        let record = self.record(version).await?;
        let row = record.replica.unwrap_or_default();
        let id = row.target_version.as_str();
        if !id.is_empty() && self.known.proves(&key, id) {
            return self.compare_replica(version, id).await;
        }
        let which = Which::Version(version.version.clone());
        let Some(source) = self.find(version, Some(which)).await? else {
            return Ok(Finding::NotSelected);
        };
        let missing = |message: &str| Ok(different(version, DifferenceKind::Missing, message));
        if !id.is_empty() {
            if presence::has_replica(&self.remote, &key, id, Some(&source)).await? {
                return self.compare_replica(version, id).await;
            }
            return missing("The destination no longer has the replica.");
        }
        if is_waiting_deletion(&row) {
            return Ok(Finding::Pending);
        }
        if let Some(failure) = row.failure {
            return missing(&format!("{}: {}", failure.code, failure.message));
        }
        self.compare_without_row(version, &source, record.is_ahead)
            .await
    }

    /// Compares a version that no replica is known of. An earlier rule or another tool may have copied it.
    async fn compare_without_row(
        &self,
        version: &ListedVersion,
        source: &wire::Object,
        is_ahead: bool,
    ) -> Result<Finding, CopyFault> {
        let wire::Destination { arn, target, .. } = self.destination;
        let beginning = rows::beginning(self.destination);
        let without_key = rule_without_kms_key(self.rules, arn, source);
        let rule = rule_for(self.rules, arn, source).or(without_key);
        let is_selected =
            rule.is_some_and(|rule| version.version > beginning || rule.copies_existing());
        let is_from_there = match origin_of(source) {
            Some(origin) if is_selected && route::is_route(origin) => {
                let fingerprint = versioning::read(&self.remote).await?.fingerprint;
                fingerprint.is_some_and(|fingerprint| route::has_passed(origin, &fingerprint))
            }
            Some(origin) => !origin.is_empty() && (origin == arn || origin == target),
            None => false,
        };
        // A marker is not sent if there is nothing to hide, so only the current one matters.
        if !is_selected || is_from_there || version.delete_marker && !version.latest {
            return Ok(Finding::NotSelected);
        }
        if is_ahead {
            return Ok(Finding::Pending);
        }
        let key = String::from_utf8_lossy(&version.key);
        let there = self
            .remote
            .versions(&key, None, LIST_KEYS_MAX as usize)
            .await?;
        if version.delete_marker {
            if there.first().is_none_or(|newest| newest.is_delete_marker) {
                return Ok(Finding::Equal);
            }
        } else if let Some(id) = self.find_copy(version, &there).await? {
            return self.compare_current(version, id).await;
        }
        let message = match without_key {
            Some(_) => "The version has a KMS key, and the rule names none for its replica.",
            None if version.delete_marker => {
                "The delete marker was not sent, and the destination shows an object."
            }
            None => "The version was not copied.",
        };
        Ok(different(version, DifferenceKind::Missing, message))
    }

    /// Returns whether the version with this ID in the destination has the user metadata of `version`. Listings do not
    /// show metadata, so this takes a request if there is any.
    async fn has_metadata(&self, version: &ListedVersion, id: &str) -> Result<bool, CopyFault> {
        let which = Which::Version(version.version.clone());
        let source = self.find(version, Some(which)).await?;
        let metadata = source.as_deref().map(user_metadata).unwrap_or_default();
        if metadata.is_empty() {
            return Ok(true);
        }
        let key = String::from_utf8_lossy(&version.key);
        let described = self.remote.head(&key, Some(id)).await?;
        Ok(described.is_some_and(|described| shows_all(&described, &metadata)))
    }

    /// Returns the ID of the first of these versions that has the contents and the user metadata of `version`.
    async fn find_copy<'t>(
        &self,
        version: &ListedVersion,
        there: &'t [StoredVersion],
    ) -> Result<Option<&'t str>, CopyFault> {
        for candidate in there.iter().filter(|one| looks_alike(version, one)) {
            let id = candidate.version_id.as_deref().unwrap_or(VersionId::NULL);
            if self.has_metadata(version, id).await? {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Compares a version with its recorded replica, which the destination is known to have.
    async fn compare_replica(
        &self,
        version: &ListedVersion,
        id: &str,
    ) -> Result<Finding, CopyFault> {
        let finding = self.compare_current(version, id).await?;
        // Damage comes first, because a replica must not be deleted while its source is unreadable.
        if !matches!(finding, Finding::Equal) || self.has_metadata(version, id).await? {
            return Ok(finding);
        }
        let message = format!(
            "The replica {id} does not have the user metadata of the source. To replace the replica, delete that version in the \
             destination, verify with --repair, and run `cairn admin replication copy-existing {}`, which also sends the \
             key's newer versions again.",
            self.source.name
        );
        Ok(different(version, DifferenceKind::OtherMetadata, &message))
    }

    /// Returns what this store knows about the data of a version.
    async fn source_readability(&self, version: &ListedVersion) -> Result<Readability, CopyFault> {
        if !self.is_source_damaged || version.delete_marker {
            return Ok(Readability::Readable);
        }
        let session = self.service.enter().await?;
        let which = Which::Version(version.version.clone());
        let Some(row) = self.find(version, Some(which)).await? else {
            return Ok(Readability::Readable);
        };
        let mut check = ReadabilityCheck::begin(&self.service.path, &session).await?;
        let domain = DomainId(self.source.domain);
        let verdict = check.of_object(domain, &row, 0..row.length, Readability::Lost);
        Ok(verdict.await?)
    }

    /// Checks that both stores can read a version, and that the replica with this ID is current if its source is.
    async fn compare_current(
        &self,
        version: &ListedVersion,
        id: &str,
    ) -> Result<Finding, CopyFault> {
        let key = String::from_utf8_lossy(&version.key);
        // The source comes first, because the advice for a lost replica needs a readable source.
        let advice = match self.source_readability(version).await? {
            Readability::Readable => None,
            Readability::Unavailable => Some(
                "The source cannot read the data now. Keep the replica. `cairn admin repair` shows the cause.".to_owned(),
            ),
            Readability::Lost => Some(format!(
                "The source has lost the data. Keep the replica, and heal the source from it with `cairn admin job submit \
                 verify s3://{} --versions all --repair --wait`.",
                self.source.name
            )),
        };
        if let Some(advice) = advice {
            let kind = DifferenceKind::SourceUnreadable;
            return Ok(different(version, kind, &advice));
        }
        if self.known.damage == KnownDamage::Possible
            && !version.delete_marker
            && self.remote.is_unreadable(&key, id).await?
        {
            let message = format!(
                "The destination cannot read the data of the replica {id}. If `cairn admin lost` lists it there, delete that \
                 version there and verify with --repair."
            );
            return Ok(different(version, DifferenceKind::Unreadable, &message));
        }
        let is_replica = |newest: &StoredVersion| newest.version_id.as_deref() == Some(id);
        if !version.latest || self.known.of_key(&key).first().is_some_and(is_replica) {
            return Ok(Finding::Equal);
        }
        let newest = self.remote.versions(&key, None, 1).await?;
        if newest.first().is_some_and(is_replica)
            || self.find_copy(version, &newest).await?.is_some()
        {
            return Ok(Finding::Equal);
        }
        // A client may have written the key since it was listed.
        let current = self.find(version, None).await?;
        if current.is_none_or(|current| current.version != version.version) {
            return Ok(Finding::Equal);
        }
        let message = "Another version or a delete marker lies on top of the replica. To make both sides equal, write the \
                       key again in the source.";
        Ok(different(version, DifferenceKind::NotCurrent, message))
    }

    /// Returns what the metadata knows about the replica of a version.
    async fn record(&self, version: &ListedVersion) -> Result<wire::FoundReplica, CopyFault> {
        let query = wire::FindReplicas {
            bucket: self.destination.bucket,
            key: version.key.clone(),
            version: version.version.clone(),
        };
        let found = self.service.path.metadata.find_replicas(query).await?;
        let mut records = found.destinations.into_iter();
        Ok(records
            .find(|one| one.arn == self.destination.arn)
            .unwrap_or_default())
    }

    /// Reads a version of the same key in the source, by default the newest one.
    async fn find(
        &self,
        listed: &ListedVersion,
        which: Option<Which>,
    ) -> Result<Option<Box<wire::Object>>, CopyFault> {
        let query = wire::FindVersion {
            bucket: self.destination.bucket_name.clone(),
            key: listed.key.clone(),
            bare: true,
            which,
            ..wire::FindVersion::default()
        };
        Ok(self.service.path.metadata.find_version(query).await?.object)
    }
}
