//! The endpoints `/health`, `/health/live`, `/health/ready`, `/health/writes` and `/metrics`.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use cairn_data::ack::AckRule;
use cairn_data::view::View;
use cairn_model::{Coding, DiskId, limits};
use cairn_placement::{PartitionRow, PartitionTable, Writable};
use cairn_requests::json;
use cairn_rpc::{ShardError, ShardService};
use cairn_service::cluster::RepairInfo;
use cairn_telemetry::prometheus;
use cairn_wire::jobs::METADATA_REPAIR;
use cairn_wire::metadata as wire;
use cairn_world::Clock;
use futures_util::future::join_all;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use serde_json::json;
use tokio::sync::Mutex;

use crate::metrics::names;
use crate::state::AppState;
use crate::{members, tuning};

const DISKS_FULL: &str = "the disks are full: delete objects, or add disks";
const TOO_LONG: &str = "the check took too long";
const SOME_UNREADABLE: &str = "so many disks are away that some objects may be unreadable";
const DATA_UNREADABLE: &str =
    "some data has too few shards to be read: `cairn admin repair` says how much";
const METADATA_UNREADABLE: &str =
    "some metadata cannot be read: `cairn admin cluster` says whether it is being repaired";
const DATA_LOST: &str = "some data is lost: `cairn admin lost` lists the affected objects";
const LACKS_SHARDS: &str =
    "some data lacks shards: `cairn admin repair` says what it still survives";

const PART_FAULTY: &str = "a part is faulty: `cairn admin cluster` names it and the remedy";

const VOTER_REJOINS: &str = "a voter rebuilds its metadata, and cannot vote until then: `cairn admin cluster` says what the metadata still survives";

/// Whether requests can be served, or the reason why not.
type Verdict = Result<(), Cow<'static, str>>;

/// Whether the cluster can serve reads, and whether it can serve writes.
#[derive(Clone, Debug)]
struct Judged {
    reads: Verdict,
    /// Whether every partition has enough disks for reads.
    reads_everything: bool,
    writes: Verdict,
}

impl Judged {
    /// Returns the result for a cluster that can serve neither reads nor writes.
    fn nothing(why: impl Into<Cow<'static, str>>) -> Self {
        let why = why.into();
        Self {
            reads: Err(why.clone()),
            reads_everything: false,
            writes: Err(why),
        }
    }
}

/// What only the leader of the metadata knows.
#[derive(Clone, Copy, Debug, Default)]
struct LeaderReport {
    /// How many more failure domains the least protected of the data that lacks shards can lose.
    least_spare: Option<i32>,
    has_lost_data: bool,
    /// Why the metadata may not take new objects.
    refusal: Option<&'static str>,
    has_damaged_rows: bool,
    has_faults: bool,
}

impl AppState {
    fn has_own_faults(&self) -> bool {
        let board = self.service.health.get();
        board.is_some_and(|board| !board.faults().is_empty())
    }
}

/// The last results. Anyone can call these endpoints at any rate, and a check contacts every disk.
#[derive(Debug, Default)]
pub(crate) struct RecentChecks {
    disks: Mutex<Option<Checked<Judged>>>,
    leader: Mutex<Option<Checked<LeaderReport>>>,
}

#[derive(Debug)]
struct Checked<T> {
    ended_at: Duration,
    result: T,
}

