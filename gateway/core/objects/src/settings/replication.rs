//! The replication rules of a bucket: which versions are copied to which other buckets.
//!
//! ```text
//!   destination, version ──> enabled rules whose filter fits ──> the highest priority ──> does it want such a version?
//! ```
//!
//! As on AWS, a rule has a filter, or in the old form a prefix. Rules of the old form replicate delete markers.

mod check;
mod elements;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use self::elements::{Criteria, Destination, Filter, Switch, is_on};
use super::Tag;

/// What the ARN of a bucket begins with.
const ARN: &str = "arn:aws:s3:::";

/// The replication rules of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replication {
    /// Every client has to send it. The credentials of the target take its place.
    #[serde(rename = "Role", default)]
    role: String,
    #[serde(rename = "Rule", default)]
    rules: Vec<ReplicationRule>,
}

/// A rule: which versions are copied, where to, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplicationRule {
    #[serde(
        rename = "DeleteMarkerReplication",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    markers: Option<Switch>,
    /// An extension of MinIO for deletions by version ID.
    #[serde(
        rename = "DeleteReplication",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    deletions: Option<Switch>,
    #[serde(rename = "Destination")]
    destination: Destination,
    #[serde(
        rename = "ExistingObjectReplication",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    existing: Option<Switch>,
    #[serde(rename = "Filter", default, skip_serializing_if = "Option::is_none")]
    filter: Option<Filter>,
    #[serde(rename = "ID", default, skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(rename = "Prefix", default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(rename = "Priority", default, skip_serializing_if = "Option::is_none")]
    priority: Option<String>,
    #[serde(
        rename = "SourceSelectionCriteria",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    criteria: Option<Criteria>,
    #[serde(rename = "Status")]
    status: String,
}

/// The bucket that an ARN in a rule names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DestinationBucket<'a> {
    /// The name of the target, or `None` in the same cluster.
    pub target: Option<&'a str>,
    /// The name of the bucket there.
    pub bucket: &'a str,
}

impl<'a> DestinationBucket<'a> {
    /// Reads `arn:aws:s3:::TARGET/BUCKET` or `arn:aws:s3:::BUCKET`.
    #[must_use]
    pub fn parse(arn: &'a str) -> Option<Self> {
        let name = arn.strip_prefix(ARN)?;
        let (target, bucket) = match name.split_once('/') {
            Some((target, bucket)) => (Some(target), bucket),
            None => (None, name),
        };
        let is_name = |name: &str| {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
            name.bytes().all(is_allowed) && name.bytes().any(|byte| byte != b'.')
        };
        (is_name(bucket) && target.is_none_or(is_name)).then_some(Self { target, bucket })
    }

    /// Returns the ARN of a bucket in the same cluster.
    #[must_use]
    pub fn arn_of(bucket: &str) -> String {
        format!("{ARN}{bucket}")
    }
}

/// What the rules have to know about a version.
#[derive(Clone, Copy, Debug, Default)]
pub struct Candidate<'a> {
    /// The key.
    pub key: &'a str,
    /// The tags.
    pub tags: &'a [Tag],
    /// Whether it is a delete marker.
    pub is_delete_marker: bool,
    /// Whether it is encrypted with a KMS key.
    pub has_kms_key: bool,
    /// Whether another store has replicated it to this one.
    pub is_replica: bool,
}

impl Replication {
    /// Returns all rules, including the disabled ones.
    #[must_use]
    pub fn rules(&self) -> &[ReplicationRule] {
        &self.rules
    }

    /// Returns the ARNs of all destinations.
    #[must_use]
    pub fn destinations(&self) -> BTreeSet<&str> {
        self.rules.iter().map(ReplicationRule::arn).collect()
    }

