//! `GET` and `PUT` of `/bucket?object-lock`, `/bucket/key?retention` and `/bucket/key?legal-hold`

use cairn_s3::api::{Response, configuration, object_lock};
use cairn_s3::{Code, Op, S3Error};
use cairn_service::Service;

use crate::call::Call;

/// Answers an operation on the configuration of a bucket.
pub(super) async fn of_bucket(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let access = call.permit()?;
    if call.op == Op::GetObjectLockConfiguration {
        let default = Service::lock_configuration(access)?;
        return Ok(object_lock::render_configuration(default));
    }
    let default = object_lock::parse_configuration(document)?;
    let service = call.service();
    service.put_lock_configuration(access, default).await?;
    Ok(object_lock::stored())
}

/// Answers an operation on the lock of an object.
pub(super) async fn of_object(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let (service, access) = (call.service(), call.access()?);
    let version_id = configuration::version_id(&call.head)?;
    let object = call.object(version_id.as_deref())?;
    match call.op {
        Op::GetObjectRetention => {
            let retention = service.object_retention(access, object).await?;
            let missing = || S3Error::new(Code::NoSuchObjectLockConfiguration);
            let retention = retention.ok_or_else(missing)?;
            return Ok(object_lock::render_retention(retention));
        }
        Op::GetObjectLegalHold => {
            let is_on = service.has_legal_hold(access, object).await?;
            return Ok(object_lock::render_legal_hold(is_on));
        }
        Op::PutObjectRetention => {
            let retention = object_lock::parse_retention(document)?;
            let bypass = object_lock::bypasses_governance(&call.head)?;
            let put = service.put_retention(access, object, retention, bypass);
            put.await?;
        }
        _ => {
            let legal_hold = object_lock::parse_legal_hold(document)?;
            service.put_legal_hold(access, object, legal_hold).await?;
        }
    }
    Ok(object_lock::stored())
}
