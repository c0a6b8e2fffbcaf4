//! `/v1/purge`: erases deleted data from all disks now. Each request takes one step, and the caller keeps the position.
//!
//! ```text
//!   wait for garbage collection ──> ask the replicas through a shared document ──> call the storage nodes, and
//!   and a search for orphans                                                       wait for the replicas' reports
//! ```

mod holders;
mod orphans;

use std::collections::BTreeMap;

use cairn_api::purge::PurgeProgress;
use cairn_api::routes;
use cairn_backup_jobs::HOLDS;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits::PURGE_DOCUMENT;
use cairn_s3::S3Error;
use cairn_service::Service;
use cairn_service::cluster::ClusterInfo;
use cairn_wire::metadata::{self as wire, Fitness, PurgeState};
use cairn_world::FaultKind;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use self::orphans::OrphanSearch;
use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

/// Collecting garbage creates more garbage: an upload releases a list of parts, the list releases manifests, and a manifest
/// releases chunks. Each generation takes a round, and the last round deletes the orphans.
const ROUNDS: u8 = 5;
/// How long garbage collection may make no progress. The session of a gateway that has crashed ends sooner.
const COLLECTION_PATIENCE_MS: u64 = 150_000;
/// The leader looks for expired changes once a minute. A busy store always has some.
const TRIM_PATIENCE_MS: u64 = 70_000;
/// How long a replica may take to begin.
const BEGIN_PATIENCE_MS: u64 = 30_000;

/// The position of a purge.
#[derive(Serialize, Deserialize)]
struct PurgeCursor {
    /// The rounds of garbage collection that have ended. After the last round, the replicas have been asked.
    round: u8,
    /// The purge waits for the garbage up to this session.
    session: u64,
    /// The oldest garbage in the previous step.
    oldest: String,
    /// The time of the last progress.
    since_ms: u64,
    orphans: OrphanSearch,
    /// The job of the backup that holds garbage for which the purge would have to wait.
    held_by: Option<String>,
}

pub(super) async fn step(call: Call<routes::Purge>) -> ApiResult<PurgeProgress> {
    let service = &call.service;
    let mut cursor: PurgeCursor = match call.document("step of a purge")?.from {
        Some(from) => (hex::decode(from).ok())
            .and_then(|json| serde_json::from_slice(&json).ok())
            .ok_or_else(|| {
                ApiError::invalid("from must be the value of next in the previous response")
            })?,
        None if service.cluster().read_cluster().await?.feature_level < LEVEL_OF_SAFE_DEFAULTS => {
            return Err(ApiError::invalid(format!(
                "a purge needs feature level {LEVEL_OF_SAFE_DEFAULTS}, which a store reaches about a minute after all of its processes were upgraded"
            )));
        }
        None => begin(service).await?,
    };
    let mut progress = PurgeProgress::default();
    if cursor.round < ROUNDS {
        progress.waiting_for = vec![collect(service, &mut cursor).await?.to_owned()];
    } else {
        let cluster = service.cluster().cluster_info().await?;
        erase_disks(service, &cluster, &mut progress).await;
        check_replicas(service, &cluster, &cursor, &mut progress).await?;
        if progress.waiting_for.is_empty() {
            let contents = call.content_survey.contents(service).await?;
            progress.holders = holders::find(service, &cluster, &contents).await?;
            if let Some(job) = &cursor.held_by {
                progress.unfinished.push(format!("The running backup {job} holds data that was deleted since its start. Purge again when the backup has ended: `cairn admin job show {job}`."));
            } else if !cursor.oldest.is_empty() {
                progress.unfinished.push("Garbage collection has not deleted all data yet. An offline disk or a long download delays it: see `cairn admin job list --system`.".to_owned());
            }
            if matches!(cursor.orphans, OrphanSearch::Incomplete) {
                progress.unfinished.push("The search for orphans has not covered all disks, so deleted shards may remain. Purge again when all disks are online and long requests have ended.".to_owned());
            }
            return Ok(progress);
        }
    }
    progress.next = serde_json::to_vec(&cursor).ok().map(hex::encode);
    Ok(progress)
}

async fn collection(service: &Service, session: u64) -> Result<wire::CollectionAnswer, S3Error> {
    let control = service.cluster();
    let query = wire::GetCollection { session };
    let answer = control.path.metadata.collection(query).await?;
    if !answer.oldest.is_empty() {
        // Otherwise the garbage would wait for up to a minute for this gateway.
        control.sessions.retire_up_to(session);
    }
    Ok(answer)
}

async fn begin(service: &Service) -> Result<PurgeCursor, S3Error> {
    // The entry of a new session brings the time of an idle store up to date, by which changes expire.
    let session = collection(service, 0).await?.last_session;
    let sessions = service.cluster().sessions;
    sessions.retire_up_to(session);
    sessions.enter().await?;
    Ok(PurgeCursor {
        round: 0,
        session,
        oldest: String::new(),
        since_ms: service.clock.wall(),
        orphans: OrphanSearch::NotRequested { session },
        held_by: None,
    })
}

