//! Keeps a repeated import from undoing deletions that left no delete marker.
//!
//! A version that an earlier import has listed, and that is missing now, was either deleted here or never copied. The change log
//! tells which. If the log does not reach back to that import, the version counts as deleted.

use cairn_s3::client::StoredVersion;
use cairn_s3::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_service::old_store::ChangedHere;
use cairn_service::{BucketAccess, Service};

use crate::Specification;
use crate::later::Changed;
use crate::object::Transfer;
use crate::record::ImportRecord;

impl Transfer<'_> {
    /// Returns whether one of the `absent` versions may have been deleted here, unless the job has to restore such versions.
    pub(super) async fn is_deleted_here(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        mut absent: impl Iterator<Item = &StoredVersion>,
    ) -> Result<bool, S3Error> {
        let Some(job) = self.job else {
            return Ok(false);
        };
        let (specification, handovers) = (&job.step.specification, &job.step.handovers);
        if specification.restore_deleted || specification.live {
            return Ok(false);
        }
        let (source, ignored) = (
            specification.source_id(),
            (!job.revisits).then_some(job.submitted),
        );
        let Some(copied) = absent.find_map(|one| handovers.copied_at(&source, one, ignored)) else {
            return Ok(false);
        };
        let is_deleted = |changed: &ChangedHere| changed.may_have_deleted(key, copied);
        job.changed
            .inspect(self.service, access.bucket(), is_deleted)
            .await
    }
}

/// The text is the same with and without an entry in the change log, so that an accepted conflict stays accepted.
pub(super) fn conflict(newest: &StoredVersion) -> S3Error {
    let message = format!(
        "The source's version of {} was not imported, because this version or an older version was deleted in Cairn, or the \
         change log is too short to rule that out. To copy the missing versions, repeat the import with --restore-deleted.",
        newest.modified.to_iso8601()
    );
    S3Error::because(Code::OperationAborted, message)
}

/// Records from when on the change log must be complete to tell the deleted keys from those that a cancelled job has not reached.
pub(super) async fn note_cancellation(
    service: &Service,
    specification: &Specification,
    to: &BucketName,
) -> Result<(), S3Error> {
    let Some(bucket) = service.bucket(to).await? else {
        return Ok(());
    };
    let (source, prefix) = (specification.source_id(), &specification.prefix);
    let now = Timestamp::from_millis(service.metadata_time().await?);
    ImportRecord::update(service, &bucket, |record| {
        record.handovers.cancel(&source, prefix, now)
    })
    .await
}

/// Refuses a live import into a bucket with such deletions, because its clients would see all keys of the source at once.
pub(super) async fn check_live(service: &Service, to: &BucketName) -> Result<(), S3Error> {
    let Some(bucket) = service.bucket(to).await? else {
        return Ok(());
    };
    let handovers = ImportRecord::read(service, &bucket).await?.handovers;
    if let Some(copied) = handovers.first_copied_at()
        && service.unfinished_import(&bucket).await?.is_none()
        && Changed::default()
            .inspect(service, &bucket, |changed| {
                changed.may_have_deleted_any(copied)
            })
            .await?
    {
        let message = "Objects may have been deleted from this bucket since an earlier import, and a live import would bring them \
                       back. Import without --live to keep the deletions, or add --restore-deleted.";
        return Err(S3Error::because(Code::InvalidBucketState, message));
    }
    Ok(())
}
