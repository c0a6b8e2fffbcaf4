//! What the operator can ask for: a backup, pruning, a schedule, and that a target is forgotten.

use cairn_api::backups::{NewBackup, NewBackupSchedule, PruneRequest, TargetChoice};
use cairn_api::jobs::Job;
use cairn_api::shell_word;
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_identity::Origin;
use cairn_job_runner::Jobs;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_objects::S3Error;
use cairn_service::Service;
use serde_json::json;

use crate::job::{self, Specification, Task};
use crate::key_copy::KeyProof;
use crate::retention::PruneOrder;
use crate::schedule::Schedule;
use crate::target::{self, Target};
use crate::{
    BackupError, BackupName, Backups, KeepRule, OpenTarget, Opening, TargetAccess, hold, tuning,
};

/// What a request for backups asks of its target.
#[derive(Clone, Copy)]
struct TargetOptions {
    take_over: bool,
    lock_seconds: Option<u64>,
    key_proof: KeyProof,
}

/// A target as a request has found it.
struct Found {
    access: TargetAccess,
    id: String,
    backups: Vec<BackupName>,
    warning: Option<String>,
    take_over: bool,
}

pub(crate) async fn require_released(service: &Service) -> Result<(), S3Error> {
    let views = &service.path.views;
    views.require_released("changes no backup target").await
}

