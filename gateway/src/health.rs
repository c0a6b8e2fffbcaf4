//! The endpoints `/health`, `/health/live`, `/health/ready`, `/health/writes` and `/metrics`.

mod providers;
mod readiness;
mod recent;
mod stop_check;
mod summary;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use cairn_api::states::{HealthCause, HealthState};
use cairn_api::status::NOT_READY;
use cairn_model::{DiskId, limits};
use cairn_placement::store_model::{
    ClassLayout, DiskAbility, ReadablePartitions, StoreModel, UploadState,
};
use cairn_requests::json;
use cairn_rpc::{ShardError, ShardService};
use cairn_telemetry::prometheus;
use cairn_wire::metadata as wire;
use cairn_world::{Fitness, lock};
use futures_util::future::join_all;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use serde_json::json;

pub(crate) use self::providers::watch_providers;
use self::readiness::{Ability, Readiness};
use self::recent::RecentCheck;
use self::stop_check::LastStopCheck;
use self::summary::{HealthReason, LeaderReport};
use crate::metrics::{names, processes};
use crate::state::AppState;
use crate::{members, tuning};

const DISKS_FULL: &str =
    "the disks are full up to their reserve (--keep-free): `cairn status` says how to free space";
const FULL_AND_AWAY: &str =
    "some disks are full and others are unavailable: `cairn status` names them";
const TOO_FEW: &str = "too few disks are available";
const OTHERS_ARE_BETTER: &str =
    "this server cannot serve every request, and others can: `cairn status` says why";
const NO_DESCRIPTORS: &str =
    "a server has run out of file descriptors: raise its limit of open files";
const LACKS_SHARDS: &str =
    "some data is degraded: `cairn admin repair` says what it still survives";
const VOTER_REJOINS: &str = "a voter verifies or rebuilds its metadata, and cannot vote until then: `cairn admin cluster` says what the metadata still survives";

/// Whether requests can be served, or the reason why not.
type Verdict = Result<(), HealthReason>;

/// Whether this gateway can serve reads, and whether it can serve writes.
#[derive(Clone, Debug)]
struct Judged {
    reads: Verdict,
    /// Whether every partition has enough disks for reads.
    reads_everything: bool,
    writes: Verdict,
    /// The disks with slots that do not answer.
    away: BTreeSet<DiskId>,
    /// Whether the metadata does not answer.
    is_silent: bool,
    /// Why load balancers should use another site, although this one can serve.
    site_unready: Option<&'static str>,
    /// Whether the store should replicate with other sites, but does not.
    is_cut_off: bool,
}

impl Judged {
    /// Returns what the disks allow for a storage class.
    fn of_disks(store: &StoreModel<'_>, class: &ClassLayout<'_>) -> Self {
        let readable = store.readable_partitions(class);
        Self {
            reads: match readable {
                ReadablePartitions::None => Err(TOO_FEW.into()),
                ReadablePartitions::Some | ReadablePartitions::All => Ok(()),
            },
            reads_everything: readable == ReadablePartitions::All,
            writes: match store.uploads(class) {
                UploadState::Accepted => Ok(()),
                UploadState::DisksFull => {
                    Err(HealthReason::new(HealthCause::DisksFull, DISKS_FULL))
                }
                UploadState::DisksFullAndOffline => {
                    Err(HealthReason::new(HealthCause::TooFewDisks, FULL_AND_AWAY))
                }
                UploadState::TooFewDisks => {
                    Err(HealthReason::new(HealthCause::TooFewDisks, TOO_FEW))
                }
            },
            away: store.missing_disks(class),
            ..Self::nothing(TOO_FEW)
        }
    }

    /// Returns the result for a gateway that can serve neither reads nor writes.
    fn nothing(why: impl Into<HealthReason>) -> Self {
        let why = why.into();
        Self {
            reads: Err(why.clone()),
            reads_everything: false,
            writes: Err(why),
            away: BTreeSet::new(),
            is_silent: false,
            site_unready: None,
            is_cut_off: false,
        }
    }

    /// The same because the metadata does not answer.
    fn silent(inner: &AppState) -> Self {
        let why = HealthReason {
            cause: inner.is_removed().then_some(HealthCause::RemovedMember),
            text: inner.metadata_silence(),
        };
        Self {
            is_silent: true,
            ..Self::nothing(why)
        }
    }
}

/// The result of a check, and what follows from it for a load balancer.
#[derive(Clone, Debug)]
struct Checked {
    judged: Judged,
    ready: Verdict,
}

