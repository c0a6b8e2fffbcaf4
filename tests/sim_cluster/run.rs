//! Runs the simulation from the start of the cluster to the last check.

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::limits::{REPAIR_BEGIN_AFTER_MS_MIN, REPAIR_RATE_MIN};
use cairn_tests::simulated::history::History;
use cairn_tests::simulated::transport::Transport;
use cairn_tests::simulated::workload::{Options as WorkloadOptions, Run, Workload};
use cairn_world::buggify;
use cairn_world::sim::SeededRng;
use tokio::task::JoinHandle;

use crate::beside::Beside;
use crate::clients::Clients;
use crate::clock::TrueTime;
use crate::cluster::{Cluster, NODES};
use crate::faults::Faults;
use crate::focus::Focus;
use crate::jobs::Rare;
use crate::options::Options;
use crate::promises::Loss;
use crate::promises::layouts::Coverage;
use crate::trace::Trace;
use crate::{
    codings, late, latency, lingering, look, lost_segments, observe, outlived, own_replica,
    promises, receipts, replication, restore, round_trip, ruin, seeded, sites, truth,
};

/// Duration of a period without faults. Two slow reads fit into it.
const CALM: Duration = Duration::from_secs(240);
/// Rare branches that slow requests down but have no other visible effect.
const CALM_POINTS: &[&str] = &[
    "read-pauses",
    "read-moves-on",
    "read-lingers",
    "upload-moves-on",
    "session-rotated",
    "garbage-round-repeats",
    "hedge-at-once",
    "orphans-early",
    "snapshot-now",
    "compact-now",
    "punch-one",
    "erase-now",
];

/// Result of a run.
#[derive(Debug)]
pub(crate) struct Report {
    seed: u64,
    pub(crate) violations: Vec<String>,
    simulated: Duration,
    trace: (u64, u64),
    calls: u64,
    operations: u64,
    acknowledged: BTreeMap<&'static str, u64>,
    faults: BTreeMap<&'static str, u64>,
    rare: BTreeMap<&'static str, u64>,
}

impl Report {
    pub(crate) fn json(&self) -> String {
        serde_json::json!({
            "seed": self.seed,
            "violations": self.violations,
            "simulated_seconds": self.simulated.as_secs(),
            "trace": format!("{:016x}", self.trace.0),
            "notes": self.trace.1,
            "calls": self.calls,
            "operations": self.operations,
            "acknowledged": self.acknowledged,
            "drawn": seeded::drawn(),
            "faults": self.faults,
            "rare": self.rare,
        })
        .to_string()
    }
}

pub(crate) async fn run(options: &Options) -> Report {
    let time = TrueTime::begin();
    let file = options
        .trace
        .as_ref()
        .map(|path| File::create(path).unwrap());
    let trace = Trace::new(time, file);
    if options.sites != 0 || options.receipts {
        return of_sites(options, time, &trace).await;
    }
    let mut cluster = Cluster::new(options.seed, time, trace.clone());
    let focus = options.focus().unwrap_or_default();
    let mut faults = Faults::draw(options.seed ^ 0xFA, &focus);
    if focus.codings {
        cluster.shape = codings::THREE_MACHINES;
        faults = codings::UNFIT_FAULTS
            .into_iter()
            .fold(faults, Faults::without);
    }
    if focus.layouts {
        cluster.shape = promises::layouts::shape(options.seed);
    }
    let stage = Stage {
        options,
        focus,
        history: Arc::new(History::new()),
        violations: Mutex::default(),
    };
    tokio::spawn(truth::protection::watch(cluster.network.clone()));
    let truth = cluster.network.truth();
    let outcome = drive(&mut cluster, &mut faults, &stage).await;
    if let Err(error) = truth.verdict().and(outcome) {
        // The errors that clients observed explain more than the step that failed.
        stage.note(stage.history.violations());
        stage.note(vec![error]);
    }
    let Stage {
        history,
        violations,
        ..
    } = stage;
    history.fold_into(&mut |bytes| trace.note_bytes(bytes));
    let counts = history.counts().into_iter();
    let acknowledged: BTreeMap<&str, u64> = counts
        .map(|(kind, count)| (kind, count.acknowledged))
        .collect();
    let messages = cluster.network.counts();
    let counts = [
        ("message lost", messages.lost),
        ("message repeated", messages.repeated),
        ("release repeated", messages.repeated_releases),
        ("message at a cut line", messages.cut),
    ];
    faults.counts.extend(counts);
    faults.counts.extend(truth.counts());
    Report {
        seed: options.seed,
        violations: violations.into_inner().unwrap(),
        simulated: time.elapsed(),
        trace: trace.result(),
        calls: messages.calls,
        operations: acknowledged.values().sum(),
        acknowledged,
        faults: faults.counts,
        rare: buggify::fired(),
    }
}

