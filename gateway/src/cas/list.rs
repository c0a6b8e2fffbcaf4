//! `GET /cas/objects/{bucket}/{key}`: lists the chunks of an object.

use axum::body::Body;
use cairn_model::limits::CAS_MISSING_MAX;
use cairn_requests::json::{self, JsonError};
use cairn_s3::api::configuration;
use cairn_s3::{BucketName, ObjectKey, Op, as_of};
use cairn_service::access::BucketRequest;
use cairn_service::objects::Version;
use http::{Response, StatusCode};
use serde_json::json;

use super::reach::{BASE, ChunkReach, TARGET};
use super::siblings;

pub(super) const PARAMETERS: &[&str] = &["versionId", "offset", "limit", "sibling"];
const ACCEPTS_CHUNKS: &str = "accepts_chunks";

pub(super) async fn answer(
    reach: &ChunkReach<'_>,
    (bucket, key): &(BucketName, ObjectKey),
) -> Result<Response<Body>, JsonError> {
    let caller = reach.caller;
    let head = &caller.head;
    let op = Op::GetObject;
    let version = match as_of::requested_beside(head, op, head.now, &[BASE, TARGET])? {
        Some(time) => Version::AsOf(time),
        None => Version::named(configuration::version_id(head)?.as_deref())?,
    };
    let offset = head.query().get("offset").map_or(Ok(0), str::parse);
    let offset = offset.map_err(|_| JsonError::invalid("offset is a number of bytes"))?;
    // A page fits into one question for missing chunks.
    let limit = head
        .query()
        .get("limit")
        .map_or(Ok(CAS_MISSING_MAX), str::parse)
        .ok();
    let limit = limit.filter(|limit| (1..=CAS_MISSING_MAX).contains(limit));
    let limit =
        limit.ok_or_else(|| JsonError::invalid(format!("limit is from 1 to {CAS_MISSING_MAX}")))?;
    let request = BucketRequest {
        expected_owner: head.header("x-amz-expected-bucket-owner")?,
        if_incomplete: crate::version::if_incomplete(head)?,
        ..BucketRequest::new(&caller.origin, bucket)
    };
    if let Some(size_min) = head.query().get("sibling") {
        let is_alone = (version, offset, limit) == (Version::Newest, 0, CAS_MISSING_MAX);
        let (Ok(size_min), true) = (size_min.parse(), is_alone) else {
            let message = "sibling is a number of bytes, and takes no other parameter";
            return Err(JsonError::invalid(message));
        };
        let found = siblings::find(caller.service(), &request, key, size_min).await?;
        let found = json!({ "key": found.as_ref().map(ObjectKey::as_str) });
        return Ok(json::answer(StatusCode::OK, &found));
    }
    let listing = caller
        .service()
        .list_chunks(&request, key, version, offset, limit)
        .await?;
    let page = listing
        .page
        .map_err(|absent| JsonError::from(absent).with(ACCEPTS_CHUNKS, listing.accepts_chunks));
    let mut page = page?;
    if reach.is_confined {
        page.hide_partial_chunks();
    }
    let mut page = json!(page);
    if let Some(members) = page.as_object_mut() {
        members.insert(ACCEPTS_CHUNKS.to_owned(), listing.accepts_chunks.into());
    }
    Ok(json::answer(StatusCode::OK, &page))
}
