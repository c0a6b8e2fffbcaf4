//! Stores replication rules, and computes the replication status of versions. `cairn_replication` copies them.
//!
//! | the version | status |
//! |---|---|
//! | was written with an access key that is marked as replicating | `REPLICA` |
//! | is listed as failed for a destination | `FAILED` |
//! | is selected by a rule whose reader has not reached it, or was changed since it was copied | `PENDING` |
//! | has a replica | `COMPLETED` |
//!
//! The first line that holds decides. Nothing of this is written into the row of a source.

pub mod route;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_digest::Sha256;
use cairn_model::limits::SHARED_RULES_LEN_MAX;
use cairn_objects::settings::{
    Candidate, DestinationBucket, Kind, Replication, ReplicationRule, Setting,
};
use cairn_objects::{Code, S3Error};
use cairn_sites::settings::SHARED_REPLICATION;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::{EncryptionMode, Refusal};
use prost::Message as _;

use crate::settings::to_row;
use crate::{BucketAccess, BucketPermit, Service, attributes};

/// The code in the row of a delete marker that waits for earlier writes. The marker is listed like a failure, but is none.
pub const DELETION_WAITS: &str = "DeletionWaits";

/// The name of the object that tests a new rule, after the prefix of the rule.
pub const TEST_OBJECT: &str = "cairn-replication-test";

/// Returns whether a row belongs to a delete marker that waits for earlier writes.
#[must_use]
pub fn is_waiting_deletion(row: &wire::Replica) -> bool {
    let failure = row.failure.as_ref();
    failure.is_some_and(|failure| failure.code == DELETION_WAITS)
}

/// Where replication rules apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleScope {
    /// Only in the cluster that stores them.
    ThisSite,
    /// At all sites.
    AllSites,
}

/// The replication status of a version. With several destinations, the highest one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplicationStatus {
    /// The destination has the version as it is now.
    Completed,
    /// The version or a change of it is still to be sent.
    Pending,
    /// The version or a change of it could not be sent.
    Failed,
    /// Another store has replicated the version to this one.
    Replica,
}

impl ReplicationStatus {
    /// Returns the value of `x-amz-replication-status`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Completed => "COMPLETED",
            Self::Pending => "PENDING",
            Self::Failed => "FAILED",
            Self::Replica => "REPLICA",
        }
    }
}

/// Returns where a version has come from: the name from a marked access key, or a [`route`].
#[must_use]
pub fn origin_of(version: &wire::Object) -> Option<&str> {
    version.attributes.as_ref()?.replica_of.as_deref()
}

/// Returns the store that has replicated a version to this one with a marked access key. Its name is empty if it is not known.
/// A route does not make a version a replica for the rules, because any client can send a route.
#[must_use]
pub fn replica_of(version: &wire::Object) -> Option<&str> {
    origin_of(version).filter(|origin| !route::is_route(origin))
}

/// Returns the rule that copies a version to a destination. As on AWS, none copies what lifecycle rules have written.
#[must_use]
pub fn rule_for<'r>(
    rules: &'r Replication,
    arn: &str,
    version: &wire::Object,
) -> Option<&'r ReplicationRule> {
    let row = version.attributes.as_ref();
    let is_test_object = version.key.ends_with(TEST_OBJECT.as_bytes())
        && origin_of(version).is_some_and(route::is_route);
    if is_test_object || row.is_some_and(|row| row.by_lifecycle) {
        return None;
    }
    let encryption = row.and_then(|row| row.encryption.as_ref());
    let candidate = Candidate {
        key: std::str::from_utf8(&version.key).ok()?,
        tags: &row.map(attributes::tags).unwrap_or_default(),
        is_delete_marker: version.delete_marker,
        has_kms_key: encryption.is_some_and(|one| one.mode() == EncryptionMode::Kms),
        is_replica: replica_of(version).is_some(),
    };
    rules.rule_for(arn, &candidate)
}

