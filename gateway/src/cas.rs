//! The chunk API: JSON and the bytes of chunks under `/cas`.
//!
//! ```text
//!   PUT  /cas/chunks/{sha256}           stores a chunk and leases it for a week
//!   GET  /cas/chunks/{sha256}           returns the chunk or a range of it; HEAD describes it
//!   GET  /cas/chunks/{sha256}?blocks    returns the sums of its blocks
//!   PUT  /cas/chunks/{sha256}?patch     builds a chunk from stored chunks and new bytes, and leases it
//!   POST /cas/missing                   says which of these chunks must be uploaded, and leases the others
//!   GET  /cas/objects/{bucket}/{key}    lists the chunks of an S3 object, or finds a similar object
//!   POST /cas/objects/{bucket}/{key}    makes an S3 object, or a part of an upload, of stored chunks
//!   DELETE /cas/leases                  ends the leases for an object
//!   POST /cas/token                     issues a bearer token for the requests above, for changes or for jobs
//!
//!   request ── route ── admission ── reach ── handler ── cairn_service::chunks
//! ```

mod admission;
mod chunk;
mod deltas;
mod documents;
mod errors;
mod leases;
mod list;
mod missing;
mod objects;
mod reach;
mod route;
mod siblings;
mod token;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::IntoResponse;
use cairn_requests::json::JsonError;
use cairn_requests::{admit_response, trail};
use cairn_telemetry::RequestId;
use http::{HeaderValue, Method, Request, Response, request};

use self::errors::method_not_allowed;
use self::reach::ChunkReach;
use self::route::Route;
use crate::state::AppState;
use crate::traces;

/// Handles all requests below `/cas`.
pub(crate) async fn answer(
    State(gateway): State<Arc<AppState>>,
    request: Request<Body>,
) -> Response<Body> {
    let begun = gateway.clock.monotonic();
    let (parts, body) = request.into_parts();
    let is_head = parts.method == Method::HEAD;
    let id = parts
        .extensions
        .get()
        .map_or_else(String::new, RequestId::short);
    let (operation, outcome) = carry_out(&gateway, parts, body).await;
    if operation != "refused" {
        trail::operation(operation);
    }
    let response = outcome.and_then(admit_response).unwrap_or_else(|refused| {
        refused.log(&id, operation);
        let code = HeaderValue::from_static(refused.code());
        let mut response = refused.into_response();
        if is_head {
            response.headers_mut().insert(cairn_grpc::ERROR_CODE, code);
            *response.body_mut() = Body::empty();
        }
        response
    });
    let status = response.status();
    let took = gateway.clock.monotonic().saturating_sub(begun);
    gateway.metrics.answered(operation, status.as_u16(), took);
    traces::name(operation);
    tracing::debug!(id, operation, status = status.as_u16(), ?took, "answered");
    response
}

/// Returns the name of the operation, for metrics and logs, and its outcome.
async fn carry_out(
    gateway: &Arc<AppState>,
    parts: request::Parts,
    body: Body,
) -> (&'static str, Result<Response<Body>, JsonError>) {
    if let Err(refused) = gateway.exchange.require_open(!parts.method.is_safe()).await {
        return ("refused", Err(refused.into()));
    }
    // Wrong credentials are reported before an error in the path.
    let route = Route::parse(parts.uri.path());
    let method = parts.method.clone();
    let named = match &route {
        Ok(Route::Chunk(sha256)) if method == Method::PUT => Some(*sha256),
        _ => None,
    };
    let parameters = match (&route, &method) {
        (Ok(Route::Object(_)), &Method::GET) => list::PARAMETERS,
        (Ok(Route::Object(_)), &Method::POST) => objects::PARAMETERS,
        (Ok(Route::Chunk(_)), &Method::GET) => deltas::SUMS_PARAMETERS,
        (Ok(Route::Chunk(_)), &Method::PUT) => deltas::PATCH_PARAMETERS,
        _ => &[],
    };
    let admitted = admission::admit(gateway, parts, named, parameters).await;
    let (caller, route) = match (admitted, route) {
        (Ok(caller), Ok(route)) => (caller, route),
        // The hash in a valid path would have stood in for a missing `x-amz-content-sha256`.
        (Err(head), Err(path)) if head.code() == "InvalidRequest" => return ("refused", Err(path)),
        (Err(refused), _) | (_, Err(refused)) => return ("refused", Err(refused)),
    };
    // The permission for a token depends on its scopes.
    if route == Route::Token && method == Method::POST {
        return ("CasToken", token::issue(&caller, body).await);
    }
    let reach = match ChunkReach::of(&caller) {
        Ok(reach) => reach,
        Err(refused) => return ("refused", Err(refused)),
    };
    let counted_for = match route {
        // The bucket in the path counts the request.
        Route::Object(_) => None,
        _ => reach.count_request().await,
    };
    let is_delta = deltas::is_asked(&caller, parameters);
    match (route, method) {
        (Route::Chunk(sha256), Method::PUT) if is_delta => {
            ("CasPatchChunk", deltas::patch(&reach, sha256, body).await)
        }
        (Route::Chunk(sha256), Method::GET) if is_delta => {
            ("CasGetSums", deltas::sums(&reach, sha256).await)
        }
        (Route::Chunk(sha256), Method::PUT) => {
            ("CasPutChunk", chunk::put(&reach, sha256, body).await)
        }
        (Route::Chunk(sha256), Method::GET) => (
            "CasGetChunk",
            chunk::get(&reach, counted_for.as_ref(), sha256).await,
        ),
        (Route::Chunk(sha256), Method::HEAD) => ("CasHeadChunk", chunk::head(&reach, sha256).await),
        (Route::Missing, Method::POST) => ("CasMissing", missing::answer(&reach, body).await),
        (Route::Object(target), Method::POST) => {
            ("CasObject", objects::put(&reach, &target, body).await)
        }
        (Route::Object(target), Method::GET) => {
            ("CasListChunks", list::answer(&reach, &target).await)
        }
        (Route::Leases, Method::DELETE) => ("CasEndLeases", leases::end(&reach).await),
        (Route::Leases, _) => ("refused", Err(method_not_allowed("DELETE"))),
        (Route::Chunk(_), _) => ("refused", Err(method_not_allowed("GET, HEAD, PUT"))),
        (Route::Object(_), _) => ("refused", Err(method_not_allowed("GET, POST"))),
        (Route::Missing | Route::Token, _) => ("refused", Err(method_not_allowed("POST"))),
    }
}

#[cfg(test)]
mod tests;
