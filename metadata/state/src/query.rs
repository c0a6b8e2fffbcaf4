//! Answers queries from one view of the rows. The caller has to make sure that the view is recent
//! enough.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::limits;
use cairn_store::View;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    Answer, BucketSetting, BucketsAnswer, ChangeLogStatus, ClusterAnswer, GetBucket, ListAnswer,
    ListObjects, Query, SessionsAnswer, User, WorkStatus,
};

use crate::apply::ApplyError;
use crate::keyspace::KeyKind;
use crate::keyspace::bucket::{BucketSettingKey, BucketSettingRow};
use crate::keyspace::chunk_index::{ChunkTotal, TotalKey, TotalRow};
use crate::keyspace::cluster::{ClusterKey, ClusterRow, CountersKey};
use crate::keyspace::due_chunk::DueTotalKey;
use crate::keyspace::history_gap::HistorySeedKey;
use crate::keyspace::master_key::{MasterKeyKey, MasterKeyRow};
use crate::keyspace::missing::RepairKey;
use crate::keyspace::session::SessionKey;
use crate::keyspace::user::AccountKey;
use crate::sites::query as sites;

mod annotations;
pub(crate) mod bucket_snapshots;
mod catalog;
mod changes;
mod chunk_pages;
mod cluster;
mod collection;
mod commit_tokens;
mod cursor;
mod disk_counters;
mod due;
mod encryption_keys;
pub(crate) mod expired_records;
mod garbage;
mod history_gaps;
mod jobs;
mod leases;
mod listing;
mod moment;
pub(crate) mod objects;
mod past;
mod recodings;
mod replication;
pub(crate) mod retention;
mod rows;
mod uploads;
mod usage;
mod users;
mod version_list;
mod version_rows;
mod versions;
mod waiting;

pub use crate::sites::query::site_work;
use bucket_snapshots as snapshots;
pub use changes::records_deletion;
pub use disk_counters::disk_counter;
pub(crate) use rows::{Rows, page_size};
use rows::{bucket, is_empty, second};
pub use usage::Uncounted;