async fn of_sites(options: &Options, time: TrueTime, trace: &Trace) -> Report {
    let outcome = match usize::try_from(options.sites).unwrap() {
        0 => receipts::run(options, time, trace).await,
        count => sites::run(options, count, time, trace).await,
    };
    Report {
        seed: options.seed,
        violations: outcome.violations,
        simulated: time.elapsed(),
        trace: trace.result(),
        calls: outcome.calls,
        operations: outcome.acknowledged.values().sum(),
        acknowledged: outcome.acknowledged,
        faults: outcome.faults,
        rare: buggify::fired(),
    }
}

fn coverage(options: &Options) -> Coverage {
    if options.brief {
        Coverage::Sample
    } else {
        Coverage::Exhaustive
    }
}

async fn drive(
    cluster: &mut Cluster,
    faults: &mut Faults,
    stage: &Stage<'_>,
) -> Result<(), String> {
    let options = stage.options;
    let is_general = options.focus().is_none();
    let has_storms = is_general && options.rounds != 0 && !options.calm;
    let has_round_trip = stage.focus.moves || (has_storms && round_trip::is_drawn(options.seed));
    cluster.create().await?;
    let transport: Arc<dyn Transport> = Arc::new(Clients {
        gateways: Arc::clone(&cluster.gateways),
        time: cluster.time,
    });
    if stage.focus.layouts {
        let coverage = coverage(options);
        return promises::layouts::phase(cluster, &transport, options.seed, coverage).await;
    }
    if let losses @ [_, ..] = stage.focus.promises {
        stage.note(promises::phase(cluster, &transport, options.seed, losses).await?);
        return Ok(());
    }
    if has_storms && options.seed == latency::SEED {
        stage.note(latency::phase(cluster, transport.as_ref()).await?);
    }
    if stage.focus.own_replica || has_storms {
        stage.note(own_replica::phase(cluster, transport.as_ref()).await?);
        if stage.has_violations() {
            return Ok(());
        }
    }
    if has_round_trip {
        *faults.counts.entry("round trip").or_default() += 1;
        stage.note(round_trip::phase(cluster, &transport, options.seed).await?);
        if options.rounds == 0 || stage.has_violations() {
            return Ok(());
        }
    }
    if stage.focus.checks || (has_storms && lost_segments::is_drawn(options.seed)) {
        *faults.counts.entry("lost segments").or_default() += 1;
        stage.note(lost_segments::phase(cluster, &transport, options.seed).await?);
        if options.rounds == 0 || stage.has_violations() {
            return Ok(());
        }
    }
    if has_storms && promises::is_drawn(options.seed) {
        stage.note(promises::phase(cluster, &transport, options.seed, Loss::ALL).await?);
        if stage.has_violations() {
            return Ok(());
        }
    }
    if stage.focus.codings {
        stage.note(codings::life::phase(cluster, &transport, options.seed).await?);
        // The hunt for a planted bug does without this.
        if options.codings && !stage.has_violations() {
            codings::set_advised(cluster).await?;
            stage.note(promises::phase(cluster, &transport, options.seed, Loss::ALL).await?);
        }
        if options.rounds == 0 || stage.has_violations() {
            return Ok(());
        }
    }
    let only_replicates = stage.focus.replication || options.rounds == 0;
    if !only_replicates {
        serve(cluster, faults, stage, &transport).await?;
    }
    let is_drawn = is_general && replication::is_drawn(options.seed);
    if (only_replicates || is_drawn) && !stage.has_violations() {
        stage.note(replication::phase(cluster, &transport, faults, options).await?);
    }
    Ok(())
}

/// Makes automatic repair begin early in some runs, and gives it a disk to repair on.
async fn prepare_repair(cluster: &mut Cluster, stage: &Stage<'_>) -> Result<(), String> {
    let mut rng = SeededRng::new(stage.options.seed ^ 0xAB);
    let is_drawn = stage.options.focus().is_none() && rng.chance(1, 3);
    if !is_drawn && !stage.focus.moves {
        return Ok(());
    }
    cluster.until_level().await?;
    if cluster.machines.len() as u64 == NODES {
        cluster.join(false).await?;
    }
    // A limit on the rate lets faults hit the middle of a pass.
    let rate = rng.below(2) * (REPAIR_RATE_MIN << (2 + rng.below(4)));
    let begin_after_ms = REPAIR_BEGIN_AFTER_MS_MIN + rng.below(15_000);
    cluster.set_repair(rate, begin_after_ms).await
}

