//! Finds the rows that have outlived their purpose, but may still name deleted objects, buckets or users.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits::COMMIT_TOKENS_PER_ENTRY;
use cairn_wire::metadata::{Job, JobState};
use serde::Deserialize;

use super::Rows;
use crate::apply::ApplyError;
use crate::keyspace::KeyKind;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::change::{ReaderKey, ReaderRow};
use crate::keyspace::cluster::{ClusterKey, CountersKey};
use crate::keyspace::deletion::DeletionKey;
use crate::keyspace::job::JobKey;
use crate::keyspace::object::{ObjectKey, ObjectRow};
use crate::keyspace::user::{AccountKey, AccountRow};
use crate::keyspace::version::VersionKey;

/// How long a job stays after it is done or cancelled. A failed job has no deadline, because it can be resumed.
const JOB_KEPT_MS: u64 = 30 * 86_400_000;
/// An unfinished job of these kinds looks at later jobs, to learn whether they have taken over its work.
const HANDING_OVER: [&str; 2] = ["import", "backup-recover"];
const IMPORT_RECORDS: &str = "imports/buckets/";
const OMISSIONS: &str = "imports/omissions/";
/// How many versions one step of the search for the names of deleted annotations reads, and how many it changes.
const VERSIONS_READ: usize = 4_000;
const VERSIONS_CHANGED: usize = 100;

/// The part of the import's `ImportRecord` that decides about its expiry.
#[derive(Deserialize)]
struct ImportedBucket {
    bucket_id: u64,
}

/// The part of an `Omission` that decides about its own expiry and about that of a job.
#[derive(Deserialize)]
struct OmissionOutline {
    bucket: Option<String>,
    job: Option<String>,
    state: String,
}

fn is_over(job: &Job) -> bool {
    matches!(job.state(), JobState::Done | JobState::Cancelled)
}

pub(crate) fn has_job_expired(job: &Job, now_ms: u64) -> bool {
    is_over(job) && now_ms.saturating_sub(job.ended_ms) >= JOB_KEPT_MS
}

/// The bucket that the record of an import describes. Other documents have none.
pub(crate) fn imported_bucket(key: &ReaderKey, row: &ReaderRow) -> Option<BucketKey> {
    key.0.strip_prefix(IMPORT_RECORDS)?;
    let record: ImportedBucket = serde_json::from_slice(&row.document).ok()?;
    Some(BucketKey(record.bucket_id))
}

/// The bucket with which an omission ends. Other documents have none.
pub(crate) fn omitted_bucket(key: &ReaderKey, row: &ReaderRow) -> Option<BucketNameKey> {
    key.0.strip_prefix(OMISSIONS)?;
    let omission: OmissionOutline = serde_json::from_slice(&row.document).ok()?;
    omission.bucket.map(BucketNameKey)
}

/// Whether a closed account still has its display name or its email address.
pub(crate) fn has_outdated_contact(account: &AccountRow) -> bool {
    account.access_key.is_empty() && !(account.display_name.is_empty() && account.email.is_empty())
}

pub(crate) fn has_annotation_names(row: &ObjectRow) -> bool {
    (row.stamps.as_ref()).is_some_and(|stamps| !stamps.annotations.is_empty())
}

