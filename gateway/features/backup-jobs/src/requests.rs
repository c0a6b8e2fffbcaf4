//! What the operator can ask for: a backup, pruning, a schedule, and that a target is forgotten.

use cairn_api::backups::TargetChoice;
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_identity::Origin;
use cairn_job_runner::{JobInfo, Jobs};
use cairn_model::format_version::LEVEL_OF_COMPLETE_BACKUPS;
use cairn_objects::S3Error;
use cairn_service::Service;
use serde_json::json;

use crate::job::{self, Specification, Task};
use crate::schedule::Schedule;
use crate::target::{self, Target, quoted};
use crate::{
    BackupError, BackupName, Backups, History, OpenTarget, Opening, PruneOrder, TargetAccess, hold,
    tuning,
};

/// A schedule that is being set.
#[derive(Clone, Copy, Debug)]
pub struct NewSchedule {
    /// The time between two backups, from [`parse_interval`](crate::parse_interval).
    pub every_seconds: u64,
    /// The number of good backups that are kept.
    pub keep: u64,
    /// The rate limit in bytes per second.
    pub rate: Option<u64>,
}

/// A target as a request has found it.
struct Found {
    access: TargetAccess,
    history: History,
    id: String,
    newest: Option<BackupName>,
}

pub(crate) async fn require_level(service: &Service) -> Result<(), S3Error> {
    let (what, refused) = ("Complete backups", "this request");
    let views = &service.path.views;
    views
        .require_level(LEVEL_OF_COMPLETE_BACKUPS, what, refused)
        .await?;
    views.require_released("touches no backup target").await
}

pub(crate) fn check_keep(keep: u64) -> Result<(), BackupError> {
    if (1..=tuning::KEEP_MAX).contains(&keep) {
        return Ok(());
    }
    let why = format!("keep: from 1 to {} backups can be kept", tuning::KEEP_MAX);
    Err(BackupError::Invalid(why))
}

fn check_rate(rate: Option<u64>) -> Result<(), BackupError> {
    if rate.is_none_or(|rate| rate >= tuning::RATE_MIN) {
        return Ok(());
    }
    let why = format!(
        "rate: the lowest limit is {}kB per second",
        tuning::RATE_MIN / 1_000
    );
    Err(BackupError::Invalid(why))
}

fn check_length(access: &TargetAccess) -> Result<(), BackupError> {
    // Encryption adds less than 32 bytes, and each byte is stored as two digits.
    let secret = access.secret_key.as_ref();
    let secret = secret.map_or(0, |secret| 2 * (secret.as_bytes().len() + 32));
    let length = json!([access.name, access.location]).to_string().len() + secret;
    if access.name.len() > tuning::NAME_LEN_MAX || length > tuning::ACCESS_LEN_MAX {
        let why = "the name or the credentials of the target are too long";
        return Err(BackupError::Invalid(why.to_owned()));
    }
    if access.name.contains(char::is_control) {
        let why = "the name of a target cannot contain control characters";
        return Err(BackupError::Invalid(why.to_owned()));
    }
    Ok(())
}

fn check_count(all: &[StoredDocument<Target>]) -> Result<(), BackupError> {
    let used = all.iter().filter(|stored| !stored.document.is_forgotten);
    if used.count() < tuning::TARGETS_MAX {
        return Ok(());
    }
    Err(BackupError::Refused(format!(
        "a store has at most {} backup targets. `cairn backup schedule` lists them, and `cairn backup forget TARGET` \
         removes one",
        tuning::TARGETS_MAX
    )))
}

impl Backups {
    /// Submits a backup. It waits for earlier jobs on the same target, and its rate limit applies to them too.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[boxed]
    pub async fn create(
        &self,
        jobs: &Jobs,
        origin: &Origin,
        choice: TargetChoice,
        rate: Option<u64>,
    ) -> Result<JobInfo, BackupError> {
        check_rate(rate)?;
        let access = self.access(choice).await?;
        let name = access.name.clone();
        let submit = async {
            self.register(access).await?;
            let limit = |target: &mut Target| {
                target.rate = rate;
                Ok(())
            };
            target::update(&self.service, &name, &limit).await?;
            let job = Specification::of(&name).into_job(Task::BackUp);
            Ok::<_, BackupError>(jobs.submit(origin, job).await?)
        };
        let submitted = submit.await;
        if let Err(error) = &submitted {
            // Nobody may be watching, as with a command from cron.
            target::record_failure(&self.service, &name, error)
                .await
                .ok();
        }
        submitted
    }

