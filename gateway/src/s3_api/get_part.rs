//! `GET /bucket/key?part&partNumber&uploadId`

use axum::body::Body;
use cairn_requests::ResponseBody;
use cairn_s3::api::get_part::{GetPart, GetPartOutput};
use cairn_s3::{S3Error, encryption};
use cairn_service::uploads::ReadPart;
use http::Response;

use crate::call::Call;

pub(super) async fn get(call: &Call) -> Result<Response<Body>, S3Error> {
    let input = GetPart::from_head(&call.head)?;
    let read = ReadPart {
        key: call.key()?,
        upload_id: &input.upload_id,
        number: input.part_number,
        range: input.range,
    };
    let (part, body) = call.service().get_part(call.access()?, read).await?;
    let (limits, clock) = (&call.origin.user.limits, &call.gateway.clock);
    let body = ResponseBody::send(Some(body), limits, clock);
    let output = GetPartOutput {
        is_completed: part.is_completed,
        etag: part.etag,
        size: part.size,
        span: part.span,
        checksum: part.checksum.filter(|_| input.checksum_mode),
        version_id: part.version_id.map(|id| id.to_string()),
    };
    let response = encryption::described(output.into_head(), part.encryption.as_ref());
    Ok(response.map(|()| body))
}
