//! `/v1/import`: what imports need besides their jobs.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::imports::{IamDifferences, ImportedIam, OtherBuckets, OtherStore};
use cairn_iam::QueryError;
use cairn_identity::iam::{self, Account, Target};
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, admit_if, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The maximum length of the list of all records of an account.
const RECORDS_LEN_MAX: u64 = 4 << 20;

#[derive(OpenApi)]
#[openapi(paths(buckets, record_iam))]
pub(super) struct Description;

/// Lists the buckets of another store, which can be imported
#[utoipa::path(
    post, path = "/v1/import/buckets", operation_id = "otherBuckets", tag = "jobs",
    request_body = OtherStore,
    responses((status = 200, body = OtherBuckets))
)]
pub(crate) async fn buckets(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let other: OtherStore = json::read(&document, "another store").map_err(ApiError::invalid)?;
    let views = &gateway.service.path.views;
    views.require_released("imports nothing").await?;
    let buckets = gateway.import.buckets(&gateway.service, &other).await?;
    reply(StatusCode::OK, &buckets)
}

/// Marks IAM records as imported, and lists the other records of the account
#[utoipa::path(
    post, path = "/v1/import/iam/{account}", operation_id = "recordImportedIam", tag = "accounts",
    request_body(content = ImportedIam, example = json!({"records": [{"kind": "user", "name": "app"}]})),
    responses((status = 200, body = IamDifferences))
)]
pub(crate) async fn record_iam(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_if(|_| Ok(()), &gateway, request, RECORDS_LEN_MAX).await?;
    let imported: ImportedIam = json::read(&document, "IAM records").map_err(ApiError::invalid)?;
    let service = &gateway.service;
    let read = iam::Request::plain("iam:GetAccountAuthorizationDetails", Target::Account);
    let all = service
        .identities
        .administer(&origin, Account::Named(&account), &read, |all| {
            Ok(all.clone())
        })
        .await
        .map_err(QueryError::from)?;
    let differences =
        cairn_import::record_imported_iam(service, &account, &all, &imported.records).await?;
    reply(StatusCode::OK, &differences)
}