/// Why a query has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The query is malformed, which is a bug of its sender.
    #[error("malformed query: {0}")]
    Malformed(&'static str),
    /// The store failed, or a row cannot be used.
    #[error(transparent)]
    Store(#[from] ApplyError),
}

/// Answers one query from one view.
///
/// # Errors
/// See [`QueryError`].
#[expect(clippy::too_many_lines, reason = "one line for each query")]
pub fn answer(view: &dyn View, query: Query) -> Result<Answer, QueryError> {
    let Some(asked) = query.query else {
        return Err(QueryError::Malformed("unknown query"));
    };
    let rows = Rows(view);
    let kind = match asked {
        Asked::GetCluster(_) => Kind::Cluster(cluster::get(&rows)?),
        Asked::GetUser(query) => Kind::Users(users::get(&rows, query)?),
        Asked::ListUsers(query) => Kind::Users(users::list(&rows, query)?),
        Asked::GetAccount(query) => Kind::Account(users::account(&rows, query)?),
        Asked::GetBucket(query) => Kind::Buckets(named_bucket(&rows, query)?),
        Asked::ListBuckets(query) => Kind::Buckets(listing::buckets(&rows, &query)?),
        Asked::GetObject(query) => Kind::Object(objects::get(&rows, &query)?),
        Asked::FindObject(query) => Kind::Found(objects::find(&rows, query)?),
        Asked::FindVersion(query) => Kind::Found(versions::find(&rows, query)?),
        Asked::ListVersions(query) => Kind::Versions(version_list::page(&rows, &query)?),
        Asked::FindObjects(query) => Kind::Catalog(catalog::find(&rows, &query)?),
        Asked::DescribeObjects(query) => Kind::Described(catalog::describe(&rows, &query)?),
        Asked::GetAnnotations(query) => Kind::Annotations(annotations::get(&rows, &query)?),
        Asked::GetChanges(query) => Kind::Changes(changes::get(&rows, &query)?),
        Asked::ListReaders(query) => Kind::Readers(changes::readers(&rows, query)?),
        Asked::GetCollection(query) => Kind::Collection(collection::state(&rows, query)?),
        Asked::GetCommit(query) => Kind::Commit(commit_tokens::find(&rows, &query)?),
        Asked::GetReader(query) => Kind::Reader(changes::reader(&rows, query)?),
        Asked::ListJobs(query) => Kind::Jobs(jobs::list(&rows, &query)?),
        Asked::GetJob(query) => Kind::Job(jobs::get(&rows, query)?),
        Asked::FindDue(query) => Kind::Due(due::find(&rows, &query)?),
        Asked::ListConfigured(query) => Kind::Configured(due::configured(&rows, &query)?),
        Asked::ListRecodings(query) => Kind::Recodings(recodings::list(&rows, &query)?),
        Asked::ListTargets(query) => Kind::Targets(replication::targets(&rows, query)?),
        Asked::ListDestinations(one) => Kind::Destinations(replication::destinations(&rows, one)?),
        Asked::ListReplicas(query) => Kind::Replicas(replication::replicas(&rows, &query)?),
        Asked::FindReplicas(query) => Kind::FoundReplicas(replication::find(&rows, &query)?),
        Asked::GetSiteProgress(_) => Kind::SiteProgress(sites::status::progress(view)?),
        Asked::GetDelta(query) => Kind::Delta(sites::deltas::get(view, &query)?),
        Asked::GetSites(_) => Kind::Sites(sites::status::get(view)?),
        Asked::ExamineVersions(query) => Kind::Examined(sites::examine(view, query)?),
        Asked::GetDigest(query) => Kind::Digest(sites::digests::get(view, query)?),
        Asked::ScanVersions(query) => Kind::Scanned(sites::digests::scan(view, query)?),
        Asked::ListConflicts(query) => Kind::Conflicts(sites::conflicts::list(view, &query)?),
        Asked::ListHeldRows(query) => Kind::HeldRows(sites::held_rows::list(view, &query)?),
        Asked::ListQueues(query) => Kind::Queues(sites::rounds::queues(view, &query)?),
        Asked::GetRound(query) => Kind::Round(sites::rounds::round(view, &query)?),
        Asked::ListOwed(query) => Kind::Owed(sites::rounds::owed(view, &query)?),
        Asked::GetHolds(_) => Kind::Holds(sites::rounds::holds(view)?),
        Asked::ListStoreNames(query) => Kind::StoreNames(sites::store_names::page(&rows, &query)?),
        Asked::GetUsage(query) => Kind::Usage(usage::get(&rows, query)?),
        Asked::ListUsage(query) => Kind::UsagePage(usage::list(&rows, &query)?),
        Asked::ListObjects(query) => Kind::List(list_objects(&rows, &query)?),
        Asked::GetBucketSnapshots(query) => Kind::BucketSnapshots(snapshots::get(&rows, query)?),
        Asked::DiffBucketSnapshot(query) => {
            Kind::BucketSnapshotDiff(snapshots::diff(&rows, &query)?)
        }
        Asked::GetPages(query) => Kind::Pages(objects::pages(&rows, &query)?),
        Asked::GetChunks(query) => Kind::Chunks(objects::chunks(&rows, &query)?),
        Asked::GetUpload(query) => Kind::Uploads(uploads::get(&rows, &query)?),
        Asked::ListUploads(query) => Kind::Uploads(uploads::list(&rows, &query)?),
        Asked::ListParts(query) => Kind::Parts(uploads::parts(&rows, &query)?),
        Asked::FindTargetLeases(query) => Kind::TargetLeases(leases::find(&rows, query)?),
        Asked::GetGarbage(query) => Kind::Garbage(garbage::work(&rows, &query)?),
        Asked::GetMissingShards(query) => Kind::ChunkPage(chunk_pages::to_repair(&rows, &query)?),
        Asked::GetChunkRows(query) => Kind::ChunkPage(chunk_pages::all(&rows, &query)?),
        Asked::GetEncryptionKeys(query) => {
            Kind::EncryptionKeys(encryption_keys::get(&rows, query)?)
        }
        Asked::GetSessions(_) => Kind::Sessions(sessions(&rows)?),
        Asked::ListJoinTokens(_) => Kind::JoinTokens(cluster::join_tokens(&rows)?),
        Asked::GetMembers(_) => Kind::Members(cluster::members(&rows)?),
        Asked::GetDiskCounters(query) => Kind::DiskCounters(disk_counters::of_node(&rows, &query)?),
        // The service answers these, since they are not stored in rows.
        Asked::GetStatus(_) => return Err(QueryError::Malformed("status is no state")),
        Asked::PlanCoding(_) => return Err(QueryError::Malformed("a plan is no state")),
        Asked::CheckStop(_) => return Err(QueryError::Malformed("a verdict is no state")),
        Asked::GetRepair(_) => return Err(QueryError::Malformed("a repair is no state")),
        Asked::GetBackup(_) => return Err(QueryError::Malformed("a backup is no state")),
        Asked::GetMasterKey(_) => return Err(QueryError::Malformed("the master key is no state")),
    };
    Ok(Answer { answer: Some(kind) })
}

/// How much background work is left. Each kind is counted up to `limits::STATUS_COUNT_MAX`.
///
/// # Errors
/// The store fails, or its rows cannot be read.
pub fn waiting(view: &dyn View) -> Result<WorkStatus, ApplyError> {
    waiting::count(&Rows(view))
}

/// The answer to `GetCluster`.
///
/// # Errors
/// The store fails, or its rows cannot be read.
pub fn cluster(view: &dyn View) -> Result<ClusterAnswer, ApplyError> {
    cluster::get(&Rows(view))
}

/// Whether an operator has paused a job.
///
/// # Errors
/// The store fails, or its rows cannot be read.
pub fn is_job_paused(view: &dyn View, name: &str) -> Result<bool, ApplyError> {
    jobs::is_paused(&Rows(view), name)
}

/// The totals of all partitions. There are a few for each partition, however many chunks it has. They are complete only
/// if [`ClusterRow::is_indexed`].
///
/// # Errors
/// The store fails, or its rows cannot be read.
pub fn chunk_totals(view: &dyn View) -> Result<Vec<ChunkTotal>, ApplyError> {
    let rows = Rows(view);
    let totals = rows.scan::<TotalKey>(&[TotalKey::PREFIX]);
    totals
        .map(|total| total.map(|(key, row)| ChunkTotal { key, row }))
        .collect()
}

/// The number of open sessions that have written chunks which would not survive the loss of a node.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn degraded_sessions(view: &dyn View) -> Result<usize, ApplyError> {
    let rows = Rows(view);
    let mut count = 0;
    for row in rows.scan::<SessionKey>(&[SessionKey::PREFIX]) {
        let (_, row) = row?;
        count += usize::from(row.is_degraded && !row.ended);
    }
    Ok(count)
}

