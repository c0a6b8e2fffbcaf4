//! `POST /cas/objects/{bucket}/{key}`: makes an S3 object of stored chunks, or with `uploadId` and `partNumber` a part.

use axum::body::Body;
use cairn_model::limits;
use cairn_requests::json::{self, JsonError};
use cairn_s3::api::upload_part::UploadPart;
use cairn_s3::conditions::WriteConditions;
use cairn_s3::head::FromHead;
use cairn_s3::{BucketName, ObjectKey};
use cairn_service::access::BucketRequest;
use cairn_service::chunks::ChunkError;
use cairn_service::objects::PutObject;
use http::header::{ETAG, HeaderName, HeaderValue};
use http::{Response, StatusCode};
use serde_json::json;

use super::documents::{self, ObjectQuery};
use super::reach::{ChunkReach, in_order};

pub(super) const PARAMETERS: &[&str] = &["uploadId", "partNumber"];
const VERSION_ID: HeaderName = HeaderName::from_static("x-amz-version-id");

pub(super) async fn put(
    reach: &ChunkReach<'_>,
    (bucket, key): &(BucketName, ObjectKey),
    body: Body,
) -> Result<Response<Body>, JsonError> {
    let caller = reach.caller;
    let conditions = WriteConditions::from_head(&caller.head)?;
    let request = BucketRequest {
        expected_owner: caller.head.header("x-amz-expected-bucket-owner")?,
        ..BucketRequest::new(&caller.origin, bucket)
    };
    let service = caller.service();
    let access = service.authorize_object_of_chunks(&request, key).await?;
    let (document, _memory) = documents::read(caller, body, limits::CAS_OBJECT_LEN_MAX).await?;
    let ObjectQuery { chunks, headers } = ObjectQuery::parse(&document)?;
    let hashes: Vec<_> = chunks.iter().map(|(hash, _)| *hash).collect();
    let hidden = reach.hidden(&hashes).await?;
    if !hidden.is_empty() {
        return Err(ChunkError::Missing(in_order(&hashes, hidden)).into());
    }
    if PARAMETERS.iter().any(|name| caller.head.query().has(name)) {
        let part = UploadPart::from_head(&caller.head)?;
        if headers != Default::default() || !conditions.is_empty() {
            return Err(JsonError::invalid(
                "a part has neither a content type, metadata, tags nor conditions",
            ));
        }
        let made =
            service.put_part_of_chunks(&access, key, (&part.upload_id, part.part_number), &chunks);
        let (etag, size) = made.await?;
        return Ok(answer(&etag, size));
    }
    let object = PutObject {
        key,
        headers,
        conditions,
        acl: None,
        encryption: None,
        is_form: false,
    };
    let made = service.put_object_of_chunks(&access, object, &chunks);
    let (output, size) = made.await?;
    // The object exists, so the request has succeeded. Leases that stay end with their time.
    if let Some(holder) = reach.holder()
        && let Err(error) = service.end_leases(&holder, &hashes).await
    {
        tracing::warn!(%error, "the leases for a new object have not ended");
    }
    let mut response = answer(&output.etag, size);
    if let Some(version) = output.version_id
        && let Ok(version) = HeaderValue::try_from(version.to_string())
    {
        response.headers_mut().insert(VERSION_ID, version);
    }
    Ok(response)
}

fn answer(etag: &str, size: u64) -> Response<Body> {
    let mut response = json::answer(StatusCode::OK, &json!({ "etag": etag, "size": size }));
    if let Ok(tag) = HeaderValue::try_from(format!("\"{etag}\"")) {
        response.headers_mut().insert(ETAG, tag);
    }
    response
}
