//! `/v1/import`: what imports need besides their jobs.

use cairn_api::imports::{IamDifferences, OmissionList, OtherBuckets, RemovedIam};
use cairn_api::routes;
use cairn_iam::QueryError;
use cairn_identity::Origin;
use cairn_identity::iam::{self, Account, Directory, Target};
use cairn_import::MovedBuckets;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};
use crate::state::AdminState;

pub(super) async fn buckets(call: Call<routes::OtherBuckets>) -> ApiResult<OtherBuckets> {
    let moved = match call.query().get("all") {
        Some("true") => MovedBuckets::All,
        Some(_) | None => MovedBuckets::Named,
    };
    let other = call.document("another store")?;
    let views = &call.service.path.views;
    views.require_released("imports nothing").await?;
    Ok(call.import.buckets(&call.service, &other, moved).await?)
}

async fn directory(
    gateway: &AdminState,
    origin: &Origin,
    account: &str,
) -> Result<Directory, QueryError> {
    let read = iam::Request::plain("iam:GetAccountAuthorizationDetails", Target::Account);
    let identities = &gateway.service.identities;
    let all = identities.administer(
        origin,
        Account::Named(account),
        &read,
        |all| Ok(all.clone()),
    );
    Ok(all.await?)
}

pub(super) async fn removed_iam(call: Call<routes::RemovedIam>) -> ApiResult<RemovedIam> {
    let all = directory(&call, &call.origin, &call.route.account).await?;
    Ok(cairn_import::removed_iam(&call.service, &call.route.account, &all).await?)
}

pub(super) async fn record_iam(call: Call<routes::RecordImportedIam>) -> ApiResult<IamDifferences> {
    let imported = call.document("IAM records")?;
    let account = &call.route.account;
    let all = directory(&call, &call.origin, account).await?;
    Ok(cairn_import::record_imported_iam(&call.service, account, &all, &imported).await?)
}

pub(super) async fn omissions(call: Call<routes::Omissions>) -> ApiResult<OmissionList> {
    let omissions = cairn_import::list_omissions(&call.service, &|_| true).await?;
    Ok(OmissionList { omissions })
}

pub(super) async fn record_omissions(
    call: Call<routes::RecordOmissions>,
) -> ApiResult<OmissionList> {
    let found = call.document("omissions")?;
    if found.scope.is_empty() {
        return Err(ApiError::invalid("The scope is empty."));
    }
    let omissions = cairn_import::record_omissions(&call.service, found).await?;
    Ok(OmissionList { omissions })
}

pub(super) async fn accept_omissions(
    call: Call<routes::AcceptOmissions>,
) -> ApiResult<OmissionList> {
    let accepted = call.document("IDs")?;
    let omissions = cairn_import::accept_omissions(&call.service, &accepted.ids).await?;
    Ok(OmissionList { omissions })
}
