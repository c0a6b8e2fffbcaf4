//! `GET`, `PUT` and `DELETE` of `/bucket/key?annotation`

use axum::body::Body;
use cairn_model::limits::ANNOTATIONS_MAX;
use cairn_requests::ResponseBody;
use cairn_requests::body::Incoming;
use cairn_s3::api::object_annotation::{
    self, ListAnnotations, ListAnnotationsOutput, OneAnnotation,
};
use cairn_s3::api::{ContinuationToken, Response};
use cairn_s3::upload::Upload;
use cairn_s3::{S3Error, encryption};
use cairn_service::access::ListParameters;
use cairn_service::annotations::{AnnotationRange, ReadAnnotation};

use crate::call::Call;

pub(super) async fn put(call: &Call, body: Incoming) -> Result<Response, S3Error> {
    let input = OneAnnotation::from_head(&call.head)?;
    let upload = Upload::for_object(&call.head, call.authenticated.payload())?;
    let object = call.object(input.version_id.as_deref())?;
    let (service, access) = (call.service(), call.access()?);
    let body = call.object_body(body, upload);
    let stored = service.put_annotation(access, object, input.if_match.as_ref(), &input.name, body);
    let stored = stored.await?;
    let response = object_annotation::stored(
        call.key()?.as_str(),
        &input.name,
        &stored.etag,
        &stored.checksum,
        stored.version_id,
    );
    Ok(encryption::described(response, stored.encryption.as_ref()))
}

pub(super) async fn delete(call: &Call) -> Result<Response, S3Error> {
    let input = OneAnnotation::from_head(&call.head)?;
    let object = call.object(input.version_id.as_deref())?;
    let (service, access) = (call.service(), call.access()?);
    let if_match = input.if_match.as_ref();
    let deleted = service.delete_annotation(access, object, if_match, &input.name);
    Ok(object_annotation::removed(deleted.await?))
}

pub(super) async fn get(call: &Call) -> Result<http::Response<Body>, S3Error> {
    let input = OneAnnotation::from_head(&call.head)?;
    let object = call.object(input.version_id.as_deref())?;
    let (service, access) = (call.service(), call.access()?);
    let read = service.get_annotation(access, object, &input.name).await?;
    let ReadAnnotation { mut info, body, .. } = read;
    let (limits, clock) = (&call.origin.user.limits, &call.gateway.clock);
    let body = ResponseBody::send(Some(body), limits, clock);
    if !input.checksum_mode {
        info.checksum = None;
    }
    let head = object_annotation::render_head(&info, read.version_id);
    let response = encryption::described(head, read.encryption.as_ref());
    Ok(response.map(|()| body))
}

pub(super) async fn list(call: &Call) -> Result<Response, S3Error> {
    let input = ListAnnotations::from_head(&call.head)?;
    let object = call.object(input.version_id.as_deref())?;
    let after = input.token.as_ref().map(ContinuationToken::last);
    let range = AnnotationRange {
        prefix: input.prefix.as_deref().unwrap_or_default(),
        after: after.unwrap_or_default(),
        limit: input.limit.unwrap_or(ANNOTATIONS_MAX),
        sent: ListParameters::Sent {
            has_prefix: call.head.query().has("annotation-prefix"),
            has_delimiter: false,
            max_keys: input.limit.map(u64::from),
        },
    };
    let (service, access) = (call.service(), call.access()?);
    let page = service.list_annotations(access, object, range).await?;
    let output = ListAnnotationsOutput {
        bucket: call.bucket_name()?.as_str().to_owned(),
        key: call.key()?.as_str().to_owned(),
        annotations: page.annotations,
        is_truncated: page.is_truncated,
        version_id: page.version_id,
        input,
    };
    Ok(output.into_response())
}
