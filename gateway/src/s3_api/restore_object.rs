//! `POST /bucket/key?restore`

use cairn_s3::S3Error;
use cairn_s3::api::{Response, configuration, restore_object};
use cairn_service::access::Change;
use cairn_service::objects::Version;

use crate::call::Call;

/// Refuses the request before its document is read.
pub(super) async fn check(call: &Call) -> Result<(), S3Error> {
    let version_id = configuration::version_id(&call.head)?;
    let object = call.object(version_id.as_deref())?;
    let (service, access) = (call.service(), call.access()?);
    service.check_change(access, object, Change::Restore).await
}

pub(super) async fn restore(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    restore_object::check(document)?;
    let version = configuration::version_id(&call.head)?;
    let (service, access) = (call.service(), call.access()?);
    let version = Version::named(version.as_deref())?;
    let class = service.storage_class(access, call.key()?, version);
    restore_object::respond(&class.await?)
}
