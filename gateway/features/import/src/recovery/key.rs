//! Recovers the versions of one key.

use std::sync::Arc;

use bytes::Bytes;
use cairn_data::archived::ArchivedStore;
use cairn_job_runner::{Effect, Failure, ObjectChange, SharedWork, Tally};
use cairn_model::RowVersion;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_s3::conditions::DeleteConditions;
use cairn_s3::{Code, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_service::Service;
use cairn_service::access::StoreAccess;
use cairn_service::copies::{ArchivedVersion, find_archived};
use cairn_service::listings::is_imported;
use cairn_service::objects::{DeleteObject, to_bytes};
use cairn_wire::metadata::{self as wire, ListedVersion, Versioning};

use super::Specification;
use super::plan::{self, CurrentObject, KeyPlan};
use crate::conditions::{Newest, retry_if_suspended, unchanged};

/// The versions of one key, which are compared in memory.
const VERSIONS_MAX: usize = 100_000;
/// Most keys have few versions, and the rest of a page would be longer keys.
const FIRST_PAGE_LEN: u32 = 4;

const SUSPENDED: &str = "Versioning was suspended before all versions were recovered. Enable it and repeat the recovery.";
const CANCELLED: &str = "The job was cancelled before all versions were recovered.";

/// What the tasks of one step share.
pub(super) struct RecoveryStep {
    pub(super) work: Arc<SharedWork>,
    pub(super) specification: Specification,
    pub(super) store: Arc<dyn ArchivedStore>,
    /// The bucket in the backup.
    pub(super) original: wire::Bucket,
    /// The destination, unless a dry run has not created it.
    pub(super) access: Option<StoreAccess>,
    /// Imported versions with a later commit are the job's own.
    pub(super) began_ms: u64,
}

/// Returns whether an error concerns more than one object, so that the step ends.
fn ends_step(error: &S3Error) -> bool {
    error.status() > 501 || matches!(error.code(), Code::OperationAborted | Code::NoSuchBucket)
}

/// Returns whether a client has written or deleted the key since the comparison.
fn is_conflict(error: &S3Error) -> bool {
    matches!(error.code(), Code::PreconditionFailed | Code::NoSuchKey)
}

fn id_of(version: &ListedVersion) -> VersionId {
    VersionId::of_row(version.versioned, &version.version)
}

/// Returns the versions of a key, from the oldest to the newest.
async fn history<F>(
    bucket: u64,
    key: &ObjectKey,
    list: impl Fn(wire::ListVersions) -> F,
) -> Result<Vec<ListedVersion>, S3Error>
where
    F: Future<Output = Result<wire::VersionsAnswer, S3Error>>,
{
    let mut query = wire::ListVersions {
        bucket,
        prefix: to_bytes(key),
        limit: FIRST_PAGE_LEN,
        ..Default::default()
    };
    let mut versions = Vec::new();
    while versions.len() <= VERSIONS_MAX {
        let page = list(query.clone()).await?;
        versions.extend(
            page.versions
                .into_iter()
                .filter(|one| one.key == query.prefix),
        );
        if !page.truncated || page.next_key != query.prefix {
            versions.reverse();
            return Ok(versions);
        }
        query.after_key = page.next_key;
        query.after_version = Some(page.next_version);
        query.limit = LIST_KEYS_MAX;
    }
    let message = format!(
        "The key has more than {VERSIONS_MAX} versions. `cairn export` reads its current object."
    );
    Err(S3Error::because(Code::InvalidRequest, message))
}

impl RecoveryStep {
    fn has_written(&self, version: &ListedVersion) -> bool {
        let commit = RowVersion::from_bytes(&version.version).and_then(RowVersion::timed);
        // Below feature level 27, a recovered version looks like an imported version.
        (version.recovered || is_imported(version))
            && commit.is_some_and(|commit| commit.time_ms > self.began_ms)
    }

    /// Recovers a key. Failures of the key itself are in the result.
    pub(super) async fn recover(self: Arc<Self>, key: Bytes) -> Result<Tally, S3Error> {
        let key = ObjectKey::parse(String::from_utf8_lossy(&key).into_owned())?;
        let work = self.work.work();
        let mut recovery = KeyRecovery {
            step: &self,
            service: work.service,
            key: &key,
            writable: self.access.as_ref().filter(|_| work.dry_run.is_none()),
            here: Vec::new(),
            tally: Tally::default(),
        };
        match recovery.run().await {
            Ok(()) => {}
            Err(error) if ends_step(&error) => return Err(error),
            Err(error) if is_conflict(&error) => {
                recovery.keep("a client has changed the key during the recovery")
            }
            Err(error) => recovery.fail(None, error),
        }
        Ok(recovery.tally)
    }
}

struct KeyRecovery<'a> {
    step: &'a RecoveryStep,
    service: &'a Service,
    key: &'a ObjectKey,
    /// The destination, except in a dry run.
    writable: Option<&'a StoreAccess>,
    /// The versions that the destination had before, the oldest first.
    here: Vec<ListedVersion>,
    tally: Tally,
}

