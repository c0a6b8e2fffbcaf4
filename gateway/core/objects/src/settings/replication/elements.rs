//! The elements within a replication rule, as clients send them.

use serde::{Deserialize, Serialize};

use super::super::Tag;

pub(super) const ENABLED: &str = "Enabled";
pub(super) const DISABLED: &str = "Disabled";

/// An element that contains nothing but its status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Switch {
    #[serde(rename = "Status", default, skip_serializing_if = "Option::is_none")]
    pub(super) status: Option<String>,
}

pub(super) fn is_on(switch: Option<&Switch>) -> bool {
    switch.is_some_and(|switch| switch.status.as_deref() == Some(ENABLED))
}

/// The versions that a rule is about. It has at most one element.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Filter {
    #[serde(rename = "And", default, skip_serializing_if = "Option::is_none")]
    pub(super) and: Option<Conditions>,
    #[serde(rename = "Prefix", default, skip_serializing_if = "Option::is_none")]
    pub(super) prefix: Option<String>,
    #[serde(rename = "Tag", default, skip_serializing_if = "Option::is_none")]
    pub(super) tag: Option<Tag>,
}

/// Several conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Conditions {
    #[serde(rename = "Prefix", default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(rename = "Tag", default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<Tag>,
}

impl Filter {
    pub(super) fn prefix(&self) -> Option<&str> {
        let within = self.and.as_ref().and_then(|and| and.prefix.as_deref());
        within.or(self.prefix.as_deref())
    }

    pub(super) fn tags(&self) -> impl Iterator<Item = &Tag> {
        let within = self.and.iter().flat_map(|and| &and.tags);
        self.tag.iter().chain(within)
    }
}

/// The kinds of versions that are copied only if a rule asks for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Criteria {
    #[serde(
        rename = "ReplicaModifications",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub(super) replicas: Option<Switch>,
    #[serde(
        rename = "SseKmsEncryptedObjects",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub(super) kms: Option<Switch>,
}

/// Where the replicas are stored, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Destination {
    #[serde(
        rename = "AccessControlTranslation",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub(super) translation: Option<Translation>,
    #[serde(rename = "Account", default, skip_serializing_if = "Option::is_none")]
    pub(super) account: Option<String>,
    #[serde(rename = "Bucket")]
    pub(super) bucket: String,
    #[serde(
        rename = "EncryptionConfiguration",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub(super) encryption: Option<Encryption>,
    #[serde(rename = "Metrics", default, skip_serializing_if = "Option::is_none")]
    pub(super) metrics: Option<Metrics>,
    #[serde(
        rename = "ReplicationTime",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub(super) time: Option<ReplicationTime>,
    #[serde(
        rename = "StorageClass",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub(super) storage_class: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Translation {
    #[serde(rename = "Owner")]
    pub(super) owner: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Encryption {
    #[serde(
        rename = "ReplicaKmsKeyID",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub(super) key: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Metrics {
    #[serde(
        rename = "EventThreshold",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub(super) threshold: Option<Minutes>,
    #[serde(rename = "Status")]
    pub(super) status: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReplicationTime {
    #[serde(rename = "Status")]
    pub(super) status: String,
    #[serde(rename = "Time")]
    pub(super) time: Minutes,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Minutes {
    #[serde(rename = "Minutes")]
    pub(super) minutes: String,
}