    /// Submits a job that deletes old backups.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[boxed]
    pub async fn prune(
        &self,
        jobs: &Jobs,
        origin: &Origin,
        name: &str,
        order: PruneOrder,
    ) -> Result<JobInfo, BackupError> {
        check_keep(order.keep)?;
        target::read(&self.service, name).await?;
        let specification = Specification {
            prune: Some(order),
            ..Specification::of(name)
        };
        let job = specification.into_job(Task::Prune);
        Ok(jobs.submit(origin, job).await?)
    }

    /// Sets the schedule of a target. With a new interval, the first backup starts at once. Nothing is pruned before the
    /// next good backup.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[boxed]
    pub async fn put_schedule(
        &self,
        jobs: &Jobs,
        choice: TargetChoice,
        new: NewSchedule,
    ) -> Result<(), BackupError> {
        check_keep(new.keep)?;
        check_rate(new.rate)?;
        let access = self.access(choice).await?;
        let name = access.name.clone();
        cairn_identity::trail::target("backup-target", &name);
        self.register(access).await?;
        let now_ms = self.service.clock.wall();
        let set = |target: &mut Target| {
            let same = target.schedule;
            let same = same.filter(|old| old.every_seconds == new.every_seconds);
            target.rate = new.rate;
            target.schedule = Some(Schedule {
                every_seconds: new.every_seconds,
                keep: new.keep,
                rate: new.rate,
                since_ms: same.map_or(now_ms, |old| old.since_ms),
                started_ms: same.and_then(|old| old.started_ms),
            });
            Ok(())
        };
        target::update(&self.service, &name, &set).await?;
        let stored = target::stored(&self.service, &name).await?;
        self.start_if_due(jobs, &stored).await
    }

    /// Ends the schedule of a target. Its backups stay.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[boxed]
    pub async fn delete_schedule(&self, name: &str) -> Result<(), BackupError> {
        let end = |target: &mut Target| {
            target.schedule = None;
            Ok(())
        };
        target::update(&self.service, name, &end).await.map(drop)
    }

    /// Removes a target from the status, with its schedule and its credentials. The target itself is not contacted.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[boxed]
    pub async fn forget(&self, name: &str) -> Result<(), BackupError> {
        let service = &self.service;
        let known = target::read(service, name).await?;
        // The jobs from before a restore never touch their target.
        if known.history == History::of(service).await?
            && let Some(job) = job::open_jobs(service, name).await?.first()
        {
            return Err(BackupError::Refused(format!(
                "the job {job} works on {name}. Wait for it, or run `cairn admin job cancel {job}`"
            )));
        }
        if let Some(job) = &known.worker {
            hold::remove(service, job).await?;
        }
        let now_ms = service.clock.wall();
        let forget = |target: &mut Target| {
            *target = target.forgotten(now_ms);
            Ok(())
        };
        target::update(service, name, &forget).await?;
        let mut forgotten = target::all(service).await?;
        forgotten.retain(|stored| stored.document.is_forgotten);
        forgotten.sort_by_key(|stored| std::cmp::Reverse(stored.document.added_ms));
        for oldest in forgotten.iter().skip(tuning::TARGETS_MAX) {
            service.documents.delete(oldest).await?;
        }
        Ok(())
    }

    async fn access(&self, choice: TargetChoice) -> Result<TargetAccess, BackupError> {
        let service = &self.service;
        require_level(service).await?;
        let access = match choice {
            TargetChoice::Known(name) => {
                target::read(service, &name).await?.access(service).await?
            }
            TargetChoice::Described(description) => self.archiver()?.parse(description)?,
        };
        check_length(&access)?;
        Ok(access)
    }

    /// Opens a target that the store knows, with the stored credentials.
    pub(crate) async fn open_known(
        &self,
        known: &Target,
    ) -> Result<Box<dyn OpenTarget>, BackupError> {
        let access = known.access(&self.service).await?;
        self.open_same(known, &access).await
    }

