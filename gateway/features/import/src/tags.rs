//! Reads the tags of a version in the source.

use cairn_remote::s3::{Store, of_version};
use cairn_s3::api::object_tagging;
use cairn_s3::client::StoredVersion;
use cairn_s3::{Code, ObjectTags, S3Error};
use http::HeaderMap;

use crate::{may_pass, plan};

/// Returns the tags of a version that the source has described with `headers`.
pub(crate) async fn tags_of(
    store: &Store,
    bucket: &str,
    version: &StoredVersion,
    headers: &HeaderMap,
) -> Result<ObjectTags, S3Error> {
    let count = plan::number(headers, "x-amz-tagging-count");
    // MinIO always sends the count. S3 omits it if the key may not read the tags, which can differ from object to object.
    if count == Some(0) || (count.is_none() && store.is_minio()) {
        return Ok(ObjectTags::default());
    }
    match read_tags(store, bucket, version).await {
        // Stores without tagging use different errors.
        Err(error)
            if count.is_none() && !may_pass(&error) && error.code() != Code::AccessDenied =>
        {
            Ok(ObjectTags::default())
        }
        tags => tags,
    }
}

/// Requests the tags. A refusal counts as a denial by this store, which stops the key without a delete marker.
pub(crate) async fn read_tags(
    store: &Store,
    bucket: &str,
    version: &StoredVersion,
) -> Result<ObjectTags, S3Error> {
    match store.tagging(bucket, version).await {
        Ok(Some(document)) => object_tagging::parse(&document),
        Ok(None) => Err(S3Error::not_implemented("Tagging in the source")),
        Err(error) if error.code() == Code::AccessDenied => {
            let message = format!(
                "The source's key may not read the tags of {:?}. Allow it s3:GetObjectTagging and s3:GetObjectVersionTagging \
                 in the bucket {bucket}, and repeat the command.",
                version.key
            );
            Err(S3Error::because(Code::AccessDenied, message))
        }
        Err(error) => Err(of_version(error)),
    }
}
