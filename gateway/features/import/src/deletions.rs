//! Keeps a repeated import from undoing deletions that left no delete marker.
//!
//! A version that an earlier import has listed, and that is missing now, was either deleted here or never copied. The change log
//! tells which. If the log does not reach back to that import, the version counts as deleted.

use cairn_s3::client::StoredVersion;
use cairn_s3::{BucketName, Code, ObjectKey, S3Error};
use cairn_service::old_store::ChangedHere;
use cairn_service::{BucketAccess, Service};

use crate::later::Changed;
use crate::object::Transfer;
use crate::record::ImportRecord;

impl Transfer<'_> {
    /// Returns the oldest of the `absent` versions that may have been deleted here, unless the job has to restore such versions.
    pub(super) async fn deleted_here<'v>(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        mut absent: impl Iterator<Item = &'v StoredVersion>,
    ) -> Result<Option<&'v StoredVersion>, S3Error> {
        let Some(job) = self.job else {
            return Ok(None);
        };
        let (specification, handovers) = (&job.step.specification, &job.step.handovers);
        if specification.restore_deleted || specification.live || handovers.is_empty() {
            return Ok(None);
        }
        let source = specification.source_id();
        let listed = absent.find_map(|one| Some((one, handovers.copied_at(&source, one)?)));
        let Some((version, copied)) = listed else {
            return Ok(None);
        };
        let is_deleted = |changed: &ChangedHere| changed.may_have_deleted(key, copied);
        let is_deleted = job
            .changed
            .inspect(self.service, access.bucket(), is_deleted);
        Ok(is_deleted.await?.then_some(version))
    }
}

/// The text is the same with and without an entry in the change log, so that an accepted conflict stays accepted.
pub(super) fn conflict(deleted: &StoredVersion) -> S3Error {
    let message = format!(
        "The source's version of {} was not imported again, because the key was deleted in Cairn, or the change log is too \
         short to rule that out. To copy the version, repeat the import with --restore-deleted.",
        deleted.modified.to_iso8601()
    );
    S3Error::because(Code::OperationAborted, message)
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
