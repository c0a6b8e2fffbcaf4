//! What a site adds to ordinary queries. Mainly, it decides which site does the work that would lead to duplicates if all of
//! them did it.

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_model::planted::{Bug, planted};
use cairn_sites::{Stamp, Vector};
use cairn_wire::metadata::{
    Bucket, ConfiguredAnswer, DueVersion, HeardSite, SitePeer, SiteProgress,
};

use super::conflicts;
use crate::apply::{ApplyError, Stop, Transaction};
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::site::{ProgressKey, ShadowedKey, SharedBucketKey};
use crate::query::bucket_snapshots::stamp_of;
use crate::query::{QueryError, Rows};
use crate::sites::bucket_snapshots::progress_of_bucket;

/// Leaves out the due versions that another site takes care of, or that open conflicts need.
pub(crate) fn filter_due(
    rows: &Rows<'_>,
    bucket: u64,
    mut versions: Vec<DueVersion>,
) -> Result<Vec<DueVersion>, QueryError> {
    let Some(progress) = rows.get(&ProgressKey)? else {
        return Ok(versions);
    };
    if rows
        .get(&BucketKey(bucket))?
        .is_some_and(|row| row.is_local)
    {
        return Ok(versions);
    }
    versions.retain(|due| applies_lifecycle(&progress, &due.version));
    conflicts::spare_open(rows.0, bucket, versions)
}

/// Adds the peers, and leaves out the buckets without a name, since gateways find the settings by it.
pub(crate) fn complete_configured(
    rows: &Rows<'_>,
    answer: &mut ConfiguredAnswer,
) -> Result<(), ApplyError> {
    for bucket in std::mem::take(&mut answer.buckets) {
        let shadowed = rows.get(&ShadowedKey(SharedBucketKey::of(&bucket)))?;
        if shadowed.is_none_or(|shadowed| shadowed.id != bucket.id) {
            answer.buckets.push(bucket);
        }
    }
    let progress = rows.get(&ProgressKey)?.unwrap_or_default();
    answer.follows_other_site = !leads(&progress);
    answer.peers = progress.peers.iter().map(heard).collect();
    Ok(())
}

/// The oldest position of this site from `begin` on that a peer has reported. The change log waits for peers as for readers.
pub(crate) fn slowest_peer(rows: &Rows<'_>, begin: &Bytes) -> Result<Option<Bytes>, ApplyError> {
    let (Some(progress), Some(cluster)) = (rows.get(&ProgressKey)?, rows.get(&ClusterKey)?) else {
        return Ok(None);
    };
    let position =
        |peer: &SitePeer| -> Option<Stamp> { Vector::from_bytes(&peer.heard)?.get(cluster.site) };
    let positions = progress.peers.iter().filter_map(position);
    let positions =
        positions.map(|position| Bytes::copy_from_slice(&RowVersion::from(position).to_bytes()));
    Ok(positions.filter(|position| position >= begin).min())
}

/// [`progress_of_bucket`] for a query.
pub(crate) fn arrival_of_bucket(
    rows: &Rows<'_>,
    bucket: &Bucket,
) -> Result<SiteProgress, ApplyError> {
    progress_of_bucket(&Transaction::new(rows.0)?, bucket).map_err(|stop| match stop {
        Stop::Refused(..) => ApplyError::Inconsistent("the progress of a site"),
        Stop::Halt(error) => error,
    })
}

/// Whether this site has the lowest number of all members.
fn leads(progress: &SiteProgress) -> bool {
    progress
        .peers
        .iter()
        .all(|peer| peer.member > progress.member)
}

/// Whether this site carries out the lifecycle rules for a version. That is the site which has written it, or the leading
/// one if that site was removed.
fn applies_lifecycle(progress: &SiteProgress, version: &[u8]) -> bool {
    let site = stamp_of(version).site;
    let has_written =
        |positions: &[u8]| Vector::from_bytes(positions).is_some_and(|all| all.get(site).is_some());
    has_written(&progress.positions)
        || leads(progress)
            && !progress
                .peers
                .iter()
                .any(|peer| has_written(&peer.positions))
        || planted(Bug::ExchangeLifecycleEverywhere)
}

/// How far the changes of a peer are merged here. Its later stamps exceed all that it had when it confirmed its vector.
fn heard(peer: &SitePeer) -> HeardSite {
    let newest = Vector::from_bytes(&peer.confirmed).and_then(|vector| vector.newest());
    HeardSite {
        member: peer.member,
        until_ms: newest.unwrap_or_default().time_ms,
    }
}
