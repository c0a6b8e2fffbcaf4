//! A gateway that runs its jobs and schedules, and a target in memory.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_api::backups::{BackupTargetStatus, Pruned};
use cairn_api::jobs::Job;
use cairn_boxed::boxed;
use cairn_identity::ForeignKeys;
use cairn_job_runner::{Jobs, describe_unchecked};
use cairn_service::Service;
use cairn_service_testing::TestGateway;
use cairn_telemetry::Registry;
use cairn_wire::metadata::{self as wire, entry::Command};
use cairn_world::lock;
use serde_json::{Value, json};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use crate::watcher::TargetWatcher;
use crate::{
    Archiver, BackupError, BackupName, Backups, HOLDS, MadeBackup, OpenTarget, Opening, PrunePlan,
    Run, TargetAccess,
};

pub(super) const TARGET: &str = "/backup";
pub(super) const SECRET: &str = "the-secret-of-the-target";
/// How long a backup or pruning takes.
pub(super) const TAKES: Duration = Duration::from_secs(10);

/// What happens to one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Offline,
    Hangs,
    Outdated,
    Gaps,
    Full,
    /// The manifest is written, but the attempt fails.
    AfterManifest,
}

/// The one target that all names lead to.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) id: Option<String>,
    pub(super) backups: Vec<BackupName>,
    pub(super) faults: VecDeque<Fault>,
    /// The `keep` of each pruning.
    pub(super) kept: Vec<u64>,
    pub(super) last_plan: Option<PrunePlan>,
    pub(super) has_versioning: bool,
    /// The names of the targets that lie on a data device.
    pub(super) on_data_device: Vec<&'static str>,
    pub(super) importing_buckets: u64,
    pub(super) prune_error: Option<BackupError>,
    pub(super) damaged: Vec<BackupName>,
    /// Damage that the next verification finds.
    pub(super) rotten: Vec<BackupName>,
    /// Damage that every prune and verification finds, but cannot record.
    pub(super) unrecordable: Vec<BackupName>,
    /// What was found of `unrecordable` since the target was last opened.
    unrecorded: Vec<BackupName>,
    pub(super) verified_turns: Vec<u64>,
    pub(super) locks: Vec<Duration>,
    pub(super) hangs_on_open: bool,
    pub(super) has_expired_token: bool,
    /// The token that requests give, and that every opening needs.
    pub(super) session_token: Option<String>,
    manifests: Vec<MadeBackup>,
    pub(super) opened: u32,
    pub(super) at_work: u32,
    pub(super) most_at_once: u32,
}

#[derive(Clone, Debug, Default)]
struct FakeTarget(Arc<Mutex<Contents>>);

/// Counts a future that works on the target, until it is dropped.
struct AtWork<'a>(&'a FakeTarget);

impl Drop for AtWork<'_> {
    fn drop(&mut self) {
        lock(&self.0.0).at_work -= 1;
    }
}

impl FakeTarget {
    fn work(&self) -> AtWork<'_> {
        let mut contents = lock(&self.0);
        contents.at_work += 1;
        contents.most_at_once = contents.most_at_once.max(contents.at_work);
        AtWork(self)
    }
}

#[boxed]
impl Archiver for FakeTarget {
    fn parse(&self, description: Value) -> Result<TargetAccess, BackupError> {
        Ok(TargetAccess {
            name: description["directory"].as_str().unwrap().to_owned(),
            keys: Some(ForeignKeys::new(
                SECRET,
                lock(&self.0).session_token.as_deref(),
            )?),
            location: description,
        })
    }

    async fn is_on_data_device(&self, access: &TargetAccess) -> bool {
        lock(&self.0).on_data_device.contains(&&*access.name)
    }

    async fn open(
        &self,
        _: &Arc<Service>,
        access: &TargetAccess,
        opening: Opening,
    ) -> Result<Box<dyn OpenTarget>, BackupError> {
        let keys = ForeignKeys::new(SECRET, lock(&self.0).session_token.as_deref())?;
        assert_eq!(access.keys, Some(keys));
        lock(&self.0).opened += 1;
        while lock(&self.0).hangs_on_open {
            sleep(TAKES).await;
        }
        let mut contents = lock(&self.0);
        if contents.has_expired_token {
            return Err(BackupError::Expired("the token has expired".to_owned()));
        }
        if contents.id.is_none() && opening == Opening::Existing {
            return Err(BackupError::Absent("it is empty".to_owned()));
        }
        contents.unrecorded.clear();
        let new = contents.opened.to_string();
        contents.id.get_or_insert(new);
        Ok(Box::new(self.clone()))
    }
}

