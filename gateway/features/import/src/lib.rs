//! Copies a bucket from another S3 store: a kind of job.
//!
//! ```text
//!   survey     archived versions and unreadable tags refuse the import before any change
//!   begin      the bucket with its encryption and versioning; in a live import, with all settings that clients notice
//!   objects    keys in order, in a moving window ──> versions from the oldest on ──> what is missing
//!   check      the newest versions once more, if there are versions: some stores do not list them completely
//!   settings   those that the bucket still lacks
//! ```
//!
//! An imported version keeps the time at which the other store wrote it. This time, the length and the ETag show what
//! an earlier step or import has transferred, so the cursor is only the last key that is complete. The upload of an
//! object in parts goes on where it was interrupted.
//!
//! An import needs an operator action. The secret key for the other store is encrypted like those of users, and
//! belongs to the data of the job, which cannot be read.
//!
//! [`import_iam`] is no job. It creates the users and policies of a MinIO through the IAM API.

mod annotations;
mod blocked;
mod bucket;
mod compare;
mod conditions;
mod deletions;
mod dry_run;
mod encryption;
mod handover;
mod healing;
mod hidden_keys;
mod history;
mod iam;
mod import_all;
pub mod import_iam;
mod later;
mod live;
mod minio_buckets;
mod missing;
mod object;
mod omissions;
mod partial;
mod parts;
mod pass_on;
mod plan;
mod record;
mod recovery;
mod renewal;
mod settings;
mod step;
mod survey;
mod tags;
mod takeover;
mod troubles;
mod uploads;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use cairn_api::imports::usual_region;
use cairn_boxed::boxed;
use cairn_identity::{ForeignKeys, OperatorAction};
use cairn_job_runner::{
    CancelledJob, Destination, Failure, Kind, Prepared, Step, Submission, Tally, Work,
};
use cairn_jobs::Notifications;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_remote::s3::{Address, Keys, Listing, LocalStore, Store, thumbprint};
use cairn_s3::client::StoredVersion;
use cairn_s3::sigv4::SecretKey;
use cairn_s3::{BucketName, Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_world::{CheckedFaults, Clock, lock};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::bucket::{Bucket, ClientObjectSearch, ClientObjects};
pub use self::compare::Compare;
use self::encryption::MissingKeys;
pub use self::iam::{iam_name_digest, record_imported_iam, removed_iam};
pub use self::import_all::MovedBuckets;
use self::later::Changed;
use self::live::Known;
pub use self::minio_buckets::{
    MeaningChange, change_bucket_policy, policy_for_minio_clients, policy_from_minio_client,
    sees_bucket_from_minio,
};
use self::object::{Moved, Transfer};
use self::omissions::{BucketOmissions, FailedObjects, Pass};
pub use self::omissions::{accept_omissions, list_omissions, record_omissions};
pub use self::pass_on::PassedOn;
use self::record::{ImportRecord, SourceId};
pub use self::recovery::Recovery;
use self::settings::SourceBucket;
use self::step::ImportStep;
use self::survey::Survey;
pub use self::takeover::MINIO_VOLUME;
use self::troubles::{Troubles, may_pass};

/// When a live import tries the objects again that could not be transferred.
const AGAIN_AFTER_MS: u64 = 3_600 * 1_000;

/// What the operator of a gateway has decided about imports.
#[derive(Clone, Copy, Debug)]
pub struct ImportSettings {
    /// Whether imports may read from stores with private addresses, or on this machine.
    pub allows_private: bool,
    /// Whether the gateway serves websites.
    pub serves_websites: bool,
}

/// The kind of job.
#[derive(Debug)]
pub struct Import {
    /// The live imports that are blocked.
    pub faults: Arc<CheckedFaults>,
    clock: Arc<dyn Clock>,
    settings: ImportSettings,
    notifications: Arc<Notifications>,
    /// The live imports for which requests have asked, by the names of their jobs.
    live: Mutex<BTreeMap<String, Known>>,
    /// What was changed here in the buckets of the jobs, as far as it is known.
    changed: Mutex<BTreeMap<String, Arc<Changed>>>,
    troubles: Troubles,
    /// The volume of MinIO on which the server has started.
    volume: OnceLock<Arc<dyn LocalStore>>,
}

/// What an import is to do. The secret key and the session token are only in the submitted form.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Specification {
    /// The URL of the other store, or [`MINIO_VOLUME`].
    from: String,
    /// The bucket there.
    bucket: String,
    /// The bucket here. Without a name, it has the same one.
    #[serde(default)]
    to: String,
    /// The beginning of the keys to import.
    #[serde(default)]
    prefix: String,
    /// Whether applications use the bucket during the import. Objects that are not there yet are then read from the
    /// other store.
    #[serde(default)]
    live: bool,
    /// Whether versions that were deleted here since an earlier import are copied again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    restore_deleted: bool,
    /// Whether `import-delete` may delete objects although the source lists nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    allow_empty: bool,
    /// Whether the prefix of `import-delete` is meant to select more than a folder. Only the submission reads this.
    #[serde(default, skip_serializing)]
    plain_prefix: bool,
    /// Whether the bucket takes the place of a bucket on MinIO's volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    takeover: bool,
    #[serde(default, rename = "early", skip_serializing_if = "Option::is_none")]
    preparation: Option<TakeoverPreparation>,
    #[serde(default = "usual_region")]
    region: String,
    /// The SHA-1 fingerprints of certificates that are trusted besides those of public authorities.
    #[serde(default)]
    thumbprints: Vec<String>,
    #[serde(default, skip_serializing_if = "MissingKeys::is_default")]
    missing_keys: MissingKeys,
    access_key: String,
    #[serde(default, skip_serializing)]
    secret_key: Option<String>,
    #[serde(default, skip_serializing)]
    session_token: Option<String>,
}