    /// Opens a target only if it has the known ID. So neither an unmounted disk nor another server gets a second target.
    async fn open_same(
        &self,
        known: &Target,
        access: &TargetAccess,
    ) -> Result<Box<dyn OpenTarget>, BackupError> {
        known.check_history(&History::of(&self.service).await?)?;
        let archiver = self.archiver()?;
        let opened = archiver.open(&self.service, access, &known.history, Opening::Existing);
        match opened.await {
            Ok(open) if open.id() == known.id => Ok(open),
            Ok(_) | Err(BackupError::Absent(_)) => Err(known.absent()),
            Err(error) => Err(error),
        }
    }

    /// Opens or creates a target, and stores how it is reached.
    async fn register(&self, access: TargetAccess) -> Result<(), BackupError> {
        let silent = BackupError::Passing(format!("{} does not respond", access.name));
        let found = tokio::select! {
            found = self.find(access) => found?,
            () = self.service.clock.sleep(tuning::OPEN_WITHIN) => return Err(silent),
        };
        let sealed_secret = match &found.access.secret_key {
            Some(secret) => {
                let secret = String::from_utf8_lossy(secret.as_bytes());
                let identities = &self.service.identities;
                hex::encode(identities.seal_foreign(&found.access.name, &secret).await?)
            }
            None => String::new(),
        };
        for _ in 0..tuning::WRITE_ATTEMPTS {
            if self.remember(&found, &sealed_secret).await? {
                return Ok(());
            }
        }
        Err(target::contended())
    }

    async fn find(&self, access: TargetAccess) -> Result<Found, BackupError> {
        let service = &self.service;
        let history = History::of(service).await?;
        let open = match target::read(service, &access.name).await {
            Ok(known) => self.open_same(&known, &access).await?,
            Err(BackupError::NoSuchTarget(_)) => {
                check_count(&target::all(service).await?)?;
                let archiver = self.archiver()?;
                archiver
                    .open(service, &access, &history, Opening::OrCreate)
                    .await?
            }
            Err(error) => return Err(error),
        };
        Ok(Found {
            newest: open.newest().await?,
            id: open.id(),
            access,
            history,
        })
    }

    /// Writes the document of a target. Returns `false` if somebody else was faster.
    ///
    /// The documents are read after the target, so that they know every backup that this store has written there.
    async fn remember(&self, found: &Found, sealed_secret: &str) -> Result<bool, BackupError> {
        let (service, name) = (&self.service, &found.access.name);
        let all = target::all(service).await?;
        let own = all.iter().find(|stored| stored.document.name == *name);
        let own = own.cloned();
        let mut own = own.unwrap_or_else(|| StoredDocument::absent(&target::document_name(name)));
        let same = all.iter().filter(|stored| stored.document.id == found.id);
        // A target that was forgotten may have moved to another path or address since.
        let same = same.min_by_key(|stored| stored.document.is_forgotten);
        let is_used = !own.revision.is_empty() && !own.document.is_forgotten;
        let mut target = match same.map(|stored| &stored.document) {
            Some(same) if !same.is_forgotten && same.name != *name => {
                return Err(BackupError::Refused(format!(
                    "the store knows {name} as {0}. Use that name, or run `cairn backup forget {1}` if the target has moved",
                    same.name,
                    quoted(&same.name)
                )));
            }
            _ if is_used && own.document.id != found.id => return Err(own.document.absent()),
            same => same.cloned().unwrap_or_default(),
        };
        if !is_used {
            target.added_ms = service.clock.wall();
        }
        target = Target {
            name: name.clone(),
            location: found.access.location.clone(),
            sealed_secret: sealed_secret.to_owned(),
            id: found.id.clone(),
            history: found.history.clone(),
            is_forgotten: false,
            ..target
        };
        target.check_newest(found.newest.as_ref())?;
        if target != own.document && !service.documents.replace(&mut own, target).await? {
            return Ok(false);
        }
        if let Some(moved) = same.filter(|stored| stored.name != own.name) {
            service.documents.delete(moved).await?;
        }
        Ok(true)
    }
}
