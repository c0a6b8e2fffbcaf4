//! `/v1/buckets` and `/v1/accounts`: what they contain, and their quotas.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::usage::{EndedLeases, NewQuota, Quota, Usage, UsagePage};
use cairn_identity::{OperatorAction, Scope};
use cairn_requests::{Caller, json};
use cairn_s3::BucketName;
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_service::usage::{self, Holder, Holders, UsageError};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, oversees, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(
    buckets,
    accounts,
    bucket,
    limit_bucket,
    account,
    limit_account,
    end_leases
))]
pub(super) struct Description;

fn read_quota(document: &[u8]) -> Result<usage::Quota, ApiError> {
    let NewQuota { bytes, versions } =
        json::read(document, "a quota").map_err(ApiError::invalid)?;
    if bytes == Some(0) || versions == Some(0) {
        let message = "a quota is at least 1; without a number it limits nothing";
        return Err(ApiError::invalid(message));
    }
    Ok(usage::Quota { bytes, versions })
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

fn message(usage: usage::Usage) -> Usage {
    Usage {
        name: usage.name,
        account: usage.account,
        objects: usage.objects,
        versions: usage.versions,
        delete_markers: usage.delete_markers,
        bytes: usage.bytes,
        leased_bytes: usage.leased_bytes,
        open_uploads: usage.open_uploads.map(|open| open.count),
        open_upload_bytes: usage.open_uploads.map(|open| open.bytes),
        quota: Quota {
            bytes: usage.quota.bytes,
            versions: usage.quota.versions,
        },
        counting: usage.is_counting,
        importing: false,
    }
}

fn answer(usage: usage::Usage) -> Result<Response<Body>, ApiError> {
    reply(StatusCode::OK, &message(usage))
}

/// Shows what buckets contain
#[utoipa::path(
    get, path = "/v1/buckets", operation_id = "bucketUsages", tag = "usage",
    params(("after" = Option<String>, Query, description = "The `next` of the previous page.")),
    responses((status = 200, body = UsagePage))
)]
pub(crate) async fn buckets(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    list(&gateway, request, Holders::Buckets).await
}

/// Shows what accounts contain
#[utoipa::path(
    get, path = "/v1/accounts", operation_id = "accountUsages", tag = "usage",
    params(("after" = Option<String>, Query, description = "The `next` of the previous page.")),
    responses((status = 200, body = UsagePage))
)]
pub(crate) async fn accounts(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    list(&gateway, request, Holders::Accounts).await
}

async fn list(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
    holders: Holders,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    admit(gateway, request).await?;
    let after = query.get("after").unwrap_or_default();
    let page = gateway.service.list_usage(holders, after).await?;
    let importing = match holders {
        Holders::Buckets => gateway.service.importing_buckets().await?,
        Holders::Accounts => Vec::new(),
    };
    let usages = page.usages.into_iter().map(|usage| Usage {
        importing: importing.contains(&usage.name),
        ..message(usage)
    });
    let usages = usages.collect();
    reply(
        StatusCode::OK,
        &UsagePage {
            usages,
            next: page.next,
        },
    )
}

/// Shows what a bucket contains
///
/// Policies must allow `cairn:ReadUsage`, except for the root user of the account.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/usage", operation_id = "bucketUsage", tag = "usage",
    responses((status = 200, body = Usage))
)]
pub(crate) async fn bucket(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (parts, _) = request.into_parts();
    let caller = Caller::admit(&gateway.authenticator, parts, Some(Scope::Status)).await?;
    let bucket = BucketName::parse(&bucket)?;
    let service = &gateway.service;
    let usage = if oversees(service, &caller.origin, OperatorAction::ReadUsage) {
        service.any_bucket_usage(&bucket).await?
    } else {
        let request = BucketRequest::new(&caller.origin, &bucket);
        let access = service.authorize(&request, BucketAction::ReadUsage).await?;
        service.bucket_usage(&access).await?
    };
    let importing = match service.bucket(&bucket).await? {
        Some(bucket) => service.unfinished_import(&bucket).await?.is_some(),
        None => false,
    };
    let usage = Usage {
        importing,
        ..message(usage)
    };
    reply(StatusCode::OK, &usage)
}

/// Replaces the quota of a bucket
#[utoipa::path(
    put, path = "/v1/buckets/{bucket}/quota", operation_id = "setBucketQuota", tag = "usage",
    request_body(content = NewQuota, example = json!({"bytes": "100GiB", "versions": null})),
    responses((status = 200, body = Usage))
)]
pub(crate) async fn limit_bucket(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let quota = read_quota(&admit(&gateway, request).await?)?;
    let bucket = BucketName::parse(&bucket)?;
    let holder = Holder::Bucket(&bucket);
    answer(gateway.service.set_quota(holder, quota).await?)
}

/// Shows what an account contains
#[utoipa::path(
    get, path = "/v1/accounts/{account}/usage", operation_id = "accountUsage", tag = "usage",
    responses((status = 200, body = Usage))
)]
pub(crate) async fn account(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    answer(gateway.service.account_usage(&account).await?)
}

/// Replaces the quota of an account
#[utoipa::path(
    put, path = "/v1/accounts/{account}/quota", operation_id = "setAccountQuota", tag = "usage",
    request_body(content = NewQuota, example = json!({"bytes": "1TiB"})),
    responses((status = 200, body = Usage))
)]
pub(crate) async fn limit_account(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let quota = read_quota(&admit(&gateway, request).await?)?;
    let holder = Holder::Account(&account);
    answer(gateway.service.set_quota(holder, quota).await?)
}

/// Ends the target leases of an account
///
/// Interrupted uploads lose their chunks, and running uploads have to send theirs again. Account leases stay.
/// One request ends a limited number of leases, so repeat it until `next` is null.
#[utoipa::path(
    delete, path = "/v1/accounts/{account}/leases", operation_id = "endTargetLeases", tag = "usage",
    params(("from" = Option<String>, Query, description = "The `next` of the previous response.")),
    responses((status = 200, body = EndedLeases))
)]
pub(crate) async fn end_leases(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    admit(&gateway, request).await?;
    let from = hex::decode(query.get("from").unwrap_or_default()).map_err(|_| {
        ApiError::invalid("from must be the value of next in the previous response")
    })?;
    let sweep = gateway.service.sweep_leases(&account, from.into()).await?;
    let left = gateway.service.account_usage(&account).await?;
    let ended = EndedLeases {
        account,
        ended: sweep.ended,
        leased_bytes: left.leased_bytes,
        next: (!sweep.next.is_empty()).then(|| hex::encode(&sweep.next)),
    };
    reply(StatusCode::OK, &ended)
}