/// When the bucket of a takeover is prepared.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum TakeoverPreparation {
    /// By [`Import::take_over`]. This is the default, and the aliases are the names in jobs of release 0.3.0.
    #[serde(alias = "basic", alias = "with-lifecycle")]
    AtStart,
    /// By the job, because the bucket was removed after its takeover.
    InFirstStep,
}

impl Specification {
    fn source_id(&self) -> SourceId {
        SourceId::new(&self.from, &self.bucket)
    }

    /// Returns the command that submits this import.
    fn command(&self) -> String {
        let mut command = format!(
            "cairn admin import --from {} --bucket {} --to {}",
            self.from, self.bucket, self.to
        );
        let options = [("--prefix", &self.prefix), ("--region", &self.region)];
        let thumbprints = self.thumbprints.iter().map(|one| ("--thumbprint", one));
        for (option, value) in options.into_iter().chain(thumbprints) {
            if !value.is_empty() && (option != "--region" || *value != usual_region()) {
                let quoted = value.replace('\'', r#"'"'"'"#);
                command = format!("{command} {option} '{quoted}'");
            }
        }
        command
    }

    fn recreates_bucket(&self) -> bool {
        self.takeover && self.preparation == Some(TakeoverPreparation::InFirstStep)
    }

    /// Reads the specification of a job.
    fn stored(document: &Value) -> Result<Self, S3Error> {
        Self::deserialize(document).map_err(|error| {
            let message = format!("the specification of an import cannot be read: {error}");
            S3Error::because(Code::InternalError, message)
        })
    }
}

/// The stored cursor of an import.
#[derive(Deserialize)]
#[serde(untagged)]
enum Phase {
    Survey(Survey),
    Transfer(Cursor),
}

/// Where a step of the transfer begins.
#[derive(Serialize, Deserialize)]
struct Cursor {
    /// The last key that is complete.
    after: String,
    /// Whether the other bucket has versions.
    has_versions: bool,
    /// Whether all versions that are listed were transferred, and the listed objects are checked now. Some stores leave
    /// out keys at the end of a page of versions.
    #[serde(default)]
    checks: bool,
    /// Whether some objects could not be transferred.
    #[serde(default)]
    has_failures: bool,
    /// Whether all keys that S3 sorts before `after` are complete. Earlier releases went by the order of the other
    /// store.
    #[serde(default)]
    is_sorted: bool,
    /// Whether the import has not enabled the versioning of the bucket, and so must not suspend it.
    #[serde(default)]
    kept_versions: bool,
    /// The settings that the first step has dealt with. Clients may change them from then on.
    #[serde(default)]
    applied: Vec<String>,
    /// Whether the source of a live import had objects at the start.
    #[serde(default)]
    had_objects: bool,
    #[serde(default)]
    search: ClientObjectSearch,
    #[serde(default)]
    failed: FailedObjects,
    /// When the import began, by the clock of the source. MinIO's volume has no clock.
    #[serde(default)]
    source_began_ms: Option<u64>,
    /// The latest time among the listed versions.
    #[serde(default)]
    latest_listed_ms: u64,
    /// The keys that the source has listed so far. Earlier releases did not count them.
    #[serde(default)]
    listed_keys: Option<u64>,
}

impl Cursor {
    fn new(has_versions: bool) -> Self {
        Self {
            after: String::new(),
            has_versions,
            checks: false,
            has_failures: false,
            is_sorted: true,
            kept_versions: !has_versions,
            applied: Vec::new(),
            had_objects: false,
            search: ClientObjectSearch::default(),
            failed: FailedObjects::default(),
            source_began_ms: None,
            latest_listed_ms: 0,
            listed_keys: Some(0),
        }
    }

