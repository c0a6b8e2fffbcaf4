//! Keeps a live import from undoing a deletion.
//!
//! An import writes with `If-None-Match: *`, which also holds for a delete marker that a client wrote during the transfer. So
//! its commits have a second condition, which such a marker fails.

use cairn_boxed::boxed;
use cairn_model::format_version::LEVEL_OF_SAFE_IMPORTS;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;

use super::away;
use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, Service, attributes};

impl Service {
    /// Prepares the commit of a version, if an import writes the version.
    ///
    /// # Errors
    /// `PreconditionFailed` if the key was deleted here after the other store wrote the version.
    pub(crate) async fn prepare_imported_commit(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        new: &wire::Attributes,
        conditions: &mut Option<wire::Conditions>,
    ) -> Result<(), S3Error> {
        if new.original_ms == 0 {
            return Ok(());
        }
        self.guard_import(access, key, new.original_ms, conditions)
            .await
    }

    /// As [`Service::prepare_imported_commit`], for a version or delete marker of the time `original_ms`.
    #[boxed]
    pub(crate) async fn guard_import(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        original_ms: u64,
        conditions: &mut Option<wire::Conditions>,
    ) -> Result<(), S3Error> {
        let conditions = conditions.get_or_insert_default();
        access.guard_versions(conditions);
        if access.settings().import_source.is_none() {
            return Ok(());
        }
        conditions.if_not_deleted_since_ms = original_ms;
        let views = &self.path.views;
        if views.has_level(LEVEL_OF_SAFE_IMPORTS).await? {
            return Ok(());
        }
        // The metadata ignores the condition during an upgrade. A lookup misses only a deletion at the moment of the commit.
        let newest = self
            .named_row(access, to_bytes(key), Version::Newest)
            .await?;
        let is_deleted = newest.is_some_and(|row| {
            row.delete_marker && !attributes::is_imported(&row) && row.modified_ms > original_ms
        });
        if is_deleted {
            return Err(S3Error::new(Code::PreconditionFailed));
        }
        Ok(())
    }

    /// Refuses to delete a version of a key that a live import would copy again. Such a deletion leaves no marker.
    ///
    /// # Errors
    /// `OperationAborted`, and `ServiceUnavailable` if the other store cannot be read.
    pub(crate) async fn check_version_deletion(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
    ) -> Result<(), S3Error> {
        if let Some(source) = &access.settings().import_source
            && !access.is_import()
            && self
                .old_store
                .has_key(self, source, key)
                .await
                .map_err(away)?
        {
            let message =
                "Versions of this key can be deleted when the import of the bucket has finished.";
            return Err(S3Error::because(Code::OperationAborted, message));
        }
        Ok(())
    }
}
