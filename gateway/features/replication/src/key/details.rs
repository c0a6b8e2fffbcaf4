//! Sends the tags, the lock and the access control list of a version to its replica when they change.

use cairn_objects::{ObjectLock, Timestamp, VersionId};
use cairn_policy::{Grant, Grantee};
use cairn_remote::s3::Answer;
use cairn_s3::api::{object_lock, object_tagging};
use cairn_s3::client::writes::{self, element};
use cairn_service::replication::{self, replica_of};
use cairn_service::{acls, attributes};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::{ReplicaDetails, RetentionMode};
use http::{HeaderMap, Method};

use super::KeyTask;
use super::adopt::is_copy;
use super::repair::LOST;
use super::source::SourceVersion;
use crate::fault::{CopyFault, FaultKind};
use crate::remote::{self, RemoteBucket};

/// Stands for tags that are not known. No tags of a source have this digest.
const UNKNOWN: u64 = u64::MAX;

/// Returns the details that an upload gives a replica. The access control list follows in a request of its own.
pub(super) fn of_upload(source: &SourceVersion<'_>) -> ReplicaDetails {
    ReplicaDetails {
        acl: 0,
        ..replication::details(&source.row)
    }
}

/// Returns the details of a version in the destination, as far as its description tells them.
pub(super) fn of_answer(described: &Answer) -> ReplicaDetails {
    let mode = match described.header("x-amz-object-lock-mode") {
        Some("GOVERNANCE") => Some(RetentionMode::Governance),
        Some("COMPLIANCE") => Some(RetentionMode::Compliance),
        _ => None,
    };
    let until = described.header("x-amz-object-lock-retain-until-date");
    let retention = mode.zip(until.and_then(Timestamp::from_rfc3339));
    let lock = wire::ObjectLock {
        retention: retention.map(|(mode, until)| wire::Retention {
            mode: mode.into(),
            until_ms: until.millis(),
        }),
        legal_hold: described.header("x-amz-object-lock-legal-hold") == Some("ON"),
    };
    let has_tags = described
        .header("x-amz-tagging-count")
        .is_some_and(|count| count != "0");
    ReplicaDetails {
        tags: if has_tags { UNKNOWN } else { 0 },
        acl: 0,
        lock: Some(lock).filter(|lock| *lock != wire::ObjectLock::default()),
    }
}

/// Returns the permissions for a replica that `owner` owns. Accounts of this cluster mean nothing in another store, or mean
/// somebody else.
fn grants(source: &wire::Object, owner: &str, is_same_cluster: bool) -> Vec<Grant> {
    let translated = |grant: Grant| {
        let grantee = match grant.grantee {
            Grantee::Account(id) if id == source.owner => Grantee::Account(owner.to_owned()),
            Grantee::Account(_) if !is_same_cluster => return None,
            grantee => grantee,
        };
        Some(Grant { grantee, ..grant })
    };
    acls::of_object(source)
        .grants
        .into_iter()
        .filter_map(translated)
        .collect()
}

/// A replica in the destination.
struct Replica<'a> {
    remote: RemoteBucket<'a>,
    key: &'a str,
    version: &'a str,
}

impl Replica<'_> {
    async fn put(&self, parameter: &'static str, document: bytes::Bytes) -> Result<(), CopyFault> {
        self.remote
            .put_document(
                self.key,
                self.version,
                parameter,
                document,
                HeaderMap::new(),
            )
            .await
    }

    /// Gives the replica a lock. `had` is what it has got so far.
    async fn put_lock(
        &self,
        lock: ObjectLock,
        had: wire::ObjectLock,
        has: wire::ObjectLock,
        now_ms: u64,
    ) -> Result<(), CopyFault> {
        let running = |lock: wire::ObjectLock| lock.retention.filter(|one| one.until_ms > now_ms);
        if running(had) != running(has) {
            let is_weaker = running(had).is_some_and(|had| {
                running(has).is_none_or(|has| has.until_ms < had.until_ms || has.mode != had.mode)
            });
            let mut headers = HeaderMap::new();
            if is_weaker {
                remote::set(&mut headers, "x-amz-bypass-governance-retention", "true");
            }
            let document = writes::retention(running(has).and(lock.retention));
            self.remote
                .put_document(self.key, self.version, "retention", document, headers)
                .await?;
        }
        if had.legal_hold != has.legal_hold {
            let document = object_lock::render_legal_hold(has.legal_hold);
            self.put("legal-hold", document.into_body()).await?;
        }
        Ok(())
    }

    /// Gives the replica the access control list of its source, unless the destination has no such lists.
    async fn put_list(
        &self,
        source: &wire::Object,
        is_same_cluster: bool,
    ) -> Result<(), CopyFault> {
        let put = async {
            let read = remote::call(
                Method::GET,
                self.key,
                &[("acl", ""), ("versionId", self.version)],
            );
            let list = self.remote.send(read).await?.body;
            let owner = element(&list, "Owner").and_then(|owner| element(owner.as_bytes(), "ID"));
            let owner = owner.unwrap_or_default();
            let grants = grants(source, &owner, is_same_cluster);
            self.put("acl", writes::access_control_list(&owner, &grants))
                .await
        };
        match put.await {
            Err(fault) if fault.status == 501 || fault.code == "AccessControlListNotSupported" => {
                Ok(())
            }
            put => put,
        }
    }
}

