//! Transfers the versions of a key, from the oldest to the newest.

use std::sync::Arc;

use cairn_identity::Origin;
use cairn_job_runner::{Effect, ObjectChange, Repetition, Tally};
use cairn_model::limits::{MIB, PUT_LEN_MAX};
use cairn_remote::body::{self, ObjectBody};
use cairn_remote::s3::{AnswerBody, Piece, Store, fault};
use cairn_s3::client::StoredVersion;
use cairn_s3::encryption::RequestedEncryption;
use cairn_s3::head::FromHead as _;
use cairn_s3::object_headers::{Imported, ObjectHeaders};
use cairn_s3::sigv4::PayloadSigning;
use cairn_s3::upload::Upload;
use cairn_s3::{BucketName, Code, ObjectKey, ObjectLock, S3Error, Timestamp, VersionId};
use cairn_service::access::{self, BucketRequest, Entry};
use cairn_service::objects::PutObject;
use cairn_service::old_store::{Fetched, lacks_space};
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata::Versioning;
use http::Response;
use http::header::HeaderMap;

use super::conditions::{Newest, retry_if_suspended, unchanged};
use super::later::Job;
use super::missing::{Missing, Writing};
use super::settings::SourceBucket;
use super::tags::tags_of;
use super::{encryption, may_pass, plan, versions_of};

/// A read waits for the transfer of objects up to this length.
const AWAITED_LEN_MAX: u64 = 64 * MIB;

/// The transfer of the objects of a bucket.
#[derive(Clone, Copy)]
pub(super) struct Transfer<'a> {
    pub(super) service: &'a Service,
    /// For whom the objects are written.
    pub(super) origin: &'a Origin,
    pub(super) store: &'a Store,
    /// The bucket in the other store.
    pub(super) from: &'a str,
    pub(super) to: &'a BucketName,
    /// Says whether the bucket policy applies.
    pub(super) entry: Entry,
    /// If an interrupted step of a job may have transferred the same objects, when the job was submitted.
    pub(super) repeats: Option<Timestamp>,
    /// The job that copies the bucket. A request that waits for an object has none.
    pub(super) job: Option<Job<'a>>,
    /// Whether KMS keys that objects name, and that are missing here, are created.
    pub(super) creates_keys: bool,
    /// Whether the comparison only pretends to remove delete markers.
    pub(super) is_dry_run: bool,
}

/// What became of the versions of a key.
#[derive(Debug, Default)]
pub(super) struct Moved {
    pub(super) objects: u64,
    pub(super) bytes: u64,
    pub(super) skipped: u64,
    /// What became of the object that was here before, if it is no longer the current one.
    pub(super) displaced: Option<Effect>,
    /// The versions that could not be copied.
    pub(super) left: Vec<Left>,
    /// Whether each version is here or listed in `left`.
    pub(super) has_all_versions: bool,
    /// Why the rest was not transferred.
    pub(super) error: Option<S3Error>,
}

/// A version that could not be copied.
#[derive(Clone, Debug)]
pub(super) struct Left {
    /// The ID in the other store.
    pub(super) version_id: Option<String>,
    /// Whether it is the newest one, so that there is no object here.
    pub(super) is_newest: bool,
    pub(super) error: S3Error,
}

/// A version that was transferred. A delete marker has no ETag.
#[derive(Default)]
pub(super) struct Written {
    pub(super) etag: String,
    pub(super) length: u64,
    /// The version here, which a bucket without versions does not tell.
    pub(super) id: Option<VersionId>,
    /// Whether its annotations and its lock are still missing.
    pub(super) is_bare: bool,
}

impl Written {
    fn newest(self) -> Newest {
        if self.etag.is_empty() {
            Newest::Nothing
        } else {
            Newest::Object(self.etag)
        }
    }
}

/// An object that is transferred.
#[derive(Clone, Copy)]
pub(super) struct Next<'a> {
    pub(super) access: &'a BucketAccess,
    pub(super) key: &'a ObjectKey,
    pub(super) version: &'a StoredVersion,
    /// Whether newer versions follow.
    pub(super) awaits_newer: bool,
    /// The newest version that is here.
    pub(super) newest: &'a Newest,
    /// Whether the version has annotations in the other store.
    pub(super) is_annotated: bool,
}

fn count(versions: usize) -> u64 {
    u64::try_from(versions).unwrap_or(u64::MAX)
}

/// Returns whether an object is transferred in parts.
fn has_parts(version: &StoredVersion) -> bool {
    version.length > 0 && (version.etag.contains('-') || version.length > PUT_LEN_MAX)
}