/// Advances through the rounds of garbage collection, and then asks the replicas. Returns what the purge waits for.
async fn collect(service: &Service, cursor: &mut PurgeCursor) -> Result<&'static str, S3Error> {
    let now_ms = service.clock.wall();
    while cursor.round < ROUNDS {
        let is_last = cursor.round + 1 == ROUNDS;
        if is_last && !cursor.orphans.has_ended() {
            cursor.orphans = cursor.orphans.advance(service).await?;
            if !cursor.orphans.has_ended() {
                return Ok("the search for orphans");
            }
            cursor.session = collection(service, 0).await?.last_session;
        }
        let answer = collection(service, cursor.session).await?;
        let oldest = hex::encode(&answer.oldest);
        if oldest != cursor.oldest {
            (cursor.oldest, cursor.since_ms) = (oldest, now_ms);
        }
        let waited_ms = now_ms.saturating_sub(cursor.since_ms);
        if !cursor.oldest.is_empty() {
            cursor.held_by = holding_backup(service, cursor.session).await?;
            if cursor.held_by.is_none() && waited_ms < COLLECTION_PATIENCE_MS {
                return Ok("garbage collection");
            }
            // The rest can still be erased. The cursor keeps the garbage for the final report.
            break;
        }
        if is_last && answer.has_expired_changes && waited_ms < TRIM_PATIENCE_MS {
            return Ok("the removal of expired changes");
        }
        if is_last {
            cursor.orphans = cursor.orphans.confirm(service).await?;
        }
        cursor.round += 1;
        cursor.session = answer.last_session;
    }
    service.documents.overwrite(PURGE_DOCUMENT, &now_ms).await?;
    (cursor.round, cursor.since_ms) = (ROUNDS, now_ms);
    Ok("the members")
}

/// Returns the job of a running backup if only garbage that it holds is left up to `session`. A backup can take days.
async fn holding_backup(service: &Service, session: u64) -> Result<Option<String>, S3Error> {
    for hold in service.documents.list::<u64>(HOLDS).await? {
        let name = hold.name.trim_start_matches(HOLDS).to_owned();
        let query = wire::GetJob {
            name: name.clone(),
            ..wire::GetJob::default()
        };
        let job = service.cluster().path.metadata.job(query).await?.job;
        if hold.document <= session
            && job.is_some_and(|job| job.state() == wire::JobState::Active && job.session != 0)
            && (collection(service, hold.document.saturating_sub(1))
                .await?
                .oldest)
                .is_empty()
        {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Lets each storage node erase its disks.
async fn erase_disks(service: &Service, cluster: &ClusterInfo, progress: &mut PurgeProgress) {
    let routes = service.cluster().path.nodes.all();
    let routes: BTreeMap<_, _> = routes
        .map(|(id, shards)| (id.0.to_vec(), (id, shards)))
        .collect();
    let mut nodes = BTreeMap::new();
    for disk in &cluster.disks {
        if let Some(route) = routes.get(&disk.id).filter(|_| disk.is_ready == Some(true)) {
            nodes.insert(disk.node, route);
        } else {
            let (id, node) = (hex::encode(&disk.id), disk.node);
            progress.unfinished.push(format!(
                "Disk {id} of node {node:016x} is offline. It catches up when it returns."
            ));
        }
    }
    let erased = join_all(nodes.values().map(|(disk, shards)| shards.erase(*disk))).await;
    for (node, erased) in nodes.keys().zip(erased) {
        let disks = format!("the disks of node {node:016x}");
        match erased {
            Ok(true) => {}
            Ok(false) => progress.waiting_for.push(disks),
            Err(error) => (progress.unfinished).push(format!("Could not erase {disks}: {error}.")),
        }
    }
}

/// Reads what the replicas of the metadata have reported about the last request.
async fn check_replicas(
    service: &Service,
    cluster: &ClusterInfo,
    cursor: &PurgeCursor,
    progress: &mut PurgeProgress,
) -> Result<(), S3Error> {
    let request = service.documents.read_or_default::<u64>(PURGE_DOCUMENT);
    let request = request.await?.revision;
    let is_late = service.clock.wall().saturating_sub(cursor.since_ms) >= BEGIN_PATIENCE_MS;
    let status = &cluster.status;
    for node in status.voters.iter().chain(&status.learners) {
        let heard = status.health.iter().find(|heard| heard.node == *node);
        let health = heard.and_then(|heard| heard.health.as_ref());
        let replica = format!("the metadata of node {node:016x}");
        let Some(health) = health.filter(|health| health.fitness() != Fitness::Stopped) else {
            progress.unfinished.push(format!(
                "Could not erase {replica}: the node is offline. It catches up when it returns."
            ));
            continue;
        };
        let report = (health.purge.as_ref()).filter(|report| report.request == request);
        let mut faults = health.faults.iter();
        let fault = faults.find(|fault| {
            fault.kind == FaultKind::MetadataDisk.name()
                && fault.cause != FaultKind::MetadataSpace.cause()
        });
        let fault = fault.map(|fault| format!("{}: {}", fault.part, fault.problem));
        let problem = match (report.map(|report| (report.state(), report)), fault) {
            (Some((PurgeState::Failed, report)), _) => report.problem.clone(),
            (Some((PurgeState::Done, _)), None) => continue,
            // A copy that is missing has kept its files.
            (Some((PurgeState::Done, _)), Some(fault)) => fault,
            (None, _) if is_late => "the node has not received the request yet".to_owned(),
            (Some((PurgeState::Running, _)) | None, _) => {
                progress.waiting_for.push(replica);
                continue;
            }
        };
        (progress.unfinished).push(format!("Could not erase {replica}: {problem}."));
    }
    Ok(())
}
