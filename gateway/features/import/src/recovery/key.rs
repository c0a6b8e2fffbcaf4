//! Recovers the versions of one key.

use std::sync::Arc;

use bytes::Bytes;
use cairn_data::archived::ArchivedStore;
use cairn_data::error;
use cairn_job_runner::{Effect, Failure, ObjectChange, SharedWork, Tally};
use cairn_model::RowVersion;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_s3::conditions::DeleteConditions;
use cairn_s3::{Code, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_service::Service;
use cairn_service::access::StoreAccess;
use cairn_service::copies::ArchivedVersion;
use cairn_service::listings::is_imported;
use cairn_service::objects::{DeleteObject, to_bytes};
use cairn_wire::metadata::{self as wire, ListedVersion, Versioning};

use super::Specification;
use super::plan::{self, CurrentObject, KeyPlan};
use crate::conditions::{Newest, unchanged};

/// The versions of one key, which are compared in memory.
const VERSIONS_MAX: usize = 100_000;
/// Most keys have few versions, and the rest of a page would be longer keys.
const FIRST_PAGE_LEN: u32 = 4;

/// What the tasks of one step share.
pub(super) struct RecoveryStep {
    pub(super) work: Arc<SharedWork>,
    pub(super) specification: Specification,
    pub(super) store: Arc<dyn ArchivedStore>,
    /// The bucket in the backup.
    pub(super) original: wire::Bucket,
    /// The destination, unless a dry run has not created it.
    pub(super) access: Option<StoreAccess>,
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

fn newest_after(version: Option<&ListedVersion>) -> Newest {
    let object = version.filter(|one| !one.delete_marker);
    object.map_or(Newest::Nothing, |one| Newest::Object(one.etag.clone()))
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
    /// Recovers a key. Failures of the key itself are in the result.
    pub(super) async fn recover(self: Arc<Self>, key: Bytes) -> Result<Tally, S3Error> {
        let key = ObjectKey::parse(String::from_utf8_lossy(&key).into_owned())?;
        let work = self.work.work();
        let mut recovery = KeyRecovery {
            step: &self,
            service: work.service,
            key: &key,
            writable: self.access.as_ref().filter(|_| work.dry_run.is_none()),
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
    tally: Tally,
}

impl<'a> KeyRecovery<'a> {
    async fn run(&mut self) -> Result<(), S3Error> {
        let (step, metadata) = (self.step, &self.service.path.metadata);
        let saved = history(step.original.id, self.key, |query| {
            step.store.versions(query)
        })
        .await?;
        let (here, versioning) = match &step.access {
            Some(access) => {
                let list =
                    |query| async move { metadata.versions(query).await.map_err(error::of_query) };
                (
                    history(access.bucket().id, self.key, list).await?,
                    access.bucket().versioning(),
                )
            }
            None => (Vec::new(), Versioning::Enabled),
        };
        self.resume(&saved, &here).await?;
        let rule = self.rule(&saved, &here).await?;
        let KeyPlan {
            mut writes,
            markers,
            caveat,
        } = plan::plan(&saved, &here, versioning, rule);
        if !markers.is_empty()
            && let Some(newest) = saved.last()
        {
            match self.remove(markers).await {
                Ok(()) => self.count(newest, Effect::Created),
                // A snapshot holds a marker.
                Err(error)
                    if error.code() == Code::AccessDenied && versioning == Versioning::Enabled =>
                {
                    writes.push(newest)
                }
                Err(error) => return Err(error),
            }
        }
        self.write_all(&writes, here.last(), rule).await?;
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

    /// Counts the versions that an interrupted step has written, and completes the last one.
    async fn resume(
        &mut self,
        saved: &[ListedVersion],
        here: &[ListedVersion],
    ) -> Result<(), S3Error> {
        let submitted_ms = self.step.work.work().submitted.millis();
        for version in here.iter().rev() {
            let commit = RowVersion::from_bytes(&version.version).and_then(RowVersion::timed);
            if !is_imported(version) || commit.is_none_or(|commit| commit.time_ms <= submitted_ms) {
                break;
            }
            self.tally.objects += 1;
            self.tally.bytes += version.length;
        }
        if self.tally.objects > 0
            && let (Some(access), Some(last)) = (self.writable, plan::current(here))
            && let Some(original) = saved.iter().find(|one| plan::is_same(one, last))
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
        here: &[ListedVersion],
    ) -> Result<CurrentObject, S3Error> {
        if let (Some(access), Some(last)) = (&self.step.access, plan::current(here))
            && saved
                .iter()
                .any(|one| !one.latest && plan::is_same(one, last) && one.version != last.version)
        {
            let query = wire::GetObject {
                bucket: access.bucket().id,
                key: to_bytes(self.key),
            };
            let found = self
                .service
                .path
                .metadata
                .object(query)
                .await
                .map_err(error::of_query)?;
            if found
                .object
                .and_then(|object| object.attributes)
                .is_some_and(|row| row.awaits_newer)
            {
                return Ok(CurrentObject::Intermediate);
            }
        }
        Ok(if self.step.specification.overwrite {
            CurrentObject::MayBeReplaced
        } else {
            CurrentObject::Stays
        })
    }

    async fn remove(&self, markers: &[ListedVersion]) -> Result<(), S3Error> {
        let Some(access) = self.writable else {
            return Ok(());
        };
        for marker in markers {
            let id = id_of(marker).to_string();
            let delete = DeleteObject {
                key: self.key,
                version_id: Some(&id),
                conditions: &DeleteConditions::default(),
                bypass_governance: false,
            };
            self.service.delete_object(access, delete).await?;
        }
        Ok(())
    }

    async fn write_all(
        &mut self,
        writes: &[&ListedVersion],
        last: Option<&ListedVersion>,
        rule: CurrentObject,
    ) -> Result<(), S3Error> {
        let mut newest = newest_after(last);
        let had_object = newest != Newest::Nothing && rule != CurrentObject::Intermediate;
        for &version in writes {
            let error = match self.write(version, &newest).await {
                Ok(()) => {
                    newest = newest_after(Some(version));
                    self.count(
                        version,
                        if had_object {
                            Effect::Replaced
                        } else {
                            Effect::Created
                        },
                    );
                    continue;
                }
                Err(error) if error.status() > 501 || is_conflict(&error) => return Err(error),
                Err(error) => error,
            };
            // As in an import, a delete marker keeps the version before from passing for the object.
            if !had_object && newest != Newest::Nothing {
                let stand_in = ListedVersion {
                    delete_marker: true,
                    ..version.clone()
                };
                self.write(&stand_in, &newest).await?;
                newest = Newest::Nothing;
            }
            if ends_step(&error) {
                return Err(error);
            }
            self.fail(Some(version), error);
        }
        Ok(())
    }

    async fn open(&self, version: &ListedVersion) -> Result<ArchivedVersion<'a>, S3Error> {
        self.service
            .open_archived(&self.step.store, &self.step.original, self.key, version)
            .await
    }

    async fn write(&mut self, version: &ListedVersion, newest: &Newest) -> Result<(), S3Error> {
        let (service, conditions) = (self.service, unchanged(newest));
        let source = if version.delete_marker {
            None
        } else {
            Some(self.open(version).await?)
        };
        let Some(access) = self.writable else {
            return Ok(());
        };
        let Some(source) = source else {
            let time = Timestamp::from_millis(version.modified_ms);
            return service
                .import_delete_marker(access, self.key, &conditions, time)
                .await;
        };
        let id = service
            .recover_version(access, &source, &conditions, !version.latest)
            .await?;
        match service.recover_annotations(access, &source, id).await {
            Err(error) if !ends_step(&error) => {
                let message = format!(
                    "The object is recovered, but not its annotations and its lock: {}",
                    error.message()
                );
                self.fail(Some(version), S3Error::because(error.code(), message));
                Ok(())
            }
            annotated => annotated,
        }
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
