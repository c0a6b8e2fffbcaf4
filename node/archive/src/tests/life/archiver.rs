//! Connects the jobs to the target in memory. Like `node/backup`, whose place it takes, it only translates calls.

use std::sync::Mutex;

use cairn_api::backups as api;
use cairn_backup_jobs::{
    Archiver, BackupError, BackupName, MadeBackup, OpenTarget, Opening, PrunePlan, Run,
    TargetAccess,
};
use cairn_service::Service;
use cairn_world::lock;
use serde_json::Value;

use super::*;

#[derive(Debug, Default)]
pub(super) struct ProcessLog {
    pub(super) begun: Vec<BackupId>,
    pub(super) finished: Vec<BackupInfo>,
    pub(super) locked: Vec<BackupId>,
    pub(super) damaged_files: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Process {
    pub(super) context: Arc<Context>,
    pub(super) objects: BTreeSet<u64>,
    pub(super) generation: u32,
    pub(super) log: Arc<Mutex<ProcessLog>>,
}

struct OpenArchive {
    process: Process,
    archive: Archive,
}

fn failed(error: ArchiveError) -> BackupError {
    let text = format!("{:?}: {error}", error.kind());
    match error.kind() {
        ErrorKind::NoTarget | ErrorKind::NotEmpty => BackupError::Absent(text),
        ErrorKind::Unavailable | ErrorKind::Changed => BackupError::Passing(text),
        ErrorKind::Damaged => BackupError::Damaged(text),
        ErrorKind::Full => BackupError::Full(text),
        _ => BackupError::Refused(text),
    }
}

fn name_of(id: BackupId) -> BackupName {
    BackupName {
        sequence: id.number.into(),
        id: id.to_string(),
    }
}

fn made_of(info: &BackupInfo) -> MadeBackup {
    MadeBackup {
        name: name_of(info.id),
        time_ms: info.time_ms,
        objects: info.counts.objects,
        chunks: info.counts.chunks,
        gaps: info.counts.gaps,
        importing_buckets: 0,
    }
}

#[boxed]
impl Archiver for Process {
    fn parse(&self, location: Value) -> Result<TargetAccess, BackupError> {
        Ok(TargetAccess {
            name: TARGET.to_owned(),
            location,
            keys: None,
        })
    }

    async fn open(
        &self,
        _: &Arc<Service>,
        _: &TargetAccess,
        _: Opening,
    ) -> Result<Box<dyn OpenTarget>, BackupError> {
        let archive = Archive::open_in(&self.context).await.map_err(failed)?;
        let process = self.clone();
        Ok(Box::new(OpenArchive { process, archive }))
    }
}

#[boxed]
impl OpenTarget for OpenArchive {
    fn id(&self) -> String {
        self.archive.id().to_string()
    }

    async fn backups(&self) -> Result<Vec<BackupName>, BackupError> {
        let ids = self.archive.backup_ids().await.map_err(failed)?;
        Ok(ids.into_iter().map(name_of).collect())
    }

    async fn damaged(&self) -> Result<Vec<BackupName>, BackupError> {
        let ids = self.archive.damaged_backups().await.map_err(failed)?;
        Ok(ids.into_iter().map(name_of).collect())
    }

    fn unrecorded_damage(&self) -> Vec<BackupName> {
        Vec::new()
    }

    async fn describe(&self, backup: &BackupName) -> Result<MadeBackup, BackupError> {
        let backup = self.archive.backup(Some(&backup.id)).await;
        Ok(made_of(backup.map_err(failed)?.info()))
    }

    async fn warning(&self) -> Option<String> {
        self.archive.warning()
    }

    async fn check_lockable(&self) -> Result<(), BackupError> {
        self.archive.check_lockable().await.map_err(failed)
    }

    async fn lock(&self, _: &Run, name: &BackupName, period: Duration) -> Result<u64, BackupError> {
        let id = name.id.parse().unwrap();
        let locked = self.archive.lock(id, period, &|| ()).await;
        locked
            .map_err(failed)
            .inspect(|_| lock(&self.process.log).locked.push(id))
    }

    async fn verify(&self, percent: u8, turn: u64) -> Result<u64, BackupError> {
        let share = Share { percent, turn };
        let verified = self.archive.verify_share(share, &|_| ()).await;
        let verified = verified.map_err(failed)?;
        verified
            .unrecorded
            .map(failed)
            .map_or(Ok(verified.bytes), Err)
    }

    async fn back_up(&self, run: &Run) -> Result<MadeBackup, BackupError> {
        let (process, mut plan) = (&self.process, PLAN);
        plan.time_ms = process.context.clock.wall();
        plan.history.generation += process.generation;
        let verified = self.archive.verify_if_needed(&|_| ()).await;
        verified.map_err(failed)?;
        let writer = self.archive.begin(plan).await.map_err(failed)?;
        let (name, store) = (name_of(writer.id()), Store::of(process.objects.clone()));
        run.announce(&name, &self.backups().await?).await?;
        lock(&process.log).begun.push(writer.id());
        let writer = store.send_with(writer).await.map_err(failed)?;
        run.announce(&name, &self.backups().await?).await?;
        let info = writer.finish().await.map_err(failed)?;
        lock(&process.log).finished.push(info.clone());
        Ok(made_of(&info))
    }

    async fn chunk(&self, _: ChunkId, _: u64) -> Result<Result<Bytes, String>, BackupError> {
        unreachable!("the store loses no chunk")
    }

    async fn prune(&self, plan: PrunePlan) -> Result<api::Pruned, BackupError> {
        let retention = Retention {
            last: plan.rule.keep,
            daily: plan.rule.keep_daily,
            weekly: plan.rule.keep_weekly,
            monthly: plan.rule.keep_monthly,
            spared: plan.spared,
            discarded: plan.discarded,
        };
        let pruned = self.archive.prune(&retention, PruneMode::Delete).await;
        let pruned = pruned.map_err(failed)?;
        lock(&self.process.log)
            .damaged_files
            .extend(pruned.damaged_files);
        Ok(api::Pruned {
            retained: pruned.retained.len() as u64,
            ..Default::default()
        })
    }
}