/// Runs the storms and the quiet period, with their checks.
async fn serve(
    cluster: &mut Cluster,
    faults: &mut Faults,
    stage: &Stage<'_>,
    transport: &Arc<dyn Transport>,
) -> Result<(), String> {
    let options = stage.options;
    let mut rng = SeededRng::new(options.seed ^ 0xC1);
    let mut restoring = SeededRng::new(options.seed ^ 0x4E);
    let asked = WorkloadOptions {
        // These options need more than an hour of simulated time, so that only some runs use them.
        slow: rng.chance(1, 6) || stage.focus.slow,
        large: rng.chance(1, 12) && !stage.changes_codings(),
        parts: rng.chance(1, 5) || stage.focus.parts,
        often: stage.focus.calls,
        small: stage.focus.small,
        ..WorkloadOptions::default()
    };
    let workload = Workload::draw(&mut rng, &asked);
    tracing::info!(%workload, faults = ?faults.kinds(), "drawn");
    prepare_repair(cluster, stage).await?;
    let work = Run::new(workload, Arc::clone(transport), Arc::clone(&stage.history));
    work.prepare().await;
    let focus = options.focus();
    let mut beside = Beside::begin(cluster, transport, options.seed, focus.as_ref()).await?;
    rare_jobs(cluster, faults, stage, &mut rng, &mut beside).await?;
    if stage.has_violations() {
        return Ok(());
    }
    for round in 0..options.rounds {
        storm(cluster, faults, stage, &work, &mut beside, &mut rng, round).await?;
        if stage.has_violations() {
            return Ok(());
        }
        let may_restore = !stage.changes_codings() && !options.brief;
        if may_restore && (stage.focus.restore || options.restore || restoring.chance(1, 5)) {
            // The bugs of a restore need garbage, which is deleted while slots move.
            let has_moves = !stage.focus.restore && restoring.chance(2, 3);
            stage.note(restore::phase(cluster, &work, &mut restoring, has_moves).await?);
            *faults.counts.entry("restore").or_default() += 1;
        }
        observe::until_mended(cluster).await?;
        work.audit(&mut rng).await;
        stage.note(beside.compare(cluster).await?);
        stage.note(look::healed(cluster).await?);
        stage.note(look::bounds(cluster).await?);
        stage.note(std::mem::take(&mut faults.violations));
        if stage.is_over() || options.brief {
            return Ok(());
        }
        if rng.chance(1, 3) || stage.focus.calm {
            calm(cluster, stage, &work, &mut rng).await?;
            if stage.is_over() {
                return Ok(());
            }
        }
    }
    if at_rest(cluster, faults, stage, &mut rng, transport.as_ref()).await? {
        return Ok(());
    }
    quiet(cluster, faults, stage, &mut rng, &mut beside).await?;
    stage.note(look::healed(cluster).await?);
    work.audit(&mut rng).await;
    stage.is_over();
    Ok(())
}

/// Tests jobs in situations that are rare in storms. With a planted bug of jobs these are all of them, and they come first
/// to find it at once.
async fn rare_jobs(
    cluster: &Cluster,
    faults: &mut Faults,
    stage: &Stage<'_>,
    rng: &mut SeededRng,
    beside: &mut Beside,
) -> Result<(), String> {
    let Some(jobs) = &mut beside.jobs else {
        return Ok(());
    };
    for rare in Rare::ALL {
        // Without a planted bug, the long job runs during the quiet period, which takes as long.
        let is_drawn = rng.chance(1, 8) && rare != Rare::Long || stage.focus.jobs;
        if is_drawn && !stage.has_violations() {
            *faults.counts.entry(rare.name()).or_default() += 1;
            stage.note(jobs.test(cluster, rare).await?);
        }
    }
    Ok(())
}

/// Waits until all garbage is deleted, in some runs during a long job.
async fn quiet(
    cluster: &Cluster,
    faults: &mut Faults,
    stage: &Stage<'_>,
    rng: &mut SeededRng,
    beside: &mut Beside,
) -> Result<(), String> {
    let is_drawn = rng.chance(1, 4) && !stage.focus.jobs;
    match beside.jobs.as_mut().filter(|_| is_drawn) {
        Some(jobs) => {
            *faults.counts.entry(Rare::Long.name()).or_default() += 1;
            let job = jobs.test(cluster, Rare::Long);
            let (quiet, job) = tokio::join!(look::quiet(cluster), job);
            stage.note(quiet?);
            stage.note(job?);
        }
        None => stage.note(look::quiet(cluster).await?),
    }
    Ok(())
}

