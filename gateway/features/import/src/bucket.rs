//! Prepares the bucket of an import, and completes the bucket when all objects have arrived.
//!
//! A bucket that serves clients during the import gets their settings first. Any other bucket gets only its encryption first,
//! so that no policy exposes, and no lifecycle rule deletes, the versions of an incomplete history. Notifications, access logs
//! and quotas always come last, because the copied objects must not count for them.

mod apply;
mod other_objects;

use cairn_api::imports::{Omission, OmissionKind};
use cairn_identity::Origin;
use cairn_job_runner::{Failure, Tally};
use cairn_jobs::Notifications;
use cairn_s3::settings::{ImportSource, Kind, Setting};
use cairn_s3::{BucketName, Code, S3Error};
use cairn_service::Service;
use cairn_service::access::{BucketAction, BucketPermit, BucketRequest};
use cairn_service::buckets::CreateBucket;
use cairn_wire::metadata::Versioning;

pub(crate) use self::other_objects::{ClientObjectSearch, ClientObjects};
use crate::omissions::{BucketOmissions, Pass, SettingGap};
use crate::record::{ImportRecord, SourceId};
use crate::settings::{FOR_CLIENTS, SettingKind, SourceBucket};
use crate::{Cursor, Import, Specification, hidden_keys, may_pass, uploads};

/// What an import does to a bucket, besides enabling its versioning.
const ACTIONS: [BucketAction; 3] = [
    BucketAction::PutBucketObjectLockConfiguration,
    BucketAction::PutBucketPolicy,
    BucketAction::PutBucketCors,
];

/// The bucket of an import.
#[derive(Clone, Copy)]
pub(super) struct Bucket<'a> {
    pub(super) service: &'a Service,
    pub(super) origin: &'a Origin,
    /// The name of the job.
    pub(super) job: &'a str,
    pub(super) source: SourceBucket<'a>,
    pub(super) source_id: &'a SourceId,
    pub(super) to: &'a BucketName,
    pub(super) omissions: BucketOmissions<'a>,
    /// Whether this gateway serves websites.
    pub(super) serves_websites: bool,
    /// The targets of notifications that this gateway has.
    pub(super) notifications: &'a Notifications,
    /// Whether requests read the uncopied objects from the source.
    pub(super) is_live: bool,
    /// The result of [`Bucket::search`], which precedes the last settings.
    pub(super) client_objects: ClientObjects,
}

/// Removes the link of a cancelled live import, so that the bucket knows its past from now on.
pub(super) async fn unlink_cancelled(
    service: &Service,
    request: &BucketRequest<'_>,
) -> Result<(), S3Error> {
    let access = service
        .authorize(request, BucketAction::PutBucketVersioning)
        .await?;
    if service.unfinished_import(access.bucket()).await?.is_none() {
        service.delete_setting(&access, Kind::ImportSource).await?;
    }
    Ok(())
}

impl Import {
    /// Refuses to suspend versioning during an import, because a version in transit would replace the null version.
    ///
    /// # Errors
    /// `InvalidBucketState`, `ServiceUnavailable`.
    pub async fn check_suspension(service: &Service, access: &BucketPermit) -> Result<(), S3Error> {
        let bucket = access.bucket();
        let source = access.settings().import_source.as_ref();
        if source.is_some_and(ImportSource::has_versions) {
            service
                .require_imported(bucket, "suspended versioning")
                .await?;
        }
        for (job, specification) in cairn_job_runner::unsettled_of_kind(service, "import").await? {
            let lacks_versions =
                source.is_some_and(|source| source.job == job && !source.has_versions());
            if bucket.versioning() == Versioning::Enabled
                && !lacks_versions
                && Specification::stored(&specification)?.to == bucket.name
            {
                let message = format!(
                    "The bucket is being imported, so suspended versioning could lose versions. Wait until the job {job} has stopped."
                );
                return Err(S3Error::because(Code::InvalidBucketState, message));
            }
        }
        Ok(())
    }
}

