//! `/v1/change-log`: how much the change log has and keeps. Also the description of the routes that read the log, whose
//! handlers are in the gateway.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::changes::{Change, ChangeLog, ChangeRetention};
use cairn_requests::json;
use cairn_service::cluster::{ChangeLogInfo, KeepChanges};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show, limit, changes, stream))]
pub(super) struct Description;

/// Shows how much the change log has and keeps
#[utoipa::path(
    get, path = "/v1/change-log", operation_id = "changeLog", tag = "cluster",
    responses((status = 200, body = ChangeLog))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    answer(gateway.service.cluster().change_log().await?)
}

/// Chooses how much the change log keeps
#[utoipa::path(
    put, path = "/v1/change-log", operation_id = "keepChanges", tag = "cluster",
    request_body(content = ChangeRetention, example = json!({"keep_seconds": 1_209_600})),
    responses((status = 200, body = ChangeLog))
)]
pub(crate) async fn limit(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let limits: ChangeRetention =
        json::read(&document, "limits of the change log").map_err(ApiError::invalid)?;
    let keep = KeepChanges {
        changes: limits.keep_changes,
        seconds: limits.keep_seconds,
    };
    answer(gateway.service.cluster().keep_changes(keep).await?)
}

fn answer(log: ChangeLogInfo) -> Result<Response<Body>, ApiError> {
    let log = ChangeLog {
        changes: log.changes,
        oldest: log.oldest.map(|oldest| oldest.to_iso8601()),
        keep_changes: log.keep_changes,
        keep_seconds: log.keep_seconds,
    };
    reply(StatusCode::OK, &log)
}

/// Reads the change log, as lines of JSON or as server-sent events
///
/// For one bucket, the policies must allow cairn:ReadChanges.
#[utoipa::path(
    get, path = "/v1/changes", operation_id = "changes", tag = "changes", security(("signature" = []), ("token" = [])),
    params(
        ("bucket" = Option<String>, Query, description = "The bucket whose changes are read.", example = "photos"),
        ("after" = Option<String>, Query, description = "A position, or `now` for the end of the log."),
        ("limit" = Option<u32>, Query, description = "The maximum number of changes.", minimum = 1, maximum = 1000, example = 10),
        ("wait" = Option<u32>, Query, description = "The seconds to wait for a change at the end of the log.", maximum = 60),
    ),
    responses((status = 200, content_type = "application/x-ndjson", body = Change))
)]
#[expect(dead_code, reason = "the gateway has the handler")]
fn changes() {}

/// Streams the lines of the change log over a WebSocket
///
/// For one bucket, the policies must allow cairn:ReadChanges.
#[utoipa::path(
    get, path = "/v1/stream", operation_id = "stream", tag = "changes", security(("signature" = []), ("token" = [])),
    params(
        ("bucket" = Option<String>, Query, description = "The bucket whose changes are read.", example = "photos"),
        ("after" = Option<String>, Query, description = "A position, or `now` for the end of the log."),
    ),
    responses((status = 101))
)]
#[expect(dead_code, reason = "the gateway has the handler")]
fn stream() {}

#[cfg(test)]
mod tests {
    use cairn_service::changes::line;
    use cairn_wire::metadata::{ChangeRecord, ObjectLock};
    use serde_json::{Value, json};

    use super::*;

    /// The service writes the lines with a type of its own, because logs of receipts store them.
    #[test]
    fn the_message_has_every_field_of_a_line() {
        let text = || "a".to_owned();
        let record = ChangeRecord {
            bucket_name: text(),
            key: "a".into(),
            etag: text(),
            annotation: text(),
            renamed_from: "a".into(),
            renamed_to: "a".into(),
            commit_index: 1,
            commit_count: 1,
            node: 1,
            disk: "a".into(),
            principal: text(),
            request: text(),
            setting: 1,
            lock: Some(ObjectLock::default()),
            digest: vec![b'a'; 33].into(),
            changes: 1,
            written: 1,
            account: text(),
            record: 1,
            name: text(),
            quota: Some(cairn_wire::metadata::Quota::default()),
            generation: 1,
            ..ChangeRecord::default()
        };
        let line = line::of_change(&record);
        let message = json!(serde_json::from_str::<Change>(&line).unwrap());
        let names =
            |value: &Value| -> Vec<String> { value.as_object().unwrap().keys().cloned().collect() };
        assert_eq!(
            names(&message),
            names(&serde_json::from_str(&line).unwrap())
        );
    }
}
