//! Checks each target between its jobs, so that the status shows a missing target, and the damage that others have recorded.
//!
//! A check only reads the target, and writes to the metadata only if its result has changed, or for a roll call.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use cairn_api::shell_word;

use crate::roll_call::{MissAction, MissCounter};
use crate::target::{self, Failure, Target};
use crate::{BackupError, BackupName, Backups, MadeBackup, OpenTarget, status, tuning};

/// What the names, the records of damage and the newest manifests say about the backups of a target.
#[derive(Debug)]
pub(crate) struct TargetSurvey {
    last_good: Option<MadeBackup>,
    /// The ID of the store's newest backup, if that is damaged or gone.
    lost: Option<String>,
    damaged: BTreeSet<String>,
    unrecorded: Vec<(u64, u64)>,
}

impl TargetSurvey {
    pub(crate) async fn take(open: &dyn OpenTarget, known: &Target) -> Result<Self, BackupError> {
        let mut backups = open.backups().await?;
        known.check_owner(&backups)?;
        let is_gone =
            |written: &BackupName| backups.iter().all(|one| one.sequence < written.sequence);
        let gone = known.written.clone().filter(is_gone);
        let mut known = known.clone();
        known.update_unrecorded(&backups, &open.unrecorded_damage());
        let mut damaged = open.damaged().await?;
        damaged.extend(
            backups
                .iter()
                .filter(|one| known.is_unrecorded(one))
                .cloned(),
        );
        backups.retain(|backup| !known.is_abandoned(backup));
        let newest = backups.last().cloned();
        let mut survey = Self {
            last_good: None,
            lost: None,
            damaged: damaged.into_iter().map(|name| name.id).collect(),
            unrecorded: known.unrecorded,
        };
        while survey.last_good.is_none()
            && let Some(backup) = backups.pop()
        {
            if survey.damaged.contains(&backup.id) {
                continue;
            }
            match open.describe(&backup).await {
                Ok(made) => survey.last_good = (made.gaps == 0).then_some(made),
                Err(BackupError::Damaged(_)) => survey.damaged.extend([backup.id]),
                Err(error) => return Err(error),
            }
        }
        let damaged = newest.filter(|newest| survey.damaged.contains(&newest.id));
        survey.lost = gone.or(damaged).map(|backup| backup.id);
        Ok(survey)
    }

    pub(crate) fn note_in(&self, target: &mut Target) {
        target.last_good.clone_from(&self.last_good);
        target.damaged_backups = self.damaged.len() as u64;
        target.unrecorded.clone_from(&self.unrecorded);
        target.unusable = None;
        if let Some(call) = &mut target.roll_call {
            call.is_open = false;
        }
    }

    /// A damaged newest backup counts as a failed one, so the retry of a schedule heals it.
    pub(crate) fn check_newest(&self, target: &str) -> Result<(), BackupError> {
        match &self.lost {
            Some(id) => Err(BackupError::Damaged(format!(
                "the backup {id} is damaged or missing, or a record of damage is unreadable. The next backup sends the \
                 affected data again. Check the storage of the target, and look for more damage with `cairn backup verify {}`",
                shell_word(target)
            ))),
            None => Ok(()),
        }
    }
}

/// The task that checks one target for one gateway.
pub(crate) struct TargetWatcher {
    backups: Arc<Backups>,
    /// Whether the previous check has reached the target. At first, every gateway is expected to reach a bucket.
    had_contact: bool,
    misses: MissCounter,
}

impl TargetWatcher {
    /// Returns the name of the target once it is forgotten.
    pub(crate) async fn watch(backups: Arc<Backups>, name: String) -> String {
        let service = Arc::clone(&backups.service);
        let mut watcher = Self {
            backups,
            had_contact: !name.starts_with('/'),
            misses: MissCounter::default(),
        };
        loop {
            let mut pause = tuning::WATCH_DIRECTORY_EVERY;
            match target::read(&service, &name).await {
                Ok(known) if matches!(status::open_job(&service, &known).await, Ok(None)) => {
                    // The scheduler reports failures of the metadata.
                    watcher.check(&known).await.ok();
                    if !known.name.starts_with('/') {
                        pause = tuning::WATCH_BUCKET_EVERY;
                    }
                }
                Err(BackupError::NoSuchTarget(_)) => return name,
                Ok(_) | Err(_) => {}
            }
            service.clock.sleep(pause).await;
        }
    }

