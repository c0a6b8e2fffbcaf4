//! `GET /bucket/key` with several ranges.
//!
//! Each range is a read of its own, so that a slow client holds no more than with one range. The response is aborted if
//! the version has been deleted or replaced in between.

use std::sync::Arc;

use axum::BoxError;
use axum::body::Body;
use bytes::Bytes;
use cairn_requests::ResponseBody;
use cairn_s3::byte_ranges::Multipart;
use cairn_s3::range::{ByteRange, Span};
use cairn_s3::{Code, S3Error, VersionId};
use cairn_service::objects::{Found, ReadObject, Version};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderValue, Response, StatusCode};

use super::get_object::{self, input_of, output};
use crate::call::Call;

pub(super) async fn get(
    call: &Arc<Call>,
    found: Found,
    ranges: Vec<ByteRange>,
) -> Result<Response<Body>, S3Error> {
    let (read, shown) = input_of(call)?;
    let applies = |etag: &str| {
        read.part_number.is_none() && read.if_range.as_ref().is_none_or(|known| known.holds(etag))
    };
    let row = found.row().filter(|row| {
        row.attributes
            .as_ref()
            .is_some_and(|row| applies(&row.etag))
    });
    let Some((id, version)) = row.map(|row| {
        (
            VersionId::of_row(row.versioned, &row.version),
            row.version.clone(),
        )
    }) else {
        return get_object::get(call, found).await;
    };
    let described = call
        .service()
        .head_object(call.access()?, call.key()?, found, read.clone());
    let mut info = described.await?;
    let (total, is_known, _) = (info.size, info.not_modified, info.checksum.take());
    let mut response = output(info, &shown);
    if is_known {
        return Ok(response.map(|()| Body::empty()));
    }
    let (headers, mut boundary) = (response.headers_mut(), [0; 16]);
    call.service().entropy.fill(&mut boundary);
    let kind = headers
        .get(CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    let frame = Multipart::new(
        &ranges,
        total,
        kind.unwrap_or("application/octet-stream"),
        &hex::encode(boundary),
    )?;
    let kind = HeaderValue::try_from(&frame.content_type);
    headers.insert(
        CONTENT_TYPE,
        kind.map_err(|_| S3Error::new(Code::InternalError))?,
    );
    headers.insert(CONTENT_LENGTH, frame.length().into());
    // The encoding is that of the object, and a client would try to decode the frame with it.
    headers.remove(CONTENT_ENCODING);
    *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    let (call, pinned) = (Arc::clone(call), Arc::new((id, version, read)));
    let parts = stream::iter(frame.parts).then(move |(text, span)| {
        let (call, pinned) = (Arc::clone(&call), Arc::clone(&pinned));
        async move {
            let bytes = open(&call, &pinned, span)
                .await?
                .into_data_stream()
                .map_err(BoxError::from);
            Ok::<_, BoxError>(stream::iter([Ok(Bytes::from(text))]).chain(bytes))
        }
    });
    let body = parts
        .try_flatten()
        .chain(stream::iter([Ok(Bytes::from(frame.end))]));
    Ok(response.map(|()| Body::from_stream(body)))
}

async fn open(
    call: &Call,
    (id, version, read): &(VersionId, Bytes, ReadObject),
    span: Span,
) -> Result<Body, S3Error> {
    let (service, access, key) = (call.service(), call.access()?, call.key()?);
    // The caller was allowed to read this version when the response began.
    let found = service
        .find_unchecked(&access.for_store(), key, Version::Id(*id))
        .await?;
    let found = found.filter(|found| found.row().is_some_and(|row| row.version == version));
    let read = ReadObject {
        range: Some(ByteRange::FromTo(span.first, span.last)),
        customer_key: read.customer_key.clone(),
        ..ReadObject::default()
    };
    let (_, body) = service
        .get_object(
            access,
            key,
            found.ok_or_else(|| S3Error::new(Code::NoSuchKey))?,
            read,
        )
        .await?;
    Ok(ResponseBody::send(
        body,
        &call.origin.user.limits,
        &call.gateway.clock,
    ))
}