/// Runs all clients while there are faults, and heals the cluster.
async fn storm(
    cluster: &mut Cluster,
    faults: &mut Faults,
    stage: &Stage<'_>,
    work: &Run,
    beside: &mut Beside,
    rng: &mut SeededRng,
    round: u64,
) -> Result<(), String> {
    let options = stage.options;
    let others = beside.storm(cluster, options.storm).await?;
    buggify::begin_with(
        options.seed ^ (round << 32),
        stage.focus.points,
        stage.focus.pressed,
    );
    let clients = Working::begin(work, rng);
    let changes = stage
        .changes_codings()
        .then(|| codings::keep_changing(cluster, rng, options.storm));
    if options.calm {
        tokio::time::sleep(options.storm).await;
    } else {
        faults.storm(cluster, options.storm).await;
    }
    clients.request_end();
    others.request_end();
    buggify::end();
    let has_leapt = faults.heal(cluster).await?;
    *faults.counts.entry("coding changed").or_default() += codings::count(changes).await;
    if has_leapt {
        let now_secs = cluster.time.unix_millis() / 1_000;
        stage.history.clock_leapt(now_secs);
    }
    clients.ended().await?;
    stage.note(beside.settle(cluster, others, has_leapt).await?);
    Ok(())
}

/// Tests some situations at the end of a run, when there is no other load. Returns whether there were errors.
async fn at_rest(
    cluster: &mut Cluster,
    faults: &mut Faults,
    stage: &Stage<'_>,
    rng: &mut SeededRng,
    transport: &dyn Transport,
) -> Result<bool, String> {
    // The ruin is made for the coding 4+2.
    if rng.chance(1, 4) && !stage.changes_codings() || stage.focus.ruin {
        *faults.counts.entry("ruin").or_default() += 1;
        stage.note(ruin::phase(cluster, transport, rng).await?);
        if stage.is_over() {
            return Ok(true);
        }
        observe::until_mended(cluster).await?;
    }
    if rng.chance(1, 6) || stage.focus.late {
        *faults.counts.entry("late uploads").or_default() += 1;
        stage.note(late::phase(cluster, transport, rng).await?);
        if stage.is_over() {
            return Ok(true);
        }
    }
    if rng.chance(1, 4) || stage.focus.outlived {
        *faults.counts.entry("outlived session").or_default() += 1;
        stage.note(outlived::phase(cluster, transport, rng).await?);
        if stage.is_over() {
            return Ok(true);
        }
        stage.note(lingering::phase(transport, rng).await?);
    }
    Ok(stage.is_over())
}

/// Runs the clients without faults. Slow branches stay active, and every request must succeed.
async fn calm(
    cluster: &Cluster,
    stage: &Stage<'_>,
    work: &Run,
    rng: &mut SeededRng,
) -> Result<(), String> {
    buggify::begin_only(rng.next_u64(), CALM_POINTS);
    stage.history.set_calm(true);
    let clients = Working::begin(work, rng);
    let changes = stage
        .changes_codings()
        .then(|| codings::keep_changing(cluster, rng, CALM));
    tokio::time::sleep(CALM).await;
    codings::count(changes).await;
    clients.request_end();
    clients.ended().await?;
    stage.history.set_calm(false);
    buggify::end();
    Ok(())
}

/// The running clients.
struct Working {
    ended: Arc<AtomicBool>,
    clients: JoinHandle<()>,
}

impl Working {
    fn begin(work: &Run, rng: &mut SeededRng) -> Self {
        let ended = Arc::new(AtomicBool::new(false));
        let (until, work) = (Arc::clone(&ended), work.clone());
        let mut drawn = SeededRng::new(rng.next_u64());
        let clients = tokio::spawn(async move {
            let until = move || until.load(Ordering::SeqCst);
            work.clients(&mut drawn, until).await;
        });
        Self { ended, clients }
    }

    fn request_end(&self) {
        self.ended.store(true, Ordering::SeqCst);
    }

    /// Waits until all clients have finished their last request.
    async fn ended(self) -> Result<(), String> {
        self.clients.await.map_err(|error| error.to_string())
    }
}

/// State of a run.
struct Stage<'o> {
    options: &'o Options,
    focus: Focus,
    history: Arc<History>,
    violations: Mutex<Vec<String>>,
}

impl Stage<'_> {
    /// Whether an operator changes the coding while the clients work.
    fn changes_codings(&self) -> bool {
        let options = self.options;
        let is_general = options.focus().is_none() && !options.restore;
        self.focus.codings || (is_general && codings::is_drawn(options.seed))
    }

    fn note(&self, found: Vec<String>) {
        self.violations.lock().unwrap().extend(found);
    }

    /// Whether there are errors apart from those in the history of the S3 clients, which takes long to check.
    fn has_violations(&self) -> bool {
        !self.violations.lock().unwrap().is_empty()
    }

    /// Whether there are errors. The run then ends.
    fn is_over(&self) -> bool {
        let mut violations = self.violations.lock().unwrap();
        if violations.is_empty() {
            violations.extend(self.history.violations());
        }
        !violations.is_empty()
    }
}