pub(crate) fn check_lock(seconds: Option<u64>) -> Result<(), BackupError> {
    let Some(seconds) = seconds else {
        return Ok(());
    };
    if !(1..=tuning::LOCK_DAYS_MAX * 86_400).contains(&seconds) {
        let why = format!(
            "lock: the period must be between 1s and {}d",
            tuning::LOCK_DAYS_MAX
        );
        return Err(BackupError::Invalid(why));
    }
    Ok(())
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
    // A session token has room of its own.
    let keys = access.keys.as_ref();
    let secret = keys.map_or(0, |keys| 2 * (keys.secret_key().len() + 32));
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
        new: NewBackup,
    ) -> Result<Job, BackupError> {
        let NewBackup {
            target,
            rate,
            lock_seconds,
            take_over,
            key_proof,
        } = new;
        check_rate(rate)?;
        let options = TargetOptions {
            take_over,
            lock_seconds,
            key_proof: self.check_key_proof(key_proof.as_deref()).await?,
        };
        self.check_options(options).await?;
        let access = self.access(target).await?;
        let name = access.name.clone();
        let submit = async {
            self.register(access, options).await?;
            let limit = |target: &mut Target| {
                target.rate = rate;
                Ok(())
            };
            target::update(&self.service, &name, &limit).await?;
            let specification = Specification {
                lock_seconds,
                ..Specification::of(&name)
            };
            let job = specification.into_job(Task::BackUp);
            Ok::<_, BackupError>(jobs.submit(origin, job).await?)
        };
        let submitted = submit.await;
        if let Err(error) = &submitted
            && !matches!(error, BackupError::Invalid(_))
        {
            // Nobody may be watching, as with a command from cron.
            target::record_failure(&self.service, &name, Task::BackUp, error)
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
        request: PruneRequest,
    ) -> Result<Job, BackupError> {
        let PruneRequest {
            keep,
            keep_daily,
            keep_weekly,
            keep_monthly,
            ..
        } = request;
        let order = PruneOrder {
            rule: KeepRule::read([keep, keep_daily, keep_weekly, keep_monthly])?,
            abandoned: request.abandoned,
            dry_run: request.dry_run,
        };
        order.check()?;
        let name = &request.target;
        target::read(&self.service, name).await?;
        let specification = Specification {
            prune: Some(order),
            ..Specification::of(name)
        };
        let job = specification.into_job(Task::Prune);
        Ok(jobs.submit(origin, job).await?)
    }

    /// Sets the schedule of a target. With a new interval or time of day, the first backup starts at once. Without an
    /// interval, the request only stores the proof of a key copy and the credentials.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[boxed]
    pub async fn put_schedule(
        &self,
        jobs: &Jobs,
        new: NewBackupSchedule,
    ) -> Result<(), BackupError> {
        if new.every.is_none() {
            return self.update_target(new).await;
        }
        let schedule = Schedule::read(&new, self.service.clock.wall())?;
        check_rate(new.rate)?;
        let options = TargetOptions {
            take_over: new.take_over,
            lock_seconds: new.lock_seconds,
            key_proof: self.check_key_proof(new.key_proof.as_deref()).await?,
        };
        self.check_options(options).await?;
        if new.verify_percent == Some(0) {
            // An older gateway would take 0 for a share.
            let (what, refused) = ("Schedules without verification", "this request is refused");
            let views = &self.service.path.views;
            views
                .require_level(LEVEL_OF_SAFE_DEFAULTS, what, refused)
                .await?;
        }
        let access = self.access(new.target).await?;
        let name = access.name.clone();
        cairn_identity::trail::target("backup-target", &name);
        self.register(access, options).await?;
        let set = |target: &mut Target| {
            target.rate = schedule.rate;
            let previous = target.schedule.filter(|_| !options.take_over);
            target.schedule = Some(schedule.inheriting(target.schedule).replacing(previous));
            Ok(())
        };
        target::update(&self.service, &name, &set).await?;
        let stored = target::stored(&self.service, &name).await?;
        self.start_if_due(jobs, &stored).await
    }

    /// Stores the proof of a key copy and new credentials for a known target, and leaves its schedule as it is.
    async fn update_target(&self, new: NewBackupSchedule) -> Result<(), BackupError> {
        let numbers = [
            new.keep,
            new.keep_daily,
            new.keep_weekly,
            new.keep_monthly,
            new.lock_seconds,
            new.rate,
        ];
        let has_settings = new.at.is_some() || new.verify_percent.is_some() || new.take_over;
        let has_nothing = new.key_proof.is_none() && matches!(new.target, TargetChoice::Known(_));
        if has_settings || has_nothing || numbers.iter().any(Option::is_some) {
            let why = "every: a schedule needs an interval, as in 12h or 1d";
            return Err(BackupError::Invalid(why.to_owned()));
        }
        let options = TargetOptions {
            take_over: false,
            lock_seconds: None,
            key_proof: self.check_key_proof(new.key_proof.as_deref()).await?,
        };
        self.check_options(options).await?;
        let (service, access) = (&self.service, self.access(new.target).await?);
        cairn_identity::trail::target("backup-target", &access.name);
        let stored = target::read(service, &access.name)
            .await?
            .access(service)
            .await?;
        if stored.location != access.location || stored.keys != access.keys {
            self.register(access, options).await
        } else {
            // The target is not contacted, because its disk may be in a drawer.
            self.record_proof(&access, options).await
        }
    }

    async fn record_proof(
        &self,
        access: &TargetAccess,
        options: TargetOptions,
    ) -> Result<(), BackupError> {
        if options.key_proof == KeyProof::Valid {
            self.record_proof_for(access).await?;
        }
        Ok(())
    }

    /// Ends the schedule of a target. Its backups stay.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[boxed]
    pub async fn delete_schedule(&self, name: &str) -> Result<(), BackupError> {
        let end = |target: &mut Target| {
            (target.schedule, target.unusable) = (None, None);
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
        if let Some(job) = job::open_jobs(service, name).await?.first() {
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

    async fn check_options(&self, options: TargetOptions) -> Result<(), BackupError> {
        require_released(&self.service).await?;
        check_lock(options.lock_seconds)
    }

    /// Returns how a target is reached. Any target may be read, so this checks no ownership.
    ///
    /// # Errors
    /// `NoSuchTarget` or `Invalid`.
    #[boxed]
    pub async fn access(&self, choice: TargetChoice) -> Result<TargetAccess, BackupError> {
        let service = &self.service;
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
        let archiver = self.archiver()?;
        let opened = archiver.open(&self.service, access, Opening::Existing);
        match opened.await {
            Ok(open) if open.id() == known.id => Ok(open),
            Ok(_) | Err(BackupError::Absent(_)) => Err(known.absent()),
            Err(error) => Err(error),
        }
    }

    /// Opens or creates a target, and stores how it is reached.
    async fn register(
        &self,
        access: TargetAccess,
        options: TargetOptions,
    ) -> Result<(), BackupError> {
        let identities = &self.service.identities;
        let sealed_secret = match &access.keys {
            Some(keys) => hex::encode(identities.seal_foreign(&access.name, keys).await?),
            None => String::new(),
        };
        let silent = BackupError::Passing(format!("{} does not respond", access.name));
        let found = tokio::select! {
            found = self.find(access, options) => found?,
            () = self.service.clock.sleep(tuning::OPEN_WITHIN) => return Err(silent),
        };
        for _ in 0..tuning::WRITE_ATTEMPTS {
            if self.remember(&found, &sealed_secret).await? {
                // The client has judged the place of the copy for this target, so a refused target proves nothing.
                return self.record_proof(&found.access, options).await;
            }
        }
        Err(target::contended())
    }

    async fn find(
        &self,
        access: TargetAccess,
        options: TargetOptions,
    ) -> Result<Found, BackupError> {
        let service = &self.service;
        let open = match target::read(service, &access.name).await {
            Ok(known) => self.open_same(&known, &access).await?,
            Err(BackupError::NoSuchTarget(_)) => {
                check_count(&target::all(service).await?)?;
                if options.key_proof == KeyProof::Absent {
                    self.require_key_copy(&access).await?;
                }
                let archiver = self.archiver()?;
                archiver.open(service, &access, Opening::OrCreate).await?
            }
            Err(error) => return Err(error),
        };
        if options.lock_seconds.is_some() {
            open.check_lockable().await?;
        }
        Ok(Found {
            backups: open.backups().await?,
            warning: open.warning().await,
            take_over: options.take_over,
            id: open.id(),
            access,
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
                    "the store knows {name} as {0}. Use that name. If the target has moved, run `cairn backup forget {1}`, and set its schedule again under the new name",
                    same.name,
                    shell_word(&same.name)
                )));
            }
            _ if is_used && own.document.id != found.id => return Err(own.document.absent()),
            same => same.cloned().unwrap_or_default(),
        };
        if !is_used {
            target.added_ms = service.clock.wall();
        }
        let keys = found.access.keys.as_ref();
        target = Target {
            name: name.clone(),
            location: found.access.location.clone(),
            sealed_secret: sealed_secret.to_owned(),
            has_token: keys.is_some_and(|keys| keys.session_token().is_some()),
            id: found.id.clone(),
            is_forgotten: false,
            unusable: None,
            warning: found.warning.clone().or(target.warning),
            ..target
        };
        match target.check_owner(&found.backups) {
            Err(_) if found.take_over => target.take_over(&found.backups)?,
            checked => checked?,
        }
        target.fit_into_row();
        if target != own.document && !service.documents.replace(&mut own, target).await? {
            return Ok(false);
        }
        if let Some(moved) = same.filter(|stored| stored.name != own.name) {
            service.documents.delete(moved).await?;
        }
        Ok(true)
    }
}
