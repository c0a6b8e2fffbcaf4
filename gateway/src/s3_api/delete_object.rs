//! `DELETE /bucket/key`

use cairn_s3::api::Response;
use cairn_s3::api::delete_object::{DeleteObject, render};
use cairn_s3::api::object_lock::bypasses_governance;
use cairn_s3::{S3Error, minio};
use cairn_service::objects;

use crate::call::Call;

pub(super) async fn delete(call: &Call) -> Result<Response, S3Error> {
    let input = DeleteObject::from_head(&call.head)?;
    let (service, access) = (call.service(), call.access()?);
    let bypass = input.version_id.is_some() && bypasses_governance(&call.head)?;
    let object = objects::DeleteObject {
        key: call.key()?,
        version_id: input.version_id.as_deref(),
        conditions: &input.conditions,
        bypass_governance: bypass,
    };
    if minio::is_forced(&call.head)? {
        service.check_forced_deletion(access, &[object]).await?;
    }
    Ok(render(service.delete_object(access, object).await?))
}
