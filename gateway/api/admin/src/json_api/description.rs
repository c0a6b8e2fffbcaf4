//! `GET /v1/openapi.json`: the description of the JSON API.

use axum::body::Body;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response};

/// The description of the JSON API, in the format of OpenAPI 3.1.
pub const OPENAPI: &str = include_str!("openapi.json");

/// `GET /v1/openapi.json`, also without a signature
pub(crate) async fn show() -> Response<Body> {
    let mut response = Response::new(Body::from(OPENAPI));
    let kind = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