fn text(status: StatusCode, text: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    let plain = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

fn respond(verdict: Verdict) -> Response<Body> {
    match verdict {
        Ok(()) => text(StatusCode::OK, "ready\n"),
        Err(why) => text(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not ready: {why}\n"),
        ),
    }
}

/// Reports that the process responds.
pub(crate) async fn live() -> Response<Body> {
    text(StatusCode::OK, "live\n")
}

/// Reports whether a load balancer should send requests to this gateway. The metadata must answer
/// linearizably, the gateway must be able to check signatures, and enough disks must be available for reads. A site must
/// be neither joining nor removed.
///
/// A lack of disks for writes, or for some of the objects, does not count. It would affect all gateways, and if a load
/// balancer removed all of them, every read would fail.
pub(crate) async fn ready(State(inner): State<Arc<AppState>>) -> Response<Body> {
    respond(check_in_time(&inner).await.reads)
}

/// Reports whether writes can be acknowledged. If they can, all data stays readable after the loss
/// of one more node.
pub(crate) async fn writes(State(inner): State<Arc<AppState>>) -> Response<Body> {
    let (judged, _) = check_with_leader(&inner).await;
    if judged.writes.is_ok() && !judged.reads_everything {
        return respond(Err(SOME_UNREADABLE.into()));
    }
    respond(judged.writes)
}

/// Reports whether writes can be acknowledged, as MinIO's check of the cluster does. MinIO can also tell whether a
/// server may be stopped. This one cannot, and must not say that it may.
pub(crate) async fn of_minio_cluster(
    State(inner): State<Arc<AppState>>,
    RawQuery(query): RawQuery,
) -> Response<Body> {
    let query = query.unwrap_or_default();
    if query.split('&').any(|pair| pair == "maintenance=true") {
        let message = "the parameter maintenance is not implemented\n";
        return text(StatusCode::NOT_IMPLEMENTED, message);
    }
    writes(State(inner)).await
}

/// Reports the state, the version and the age of the process in seconds. The status is that of [`ready`].
pub(crate) async fn summary(State(inner): State<Arc<AppState>>) -> Response<Body> {
    let uptime = inner.clock.monotonic().saturating_sub(inner.begun);
    let (judged, leader) = check_with_leader(&inner).await;
    let (code, status, reason) = match judged {
        Judged {
            reads: Err(why), ..
        } => (StatusCode::SERVICE_UNAVAILABLE, "unavailable", Some(why)),
        _ if leader.has_damaged_rows => {
            (StatusCode::OK, "degraded", Some(METADATA_UNREADABLE.into()))
        }
        _ if leader.has_lost_data => (StatusCode::OK, "degraded", Some(DATA_LOST.into())),
        Judged {
            reads_everything: false,
            ..
        } => (StatusCode::OK, "degraded", Some(SOME_UNREADABLE.into())),
        _ if leader.least_spare.is_some_and(i32::is_negative) => {
            (StatusCode::OK, "degraded", Some(DATA_UNREADABLE.into()))
        }
        Judged {
            writes: Err(why), ..
        } => (StatusCode::OK, "read-only", Some(why)),
        _ if leader.has_faults || inner.has_own_faults() => {
            (StatusCode::OK, "degraded", Some(PART_FAULTY.into()))
        }
        Judged { .. } => (StatusCode::OK, "ok", None),
    };
    let mut summary = json!({
        "status": status,
        "version": env!("CARGO_PKG_VERSION"),
        "uptime": uptime.as_secs(),
    });
    if let (Some(reason), Some(fields)) = (reason, summary.as_object_mut()) {
        // The list of the members cannot tell voters from learners, so it counts only if the metadata is silent.
        let is_silent = reason == TOO_LONG || reason == inner.metadata_silence();
        fields.insert("reason".to_owned(), reason.into());
        // Only then somebody has to know who answers, and nobody can be asked who may know it.
        if let Some(members) = inner.without_majority().filter(|_| is_silent) {
            fields.insert("members".to_owned(), members::render(&members));
        }
    }
    let mut warnings = Vec::new();
    if let Some(0..) = leader.least_spare {
        warnings.push(LACKS_SHARDS);
    }
    if code == StatusCode::OK && inner.has_rejoining_voter() {
        warnings.push(VOTER_REJOINS);
    }
    if let (false, Some(fields)) = (warnings.is_empty(), summary.as_object_mut()) {
        fields.insert("warning".to_owned(), warnings.join("; ").into());
    }
    json::answer(code, &summary)
}

async fn check_in_time(inner: &AppState) -> Judged {
    if inner.is_stopping.load(Ordering::Acquire) {
        return Judged::nothing("stopping");
    }
    tokio::select! {
        biased;
        result = cached(&inner.readiness.disks, inner.clock.as_ref(), check(inner)) => result,
        () = inner.clock.sleep(tuning::READY_PATIENCE) => Judged::nothing(TOO_LONG),
    }
}

/// Checks the disks, and asks the leader too. The checks of load balancers do without that, because they are frequent.
async fn check_with_leader(inner: &AppState) -> (Judged, LeaderReport) {
    let mut judged = check_in_time(inner).await;
    if judged.reads.is_err() {
        return (judged, LeaderReport::default());
    }
    let leader = cached(
        &inner.readiness.leader,
        inner.clock.as_ref(),
        ask_leader(inner),
    )
    .await;
    if let Some(refusal) = leader.refusal {
        judged.writes = Err(refusal.into());
    }
    (judged, leader)
}

async fn ask_leader(inner: &AppState) -> LeaderReport {
    let cluster = inner.service.cluster();
    tokio::select! {
        biased;
        Ok((state, status)) = async { tokio::try_join!(cluster.read_repair(), cluster.read_status()) } => {
            let mut processes = status.health.iter().flat_map(|process| &process.health);
            // A leader that runs 0.1.0 has no such state.
            let state = state.unwrap_or_default();
            LeaderReport {
                least_spare: state.least_spare,
                has_lost_data: RepairInfo::lost(&state).chunks > 0,
                refusal: RepairInfo::metadata_full(&state),
                has_damaged_rows: state.tasks.iter().any(|task| task.name == METADATA_REPAIR),
                has_faults: processes.any(|health| !health.faults.is_empty()),
            }
        }
        () = inner.clock.sleep(tuning::READY_PATIENCE) => LeaderReport {
            least_spare: None,
            has_lost_data: false,
            refusal: Some("the leader of the metadata does not answer"),
            has_damaged_rows: false,
            has_faults: false,
        },
    }
}

/// Returns the `last` result if it is recent, and otherwise checks again.
async fn cached<T: Clone>(
    last: &Mutex<Option<Checked<T>>>,
    clock: &dyn Clock,
    check: impl Future<Output = T>,
) -> T {
    let mut last = last.lock().await;
    if let Some(checked) = &*last
        && clock.monotonic().saturating_sub(checked.ended_at) < tuning::READY_EVERY
    {
        return checked.result.clone();
    }
    let result = check.await;
    let ended_at = clock.monotonic();
    last.insert(Checked { ended_at, result }).result.clone()
}

async fn check(inner: &AppState) -> Judged {
    let path = &inner.service.path;
    if !path.metadata.answers_within(tuning::READY_PATIENCE).await {
        return Judged::nothing(inner.metadata_silence());
    }
    let service = &inner.service;
    if !service
        .identities
        .checks_signatures(tuning::READY_PATIENCE)
        .await
    {
        return Judged::nothing(
            "no metadata node that can be reached has the master key, so signed requests fail",
        );
    }
    let Ok(view) = path.views.get().await else {
        return Judged::nothing(match path.metadata.cluster(wire::GetCluster {}).await {
            Ok(cluster) => missing(&cluster),
            Err(_) => inner.metadata_silence(),
        });
    };
    let Ok(site) = inner.exchange.state().await else {
        return Judged::nothing(inner.metadata_silence());
    };
    if let Some(why) = site.refusal()
        && site.is_closed()
    {
        return Judged::nothing(why);
    }
    // Nodes that do not answer pings are skipped. Asking them would take longer than a load
    // balancer waits.
    let here = path
        .nodes
        .all()
        .filter(|(disk, _)| path.nodes.is_reachable(*disk));
    let coding = view.coding(limits::CHUNK_LEN_DEFAULT);
    let shard = coding.shard_len(limits::CHUNK_LEN_DEFAULT);
    let asked =
        here.map(|(disk, node)| async move { Some((disk, room(inner, disk, node, shard).await?)) });
    let steady = path.nodes.writable(false);
    let answers = join_all(asked).await.into_iter().flatten();
    let rooms = answers.map(|(disk, room)| match room {
        Room::Free if !steady.contains(&disk) => (disk, Room::Fails),
        room => (disk, room),
    });
    let rooms = rooms.collect();
    let mut judged = judge(view.table(), coding, &rooms, |disk| view.domain(disk));
    if view.placement("").spread.per_domain > 1 {
        judge_by_rows(&view, &rooms, &mut judged);
    }
    if let Some(why) = site.refusal() {
        judged.writes = Err(why.into());
    }
    judged
}

/// With several shards in a failure domain, the number of domains says too little. An upload finds a partition that takes
/// it if a quarter of them do.
fn judge_by_rows(view: &Arc<View>, rooms: &BTreeMap<DiskId, Room>, judged: &mut Judged) {
    let rule = AckRule::new(Arc::clone(view), "", limits::CHUNK_LEN_DEFAULT);
    let rows = view.table().rows();
    let writes_with = |counted: &[Room]| {
        let up = rooms.iter().filter(|(_, room)| counted.contains(room));
        let up = up.map(|(disk, _)| *disk).collect();
        let takes = |row: &&PartitionRow| {
            rule.judge(row, &up, |disk| !rooms.contains_key(&disk)) != Writable::No
        };
        enough(4 * rows.iter().filter(takes).count(), rows.len())
    };
    judged.writes = writes_with(&[Room::Free]);
    if judged.writes.is_err() && writes_with(&[Room::Free, Room::Full]).is_ok() {
        judged.writes = Err(DISKS_FULL.into());
    }
    let present = |row: &PartitionRow| {
        row.slots
            .iter()
            .filter(|slot| rooms.contains_key(&slot.current))
            .count()
    };
    judged.reads = enough(
        rows.iter().map(present).max().unwrap_or(0),
        view.coding_of("").data(),
    );
}

/// Judges by the `rooms` of the disks that answer. Only disks with slots count: one that has been emptied may stay away.
fn judge<D: Ord>(
    table: &PartitionTable,
    coding: Coding,
    rooms: &BTreeMap<DiskId, Room>,
    domain: impl Fn(DiskId) -> Option<D>,
) -> Judged {
    let disks: BTreeSet<DiskId> = table.rows().iter().flat_map(PartitionRow::disks).collect();
    let domains_among = |disks: &BTreeSet<DiskId>, counts: fn(Option<&Room>) -> bool| {
        let chosen = disks.iter().filter(|disk| counts(rooms.get(disk)));
        let domains: BTreeSet<D> = chosen.filter_map(|disk| domain(*disk)).collect();
        domains.len()
    };
    // Uploads do not need the disk that a slot is leaving.
    let slots = table.rows().iter().flat_map(|row| &row.slots);
    let written: BTreeSet<DiskId> = slots.map(|slot| slot.write_disk()).collect();
    let domains = |counts: fn(Option<&Room>) -> bool| domains_among(&written, counts);
    // The unavailable failure domains may all hold shards of the same chunk, so their number
    // counts, whatever the size of the cluster.
    let spare = coding.shards() - coding.ack_shards();
    let needed = domains(|_| true).max(coding.shards());
    let writable = domains(|room| room == Some(&Room::Free));
    let with_full = domains(|room| matches!(room, Some(Room::Free | Room::Full)));
    let writes = if writable + spare < needed && with_full + spare >= needed {
        Err(DISKS_FULL.into())
    } else {
        enough(writable + spare, needed)
    };
    let is_readable = |row: &PartitionRow| {
        let slots = || row.slots.iter();
        // If every disk that is gone has a replacement, there is nothing to wait for. The leader reports lost data.
        slots()
            .filter(|slot| rooms.contains_key(&slot.current))
            .count()
            >= coding.data()
            || slots().all(|slot| rooms.contains_key(&slot.write_disk()))
    };
    Judged {
        reads: enough(domains_among(&disks, |room| room.is_some()), coding.data()),
        reads_everything: table.rows().iter().all(is_readable),
        writes,
    }
}

/// Whether a disk that answers accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Room {
    Free,
    /// The disk serves reads and deletions only.
    Full,
    /// The disk can only be read.
    Fails,
}

