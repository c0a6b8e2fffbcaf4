//! Brings what was changed in the other store about versions that an earlier import has copied: tags, annotations,
//! retentions and legal holds. What was changed here since then stays.

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_remote::s3::Piece;
use cairn_s3::client::StoredVersion;
use cairn_s3::head::FromHead as _;
use cairn_s3::object_headers::ObjectHeaders;
use cairn_s3::{Code, ObjectLock, S3Error, Timestamp, VersionId};
use cairn_service::Service;
use cairn_service::acls::ObjectRequest;
use cairn_service::old_store::{ChangedHere, Detail, ImportedVersion};
use cairn_wire::metadata as wire;
use http::HeaderMap;

use super::missing::Missing;
use super::object::{Left, Moved, Transfer};
use super::step::ImportStep;
use super::tags::tags_of;
use super::{may_pass, plan};

/// What the names of imports begin with, unless their submitter has chosen another one.
const USUAL_NAME: &str = "import-";

/// A job with versions that an earlier one may have copied.
#[derive(Clone, Copy)]
pub(super) struct Job<'a> {
    pub(super) submitted: Timestamp,
    /// What was changed here, as far as it was read.
    pub(super) changed: &'a Changed,
    /// The current step, for the tasks of its window.
    pub(super) step: &'a Arc<ImportStep>,
    /// Whether the job itself may have copied the key already.
    pub(super) revisits: bool,
}

/// The changes here, and the names of the imports, whose changes do not count.
#[derive(Debug, Default)]
pub(super) struct Changed(tokio::sync::Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    here: ChangedHere,
    /// The names of all imports that the cluster remembers.
    imports: Option<BTreeSet<String>>,
}

impl Changed {
    /// Reads the change log of a bucket up to its end, and returns what `ask` finds in it.
    pub(super) async fn inspect<T>(
        &self,
        service: &Service,
        bucket: &wire::Bucket,
        ask: impl FnOnce(&ChangedHere) -> T,
    ) -> Result<T, S3Error> {
        let Known { here, imports } = &mut *self.0.lock().await;
        let imports = match imports {
            Some(imports) => imports,
            None => {
                let names = cairn_job_runner::names_of_kind(service, "import").await?;
                imports.insert(names.into_iter().collect())
            }
        };
        let is_import = |name: &str| name.starts_with(USUAL_NAME) || imports.contains(name);
        service.read_changed_here(here, bucket, is_import).await?;
        Ok(ask(here))
    }
}

/// The lock that a version should have here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Wanted {
    lock: ObjectLock,
    is_changed: bool,
}

impl Wanted {
    /// Compares the locks in both stores. A store that does not tell one has not removed it.
    fn new(here: ObjectLock, there: ObjectLock, answer: &HeaderMap, now: Timestamp) -> Self {
        let tells_hold = answer.contains_key("x-amz-object-lock-legal-hold");
        let retention = there.retention.filter(|one| one.until > now);
        let lock = ObjectLock {
            retention: retention.or(here.retention),
            legal_hold: if tells_hold {
                there.legal_hold
            } else {
                here.legal_hold
            },
        };
        Self {
            lock,
            is_changed: lock != here,
        }
    }
}

