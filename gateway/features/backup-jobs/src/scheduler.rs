//! Submits the jobs of scheduled backups.
//!
//! Every gateway looks at the schedules, which only reads. A permanent job would write to an idle store.

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_api::jobs::NewJob;
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_identity::Origin;
use cairn_job_runner::{JobError, Jobs};
use cairn_telemetry::Registry;
use tokio::task::JoinSet;

use crate::job::{Specification, Task};
use crate::schedule::Schedule;
use crate::target::{self, Target};
use crate::watcher::TargetWatcher;
use crate::{BackupError, Backups, metrics, status, tuning};

/// The account of the operator, for whom scheduled backups are submitted.
const OPERATOR: &str = "root";

impl Backups {
    /// Starts scheduled backups, watches the targets and updates the metrics, for as long as the future is polled.
    #[boxed]
    pub async fn keep(self: &Arc<Self>, jobs: &Jobs, registry: &Registry) {
        let task = self.service.tasks.task("backup-scheduler");
        let (mut watchers, mut watched) = (JoinSet::<String>::new(), BTreeSet::<String>::new());
        loop {
            while let Some(Ok(forgotten)) = watchers.try_join_next() {
                watched.remove(&forgotten);
            }
            // Without the metadata, the metrics keep their last values.
            if let Ok(known) = self.known_targets().await
                && let Ok(status) = self.status_of_targets(&known).await
            {
                metrics::show(registry, &status);
                for one in status.targets {
                    if watched.insert(one.target.clone()) {
                        watchers.spawn(TargetWatcher::watch(Arc::clone(self), one.target));
                    }
                }
            }
            task.end_with(&self.start_due(jobs).await);
            let clock = &self.service.clock;
            if watched.is_empty() {
                clock.next_round(tuning::SCHEDULES_EVERY).await;
            } else {
                clock.tick(tuning::SCHEDULES_EVERY).await;
            }
        }
    }

    async fn start_due(&self, jobs: &Jobs) -> Result<(), BackupError> {
        let mut outcome = Ok(());
        for stored in target::all(&self.service).await? {
            outcome = outcome.and(self.start_if_due(jobs, &stored).await);
        }
        outcome
    }

    pub(crate) async fn start_if_due(
        &self,
        jobs: &Jobs,
        stored: &StoredDocument<Target>,
    ) -> Result<(), BackupError> {
        let (service, known) = (&self.service, &stored.document);
        let now_ms = service.clock.wall();
        let is_due =
            |schedule: Schedule| schedule.next_ms(known.failure.as_ref(), now_ms) <= now_ms;
        if !known.schedule.is_some_and(is_due) || status::open_job(service, known).await?.is_some()
        {
            return Ok(());
        }
        let operator = service.identities.present_user(OPERATOR, "").await?;
        let missing = || BackupError::Refused("the store has no root account".to_owned());
        let origin = Origin {
            user: Arc::new(operator.ok_or_else(missing)?),
            conditions: Arc::new(cairn_policy::Unknown),
        };
        // All gateways that see this revision choose the same name, so only one of them submits a job.
        let unique = target::digest(&[stored.name.as_bytes(), &stored.revision].concat());
        let job = NewJob {
            name: Some(format!("backup-{unique}")),
            ..Specification::scheduled(&known.name).into_job(Task::BackUp)
        };
        let refusal = match jobs.submit(&origin, job).await {
            Ok(_) | Err(JobError::NameTaken) => None,
            Err(error) => Some(BackupError::from(error)),
        };
        if let Some(error) = refusal.as_ref().filter(|error| error.may_pass()) {
            return Err(error.clone());
        }
        let started = |target: &mut Target| {
            if let Some(schedule) = &mut target.schedule {
                schedule.started_ms = Some(now_ms);
            }
            Ok(())
        };
        target::update(service, &known.name, &started).await?;
        match refusal {
            Some(error) => target::record_failure(service, &known.name, Task::BackUp, &error).await,
            None => Ok(()),
        }
    }
}