impl KeyTask<'_> {
    /// Returns whether the changes of a version have come from the destination. Sending them back could undo newer ones.
    async fn is_echo(
        &self,
        source: &SourceVersion<'_>,
        row: &wire::Replica,
    ) -> Result<bool, CopyFault> {
        let is_passed_on = replica_of(&source.row).is_some() && !row.is_original;
        Ok(match self.order.named.get(source.version()) {
            Some(Some(origin)) if origin.is_empty() => !is_passed_on,
            Some(origin) => self.is_from_destination(origin.as_deref()).await?,
            None => row.is_original,
        })
    }

    /// Sends the details of a version that its replica does not have.
    pub(super) async fn follow(&mut self, source: &SourceVersion<'_>) -> Result<(), CopyFault> {
        let Some(row) = self.history.replica(source.version()) else {
            return Ok(());
        };
        let had = row.details.unwrap_or_default();
        let has = replication::details(&source.row);
        if had != has && !self.is_echo(source, row).await? {
            match self
                .send_details(source, &row.target_version, had, has)
                .await
            {
                // Somebody has deleted the replica.
                Err(fault) if matches!(fault.code.as_str(), "NoSuchKey" | "NoSuchVersion") => {
                    if !row.is_original {
                        self.note_loss(source.version(), source.rule, LOST);
                        return Ok(());
                    }
                }
                sent => sent?,
            }
        }
        self.history.followed(source.version(), has);
        Ok(())
    }

    async fn send_details(
        &self,
        source: &SourceVersion<'_>,
        version: &str,
        had: ReplicaDetails,
        has: ReplicaDetails,
    ) -> Result<(), CopyFault> {
        // The details have the route of their change, which can have begun elsewhere than the version.
        let origin = self
            .order
            .named
            .get(source.version())
            .and_then(Option::as_deref);
        let replica = Replica {
            remote: RemoteBucket {
                route: Some(self.token.extend(origin)),
                ..self.link.remote(Some(source.rule))
            },
            key: self.key.as_str(),
            version,
        };
        if version == VersionId::NULL {
            // This ID may name the object of somebody else by now.
            let described = replica
                .remote
                .head(self.key.as_str(), Some(version))
                .await?;
            if !described.is_some_and(|described| is_copy(&source.row, &described)) {
                return Err(CopyFault::new(
                    FaultKind::Refused,
                    "NoSuchVersion",
                    "The replica was replaced.",
                ));
            }
        }
        let stored = source.row.attributes.as_ref().map(attributes::to_headers);
        let stored = stored.unwrap_or_default();
        if had.tags != has.tags && !replica.remote.line.omits_tags {
            replica
                .put("tagging", object_tagging::render(&stored.tags).into_body())
                .await?;
        }
        let now_ms = self.link.service.clock.wall();
        let old = had.lock.unwrap_or_default();
        let new = has.lock.unwrap_or_default();
        replica.put_lock(stored.lock, old, new, now_ms).await?;
        if had.acl != has.acl && !source.rule.changes_owner() {
            replica
                .put_list(&source.row, self.link.row.target.is_empty())
                .await?;
        }
        Ok(())
    }
}

/// Returns the details of an adopted replica without the protection that its source lacks. The destination may have added
/// that, and replication must not take it away.
pub(super) fn without_foreign_lock(
    mut there: ReplicaDetails,
    source: &SourceVersion<'_>,
) -> ReplicaDetails {
    let own = replication::details(&source.row).lock.unwrap_or_default();
    if let Some(lock) = &mut there.lock {
        lock.legal_hold &= own.legal_hold;
        let end = |lock: &wire::ObjectLock| lock.retention.map(|one| one.until_ms);
        if end(lock) > end(&own) {
            lock.retention = own.retention;
        }
    }
    there
}