#[boxed]
impl OpenTarget for FakeTarget {
    fn id(&self) -> String {
        lock(&self.0).id.clone().unwrap_or_default()
    }

    async fn backups(&self) -> Result<Vec<BackupName>, BackupError> {
        Ok(lock(&self.0).backups.clone())
    }

    async fn damaged(&self) -> Result<Vec<BackupName>, BackupError> {
        Ok(lock(&self.0).damaged.clone())
    }

    fn unrecorded_damage(&self) -> Vec<BackupName> {
        lock(&self.0).unrecorded.clone()
    }

    async fn describe(&self, backup: &BackupName) -> Result<MadeBackup, BackupError> {
        let contents = lock(&self.0);
        let found = contents.manifests.iter().rfind(|made| made.name == *backup);
        Ok(found.unwrap().clone())
    }

    async fn warning(&self) -> Option<String> {
        None
    }

    async fn check_lockable(&self) -> Result<(), BackupError> {
        Ok(())
    }

    async fn lock(&self, _: &Run, _: &BackupName, period: Duration) -> Result<u64, BackupError> {
        lock(&self.0).locks.push(period);
        Ok(1)
    }

    async fn verify(&self, _: u8, turn: u64) -> Result<u64, BackupError> {
        let contents = &mut *lock(&self.0);
        contents.verified_turns.push(turn);
        contents.damaged.append(&mut contents.rotten);
        contents.unrecorded.clone_from(&contents.unrecordable);
        if !contents.unrecorded.is_empty() {
            return Err(BackupError::Damaged("it is not recorded".to_owned()));
        }
        Ok(1)
    }

    async fn back_up(&self, run: &Run) -> Result<MadeBackup, BackupError> {
        let _at_work = self.work();
        let time_ms = run.service.clock.wall();
        let fault = lock(&self.0).faults.pop_front();
        sleep(TAKES).await;
        while fault == Some(Fault::Hangs) {
            sleep(TAKES).await;
        }
        let offline = BackupError::Passing("the target is offline".to_owned());
        match fault {
            Some(Fault::Offline) => return Err(offline),
            Some(Fault::Full) => return Err(BackupError::Full("it is full".to_owned())),
            Some(Fault::Outdated) => return Err(BackupError::Outdated),
            Some(Fault::Hangs | Fault::Gaps | Fault::AfterManifest) | None => run.note_sent(100),
        }
        let sequence = lock(&self.0).backups.len() as u64 + 1;
        let id = format!("{sequence}-own");
        let name = BackupName { sequence, id };
        run.announce(&name, &self.backups().await?).await?;
        lock(&self.0).backups.push(name.clone());
        let made = MadeBackup {
            name,
            time_ms,
            objects: 7,
            chunks: 7,
            gaps: u64::from(fault == Some(Fault::Gaps)),
            importing_buckets: lock(&self.0).importing_buckets,
        };
        lock(&self.0).manifests.push(made.clone());
        if fault == Some(Fault::AfterManifest) {
            return Err(offline);
        }
        Ok(made)
    }

    async fn chunk(
        &self,
        _: cairn_model::ChunkId,
        _: u64,
    ) -> Result<Result<bytes::Bytes, String>, BackupError> {
        Ok(Err("this target keeps no chunks".to_owned()))
    }

    async fn prune(&self, plan: PrunePlan) -> Result<Pruned, BackupError> {
        let _at_work = self.work();
        sleep(TAKES).await;
        let contents = &mut *lock(&self.0);
        contents.unrecorded.clone_from(&contents.unrecordable);
        contents.kept.push(plan.rule.keep);
        contents.last_plan = Some(plan);
        let pruned = Pruned {
            kept_as_versions: contents.has_versioning,
            ..Pruned::default()
        };
        contents.prune_error.clone().map_or(Ok(pruned), Err)
    }
}

/// A request for a directory.
pub(super) fn request<T: serde::de::DeserializeOwned>(name: &str, mut options: Value) -> T {
    options["target"] = json!({ "directory": name });
    serde_json::from_value(options).unwrap()
}