/// Returns whether the transfer takes longer than a client waits, or would leave parts behind if the client went away.
fn is_long(version: &StoredVersion) -> bool {
    has_parts(version) || version.length > AWAITED_LEN_MAX
}

/// Returns the error for a version that was not copied in time.
fn follows_newer() -> S3Error {
    let message = "An earlier import could not copy this version, and newer ones are here now. To accept that it is \
                   missing, delete the delete marker in its place.";
    S3Error::because(Code::InvalidRequest, message)
}

fn busy() -> S3Error {
    let message = "The object is being transferred by another request.";
    S3Error::because(Code::ServiceUnavailable, message)
}

pub(super) fn is_denied_here(error: &S3Error) -> bool {
    error.code() == Code::AccessDenied && !error.is_of_other_store()
}

/// Returns whether a transfer has failed because the key was changed here since, so that the versions have to be
/// compared again, or because the bucket is gone. A policy of this store that denies the write counts too, so that what
/// the policy protects is not replaced by a delete marker.
fn is_about_key(error: &S3Error) -> bool {
    is_denied_here(error)
        || matches!(
            error.code(),
            Code::PreconditionFailed | Code::NoSuchKey | Code::NoSuchUpload | Code::NoSuchBucket
        )
}

/// Returns whether a transfer has failed because of this store, which an operator can repair. The versions that follow
/// then wait for this one, because it could not be put before them later.
fn can_be_mended(error: &S3Error) -> bool {
    matches!(
        error.code(),
        Code::KmsDisabled | Code::KmsInvalidState | Code::KmsNotFound | Code::QuotaExceeded
    )
}

/// Returns the error of a transfer, without the wording for clients that upload. A body that ends early or is too slow
/// can be whole the next time.
pub(super) fn of_transfer(error: S3Error) -> S3Error {
    match error.code() {
        Code::IncompleteBody | Code::RequestTimeout => {
            let message = "The other store has not sent the whole object.";
            fault(Code::ServiceUnavailable, message)
        }
        Code::BadDigest => {
            let message = "The bytes from the other store do not match the ETag or the checksum that it reports. The \
                           object is damaged there, or was damaged in transit.";
            fault(Code::BadDigest, message)
        }
        _ => error,
    }
}

