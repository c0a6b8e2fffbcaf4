//! Reads and writes what `cairn_sites::BucketSide` needs to give conflicting buckets the stricter settings.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_sites::settings::{self, CREATION};
use cairn_sites::{BucketSide, MergedBucket, Row as _, SiteVectors, Stamp, Vector};
use cairn_wire::metadata::{
    Bucket, BucketCreation, RestrictionKind, SharedBucket, SiteRestriction,
};
use prost::Message as _;

use super::buckets::{self, OBJECT_LOCK, Shared};
use super::encoding::{stamp, stamp_bytes, timed, vector, vector_bytes};
use super::versioning::{self, VERSIONING};
use super::{Source, access, local_buckets, names, restrictions, sums, tombstones, version_row};
use crate::apply::{Context, Stop, Transaction, stamps};
use crate::keyspace::site::{FormerBucketKey, SharedBucketKey, SharedBucketRow};
use crate::keyspace::usage::BucketUsageKey;
use crate::keyspace::version::VersionKey;

type Side = BucketSide<Bytes>;

fn creation(bucket: &Shared) -> BucketCreation {
    let setting = bucket.settings.get(&CREATION);
    let decoded = setting.and_then(|setting| BucketCreation::decode(setting.value.clone()).ok());
    decoded.unwrap_or_default()
}

fn creations(bucket: &Shared) -> Result<BTreeSet<Stamp>, Stop> {
    let listed = creation(bucket).creations;
    if listed.is_empty() {
        let only = bucket.settings.get(&CREATION).map(|setting| setting.stamp);
        return Ok(BTreeSet::from([only.unwrap_or_default()]));
    }
    listed.iter().map(|bytes| stamp(bytes)).collect()
}

fn stored(txn: &Transaction<'_>, key: &SharedBucketKey) -> Result<SharedBucket, Stop> {
    Ok(txn.get(key)?.and_then(|row| row.bucket).unwrap_or_default())
}

/// The creations of a bucket of this site. Its settings are not read.
pub(super) fn creations_of(
    txn: &Transaction<'_>,
    key: &SharedBucketKey,
) -> Result<BTreeSet<Stamp>, Stop> {
    creations(&buckets::of_message(&stored(txn, key)?)?)
}

/// The changes of a bucket that merges have brought. The vector of the site can be behind them.
pub(crate) fn seen(txn: &Transaction<'_>, key: &SharedBucketKey) -> Result<Bytes, Stop> {
    Ok(stored(txn, key)?.seen)
}

/// Notes the changes that a merged row has seen.
pub(super) fn note_seen(
    txn: &mut Transaction<'_>,
    key: &SharedBucketKey,
    message: &SharedBucket,
) -> Result<(), Stop> {
    let mut row = txn.get(key)?.unwrap_or_default();
    if let Some(bucket) = &mut row.bucket {
        let known = side(
            buckets::of_message(message)?,
            &message.seen,
            &vector(&bucket.seen)?,
        )?
        .known;
        bucket.seen = vector_bytes(&known);
        txn.put(key, &row);
    }
    Ok(())
}

pub(super) fn side(row: Shared, seen: &[u8], site: &Vector) -> Result<Side, Stop> {
    let mut known: Vector = site.stamps().chain(row.stamps()).collect();
    known.join(&vector(seen)?);
    Ok(Side {
        creations: creations(&row)?,
        row,
        known,
        has_unknown_versions: false,
    })
}

/// Merges the bucket of another site into the own one.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    vectors: SiteVectors<'_>,
    own: Shared,
    message: &SharedBucket,
) -> Result<(), Stop> {
    let key = buckets::checked_key(&message.name, &message.owner)?;
    let mut own = side(own, &seen(txn, &key)?, vectors.own)?;
    let received = side(buckets::of_message(message)?, &message.seen, vectors.sender)?;
    if own.is_replaced_by(&received) {
        own.has_unknown_versions = has_versions_beyond(txn, &key, vectors.sender)?;
        let position = txn.next_version();
        keep_former(txn, &key, &own.row, position);
    }
    let mut merged = own.merge(&received, stricter);
    if access::is_guarded(context) {
        own.break_ties(&received, &mut merged, stricter);
    }
    store(txn, context, source, &key, &own.row, merged)
}

/// Keeps a deleted bucket whose name a new one takes, until no more of its versions can arrive.
pub(super) fn keep_former(
    txn: &mut Transaction<'_>,
    key: &SharedBucketKey,
    former: &Shared,
    position: RowVersion,
) {
    let row = SharedBucketRow {
        bucket: Some(buckets::to_message(key, former)),
        position: stamps::stored(Some(position)),
    };
    let key = FormerBucketKey(key.clone());
    txn.put(&key, &row);
    tombstones::queue(txn, &key, position);
}

