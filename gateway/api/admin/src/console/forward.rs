//! Sends requests of the pages to this gateway, signed with the credentials of a session.

use std::sync::Arc;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use cairn_model::limits;
use cairn_requests::body::Incoming;
use cairn_requests::json::JsonError;
use cairn_s3::sigv4::Credentials;
use cairn_s3::{Code, S3Error, Timestamp};
use http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONNECTION, COOKIE, HOST, HeaderMap, HeaderValue, ORIGIN, UPGRADE,
};
use http::{Request, Response, StatusCode, Uri};

use crate::own_gateway::SELF;
use crate::{OwnGateway, minio_admin};

/// The path below which the pages reach S3.
pub(super) const S3: &str = "/s3";
/// The path of the JSON API.
pub(super) const JSON_API: &str = "/v1/";

/// Returns the path and the query that a page asks for, or `None` if they do not belong to S3 or the JSON API.
pub(super) fn target(uri: &Uri) -> Option<Uri> {
    let path = uri.path();
    let asked = uri.path_and_query()?.as_str();
    if path.starts_with(JSON_API) {
        return asked.parse().ok();
    }
    let inner = asked
        .strip_prefix(S3)
        .filter(|rest| rest.starts_with('/'))?;
    // The JSON API has stricter rules for bodies, and must not be reached in this way.
    let is_s3 = !inner.starts_with(JSON_API);
    inner.parse().ok().filter(|_| is_s3)
}

/// Removes the headers that are meant for the console and not for the gateway.
pub(super) fn clean(headers: &mut HeaderMap) {
    for name in [AUTHORIZATION, CONNECTION, COOKIE, ORIGIN, UPGRADE] {
        headers.remove(name);
    }
    for name in ["x-amz-date", "x-amz-security-token", "x-cairn-console"] {
        headers.remove(name);
    }
    // Browsers add this header to conditional requests, and S3 would store it with the object. The pages never set it.
    headers.remove(CACHE_CONTROL);
    headers.insert(HOST, HeaderValue::from_static(SELF));
}

/// Signs a request and sends it to this gateway.
///
/// # Errors
/// 413 for a document that is too long, the errors of [`Incoming::frame`], and those of [`Credentials::sign`].
pub(super) async fn send(
    gateway: &OwnGateway,
    credentials: &Credentials,
    request: Request<Body>,
    target: &Uri,
) -> Result<Response<Body>, JsonError> {
    let (mut parts, body) = request.into_parts();
    clean(&mut parts.headers);
    // The admin APIs require that the signature protects the document. Objects are too long for that.
    let is_admin =
        target.path().starts_with(JSON_API) || minio_admin::is_from_console(&parts.extensions);
    let (document, body) = if is_admin {
        let document = read(gateway, body).await?;
        (Some(document.clone()), Body::from(document))
    } else {
        (None, body)
    };
    let now = Timestamp::from_millis(gateway.state.clock.wall());
    let (method, headers) = (&parts.method, &mut parts.headers);
    credentials.sign(method, target, headers, document.as_deref(), now)?;
    parts.uri = target.clone();
    Ok(gateway.respond(Request::from_parts(parts, body)).await)
}

/// Reads a document.
///
/// # Errors
/// 413 if it is too long, and the errors of [`Incoming::frame`].
pub(super) async fn read(gateway: &OwnGateway, body: Body) -> Result<Bytes, JsonError> {
    let mut incoming = Incoming::new(body, Arc::clone(&gateway.state.clock));
    let mut document = BytesMut::new();
    while let Some(frame) = incoming.frame().await? {
        if document.len() + frame.len() > limits::CONSOLE_DOCUMENT_LEN_MAX {
            let status = StatusCode::PAYLOAD_TOO_LARGE;
            let message = format!(
                "the document is too long for the console: the limit is {} bytes",
                limits::CONSOLE_DOCUMENT_LEN_MAX
            );
            return Err(JsonError::new(
                status,
                Code::EntityTooLarge.as_str(),
                message,
            ));
        }
        document.extend_from_slice(&frame);
    }
    Ok(document.freeze())
}

/// Sends a GET without a body to the JSON API of this gateway.
///
/// # Errors
/// As [`Credentials::sign`].
pub(super) async fn get(
    gateway: &OwnGateway,
    credentials: &Credentials,
    client: cairn_requests::Client,
    target: &Uri,
) -> Result<Response<Body>, JsonError> {
    let mut request = Request::new(Body::empty());
    request.extensions_mut().insert(client);
    send(gateway, credentials, request, target).await
}

/// Returns the text of a response of this gateway, which is short.
///
/// # Errors
/// `InternalError` for a longer one, which is a bug.
pub(super) async fn text(response: Response<Body>) -> Result<Bytes, JsonError> {
    let body = axum::body::to_bytes(response.into_body(), limits::CONSOLE_DOCUMENT_LEN_MAX).await;
    body.map_err(|_| S3Error::new(Code::InternalError).into())
}

/// Reads a JSON response of this gateway. Its route limits its length.
///
/// # Errors
/// `InternalError` for another document, which is a bug.
pub(super) async fn document<T: serde::de::DeserializeOwned>(
    response: Response<Body>,
) -> Result<T, S3Error> {
    let text = axum::body::to_bytes(response.into_body(), usize::MAX).await;
    let document = text
        .ok()
        .and_then(|text| serde_json::from_slice(&text).ok());
    document.ok_or_else(|| S3Error::new(Code::InternalError))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_reach_s3_and_the_json_api() {
        let inner = |asked: &str| target(&asked.parse().unwrap()).map(|uri| uri.to_string());
        for (asked, expected) in [
            ("/s3/", Some("/")),
            (
                "/s3/bucket/a%20b?versionId=1",
                Some("/bucket/a%20b?versionId=1"),
            ),
            ("/s3//v1/x", Some("//v1/x")),
            ("/v1/cluster?a", Some("/v1/cluster?a")),
            ("/s3", None),
            ("/s3x/bucket", None),
            ("/s3/v1/cluster", None),
            ("/metrics", None),
            ("/", None),
        ] {
            assert_eq!(inner(asked).as_deref(), expected, "{asked}");
        }
    }
}
