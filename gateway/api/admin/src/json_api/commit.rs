//! `/v1/buckets/{bucket}/commit`: changes several objects at once.

mod document;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_model::limits;
use cairn_requests::json::{self, JsonError};
use cairn_requests::trail;
use cairn_s3::{BucketName, S3Error, Timestamp, VersionId};
use cairn_service::access::BucketRequest;
use cairn_service::commits::{CommitOperation, RefusedCommit};
use cairn_wire::metadata::CommitOutcome;
use http::{Request, Response, StatusCode};
use serde_json::{Value, json};

use self::document::CommitDocument;
use super::admit_if;
use crate::api_error::ApiError;
use crate::state::AdminState;

/// `POST /v1/buckets/{bucket}/commit`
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
    let (document, origin) = admitted?;
    let document: CommitDocument = json::read(&document, "a commit").map_err(ApiError::invalid)?;
    let token = document.token()?;
    let operations = document.into_operations()?;
    let bucket = BucketName::parse_readable(&bucket)?;
    let request = BucketRequest::new(&origin, &bucket);
    let service = &gateway.service;
    let access = service.open_for_write(&request).await?;
    let record = service
        .commit_operations(&access, &operations, token.as_ref())
        .await?;
    let results = operations.iter().zip(&record.outcomes);
    let results: Vec<Value> = results
        .map(|(operation, outcome)| render(operation, outcome))
        .collect();
    let answer = json!({
        "time": Timestamp::from_millis(record.time_ms).to_iso8601(),
        "position": position(&record.position),
        "results": results,
    });
    Ok(json::answer(StatusCode::OK, &answer))
}

fn render(operation: &CommitOperation, outcome: &CommitOutcome) -> Value {
    let is_object = !outcome.version.is_empty() && !outcome.delete_marker;
    let version_id = || VersionId::of_row(true, &outcome.version).to_string();
    json!({
        "key": operation.key.as_str(),
        "etag": is_object.then_some(&outcome.etag),
        "size": is_object.then_some(outcome.length),
        "version_id": outcome.versioned.then(version_id),
        "delete_marker": outcome.delete_marker,
        "position": position(&outcome.position),
    })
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