/// The chunks that are [due](crate::keyspace::due_chunk).
#[derive(Clone, Debug, Default)]
pub struct DueChunks {
    /// Their totals. There are a few for each partition and storage class.
    pub totals: Vec<(DueTotalKey, TotalRow)>,
    /// Whether the versions have yet to be searched for more of them.
    pub is_searching: bool,
}

/// Counts the chunks that are due.
///
/// # Errors
/// The store fails, or its rows cannot be read.
pub fn due_chunks(view: &dyn View) -> Result<DueChunks, ApplyError> {
    let rows = Rows(view);
    let totals = rows.scan::<DueTotalKey>(&[DueTotalKey::PREFIX]);
    let cluster = rows.get(&ClusterKey)?;
    Ok(DueChunks {
        totals: totals.collect::<Result<_, _>>()?,
        is_searching: cluster.is_some_and(|cluster| cluster.searches_classes),
    })
}

/// How many more shards the most endangered of the chunks with missing or suspect shards can lose.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn least_spare_listed(view: &dyn View) -> Result<Option<u8>, ApplyError> {
    let rows = Rows(view);
    let first = rows.scan::<RepairKey>(&[RepairKey::PREFIX]).next();
    Ok(first.transpose()?.map(|(key, _)| key.spare))
}

/// How many changes the change log has, and how old they are.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn change_log(view: &dyn View) -> Result<ChangeLogStatus, ApplyError> {
    changes::status(&Rows(view))
}

/// The cluster row, or `None` before `InitCluster`.
///
/// # Errors
/// The store fails, or the row cannot be read.
pub fn cluster_row(view: &dyn View) -> Result<Option<ClusterRow>, ApplyError> {
    Rows(view).get(&ClusterKey)
}

/// State-machine time.
///
/// # Errors
/// The store fails, or the row cannot be read.
pub fn time_ms(view: &dyn View) -> Result<u64, ApplyError> {
    Ok(Rows(view).get(&CountersKey)?.unwrap_or_default().time_ms)
}

/// What the metadata knows about the master key, or `None` before the first one is used.
///
/// # Errors
/// The store fails, or the row cannot be read.
pub fn master_key_row(view: &dyn View) -> Result<Option<MasterKeyRow>, ApplyError> {
    Rows(view).get(&MasterKeyKey)
}

