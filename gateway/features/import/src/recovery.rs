//! Imports objects from a complete backup: the job of `cairn backup recover`.
//!
//! It is a kind of its own, so that the right to import gives no access to backups. Also, an import makes a bucket follow its
//! source and respects later deletions, whereas a recovery undoes deletions and respects current objects ([`plan`]).
//!
//! The store itself writes the objects, for the account that owned them.

mod key;
mod plan;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_api::backups::TargetChoice;
use cairn_backup_jobs::{BackupContents, BackupError, Backups, TargetAccess, job_error};
use cairn_boxed::boxed;
use cairn_data::window::{Load, Task};
use cairn_identity::{OperatorAction, Origin, User, owner_of};
use cairn_job_runner::{
    CancelledJob, Destination, Kind, Next, Prepared, Step, Submission, Tally, Work,
};
use cairn_model::limits::{CHUNK_LEN_DEFAULT, LIST_KEYS_MAX};
use cairn_s3::{BucketName, Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::access::{BucketRequest, Entry};
use cairn_service::dry_runs::{NAMES_FOR_NEIGHBOUR, refuse_neighbours};
use cairn_wire::metadata as wire;
use cairn_world::lock;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::key::RecoveryStep;
use crate::{may_pass, uploads};

/// The backups that a gateway keeps open between steps, with their caches.
const OPEN_MAX: usize = 4;
/// How long a job looks for its target, which another gateway may have, or which may not be mounted yet.
const ABSENT_MAX_MS: u64 = 180_000;
/// The unit of the random rest after which any gateway takes such a job. The longest rest is about ten seconds.
const REST_UNIT_MS: u64 = 40;

/// The kind of job.
#[derive(Debug)]
pub struct Recovery {
    backups: Arc<Backups>,
    /// By the name and the submission of their jobs.
    open: Mutex<BTreeMap<(Timestamp, String), BackupContents>>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Specification {
    /// The stored form has only the name of the target. The secret key is in the data of the job.
    target: TargetChoice,
    #[serde(default)]
    location: Value,
    /// An ID, a number or a time. The stored form has the ID.
    backup: Option<String>,
    bucket: String,
    /// A key of the backup, or else the beginning of keys.
    #[serde(default)]
    prefix: String,
    /// Whether the prefix is meant to select more than a folder. Only the submission reads this, so it is not stored.
    #[serde(default, skip_serializing)]
    plain_prefix: bool,
    /// The destination, if it is another bucket.
    #[serde(default)]
    to: String,
    #[serde(default)]
    overwrite: bool,
    /// Whether the backup was known to be damaged. The submission sets this.
    #[serde(default)]
    damaged: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct Cursor {
    /// The last key that is complete.
    after: String,
    absent_since_ms: Option<u64>,
    /// When the job had waited for other recoveries of its keys, or 0 until then.
    began_ms: u64,
}

fn refusal(message: String) -> S3Error {
    S3Error::because(Code::InvalidRequest, message)
}

fn store_origin() -> Origin {
    Origin {
        user: Arc::new(User::cluster()),
        conditions: Arc::new(cairn_policy::Unknown),
    }
}

impl Specification {
    fn not_found(&self, backup: &BackupContents) -> S3Error {
        refusal(format!(
            "the backup {} of {} has no objects in s3://{}/{}. `cairn backup ls` shows its contents, and --backup chooses another backup",
            backup.id,
            backup.time.to_iso8601(),
            self.bucket,
            self.prefix
        ))
    }

    /// Returns the bucket and its settings as the backup has them.
    async fn original(
        &self,
        backup: &BackupContents,
    ) -> Result<(wire::Bucket, Vec<wire::BucketSetting>), S3Error> {
        let query = wire::GetBucket {
            name: self.bucket.clone(),
            known_settings: Some(Bytes::new()),
        };
        let mut found = backup.store.bucket(query).await?;
        Ok((
            found.buckets.pop().ok_or_else(|| self.not_found(backup))?,
            found.settings,
        ))
    }

    /// Returns one version for each of the next keys, with the length of the longest.
    async fn keys(
        &self,
        backup: &BackupContents,
        bucket: u64,
        after: &str,
    ) -> Result<wire::VersionsAnswer, S3Error> {
        let query = wire::ListVersions {
            bucket,
            prefix: self.prefix.clone().into(),
            after_key: after.to_owned().into(),
            limit: LIST_KEYS_MAX,
            ..Default::default()
        };
        let mut page = backup.store.versions(query).await?;
        page.versions
            .sort_by(|a, b| (&a.key, b.length).cmp(&(&b.key, a.length)));
        page.versions.dedup_by(|a, b| a.key == b.key);
        if !self.prefix.ends_with('/')
            && page
                .versions
                .first()
                .is_some_and(|first| first.key == self.prefix)
        {
            page.versions.truncate(1);
            page.truncated = false;
        }
        Ok(page)
    }

    /// Refuses a prefix that selects nothing in the backup, or the neighbours of a folder.
    async fn check_prefix(&self, backup: &BackupContents, bucket: u64) -> Result<(), S3Error> {
        let query = wire::ListVersions {
            bucket,
            prefix: self.prefix.clone().into(),
            delimiter: "/".into(),
            limit: NAMES_FOR_NEIGHBOUR,
            ..Default::default()
        };
        let page = backup.store.versions(query).await?;
        let keys = page.versions.iter().map(|version| &version.key);
        let names: Vec<String> = keys
            .chain(&page.common_prefixes)
            .map(|name| String::from_utf8_lossy(name).into_owned())
            .collect();
        if names.is_empty() {
            return Err(self.not_found(backup));
        }
        // The key of an object selects only that object.
        if self.plain_prefix || names.contains(&self.prefix) {
            return Ok(());
        }
        refuse_neighbours(&self.prefix, &names)
    }

    /// Refuses to give objects to another account than their owner. Only the root user may fetch them into a bucket of its own.
    async fn check_destination(
        &self,
        service: &Service,
        origin: &Origin,
        original: &wire::Bucket,
        existing: Option<&wire::Bucket>,
    ) -> Result<(), S3Error> {
        let (to, owner) = (&self.to, &original.owner);
        let Some(bucket) = existing else {
            let user = service.identities.present_user(owner, "").await?;
            if user.is_some_and(|user| user.account() == owner_of(original)) {
                return Ok(());
            }
            return Err(refusal(format!(
                "the account {owner}, which owned the bucket, no longer exists. As the root user, create another bucket and name it with --to"
            )));
        };
        let has_same_owner = bucket.owner == *owner && owner_of(bucket) == owner_of(original);
        let is_fetched = *to != self.bucket && bucket.owner == origin.user.id;
        if !has_same_owner && !is_fetched {
            return Err(refusal(format!(
                "the bucket {to} does not belong to the account that owned the objects. Name a new bucket with --to"
            )));
        }
        service.require_imported(bucket, "a recovery").await
    }

    async fn abort_uploads(&self, service: &Service) -> Result<(), S3Error> {
        let (origin, to) = (store_origin(), BucketName::parse(&self.to)?);
        let request = BucketRequest {
            entry: Entry::Store,
            ..BucketRequest::new(&origin, &to)
        };
        match uploads::abort(service, &request, &self.prefix).await {
            Err(error) if error.code() == Code::NoSuchBucket => Ok(()),
            aborted => aborted,
        }
    }
}

impl Recovery {
    /// Prepares recoveries from the targets that `backups` can reach.
    #[must_use]
    pub fn new(backups: Arc<Backups>) -> Self {
        Self {
            backups,
            open: Mutex::default(),
        }
    }

    async fn open(
        &self,
        work: &Work<'_>,
        specification: &Specification,
    ) -> Result<BackupContents, BackupError> {
        let TargetChoice::Known(name) = specification.target.clone() else {
            return Err(BackupError::Invalid("the job has no target".to_owned()));
        };
        let sealed = work.data(0).await?;
        let keys = if sealed.is_empty() {
            None
        } else {
            Some(work.service.identities.open_foreign(&name, sealed).await?)
        };
        let access = TargetAccess {
            name,
            location: specification.location.clone(),
            keys,
        };
        self.backups
            .contents(&access, specification.backup.as_deref())
            .await
    }
}

/// Finds or creates the destination. Each step checks it again, because its name can change hands.
async fn begin_step(
    work: &Work<'_>,
    backup: &BackupContents,
    from: &Cursor,
) -> Result<Arc<RecoveryStep>, S3Error> {
    let (service, specification) = (work.service, work.specification::<Specification>()?);
    let (original, settings) = specification.original(backup).await?;
    let (origin, to) = (store_origin(), BucketName::parse(&specification.to)?);
    if work.dry_run.is_none() && from.after.is_empty() && service.bucket(&to).await?.is_none() {
        specification
            .check_destination(service, work.origin, &original, None)
            .await?;
        match service.recreate_bucket(&to, &original, &settings).await {
            Err(error) if error.code() == Code::BucketAlreadyExists => {}
            created => created?,
        }
    }
    let access = match service.open_bucket(&BucketRequest::new(&origin, &to)).await {
        Err(error) if error.code() == Code::NoSuchBucket && work.dry_run.is_some() => None,
        opened => Some(opened?.for_store()),
    };
    let existing = access.as_ref().map(|access| access.bucket());
    specification
        .check_destination(service, work.origin, &original, existing)
        .await?;
    Ok(Arc::new(RecoveryStep {
        work: Arc::clone(work.shared),
        specification,
        store: Arc::clone(&backup.store),
        original,
        access,
        began_ms: from.began_ms,
    }))
}

/// Recovers the keys of at most one page.
async fn recover_page(
    work: &Work<'_>,
    backup: &BackupContents,
    from: &Cursor,
) -> Result<Step, S3Error> {
    let step = begin_step(work, backup, from).await?;
    let page = step
        .specification
        .keys(backup, step.original.id, &from.after)
        .await?;
    let task = |one: &wire::ListedVersion| {
        // A whole chunk is in memory, also as plaintext, besides the buffers of the upload.
        let load = Load::of_chunk(3 * one.length.min(CHUNK_LEN_DEFAULT));
        Task::new(load, Arc::clone(&step).recover(one.key.clone()))
    };
    let results = work
        .window
        .run(&page.versions, work.admission(), task, Result::is_err)
        .await;
    let is_done = !page.truncated && results.len() == page.versions.len();
    let (mut cursor, mut tally) = (Cursor::default(), Tally::default());
    cursor.began_ms = from.began_ms;
    for (listed, result) in page.versions.iter().zip(results) {
        let done = match result {
            Ok(done) => done,
            Err(error) if cursor.after.is_empty() => return Err(error),
            Err(_) => return Step::interrupted(&cursor, tally),
        };
        tally.objects += done.objects;
        tally.bytes += done.bytes;
        tally.skipped += done.skipped;
        tally.failures.extend(done.failures);
        tally.changes.extend(done.changes);
        cursor.after = String::from_utf8_lossy(&listed.key).into_owned();
    }
    if is_done {
        return Ok(Step::done(tally));
    }
    // This pauses for the share of the job.
    work.goes_on().await;
    Step::onward(&cursor, tally)
}

/// Leaves the job to whichever gateway finds the target first.
fn await_target(work: &Work<'_>, mut cursor: Cursor, why: String) -> Result<Step, S3Error> {
    let (now_ms, mut random) = (work.service.clock.wall(), [0]);
    if now_ms.abs_diff(*cursor.absent_since_ms.get_or_insert(now_ms)) >= ABSENT_MAX_MS {
        return Err(refusal(why));
    }
    // A rest discards the counts and the failures, so the keys are compared again from the start.
    cursor.after.clear();
    work.service.entropy.fill(&mut random);
    let until_ms = now_ms + u64::from(u8::from_be_bytes(random)) * REST_UNIT_MS;
    Step::rest(&cursor, Timestamp::from_millis(until_ms), Tally::default())
}

#[boxed]
impl Kind for Recovery {
    fn name(&self) -> &'static str {
        "backup-recover"
    }

    fn operator_action(&self) -> Option<OperatorAction> {
        Some(OperatorAction::ControlBackups)
    }

    fn has_dry_run(&self) -> bool {
        true
    }

    fn changes_objects(&self) -> bool {
        true
    }

    fn exclusive_keys(&self, specification: &Value) -> Option<Destination> {
        let Specification { to, prefix, .. } = Specification::deserialize(specification).ok()?;
        Some(Destination { bucket: to, prefix })
    }

    fn cancellation_problem(&self) -> Option<&'static str> {
        Some("objects can be missing or outdated until the recovery is repeated")
    }

    async fn prepare(
        &self,
        service: &Service,
        submission: &Submission<'_>,
    ) -> Result<Prepared, S3Error> {
        let mut asked: Specification = submission.read()?;
        if asked.to.is_empty() {
            asked.to.clone_from(&asked.bucket);
        }
        // No policy applies to a recovery, so these options would read or replace any object.
        if (asked.overwrite || asked.to != asked.bucket) && !submission.origin.user.is_operator() {
            let message =
                "Only the root user may overwrite objects, or recover them into another bucket.";
            return Err(S3Error::because(Code::AccessDenied, message));
        }
        let to = BucketName::parse(&asked.to)?;
        if to.snapshot().is_some() {
            return Err(refusal("a snapshot cannot be the destination".to_owned()));
        }
        let access = self
            .backups
            .access(asked.target.clone())
            .await
            .map_err(job_error)?;
        let backup = self
            .backups
            .contents(&access, asked.backup.as_deref())
            .await
            .map_err(job_error)?;
        let (original, settings) = asked.original(&backup).await?;
        asked.check_prefix(&backup, original.id).await?;
        let existing = service.bucket(&to).await?;
        asked
            .check_destination(service, submission.origin, &original, existing.as_ref())
            .await?;
        if let Some(existing) = &existing {
            service
                .check_inheritance(&original, &settings, existing)
                .await?;
        }
        let sealed = match &access.keys {
            Some(keys) => service.identities.seal_foreign(&access.name, keys).await?,
            None => Bytes::new(),
        };
        let stored = Specification {
            target: TargetChoice::Known(access.name),
            location: access.location,
            backup: Some(backup.id),
            damaged: backup.is_damaged,
            ..asked
        };
        Prepared::of(sealed, &stored)
    }

    async fn warning(&self, service: &Service, prepared: &Submission<'_>) -> Option<String> {
        let Specification { to, damaged, .. } = prepared.read().ok()?;
        let mut warnings = Vec::new();
        if damaged {
            warnings.push("The backup is damaged, so objects can fail that a dry run lists. `cairn backup list` shows the other backups.");
        }
        if let Ok(Some(bucket)) = service.bucket(&BucketName::parse(&to).ok()?).await
            && let Ok(settings) = service.settings(&bucket).await
            && settings.has_public_policy()
        {
            warnings
                .push("The bucket has a public policy, which can expose the recovered objects.");
        }
        (!warnings.is_empty()).then(|| warnings.join(" "))
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        // The first step does not wait for other recoveries of the same keys.
        let Some(mut cursor) = work.cursor::<Cursor>()? else {
            return Step::onward(&Cursor::default(), Tally::default());
        };
        if cursor.began_ms == 0 {
            cursor.began_ms = work.service.metadata_time().await?;
            return Step::onward(&cursor, Tally::default());
        }
        let (specification, job) = (
            work.specification()?,
            (work.submitted, work.name.to_owned()),
        );
        let kept = lock(&self.open).remove(&job);
        let mut opened = match kept {
            Some(backup) => Ok(backup),
            None => self.open(work, &specification).await,
        };
        let step = match &opened {
            Ok(backup) => recover_page(work, backup, &cursor).await,
            Err(BackupError::Absent(why)) => await_target(work, cursor, why.clone()),
            Err(error) => Err(job_error(error.clone())),
        };
        if work.dry_run.is_some() {
            return step;
        }
        if step
            .as_ref()
            .map_or_else(may_pass, |step| !matches!(step.next, Next::Done))
        {
            // An open backup refuses a directory that was mounted again as another device.
            if let (Err(_), Ok(backup)) = (&step, &mut opened)
                && let Ok(reopened) = self.open(work, &specification).await
            {
                if work.failed > 0 {
                    backup.store.record_damage().await;
                }
                *backup = reopened;
            }
            let mut open = lock(&self.open);
            if open.len() >= OPEN_MAX {
                open.pop_first();
            }
            open.extend(opened.ok().map(|backup| (job, backup)));
        } else {
            let is_flawless = work.failed == 0
                && step
                    .as_ref()
                    .is_ok_and(|step| step.tally.failures.is_empty());
            if !is_flawless && let Ok(backup) = opened {
                backup.store.record_damage().await;
            }
            specification.abort_uploads(work.service).await?;
        }
        step
    }

    async fn clean_up(&self, service: &Service, job: &CancelledJob<'_>) -> Result<(), S3Error> {
        lock(&self.open).clear();
        match Specification::deserialize(job.specification) {
            Ok(own) if !job.remains.is_continued(&own.prefix) => own.abort_uploads(service).await,
            Ok(_) | Err(_) => Ok(()),
        }
    }
}
