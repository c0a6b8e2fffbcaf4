//! `/v1/storage-classes`: the codings of storage classes.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_model::Coding;
use cairn_requests::json;
use cairn_service::cluster::ClassCoding;
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The document that gives a class a coding.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ClassDocument {
    /// The coding, such as `4+2`.
    coding: String,
}

fn render(class: &ClassCoding) -> Value {
    json!({ "name": class.name, "coding": class.coding.to_string() })
}

/// `GET /v1/storage-classes`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let classes = gateway.service.cluster().class_codings().await?;
    let classes: Vec<Value> = classes.iter().map(render).collect();
    let classes = json!({ "storage_classes": classes });
    Ok(json::answer(StatusCode::OK, &classes))
}

/// `PUT /v1/storage-classes/{name}`
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: ClassDocument =
        json::read(&document, "a storage class").map_err(ApiError::invalid)?;
    let coding = Coding::parse(&document.coding);
    let coding = coding.map_err(|error| ApiError::invalid(error.to_string()))?;
    let service = &gateway.service;
    let class = service
        .cluster()
        .set_class_coding(&name, Some(coding))
        .await?;
    Ok(json::answer(StatusCode::OK, &render(&class)))
}

/// `DELETE /v1/storage-classes/{name}`
pub(crate) async fn reset(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let class = gateway
        .service
        .cluster()
        .set_class_coding(&name, None)
        .await?;
    Ok(json::answer(StatusCode::OK, &render(&class)))
}
