//! Answers with targets, destinations, and what they have of each version.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_sites::settings::SHARED_REPLICATION;
use cairn_wire::metadata::{
    Destination, DestinationsAnswer, FindReplicas, FoundReplica, FoundReplicas, ListDestinations,
    ListReplicas, ListTargets, Reading, Replica, ReplicasAnswer, TargetsAnswer, User,
};

use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketSettingKey;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::replication::{DestinationKey, FailedKey, ReplicaKey, TargetKey};
use crate::keyspace::session::SessionKey;
use crate::keyspace::usage::BucketUsageKey;
use crate::keyspace::user::UserKey;
use crate::query::{QueryError, Rows, changes, page_size, second};

/// All targets, and the access keys that are marked as replicating.
pub(crate) fn targets(rows: &Rows<'_>, query: ListTargets) -> Result<TargetsAnswer, ApplyError> {
    let targets = rows.scan::<TargetKey>(&[TargetKey::PREFIX]).map(second);
    let mut answer = TargetsAnswer {
        targets: targets.collect::<Result<_, _>>()?,
        keys: Vec::new(),
    };
    if !query.keys {
        return Ok(answer);
    }
    for row in rows.scan::<UserKey>(&[UserKey::PREFIX]) {
        let (UserKey(access_key), row) = row?;
        if row.replica_of.is_some() {
            answer.keys.push(User {
                access_key,
                id: row.id,
                replica_of: row.replica_of,
                ..User::default()
            });
        }
    }
    Ok(answer)
}

/// The destinations of one bucket with the end of the log, or a page of all destinations.
pub(crate) fn destinations(
    rows: &Rows<'_>,
    query: ListDestinations,
) -> Result<DestinationsAnswer, ApplyError> {
    let mut answer = DestinationsAnswer::default();
    let (from, prefix) = match query.bucket {
        0 => (query.after.saturating_add(1), vec![DestinationKey::PREFIX]),
        bucket => (bucket, DestinationKey::keys_of(bucket)),
    };
    let from = DestinationKey::keys_of(from);
    for row in rows.scan_from::<DestinationKey>(Bound::Included(&from), &prefix) {
        let (key, row) = row?;
        let last = answer.destinations.last();
        let is_full = answer.destinations.len() >= limits::DESTINATIONS_PER_ANSWER;
        if is_full && last.is_some_and(|last| last.bucket != key.bucket) {
            answer.truncated = true;
            break;
        }
        answer.destinations.push(with_open_session(rows, row)?);
    }
    if query.bucket != 0 {
        let totals = rows.get(&BucketUsageKey(query.bucket))?.unwrap_or_default();
        answer.usage = totals.usage;
        let shared = rows.get(&BucketSettingKey {
            bucket: query.bucket,
            kind: SHARED_REPLICATION as u8,
        })?;
        answer.shared_rules = shared.map(|row| row.stamp).unwrap_or_default();
        answer.end = Some(Reading {
            position: changes::end(rows)?,
            changes: totals.changes,
            written: totals.written,
            ..Reading::default()
        });
    }
    Ok(answer)
}

/// Removes the session if it has ended.
fn with_open_session(rows: &Rows<'_>, row: Destination) -> Result<Destination, ApplyError> {
    let session = match row.session {
        0 => None,
        session => rows.get(&SessionKey(session))?,
    };
    Ok(if session.is_some_and(|session| !session.ended) {
        row
    } else {
        Destination { session: 0, ..row }
    })
}

fn version(bytes: &[u8]) -> Result<RowVersion, QueryError> {
    RowVersion::from_bytes(bytes).ok_or(QueryError::Malformed("a version is 12 bytes"))
}

fn with_key(key: ReplicaKey, row: Replica) -> Replica {
    Replica {
        key: key.key.into(),
        version: Bytes::copy_from_slice(&key.version.to_bytes()),
        ..row
    }
}

/// A page of the replica rows of a key, or of the failed ones of all keys.
pub(crate) fn replicas(
    rows: &Rows<'_>,
    query: &ListReplicas,
) -> Result<ReplicasAnswer, QueryError> {
    let destination = version(&query.destination)?;
    let after = if query.after.is_empty() {
        None
    } else {
        Some(ReplicaKey {
            destination,
            key: query.key.to_vec(),
            version: version(&query.after)?,
        })
    };
    let limit = page_size(query.limit, limits::LIST_KEYS_MAX);
    let mut replicas = Vec::new();
    if query.failed {
        let prefix = FailedKey::keys_of(destination);
        let from = after.map_or_else(|| prefix.clone(), |after| FailedKey(after).encode());
        let found = rows.scan_from::<FailedKey>(Bound::Excluded(&from), &prefix);
        for row in found.take(limit + 1) {
            let (FailedKey(key), _) = row?;
            let row = rows.get(&key)?;
            let row = row.ok_or(ApplyError::Inconsistent(
                "a failure without its replica row",
            ))?;
            replicas.push(with_key(key, row));
        }
    } else {
        let prefix = ReplicaKey::versions_of(destination, &query.key);
        let from = after.map_or_else(|| prefix.clone(), |after| after.encode());
        let found = rows.scan_from::<ReplicaKey>(Bound::Excluded(&from), &prefix);
        for row in found.take(limit + 1) {
            let (key, row) = row?;
            replicas.push(with_key(key, row));
        }
    }
    let truncated = replicas.len() > limit;
    replicas.truncate(limit);
    Ok(ReplicasAnswer {
        replicas,
        truncated,
    })
}

/// What each destination of a bucket has of a version.
pub(crate) fn find(rows: &Rows<'_>, query: &FindReplicas) -> Result<FoundReplicas, QueryError> {
    let version = version(&query.version)?;
    let mut answer = FoundReplicas::default();
    // A version of another site is logged later than its ID says, so any change that was not read can be its arrival.
    let is_received = rows.get(&ClusterKey)?.is_some_and(|cluster| {
        cluster.is_site
            && version
                .timed()
                .is_some_and(|stamp| stamp.site != cluster.site)
    });
    let totals = if is_received {
        rows.get(&BucketUsageKey(query.bucket))?
    } else {
        None
    };
    for row in rows.scan::<DestinationKey>(&DestinationKey::keys_of(query.bucket)) {
        let (key, row) = row?;
        let Some(reading) = row.reading.filter(|_| !row.removed) else {
            continue;
        };
        let beginning = if row.shared_since.is_empty() {
            row.id
        } else {
            row.shared_since
        };
        let may_be_unread = totals.as_ref().is_some_and(|totals| {
            reading.changes < totals.changes || !reading.compared_after.is_empty()
        });
        let dealt_with = if reading.compared_after.is_empty() {
            reading.position
        } else {
            reading.compared_after
        };
        let replica = ReplicaKey {
            destination: key.id,
            key: query.key.to_vec(),
            version,
        };
        answer.destinations.push(FoundReplica {
            arn: row.arn,
            is_ahead: query.version > dealt_with || may_be_unread && query.version > beginning,
            replica: rows.get(&replica)?,
        });
    }
    Ok(answer)
}
