//! `/v1/buckets` and `/v1/accounts`: what they contain, and their quotas.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_identity::OperatorAction;
use cairn_requests::{Caller, Client, json};
use cairn_s3::{BucketName, Head};
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_service::usage::{Holder, Holders, Quota, Usage, UsageError};
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{admit, oversees};
use crate::api_error::ApiError;
use crate::state::AdminState;
use crate::typed;

/// The document that sets a quota. What it leaves out is not limited.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct QuotaDocument {
    #[serde(default, deserialize_with = "typed::size")]
    bytes: Option<u64>,
    #[serde(default, deserialize_with = "typed::count")]
    versions: Option<u64>,
}

impl QuotaDocument {
    fn parse(document: &[u8]) -> Result<Quota, ApiError> {
        let Self { bytes, versions } =
            json::read(document, "a quota").map_err(ApiError::invalid)?;
        if bytes == Some(0) || versions == Some(0) {
            let message = "a quota is at least 1; without a number it limits nothing";
            return Err(ApiError::invalid(message));
        }
        Ok(Quota { bytes, versions })
    }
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

fn render(usage: &Usage) -> Value {
    json!({
        "name": usage.name,
        "account": usage.account,
        "objects": usage.objects,
        "versions": usage.versions,
        "delete_markers": usage.delete_markers,
        "bytes": usage.bytes,
        "leased_bytes": usage.leased_bytes,
        "open_uploads": usage.open_uploads.map(|open| open.count),
        "open_upload_bytes": usage.open_uploads.map(|open| open.bytes),
        "quota": { "bytes": usage.quota.bytes, "versions": usage.quota.versions },
        "counting": usage.is_counting,
    })
}

fn answer(usage: &Usage) -> Response<Body> {
    json::answer(StatusCode::OK, &render(usage))
}

/// `GET /v1/buckets?after=NAME`
pub(crate) async fn buckets(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    list(&gateway, request, Holders::Buckets).await
}

/// `GET /v1/accounts?after=ID`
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
    let usages: Vec<Value> = page.usages.iter().map(render).collect();
    let page = json!({ "usages": usages, "next": page.next });
    Ok(json::answer(StatusCode::OK, &page))
}

/// `GET /v1/buckets/{bucket}/usage`, also for those whom a policy allows it
pub(crate) async fn bucket(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (parts, _) = request.into_parts();
    let client = Client::of(&parts.extensions);
    let head = Head::new(parts.method, &parts.uri, parts.headers)?;
    let caller = Caller::signed(&gateway.authenticator, head, client).await?;
    let bucket = BucketName::parse(&bucket)?;
    if oversees(&gateway.service, &caller.origin, OperatorAction::ReadUsage) {
        return Ok(answer(&gateway.service.any_bucket_usage(&bucket).await?));
    }
    let request = BucketRequest::new(&caller.origin, &bucket);
    let access = gateway
        .service
        .authorize(&request, BucketAction::ReadUsage)
        .await?;
    Ok(answer(&gateway.service.bucket_usage(&access).await?))
}

/// `PUT /v1/buckets/{bucket}/quota`
pub(crate) async fn limit_bucket(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let quota = QuotaDocument::parse(&admit(&gateway, request).await?)?;
    let bucket = BucketName::parse(&bucket)?;
    let holder = Holder::Bucket(&bucket);
    Ok(answer(&gateway.service.set_quota(holder, quota).await?))
}

/// `GET /v1/accounts/{account}/usage`
pub(crate) async fn account(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    Ok(answer(&gateway.service.account_usage(&account).await?))
}

/// `PUT /v1/accounts/{account}/quota`
pub(crate) async fn limit_account(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let quota = QuotaDocument::parse(&admit(&gateway, request).await?)?;
    let holder = Holder::Account(&account);
    Ok(answer(&gateway.service.set_quota(holder, quota).await?))
}