    /// Returns the cursor for another pass over all objects.
    fn again(&self) -> Self {
        Self {
            kept_versions: self.kept_versions,
            applied: self.applied.clone(),
            had_objects: self.had_objects,
            source_began_ms: self.source_began_ms,
            ..Self::new(self.has_versions)
        }
    }

    /// Returns whether the next page has versions instead of objects.
    fn lists_versions(&self) -> bool {
        self.has_versions && !self.checks
    }

    /// Returns the place, which changes whenever the import gets on.
    fn place(&self) -> (bool, String) {
        (self.checks, self.after.clone())
    }

    /// Returns the cursor for a step of this release. Beginning again costs little, because nothing is transferred
    /// twice.
    fn sorted(mut self) -> Self {
        if !self.is_sorted && !self.lists_versions() {
            self.after.clear();
        }
        self.is_sorted = true;
        self
    }
}

impl Import {
    /// Prepares imports. `notifications` are the targets that imported buckets can name.
    #[must_use]
    pub fn new(
        settings: ImportSettings,
        clock: &Arc<dyn Clock>,
        notifications: &Arc<Notifications>,
    ) -> Self {
        Self {
            clock: Arc::clone(clock),
            settings,
            notifications: Arc::clone(notifications),
            live: Mutex::default(),
            changed: Mutex::default(),
            troubles: Troubles::new(clock),
            volume: OnceLock::new(),
            faults: Arc::default(),
        }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.clock.wall())
    }

    fn clock(&self) -> Arc<dyn Clock> {
        Arc::clone(&self.clock)
    }

    fn store(&self, from: &Specification, keys: &ForeignKeys) -> Result<Store, S3Error> {
        let address = Address {
            url: &from.from,
            region: &from.region,
            access_key: keys.access_key().unwrap_or(&from.access_key),
            session_token: keys.session_token(),
            thumbprints: &from.thumbprints,
        };
        let secret = SecretKey::new(keys.secret_key());
        Store::new(address, secret, self.settings.allows_private, self.clock())
    }

