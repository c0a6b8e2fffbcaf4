//! Finds the rows that have outlived their purpose, but may still name deleted objects, buckets or users.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits::COMMIT_TOKENS_PER_ENTRY;
use cairn_wire::metadata::{Job, JobState};
use serde::Deserialize;

use super::Rows;
use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::change::{ReaderKey, ReaderRow};
use crate::keyspace::cluster::{ClusterKey, CountersKey};
use crate::keyspace::deletion::DeletionKey;
use crate::keyspace::job::JobKey;

/// How long a job stays after it is done or cancelled. A failed job has no deadline, because it can be resumed.
const JOB_KEPT_MS: u64 = 30 * 86_400_000;
/// An unfinished job of these kinds looks at later jobs, to learn whether they have taken over its work.
const HANDING_OVER: [&str; 2] = ["import", "backup-recover"];
const IMPORT_RECORDS: &str = "imports/buckets/";
const OMISSIONS: &str = "imports/omissions/";

/// The part of the import's `ImportRecord` that decides about its expiry.
#[derive(Deserialize)]
struct ImportedBucket {
    bucket_id: u64,
}

/// The part of an `Omission` that decides about the expiry of a job.
#[derive(Deserialize)]
struct OmissionOutline {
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
    for row in rows.scan::<ReaderKey>(&ReaderKey(IMPORT_RECORDS.to_owned()).encode()) {
        let (key, row) = row?;
        if keys.len() == COMMIT_TOKENS_PER_ENTRY {
            break;
        }
        if let Some(bucket) = imported_bucket(&key, &row)
            && rows.get(&bucket)?.is_none()
        {
            keys.push(key.encode().into());
        }
    }
    if keys.is_empty() {
        // A job can have hundreds of pages, so each job gets its own entry.
        keys.extend(expired_job(rows, counters.time_ms)?.map(|key| Bytes::from(key.encode())));
    }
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
