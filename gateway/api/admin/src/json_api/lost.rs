//! `/v1/lost`: the objects whose data is lost.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_requests::json;
use cairn_service::lost_objects::{LostContent, LostObject};
use http::{Request, Response, StatusCode};
use serde_json::{Value, json};

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;

/// `GET /v1/lost?after=POSITION`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    admit(&gateway, request).await?;
    let after = query.get("after").filter(|after| !after.is_empty());
    let page = gateway.service.lost_objects(after).await?;
    let page = json!({
        "objects": page.objects.iter().map(render).collect::<Vec<_>>(),
        "checked": page.checked,
        "unavailable": page.unavailable,
        "next": page.next,
    });
    Ok(json::answer(StatusCode::OK, &page))
}

fn render(object: &LostObject) -> Value {
    let (kind, id) = match &object.content {
        LostContent::Current(version) => ("current", version.to_string()),
        LostContent::Noncurrent(version) => ("noncurrent", version.to_string()),
        LostContent::Annotation(version, name) => {
            return json!({
                "bucket": object.bucket, "key": object.key, "kind": "annotation", "id": version.to_string(),
                "annotation": name,
            });
        }
        LostContent::Upload(upload) => ("upload", upload.clone()),
    };
    json!({ "bucket": object.bucket, "key": object.key, "kind": kind, "id": id })
}