    /// Returns the store of a job whose data is `sealed`.
    async fn open_store(
        &self,
        service: &Service,
        from: &Specification,
        sealed: Bytes,
    ) -> Result<Store, S3Error> {
        if from.from == MINIO_VOLUME {
            return self.volume_store();
        }
        let keys = service.identities.open_foreign(&from.access_key, sealed);
        self.store(from, &keys.await?)
    }

    /// Transfers objects until all are there or the step is over. Returns whether all are there.
    async fn objects(
        &self,
        step: &Arc<ImportStep>,
        bucket: Bucket<'_>,
        cursor: &mut Cursor,
        tally: &mut Tally,
    ) -> Result<bool, S3Error> {
        let (work, transfer) = (step.work.work(), &step.transfer());
        loop {
            let page = keys(transfer, &step.specification.prefix, cursor).await?;
            let mut rest = page.keys.as_slice();
            while !rest.is_empty() {
                let mut moved = step.transfer_keys(rest, cursor).await;
                if !step.has_progressed() {
                    let errors = rest.iter().zip(&mut moved).filter_map(|(versions, moved)| {
                        Some((versions.first()?.key.as_str(), moved.error.as_mut()?))
                    });
                    let errors = errors.collect();
                    self.troubles
                        .judge_keys(work.name, &step.store, &step.specification, errors)
                        .await;
                }
                let error = moved.iter().find_map(passing_error);
                let later = rest.get(moved.len()..).unwrap_or_default();
                count(transfer, tally, cursor, rest, moved);
                if let Some(error) = error {
                    return Err(error);
                }
                rest = later;
                if !work.goes_on().await {
                    return Ok(false);
                }
            }
            if page.is_end {
                if cursor.checks || !cursor.has_versions {
                    bucket.note_emptied_source(cursor, tally).await?;
                    step.hand_over_at_end(cursor).await?;
                    return Ok(true);
                }
                cursor.after.clear();
                cursor.checks = true;
            }
        }
    }

    /// Returns what was changed here in the bucket of a job. Only a few jobs work at the same time.
    fn changed(&self, job: &str) -> Arc<Changed> {
        let mut known = lock(&self.changed);
        known.retain(|name, changed| name == job || Arc::strong_count(changed) > 1);
        Arc::clone(known.entry(job.to_owned()).or_default())
    }

    async fn work_on(&self, work: &Work<'_>, step: &Arc<ImportStep>) -> Result<Step, S3Error> {
        let specification = &step.specification;
        let (cursor, mut survey) = match work.cursor()? {
            Some(Phase::Transfer(cursor)) => (Some(cursor), Survey::default()),
            Some(Phase::Survey(survey)) => (None, survey),
            None => (None, Survey::default()),
        };

        let bucket = Bucket {
            service: work.service,
            origin: work.origin,
            job: work.name,
            source: SourceBucket {
                store: &step.store,
                name: &specification.bucket,
            },
            source_id: &specification.source_id(),
            to: &step.to,
            omissions: BucketOmissions {
                service: work.service,
                specification,
                job: work.name,
            },
            serves_websites: self.settings.serves_websites,
            notifications: &self.notifications,
            is_live: specification.live,
            client_objects: ClientObjects::Unknown,
        };
        let prefix = &specification.prefix;
        let cursor = match cursor {
            Some(cursor) => cursor.sorted(),
            None if work.dry_run.is_some()
                || specification.takeover && !specification.recreates_bucket() =>
            {
                Cursor::new(bucket.source.has_versions().await?)
            }
            // This is a step of its own. A repetition could not tell how the bucket was before, and a live import has to
            // serve requests while it waits for another import.
            None => {
                if step.store.local().is_none() {
                    let has_versions = bucket.source.has_versions().await?;
                    if !survey.advance(work, step, has_versions).await? {
                        return Step::onward(&survey, Tally::default());
                    }
                }
                if !specification.takeover {
                    bucket.record_old_takeover().await?;
                    if bucket.is_unlinked().await? {
                        live::refuse_if_outdated(work, specification).await?;
                    }
                }
                let mut cursor = if specification.live || specification.takeover {
                    bucket.prepare_for_clients().await?
                } else {
                    bucket.prepare(prefix).await?
                };
                cursor.source_began_ms = step.store.first_response_ms();
                step.hand_over_at_start(&cursor).await?;
                return Step::onward(&cursor, Tally::default());
            }
        };
        if work.dry_run.is_some() {
            return step.transfer().dry_run(work, prefix, cursor).await;
        }
        if bucket.is_unlinked().await? {
            live::refuse_if_outdated(work, specification).await?;
            bucket.link_old_store(cursor.has_versions).await?;
        }
        // A takeover, and a job of an earlier release, have not done this in their first step.
        step.hand_over_at_start(&cursor).await?;
        self.transfer_and_finish(work, step, bucket, cursor).await
    }