impl Bucket<'_> {
    /// Prepares a bucket that clients use only after the import. Returns the cursor for the objects.
    pub(super) async fn prepare(&self, prefix: &str) -> Result<Cursor, S3Error> {
        self.create().await?;
        // Any other failure is listed at the end.
        if prefix.is_empty()
            && let Err(error) = self
                .apply(SettingKind::Document(Kind::BucketEncryption))
                .await
            && may_pass(&error)
        {
            return Err(error);
        }
        self.set_versioning(self.source.has_versions().await?).await
    }

    /// Prepares a bucket that clients use at once. Returns the cursor for the objects.
    pub(super) async fn prepare_for_clients(&self) -> Result<Cursor, S3Error> {
        self.create().await?;
        let has_versions = self.source.has_versions().await?;
        // The volume has its own check for missing objects.
        let had_objects =
            self.source.store.local().is_none() && self.source.has_objects(has_versions).await?;
        let mut applied = Vec::new();
        for kind in FOR_CLIENTS {
            self.apply_first(kind, &mut applied).await?;
        }
        let cursor = self.set_versioning(has_versions).await?;
        self.apply_first(SettingKind::Retention, &mut applied)
            .await?;
        self.link_old_store(cursor.has_versions).await?;
        // Clients can add their own rules now. No rule takes effect while the link exists.
        self.apply_first(SettingKind::Document(Kind::Lifecycle), &mut applied)
            .await?;
        Ok(Cursor {
            applied,
            had_objects,
            ..cursor
        })
    }

    /// Keeps a live import unfinished if its source has lost all objects, as after a restart without its volume.
    pub(super) async fn note_emptied_source(
        &self,
        cursor: &mut Cursor,
        tally: &mut Tally,
    ) -> Result<(), S3Error> {
        if cursor.had_objects && !self.source.has_objects(cursor.has_versions).await? {
            let message = "The source bucket has become empty during the import. Restore it and resume the job, or cancel the job to abandon the uncopied objects.";
            cursor.has_failures = true;
            tally.failures.push(Failure {
                bucket: self.to.as_str().to_owned(),
                key: "?objects".to_owned(),
                version_id: None,
                error: S3Error::because(Code::InvalidBucketState, message),
            });
        }
        Ok(())
    }

    async fn create(&self) -> Result<(), S3Error> {
        let service = self.service;
        if service.bucket(self.to).await?.is_none() {
            let create = CreateBucket {
                name: self.to,
                location: None,
                signed_region: None,
                object_ownership: None,
                acl: None,
                tags: None,
                object_lock: self.source.has_lock().await?,
            };
            service.create_bucket(self.origin, create).await?;
        }
        self.admit_source(&self.access().await?).await
    }

    async fn set_versioning(&self, has_versions: bool) -> Result<Cursor, S3Error> {
        let access = self.access().await?;
        let before = access.bucket().versioning();
        if has_versions {
            self.service
                .put_versioning(&access, Versioning::Enabled)
                .await?;
        } else if self.is_live && before == Versioning::None {
            // Deletions need markers. Suspended versioning has them, but frees the space of deleted and overwritten objects.
            self.service
                .put_versioning(&access, Versioning::Suspended)
                .await?;
        }
        let mut cursor = Cursor::new(has_versions);
        cursor.kept_versions |= before == Versioning::Enabled;
        Ok(cursor)
    }

    /// Makes the requests during a live import ask the other store.
    pub(super) async fn link_old_store(&self, has_versions: bool) -> Result<(), S3Error> {
        if self.is_live {
            let access = self.access().await?;
            let source = ImportSource::new(self.job, has_versions);
            let source = Setting::ImportSource(source);
            self.service.put_setting(&access, &source).await?;
        }
        Ok(())
    }

    /// Returns whether the end of another import has removed the link of this live import.
    pub(super) async fn is_unlinked(&self) -> Result<bool, S3Error> {
        if self.is_live
            && let Some(bucket) = self.service.bucket(self.to).await?
        {
            return Ok(self.service.unfinished_import(&bucket).await?.is_none());
        }
        Ok(false)
    }

    async fn access(&self) -> Result<BucketPermit, S3Error> {
        let service = self.service;
        let request = self
            .source_id
            .request(service, self.origin, self.to, self.job)
            .await?;
        let permit = service
            .authorize(&request, BucketAction::PutBucketVersioning)
            .await?;
        for action in ACTIONS {
            service.permit_bucket(&permit, action.into()).await?;
        }
        Ok(permit)
    }

    /// Applies the remaining settings, and returns what Cairn cannot take.
    async fn settings(&self, cursor: &Cursor) -> Result<Vec<SettingGap>, S3Error> {
        let mut gaps = Vec::new();
        let mut note = |kind, parameter, taken: Result<Vec<SettingGap>, S3Error>| {
            match taken {
                Ok(more) => gaps.extend(more),
                Err(error) if may_pass(&error) => return Err(error),
                Err(error) => gaps.push(SettingGap::new(kind, parameter, error)),
            }
            Ok(())
        };
        self.record_old_takeover().await?;
        for kind in SettingKind::all() {
            if !cursor
                .applied
                .iter()
                .any(|applied| applied == kind.parameter())
            {
                note(
                    OmissionKind::Setting,
                    kind.parameter(),
                    self.apply(kind).await,
                )?;
            }
        }
        if let Some(local) = self.source.store.local() {
            let checked = local.check_complete(self.source.name).await;
            note(
                OmissionKind::Objects,
                "objects",
                checked.map(|()| Vec::new()),
            )?;
        }
        if !cursor.kept_versions {
            note(
                OmissionKind::Setting,
                "versioning",
                self.suspend().await.map(|()| Vec::new()),
            )?;
        }
        let access = self.access().await?;
        note(
            OmissionKind::Setting,
            "versioning",
            self.source.other_gaps(&access).await,
        )?;
        Ok(gaps)
    }

    /// Suspends the versioning if it is suspended in the other store, or if a live import of release 0.3.0 has enabled it.
    async fn suspend(&self) -> Result<(), S3Error> {
        let access = self.access().await?;
        let is_suspended = match self.source.versioning().await? {
            Versioning::Suspended => true,
            Versioning::None => self.is_live,
            Versioning::Enabled => false,
        };
        if is_suspended && !access.bucket().object_lock {
            let service = self.service;
            service.put_versioning(&access, Versioning::Suspended).await
        } else {
            Ok(())
        }
    }

    /// Ends the import after all objects were transferred, and lists what is missing. Returns the failures about settings.
    pub(super) async fn finish(
        &self,
        prefix: &str,
        cursor: &Cursor,
        objects: Vec<Omission>,
    ) -> Result<Vec<Failure>, S3Error> {
        let service = self.service;
        let request = self
            .source_id
            .request(service, self.origin, self.to, self.job)
            .await?;
        uploads::abort(service, &request, prefix).await?;
        // With a prefix, only some objects are wanted.
        let mut gaps = Vec::new();
        if prefix.is_empty() {
            gaps = self.settings(cursor).await?;
        }
        let listed = cursor.listed_keys.filter(|_| prefix.is_empty());
        let access = self.access().await?;
        gaps.extend(hidden_keys::check(service, self.source, access.bucket(), listed).await?);
        let failures = self.omissions.record(Pass::Imported, objects, gaps).await?;
        if self.is_live {
            service
                .delete_setting(&self.access().await?, Kind::ImportSource)
                .await?;
        }
        if let Some(bucket) = service.bucket(self.to).await? {
            ImportRecord::update(service, &bucket, |record| {
                record.filling_job.take_if(|job| job == self.job);
                if record.exempt_job == self.source_id.digest_with(self.job) {
                    record.exempt_job.clear();
                }
            })
            .await?;
        }
        Ok(failures)
    }
}
