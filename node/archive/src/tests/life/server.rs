//! Runs one command on a gateway with the real requests, scheduler and jobs.

use cairn_api::backups::BackupTargetStatus;
use cairn_backup_jobs::{BackupError, Backups};
use cairn_job_runner::{Jobs, open_of_kind};
use cairn_keyspace::cluster::ClusterKey;
use cairn_service_testing::{TestGateway, new_metadata};
use cairn_telemetry::Registry;
use cairn_world::{Clock as _, lock};
use serde_json::{Value, from_value, json};

use super::archiver::{Process, ProcessLog};
use super::*;

/// Fewer passes and pages than with [`SMALL`] make a year affordable.
const TUNING: Tuning = Tuning {
    index_page_len: 450,
    piece_len: 1_200,
    window: 40,
    blocks_per_pass: 12,
    pieces_per_pass: 100,
    ..SMALL
};

/// One copy of the store while it is stopped.
#[derive(Clone, Default)]
pub(super) struct Server {
    /// The seeds of its objects.
    pub(super) objects: BTreeSet<u64>,
    pub(super) generation: u32,
    pub(super) access: Access,
    /// The backups of this state's past. Only the oracle reads this.
    pub(super) lineage: BTreeSet<BackupId>,
    documents: Vec<(String, Value)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    SetSchedule,
    SetLockingSchedule,
    RunSchedule,
    TakeOver,
    Prune,
    PruneAbandoned,
}

pub(super) struct Outcome {
    pub(super) command: Command,
    pub(super) server: Server,
    pub(super) status: BackupTargetStatus,
    /// Why the command was refused or has failed.
    pub(super) error: Option<String>,
    pub(super) log: ProcessLog,
    pub(super) operations: u64,
}

impl Server {
    pub(super) async fn run(mut self, rig: &Rig, command: Command, trouble: Trouble) -> Outcome {
        let (metadata, now_ms) = (new_metadata(), rig.connection.clock.wall());
        metadata.change_row(&ClusterKey, |row| row.generation += self.generation);
        let gateway = TestGateway::over(metadata, now_ms);
        let (service, clock) = (&gateway.service, &gateway.clock);
        clock.advance(Duration::from_millis(now_ms - clock.wall()));
        for (name, document) in &self.documents {
            service.documents.overwrite(name, document).await.unwrap();
        }
        let mount = Mount::new(&rig.memory, self.access, trouble);
        let process = Process {
            context: Context::new(&rig.connection, mount.clone(), TUNING),
            objects: self.objects.clone(),
            generation: self.generation,
            log: Arc::default(),
        };
        let (backups, registry) = (Arc::new(Backups::new(service.clone())), Registry::new());
        backups.connect(Arc::new(process.clone()));
        let jobs = Jobs::new(service.clone(), backups.kinds(), &registry);
        let submitted = submit(&gateway, &backups, &jobs, command).await;
        tokio::select! {
            biased;
            _ = service.sessions.keep(&service.tasks) => unreachable!(),
            () = backups.keep(&jobs, &registry), if command == Command::RunSchedule => unreachable!(),
            () = jobs.keep() => unreachable!(),
            () = wait_for_jobs(&gateway, &mount) => {}
        }
        let documents = service.documents.list("backups/").await.unwrap();
        self.documents = documents
            .into_iter()
            .map(|one| (one.name, one.document))
            .collect();
        let status = backups.status().await.unwrap().targets.remove(0);
        let log = std::mem::take(&mut *lock(&process.log));
        self.lineage.extend(&log.begun);
        let killed = mount.is_killed().then(|| "killed".to_owned());
        let refusal = submitted.err().map(|error| error.to_string());
        let failure = status
            .failure
            .iter()
            .chain(&status.maintenance_failure)
            .next();
        let failure = failure.map(|failure| failure.message.clone());
        Outcome {
            command,
            server: self,
            status,
            error: killed.or(refusal).or(failure),
            log,
            operations: mount.operations(),
        }
    }
}

async fn submit(
    gateway: &TestGateway,
    backups: &Backups,
    jobs: &Jobs,
    command: Command,
) -> Result<(), BackupError> {
    let root = gateway.root().await;
    let mut request = json!({
        "target": TARGET,
        "keep": KEEP,
        "keep_daily": KEEP_DAILY,
        "keep_weekly": KEEP_WEEKLY,
        "keep_monthly": KEEP_MONTHLY,
    });
    match command {
        Command::RunSchedule => Ok(()),
        Command::SetSchedule | Command::SetLockingSchedule => {
            request["target"] = json!({});
            request["every"] = json!("1d");
            request["verify_percent"] = json!(100 / VERIFY_TURNS);
            if command == Command::SetLockingSchedule {
                request["lock_seconds"] = json!(LOCK_DAYS * DAY.as_secs());
            }
            if command == Command::SetSchedule {
                // A previous schedule would pass on its lock.
                backups.delete_schedule(TARGET).await.ok();
            }
            backups
                .put_schedule(jobs, from_value(request).unwrap())
                .await
        }
        Command::TakeOver => {
            let request = from_value(json!({ "target": TARGET, "take_over": true })).unwrap();
            backups.create(jobs, &root, request).await.map(drop)
        }
        Command::Prune | Command::PruneAbandoned => {
            request["abandoned"] = json!(command == Command::PruneAbandoned);
            let request = from_value(request).unwrap();
            backups.prune(jobs, &root, request).await.map(drop)
        }
    }
}

async fn wait_for_jobs(gateway: &TestGateway, mount: &Mount) {
    let is_idle = async |kind| {
        open_of_kind(&gateway.service, kind)
            .await
            .unwrap()
            .is_empty()
    };
    for _ in 0..100 {
        mount.settle().await;
        if mount.is_killed() || (is_idle("backup").await && is_idle("backup-prune").await) {
            return;
        }
        gateway.clock.advance(Duration::from_secs(10));
    }
    panic!("a job does not end");
}
