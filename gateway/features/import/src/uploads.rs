//! Removes the uploads that interrupted and cancelled imports have left behind.

use cairn_model::limits::LIST_KEYS_MAX;
use cairn_s3::{Code, ObjectKey, S3Error};
use cairn_service::Service;
use cairn_service::access::{BucketRequest, ListParameters};
use cairn_service::uploads::{ListUploads, UploadMarker};

/// Aborts the uploads of imports for keys with a prefix. Those of applications stay.
///
/// # Errors
/// `NoSuchBucket`, `AccessDenied` and `ServiceUnavailable`.
pub(super) async fn abort(
    service: &Service,
    request: &BucketRequest<'_>,
    prefix: &str,
) -> Result<(), S3Error> {
    let access = service.open_bucket(request).await?;
    let mut last: Option<UploadMarker> = None;
    loop {
        let after = last.as_ref();
        let list = ListUploads {
            prefix,
            delimiter: None,
            after_key: after.map_or("", |last| last.key.as_str()),
            after_upload: after.map(|last| last.upload_id.as_str()),
            limit: LIST_KEYS_MAX,
            sent: ListParameters::All,
        };
        let page = service.list_multipart_uploads(&access, list).await?;
        for upload in page.uploads.into_iter().filter(|one| one.is_imported) {
            let key = ObjectKey::parse(upload.key)?;
            let aborted = service.abort_multipart_upload(&access, &key, &upload.upload_id);
            match aborted.await {
                Err(error) if error.code() != Code::NoSuchUpload => return Err(error),
                _ => {}
            }
        }
        last = page.next;
        if last.is_none() {
            return Ok(());
        }
    }
}