impl Transfer<'_> {
    /// Brings the later changes of the versions that were here before the job. Those that cannot be brought are listed.
    pub(super) async fn catch_up(
        &self,
        missing: &Missing<'_>,
        moved: &mut Moved,
    ) -> Result<(), S3Error> {
        let Some(job) = self.job else {
            return Ok(());
        };
        for (version, held) in &missing.common {
            let Missing { access, key, .. } = missing;
            let here = self
                .service
                .imported_version(&access.for_store(), key, held.id)
                .await?;
            // An interrupted step, or the request of a client, may have left a version without its details.
            let may_be_bare = self.repeats.is_some()
                || (job.step.specification.live && self.store.local().is_none());
            let is_due = |here: &ImportedVersion| here.committed <= job.submitted || may_be_bare;
            if let Some(here) = here.filter(is_due) {
                let updated = self.update(Some(job), missing, version, held.id, &here);
                self.note(updated.await, version, moved)?;
            }
        }
        Ok(())
    }

    /// Adds the annotations and the lock of a version that was just written without them.
    pub(super) async fn complete_details(
        &self,
        missing: &Missing<'_>,
        version: &StoredVersion,
        id: VersionId,
        moved: &mut Moved,
    ) -> Result<(), S3Error> {
        let Missing { access, key, .. } = missing;
        match self
            .service
            .imported_version(&access.for_store(), key, id)
            .await?
        {
            Some(here) => {
                let updated = self.update(None, missing, version, id, &here);
                self.note(updated.await, version, moved)
            }
            None => Ok(()),
        }
    }

    /// Lists a version with details that cannot be brought.
    pub(super) fn note(
        &self,
        updated: Result<(), S3Error>,
        version: &StoredVersion,
        moved: &mut Moved,
    ) -> Result<(), S3Error> {
        match updated {
            Err(error) if may_pass(&error) => Err(error),
            // The version was deleted since it was listed.
            Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => Ok(()),
            Err(error) => {
                moved.left.push(Left {
                    version_id: version.version_id.clone(),
                    is_newest: false,
                    error,
                });
                Ok(())
            }
            Ok(()) => Ok(()),
        }
    }

    /// Gives a version the details that it has in the other store. Without a job, it was not changed here yet.
    async fn update(
        &self,
        job: Option<Job<'_>>,
        missing: &Missing<'_>,
        version: &StoredVersion,
        id: VersionId,
        here: &ImportedVersion,
    ) -> Result<(), S3Error> {
        let Missing { access, key, .. } = missing;
        let answer = self.store.object(self.from, version, &Piece::Whole, true);
        let answer = match answer.await {
            Ok(answer) => answer,
            Err(error) if may_pass(&error) => return Err(error),
            // The bytes are here, and no other part can be read.
            Err(_) => return Ok(()),
        };
        let headers = answer.headers();
        let id_text = id.to_string();
        let object = ObjectRequest {
            key,
            version_id: Some(&id_text),
        };
        let tags = tags_of(self.store, self.from, version, headers).await?;
        if tags != here.tags && self.may_change(job, missing, here, Detail::Tags).await? {
            self.service.put_object_tags(access, object, &tags).await?;
        }
        // A locked version keeps its annotations, so they come first.
        let difference = self.annotations_differ(access, object, id, version, headers);
        if let Some(difference) = difference.await?
            && self
                .may_change(job, missing, here, Detail::Annotations)
                .await?
        {
            let copied = self.copy_annotations(access, object, version, &difference);
            copied.await?;
        }
        let there = ObjectHeaders::from_head(&plan::request(headers, 0)?)?.lock;
        let wanted = Wanted::new(here.lock, there, headers, self.now());
        if wanted.is_changed && self.may_change(job, missing, here, Detail::Lock).await? {
            let (service, retention) = (self.service, wanted.lock.retention);
            if retention != here.lock.retention {
                let put = service.put_retention(access, object, retention, true);
                put.await?;
            }
            if wanted.lock.legal_hold != here.lock.legal_hold {
                let put = service.put_legal_hold(access, object, wanted.lock.legal_hold);
                put.await?;
            }
        }
        self.check_lock(access, version, headers).await
    }

    /// Returns whether a detail can get the state that it has in the other store, because it was not changed here.
    async fn may_change(
        &self,
        job: Option<Job<'_>>,
        missing: &Missing<'_>,
        here: &ImportedVersion,
        detail: Detail,
    ) -> Result<bool, S3Error> {
        let Some(job) = job else {
            return Ok(true);
        };
        let was_changed = |changed: &ChangedHere| changed.was_changed(&missing.key, here, detail);
        let changed = job
            .changed
            .inspect(self.service, missing.access.bucket(), was_changed);
        match changed.await? {
            Some(was_changed) => Ok(!was_changed),
            None => {
                let what = match detail {
                    Detail::Tags => "tags",
                    Detail::Lock => "retention or legal hold",
                    Detail::Annotations => "annotations",
                };
                let message = format!(
                    "The {what} of this version differ in both stores, and the change log does not reach back to its \
                     import. Choose one of them."
                );
                Err(S3Error::because(Code::InvalidRequest, message))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_s3::api::object_lock::parse_retention;
    use http::HeaderValue;

    use super::*;

    /// Returns a lock whose retention ends in this year, if there is one.
    fn lock(year: Option<u32>, legal_hold: bool) -> ObjectLock {
        let retention = year.and_then(|year| {
            let document = format!(
                "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{year}-01-01T00:00:00Z</RetainUntilDate></Retention>"
            );
            parse_retention(document.as_bytes()).unwrap()
        });
        ObjectLock {
            retention,
            legal_hold,
        }
    }

    #[test]
    fn a_store_that_tells_no_lock_has_not_removed_it() {
        let now = lock(Some(2030), false).retention.unwrap().until;
        let (silent, mut telling) = (HeaderMap::new(), HeaderMap::new());
        telling.insert(
            "x-amz-object-lock-legal-hold",
            HeaderValue::from_static("OFF"),
        );
        for (here, there, answer, expected) in [
            (lock(Some(2040), true), lock(None, false), &silent, None),
            (
                lock(Some(2040), true),
                lock(None, false),
                &telling,
                Some(lock(Some(2040), false)),
            ),
            (
                lock(Some(2040), false),
                lock(Some(2041), false),
                &silent,
                Some(lock(Some(2041), false)),
            ),
            // A retention that has ended protects nothing.
            (lock(None, false), lock(Some(2029), false), &silent, None),
        ] {
            let wanted = Wanted::new(here, there, answer, now);
            assert_eq!(wanted.is_changed.then_some(wanted.lock), expected);
        }
    }
}