    /// Returns the enabled rules for a destination.
    pub fn enabled<'r>(&'r self, arn: &str) -> impl Iterator<Item = &'r ReplicationRule> {
        let rules = self.rules.iter();
        rules.filter(move |rule| rule.is_enabled() && rule.arn() == arn)
    }

    /// Returns the rule that copies a version to a destination. Only the one with the highest priority among those whose
    /// filter fits is asked.
    #[must_use]
    pub fn rule_for(&self, arn: &str, version: &Candidate<'_>) -> Option<&ReplicationRule> {
        let fitting = self.enabled(arn).filter(|rule| rule.fits(version));
        let rule = fitting.max_by_key(|rule| rule.priority())?;
        rule.wants(version).then_some(rule)
    }

    /// Returns the rule that probably copies a key, for a caller that does not know the tags.
    #[must_use]
    pub fn rule_for_key(&self, arn: &str, key: &[u8]) -> Option<&ReplicationRule> {
        let fitting = self.enabled(arn);
        let fitting = fitting.filter(|rule| key.starts_with(rule.prefix().as_bytes()));
        fitting.max_by_key(|rule| rule.priority())
    }
}

impl ReplicationRule {
    /// Returns the ID.
    #[must_use]
    pub fn id(&self) -> &str {
        self.id.as_deref().unwrap_or_default()
    }

    /// Returns whether the rule has an effect.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.status == elements::ENABLED
    }

    /// Returns the ARN of the destination.
    #[must_use]
    pub fn arn(&self) -> &str {
        &self.destination.bucket
    }

    /// Returns what the keys of the rule begin with.
    #[must_use]
    pub fn prefix(&self) -> &str {
        let prefix = self.filter.as_ref().and_then(Filter::prefix);
        prefix.or(self.prefix.as_deref()).unwrap_or_default()
    }

    /// Returns the tags that a version must have.
    pub fn tags(&self) -> impl Iterator<Item = &Tag> {
        self.filter.iter().flat_map(Filter::tags)
    }

    /// Returns whether versions from before the rule are copied too.
    #[must_use]
    pub fn copies_existing(&self) -> bool {
        is_on(self.existing.as_ref())
    }

    /// Returns the storage class of the replicas, unless they keep that of their source.
    #[must_use]
    pub fn storage_class(&self) -> Option<&str> {
        self.destination.storage_class.as_deref()
    }

    /// Returns the KMS key for the replicas of versions that have one.
    #[must_use]
    pub fn kms_key(&self) -> Option<&str> {
        self.destination.encryption.as_ref()?.key.as_deref()
    }

    /// Returns the account that must own the destination.
    #[must_use]
    pub fn account(&self) -> Option<&str> {
        self.destination.account.as_deref()
    }

    /// Returns whether the replicas belong to the owner of the destination alone.
    #[must_use]
    pub fn changes_owner(&self) -> bool {
        self.destination.translation.is_some()
    }

    /// Returns whether failures cause events.
    #[must_use]
    pub fn reports_failures(&self) -> bool {
        let metrics = self.destination.metrics.as_ref();
        metrics.is_some_and(|metrics| metrics.status == elements::ENABLED)
    }

    /// Returns whether versions that wait for too long cause events.
    #[must_use]
    pub fn reports_delays(&self) -> bool {
        let Destination { metrics, time, .. } = &self.destination;
        let has_threshold = metrics.as_ref().is_some_and(|one| one.threshold.is_some());
        let has_time = time
            .as_ref()
            .is_some_and(|one| one.status == elements::ENABLED);
        self.reports_failures() && (has_threshold || has_time)
    }

    fn priority(&self) -> u32 {
        let priority = self.priority.as_deref();
        priority.and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    fn copies_markers(&self) -> bool {
        match &self.markers {
            None => self.filter.is_none(),
            switch => is_on(switch.as_ref()),
        }
    }

    fn copies_kms(&self) -> bool {
        is_on(self.criteria.as_ref().and_then(|one| one.kms.as_ref()))
    }

    fn fits(&self, version: &Candidate<'_>) -> bool {
        version.key.starts_with(self.prefix()) && self.tags().all(|tag| version.tags.contains(tag))
    }

    fn wants(&self, version: &Candidate<'_>) -> bool {
        let replicas = self.criteria.as_ref().and_then(|one| one.replicas.as_ref());
        (!version.is_delete_marker || self.copies_markers())
            && (!version.has_kms_key || self.copies_kms())
            && (!version.is_replica || is_on(replicas))
    }
}

#[cfg(test)]
pub(super) mod tests;
