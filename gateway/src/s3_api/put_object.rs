//! `PUT /bucket/key`

use axum::body::Body;
use cairn_requests::body::Incoming;
use cairn_s3::api::put_object::{PutObject, render};
use cairn_s3::api::{acl, object_lock};
use cairn_s3::upload::Upload;
use cairn_s3::{S3Error, encryption};
use cairn_service::access::Intent;
use cairn_service::objects;
use http::Response;

use crate::call::Call;

pub(super) async fn put(call: &Call, body: Incoming) -> Result<Response<Body>, S3Error> {
    let input = PutObject::from_head(&call.head)?;
    let payload = call.authenticated.payload();
    let upload = object_lock::check_upload(input.headers.lock, &call.head, payload)
        .and_then(|()| Upload::for_object(&call.head, payload));
    let (encryption, upload) = match encryption::requested(&call.head) {
        Ok(encryption) => (encryption, upload),
        Err(malformed) => (None, Err(malformed)),
    };
    let object = objects::PutObject {
        key: call.key()?,
        headers: input.headers,
        conditions: input.conditions,
        acl: acl::from_headers(&call.head)?,
        encryption,
        is_form: false,
    };
    if upload.is_err() {
        // A caller that may not write learns that first, and the logs have its attempt.
        let intent = Intent::Write(object.writing());
        call.service().check(call.access()?, intent).await?;
    }
    let body = call.object_body(body, upload?);
    let written = call
        .service()
        .put_object(call.access()?, object, body)
        .await?;
    Ok(render(&written).map(Body::from))
}
