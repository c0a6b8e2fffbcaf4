//! Keeps a fork closed at every site until its job has ended and its objects have arrived there.
//!
//! Sites share a [`ForkProgress`] as a setting of the bucket, and derive `Bucket.fork_job` from it.

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_sites::Stamp;
use cairn_wire::metadata::{Bucket, BucketPart, ForkProgress, MergingRound};
use prost::Message as _;

use super::buckets::{self, Shared};
use super::{names, progress, rounds};
use crate::apply::{Stop, Transaction};
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::job::JobKey;
use crate::keyspace::site::{ProgressKey, SharedBucketKey};

pub(super) const FORK: u32 = BucketPart::Fork as u32;

/// Gives a bucket that is new among the sites the job that is filling it, if there is one.
pub(super) fn begin(
    txn: &Transaction<'_>,
    shared: &mut Shared,
    stamp: Stamp,
    bucket: &Bucket,
) -> Result<(), Stop> {
    if bucket.fork_job.is_empty() {
        return Ok(());
    }
    let fork = ForkProgress {
        job: bucket.fork_job.clone(),
        has_ended: false,
    };
    set(txn, shared, stamp, &fork)
}

/// Changes the setting. A peer of an older release would stop merging at the setting, so a fork that was shared after
/// its job had failed does not get the setting when the job is resumed.
pub(super) fn set(
    txn: &Transaction<'_>,
    shared: &mut Shared,
    stamp: Stamp,
    fork: &ForkProgress,
) -> Result<(), Stop> {
    if shared.settings.contains_key(&FORK)
        || progress::older_peer(txn, LEVEL_OF_SAFE_DEFAULTS)?.is_none()
    {
        shared.set(stamp, FORK, fork.encode_to_vec().into());
    }
    Ok(())
}

/// Closes or opens a bucket after its settings or its rounds have changed.
pub(super) fn refresh(txn: &mut Transaction<'_>, key: &SharedBucketKey) -> Result<(), Stop> {
    let Some(bucket) = names::find(txn, key)? else {
        return Ok(());
    };
    let stored = txn.get(key)?.and_then(|row| row.bucket).unwrap_or_default();
    let fork_job = match buckets::of_message(&stored)?.settings.remove(&FORK) {
        Some(setting) => {
            let fork = ForkProgress::decode(setting.value).unwrap_or_default();
            let is_filled = fork.has_ended && !is_arriving(txn, key, setting.stamp)?;
            if is_filled { String::new() } else { fork.job }
        }
        None if bucket.fork_job.is_empty() => return Ok(()),
        // Either the job of this site is not shared, or another bucket has replaced the fork of another site.
        None => match txn.get(&JobKey(bucket.fork_job.clone()))? {
            Some(job) if job.fork_bucket == bucket.id => return Ok(()),
            _ => String::new(),
        },
    };
    if bucket.fork_job != fork_job {
        txn.put(&BucketKey(bucket.id), &Bucket { fork_job, ..bucket });
    }
    Ok(())
}

/// Whether objects from before the end of the job are still being merged. A round that creates the bucket merges its
/// settings first, and can need several entries for its versions.
fn is_arriving(txn: &Transaction<'_>, key: &SharedBucketKey, ended: Stamp) -> Result<bool, Stop> {
    let merging = txn.get(&ProgressKey)?.unwrap_or_default().merging;
    let is_of_bucket = |round: &MergingRound| round.bucket == key.name && round.owner == key.owner;
    Ok(merging.iter().any(is_of_bucket) && !rounds::vector_of(txn, key)?.covers(ended))
}
