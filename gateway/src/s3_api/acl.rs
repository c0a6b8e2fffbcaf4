//! `GET` and `PUT` of access control lists: `/bucket?acl` and `/bucket/key?acl`

use cairn_policy::Grantee;
use cairn_s3::api::{Response, acl, configuration};
use cairn_s3::{Op, S3Error};
use cairn_service::access::Change;

use super::object_tagging::of_hidden;
use crate::call::Call;

pub(super) async fn get(call: &Call) -> Result<Response, S3Error> {
    let (service, access) = (call.service(), call.access()?);
    let list = match call.op {
        Op::GetObjectAcl => {
            let version_id = configuration::version_id(&call.head)?;
            let object = call.object(version_id.as_deref())?;
            service.object_acl(access, object).await?
        }
        _ => service.bucket_acl(call.permit()?).await?,
    };
    let grantees = list.grants.iter().filter_map(|grant| match &grant.grantee {
        Grantee::Account(id) => Some(id.as_str()),
        _ => None,
    });
    let ids: Vec<&str> = std::iter::once(list.owner.as_str())
        .chain(grantees)
        .collect();
    let accounts = service
        .identities
        .display_names(&call.origin.user, &ids)
        .await?;
    Ok(acl::render(&list, |id| accounts.owner(id)))
}

/// Refuses a change of the list of an object before its document is read.
pub(super) async fn check(call: &Call) -> Result<(), S3Error> {
    let version_id = configuration::version_id(&call.head)?;
    let object = call.object(version_id.as_deref())?;
    // The handler reports invalid headers.
    let named = acl::from_headers(&call.head).ok().flatten();
    let (service, change) = (call.service(), Change::Acl(named.as_ref()));
    service.check_change(call.access()?, object, change).await
}

pub(super) async fn put(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let requested = acl::from_request(&call.head, document)?;
    let (service, access) = (call.service(), call.access()?);
    match call.op {
        Op::PutObjectAcl => {
            let version_id = configuration::version_id(&call.head)?;
            let object = call.object(version_id.as_deref())?;
            let put = service.put_object_acl(access, object, &requested);
            put.await.map_err(of_hidden)?;
        }
        _ => service.put_bucket_acl(call.permit()?, &requested).await?,
    }
    Ok(acl::stored())
}
