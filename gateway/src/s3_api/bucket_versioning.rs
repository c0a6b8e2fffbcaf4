//! `GET` and `PUT /bucket?versioning`

use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_s3::api::bucket_versioning::{self, Status};
use cairn_wire::metadata::Versioning;

use crate::call::Call;

pub(super) fn get(call: &Call) -> Result<Response, S3Error> {
    Ok(bucket_versioning::render(
        match call.permit()?.bucket().versioning() {
            Versioning::None => None,
            Versioning::Enabled => Some(Status::Enabled),
            Versioning::Suspended => Some(Status::Suspended),
        },
    ))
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
