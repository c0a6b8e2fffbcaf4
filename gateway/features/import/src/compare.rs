//! Compares a bucket with the one in another store, after an import: a kind of job.
//!
//! ```text
//!   keys there ─┐                 ┌─ versions ──> time, order
//!               ├─> each key ─────┤
//!   keys here ──┘                 └─ each pair ─> headers, tags, lock, encryption, and every byte from both stores
//! ```
//!
//! Each difference is a failure of the job. What applications have written here is no difference, but an imported object that
//! the source no longer has is. The comparison changes nothing. A second kind of job walks the same keys and deletes such objects.

mod contents;
mod here;
mod matching;
mod settings;
mod withdrawn;

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::window::Task;
use cairn_identity::OperatorAction;
use cairn_job_runner::{
    Effect, Failure, Kind, ObjectChange, Prepared, Repetition, SharedWork, Step, Submission, Tally,
    Work,
};
use cairn_jobs::Notifications;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_model::object_lock::RetentionClock;
use cairn_remote::s3::{Listing, Store};
use cairn_s3::client::StoredVersion;
use cairn_s3::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_service::access::{BucketRequest, Entry, Listed};
use cairn_service::{BucketAccess, Service};
use serde::{Deserialize, Serialize};

use self::matching::{Finding, Matched, match_versions};
use super::handover::Handovers;
use super::history::{Held, is_alike};
use super::omissions::{BucketOmissions, FailedObjects, Pass};
use super::record::ImportRecord;
use super::step::load_of;
use super::troubles::{Troubles, repeat};
use super::{Import, MINIO_VOLUME, Specification, hidden_keys, may_pass};

/// The kind of job.
#[derive(Debug)]
pub struct Compare {
    import: Arc<Import>,
    purpose: Purpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Compare,
    /// `import --delete`.
    Delete,
}

/// Where a step begins.
#[derive(Debug, Serialize, Deserialize)]
struct Cursor {
    /// The last key that was compared.
    after: String,
    /// Whether the other bucket has versions.
    has_versions: bool,
    #[serde(default)]
    failed: FailedObjects,
    /// The keys that the source has listed so far. Earlier releases did not count them.
    #[serde(default)]
    listed_keys: Option<u64>,
}

/// Some keys of one store, in order, with their versions from the oldest to the newest.
#[derive(Debug)]
struct Keys<T> {
    keys: BTreeMap<String, Vec<T>>,
    /// Whether no other keys follow.
    is_end: bool,
}

impl<T> Keys<T> {
    fn unread() -> Self {
        Self {
            keys: BTreeMap::new(),
            is_end: false,
        }
    }

    /// Returns whether the next keys have to be read.
    fn is_read(&self) -> bool {
        self.is_end || !self.keys.is_empty()
    }

    /// Returns the last key, unless it is the last of all.
    fn bound(&self) -> Option<&String> {
        let last = self.keys.last_key_value().filter(|_| !self.is_end);
        last.map(|(key, _)| key)
    }
}

/// A key with its versions in both stores, from the oldest to the newest.
#[derive(Clone)]
struct Key {
    key: String,
    there: Vec<StoredVersion>,
    here: Vec<Held>,
}

/// Takes the keys of which both stores are known.
fn take_known(there: &mut Keys<StoredVersion>, here: &mut Keys<Held>) -> Vec<Key> {
    let bound = [there.bound(), here.bound()];
    let bound = bound.into_iter().flatten().min().cloned();
    let is_known = |key: &String| bound.as_ref().is_none_or(|bound| key <= bound);
    let mut known: BTreeMap<String, Key> = BTreeMap::new();
    let new = |key: &String| Key {
        key: key.clone(),
        there: Vec::new(),
        here: Vec::new(),
    };
    for (key, versions) in there.keys.extract_if(.., |key, _| is_known(key)) {
        known.entry(key).or_insert_with_key(new).there = versions;
    }
    for (key, versions) in here.keys.extract_if(.., |key, _| is_known(key)) {
        known.entry(key).or_insert_with_key(new).here = versions;
    }
    known.into_values().collect()
}