    async fn transfer_and_finish(
        &self,
        work: &Work<'_>,
        step: &Arc<ImportStep>,
        bucket: Bucket<'_>,
        mut cursor: Cursor,
    ) -> Result<Step, S3Error> {
        let (specification, prefix) = (&step.specification, &step.specification.prefix);
        let (mut tally, begun) = (Tally::default(), cursor.place());
        let transferred = self.objects(step, bucket, &mut cursor, &mut tally).await;
        cursor.failed.add(&tally.failures);
        let failed = work.failed + tally.failures.len() as u64;
        let objects =
            |pass, cursor: &Cursor| bucket.omissions.of_objects(pass, &cursor.failed, failed);
        let ended = match transferred {
            Ok(false) => return Step::onward(&cursor, tally),
            Ok(true) if specification.live && cursor.has_failures => {
                let objects = objects(Pass::Resting, &cursor);
                bucket
                    .omissions
                    .record(Pass::Resting, objects, Vec::new())
                    .await?;
                // Applications still read these objects from the other store, so the import must not end.
                let cursor = cursor.again();
                let again = self.clock.wall().saturating_add(AGAIN_AFTER_MS);
                return Step::rest(&cursor, Timestamp::from_millis(again), tally);
            }
            Ok(true) if prefix.is_empty() => match bucket.search(work, &mut cursor.search).await {
                Ok(ClientObjects::Unknown) => return Step::onward(&cursor, tally),
                Ok(client_objects) => {
                    Bucket {
                        client_objects,
                        ..bucket
                    }
                    .finish(prefix, &cursor, objects(Pass::Imported, &cursor))
                    .await
                }
                Err(error) => Err(error),
            },
            Ok(true) => {
                bucket
                    .finish(prefix, &cursor, objects(Pass::Imported, &cursor))
                    .await
            }
            Err(error) => Err(error),
        };
        match ended {
            Ok(failures) => {
                tally.failures.extend(failures);
                Ok(Step::done(tally))
            }
            // What was transferred before the error counts.
            Err(_)
                if cursor.place() != begun
                    || !tally.changes.is_empty()
                    || step.has_progressed() =>
            {
                Step::interrupted(&cursor, tally)
            }
            Err(error) => Err(error),
        }
    }
}

/// Returns the next keys after the cursor. There is at least one unless these are the last.
async fn keys(transfer: &Transfer<'_>, prefix: &str, cursor: &Cursor) -> Result<Keys, S3Error> {
    if cursor.lists_versions() {
        let (store, after) = (transfer.store, cursor.after.as_str());
        return store.list_versions(transfer.from, prefix, after).await;
    }
    let list = Listing {
        prefix,
        delimiter: None,
        after: &cursor.after,
        limit: LIST_KEYS_MAX,
    };
    let page = transfer
        .store
        .list(transfer.from, list, cursor.has_versions);
    let page = page.await?;
    Ok(Keys {
        keys: page.versions.into_iter().map(|one| vec![one]).collect(),
        is_end: !page.is_truncated,
    })
}

