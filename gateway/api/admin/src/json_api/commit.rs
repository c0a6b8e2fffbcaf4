//! `/v1/buckets/{bucket}/commit`: changes several objects at once.

pub(super) mod document;

use cairn_api::commits::{CommitResult, Committed};
use cairn_api::routes;
use cairn_requests::json::JsonError;
use cairn_s3::{BucketName, S3Error, Timestamp, VersionId};
use cairn_service::access::BucketRequest;
use cairn_service::commits::{CommitOperation, RefusedCommit};
use cairn_wire::metadata::CommitOutcome;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

pub(super) async fn commit(call: Call<routes::Commit>) -> ApiResult<Committed> {
    let asked = call.document("a commit")?;
    let token = document::token(&asked)?;
    let operations = document::operations(asked)?;
    let bucket = BucketName::parse_readable(&call.route.bucket)?;
    let request = BucketRequest::new(&call.origin, &bucket);
    let service = &call.service;
    let access = service.open_for_write(&request).await?;
    let record = service
        .commit_operations(&access, &operations, token.as_ref())
        .await?;
    let results = operations.iter().zip(&record.outcomes);
    Ok(Committed {
        time: Timestamp::from_millis(record.time_ms).to_iso8601(),
        position: position(&record.position),
        results: results
            .map(|(operation, outcome)| result(operation, outcome))
            .collect(),
    })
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