/// What the tasks of one step share.
struct Comparison {
    purpose: Purpose,
    work: Arc<SharedWork>,
    specification: Specification,
    store: Store,
    to: BucketName,
    entry: Entry,
    access: BucketAccess,
    now: Timestamp,
    retention_clock: RetentionClock,
    has_other_sources: bool,
    /// The error with which the job ends if it finds an object to delete.
    refusal: Option<S3Error>,
    handovers: Handovers,
}

/// What the comparison of a key has found.
#[derive(Debug, Default)]
struct Compared {
    tally: Tally,
    /// Why the key could not be compared now.
    trouble: Option<S3Error>,
}

impl Compare {
    /// Prepares comparisons, which read from other stores as imports do.
    #[must_use]
    pub fn new(import: Arc<Import>) -> Self {
        Self {
            import,
            purpose: Purpose::Compare,
        }
    }

    /// Prepares the jobs that delete the imported objects that their source no longer has.
    #[must_use]
    pub fn deleting(import: Arc<Import>) -> Self {
        Self {
            import,
            purpose: Purpose::Delete,
        }
    }
}

impl Comparison {
    fn service(&self) -> &Service {
        self.work.work().service
    }

    fn source_bucket(&self) -> &str {
        &self.specification.bucket
    }

    /// Reads the next keys of the other store.
    async fn there(&self, cursor: &Cursor) -> Result<Keys<StoredVersion>, S3Error> {
        if cursor.has_versions {
            let listed = self.store.list_versions(
                self.source_bucket(),
                &self.specification.prefix,
                &cursor.after,
            );
            let listed = listed.await?;
            let first = |versions: &Vec<StoredVersion>| versions.first().map(|one| one.key.clone());
            let keys = listed.keys.into_iter();
            return Ok(Keys {
                keys: keys
                    .filter_map(|versions| Some((first(&versions)?, versions)))
                    .collect(),
                is_end: listed.is_end,
            });
        }
        let list = Listing {
            prefix: &self.specification.prefix,
            delimiter: None,
            after: &cursor.after,
            limit: LIST_KEYS_MAX,
        };
        let page = self.store.list(self.source_bucket(), list, false).await?;
        let objects = page.versions.into_iter();
        Ok(Keys {
            keys: objects.map(|one| (one.key.clone(), vec![one])).collect(),
            is_end: !page.is_truncated,
        })
    }

    /// Looks for a key that the other store has not listed. Some stores leave out keys of buckets with versions.
    async fn look_there(
        &self,
        key: &str,
        has_versions: bool,
    ) -> Result<Vec<StoredVersion>, S3Error> {
        if !has_versions {
            return Ok(Vec::new());
        }
        let listed = self
            .store
            .list_versions(self.source_bucket(), key, "")
            .await?;
        let is_own = |versions: &Vec<StoredVersion>| {
            let first = versions.first();
            first.is_some_and(|version| version.key == key)
        };
        let mut keys = listed.keys.into_iter();
        Ok(keys.find(is_own).unwrap_or_default())
    }

    fn failure(&self, key: &str, version: Option<&str>, error: S3Error) -> Failure {
        Failure {
            bucket: self.to.as_str().to_owned(),
            key: key.to_owned(),
            version_id: version.map(str::to_owned),
            error,
        }
    }

    fn change(&self, key: &str, effect: Effect) -> ObjectChange {
        ObjectChange {
            bucket: self.to.as_str().to_owned(),
            key: key.to_owned(),
            version_id: None,
            to: None,
            effect,
        }
    }