impl Transfer<'_> {
    pub(super) fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.service.clock.wall())
    }

    pub(super) fn change(&self, key: &str, effect: Effect) -> ObjectChange {
        ObjectChange {
            bucket: self.to.as_str().to_owned(),
            key: key.to_owned(),
            version_id: None,
            to: None,
            effect,
        }
    }

    /// Returns the change to count for a key whose object was replaced or deleted.
    pub(super) fn displacement(
        &self,
        versions: &[StoredVersion],
        moved: &Moved,
    ) -> Option<ObjectChange> {
        Some(self.change(&versions.first()?.key, moved.displaced?))
    }

    /// Counts a version that is here now. The job shows it at once, because the next version of the key may take long.
    pub(super) fn count_version(&self, moved: &mut Moved, length: u64) {
        moved.objects += 1;
        moved.bytes += length;
        if let Some(job) = self.job {
            let work = job.step.work.work();
            work.note_finished(&Tally::processed(1, length), Repetition::CountsAgain);
        }
    }

    /// Transfers what is missing. `versions` begin with the oldest one.
    pub(super) async fn key(&self, versions: &[StoredVersion]) -> Moved {
        let mut moved = Moved::default();
        match self.all(versions, &mut moved).await {
            Ok(()) => {
                let dealt_with = moved.objects + count(moved.left.len());
                moved.skipped = count(versions.len()).saturating_sub(dealt_with);
            }
            // Another request transfers the same object, and has completed the upload. The next try finds the object.
            Err(error) if error.code() == Code::NoSuchUpload => moved.error = Some(busy()),
            Err(error) => moved.error = Some(error),
        }
        moved
    }

    async fn all(&self, versions: &[StoredVersion], moved: &mut Moved) -> Result<(), S3Error> {
        for look in 0..=versions.len() {
            let Some(missing) = self.missing(versions).await? else {
                return Ok(());
            };
            if look == 0 {
                self.count_repeated(&missing, moved).await?;
            }
            self.list_lost(&missing, moved).await?;
            let here = count(versions.len() - missing.versions.len());
            moved.skipped = here.saturating_sub(moved.objects + count(moved.left.len()));
            match self.versions(&missing, moved).await {
                // The object was written or deleted here in the meantime. What is missing may be another version now.
                Err(error)
                    if matches!(error.code(), Code::PreconditionFailed | Code::NoSuchKey) => {}
                Err(error) => return Err(error),
                Ok(()) => {
                    moved.has_all_versions = true;
                    self.heal(&missing, moved).await?;
                    return self.catch_up(&missing, moved).await;
                }
            }
        }
        Err(busy())
    }

    /// Lists a conflict, and the versions that an earlier import could not copy. The old store may tell again why.
    async fn list_lost(&self, missing: &Missing<'_>, moved: &mut Moved) -> Result<(), S3Error> {
        let known = std::mem::take(&mut moved.left);
        for version in &missing.lost {
            let id = &version.version_id;
            let error = match known.iter().find(|left| left.version_id == *id) {
                Some(left) => left.error.clone(),
                None => {
                    let described = self.store.object(self.from, version, &Piece::Whole, true);
                    match described.await {
                        Err(error) if may_pass(&error) => return Err(error),
                        described => described.err().unwrap_or_else(follows_newer),
                    }
                }
            };
            moved.left.push(Left {
                version_id: id.clone(),
                is_newest: false,
                error,
            });
        }
        moved
            .left
            .extend(missing.conflict.clone().map(|error| Left {
                version_id: None,
                is_newest: false,
                error,
            }));
        Ok(())
    }

    /// Counts the versions that an interrupted step of the same job has transferred. They are not counted yet.
    async fn count_repeated(
        &self,
        missing: &Missing<'_>,
        moved: &mut Moved,
    ) -> Result<(), S3Error> {
        let Some(submitted) = self.repeats else {
            return Ok(());
        };
        for version in &missing.imported {
            let (service, access) = (self.service, missing.access.for_store());
            let committed = service.committed(&access, &missing.key, version.id);
            if committed.await?.is_some_and(|time| time > submitted) {
                self.count_version(moved, version.length);
            }
        }
        Ok(())
    }

    /// Transfers an object that is listed although its versions were not. `listed` has its newest version.
    pub(super) async fn check(&self, listed: &[StoredVersion]) -> Moved {
        let failed = |error| Moved {
            error: Some(error),
            ..Moved::default()
        };
        // The versions that are here were counted before.
        let transfer = Self {
            repeats: None,
            job: self.job.map(|job| Job {
                revisits: true,
                ..job
            }),
            ..*self
        };
        let missing = match transfer.missing(listed).await {
            // A version that has failed was counted with all versions of the key.
            Ok(missing) => {
                missing.filter(|missing| !missing.versions.is_empty() && missing.waiting.is_empty())
            }
            Err(error) => return failed(error),
        };
        let Some(missing) = missing else {
            return Moved::default();
        };
        match versions_of(self.store, self.from, missing.key.as_str(), true).await {
            Ok(versions) => {
                let mut moved = transfer.key(&versions).await;
                // A conflict was listed with all versions of the key.
                moved
                    .left
                    .retain(|left| left.error.code() != Code::OperationAborted);
                Moved {
                    skipped: 0,
                    ..moved
                }
            }
            Err(error) => failed(error),
        }
    }

    /// Transfers what is missing for a request that waits. If the request can be passed on, long objects stay where they
    /// are.
    ///
    /// # Errors
    /// Those of the other store and of the writes.
    pub(super) async fn at_once(
        &self,
        versions: &[StoredVersion],
        passes_on: bool,
    ) -> Result<Fetched, S3Error> {
        // The import and other requests may transfer the same versions. The second one finds a newer version here, and
        // looks again at what is missing.
        for _ in 0..=versions.len() {
            let Some(missing) = self.missing(versions).await? else {
                return Ok(Fetched::Here);
            };
            if passes_on && missing.versions.iter().any(is_long) {
                return Ok(Fetched::Elsewhere);
            }
            let mut moved = Moved::default();
            let done = self.versions(&missing, &mut moved).await;
            // Without its newest version, the object is not here.
            let newest = moved.left.into_iter().find(|left| left.is_newest);
            match done.and(newest.map_or(Ok(()), |left| Err(left.error))) {
                Ok(()) => return Ok(Fetched::Here),
                Err(error) if passes_on && lacks_space(&error) => return Ok(Fetched::Elsewhere),
                Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => {
                    return Ok(Fetched::Here);
                }
                Err(error)
                    if matches!(error.code(), Code::PreconditionFailed | Code::NoSuchUpload) => {}
                Err(error) => return Err(error),
            }
        }
        Err(busy())
    }

    /// Returns the bucket, unless the submitter cannot create this key at all.
    pub(super) async fn access(&self, key: &ObjectKey) -> Result<BucketAccess, S3Error> {
        let request = BucketRequest {
            entry: self.entry,
            ..BucketRequest::new(self.origin, self.to)
        };
        let access = self.service.open_for_write(&request).await?;
        self.service
            .check_writable(&access, access::Writing::new(key))
            .await?;
        Ok(access)
    }

    /// Refuses to write one of several versions while each write would replace the version before it.
    async fn require_versioning(&self, missing: &Missing<'_>) -> Result<(), S3Error> {
        let has_several = missing.imported.len() + missing.versions.len() > 1;
        if has_several
            && self.access(&missing.key).await?.bucket().versioning() == Versioning::Suspended
        {
            let message = "The key has several versions, but the versioning of the bucket was suspended. Import the bucket again.";
            return Err(S3Error::because(Code::InvalidBucketState, message));
        }
        Ok(())
    }

    async fn versions(&self, missing: &Missing<'_>, moved: &mut Moved) -> Result<(), S3Error> {
        let mut writing = missing.begin();
        let mut awaited: Option<S3Error> = None;
        for (at, version) in missing.versions.iter().enumerate() {
            self.require_versioning(missing).await?;
            let written = match &awaited {
                // The marker follows with the versions before it. Nothing is visible until then.
                Some(_) if version.is_delete_marker => continue,
                Some(error) => Err(error.clone()),
                None => self.version(missing, &writing, at, version).await,
            };
            match written.map_err(retry_if_suspended) {
                Ok(None) => writing.withdraw(missing, at),
                Ok(Some(written)) => {
                    self.count_version(moved, written.length);
                    if let Some(job) = self.job {
                        job.step.note_progress();
                    }
                    writing.has_written = true;
                    writing.settle(missing, at);
                    if written.is_bare {
                        let id = written.id.unwrap_or(VersionId::Null);
                        self.complete_details(missing, version, id, moved).await?;
                    }
                    writing.newest = written.newest();
                }
                Err(error) if is_about_key(&error) => return Err(error),
                // The gap stays open, so that a later step or import can copy the version. An archived version can be restored.
                Err(error) if may_pass(&error) || error.code() == Code::InvalidObjectState => {
                    return Err(error);
                }
                Err(error) => {
                    self.leave_out(missing, &mut writing, at).await?;
                    if can_be_mended(&error) {
                        awaited = Some(error.clone());
                    }
                    moved.left.push(Left {
                        version_id: version.version_id.clone(),
                        is_newest: at + 1 == missing.versions.len(),
                        error,
                    });
                }
            }
            moved.displaced = writing.displaced(missing).or(moved.displaced);
        }
        self.tidy(missing, writing).await
    }

    /// Transfers a version. Returns `None` if the other store does not have it any more.
    pub(super) async fn version(
        &self,
        missing: &Missing<'_>,
        writing: &Writing,
        at: usize,
        version: &StoredVersion,
    ) -> Result<Option<Written>, S3Error> {
        let (access, key, newest) = (&missing.access, &missing.key, &writing.newest);
        if version.is_delete_marker {
            let conditions = unchanged(newest);
            let marked =
                self.service
                    .import_delete_marker(access, key, &conditions, version.modified);
            marked.await?;
            return Ok(Some(Written::default()));
        }
        let next = Next {
            access,
            key,
            version,
            awaits_newer: at + 1 < missing.versions.len(),
            newest,
            is_annotated: self.is_annotated(version).await?,
        };
        let mut written = self.object(next).await;
        // The bytes may have been damaged on their way, and a version that is left out cannot be added later.
        if matches!(&written, Err(error) if error.code() == Code::BadDigest) {
            written = self.object(next).await;
        }
        let written = written.map_err(of_transfer);
        let written = written.map(|written| Written {
            is_bare: next.is_annotated,
            ..written
        });
        let is_missing = matches!(&written, Err(error) if error.code() == Code::NoSuchVersion);
        if is_missing && self.is_gone(version).await? {
            Ok(None)
        } else {
            written.map(Some)
        }
    }

    /// Returns whether a version that could not be read was deleted in the other store. If it is still listed, the store
    /// has lost it, or another server has answered in its place.
    async fn is_gone(&self, version: &StoredVersion) -> Result<bool, S3Error> {
        let has_versions = version.version_id.is_some();
        match versions_of(self.store, self.from, &version.key, has_versions).await {
            Ok(listed) => {
                let is_listed = |one: &StoredVersion| one.version_id == version.version_id;
                Ok(!listed.iter().any(is_listed))
            }
            Err(error) if may_pass(&error) => Err(error),
            Err(_) => Ok(false),
        }
    }

    async fn object(&self, next: Next<'_>) -> Result<Written, S3Error> {
        // An empty object keeps the ETag of an upload in parts only if it is uploaded in one part again.
        if has_parts(next.version) || next.version.etag.ends_with("-1") {
            self.in_parts(next).await
        } else {
            self.whole(next).await
        }
    }

    async fn whole(&self, next: Next<'_>) -> Result<Written, S3Error> {
        let version = next.version;
        let answer = self.store.object(self.from, version, &Piece::Whole, false);
        let answer = answer.await?;
        let length = plan::length(answer.headers()).unwrap_or(version.length);
        // The object may have been replaced since it was listed.
        let etag = plan::etag(answer.headers()).unwrap_or(&version.etag);
        let checksum = plan::checksum(answer.headers());
        let head = plan::verified_request(answer.headers(), checksum, etag, length)?;
        let headers = self.headers(answer.headers(), next).await?;
        let put = PutObject {
            key: next.key,
            headers,
            conditions: unchanged(next.newest),
            acl: None,
            encryption: self.encryption(answer.headers()).await?,
            is_form: false,
        };
        let upload = Upload::for_object(&head, &PayloadSigning::Unsigned)?;
        let body = self.body(answer, upload);
        let put = self.service.put_object(next.access, put, body).await?;
        Ok(Written {
            etag: put.etag,
            length,
            id: put.version_id,
            is_bare: false,
        })
    }

    /// See [`SourceBucket::check_lock_of`].
    pub(super) async fn check_lock(
        &self,
        access: &BucketAccess,
        version: &StoredVersion,
        answer: &HeaderMap,
    ) -> Result<(), S3Error> {
        if !access.bucket().object_lock {
            return Ok(());
        }
        let source = SourceBucket {
            store: self.store,
            name: self.from,
        };
        source.check_lock_of(version, answer).await
    }

    /// Returns the headers of an object that the other store has described.
    pub(super) async fn headers(
        &self,
        answer: &HeaderMap,
        next: Next<'_>,
    ) -> Result<ObjectHeaders, S3Error> {
        self.check_lock(next.access, next.version, answer).await?;
        let mut headers = ObjectHeaders::from_head(&plan::request(answer, 0)?)?;
        headers.imported = Some(Imported {
            written: plan::written(next.version, answer),
            awaits_newer: next.awaits_newer,
            skips_default_retention: next.access.bucket().object_lock,
            is_recovered: false,
        });
        let now = self.now();
        // A retention that has ended protects nothing, and no new object can have it.
        headers.lock.retention = headers.lock.retention.filter(|one| one.until > now);
        if next.is_annotated {
            // A locked version cannot be annotated. Its lock follows.
            headers.lock = ObjectLock::default();
        }
        headers.tags = tags_of(self.store, self.from, next.version, answer).await?;
        Ok(headers)
    }

    /// Returns the encryption of an object that the other store has described. `None` leaves it to the bucket.
    pub(super) async fn encryption(
        &self,
        answer: &HeaderMap,
    ) -> Result<Option<RequestedEncryption>, S3Error> {
        let requested = encryption::requested(answer)?;
        if self.creates_keys
            && let Some(key) = requested.as_ref().and_then(encryption::kms_key)
        {
            encryption::create_missing(self.service, key).await?;
        }
        Ok(requested)
    }

    /// Returns the body of an answer for the object service. The ETag of an import is always an MD5.
    pub(super) fn body(
        &self,
        answer: Response<AnswerBody>,
        upload: Upload,
    ) -> ObjectBody<AnswerBody> {
        let incoming = body::Incoming::new(answer.into_body(), Arc::clone(&self.service.clock));
        let hashing = &self.service.path.hashing;
        ObjectBody::new(incoming, upload, hashing)
    }
}

#[cfg(test)]
mod tests {
    use cairn_s3::Timestamp;

    use super::*;

    #[test]
    fn reads_do_not_wait_for_long_objects_and_parts() {
        let version = |length, etag: &str| StoredVersion {
            key: "a".into(),
            version_id: None,
            modified: Timestamp::from_millis(1),
            etag: etag.into(),
            length,
            is_delete_marker: false,
            may_be_archived: false,
        };
        for (length, etag, expected) in [
            (1, "e", (false, false)),
            (AWAITED_LEN_MAX + 1, "e", (false, true)),
            (1, "e-1", (true, true)),
            (0, "e-1", (false, false)),
            (PUT_LEN_MAX + 1, "e", (true, true)),
        ] {
            let version = version(length, etag);
            assert_eq!((has_parts(&version), is_long(&version)), expected);
        }
    }
}
