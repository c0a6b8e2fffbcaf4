//! The change log over HTTP.
//!
//! ```text
//!   GET /v1/changes   JSON lines, or server-sent events if the client accepts text/event-stream
//!   GET /v1/stream    the same lines over a WebSocket
//!
//!   request ── asked ── permission ─┬─ a page of lines
//!                                   └─ feed ─┬─ events
//!                                            └─ socket
//! ```
//!
//! Clients of MinIO listen for events of S3 instead:
//!
//! ```text
//!   GET /bucket?events=s3:ObjectCreated:*   ── listening ── feed
//! ```
//!
//! Every line has a `position`, at which a reader can continue.

mod asked;
mod events;
mod feed;
mod lines;
mod listening;
mod permission;
mod socket;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use axum::extract::State;
use cairn_identity::Scope;
use cairn_requests::Caller;
use cairn_requests::json::JsonError;
use cairn_s3::S3Error;
use cairn_service::changes::{ChangePage, ChangeReader};
use http::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use http::{HeaderMap, Request, Response};

use self::asked::Asked;
use self::feed::Feed;
pub(crate) use self::listening::listen;
use self::permission::Permission;
use crate::state::AppState;
use crate::tuning;
use crate::websocket::WebSocketUpgrade;

/// `GET /v1/changes`
pub(crate) async fn read(
    State(gateway): State<Arc<AppState>>,
    request: Request<Body>,
) -> Result<Response<Body>, JsonError> {
    let is_stream = accepts_events(request.headers());
    let (permission, mut reader, asked) = admit(&gateway, request).await?;
    if is_stream {
        let feed = Feed::new(permission, reader)?;
        return Ok(events::answer(feed));
    }
    let read = gateway.service.read_changes(&mut reader, asked.limit);
    let mut page = read.await?;
    if page.is_empty() && !asked.wait.is_zero() {
        let domain = permission.origin().user.domain;
        let _place = gateway.service.reserve_reader(domain)?;
        page = tokio::select! {
            page = gateway.service.next_changes(&mut reader, asked.limit) => page?,
            () = gateway.clock.sleep(asked.wait) => ChangePage::default(),
            () = stopping(&gateway) => ChangePage::default(),
        };
    }
    permission.hide(&mut page).await;
    let lines = lines::of_page(&page, &reader.position());
    let lines: String = lines.into_iter().map(|(_, line)| line + "\n").collect();
    Ok(respond(Body::from(lines), "application/x-ndjson"))
}

/// `GET /v1/stream`
pub(crate) async fn stream(
    State(gateway): State<Arc<AppState>>,
    mut request: Request<Body>,
) -> Result<Response<Body>, JsonError> {
    let upgrade = WebSocketUpgrade::of(&mut request)?;
    let (permission, reader, _) = admit(&gateway, request).await?;
    Ok(socket::accept(upgrade, Feed::new(permission, reader)?))
}

/// Admits a reader: the operator of the cluster, or a caller that may read the changes of the bucket.
async fn admit(
    gateway: &Arc<AppState>,
    request: Request<Body>,
) -> Result<(Permission, ChangeReader, Asked), JsonError> {
    let (parts, _) = request.into_parts();
    let caller = Caller::admit(&gateway.authenticator, parts, Some(Scope::Changes)).await?;
    let asked = Asked::parse(&caller.head)?;
    let (permission, reader) = Permission::check(gateway, &caller, &asked).await?;
    Ok((permission, reader, asked))
}

/// Returns whether a client wants server-sent events.
fn accepts_events(headers: &HeaderMap) -> bool {
    let accepted = headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok());
    let mut kinds = accepted.flat_map(|value| value.split(','));
    kinds.any(|kind| {
        let kind = kind.split(';').next().unwrap_or_default().trim();
        kind.eq_ignore_ascii_case("text/event-stream")
    })
}

fn respond(body: Body, kind: &'static str) -> Response<Body> {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Completes soon after the gateway was told to stop, so that readers do not delay its end.
async fn stopping(gateway: &AppState) {
    while !gateway.is_stopping.load(Ordering::Relaxed) {
        gateway.clock.sleep(tuning::STOP_LOOK_EVERY).await;
    }
}

/// Returns whether a reader can go on after an error, because the metadata cannot be reached now.
fn is_passing(error: &S3Error) -> bool {
    error.code() == cairn_s3::Code::ServiceUnavailable
}

#[cfg(test)]
mod tests;