    async fn key(&self, key: &Key, has_versions: bool) -> Compared {
        let mut compared = Compared::default();
        let looked;
        let there = if key.there.is_empty() {
            match self.look_there(&key.key, has_versions).await {
                Ok(found) => {
                    looked = found;
                    &looked
                }
                Err(error) => {
                    compared.trouble = Some(error);
                    return compared;
                }
            }
        } else {
            &key.there
        };
        let matched = match self.purpose {
            Purpose::Compare => match_versions(there, &key.here, has_versions),
            Purpose::Delete => Matched::default(),
        };
        compared.tally.skipped = matched.only_here;
        if self.purpose == Purpose::Compare && !has_versions {
            compared.tally.failures.extend(self.conflict(key));
        }
        match self
            .withdrawn(key, there, has_versions, &mut compared.tally)
            .await
        {
            Ok(()) => {}
            Err(error) if may_pass(&error) || self.refusal.as_ref() == Some(&error) => {
                compared.trouble = Some(error)
            }
            Err(error) => compared
                .tally
                .failures
                .push(self.failure(&key.key, None, error)),
        }
        for finding in matched.findings {
            let version = finding.version();
            let clock = self.service().clock.as_ref();
            match repeat(&self.store, clock, || self.finding(&finding)).await {
                Ok(None) => {
                    compared.tally.objects += 1;
                    compared.tally.bytes += version.length;
                }
                Ok(Some(difference)) => {
                    let id = version.version_id.as_deref();
                    let failure = self.failure(&key.key, id, difference);
                    compared.tally.failures.push(failure);
                }
                Err(error) if may_pass(&error) => {
                    compared.trouble = Some(error);
                    return compared;
                }
                Err(error) => {
                    let id = version.version_id.as_deref();
                    compared
                        .tally
                        .failures
                        .push(self.failure(&key.key, id, error));
                }
            }
        }
        compared
    }

    /// Returns the conflict of an object without versions in the source. With versions, each hidden version is a difference.
    fn conflict(&self, key: &Key) -> Option<Failure> {
        // A takeover by an earlier release has recorded no handover, but nobody writes to the volume.
        if self.store.local().is_some() && self.handovers.is_empty() {
            return None;
        }
        let (object, newest) = (key.there.last()?, key.here.last()?);
        let conflict =
            self.handovers
                .conflict(&self.specification.source_id(), &[object], &key.here);
        let conflict = conflict.filter(|_| !is_alike(object, newest))?;
        Some(self.failure(&key.key, None, conflict))
    }

    /// Returns what is different about a version.
    async fn finding(&self, finding: &Finding<'_>) -> Result<Option<S3Error>, S3Error> {
        match finding {
            Finding::Pair(there, _) if there.is_delete_marker => Ok(None),
            Finding::Pair(there, here) => {
                let key = ObjectKey::parse(there.key.clone())?;
                self.contents(&key, there, here).await
            }
            Finding::Missing(there) => self.missing(there).await.map(Some),
            Finding::Misplaced(_) => {
                let message = "The versions of this object have another order here.";
                Ok(Some(S3Error::because(Code::InvalidObjectState, message)))
            }
        }
    }

    /// Compares the settings, and lists all differences. `failed` counts those of objects.
    async fn finish(
        &self,
        targets: &Notifications,
        cursor: &Cursor,
        failed: u64,
    ) -> Result<Tally, S3Error> {
        let (work, mut tally) = (self.work.work(), Tally::default());
        let omissions = BucketOmissions {
            service: work.service,
            specification: &self.specification,
            job: work.name,
        };
        let mut gaps = self.settings(targets, &mut tally).await?;
        let listed = (cursor.listed_keys).filter(|_| self.specification.prefix.is_empty());
        let bucket = self.access.bucket();
        gaps.extend(hidden_keys::check(work.service, self.source(), bucket, listed).await?);
        let objects = omissions.of_objects(Pass::Compared, &cursor.failed, failed);
        tally.failures = omissions.record(Pass::Compared, objects, gaps).await?;
        Ok(tally)
    }

    /// Compares the leading keys in the window of the job.
    async fn compare(self: &Arc<Self>, keys: &[Key], has_versions: bool) -> Vec<Compared> {
        let task = |key: &Key| {
            let (step, key) = (Arc::clone(self), key.clone());
            Task::new(load_of(&key.there), async move {
                let compared = step.key(&key, has_versions).await;
                let work = step.work.work();
                work.note_finished(&compared.tally, Repetition::CountsAgain);
                compared
            })
        };
        let work = self.work.work();
        let compared = work
            .window
            .run(keys, work.admission(), task, |one| one.trouble.is_some());
        compared.await
    }