impl<'a> KeyRecovery<'a> {
    async fn run(&mut self) -> Result<(), S3Error> {
        let (step, metadata) = (self.step, &self.service.path.metadata);
        let saved = history(step.original.id, self.key, |query| {
            step.store.versions(query)
        })
        .await?;
        if let Some(access) = &step.access {
            let list = |query| async move { metadata.versions(query).await.map_err(S3Error::from) };
            self.here = history(access.bucket().id, self.key, list).await?;
        }
        self.resume(&saved).await?;
        let versioning = self.destination().versioning();
        let rule = self.rule(&saved, versioning).await?;
        if rule == CurrentObject::Intermediate && versioning != Versioning::Enabled {
            self.roll_back(&saved).await?;
            return Err(S3Error::because(Code::InvalidBucketState, SUSPENDED));
        }
        let KeyPlan { writes, caveat } = plan::plan(&saved, &self.here, versioning, rule);
        let dated = |one| plan::dated(one, &self.here, versioning, step.began_ms);
        let writes = writes.into_iter().map(dated).collect();
        self.write_all(writes, rule).await?;
        if let Some(caveat) = caveat {
            self.keep(caveat);
        } else if plan::current(&saved).is_none() && self.key.as_str() == step.specification.prefix
        {
            self.keep("the key was already deleted in this backup. Choose an earlier backup with --backup");
        } else if self.tally.objects == 0 && self.tally.failures.is_empty() {
            self.tally.skipped += 1;
        }
        Ok(())
    }

    /// Returns the bucket as the step has read it. For a dry run, a missing bucket is empty.
    fn destination(&self) -> wire::Bucket {
        match &self.step.access {
            Some(access) => access.bucket().clone(),
            None => wire::Bucket {
                id: u64::MAX,
                name: self.step.specification.to.clone(),
                versioning: Versioning::Enabled.into(),
                ..self.step.original.clone()
            },
        }
    }

    /// Removes the older versions that this job has written, so that none passes for the object. With suspended versioning,
    /// a delete marker would replace the null version.
    async fn roll_back(&mut self, saved: &[ListedVersion]) -> Result<(), S3Error> {
        let (step, Some(access)) = (self.step, self.writable) else {
            return Ok(());
        };
        let copies = plan::intermediate(saved, &self.here).into_iter();
        for version in copies.take_while(|one| step.has_written(one)) {
            let id = id_of(version).to_string();
            let delete = DeleteObject {
                key: self.key,
                version_id: Some(&id),
                conditions: &DeleteConditions::default(),
                bypass_governance: false,
            };
            self.service.delete_object(access, delete).await?;
            self.tally.objects -= 1;
            self.tally.bytes -= version.length;
        }
        Ok(())
    }

    /// Counts the versions that an interrupted step has written, and completes the last one.
    async fn resume(&mut self, saved: &[ListedVersion]) -> Result<(), S3Error> {
        let (step, here) = (self.step, &self.here);
        for version in here.iter().rev().take_while(|one| step.has_written(one)) {
            self.tally.objects += 1;
            self.tally.bytes += version.length;
        }
        if self.tally.objects > 0
            && let (Some(access), Some(last)) = (self.writable, plan::current(here))
            && let same = saved.iter().find(|one| plan::is_same(one, last))
            && let Some(original) = same.or(plan::current(saved))
        {
            let source = self.open(original).await?;
            self.service
                .recover_annotations(access, &source, id_of(last))
                .await?;
        }
        Ok(())
    }

    async fn rule(
        &self,
        saved: &[ListedVersion],
        versioning: Versioning,
    ) -> Result<CurrentObject, S3Error> {
        let (step, service) = (self.step, self.service);
        if let (Some(access), Some(last)) = (&step.access, plan::current(&self.here)) {
            let query = wire::GetObject {
                bucket: access.bucket().id,
                key: to_bytes(self.key),
            };
            let found = service.path.metadata.object(query).await;
            let now = found?.object.unwrap_or_default();
            // If another job wrote the version, a client may have made it current by deleting the newer ones.
            if (step.has_written(last)
                || step.specification.overwrite && versioning == Versioning::Enabled)
                && now.attributes.as_ref().is_some_and(|row| row.awaits_newer)
                && saved.iter().any(|one| {
                    !one.latest && plan::is_same(one, last) && one.version != last.version
                })
            {
                return Ok(CurrentObject::Intermediate);
            }
            if let Some(newest) = plan::current(saved) {
                let then = find_archived(&step.store, &step.original, newest).await?;
                if service.is_recovered(access, &then, &now) {
                    return Ok(CurrentObject::Matches);
                }
            }
        }
        Ok(if step.specification.overwrite {
            CurrentObject::MayBeReplaced
        } else {
            CurrentObject::Stays
        })
    }

