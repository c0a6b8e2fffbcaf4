//! The names of buckets at a site. If two owners have created a bucket with the same name at different sites, each site has
//! the rows of both. The name stays with the bucket that had it first there, and passes on when that one is deleted. The
//! same holds for a local and a shared bucket.

use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::Bucket;

use crate::apply::{Context, Stop, Transaction, buckets};
use crate::keyspace::bucket::{BucketKey, BucketNameKey, BucketNameRow};
use crate::keyspace::site::{ShadowedKey, SharedBucketKey};

/// Whether deltas may find a bucket.
pub(super) fn is_shared(bucket: &Bucket) -> bool {
    !bucket.is_local || planted(Bug::ExchangeLocalBucketSent)
}

/// The ordinary row of a shared bucket, if this site has one.
pub(crate) fn find(txn: &Transaction<'_>, key: &SharedBucketKey) -> Result<Option<Bucket>, Stop> {
    let Some(name) = txn.get(&BucketNameKey(key.name.clone()))? else {
        return Ok(None);
    };
    if let Some(bucket) = txn
        .get(&BucketKey(name.id))?
        .filter(|bucket| bucket.owner == key.owner && is_shared(bucket))
    {
        return Ok(Some(bucket));
    }
    match txn.get(&ShadowedKey(key.clone()))? {
        Some(shadowed) => Ok(txn.get(&BucketKey(shadowed.id))?),
        None => Ok(None),
    }
}

/// Takes an id for a bucket of another site, and its name if that is free.
pub(super) fn reserve(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &SharedBucketKey,
) -> Result<Bucket, Stop> {
    let mut bucket = buckets::reserve_id(txn, context, key.name.clone(), key.owner.clone())?;
    bucket.is_arriving = context.cluster()?.serves_own;
    let (name, row) = (
        BucketNameKey(key.name.clone()),
        BucketNameRow { id: bucket.id },
    );
    match txn.get(&name)? {
        None => txn.put(&name, &row),
        Some(_) => txn.put(&ShadowedKey(key.clone()), &row),
    }
    Ok(bucket)
}

/// Takes the name from a bucket that is deleted.
pub(crate) fn release(txn: &mut Transaction<'_>, bucket: &Bucket) -> Result<(), Stop> {
    let (own, name) = (
        ShadowedKey(SharedBucketKey::of(bucket)),
        BucketNameKey(bucket.name.clone()),
    );
    if !bucket.is_local && txn.get(&own)?.is_some() {
        txn.delete(&own);
        return Ok(());
    }
    match txn
        .scan::<ShadowedKey>(&ShadowedKey::keys_of(&bucket.name), 1)?
        .pop()
    {
        Some((next, row)) => {
            txn.delete(&next);
            txn.put(&name, &row);
        }
        None => txn.delete(&name),
    }
    Ok(())
}
