//! `GET` and `PUT /bucket?versioning`

use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_s3::api::bucket_versioning::{self, Status};
use cairn_service::replication::route::FINGERPRINT_HEADER;
use cairn_wire::metadata::Versioning;
use http::HeaderValue;

use crate::call::Call;

pub(super) async fn get(call: &Call) -> Result<Response, S3Error> {
    let access = call.permit()?;
    let mut response = bucket_versioning::render(match access.bucket().versioning() {
        Versioning::None => None,
        Versioning::Enabled => Some(Status::Enabled),
        Versioning::Suspended => Some(Status::Suspended),
    });
    // A bucket without rules is part of no loop, and may need its own versions back after a loss.
    if access.settings().replication.is_some() {
        let token = call.service().route_token(access.bucket()).await?;
        if let Ok(value) = HeaderValue::try_from(token.fingerprint()) {
            response.headers_mut().insert(FINGERPRINT_HEADER, value);
        }
    }
    Ok(response)
}

pub(super) async fn put(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let versioning = match bucket_versioning::parse(document)? {
        Status::Enabled => Versioning::Enabled,
        Status::Suspended => Versioning::Suspended,
    };
    let (service, access) = (call.service(), call.permit()?);
    if versioning == Versioning::Suspended {
        cairn_import::Import::check_suspension(service, access).await?;
    }
    service.put_versioning(access, versioning).await?;
    Ok(bucket_versioning::stored())
}