/// Returns the first 64 bits of the SHA-256 of some messages, or 0 if there are none.
fn digest(encoded: impl Iterator<Item = Vec<u8>>) -> u64 {
    let encoded: Vec<u8> = encoded.flatten().collect();
    if encoded.is_empty() {
        return 0;
    }
    let digest: [u8; 32] = Sha256::of(&encoded);
    digest.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// Returns the attributes of a version that can change, in the form of replica rows.
#[must_use]
pub fn details(version: &wire::Object) -> wire::ReplicaDetails {
    let Some(row) = &version.attributes else {
        return wire::ReplicaDetails::default();
    };
    let grants = row
        .acl
        .iter()
        .map(|acl| acl.encode_length_delimited_to_vec());
    wire::ReplicaDetails {
        tags: digest(
            row.tags
                .iter()
                .map(|tag| tag.encode_length_delimited_to_vec()),
        ),
        acl: digest(grants),
        lock: row.lock.filter(|lock| *lock != wire::ObjectLock::default()),
    }
}

/// Returns the status of a version for one destination.
fn status(
    rules: &Replication,
    version: &wire::Object,
    found: &wire::FoundReplica,
) -> Option<ReplicationStatus> {
    let is_selected = rule_for(rules, &found.arn, version).is_some();
    match &found.replica {
        Some(replica) if is_waiting_deletion(replica) => Some(ReplicationStatus::Pending),
        Some(replica) if replica.failure.is_some() => Some(ReplicationStatus::Failed),
        Some(replica) if !replica.target_version.is_empty() => {
            let is_changed = replica.details.unwrap_or_default() != details(version);
            Some(if is_changed && is_selected {
                ReplicationStatus::Pending
            } else {
                ReplicationStatus::Completed
            })
        }
        // A row without a replica belongs to an upload that is under way.
        replica => (is_selected && (found.is_ahead || replica.is_some()))
            .then_some(ReplicationStatus::Pending),
    }
}

/// Returns the error for rules that cannot be stored.
fn refusal(refused: CommitError) -> S3Error {
    let CommitError::Refused { refusal, detail } = &refused else {
        return refused.into();
    };
    match refusal {
        Refusal::BucketState => needs_versioning(),
        Refusal::NoSuchKey => {
            let message = format!("The target {detail} was removed.");
            S3Error::because(Code::InvalidRequest, message)
        }
        Refusal::TooSoon => {
            let message = format!(
                "The site {detail} needs an upgrade before rules can name a shared target."
            );
            S3Error::because(Code::InvalidRequest, message)
        }
        Refusal::TooLarge => {
            let message = format!(
                "Rules that name a shared target take at most {SHARED_RULES_LEN_MAX} bytes."
            );
            S3Error::because(Code::InvalidRequest, message)
        }
        Refusal::TooMany => {
            let message = "The rows of earlier destinations are still being deleted. Please try again in a moment.";
            S3Error::because(Code::ServiceUnavailable, message)
        }
        _ => refused.into(),
    }
}

/// Returns the error for rules of a bucket without versioning.
#[must_use]
pub fn needs_versioning() -> S3Error {
    let message = "Versioning must be 'Enabled' on the bucket to apply a replication configuration";
    S3Error::because(Code::InvalidRequest, message)
}

impl Service {
    /// Stores or deletes the replication rules of a bucket. The caller has checked their destinations.
    ///
    /// # Errors
    /// `InvalidRequest` without versioning, `NoSuchBucket`, `ServiceUnavailable`.
    #[boxed]
    pub async fn put_replication(
        &self,
        access: &BucketPermit,
        rules: Option<&Replication>,
        scope: RuleScope,
    ) -> Result<(), S3Error> {
        let mut command = wire::PutReplication {
            bucket: access.bucket().id,
            setting: Some(wire::BucketSetting {
                kind: Kind::Replication.number(),
                document: Bytes::new(),
            }),
            ..Default::default()
        };
        if let Some(rules) = rules {
            let destination = |arn: &str| wire::Destination {
                arn: arn.to_owned(),
                target: DestinationBucket::parse(arn)
                    .and_then(|named| named.target)
                    .unwrap_or_default()
                    .to_owned(),
                ..Default::default()
            };
            let setting = command
                .setting
                .insert(to_row(&Setting::Replication(rules.clone()))?);
            if scope == RuleScope::AllSites {
                setting.kind = SHARED_REPLICATION;
            }
            command.destinations = rules.destinations().into_iter().map(destination).collect();
            command.rules = rules
                .rules()
                .iter()
                .map(|rule| rule.id().to_owned())
                .collect();
        }
        let session = self.enter().await?;
        let outcome = session.propose(Command::PutReplication(command)).await;
        // The cached row has the old revision.
        self.buckets.remove(&access.bucket().name);
        outcome.map(drop).map_err(refusal)
    }

    /// Returns whether a destination still needs a version. One that can never be copied does not count.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn awaits_replication(
        &self,
        bucket: &wire::Bucket,
        rules: &Replication,
        key: &Bytes,
        version: &Bytes,
    ) -> Result<bool, S3Error> {
        let Some(row) = self.bare_version(bucket, key, version).await? else {
            return Ok(false);
        };
        let is_awaited = |found: &wire::FoundReplica| {
            let failure = found.replica.as_ref().and_then(|one| one.failure.as_ref());
            let is_open = status(rules, &row, found) > Some(ReplicationStatus::Completed);
            is_open && !failure.is_some_and(|failure| failure.is_permanent)
        };
        Ok(self.replicas(bucket, &row).await?.iter().any(is_awaited))
    }

    /// Returns the row of a version without its content, unless the version was deleted.
    async fn bare_version(
        &self,
        bucket: &wire::Bucket,
        key: &Bytes,
        version: &Bytes,
    ) -> Result<Option<Box<wire::Object>>, S3Error> {
        let found = self.path.metadata.find_version(wire::FindVersion {
            bucket: bucket.name.clone(),
            key: key.clone(),
            bare: true,
            which: Some(Which::Version(version.clone())),
            ..Default::default()
        });
        Ok(found.await?.object)
    }

    /// Returns what each destination has of a version.
    #[boxed]
    async fn replicas(
        &self,
        bucket: &wire::Bucket,
        version: &wire::Object,
    ) -> Result<Vec<wire::FoundReplica>, S3Error> {
        let query = wire::FindReplicas {
            bucket: bucket.id,
            key: version.key.clone(),
            version: version.version.clone(),
        };
        Ok(self.path.metadata.find_replicas(query).await?.destinations)
    }

    /// Returns the replication status of a version, if it has one. Only a bucket with rules needs a query for this.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub async fn replication_status(
        &self,
        access: &BucketAccess,
        version: Option<&wire::Object>,
    ) -> Result<Option<ReplicationStatus>, S3Error> {
        let Some(version) = version else {
            return Ok(None);
        };
        let rules = access.settings().replication.as_ref();
        self.status_of(access.bucket(), rules, version).await
    }

    /// Returns the replication status of a version in a listing, if it has one. This needs a query, and another one if
    /// the bucket has rules.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn listed_replication_status(
        &self,
        bucket: &wire::Bucket,
        rules: Option<&Replication>,
        listed: &wire::ListedVersion,
    ) -> Result<Option<ReplicationStatus>, S3Error> {
        let row = self.bare_version(bucket, &listed.key, &listed.version);
        match row.await? {
            Some(row) => self.status_of(bucket, rules, &row).await,
            None => Ok(None),
        }
    }

    async fn status_of(
        &self,
        bucket: &wire::Bucket,
        rules: Option<&Replication>,
        version: &wire::Object,
    ) -> Result<Option<ReplicationStatus>, S3Error> {
        if replica_of(version).is_some() {
            return Ok(Some(ReplicationStatus::Replica));
        }
        let Some(rules) = rules else {
            return Ok(None);
        };
        let found = self.replicas(bucket, version).await?;
        Ok(found
            .iter()
            .filter_map(|one| status(rules, version, one))
            .max())
    }
}