impl Checked {
    fn stopping() -> Self {
        let judged = Judged::nothing("stopping");
        let ready = judged.reads.clone();
        Self { judged, ready }
    }
}

/// The health checks of a gateway, and what they remember.
#[derive(Debug)]
pub(crate) struct HealthChecks {
    gateway: Arc<AppState>,
    own: RecentCheck<Checked>,
    leader: RecentCheck<LeaderReport>,
    readiness: Mutex<Readiness>,
    /// Why `/health/ready` fails although requests are served.
    pub(crate) withheld: Mutex<Option<&'static str>>,
    last_stop_check: LastStopCheck,
}

impl HealthChecks {
    pub(crate) fn new(gateway: Arc<AppState>) -> Self {
        Self {
            gateway,
            own: RecentCheck::default(),
            leader: RecentCheck::default(),
            readiness: Mutex::default(),
            withheld: Mutex::default(),
            last_stop_check: LastStopCheck::default(),
        }
    }
}

impl AppState {
    fn publish(&self, fitness: Fitness) {
        if let Some(board) = self.service.health.get() {
            board.set_fitness(fitness);
        }
    }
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
            format!("{NOT_READY}: {}\n", why.text),
        ),
    }
}

/// Reports that the process responds.
pub(crate) async fn live() -> Response<Body> {
    text(StatusCode::OK, "live\n")
}

/// Reports whether a load balancer should send requests to this gateway, by the rule in [`readiness`].
pub(crate) async fn ready(State(health): State<Arc<HealthChecks>>) -> Response<Body> {
    let clock = health.gateway.clock.as_ref();
    let previous = async {
        clock.sleep(tuning::READY_ANSWER_WITHIN).await;
        health.own.younger_than(tuning::READY_REPEATED_FOR, clock)
    };
    tokio::select! {
        biased;
        checked = check_own(&health) => respond(checked.ready),
        Some(checked) = previous => respond(checked.ready),
    }
}

/// Reports whether this gateway can acknowledge writes.
pub(crate) async fn writes(State(health): State<Arc<HealthChecks>>) -> Response<Body> {
    let (checked, _) = check_with_leader(&health).await;
    respond(checked.judged.writes)
}

/// Reports whether writes can be acknowledged, as MinIO's check of the cluster does. With `maintenance=true`, it
/// reports whether this server may be stopped.
pub(crate) async fn of_minio_cluster(
    State(health): State<Arc<HealthChecks>>,
    RawQuery(query): RawQuery,
) -> Response<Body> {
    let query = query.unwrap_or_default();
    if query.split('&').any(|pair| pair == "maintenance=true") {
        let (status, message) = stop_check::answer(&health.gateway, &health.last_stop_check).await;
        return text(status, message);
    }
    writes(State(health)).await
}