/// The encoded keys of the rows for one entry. `after` is the last key that the caller has deleted.
pub(super) fn next(rows: &Rows<'_>, after: Option<&[u8]>) -> Result<Vec<Bytes>, ApplyError> {
    let cluster = rows.get(&ClusterKey)?.unwrap_or_default();
    let counters = rows.get(&CountersKey)?.unwrap_or_default();
    if !cluster.has_level(LEVEL_OF_SAFE_DEFAULTS) || cluster.suspends_expiry(&counters) {
        return Ok(Vec::new());
    }
    let all = [DeletionKey::PREFIX];
    let after = after.filter(|key| key.starts_with(&all));
    let from = after.map_or(Bound::Included(all.as_slice()), Bound::Excluded);
    let mut keys = Vec::new();
    for row in rows
        .scan_from::<DeletionKey>(from, &all)
        .take(COMMIT_TOKENS_PER_ENTRY)
    {
        keys.push(row?.0.encode().into());
    }
    keys.extend(without_bucket(rows, IMPORT_RECORDS, imported_bucket)?);
    keys.extend(without_bucket(rows, OMISSIONS, omitted_bucket)?);
    keys.truncate(COMMIT_TOKENS_PER_ENTRY);
    if keys.is_empty() {
        // A job can have hundreds of pages, so each job gets its own entry.
        keys.extend(expired_job(rows, counters.time_ms)?.map(|key| Bytes::from(key.encode())));
    }
    // A site that is still joining changes no shared account.
    if keys.is_empty() && !cluster.awaits_sites {
        keys.extend(account_with_outdated_contact(rows)?);
    }
    let from = &cluster.annotation_names_from;
    if keys.is_empty() && !from.is_empty() {
        return match ObjectKey::decode(from) {
            Ok(_) => search_annotation_names::<ObjectKey>(rows, from),
            Err(_) => search_annotation_names::<VersionKey>(rows, from),
        };
    }
    Ok(keys)
}

/// The keys of the documents with a prefix whose bucket no longer exists.
fn without_bucket<K: KeyKind>(
    rows: &Rows<'_>,
    prefix: &str,
    bucket_of: fn(&ReaderKey, &ReaderRow) -> Option<K>,
) -> Result<Vec<Bytes>, ApplyError> {
    let mut keys = Vec::new();
    for row in rows.scan::<ReaderKey>(&ReaderKey(prefix.to_owned()).encode()) {
        let (key, row) = row?;
        if let Some(bucket) = bucket_of(&key, &row)
            && rows.get(&bucket)?.is_none()
        {
            keys.push(key.encode().into());
        }
    }
    Ok(keys)
}

fn account_with_outdated_contact(rows: &Rows<'_>) -> Result<Option<Bytes>, ApplyError> {
    for row in rows.scan::<AccountKey>(&[AccountKey::PREFIX]) {
        let (key, account) = row?;
        if has_outdated_contact(&account) {
            return Ok(Some(key.encode().into()));
        }
    }
    Ok(None)
}

/// The keys of the next versions that name deleted annotations. The last key is where the search has stopped.
fn search_annotation_names<K: KeyKind<Row = ObjectRow>>(
    rows: &Rows<'_>,
    from: &Bytes,
) -> Result<Vec<Bytes>, ApplyError> {
    let (mut keys, mut last) = (Vec::new(), from.clone());
    let versions = rows.scan_from::<K>(Bound::Included(from), &[K::PREFIX]);
    for version in versions.take(VERSIONS_READ) {
        let (key, row) = version?;
        last = key.encode().into();
        if has_annotation_names(&row) {
            keys.push(last.clone());
        }
        if keys.len() == VERSIONS_CHANGED {
            break;
        }
    }
    keys.push(last);
    Ok(keys)
}

fn expired_job(rows: &Rows<'_>, now_ms: u64) -> Result<Option<JobKey>, ApplyError> {
    let jobs: Vec<_> = rows
        .scan::<JobKey>(&[JobKey::PREFIX])
        .collect::<Result<_, _>>()?;
    for (key, job) in jobs.iter().filter(|(_, job)| has_job_expired(job, now_ms)) {
        let looks_at_job = |(_, other): &(JobKey, Job)| {
            other.kind == job.kind && !is_over(other) && other.submitted_ms <= job.ended_ms
        };
        let is_needed = HANDING_OVER.contains(&job.kind.as_str()) && jobs.iter().any(looks_at_job);
        if !is_needed && !has_open_omission(rows, job)? {
            return Ok(Some(key.clone()));
        }
    }
    Ok(None)
}

/// Whether an omission that the operator has not accepted refers to the report of a job.
fn has_open_omission(rows: &Rows<'_>, job: &Job) -> Result<bool, ApplyError> {
    for row in rows.scan::<ReaderKey>(&ReaderKey(OMISSIONS.to_owned()).encode()) {
        if let Ok(omission) = serde_json::from_slice::<OmissionOutline>(&row?.1.document)
            && omission.job.as_ref() == Some(&job.name)
            && omission.state != "accepted"
        {
            return Ok(true);
        }
    }
    Ok(false)
}
