//! `GET /bucket/key?part&partNumber&uploadId`

use axum::body::Body;
use cairn_requests::ResponseBody;
use cairn_s3::S3Error;
use cairn_s3::api::get_part::{GetPart, render_head};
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
    let (mut part, body) = call.service().get_part(call.access()?, read).await?;
    let (limits, clock) = (&call.origin.user.limits, &call.gateway.clock);
    let body = ResponseBody::send(Some(body), limits, clock);
    if !input.checksum_mode {
        part.checksum = None;
    }
    Ok(render_head(&part).map(|()| body))
}
