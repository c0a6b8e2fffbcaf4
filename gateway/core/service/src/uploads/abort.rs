//! Aborts a multipart upload.

use cairn_boxed::boxed;
use cairn_objects::{ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::id;
use crate::access::{Intent, UploadAction};
use crate::objects::to_bytes;
use crate::{BucketAccess, Service};

impl Service {
    /// Aborts an upload and releases its parts.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchUpload`, `ServiceUnavailable`.
    #[boxed]
    pub async fn abort_multipart_upload(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        upload_id: &str,
    ) -> Result<(), S3Error> {
        let intent = Intent::Upload {
            key,
            id: upload_id,
            action: UploadAction::Abort,
        };
        self.record(access, intent).await?;
        let command = Command::AbortUpload(wire::AbortUpload {
            bucket: access.bucket().id,
            key: to_bytes(key),
            upload: id::from_text(upload_id)?,
        });
        let session = self.enter().await?;
        let outcome = session.propose(command).await;
        if outcome.is_err() {
            self.refuse_foreign_upload(upload_id).await?;
        }
        outcome?;
        Ok(())
    }
}