/// Returns the versions of a key, from the oldest to the newest.
async fn versions_of(
    store: &Store,
    bucket: &str,
    key: &str,
    has_versions: bool,
) -> Result<Vec<StoredVersion>, S3Error> {
    if let Some(local) = store.local() {
        return local.versions(bucket, key).await;
    }
    if !has_versions {
        let list = Listing {
            prefix: key,
            delimiter: None,
            after: "",
            limit: 1,
        };
        let page = store.list(bucket, list, false).await?;
        let mut versions = page.versions;
        versions.retain(|version| version.key == key);
        return Ok(versions);
    }
    // Longer keys with the same beginning are listed too.
    let found = store.list_versions(bucket, key, "").await?;
    let is_own = |versions: &Vec<StoredVersion>| {
        let first = versions.first();
        first.is_some_and(|version| version.key == key)
    };
    let mut own = found.keys.into_iter().filter(is_own);
    Ok(own.next().unwrap_or_default())
}

/// Returns the error of a key that may succeed later.
fn passing_error(moved: &Moved) -> Option<S3Error> {
    moved.error.clone().filter(may_pass)
}

/// Counts the results of the leading keys, and moves the cursor up to the first error that may pass.
fn count(
    transfer: &Transfer<'_>,
    tally: &mut Tally,
    cursor: &mut Cursor,
    keys: &[Vec<StoredVersion>],
    results: Vec<Moved>,
) {
    let mut is_behind_error = false;
    for (versions, moved) in keys.iter().zip(results) {
        if passing_error(&moved).is_some() {
            is_behind_error = true;
            continue;
        }
        // This counts behind an error too, because the next try finds nothing to do for such a key.
        tally
            .changes
            .extend(transfer.displacement(versions, &moved));
        if let Some(last) = versions.last()
            && !is_behind_error
        {
            add(tally, cursor, transfer.to, versions, moved);
            cursor.after.clone_from(&last.key);
        }
    }
}

/// Counts what became of the versions of a key.
fn add(
    tally: &mut Tally,
    cursor: &mut Cursor,
    to: &BucketName,
    versions: &[StoredVersion],
    moved: Moved,
) {
    let times = versions.iter().map(|version| version.modified.millis());
    cursor.latest_listed_ms = times.fold(cursor.latest_listed_ms, u64::max);
    if !cursor.checks {
        cursor.listed_keys = cursor.listed_keys.map(|keys| keys + 1);
    }
    tally.objects += moved.objects;
    tally.bytes += moved.bytes;
    tally.skipped += moved.skipped;
    // The check tries existing objects again if their newest versions are missing.
    let is_checked = cursor.lists_versions()
        && !moved.has_all_versions
        && versions
            .last()
            .is_some_and(|newest| !newest.is_delete_marker);
    let error = moved.error.filter(|_| !is_checked);
    let is_incomplete = error.is_some() || moved.left.iter().any(|left| left.is_newest);
    cursor.has_failures |= is_incomplete;
    let Some(first) = versions.first() else {
        return;
    };
    let left = moved.left.into_iter();
    let left = left.map(|left| (left.version_id, left.error));
    for (version_id, error) in left.chain(error.map(|error| (None, error))) {
        tally.failures.push(Failure {
            bucket: to.as_str().to_owned(),
            key: first.key.clone(),
            version_id,
            error,
        });
    }
}