/// Reports the state, the version and the age of the process in seconds.
pub(crate) async fn summary(State(health): State<Arc<HealthChecks>>) -> Response<Body> {
    let inner = &health.gateway;
    let uptime = inner.clock.monotonic().saturating_sub(inner.admin.begun);
    let (Checked { judged, ready }, mut leader) = check_with_leader(&health).await;
    let board = inner.service.health.get();
    leader.has_faults |= board.is_some_and(|board| !board.faults().is_empty());
    leader.lacks_voter |= inner.has_rejoining_voter();
    let (code, (status, reason)) = match judged.reads.clone().and(ready) {
        Ok(()) => (StatusCode::OK, summary::status(&judged, &leader)),
        Err(why) => (
            StatusCode::SERVICE_UNAVAILABLE,
            (HealthState::Unavailable, Some(why)),
        ),
    };
    let mut summary = json!({
        "status": status,
        "version": env!("CARGO_PKG_VERSION"),
        "uptime": uptime.as_secs(),
    });
    if let (Some(reason), Some(fields)) = (reason, summary.as_object_mut()) {
        reason.add_to(fields, ["reason", "cause"]);
        // Unreadable data takes precedence over `read-only` in the status.
        if let Err(why) = &judged.writes {
            why.add_to(fields, ["write_error", "write_cause"]);
        }
        // The list of the members cannot tell voters from learners, so it counts only if the metadata is silent. Only then
        // somebody has to know who answers, and nobody can be asked who may know it.
        if let Some(members) = inner
            .without_majority()
            .filter(|_| judged.is_silent && !inner.is_removed())
        {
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

/// Checks a member of a cluster for as long as the future is polled, so that its heartbeats tell the truth although no
/// load balancer asks.
pub(crate) async fn keep_checking(health: &Arc<HealthChecks>) {
    let inner = &health.gateway;
    while inner.members.is_some() && inner.service.health.get().is_some() {
        inner.clock.next_round(tuning::READY_UNASKED_EVERY).await;
        check_own(health).await;
    }
}

async fn check_own(health: &Arc<HealthChecks>) -> Checked {
    let inner = &health.gateway;
    if inner.is_stopping.load(Ordering::Acquire) {
        inner.publish(Fitness::Unable);
        return Checked::stopping();
    }
    let check = Box::pin(decide(Arc::clone(health)));
    let checked = health.own.begin(&inner.clock, check).await;
    checked.unwrap_or_else(Checked::stopping)
}

/// Checks this gateway, tells the others the result, and compares it with theirs.
async fn decide(health: Arc<HealthChecks>) -> Checked {
    let inner = &health.gateway;
    let judged = tokio::select! {
        biased;
        judged = check(inner) => judged,
        () = inner.clock.sleep(tuning::READY_PATIENCE) => Judged::silent(inner),
    };
    let own = ability(inner, &judged);
    inner.exchange.note_ability(own >= Ability::ReadsAll);
    if let Some(why) = judged.site_unready {
        inner.publish(Fitness::Unable);
        let ready = Err(format!("{why}: `cairn site list` shows what is missing").into());
        return Checked { judged, ready };
    }
    let withheld = *lock(&health.withheld);
    if let Some(why) = withheld {
        inner.publish(Fitness::Unable);
        let ready = judged.reads.clone().and(Err(why.into()));
        return Checked { judged, ready };
    }
    inner.publish(own.fitness());
    let best = match own {
        Ability::Nothing | Ability::Full => own,
        Ability::AwaitsLeader | Ability::ReadsSome | Ability::ReadsAll => {
            let status = read_status(inner, tuning::READY_DISK_PATIENCE).await;
            Ability::best_of(&status.health)
        }
    };
    let is_ready = lock(&health.readiness).decide(own, best, inner.clock.monotonic());
    let ready = if is_ready {
        Ok(())
    } else {
        judged.reads.clone().and(Err(OTHERS_ARE_BETTER.into()))
    };
    Checked { judged, ready }
}

fn ability(inner: &AppState, judged: &Judged) -> Ability {
    // The clock of the gateway follows a majority of the voters, so it differs from theirs only if there is none.
    let board = inner.service.health.get();
    let offset = board.and_then(|board| board.clocks.offset(inner.clock.as_ref()));
    let offset = Duration::from_millis(offset.map_or(0, |offset| offset.ahead_ms.unsigned_abs()));
    if judged.is_silent && inner.reaches_majority() {
        Ability::AwaitsLeader
    } else if judged.reads.is_err() {
        Ability::Nothing
    } else if !judged.reads_everything || offset > tuning::READY_CLOCK_DISPUTE {
        Ability::ReadsSome
    } else if judged.writes.is_err()
        || board.is_some_and(|board| board.is_reported_slow.load(Ordering::Relaxed))
    {
        Ability::ReadsAll
    } else {
        Ability::Full
    }
}

/// Returns the status of any replica, or an empty one if none answers in time.
async fn read_status(inner: &AppState, patience: Duration) -> wire::StatusAnswer {
    let query = wire::query::Query::GetStatus(wire::GetStatus {});
    match inner.service.path.metadata.ask_once(query, patience).await {
        Some(wire::answer::Answer::Status(status)) => status,
        _ => wire::StatusAnswer::default(),
    }
}

/// Checks this gateway, and asks the leader at the same time. The checks of load balancers do without the leader, because
/// they are frequent.
async fn check_with_leader(health: &Arc<HealthChecks>) -> (Checked, LeaderReport) {
    let inner = &health.gateway;
    let ask = Box::pin(ask_leader(Arc::clone(inner)));
    let leader = health.leader.begin(&inner.clock, ask);
    let mut checked = check_own(health).await;
    if checked.judged.reads.is_err() {
        return (checked, LeaderReport::default());
    }
    let leader = leader.await.unwrap_or_else(LeaderReport::silent);
    checked.judged.writes = leader.restrict(checked.judged.writes);
    (checked, leader)
}

async fn ask_leader(inner: Arc<AppState>) -> LeaderReport {
    let cluster = inner.service.cluster();
    let status = read_status(&inner, tuning::READY_STATUS_PATIENCE);
    let both = async { tokio::join!(cluster.read_repair(), status) };
    tokio::select! {
        biased;
        (Ok(state), status) = both => LeaderReport::new(&state, &status),
        () = inner.clock.sleep(tuning::READY_PATIENCE) => LeaderReport::silent(),
    }
}

async fn check(inner: &AppState) -> Judged {
    let path = &inner.service.path;
    if !path.metadata.answers_within(tuning::READY_PATIENCE).await {
        return Judged::silent(inner);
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
        return match path.metadata.cluster(wire::GetCluster {}).await {
            Ok(cluster) => Judged::nothing(missing(&cluster)),
            Err(_) => Judged::silent(inner),
        };
    };
    let Ok(site) = inner.exchange.standing().await else {
        return Judged::silent(inner);
    };
    if let Some(why) = site.state.refusal()
        && site.state.is_closed()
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
    let asked = here.map(|(disk, node)| async move { (disk, ask_disk(inner, disk, node).await) });
    // An upload uses disks that are always late if it needs them.
    let usable = path.nodes.writable(true);
    let answers: BTreeMap<DiskId, DiskAbility> = join_all(asked).await.into_iter().collect();
    let (store, standard) = view.model(|disk| match answers.get(&disk) {
        Some(DiskAbility::Working { free }) if *free >= shard && !usable.contains(&disk) => {
            DiskAbility::ReadOnly
        }
        Some(DiskAbility::Working { free })
            if *free < shard && path.nodes.counts_as_offline(disk) =>
        {
            DiskAbility::Filled
        }
        answer => answer.copied().unwrap_or(DiskAbility::Offline),
    });
    let mut judged = Judged::of_disks(&store, &standard);
    if judged.writes.is_err() && path.nodes.lacks_descriptors() {
        judged.writes = Err(NO_DESCRIPTORS.into());
    }
    if let Some(why) = site.state.refusal() {
        judged.writes = Err(why.into());
    }
    (judged.site_unready, judged.is_cut_off) = (site.unready, site.cut_off.is_some());
    judged
}

/// Asks a disk what it can do.
async fn ask_disk(inner: &AppState, disk: DiskId, node: Arc<dyn ShardService>) -> DiskAbility {
    tokio::select! {
        biased;
        space = node.space(disk) => match space {
            Ok(_) if inner.service.path.nodes.was_full(disk) => DiskAbility::Working { free: 0 },
            Ok((free, _)) => DiskAbility::Working { free },
            Err(ShardError::Failed(_)) => DiskAbility::ReadOnly,
            Err(_) => DiskAbility::Offline,
        },
        // A disk that hangs must not delay the whole check.
        () = inner.clock.sleep(tuning::READY_DISK_PATIENCE) => DiskAbility::Offline,
    }
}

/// Explains why a new cluster has no partitions yet.
fn missing(cluster: &wire::ClusterAnswer) -> Cow<'static, str> {
    match cairn_service::cluster::awaited(cluster) {
        Some(awaited) => awaited.into(),
        None if cluster.partitions.is_empty() => "the cluster is not initialised".into(),
        None => "partitions are being placed on the disks".into(),
    }
}

/// Renders the metrics in the text format of Prometheus. Only some clients see names, paths and addresses.
pub(crate) async fn metrics(
    State(inner): State<Arc<AppState>>,
    request: Request<Body>,
) -> Response<Body> {
    let (request, _) = request.into_parts();
    let Some(shows_names) = names::are_shown(&request, inner.settings.metrics_token.as_ref())
    else {
        return text(
            StatusCode::FORBIDDEN,
            "the token for the metrics is another one\n",
        );
    };
    inner.metrics.show(&inner.service.sessions.occupied());
    let board = inner.service.health.get();
    if let Some(usage) = board.and_then(|board| cairn_rpc::health::process_usage(board)) {
        processes::show_own(inner.metrics.registry(), &usage);
    }
    inner.service.export_traffic(inner.metrics.registry());
    let registry = inner.metrics.registry();
    let shown = if shows_names {
        prometheus::render(registry)
    } else {
        prometheus::render_redacted(registry, &mut names::WithoutNames::default())
    };
    let mut response = text(StatusCode::OK, shown);
    let kind = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

#[cfg(test)]
mod tests;