    async fn write_all(
        &mut self,
        writes: Vec<ListedVersion>,
        rule: CurrentObject,
    ) -> Result<(), S3Error> {
        let mut current = plan::current(&self.here).cloned();
        let had_object = current.is_some() && rule != CurrentObject::Intermediate;
        let effect = if had_object {
            Effect::Replaced
        } else {
            Effect::Created
        };
        for version in &writes {
            let error = match self.write(version, current.as_ref()).await {
                Ok(()) => {
                    current = (!version.delete_marker).then(|| version.clone());
                    self.count(version, effect);
                    if !version.latest && self.step.work.work().is_cancelled().await {
                        self.hide(current).await?;
                        return Err(S3Error::because(Code::InvalidRequest, CANCELLED));
                    }
                    continue;
                }
                Err(error) if error.status() > 501 || is_conflict(&error) => return Err(error),
                Err(error) => error,
            };
            if !had_object {
                self.hide(current.take()).await?;
            }
            if ends_step(&error) {
                return Err(error);
            }
            self.fail(Some(version), error);
        }
        Ok(())
    }

    /// As in an import, a delete marker keeps an older version from passing for the object.
    async fn hide(&mut self, current: Option<ListedVersion>) -> Result<(), S3Error> {
        if let Some(older) = &current {
            let marker = ListedVersion {
                delete_marker: true,
                modified_ms: older.modified_ms + 1,
                ..Default::default()
            };
            self.write(&marker, Some(older)).await?;
        }
        Ok(())
    }

    async fn open(&self, version: &ListedVersion) -> Result<ArchivedVersion<'a>, S3Error> {
        self.service
            .open_archived(&self.step.store, &self.step.original, self.key, version)
            .await
    }

    /// Writes a version on top of the object `current`.
    async fn write(
        &mut self,
        version: &ListedVersion,
        current: Option<&ListedVersion>,
    ) -> Result<(), S3Error> {
        let newest = current.map_or(Newest::Nothing, |one| Newest::Object(one.etag.clone()));
        let (step, service, conditions) = (self.step, self.service, unchanged(&newest));
        if version.delete_marker {
            if let Some(access) = self.writable {
                let time = Timestamp::from_millis(version.modified_ms);
                service
                    .import_delete_marker(access, self.key, &conditions, time)
                    .await
                    .map_err(retry_if_suspended)?;
            }
            return Ok(());
        }
        let mut source = self.open(version).await?;
        // A key that is gone returns with exactly the encryption of each version.
        if let Some(access) = step.access.as_ref().filter(|_| !self.here.is_empty()) {
            source.stronger = service
                .stronger_encryption(access, self.key, &source.object)
                .await?;
        }
        if let Some(dry_run) = step.work.work().dry_run {
            dry_run
                .add_version(service, &self.destination(), self.key, &source.object)
                .await?;
        }
        let Some(access) = self.writable else {
            return Ok(());
        };
        let id = service
            .recover_version(access, &source, &conditions, !version.latest)
            .await
            .map_err(retry_if_suspended)?;
        match service.recover_annotations(access, &source, id).await {
            Err(error) if !ends_step(&error) => {
                let message = format!(
                    "The object is recovered, but not its annotations and its lock: {}",
                    error.message()
                );
                self.fail(Some(version), S3Error::because(error.code(), message));
            }
            annotated => annotated?,
        }
        Ok(())
    }

    fn note(&mut self, version: Option<&ListedVersion>, effect: Effect) {
        self.tally.changes.push(ObjectChange {
            bucket: self.step.specification.to.clone(),
            key: self.key.as_str().to_owned(),
            version_id: shown_id(version),
            to: None,
            effect,
        });
    }

    fn count(&mut self, version: &ListedVersion, effect: Effect) {
        self.tally.objects += 1;
        self.tally.bytes += version.length;
        self.note(Some(version), effect);
    }

    fn keep(&mut self, reason: &'static str) {
        self.tally.skipped += 1;
        self.note(None, Effect::Kept(reason));
    }

    fn fail(&mut self, version: Option<&ListedVersion>, error: S3Error) {
        self.tally.failures.push(Failure {
            bucket: self.step.specification.to.clone(),
            key: self.key.as_str().to_owned(),
            version_id: shown_id(version),
            error,
        });
    }
}

fn shown_id(version: Option<&ListedVersion>) -> Option<String> {
    version
        .filter(|one| one.versioned)
        .map(|one| id_of(one).to_string())
}
