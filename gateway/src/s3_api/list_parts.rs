//! `GET /bucket/key?uploadId`

use cairn_s3::S3Error;
use cairn_s3::api::list_parts::{ListParts, ListPartsOutput};
use cairn_s3::api::{Response, lifecycle};
use cairn_service::uploads::{self};

use crate::call::Call;

pub(super) async fn list(call: &Call) -> Result<Response, S3Error> {
    let input = ListParts::from_head(&call.head)?;
    let (service, access) = (call.service(), call.access()?);
    let list = uploads::ListParts {
        key: call.key()?,
        upload_id: &input.upload_id,
        after: input.part_number_marker,
        limit: input.max_parts,
    };
    let page = service.list_parts(access, list).await?;
    let ids = [page.initiator.as_str(), page.owner.as_str()];
    let accounts = service
        .identities
        .display_names(&call.origin.user, &ids)
        .await?;
    let output = ListPartsOutput {
        bucket: call.bucket_name()?.as_str().to_owned(),
        key: call.key()?.as_str().to_owned(),
        input,
        parts: page.parts,
        is_truncated: page.is_truncated,
        initiator: accounts.owner(&page.initiator),
        owner: accounts.owner(&page.owner),
        storage_class: page.storage_class,
        checksum: page.checksum,
    };
    let mut response = output.into_response();
    lifecycle::show_abortion(page.abortion.as_deref(), response.headers_mut());
    Ok(response)
}
