//! Reads what the metadata knows about a key: its versions in the source, and their replica rows.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_objects::settings::ReplicationRule;
use cairn_service::objects::Found;
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_service::{BucketAccess, replication};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeEvent;
use http::HeaderMap;

use super::KeyTask;
use crate::fault::CopyFault;
use crate::link::TaskReport;
use crate::progress::ExistingVersions;

/// The rows in the first page. A new version needs only the newest one.
const FIRST_PAGE: u32 = 2;
/// The versions in the first page of a listing. The rest of a page belongs to other keys.
const FIRST_LISTING: u32 = 8;

/// A version that a rule selects.
#[derive(Debug)]
pub(super) struct SourceVersion<'r> {
    /// Its row, without the place of its bytes.
    pub(super) row: wire::Object,
    pub(super) rule: &'r ReplicationRule,
    /// What is needed to read it, if that was kept.
    pub(super) found: Option<(BucketAccess, Found)>,
    /// The conditions of the request that makes its replica current.
    pub(super) conditions: HeaderMap,
    /// Whether it has come from or through the destination. This is known only for a version without a replica.
    pub(super) is_from_destination: bool,
}

impl<'r> SourceVersion<'r> {
    pub(super) fn new(row: &wire::Object, rule: &'r ReplicationRule) -> Self {
        Self {
            row: wire::Object {
                place: None,
                ..row.clone()
            },
            rule,
            found: None,
            conditions: HeaderMap::new(),
            is_from_destination: false,
        }
    }

    /// Returns whether the destination can have the original of this version, instead of a replica.
    pub(super) fn may_be_replica(&self) -> bool {
        self.is_from_destination || replication::replica_of(&self.row).is_some()
    }

    pub(super) fn version(&self) -> &Bytes {
        &self.row.version
    }

    pub(super) fn etag(&self) -> &str {
        self.row.attributes.as_ref().map_or("", |row| &row.etag)
    }

    pub(super) fn encryption(&self) -> Option<&wire::Encryption> {
        self.row.attributes.as_ref()?.encryption.as_ref()
    }

    /// Returns an event about this version.
    pub(super) fn event(&self, event: ChangeEvent) -> TaskReport {
        TaskReport::Event(Box::new(wire::ChangeRecord {
            event: event.into(),
            key: self.row.key.clone(),
            version: self.row.version.clone(),
            versioned: self.row.versioned,
            length: self.row.length,
            etag: self.etag().to_owned(),
            name: self.rule.id().to_owned(),
            ..wire::ChangeRecord::default()
        }))
    }
}

impl KeyTask<'_> {
    /// Reads the replica rows that the order needs, and returns the versions to look at.
    pub(super) async fn load(&mut self) -> Result<BTreeSet<Bytes>, CopyFault> {
        let oldest_named = self.order.named.keys().next();
        let oldest = self
            .listed_after()
            .into_iter()
            .chain(oldest_named.cloned())
            .min();
        self.load_rows(&oldest.unwrap_or_default()).await?;
        let mut open: BTreeSet<Bytes> = self.order.named.keys().cloned().collect();
        // What has followed a failed version may have depended on it, as a delete marker does.
        let failed = self.history.repeatable(&open);
        let after = self.order.after.iter().chain(failed.first()).min();
        self.order.after = after.cloned();
        self.order.is_catching_up |= !failed.is_empty();
        open.extend(failed);
        if let Some(after) = self.listed_after() {
            let mut listed = self.versions_after(&after).await?;
            if self.order.is_thorough {
                listed.extend(self.history.versions_after(&after));
            } else {
                listed.retain(|version| self.history.replica(version).is_none());
            }
            open.extend(listed);
        }
        Ok(open)
    }

    /// Returns the position after which all versions are looked at.
    fn listed_after(&self) -> Option<Bytes> {
        if self.order.existing == ExistingVersions::No && !self.order.is_thorough {
            self.order.after.clone()
        } else {
            Some(Bytes::new())
        }
    }

    /// Reads the rows from the newest on, until those from `oldest` on and the last replica are known.
    pub(super) async fn load_rows(&mut self, oldest: &Bytes) -> Result<(), CopyFault> {
        while let Some(after) = self.history.next_page(oldest) {
            let query = wire::ListReplicas {
                destination: self.link.row.id.clone(),
                key: self.order.key.clone(),
                limit: if after.is_empty() {
                    FIRST_PAGE
                } else {
                    LIST_KEYS_MAX
                },
                after,
                failed: false,
            };
            let page = self.link.service.path.metadata.replicas(query).await?;
            self.history.add_page(page);
        }
        Ok(())
    }

    /// Lists the versions in the source that are newer than a position and may be sent.
    pub(super) async fn versions_after(&self, position: &Bytes) -> Result<Vec<Bytes>, CopyFault> {
        let key = &self.order.key;
        let mut scan =
            VersionScan::new(self.link.row.bucket, ScanStart::First).with_prefix(key.clone());
        let mut limit = FIRST_LISTING;
        let mut versions = Vec::new();
        loop {
            let page = scan.next_page(&self.link.service, limit).await?;
            for listed in page.versions {
                if listed.key != key || listed.version <= position {
                    return Ok(versions);
                }
                if listed.version <= self.order.limit {
                    versions.push(listed.version);
                }
            }
            if !page.truncated {
                return Ok(versions);
            }
            limit = LIST_KEYS_MAX;
        }
    }

    /// Drops the row of a version that was deleted by its ID. Its replica stays in the destination, as on AWS.
    pub(super) async fn forget(&mut self, version: &Bytes) -> Result<(), CopyFault> {
        self.give_up(version).await;
        if self.history.last().is_none() {
            return Ok(());
        }
        let newest = wire::FindVersion {
            bucket: self.link.row.bucket_name.clone(),
            key: self.order.key.clone(),
            bare: true,
            ..wire::FindVersion::default()
        };
        let newest = self.link.service.path.metadata.find_version(newest).await?;
        match newest.object {
            Some(_) => self.history.source_deleted(version),
            None => {
                self.load_rows(&Bytes::new()).await?;
                self.history.drop_replicas();
            }
        }
        Ok(())
    }
}
