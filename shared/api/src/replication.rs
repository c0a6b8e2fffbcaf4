//! Bucket replication: its rules, failures and differences, its targets, and the keys of other stores.

use std::ops::Not;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed;

/// The numbers of replication rules.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RuleReports {
    /// The rules, by bucket.
    pub rules: Vec<RuleReport>,
}

/// The numbers of a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RuleReport {
    /// The source.
    pub bucket: String,
    /// The ID of the rule.
    pub rule: String,
    /// The ARN of the destination.
    pub destination: String,
    /// Whether the rule is enabled.
    pub enabled: bool,
    /// The changes that wait. It is not known while a comparison replaces the change log.
    pub pending_changes: Option<u64>,
    /// The bytes that these changes have written.
    pub pending_bytes: Option<u64>,
    /// The age of the oldest change that waits, or 0.
    pub lag_seconds: u64,
    /// The versions that are listed as failed.
    pub failures: u64,
    /// The versions and delete markers that were copied.
    pub copied_versions: u64,
    /// Their length.
    pub copied_bytes: u64,
    /// The versions and delete markers that the filter selects and that were left out.
    #[serde(default)]
    pub skipped_versions: u64,
    /// The versions that are copied in a second now.
    pub versions_per_second: u64,
    /// Their length.
    pub bytes_per_second: u64,
    /// Why changes wait.
    pub problem: Option<String>,
    /// The last pass over all objects for the destination.
    pub pass: Option<PassReport>,
    /// Whether a retry has yet to end, or a copy of existing objects has yet to begin its pass.
    pub has_open_request: Option<bool>,
}

/// A pass over all objects of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PassReport {
    /// Why the pass is made.
    pub purpose: PassPurpose,
    /// The versions and delete markers that it has dealt with.
    pub versions: u64,
    /// Their length.
    pub bytes: u64,
    /// The versions and delete markers that it will have dealt with.
    pub total_versions: u64,
    /// Their length.
    pub total_bytes: u64,
    /// When it will probably end.
    #[schema(format = DateTime)]
    pub estimated_end: Option<String>,
    /// When it has ended.
    #[schema(format = DateTime)]
    pub ended: Option<String>,
}

/// Why a pass over all objects is made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PassPurpose {
    /// It copies existing objects.
    Existing,
    /// It replaces a lost part of the change log, or catches up with the rules of another site.
    #[default]
    Comparison,
    /// It sends what the destination lacks.
    Repair,
}

/// A version that could not be copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailedVersion {
    /// The ARN of the destination.
    pub destination: String,
    /// The ID of the rule.
    pub rule: String,
    /// The key.
    pub key: String,
    /// The ID of the version.
    pub version_id: String,
    /// The code of the error.
    pub code: String,
    /// The reason.
    pub message: String,
    /// When it failed last.
    #[schema(format = DateTime)]
    pub time: String,
}

/// A page of the failures of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailurePage {
    /// The failures, by destination and key.
    pub failures: Vec<FailedVersion>,
    /// Where the next page begins, if there is one.
    pub next: Option<String>,
}

/// How a destination differs from its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKind {
    /// It lacks the version.
    Missing,
    /// It has the current version of the source, but shows something else.
    NotCurrent,
    /// It refuses to describe the version, or cannot read its data.
    Unreadable,
    /// It has the version, but the source cannot read its own data.
    SourceUnreadable,
    /// The replica does not have the user metadata of the version.
    OtherMetadata,
}

impl DifferenceKind {
    /// Returns the name that the value has in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::NotCurrent => "not_current",
            Self::Unreadable => "unreadable",
            Self::SourceUnreadable => "source_unreadable",
            Self::OtherMetadata => "other_metadata",
        }
    }
}

/// A version in which a destination differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplicaDifference {
    /// The key.
    pub key: String,
    /// The ID of the version in the source.
    pub version_id: String,
    /// How the destination differs.
    pub kind: DifferenceKind,
    /// What is known about the reason.
    pub message: String,
}

/// The result of comparing some versions with a destination. Delete markers count as versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VerifiedPage {
    /// The versions that the destination has, and whose data neither store knows to be unreadable.
    pub equal: u64,
    /// The versions that wait for their turn.
    pub pending: u64,
    /// The versions that no rule copies.
    pub not_selected: u64,
    /// All others.
    pub differences: Vec<ReplicaDifference>,
    /// Whether the destination does not tell which data it cannot read. Only Cairn does. A server that does not look
    /// for damage at all leaves this out.
    pub destination_damage_unknown: Option<bool>,
    /// Where the next page begins, if there is one.
    pub next: Option<String>,
}

/// Adds a target, or replaces all of its settings.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewReplicationTarget {
    /// The URL, such as `https://s3.example:9000`.
    pub url: String,
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
    /// The session token of temporary credentials. An empty token means "not set".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_token: Option<String>,
    /// The region for which requests are signed, `us-east-1` by default.
    pub region: Option<String>,
    /// The SHA-1 fingerprints of certificates that are trusted besides those of public authorities.
    #[serde(default)]
    pub thumbprints: Vec<String>,
    /// The most bytes per second that the cluster sends there.
    #[serde(default, deserialize_with = "typed::size")]
    #[schema(schema_with = typed::size_schema)]
    pub bandwidth: Option<u64>,
    /// Whether replicas get no tags, because the store refuses them.
    // Older servers refuse this field and the next one.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub omit_tags: bool,
    /// Whether all sites have this store under this name, and carry out the rules that are stored for it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub shared: bool,
    /// The accounts whose users may name the target in rules. By default, the account of the caller.
    #[serde(default)]
    pub accounts: Vec<String>,
}

/// A store to which buckets can be replicated.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplicationTarget {
    /// The name in the ARNs of rules.
    pub name: String,
    /// The URL.
    pub url: String,
    /// The region for which requests are signed.
    pub region: String,
    /// The access key.
    pub access_key: String,
    /// The SHA-1 fingerprints of certificates that are trusted besides those of public authorities.
    pub thumbprints: Vec<String>,
    /// The most bytes per second that the cluster sends there.
    pub bandwidth: Option<u64>,
    /// Whether replicas get no tags, because the store refuses them.
    #[serde(default)]
    pub omit_tags: bool,
    /// Whether all sites have this store under this name, and carry out the rules that are stored for it.
    #[serde(default)]
    pub shared: bool,
    /// The accounts whose users may name the target in rules.
    pub accounts: Vec<String>,
    /// The number of destinations there.
    pub destinations: u64,
}

/// All replication targets.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplicationTargets {
    /// The targets.
    pub targets: Vec<ReplicationTarget>,
}

/// Marks an access key, so that what it writes is stored as a replica.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KeyMark {
    /// The name of the other store as a target. Its replicas are never sent back to it.
    pub from: Option<String>,
}

/// An access key with which another store replicates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MarkedKey {
    /// The access key.
    pub access_key: String,
    /// The ID of its account.
    pub account: String,
    /// The name of that store as a target, if it is known.
    pub from: Option<String>,
}

/// The access keys with which other stores replicate to this one.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MarkedKeys {
    /// The keys.
    pub keys: Vec<MarkedKey>,
}