pub(super) struct Store {
    pub(super) gateway: TestGateway,
    pub(super) backups: Arc<Backups>,
    pub(super) jobs: Arc<Jobs>,
    pub(super) registry: Arc<Registry>,
    target: FakeTarget,
    /// Runs the jobs, the schedules and the checks.
    pub(super) keeper: AbortHandle,
    tasks: JoinSet<()>,
}

impl Store {
    pub(super) fn new() -> Self {
        let gateway = TestGateway::new();
        let (target, registry) = (FakeTarget::default(), Arc::new(Registry::new()));
        let backups = Arc::new(Backups::new(Arc::clone(&gateway.service)));
        backups.connect(Arc::new(target.clone()));
        let jobs = Jobs::new(Arc::clone(&gateway.service), backups.kinds(), &registry);
        let jobs = Arc::new(jobs);
        let mut tasks = gateway.let_time_run();
        let parts = (
            Arc::clone(&backups),
            Arc::clone(&jobs),
            Arc::clone(&registry),
        );
        let keeper = tasks.spawn(async move {
            let (backups, jobs, registry) = parts;
            tokio::join!(jobs.keep(), backups.keep(&jobs, &registry));
        });
        Self {
            gateway,
            backups,
            jobs,
            registry,
            target,
            keeper,
            tasks,
        }
    }

    /// Adds a gateway that does not have the directory, which makes the store a cluster.
    pub(super) fn add_gateway(&mut self, id: u8) {
        let (metadata, roles) = (&self.gateway.metadata, wire::Role::Gateway as u32);
        metadata.run(Command::PutJoinToken(wire::PutJoinToken {
            digest: vec![id; 32].into(),
            roles,
            lifetime_ms: 60_000,
            creator: 0,
        }));
        let node = wire::Node {
            node: id.into(),
            public_key: vec![id; 32].into(),
            roles,
            ..Default::default()
        };
        metadata.run(Command::RegisterNode(wire::RegisterNode {
            token: vec![id; 32].into(),
            node: Some(node),
        }));
        self.watch(FakeTarget::default());
    }

    /// Restarts the gateway that has the directory. From then on it only checks the target.
    pub(super) fn restart(&mut self) {
        self.keeper.abort();
        self.keeper = self.watch(self.target.clone());
    }

    fn watch(&mut self, target: FakeTarget) -> AbortHandle {
        let backups = Arc::new(Backups::new(Arc::clone(&self.gateway.service)));
        backups.connect(Arc::new(target));
        self.tasks.spawn(async move {
            TargetWatcher::watch(backups, TARGET.to_owned()).await;
        })
    }

    pub(super) fn target(&self) -> MutexGuard<'_, Contents> {
        lock(&self.target.0)
    }

    /// Submits a backup, and returns the name of its job.
    pub(super) async fn create(&self) -> Result<String, BackupError> {
        let root = self.gateway.root().await;
        let job = self
            .backups
            .create(&self.jobs, &root, request(TARGET, json!({})));
        Ok(job.await?.name)
    }

    pub(super) async fn prune(&self, mut options: Value) -> Result<String, BackupError> {
        options["target"] = json!(TARGET);
        let (root, request) = (
            self.gateway.root().await,
            serde_json::from_value(options).unwrap(),
        );
        Ok(self.backups.prune(&self.jobs, &root, request).await?.name)
    }

    pub(super) async fn ended(&self, name: &str) -> Job {
        for _ in 0..3_600 {
            let job = describe_unchecked(&self.gateway.service, name).await;
            let job = job.unwrap().unwrap();
            if job.ended.is_some() {
                return job;
            }
            sleep(Duration::from_secs(1)).await;
        }
        panic!("{name} does not end");
    }

    pub(super) async fn back_up(&self) -> Job {
        self.ended(&self.create().await.unwrap()).await
    }

    /// Sets a schedule with a backup every 20 minutes.
    pub(super) async fn schedule(&self, keep: u64) {
        self.schedule_with(json!({ "every": "20m", "keep": keep }))
            .await;
    }

    pub(super) async fn schedule_with(&self, options: Value) {
        let set = self
            .backups
            .put_schedule(&self.jobs, request(TARGET, options));
        set.await.unwrap();
    }

    pub(super) async fn status(&self) -> BackupTargetStatus {
        self.backups.status().await.unwrap().targets.remove(0)
    }

    pub(super) async fn holds(&self) -> usize {
        let holds = self.gateway.service.documents.list::<u64>(HOLDS).await;
        holds.unwrap().len()
    }
}
