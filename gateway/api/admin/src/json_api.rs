//! The JSON API below `/v1`. Requests are signed as for S3. Those for jobs, changes, searches and the status can have a
//! bearer token instead.
//!
//! `cairn-api` has its messages, and `description` generates its OpenAPI document.
//! Most routes need an operator action, which `routes` names. Every caller can ask for its identity
//! and what it may do, manage its own account and its jobs as far as policies allow, and read the usage and the changes
//! of its buckets.

mod accounts;
mod anonymous;
mod archive;
mod backup;
mod bucket_snapshots;
mod caller;
mod catalog;
mod change_log;
mod claim_mappings;
mod clock;
mod cluster;
mod codings;
mod commit;
mod complete_backups;
mod compression;
mod continuation;
mod cors;
mod description;
mod disks;
mod imports;
mod jobs;
mod keys;
mod limits;
mod load;
mod lost;
mod nodes;
mod objects;
mod personal_keys;
mod receipts;
mod release;
mod repair;
mod replication;
mod replication_targets;
mod reset;
mod restore;
mod routes;
mod sites;
mod space;
mod storage_classes;
mod targets;
mod tasks;
mod trace;
mod usage;
mod users;
mod witness;

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use cairn_identity::{OperatorAction, Origin, Scope, User};
use cairn_requests::{Caller, json, trail};
use cairn_s3::{Code, S3Error};
use cairn_service::Service;
use http::{Method, Request, Response, StatusCode};
use serde::Serialize;

use crate::api_error::ApiError;
use crate::state::AdminState;

pub use self::description::openapi;
pub use self::routes::{ApiRoute, ROUTES, RouteAccess, router};

/// The maximum length of a document.
const DOCUMENT_LEN_MAX: u64 = 64 << 10;

/// Admits a caller that has the operator action of the route, and returns its verified body.
async fn admit(gateway: &Arc<AdminState>, request: Request<Body>) -> Result<Bytes, ApiError> {
    let (document, _) = admit_caller(gateway, request).await?;
    Ok(document)
}

/// Refuses the body of a request that takes none.
fn require_empty(document: &[u8]) -> Result<(), ApiError> {
    if document.is_empty() {
        Ok(())
    } else {
        Err(ApiError::invalid("this request takes no document"))
    }
}

/// As [`admit`], and also returns the origin.
async fn admit_caller(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
) -> Result<(Bytes, Origin), ApiError> {
    let action = RouteAccess::of(&request).and_then(RouteAccess::action);
    let action = action.ok_or_else(|| S3Error::new(Code::InternalError))?;
    let (document, origin) = admit_if(|_| Ok(()), gateway, request, DOCUMENT_LEN_MAX).await?;
    gateway.service.identities.check_operator(&origin, action)?;
    Ok((document, origin))
}

/// Returns whether an operator action takes the place of the policies of a bucket. The root user stays subject to them.
pub(crate) fn oversees(service: &Service, origin: &Origin, action: OperatorAction) -> bool {
    !origin.user.is_operator() && service.identities.may_operate(origin, action)
}

/// Admits a request of a user that passes a check. Returns its verified body of at most `longest` bytes, and its origin.
async fn admit_if(
    check: fn(&User) -> Result<(), S3Error>,
    gateway: &Arc<AdminState>,
    request: Request<Body>,
    longest: u64,
) -> Result<(Bytes, Origin), ApiError> {
    admit_in_scope(check, None, gateway, request, longest).await
}

/// As [`admit_if`], and also admits a bearer token with this scope.
async fn admit_in_scope(
    check: fn(&User) -> Result<(), S3Error>,
    scope: Option<Scope>,
    gateway: &Arc<AdminState>,
    request: Request<Body>,
    longest: u64,
) -> Result<(Bytes, Origin), ApiError> {
    let access = RouteAccess::of(&request);
    let (parts, body) = request.into_parts();
    if !matches!(parts.method, Method::GET | Method::HEAD) {
        trail::change();
    }
    let reads_status = access.is_some_and(RouteAccess::reads_status);
    let scope = scope.or(reads_status.then_some(Scope::Status));
    let caller = Caller::admit(&gateway.authenticator, parts, scope).await?;
    if let Some(RouteAccess::Operator(action)) = access {
        let identities = &gateway.service.identities;
        identities.check_operator(&caller.origin, action)?;
    }
    check(&caller.origin.user)?;
    let document = signed_document(&caller, body, longest).await?;
    Ok((document, caller.origin))
}

/// Reads a body of at most `longest` bytes, which the signature must cover.
async fn signed_document(caller: &Caller, body: Body, longest: u64) -> Result<Bytes, ApiError> {
    if caller.sha256.is_none() && caller.token.is_none() {
        return Err(ApiError::invalid("the payload must be signed"));
    }
    match caller.document(body, longest).await? {
        Some((document, _memory)) => Ok(document),
        None => Err(ApiError::invalid(format!(
            "the document is too long: the limit is {longest} bytes"
        ))),
    }
}

/// Creates the response with a message. Its keys are sorted.
fn reply(status: StatusCode, message: &impl Serialize) -> Result<Response<Body>, ApiError> {
    let value = serde_json::to_value(message).map_err(|_| S3Error::new(Code::InternalError))?;
    Ok(json::answer(status, &value))
}

/// Responds to unknown paths below `/v1`.
async fn not_found() -> ApiError {
    ApiError::not_found()
}
