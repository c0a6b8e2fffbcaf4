//! `/v1/lost`: the objects whose data is lost.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::repair::{LostObject, LostPage};
use cairn_service::lost_objects::{self, LostContent};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list))]
pub(super) struct Description;

/// Lists the objects whose data is lost
#[utoipa::path(
    get, path = "/v1/lost", operation_id = "lostObjects", tag = "cluster",
    params(("after" = Option<String>, Query, description = "The `next` of the previous page.")),
    responses((status = 200, body = LostPage))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    admit(&gateway, request).await?;
    let after = query.get("after").filter(|after| !after.is_empty());
    let page = gateway.service.lost_objects(after).await?;
    let page = LostPage {
        objects: page.objects.into_iter().map(render).collect(),
        checked: page.checked,
        unavailable: page.unavailable,
        next: page.next,
    };
    reply(StatusCode::OK, &page)
}

fn render(object: lost_objects::LostObject) -> LostObject {
    let (kind, id, annotation) = match object.content {
        LostContent::Current(version) => ("current", version.to_string(), None),
        LostContent::Noncurrent(version) => ("noncurrent", version.to_string(), None),
        LostContent::Annotation(version, name) => ("annotation", version.to_string(), Some(name)),
        LostContent::Upload(upload) => ("upload", upload, None),
    };
    LostObject {
        bucket: object.bucket,
        key: object.key,
        kind: kind.to_owned(),
        id,
        annotation,
    }
}