    async fn check(&mut self, known: &Target) -> Result<(), BackupError> {
        let backups = Arc::clone(&self.backups);
        let mut look = pin!(async {
            let open = backups.open_known(known).await?;
            Ok::<_, BackupError>(TargetSurvey::take(open.as_ref(), known).await)
        });
        // Each further check of a hung mount would block another thread, so this one is awaited.
        let opened = loop {
            tokio::select! {
                biased;
                opened = &mut look => break opened,
                () = backups.service.clock.sleep(tuning::WATCH_WITHIN) => {}
            }
            if let Ok(latest) = target::read(&backups.service, &known.name).await
                && let Ok(None) = status::open_job(&backups.service, &latest).await
            {
                let silent = BackupError::Passing(format!("{} does not respond", known.name));
                self.note_unreachable(&latest, silent).await.ok();
            }
        };
        match opened {
            Ok(survey) => {
                self.had_contact = true;
                self.note(known, &survey).await
            }
            Err(error @ BackupError::Store(_)) => Err(error),
            Err(error) => self.note_unreachable(known, error).await,
        }
    }

    /// A disk without a schedule may be in a drawer. In a cluster, a gateway reports on its own only that it has lost a
    /// target, because it would otherwise contradict the gateways that have the target in every round.
    async fn note_unreachable(
        &mut self,
        known: &Target,
        error: BackupError,
    ) -> Result<(), BackupError> {
        let cluster = self.backups.service.cluster().read_cluster().await?;
        if known.schedule.is_some() {
            if self.had_contact || cluster.nodes.is_empty() {
                self.note(known, &Err(error)).await?;
            } else if known.unusable.is_none() {
                return self.ask_others(known, &error).await;
            }
        }
        (self.had_contact, self.misses) = (false, MissCounter::default());
        Ok(())
    }

    async fn ask_others(&mut self, known: &Target, error: &BackupError) -> Result<(), BackupError> {
        match self.misses.count(known.roll_call) {
            MissAction::Wait => Ok(()),
            MissAction::Open(call) => {
                let open = |target: &mut Target| {
                    target.roll_call = Some(call);
                    Ok(())
                };
                let opened = target::update(&self.backups.service, &known.name, &open).await;
                opened
                    .map(drop)
                    .inspect_err(|_| self.misses = MissCounter::default())
            }
            MissAction::Report => {
                // The last good backup stays in the status, because its server may only be offline.
                let why = format!("no online server can reach the target: {error}");
                self.note(known, &Err(BackupError::Passing(why))).await
            }
        }
    }

    async fn note(
        &self,
        known: &Target,
        survey: &Result<TargetSurvey, BackupError>,
    ) -> Result<(), BackupError> {
        let service = &self.backups.service;
        let note = |target: &mut Target| {
            // A job or a request may have changed the target during the check.
            if *target != *known {
                return Err(target::contended());
            }
            match survey {
                Ok(survey) => {
                    survey.note_in(target);
                    if let (None, Err(error)) = (&known.failure, survey.check_newest(&known.name)) {
                        Failure::note(&mut target.failure, &error, service.clock.wall());
                    }
                }
                // The messages of an outage vary.
                Err(error) if error.may_pass() && known.unusable.is_some() => {}
                Err(error) => {
                    target.unusable = Some(target::message_of(error));
                    // The backup may be gone, also because another copy of the store has pruned it.
                    target.last_good.take_if(|_| !error.may_pass());
                }
            }
            Ok(())
        };
        target::update(service, &known.name, &note).await.map(drop)
    }
}
