//! `/v1/iam/{operation}` and `/v1/accounts/{account}/{operation}`: the operations of IAM on the own account, and on any.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_iam::check_session;
use cairn_iam::{Parameters, QueryError};
use cairn_identity::Origin;
use cairn_identity::iam::Account;
use cairn_requests::{json, trail};
use http::{Request, Response, StatusCode};
use serde_json::Value;
use utoipa::OpenApi;

use super::{DOCUMENT_LEN_MAX, admit_caller, admit_if};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(carry_out, carry_out_own))]
pub(super) struct Description;

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        let status =
            StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Self::new(status, error.code(), error.message().to_owned())
    }
}

/// Carries out an operation of IAM on an account
///
/// The parameters and the result have the names that AWS gives them. An operation without a result returns null.
/// A change also needs `cairn.admin:ControlAccounts`.
#[utoipa::path(
    post, path = "/v1/accounts/{account}/{operation}", operation_id = "iamOfAccount", tag = "accounts",
    params(("operation" = String, Path, description = "An operation of IAM.", example = "ListUsers")),
    request_body(content = Option<Object>, example = json!({"MaxItems": 100})),
    responses((status = 200, body = Value))
)]
pub(crate) async fn carry_out(
    State(gateway): State<Arc<AdminState>>,
    Path((account, operation)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    run(
        &gateway,
        &origin,
        Account::Named(&account),
        &operation,
        &document,
    )
    .await
}

/// Carries out an operation of IAM on the account of the caller
///
/// The parameters and the result have the names that AWS gives them. An operation without a result returns null.
/// For a change, the operator action is `cairn.admin:ControlAccounts`.
#[utoipa::path(
    post, path = "/v1/iam/{operation}", operation_id = "iam", tag = "accounts",
    params(("operation" = String, Path, description = "An operation of IAM.", example = "ListUsers")),
    request_body(content = Option<Object>, example = json!({"MaxItems": 100})),
    responses((status = 200, body = Value))
)]
pub(crate) async fn carry_out_own(
    State(gateway): State<Arc<AdminState>>,
    Path(operation): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_if(check_session, &gateway, request, DOCUMENT_LEN_MAX).await?;
    run(&gateway, &origin, Account::Own, &operation, &document).await
}

async fn run(
    gateway: &AdminState,
    origin: &Origin,
    account: Account<'_>,
    operation: &str,
    document: &[u8],
) -> Result<Response<Body>, ApiError> {
    if cairn_iam::is_read(operation) {
        trail::no_change();
    }
    let document = if document.is_empty() {
        Value::Null
    } else {
        json::read_strictly(document, "parameters").map_err(ApiError::invalid)?
    };
    let parameters = Parameters::from_json(&document);
    let service = &gateway.service;
    let (identities, region) = (&service.identities, &service.region);
    let done = cairn_iam::run(identities, region, origin, account, operation, &parameters);
    let (_, outcome) = done.await;
    Ok(json::answer(StatusCode::OK, &outcome?))
}
