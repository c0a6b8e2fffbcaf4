//! Hides the keys of which a cancelled import has copied only older versions.

use cairn_job_runner::CancelledJob;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_s3::{Code, ObjectKey, S3Error, Timestamp};
use cairn_service::access::{BucketRequest, ListParameters};
use cairn_service::listings::ListObjects;
use cairn_service::objects::{Found, Version};
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata::Versioning;
use serde::Deserialize as _;

use super::Cursor;
use super::conditions::{Newest, unchanged};

/// A request waits for the search. Only the keys in transit and those that clients have used follow the cursor, unless an
/// earlier pass has filled the bucket.
const PAGES_MAX: usize = 10;

/// Adds a delete marker to each key after the cursor whose current version still awaits newer versions.
pub(super) async fn hide(
    service: &Service,
    job: &CancelledJob<'_>,
    request: &BucketRequest<'_>,
    prefix: &str,
) -> Result<(), S3Error> {
    let access = service.open_for_write(request).await?;
    // With suspended versioning, a marker would replace the null version.
    if access.bucket().versioning() != Versioning::Enabled {
        return Ok(());
    }
    // A takeover copies objects before it has stored a cursor.
    let mut after = Cursor::deserialize(job.cursor)
        .map(|cursor| cursor.after)
        .unwrap_or_default();
    for _ in 0..PAGES_MAX {
        let list = ListObjects {
            prefix,
            delimiter: None,
            after: &after,
            limit: LIST_KEYS_MAX,
            as_of: None,
            sent: ListParameters::All,
        };
        let page = service
            .list_object_versions(&access.for_store(), list, None)
            .await?;
        for version in page.versions.decode()? {
            if version.is_latest
                && version.is_imported
                && !version.is_delete_marker
                && !job.remains.is_continued(version.object.key)
            {
                let key = ObjectKey::parse(version.object.key.to_owned())?;
                hide_key(service, &access, &key, job.remains.since).await?;
            }
        }
        match page.next {
            Some(next) => after = next.key,
            None => break,
        }
    }
    Ok(())
}

async fn hide_key(
    service: &Service,
    access: &BucketAccess,
    key: &ObjectKey,
    since: Timestamp,
) -> Result<(), S3Error> {
    let found = service
        .find_unchecked(&access.for_store(), key, Version::Newest)
        .await?;
    // A version of an earlier import can be current because a client has deleted its successors.
    let row = found
        .as_ref()
        .and_then(Found::row)
        .filter(|row| row.modified_ms >= since.millis());
    let Some(partial) = row
        .and_then(|row| row.attributes.as_ref())
        .filter(|row| row.awaits_newer)
    else {
        return Ok(());
    };
    // With this time, a later import copies the successors, or removes the marker if the other store has none any more.
    let time = Timestamp::from_millis(partial.original_ms.max(partial.source_ms) + 1);
    let conditions = unchanged(&Newest::Object(partial.etag.clone()));
    match service
        .import_delete_marker(access, key, &conditions, time)
        .await
    {
        Err(error)
            if matches!(
                error.code(),
                Code::PreconditionFailed | Code::NoSuchKey | Code::InvalidBucketState
            ) =>
        {
            Ok(())
        }
        marked => marked,
    }
}
