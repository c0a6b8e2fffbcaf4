//! `PUT /bucket/key?partNumber&uploadId`

use axum::body::Body;
use cairn_requests::body::Incoming;
use cairn_s3::api::upload_part::{UploadPart, render};
use cairn_s3::upload::Upload;
use cairn_s3::{S3Error, encryption};
use http::Response;

use crate::call::Call;

pub(super) async fn upload(call: &Call, body: Incoming) -> Result<Response<Body>, S3Error> {
    let input = UploadPart::from_head(&call.head)?;
    let (service, access) = (call.service(), call.access()?);
    let found = service.find_upload(access, call.key()?, &input.upload_id);
    let found = found.await?;
    let payload = call.authenticated.payload();
    let upload = Upload::for_part(&call.head, payload, found.checksum())?;
    let body = call.object_body(body, upload);
    let customer_key = encryption::customer_key(&call.head)?;
    let customer_key = customer_key.as_ref();
    let written = service.upload_part(access, found, input.part_number, customer_key, body);
    Ok(render(&written.await?).map(Body::from))
}