/// Whether there is an account, closed ones included. Without one, no user can have signed in.
///
/// # Errors
/// The store fails, or the row cannot be read.
pub fn has_accounts(view: &dyn View) -> Result<bool, ApplyError> {
    let rows = Rows(view);
    let first = rows.scan::<AccountKey>(&[AccountKey::PREFIX]).next();
    first.transpose().map(|first| first.is_some())
}

/// The position before which changes of the change log are to be deleted, or `None` if none is too old.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn changes_to_trim(view: &dyn View) -> Result<Option<Bytes>, ApplyError> {
    changes::to_trim(&Rows(view))
}

/// Whether the change log has removals from before feature level 28 that reads of the past do not know yet.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn is_seeding_history(view: &dyn View) -> Result<bool, ApplyError> {
    let seed = Rows(view).get(&HistorySeedKey)?;
    Ok(seed.is_some_and(|seed| seed.is_pending()))
}

/// The encoded keys of the next expired tokens of commits, or else of other expired rows. `after` is the last deleted key.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn expired_tokens(view: &dyn View, after: Option<&[u8]>) -> Result<Vec<Bytes>, ApplyError> {
    let tokens = commit_tokens::expired(&Rows(view), after)?;
    if tokens.is_empty() {
        expired_records::next(&Rows(view), after)
    } else {
        Ok(tokens)
    }
}

/// The ID of an encryption key that is due for deletion.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn encryption_key_to_delete(view: &dyn View) -> Result<Option<String>, ApplyError> {
    let rows = Rows(view);
    let counters = rows.get(&CountersKey)?.unwrap_or_default();
    if rows.is_expiry_suspended(&counters)? {
        Ok(None)
    } else {
        encryption_keys::due(&rows, counters.time_ms)
    }
}

/// Looks for a bucket after the id `after` whose objects are not counted yet, among the next `most`
/// buckets.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn next_uncounted(view: &dyn View, after: u64, most: usize) -> Result<Uncounted, ApplyError> {
    usage::next_uncounted(&Rows(view), after, most)
}

/// Up to `limit` users whose secret keys are stored in clear text, as older builds did.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn users_in_clear_text(view: &dyn View, limit: usize) -> Result<Vec<User>, ApplyError> {
    users::in_clear_text(&Rows(view), limit)
}

fn list_objects(rows: &Rows<'_>, query: &ListObjects) -> Result<ListAnswer, QueryError> {
    match (&query.snapshot, query.as_of_ms) {
        (Some(id), _) => past::of_snapshot(rows, query, id),
        (None, Some(time_ms)) => past::objects(rows, query, time_ms),
        (None, None) => listing::objects(rows, query),
    }
}

/// The bucket with a name, and its settings if the query does not name their revision.
fn named_bucket(rows: &Rows<'_>, query: GetBucket) -> Result<BucketsAnswer, ApplyError> {
    let mut answer = BucketsAnswer::default();
    let Some(bucket) = bucket(rows, query.name)? else {
        return Ok(answer);
    };
    if query
        .known_settings
        .is_some_and(|known| known != bucket.settings)
    {
        let prefix = BucketSettingKey::keys_of(bucket.id);
        for row in rows.scan::<BucketSettingKey>(&prefix) {
            let (key, BucketSettingRow { document, .. }) = row?;
            let kind = key.kind.into();
            if !document.is_empty() {
                answer.settings.push(BucketSetting { kind, document });
            }
        }
    }
    answer.buckets.push(bucket);
    answer.store_encrypts = cluster::encrypts(rows)?;
    answer.store_has_keys = encryption_keys::exist(rows)?;
    Ok(answer)
}

fn sessions(rows: &Rows<'_>) -> Result<SessionsAnswer, ApplyError> {
    let (mut open, mut gateways) = (Vec::new(), BTreeSet::new());
    for row in rows.scan::<SessionKey>(&[SessionKey::PREFIX]) {
        let (key, row) = row?;
        if !row.ended {
            open.push(key.0);
            gateways.insert(row.gateway);
        }
    }
    let last = rows.get(&CountersKey)?.unwrap_or_default().session;
    let cluster = rows.get(&ClusterKey)?.unwrap_or_default();
    Ok(SessionsAnswer {
        open,
        last,
        generation: cluster.generation,
        gateways: u32::try_from(gateways.len()).unwrap_or(u32::MAX),
    })
}

const _: () = assert!(limits::LIST_KEYS_MAX <= limits::LIST_BUCKETS_MAX);

#[cfg(test)]
mod tests;
