//! `/v1/buckets/{bucket}/commit`: changes several objects at once.

pub(super) mod document;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::commits::{Commit, CommitResult, Committed};
use cairn_model::limits;
use cairn_requests::json::{self, JsonError};
use cairn_requests::trail;
use cairn_s3::{BucketName, S3Error, Timestamp, VersionId};
use cairn_service::access::BucketRequest;
use cairn_service::commits::{CommitOperation, RefusedCommit};
use cairn_wire::metadata::CommitOutcome;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit_if, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(commit))]
pub(super) struct Description;

/// Changes up to 256 objects: all of them or none
///
/// Each operation needs the permissions of its requests in S3. The details of a refusal have the index of the operation that
/// is its cause.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/commit", operation_id = "commit", tag = "usage",
    request_body(content = Commit, example = json!({"token": "release-17", "operations": [
        {"put": {"key": "latest", "base64": "MTc="}, "if_none_match": "*"},
        {"delete": {"key": "lock"}}
    ]})),
    responses((status = 200, body = Committed, description = "Done, now or by an earlier request with this token."))
)]
pub(crate) async fn commit(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let admitted = admit_if(
        |_| Ok(()),
        &gateway,
        request,
        limits::COMMIT_DOCUMENT_LEN_MAX,
    )
    .await;
    // Like the writes of S3, a commit is no administrative change.
    trail::no_change();
    let (body, origin) = admitted?;
    let asked: Commit = json::read(&body, "a commit").map_err(ApiError::invalid)?;
    let token = document::token(&asked)?;
    let operations = document::operations(asked)?;
    let bucket = BucketName::parse_readable(&bucket)?;
    let request = BucketRequest::new(&origin, &bucket);
    let service = &gateway.service;
    let access = service.open_for_write(&request).await?;
    let record = service
        .commit_operations(&access, &operations, token.as_ref())
        .await?;
    let results = operations.iter().zip(&record.outcomes);
    let committed = Committed {
        time: Timestamp::from_millis(record.time_ms).to_iso8601(),
        position: position(&record.position),
        results: results
            .map(|(operation, outcome)| result(operation, outcome))
            .collect(),
    };
    reply(StatusCode::OK, &committed)
}

fn result(operation: &CommitOperation, outcome: &CommitOutcome) -> CommitResult {
    let is_object = !outcome.version.is_empty() && !outcome.delete_marker;
    let version_id = || VersionId::of_row(true, &outcome.version).to_string();
    CommitResult {
        key: operation.key.as_str().to_owned(),
        etag: is_object.then(|| outcome.etag.clone()),
        size: is_object.then_some(outcome.length),
        version_id: outcome.versioned.then(version_id),
        delete_marker: outcome.delete_marker,
        replaced: outcome.replaced,
        position: position(&outcome.position),
    }
}

fn position(position: &[u8]) -> Option<String> {
    (!position.is_empty()).then(|| hex::encode(position))
}

impl From<RefusedCommit> for ApiError {
    fn from(refused: RefusedCommit) -> Self {
        let RefusedCommit { operation, error } = refused;
        let Some(index) = operation else {
            return error.into();
        };
        let message = format!("Operation {index}: {}", error.message());
        let named =
            JsonError::from(S3Error::because(error.code(), message)).with("operation", index);
        match error.field("Condition") {
            Some(condition) => named.with("condition", condition).into(),
            None => named.into(),
        }
    }
}
