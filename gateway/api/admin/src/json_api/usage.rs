//! `/v1/buckets` and `/v1/accounts`: what they contain, and their quotas.

use cairn_api::routes;
use cairn_api::usage::{EndedLeases, NewQuota, Quota, Usage, UsagePage};
use cairn_identity::OperatorAction;
use cairn_model::quota::QuotaHolder;
use cairn_s3::{BucketName, Query};
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_service::usage::{Holder, UsageError};
use http::StatusCode;

use super::call::Call;
use super::{access_review, oversees};
use crate::api_error::{ApiError, ApiResult};
use crate::state::AdminState;

fn checked_quota(NewQuota { bytes, versions }: NewQuota) -> ApiResult<Quota> {
    if bytes == Some(0) || versions == Some(0) {
        let message = "a quota is at least 1; without a number it limits nothing";
        return Err(ApiError::invalid(message));
    }
    Ok(Quota { bytes, versions })
}

impl From<UsageError> for ApiError {
    fn from(error: UsageError) -> Self {
        match error {
            UsageError::NoSuchAccount => {
                let message = "there is no account with this id";
                Self::new(StatusCode::NOT_FOUND, "NoSuchAccount", message)
            }
            UsageError::Other(error) => error.into(),
        }
    }
}

pub(super) async fn buckets(call: Call<routes::BucketUsages>) -> ApiResult<UsagePage> {
    let mut page = list(&call, call.query(), QuotaHolder::Bucket).await?;
    page.access = access_review::review(&call, &page.usages).await?;
    Ok(page)
}

pub(super) async fn accounts(call: Call<routes::AccountUsages>) -> ApiResult<UsagePage> {
    list(&call, call.query(), QuotaHolder::Account).await
}

async fn list(gateway: &AdminState, query: &Query, holders: QuotaHolder) -> ApiResult<UsagePage> {
    let after = query.get("after").unwrap_or_default();
    let mut page = gateway.service.list_usage(holders, after).await?;
    let importing = match holders {
        QuotaHolder::Bucket => gateway.service.importing_buckets().await?,
        QuotaHolder::Account => Vec::new(),
    };
    for usage in &mut page.usages {
        usage.importing = importing.contains(&usage.name);
    }
    Ok(page)
}

pub(super) async fn bucket(call: Call<routes::BucketUsage>) -> ApiResult<Usage> {
    let bucket = BucketName::parse(&call.route.bucket)?;
    let service = &call.service;
    let usage = if oversees(service, &call.origin, OperatorAction::ReadUsage) {
        service.any_bucket_usage(&bucket).await?
    } else {
        let request = BucketRequest::new(&call.origin, &bucket);
        let access = service.authorize(&request, BucketAction::ReadUsage).await?;
        service.bucket_usage(&access).await?
    };
    let importing = match service.bucket(&bucket).await? {
        Some(bucket) => service.unfinished_import(&bucket).await?.is_some(),
        None => false,
    };
    Ok(Usage { importing, ..usage })
}

pub(super) async fn limit_bucket(call: Call<routes::SetBucketQuota>) -> ApiResult<Usage> {
    let quota = checked_quota(call.document("a quota")?)?;
    let bucket = BucketName::parse(&call.route.bucket)?;
    let holder = Holder::Bucket(&bucket);
    Ok(call.service.set_quota(holder, quota).await?)
}

pub(super) async fn account(call: Call<routes::AccountUsage>) -> ApiResult<Usage> {
    let account = &call.route.account;
    Ok(call.service.account_usage(account).await?)
}

pub(super) async fn limit_account(call: Call<routes::SetAccountQuota>) -> ApiResult<Usage> {
    let quota = checked_quota(call.document("a quota")?)?;
    let holder = Holder::Account(&call.route.account);
    Ok(call.service.set_quota(holder, quota).await?)
}

pub(super) async fn end_leases(call: Call<routes::EndTargetLeases>) -> ApiResult<EndedLeases> {
    let from = hex::decode(call.query().get("from").unwrap_or_default()).map_err(|_| {
        ApiError::invalid("from must be the value of next in the previous response")
    })?;
    let account = &call.route.account;
    let sweep = call.service.sweep_leases(account, from.into()).await?;
    let left = call.service.account_usage(account).await?;
    Ok(EndedLeases {
        account: call.route.account,
        ended: sweep.ended,
        leased_bytes: left.leased_bytes,
        next: (!sweep.next.is_empty()).then(|| hex::encode(&sweep.next)),
    })
}
