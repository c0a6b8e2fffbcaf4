//! Answers with conflicts. Whether one is still open follows from the current version, so writes need not look for them.

use std::ops::Bound;

use cairn_store::{View, prefix_end};
use cairn_wire::metadata::{
    Bucket, Conflict, ConflictPolicy, ConflictsAnswer, DueVersion, ListConflicts, ListedVersion,
    VersionState, Versioning,
};

use super::read;
use crate::apply::versions::highest;
use crate::apply::{Stop, Transaction};
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::{ConflictKey, ConflictRow, ShadowedKey, SharedBucketKey};
use crate::keyspace::{KeyKind as _, rows_of_key, rows_of_keys_with};
use crate::query::QueryError;
use crate::query::bucket_snapshots::stamp_of;
use crate::sites::conflicts::written;
use crate::sites::{losers, version_row};

/// The rows that one answer reads.
const PAGE: usize = 500;

pub(crate) fn list(view: &dyn View, query: &ListConflicts) -> Result<ConflictsAnswer, QueryError> {
    let of_bucket = |bucket| rows_of_keys_with(ConflictKey::PREFIX, bucket, b"");
    let all = if query.bucket == 0 {
        vec![ConflictKey::PREFIX]
    } else {
        of_bucket(query.bucket)
    };
    let from = Bound::Excluded([&all, query.after.as_ref()].concat());
    read(view, |txn| {
        let rows = txn.scan_range::<ConflictKey>((from, prefix_end(&all)), PAGE)?;
        let (mut answer, mut next, is_full) =
            (ConflictsAnswer::default(), Vec::new(), rows.len() == PAGE);
        for (place, row) in rows {
            next = place.encode();
            let Some(bucket) = txn.get(&BucketKey(place.0.bucket))? else {
                continue;
            };
            if query.bucket == 0 && !has_decisions(txn, &bucket)? {
                next = of_bucket(bucket.id + 1);
                continue;
            }
            let conflict = describe(txn, bucket, place, row)?;
            answer
                .conflicts
                .extend(conflict.filter(|conflict| conflict.is_open || query.bucket != 0));
        }
        if is_full {
            answer.next = next.split_off(all.len()).into();
        }
        Ok(answer)
    })
}

/// Leaves out the due versions that open conflicts need.
pub(super) fn spare_open(
    view: &dyn View,
    bucket: u64,
    versions: Vec<DueVersion>,
) -> Result<Vec<DueVersion>, QueryError> {
    read(view, |txn| {
        let has_conflicts = txn.counters().conflicts > 0;
        let Some(bucket) = txn.get(&BucketKey(bucket))?.filter(|_| has_conflicts) else {
            return Ok(versions);
        };
        let mut due = Vec::with_capacity(versions.len());
        for version in versions {
            if !is_needed(txn, &bucket, &version)? {
                due.push(version);
            }
        }
        Ok(due)
    })
}

/// Whether a version has lost an open conflict. If somebody decides it, the current version is needed too, because its
/// expiry would count as the decision. Without versioning, it would delete the loser. Under the manual policy, only a client
/// deletes a loser, also after later writes.
fn is_needed(txn: &Transaction<'_>, bucket: &Bucket, due: &DueVersion) -> Result<bool, Stop> {
    let of_key = rows_of_key(ConflictKey::PREFIX, bucket.id, &due.key);
    for (place, row) in txn.scan::<ConflictKey>(&of_key, PAGE)? {
        let is_loser = *due.version == place.0.version.to_bytes();
        if is_loser && due.state() != VersionState::Current && losers::is_manual(bucket) {
            return Ok(true);
        }
        let is_part = if due.state() == VersionState::Current {
            bucket.versioning() != Versioning::Enabled || has_decisions(txn, bucket)?
        } else {
            is_loser
        };
        if is_part
            && describe(txn, bucket.clone(), place, row)?.is_some_and(|conflict| conflict.is_open)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether somebody decides the conflicts of a bucket.
fn has_decisions(txn: &Transaction<'_>, bucket: &Bucket) -> Result<bool, Stop> {
    let policy = bucket
        .site_options
        .as_ref()
        .map(|options| options.conflicts());
    let is_reachable = txn
        .get(&ShadowedKey(SharedBucketKey::of(bucket)))?
        .is_none();
    Ok(is_reachable && policy.is_some_and(|policy| policy != ConflictPolicy::LastWriter))
}

/// Describes a conflict, unless its older version is the current one again.
fn describe(
    txn: &Transaction<'_>,
    bucket: Bucket,
    place: ConflictKey,
    row: ConflictRow,
) -> Result<Option<Conflict>, Stop> {
    let (Some(older), Some(current)) = (txn.get(&place.0)?, highest(txn, bucket.id, &place.0.key)?)
    else {
        return Ok(None);
    };
    let etag = |row: &ObjectRow| row.attributes.as_ref().map(|one| one.etag.clone());
    let hides_nothing = older.is_loser && etag(&older) == etag(&current);
    // Two sites can find a conflict with different winners, and agree on the winner in the row of the version.
    let winner = version_row::defeat(&older).winner;
    let newer = match winner.filter(|_| !older.is_loser) {
        Some(winner) => winner.to_bytes().to_vec().into(),
        None => row.newer,
    };
    Ok(Some(Conflict {
        bucket: bucket.name,
        key: place.0.key.into(),
        is_open: !hides_nothing && !written(&current)?.supersedes(stamp_of(&older.version)),
        older: Some(listed(older)),
        newer,
        current: Some(listed(current)),
        options: bucket.site_options,
    }))
}

fn listed(row: ObjectRow) -> ListedVersion {
    ListedVersion {
        modified_ms: row.shown_ms(),
        version: row.version,
        versioned: row.versioned,
        delete_marker: row.delete_marker,
        length: row.length,
        etag: row.attributes.unwrap_or_default().etag,
        ..ListedVersion::default()
    }
}