/// Checks whether a disk takes a shard of `shard_len` bytes. Returns `None` if it does not answer.
async fn room(
    inner: &AppState,
    disk: DiskId,
    node: Arc<dyn ShardService>,
    shard_len: u64,
) -> Option<Room> {
    tokio::select! {
        biased;
        space = node.space(disk) => match space {
            Ok((free, _)) if free < shard_len => Some(Room::Full),
            Ok(_) if inner.service.path.nodes.was_full(disk) => Some(Room::Full),
            Ok(_) => Some(Room::Free),
            Err(ShardError::Failed(_)) => Some(Room::Fails),
            Err(_) => None,
        },
        // A disk that hangs must not delay the whole check.
        () = inner.clock.sleep(tuning::READY_DISK_PATIENCE) => None,
    }
}

fn enough(domains: usize, needed: usize) -> Verdict {
    if domains < needed {
        return Err("too few disks are available".into());
    }
    Ok(())
}

/// Explains why a new cluster has no partitions yet.
fn missing(cluster: &wire::ClusterAnswer) -> Cow<'static, str> {
    match cairn_service::cluster::awaited(cluster) {
        Some(awaited) => awaited.into(),
        None if cluster.partitions.is_empty() => "the cluster is not initialised".into(),
        None => "partitions are being placed on the disks".into(),
    }
}

/// Renders the metrics in the text format of Prometheus. Only some clients see the names of buckets and accounts.
pub(crate) async fn metrics(
    State(inner): State<Arc<AppState>>,
    request: Request<Body>,
) -> Response<Body> {
    let (request, _) = request.into_parts();
    let hidden: &[&str] = match names::are_shown(&request, inner.settings.metrics_token.as_ref()) {
        Some(true) => &[],
        Some(false) => &names::LABELS,
        None => {
            return text(
                StatusCode::FORBIDDEN,
                "the token for the metrics is another one\n",
            );
        }
    };
    inner.metrics.show(&inner.service.sessions.occupied());
    let shown = prometheus::render_without(inner.metrics.registry(), hidden);
    let mut response = text(StatusCode::OK, shown);
    let kind = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

#[cfg(test)]
mod tests;
