//! `/v1/import`: what imports need besides their jobs.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::imports::{
    AcceptedOmissions, FoundOmissions, IamDifferences, ImportedIam, OmissionList, OtherBuckets,
    OtherStore, RemovedIam,
};
use cairn_iam::QueryError;
use cairn_identity::Origin;
use cairn_identity::iam::{self, Account, Directory, Target};
use cairn_import::MovedBuckets;
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, admit_if, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The maximum length of the list of all records of an account, or of their omissions.
const RECORDS_LEN_MAX: u64 = 4 << 20;

#[derive(OpenApi)]
#[openapi(paths(
    buckets,
    removed_iam,
    record_iam,
    omissions,
    record_omissions,
    accept_omissions
))]
pub(super) struct Description;

/// Lists the buckets of another store, which can be imported
#[utoipa::path(
    post, path = "/v1/import/buckets", operation_id = "otherBuckets", tag = "jobs",
    params(("all" = Option<bool>, Query, description = "Also look for the buckets of other accounts.")),
    request_body = OtherStore,
    responses((status = 200, body = OtherBuckets))
)]
pub(crate) async fn buckets(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    let moved = match query.get("all") {
        Some("true") => MovedBuckets::All,
        Some(_) | None => MovedBuckets::Named,
    };
    let document = admit(&gateway, request).await?;
    let other: OtherStore = json::read(&document, "another store").map_err(ApiError::invalid)?;
    let views = &gateway.service.path.views;
    views.require_released("imports nothing").await?;
    let buckets = gateway
        .import
        .buckets(&gateway.service, &other, moved)
        .await?;
    reply(StatusCode::OK, &buckets)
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

/// Lists the imported IAM records that were removed from the account
#[utoipa::path(
    get, path = "/v1/import/iam/{account}", operation_id = "removedIam", tag = "accounts",
    responses((status = 200, body = RemovedIam))
)]
pub(crate) async fn removed_iam(
    State(gateway): State<Arc<AdminState>>,
    Path(account): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit_if(|_| Ok(()), &gateway, request, RECORDS_LEN_MAX).await?;
    let all = directory(&gateway, &origin, &account).await?;
    let removed = cairn_import::removed_iam(&gateway.service, &account, &all).await?;
    reply(StatusCode::OK, &removed)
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
    let all = directory(&gateway, &origin, &account).await?;
    let differences =
        cairn_import::record_imported_iam(&gateway.service, &account, &all, &imported).await?;
    reply(StatusCode::OK, &differences)
}

/// Lists what moves have left behind
#[utoipa::path(
    get, path = "/v1/import/omissions", operation_id = "omissions", tag = "jobs",
    responses((status = 200, body = OmissionList))
)]
pub(crate) async fn omissions(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let omissions = cairn_import::list_omissions(&gateway.service, &|_| true).await?;
    reply(StatusCode::OK, &OmissionList { omissions })
}

/// Replaces the omissions of a part of a move, and returns them with their IDs and states
#[utoipa::path(
    post, path = "/v1/import/omissions", operation_id = "recordOmissions", tag = "jobs",
    request_body(content = FoundOmissions, example = json!({
        "source": "iam-export", "scope": "iam/root/", "omissions": [{"kind": "user", "name": "app"}]
    })),
    responses((status = 200, body = OmissionList))
)]
pub(crate) async fn record_omissions(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, _) = admit_if(|_| Ok(()), &gateway, request, RECORDS_LEN_MAX).await?;
    let found: FoundOmissions = json::read(&document, "omissions").map_err(ApiError::invalid)?;
    if found.scope.is_empty() {
        return Err(ApiError::invalid("The scope is empty."));
    }
    let omissions = cairn_import::record_omissions(&gateway.service, found).await?;
    reply(StatusCode::OK, &OmissionList { omissions })
}

/// Accepts omissions, which then fail no import and no health check
#[utoipa::path(
    post, path = "/v1/import/omissions/accept", operation_id = "acceptOmissions", tag = "jobs",
    request_body(content = AcceptedOmissions, example = json!({"ids": []})),
    responses((status = 200, body = OmissionList))
)]
pub(crate) async fn accept_omissions(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let accepted: AcceptedOmissions = json::read(&document, "IDs").map_err(ApiError::invalid)?;
    let omissions = cairn_import::accept_omissions(&gateway.service, &accepted.ids).await?;
    reply(StatusCode::OK, &OmissionList { omissions })
}
