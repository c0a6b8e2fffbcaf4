//! Reads all rows of a peer again, whatever the vector covers, and merges them by the usual rules. No position is stored.
//!
//! A row that is missing here may also be one whose tombstone was purged. That is impossible if it is newer than the horizon.
//! Older versions and buckets are taken only if an operator asks for them, and older access keys and records never.

use std::sync::Arc;

use cairn_model::limits;
use cairn_sites::{Stamp, Vector};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{GetDelta, GetDigest, GetSiteProgress, SharedVersion, SiteDelta};
use cairn_wire::sites::RepairOrder;

use crate::contents::has_chunks;
use crate::error::{ExchangeFault, UNEXPECTED};
use crate::line::{OwnedBucket, PeerLine};
use crate::position::{self, stamp, vector};
use crate::{entries, transfer, tuning};

struct RepairPass<'a> {
    line: &'a Arc<PeerLine>,
    orders: &'a [&'a RepairOrder],
    /// The request for the next page, or `None` after the last one.
    next: Option<GetDelta>,
    /// The vector of this site.
    covered: Vector,
    /// The position of the newest tombstone that was purged here.
    horizon: Option<Stamp>,
    /// The bucket of the last version, and whether its sums differed.
    bucket: Option<OwnedBucket>,
    bucket_differs: bool,
}

/// Carries out some orders in one pass. It waits while the line is down.
pub(crate) async fn read_again(line: &Arc<PeerLine>, orders: &[&RepairOrder]) {
    tracing::info!(site = line.peer.name, "all rows of a site are read again");
    // A sender gives everything to a site that says that it has nothing.
    let first = GetDelta {
        is_joining: true,
        limit: limits::LIST_KEYS_MAX,
        ..GetDelta::default()
    };
    let mut pass = RepairPass {
        line,
        orders,
        next: Some(first),
        covered: Vector::default(),
        horizon: None,
        bucket: None,
        bucket_differs: false,
    };
    while let Some(request) = pass.next.clone() {
        if let Err(error) = pass.batch(request).await {
            tracing::debug!(%error, "the repair of a site waits");
            line.service().clock.sleep(tuning::RENEW).await;
        }
    }
    tracing::info!(site = line.peer.name, "all rows of a site were read again");
}

fn bucket_of(version: &SharedVersion) -> OwnedBucket {
    OwnedBucket {
        name: version.bucket.clone(),
        owner: version.bucket_owner.clone(),
    }
}

impl RepairPass<'_> {
    async fn batch(&mut self, mut request: GetDelta) -> Result<(), ExchangeFault> {
        let metadata = &self.line.service().path.metadata;
        request.member = metadata.site_progress(GetSiteProgress {}).await?.member;
        for delta in self.line.pull(request.clone()).await? {
            let progress = metadata.site_progress(GetSiteProgress {}).await?;
            self.covered = vector(&progress.vector);
            self.horizon = vector(&progress.horizon).newest();
            let next = position::next_request(&request, &delta);
            match self.merge(delta).await {
                Ok(()) => {}
                Err(
                    fault @ (ExchangeFault::Unreachable(_)
                    | ExchangeFault::Outdated(_)
                    | ExchangeFault::BelowFloor(_)),
                ) => {
                    return Err(fault);
                }
                // One damaged version must not keep back the others. The sums go on showing it.
                Err(error) => tracing::warn!(%error, "the repair of a site leaves out rows"),
            }
            self.next = next;
        }
        Ok(())
    }

    fn is_recent(&self, bytes: &[u8]) -> bool {
        self.horizon.is_none_or(|horizon| stamp(bytes) > horizon)
    }

    fn orders_for(&self, bucket: &str) -> impl Iterator<Item = &RepairOrder> {
        self.orders.iter().copied().filter(move |order| {
            order.buckets.is_empty() || order.buckets.iter().any(|name| name == bucket)
        })
    }

    /// Returns whether a version or a bucket that this site lacks may be taken.
    fn may_add(&self, bucket: &str, stamp: &[u8]) -> bool {
        self.orders_for(bucket)
            .any(|order| order.takes_old || self.is_recent(stamp))
    }

    async fn wants(&mut self, row: &Row) -> Result<bool, ExchangeFault> {
        Ok(match row {
            Row::AccessKey(key) => key.account.is_empty() || self.is_recent(&key.stamp),
            Row::Record(row) => {
                let is_deleted = row
                    .record
                    .as_ref()
                    .is_some_and(|one| one.document.is_empty());
                is_deleted || self.is_recent(&row.stamp) && self.covered.covers(stamp(&row.stamp))
            }
            Row::Bucket(bucket) => {
                // A round brings the newer settings, after its deletions.
                let stamps = bucket.settings.iter().map(|setting| &setting.stamp);
                let is_covered = stamps
                    .chain([&bucket.stamp])
                    .all(|one| one.is_empty() || self.covered.covers(stamp(one)));
                if !is_covered || self.orders_for(&bucket.name).next().is_none() {
                    return Ok(false);
                }
                let query = GetDigest {
                    bucket: bucket.name.clone(),
                    owner: bucket.owner.clone(),
                };
                let metadata = &self.line.service().path.metadata;
                self.may_add(&bucket.name, &bucket.stamp) || metadata.digest(query).await?.exists
            }
            Row::Version(version) => {
                if self.orders_for(&version.bucket).next().is_none() {
                    return Ok(false);
                }
                let bucket = bucket_of(version);
                if self.bucket.as_ref() != Some(&bucket) {
                    let digests = self.line.digests(&bucket).await?;
                    self.bucket_differs = digests.here.versions != digests.there.versions;
                    self.bucket = Some(bucket);
                }
                // The line brings the newer ones, in their order.
                self.bucket_differs && self.covered.covers(stamp(&version.version))
            }
            Row::BucketSnapshot(row) => {
                !row.deleted.is_empty() || self.may_add(&row.bucket, &row.stamp)
            }
            Row::LocalBucket(row) => row.released || self.is_recent(&row.stamp),
            // These rows stay after a deletion.
            Row::Member(_) | Row::Account(_) | Row::EncryptionKey(_) => true,
            Row::Annotation(_) | Row::Forgotten(_) => return Err(UNEXPECTED),
        })
    }

    async fn merge(&mut self, delta: SiteDelta) -> Result<(), ExchangeFault> {
        let head = delta.head.ok_or(UNEXPECTED)?;
        let mut rows = Vec::new();
        for row in delta.rows {
            let row = row.row.ok_or(UNEXPECTED)?;
            if self.wants(&row).await? {
                rows.push(row);
            }
        }
        let (versions, others) = transfer::split(rows);
        entries::merge(&self.line.service().enter().await?, &head, others).await?;
        let needs = transfer::examine(self.line, &versions).await?;
        let mut versions: Vec<_> = versions.into_iter().zip(needs).collect();
        // A change that waits for its round, or for an owed version, must not pass them.
        versions.retain(|(version, need)| {
            need.may_repair
                && (!need.needs_content || self.may_add(&version.bucket, &version.version))
        });
        // One damaged version must not keep back the rows that need no transfer.
        let (transfers, rows) = versions.into_iter().partition(|(version, need)| {
            version.has_annotations || need.needs_content && has_chunks(version.content.as_ref())
        });
        let merged = transfer::merge_versions(self.line, &head, transfers).await;
        transfer::merge_versions(self.line, &head, rows).await?;
        merged
    }
}