    /// Compares keys until the step is over. Returns whether all were compared.
    async fn keys(
        self: &Arc<Self>,
        troubles: &Troubles,
        cursor: &mut Cursor,
        tally: &mut Tally,
    ) -> Result<bool, S3Error> {
        let work = self.work.work();
        let (mut there, mut here) = (Keys::unread(), Keys::unread());
        loop {
            if !there.is_read() {
                there = self.there(cursor).await?;
            }
            if !here.is_read() {
                here = self.here(&cursor.after).await?;
            }
            let known = take_known(&mut there, &mut here);
            if known.is_empty() && there.is_end && here.is_end {
                return Ok(true);
            }
            let mut rest = known.as_slice();
            while !rest.is_empty() {
                let mut results = self.compare(rest, cursor.has_versions).await;
                if work.dry_run.is_none() {
                    let errors = rest.iter().zip(&mut results).filter_map(|(key, compared)| {
                        Some((key.key.as_str(), compared.trouble.as_mut()?))
                    });
                    let errors = errors.collect();
                    troubles
                        .judge_keys(work.name, &self.store, &self.specification, errors)
                        .await;
                }
                let compared_keys = rest;
                rest = rest.get(results.len()..).unwrap_or_default();
                for (key, compared) in compared_keys.iter().zip(results) {
                    if let Some(error) = &compared.trouble
                        && (may_pass(error) || self.refusal.as_ref() == Some(error))
                    {
                        return Err(error.clone());
                    }
                    let trouble = compared.trouble;
                    let failure = trouble.map(|error| self.failure(&key.key, None, error));
                    tally.objects += compared.tally.objects;
                    tally.bytes += compared.tally.bytes;
                    tally.skipped += compared.tally.skipped;
                    tally.failures.extend(compared.tally.failures);
                    tally.failures.extend(failure);
                    tally.changes.extend(compared.tally.changes);
                    if !key.there.is_empty() {
                        cursor.listed_keys = cursor.listed_keys.map(|keys| keys + 1);
                    }
                    cursor.after.clone_from(&key.key);
                }
                if !work.goes_on().await {
                    return Ok(false);
                }
            }
        }
    }
}

#[boxed]
impl Kind for Compare {
    fn name(&self) -> &'static str {
        match self.purpose {
            Purpose::Compare => "compare",
            Purpose::Delete => "import-delete",
        }
    }

    fn has_dry_run(&self) -> bool {
        self.purpose == Purpose::Delete
    }

    fn changes_objects(&self) -> bool {
        self.purpose == Purpose::Delete
    }

    fn operator_action(&self) -> Option<OperatorAction> {
        Some(OperatorAction::ControlImports)
    }

    fn keeps_counts_when_dropped(&self) -> bool {
        true
    }

    async fn prepare(
        &self,
        service: &Service,
        submission: &Submission<'_>,
    ) -> Result<Prepared, S3Error> {
        let prepared = self.import.prepare(service, submission).await?;
        let specification = Specification::stored(&prepared.specification)?;
        let to = BucketName::parse(&specification.to)?;
        let bucket = service
            .bucket(&to)
            .await?
            .ok_or_else(|| S3Error::new(Code::NoSuchBucket))?;
        if self.purpose == Purpose::Delete {
            if specification.from == MINIO_VOLUME {
                let message = "An object that is missing on MinIO's volume was not deleted by a client, so --delete needs a running store.";
                return Err(S3Error::because(Code::InvalidArgument, message));
            }
            service.require_imported(&bucket, "a deletion").await?;
            let record = ImportRecord::read(service, &bucket).await?;
            withdrawn::require_single_source(&record, &specification)?;
            if !submission.read::<Specification>()?.plain_prefix {
                let request = BucketRequest::new(submission.origin, &to);
                let access = service.open_bucket(&request).await?;
                service
                    .check_prefix(&access, &specification.prefix, Listed::Objects)
                    .await?;
            }
        }
        Ok(prepared)
    }

    async fn renew(
        &self,
        service: &Service,
        stored: &serde_json::Value,
        submission: &Submission<'_>,
    ) -> Result<Option<bytes::Bytes>, S3Error> {
        self.import.renew(service, stored, submission).await
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let specification: Specification = work.specification()?;
        let sealed = work.data(0).await?;
        let store = self
            .import
            .open_store(work.service, &specification, sealed)
            .await?;
        let to = BucketName::parse(&specification.to)?;
        let request = specification
            .source_id()
            .request(work.service, work.origin, &to, work.name)
            .await?;
        let access = work.service.open_bucket(&request).await?;
        let record = ImportRecord::read(work.service, access.bucket()).await?;
        let option = match self.purpose {
            Purpose::Compare => "--compare",
            Purpose::Delete => "--delete",
        };
        let refusal = match self.purpose {
            Purpose::Compare => None,
            Purpose::Delete => withdrawn::refusal(&record, &specification, &store)
                .await
                .map_err(|error| specification.ask_for_new_keys(&store, Some(option), error))?,
        };
        let step = Arc::new(Comparison {
            retention_clock: work.service.retention_clock(access.bucket()).await?,
            refusal,
            has_other_sources: record.has_other_sources(&specification.source_id()),
            handovers: record.handovers,
            purpose: self.purpose,
            work: Arc::clone(work.shared),
            specification,
            store,
            entry: request.entry,
            to,
            access,
            now: self.import.now(),
        });
        if work.dry_run.is_some() {
            return self.work_on(work, &step).await;
        }
        self.import.troubles.wait(work.name).await;
        let done = self.work_on(work, &step).await;
        let done = self.import.troubles.end_step(work.name, &step.store, done);
        done.map_err(|error| {
            step.specification
                .ask_for_new_keys(&step.store, Some(option), error)
        })
    }
}

