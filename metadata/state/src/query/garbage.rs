//! Lists what the garbage planner can do next, the oldest first.

use std::ops::Bound;

use cairn_model::ChunkId;
use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::{
    AbortWork, Condemned, EndWork, GarbageAnswer, GetGarbage, LeaseWork, ReleaseWork,
};

use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::DeadBucketKey;
use crate::keyspace::cluster::{ClusterKey, ClusterRow, CountersKey};
use crate::keyspace::condemned::CondemnedKey;
use crate::keyspace::lease::{LeaseEndKey, TargetLeaseEndKey};
use crate::keyspace::manifest::ReleaseKey;
use crate::keyspace::pin::{PinKey, PinTarget};
use crate::keyspace::session::SessionKey;
use crate::keyspace::upload::{DeadUploadKey, UploadKey};
use crate::query::{QueryError, Rows, page_size};

/// The most rows of each kind in one answer.
const WORK_MAX: u32 = 4_096;

/// The work of the garbage planner.
pub(crate) fn work(rows: &Rows<'_>, query: &GetGarbage) -> Result<GarbageAnswer, QueryError> {
    let limit = page_size(query.limit, WORK_MAX);
    let mut answer = GarbageAnswer::default();
    let mut oldest = None;
    for row in rows.scan::<SessionKey>(&[SessionKey::PREFIX]) {
        let (key, row) = row?;
        if row.ended {
            answer.ends.push(EndWork { session: key.0 });
        } else {
            oldest = oldest.or(Some(key.0));
        }
    }
    answer.ends.truncate(limit);
    let cluster = rows.get(&ClusterKey)?.unwrap_or_default();
    answer.frozen = !cluster.allows_deletion();
    condemned(rows, oldest, limit, &query.from, &mut answer)?;
    answer.leases = Some(leases(rows, &cluster)?);
    for row in rows.scan::<ReleaseKey>(&[ReleaseKey::PREFIX]) {
        let (key, row) = row?;
        let in_use = oldest.is_some_and(|session| session <= key.epoch);
        if answer.releases.len() == limit || in_use {
            break;
        }
        if is_pinned(rows, &PinTarget::Manifest(key.manifest))? {
            continue;
        }
        answer.releases.push(ReleaseWork {
            manifest: key.manifest.to_vec().into(),
            page: row.next,
            epoch: key.epoch,
        });
    }
    for row in rows
        .scan::<DeadUploadKey>(&[DeadUploadKey::PREFIX])
        .take(limit)
    {
        let (key, _) = row?;
        answer.aborts.push(AbortWork {
            upload: key.0.to_vec().into(),
            ..AbortWork::default()
        });
    }
    for row in rows
        .scan::<DeadBucketKey>(&[DeadBucketKey::PREFIX])
        .take(limit)
    {
        let (bucket, _) = row?;
        answer.dead_buckets.push(bucket.0);
        for row in rows
            .scan::<UploadKey>(&UploadKey::keys_with(bucket.0, b""))
            .take(limit)
        {
            let (key, _) = row?;
            answer.aborts.push(AbortWork {
                bucket: key.bucket,
                key: key.key.into(),
                upload: key.upload.to_vec().into(),
            });
        }
    }
    Ok(answer)
}

fn is_pinned(rows: &Rows<'_>, target: &PinTarget) -> Result<bool, QueryError> {
    let pin = rows.scan::<PinKey>(&PinKey::of(target)).next();
    Ok(pin.transpose()?.is_some())
}

/// Whether a pin prevents the deletion of a chunk.
fn is_chunk_pinned(rows: &Rows<'_>, chunk: ChunkId) -> Result<bool, QueryError> {
    Ok(is_pinned(rows, &PinTarget::Chunk(chunk))? && !planted(Bug::DeletesPinned))
}

/// When the next lease ends, and state-machine time.
fn leases(rows: &Rows<'_>, cluster: &ClusterRow) -> Result<LeaseWork, QueryError> {
    let first = rows.scan::<LeaseEndKey>(&[LeaseEndKey::PREFIX]).next();
    let of_target = rows
        .scan::<TargetLeaseEndKey>(&[TargetLeaseEndKey::PREFIX])
        .next();
    let ends = [
        first.transpose()?.map(|(key, _)| key.end_ms),
        of_target.transpose()?.map(|(key, _)| key.end_ms),
    ];
    let counters = rows.get(&CountersKey)?.unwrap_or_default();
    Ok(LeaseWork {
        next_end_ms: ends.into_iter().flatten().min().unwrap_or(0),
        time_ms: counters.time_ms,
        clock_suspended: cluster.suspends_expiry(&counters),
    })
}

/// Lists condemned incarnations that no open session can read, and those that are being deleted.
/// While deletion is frozen they are only counted.
///
/// The scan begins at `from`, where an earlier answer has found the first of them. Without that,
/// the store would read past the rows of all earlier deletions until its tables are merged. The
/// planner can also begin later, to skip incarnations that wait for a disk.
fn condemned(
    rows: &Rows<'_>,
    oldest_open: Option<u64>,
    limit: usize,
    from: &[u8],
    answer: &mut GarbageAnswer,
) -> Result<(), QueryError> {
    let most = u64::try_from(limit).unwrap_or(u64::MAX);
    let prefix = [CondemnedKey::PREFIX];
    let from = Bound::Included(from.max(prefix.as_slice()));
    let mut found = rows.scan_from::<CondemnedKey>(from, &prefix).peekable();
    // Incarnations that are condemned from now on have the epoch of the newest session or a later
    // one.
    let session = rows.get(&CountersKey)?.unwrap_or_default().session;
    let first = match found.peek() {
        Some(Ok((key, _))) => CondemnedKey::since(session).min(key.encode()),
        _ => CondemnedKey::since(session),
    };
    answer.first = first.into();
    for row in found {
        let (key, row) = row?;
        // Pinned chunks do not count, so that a few of them cannot fill the answer.
        if !row.deleting && is_chunk_pinned(rows, key.chunk)? {
            continue;
        }
        if answer.condemned == most {
            break;
        }
        answer.condemned += 1;
        let item = Condemned {
            epoch: key.epoch,
            domain: key.chunk.domain.0,
            sha256: key.chunk.sha256.0.to_vec().into(),
            incarnation: key.incarnation.to_bytes().to_vec().into(),
            disks: row.disks,
        };
        if answer.frozen {
            continue;
        }
        if row.deleting {
            answer.deleting.push(item);
        } else if !key.is_in_use(oldest_open) {
            answer.deletable.push(item);
        }
    }
    Ok(())
}
