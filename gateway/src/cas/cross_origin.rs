//! Lets web pages of every origin use the chunk API.
//!
//! Chunks belong to no bucket whose CORS rules could apply. A page gains nothing without credentials of its own, because
//! every request needs an `Authorization` header or a presigned URL.

use axum::body::Body;
use http::header::{self, HeaderValue};
use http::{Response, StatusCode};

const ANY: HeaderValue = HeaderValue::from_static("*");

pub(super) fn allow(response: &mut Response<Body>) {
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, ANY);
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, ANY);
}

pub(super) fn preflight() -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, ANY);
    // The wildcard does not cover this header.
    headers.insert(
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        HeaderValue::from_static("authorization, *"),
    );
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(3_600));
    allow(&mut response);
    response
}
