//! `/v1/storage-classes`: the codings of storage classes.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::codings::{StorageClass, StorageClassCoding, StorageClasses};
use cairn_model::Coding;
use cairn_requests::json;
use cairn_service::cluster::ClassCoding;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list, set, reset))]
pub(super) struct Description;

fn render(class: ClassCoding) -> StorageClass {
    StorageClass {
        name: class.name,
        coding: class.coding.to_string(),
    }
}

/// Lists the erasure-coding schemes of storage classes
#[utoipa::path(
    get, path = "/v1/storage-classes", operation_id = "storageClasses", tag = "cluster",
    responses((status = 200, body = StorageClasses))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let classes = gateway.service.cluster().class_codings().await?;
    let storage_classes = classes.into_iter().map(render).collect();
    reply(StatusCode::OK, &StorageClasses { storage_classes })
}

/// Gives a storage class an erasure-coding scheme
#[utoipa::path(
    put, path = "/v1/storage-classes/{name}", operation_id = "setStorageClass", tag = "cluster",
    params(("name" = String, Path, example = "GLACIER")),
    request_body(content = StorageClassCoding, example = json!({"coding": "1+1"})),
    responses((status = 200, body = StorageClass))
)]
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: StorageClassCoding =
        json::read(&document, "a storage class").map_err(ApiError::invalid)?;
    let coding = Coding::parse(&document.coding);
    let coding = coding.map_err(|error| ApiError::invalid(error.to_string()))?;
    let service = &gateway.service;
    let class = service
        .cluster()
        .set_class_coding(&name, Some(coding))
        .await?;
    reply(StatusCode::OK, &render(class))
}

/// Gives a storage class the scheme of STANDARD again
#[utoipa::path(
    delete, path = "/v1/storage-classes/{name}", operation_id = "resetStorageClass", tag = "cluster",
    params(("name" = String, Path, example = "GLACIER")),
    responses((status = 200, body = StorageClass))
)]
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
    reply(StatusCode::OK, &render(class))
}