#[boxed]
impl Kind for Import {
    fn name(&self) -> &'static str {
        "import"
    }

    fn operator_action(&self) -> Option<OperatorAction> {
        Some(OperatorAction::ControlImports)
    }

    fn has_dry_run(&self) -> bool {
        true
    }

    fn changes_objects(&self) -> bool {
        true
    }

    fn keeps_counts_when_dropped(&self) -> bool {
        true
    }

    /// The first step of a live import makes the bucket serve requests. A takeover has done that before its job.
    fn has_urgent_start(&self, specification: &Value) -> bool {
        Specification::stored(specification)
            .is_ok_and(|stored| stored.live && (!stored.takeover || stored.recreates_bucket()))
    }

    /// Two imports of one key could both write a version, because no condition tells equal versions apart.
    fn exclusive_keys(&self, specification: &Value) -> Option<Destination> {
        let Specification { to, prefix, .. } = Specification::stored(specification).ok()?;
        Some(Destination { bucket: to, prefix })
    }

    /// The clean-up cannot rule this out: its search has a limit, a crash can interrupt it, and the bucket can be older than the job.
    fn cancellation_problem(&self) -> Option<&'static str> {
        Some("objects can be missing or outdated, unless another import has finished since")
    }

    async fn check_cancellation(
        &self,
        service: &Service,
        job: &str,
        specification: &Value,
    ) -> Result<(), S3Error> {
        live::check_cancellation(service, job, &Specification::stored(specification)?).await
    }

    async fn prepare(
        &self,
        service: &Service,
        submission: &Submission<'_>,
    ) -> Result<Prepared, S3Error> {
        let mut specification: Specification = submission.read()?;
        let secrets = specification.secrets()?;
        if specification.to.is_empty() {
            specification.to.clone_from(&specification.bucket);
        }
        let to = BucketName::parse(&specification.to)?;
        if specification.live && !specification.prefix.is_empty() {
            let message = "A live import is about the whole bucket, not about a prefix.";
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        if specification.live && !specification.restore_deleted {
            deletions::check_live(service, &to).await?;
        }
        if specification.from == MINIO_VOLUME {
            if !submission.origin.user.is_operator() {
                let message = "Only the root user may read MinIO's volume.";
                return Err(S3Error::because(Code::AccessDenied, message));
            }
            self.volume_store()?.check(&specification.bucket).await?;
            if specification.to == specification.bucket && service.bucket(&to).await?.is_none() {
                // A removed bucket is taken over again, so that its settings apply from the first request.
                specification.takeover = true;
                specification.live = specification.prefix.is_empty();
                specification.preparation = Some(TakeoverPreparation::InFirstStep);
            }
            // A job without data is stored in one entry, so a crash cannot leave half of it.
            return Prepared::of(Bytes::new(), &specification);
        }
        if specification.takeover {
            let message = "Only `cairn server --from-minio` begins a takeover.";
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        let thumbprints = specification.thumbprints.iter();
        let thumbprints: Result<_, S3Error> = thumbprints.map(|text| thumbprint(text)).collect();
        specification.thumbprints = thumbprints?;
        let sealed = service
            .identities
            .seal_foreign(&specification.access_key, &secrets)
            .await?;
        let store = self.store(&specification, &secrets)?;
        // A wrong address, key or bucket should not become known only when the job runs.
        store.check(&specification.bucket).await?;
        let (keys, bucket) = (specification.missing_keys, &specification.bucket);
        let source = SourceBucket {
            store: &store,
            name: bucket,
        };
        source
            .check_locks_are_readable(&specification.prefix)
            .await?;
        if !submission.is_dry_run {
            keys.prepare(service, &store, bucket, &specification.prefix)
                .await?;
        }
        Prepared::of(sealed, &specification)
    }

    async fn renew(
        &self,
        service: &Service,
        stored: &Value,
        submission: &Submission<'_>,
    ) -> Result<Option<Bytes>, S3Error> {
        self.renewed_keys(
            service,
            &Specification::stored(stored)?,
            &submission.read()?,
        )
        .await
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let specification: Specification = work.specification()?;
        let sealed = work.data(0).await?;
        let to = BucketName::parse(&specification.to)?;
        let shared = Arc::new(ImportStep {
            work: Arc::clone(work.shared),
            store: self
                .open_store(work.service, &specification, sealed)
                .await?,
            entry: specification
                .source_id()
                .entry(work.service, &to, work.name)
                .await?,
            handovers: ImportRecord::handovers(work.service, &to).await?,
            to,
            changed: self.changed(work.name),
            progressed: AtomicBool::new(false),
            specification,
        });
        if work.dry_run.is_some() {
            return self.work_on(work, &shared).await;
        }
        self.troubles.wait(work.name).await;
        let step = self.work_on(work, &shared).await;
        let step = self.troubles.end_step(work.name, &shared.store, step);
        step.map_err(|error| {
            shared
                .specification
                .ask_for_new_keys(&shared.store, None, error)
        })
    }

    async fn clean_up(&self, service: &Service, job: &CancelledJob<'_>) -> Result<(), S3Error> {
        let specification = Specification::stored(job.specification)?;
        let to = BucketName::parse(&specification.to)?;
        let request = specification
            .source_id()
            .request(service, job.origin, &to, job.name)
            .await?;
        let mut cleaned = uploads::abort(service, &request, &specification.prefix).await;
        cleaned = cleaned.and(deletions::note_cancellation(service, &specification, &to).await);
        if !job.remains.is_continued(&specification.prefix) {
            cleaned =
                cleaned.and(partial::hide(service, job, &request, &specification.prefix).await);
            let omissions = BucketOmissions {
                service,
                specification: &specification,
                job: job.name,
            };
            cleaned = cleaned.and(omissions.record_cancellation().await);
        }
        if specification.live {
            cleaned = cleaned.and(bucket::unlink_cancelled(service, &request).await);
        }
        match cleaned {
            // The import had not begun.
            Err(error) if error.code() == Code::NoSuchBucket => Ok(()),
            cleaned => cleaned,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_stored_takeover_of_a_removed_bucket_creates_the_bucket() {
        for (early, expected) in [("with-lifecycle", false), ("in-first-step", true)] {
            let stored = json!({
                "from": "minio-volume", "bucket": "a", "access_key": "", "takeover": true, "early": early,
            });
            assert_eq!(
                Specification::stored(&stored).unwrap().recreates_bucket(),
                expected
            );
        }
    }

    #[test]
    fn a_cursor_of_an_earlier_release_begins_again_unless_it_is_in_versions() {
        let earlier = |has_versions: bool, checks: bool| {
            let cursor = json!({
                "after": "a/x", "has_versions": has_versions, "checks": checks,
            });
            Cursor::deserialize(&cursor).unwrap().sorted().after
        };
        assert_eq!(earlier(false, false), "");
        assert_eq!(earlier(true, true), "");
        assert_eq!(earlier(true, false), "a/x");
        let mut cursor = Cursor::new(false);
        cursor.after = "a/x".to_owned();
        assert_eq!(cursor.sorted().after, "a/x");
    }

    #[test]
    fn the_secret_key_is_not_stored_with_the_specification() {
        let document = json!({
            "from": "https://a", "bucket": "b", "access_key": "AK", "secret_key": "SK", "session_token": "SK-T",
        });
        let specification = Specification::deserialize(&document).unwrap();
        assert_eq!(
            specification.secrets().unwrap().session_token(),
            Some("SK-T")
        );
        let stored = serde_json::to_string(&specification).unwrap();
        assert!(!stored.contains("SK") && !stored.contains("secret_key"));
    }

    #[test]
    fn a_thumbprint_can_have_colons() {
        let digits = "9B6FC6BAD087363B3EA74547C384D06C73154042";
        let pairs: Vec<&str> = (0..20).map(|at| &digits[2 * at..2 * at + 2]).collect();
        assert_eq!(thumbprint(&pairs.join(":")).unwrap(), digits);
        assert_eq!(thumbprint(digits).unwrap(), digits);
        for wrong in ["", &digits[1..], &digits.replace('9', "x")] {
            assert!(thumbprint(wrong).is_err(), "{wrong}");
        }
    }
}