impl Compare {
    async fn work_on(&self, work: &Work<'_>, step: &Arc<Comparison>) -> Result<Step, S3Error> {
        let mut cursor = match work.cursor::<Cursor>()? {
            Some(cursor) => cursor,
            None => Cursor {
                after: String::new(),
                has_versions: step.source().has_versions().await?,
                failed: FailedObjects::default(),
                listed_keys: Some(0),
            },
        };
        let (mut tally, begun) = (Tally::default(), cursor.after.clone());
        let compared = step
            .keys(&self.import.troubles, &mut cursor, &mut tally)
            .await;
        cursor.failed.add(&tally.failures);
        let ended = match compared {
            Ok(false) => return Step::onward(&cursor, tally),
            Ok(true) if self.purpose == Purpose::Delete => return Ok(Step::done(tally)),
            Ok(true) => {
                let failed = work.failed + tally.failures.len() as u64;
                step.finish(&self.import.notifications, &cursor, failed)
                    .await
            }
            Err(error) => Err(error),
        };
        match ended {
            Ok(of_settings) => {
                tally.failures.extend(of_settings.failures);
                tally.changes.extend(of_settings.changes);
                Ok(Step::done(tally))
            }
            // What was compared before the error counts.
            Err(_) if cursor.after != begun => Step::interrupted(&cursor, tally),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(names: &[&str], is_end: bool) -> Keys<Held> {
        let keys = names.iter().map(|name| ((*name).to_owned(), Vec::new()));
        Keys {
            keys: keys.collect(),
            is_end,
        }
    }

    #[test]
    fn a_key_is_compared_when_both_stores_are_known_up_to_it() {
        let there = |names: &[&str], is_end| {
            let Keys { keys, is_end } = keys(names, is_end);
            let keys = keys.into_keys().map(|key| (key, Vec::new())).collect();
            Keys::<StoredVersion> { keys, is_end }
        };
        for (one, other, known, left) in [
            ((vec!["a", "c"], false), (vec!["b", "d"], false), "abc", "d"),
            ((vec!["a", "c"], true), (vec!["b", "d"], true), "abcd", ""),
            ((vec![], true), (vec!["b", "d"], false), "bd", ""),
            ((vec!["x"], true), (vec!["b"], false), "b", "x"),
        ] {
            let (mut one, mut other) = (there(&one.0, one.1), keys(&other.0, other.1));
            let taken: String = take_known(&mut one, &mut other)
                .iter()
                .map(|key| key.key.as_str())
                .collect();
            let rest: String = one.keys.into_keys().chain(other.keys.into_keys()).collect();
            assert_eq!((taken.as_str(), rest.as_str()), (known, left));
        }
    }
}