/// Unites a bucket with the deleted one to which a new version was written, if it was. `creation` is
/// `SharedVersion.bucket_creation`, which an older release does not send. Then `knew` tells which bucket its site had.
pub(super) fn admit_version(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    key: &SharedBucketKey,
    creation: Option<&Bytes>,
    knew: Option<&Bytes>,
) -> Result<(), Stop> {
    let mut own_creations = creations_of(txn, key)?;
    let mut written_to = BTreeSet::new();
    if let Some(listed) = creation {
        for bytes in listed
            .chunks(RowVersion::LEN)
            .take(limits::SITE_CREATIONS_MAX)
        {
            written_to.insert(stamp(bytes)?);
        }
    } else {
        let knew = vector(knew.map_or(&[], |knew| knew))?;
        if !own_creations.iter().any(|creation| knew.covers(*creation))
            && let Some(former) = former(txn, key)?
        {
            written_to = former.creations;
        }
    }
    for creation in written_to {
        if Side::is_foreign(&own_creations, creation)
            && let Some(own) = buckets::read(txn, key)?
        {
            let own = side(own, &[], &Vector::default())?;
            let merged = own.unite_with_former(former(txn, key)?, creation, stricter);
            own_creations.clone_from(&merged.creations);
            store(txn, context, source, key, &own.row, merged)?;
        }
    }
    Ok(())
}

fn former(txn: &Transaction<'_>, key: &SharedBucketKey) -> Result<Option<Side>, Stop> {
    let row = txn
        .get(&FormerBucketKey(key.clone()))?
        .and_then(|row| row.bucket);
    row.map(|row| side(buckets::of_message(&row)?, &[], &Vector::default()))
        .transpose()
}

/// Whether this site has versions in a bucket that a vector does not cover.
fn has_versions_beyond(
    txn: &Transaction<'_>,
    key: &SharedBucketKey,
    known: &Vector,
) -> Result<bool, Stop> {
    let Some(bucket) = names::find(txn, key)? else {
        return Ok(false);
    };
    if local_buckets::is_sharing(txn, bucket.id)? {
        return Ok(true);
    }
    let most = limits::COUNT_OBJECTS_PER_ENTRY;
    let first = VersionKey::keys_with(bucket.id, b"");
    let versions = sums::versions_after(txn, &first, Some(bucket.id), most)?;
    for (_, row) in &versions {
        if !version_row::read(row)?.is_known_to(known) {
            return Ok(true);
        }
    }
    // An entry cannot read a large bucket. The stamps in the usage row include those of deleted versions.
    let usage = txn.get(&BucketUsageKey(bucket.id))?.unwrap_or_default();
    Ok(versions.len() == most && !known.covers_all(&vector(&usage.stamps)?))
}

pub(super) fn stricter(kind: u32, earlier: Option<&Bytes>, later: &Bytes) -> Option<Bytes> {
    if kind == VERSIONING {
        return Some(versioning::stricter(earlier, later));
    }
    if kind == OBJECT_LOCK {
        let rank = |document: &&Bytes| {
            let retention = Bucket::decode(&document[..]).ok()?.default_retention?;
            let days = u64::from(retention.days) + 365 * u64::from(retention.years);
            Some((retention.mode, days))
        };
        return earlier.into_iter().chain([later]).max_by_key(rank).cloned();
    }
    let document = settings::stricter(kind, earlier.map_or(&[], |earlier| earlier), later);
    let fits = (1..=limits::BUCKET_SETTING_LEN_MAX).contains(&document.len());
    fits.then(|| document.into())
}

/// Writes a merged bucket with its corrections, and reports its conflicts.
pub(super) fn store(
    txn: &mut Transaction<'_>,
    context: &Context,
    mut source: Source,
    key: &SharedBucketKey,
    before: &Shared,
    mut merged: MergedBucket<Bytes>,
) -> Result<(), Stop> {
    if merged.creations != creations(&merged.row)? {
        let united = BucketCreation {
            creations: merged.creations.into_iter().map(stamp_bytes).collect(),
            ..creation(&merged.row)
        };
        merged
            .corrections
            .insert(CREATION, united.encode_to_vec().into());
    }
    for (kind, document) in merged.corrections {
        merged.row.set(timed(txn.next_version()), kind, document);
        source = source.own();
    }
    merged
        .conflicts
        .retain(|kind| *kind == OBJECT_LOCK || settings::GUARDED.contains(kind));
    // A deleted bucket is reported if it comes back.
    let is_gone = merged.row.is_tombstone() && access::is_guarded(context);
    if !merged.conflicts.is_empty() && !is_gone {
        let restriction = SiteRestriction {
            kind: RestrictionKind::Bucket.into(),
            account: key.owner.clone(),
            name: key.name.clone(),
            settings: merged.conflicts,
            ..SiteRestriction::default()
        };
        restrictions::report(txn, context, restriction)?;
    }
    if merged.row == *before {
        return Ok(());
    }
    buckets::write(txn, context, key, &merged.row, source.sender.0, false)
}
