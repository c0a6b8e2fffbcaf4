//! The gRPC services of the gateway: chunks, changes, jobs, the catalog, health and reflection.
//!
//! ```text
//!   call ── token ── message ──> counterpart: an HTTP request below /cas or /v1, in the same process
//!   status, messages <────────── its response
//! ```
//!
//! This crate decides nothing about permissions, limits or data. A call is refused exactly when its counterpart is, and the
//! audit log, the traces, the metrics and the rate limits see the counterpart.

mod call;
mod catalog;
mod changes;
mod chunks;
mod counterpart;
mod documents;
mod frames;
mod health;
mod jobs;
mod reflection;
mod refusal;
mod reply;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_service::Service;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response, Version};
use tokio::sync::Semaphore;
use tonic::Status;
pub use tonic::body::Body;

use self::call::IncomingCall;

/// The messages of the package `cairn.v1`.
pub mod messages {
    include!(concat!(env!("OUT_DIR"), "/cairn.v1.rs"));
}

/// The header that names the error of a response without a body, and of a call.
pub const ERROR_CODE: &str = "x-cairn-error-code";
/// The header of the answer to an upload of a chunk that counts its shards: `durable=5, needed=4, total=6`. The
/// services take these numbers from the [`StoredChunk`](cairn_service::chunks::StoredChunk) in the extensions of the response.
pub const CHUNK_SHARDS: &str = "x-chunk-shards";

/// The gateway in which the services run.
#[boxed]
pub trait Host: Send + Sync {
    /// Handles an HTTP request as if it came from the client of the call.
    async fn respond(&self, request: Request<Body>) -> Response<Body>;

    /// Returns whether the gateway was told to stop. Streams then end.
    fn is_stopping(&self) -> bool;
}

/// Returns whether a request is a gRPC call. S3 has no such request: the name of a service has a capital letter, which that
/// of a bucket cannot have, and a POST to an object has a query.
pub fn is_call<B>(request: &Request<B>) -> bool {
    if request.method() != Method::POST || request.uri().query().is_some() {
        return false;
    }
    let kind = request.headers().get(CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"));
    if !matches!(kind, Some([] | [b'+' | b';', ..])) {
        return false;
    }
    let mut segments = request.uri().path().split('/').skip(1);
    let service = segments.next().unwrap_or_default();
    service.bytes().any(|byte| byte.is_ascii_uppercase()) && segments.count() == 1
}

/// The gRPC services of a gateway.
#[derive(Debug)]
pub struct Server {
    service: Arc<Service>,
    /// The places of streams that need no token.
    anonymous: Arc<Semaphore>,
}

impl Server {
    /// Creates the services.
    #[must_use]
    pub fn new(service: Arc<Service>) -> Self {
        let anonymous = Arc::new(Semaphore::new(limits::GRPC_ANONYMOUS_STREAMS_MAX));
        Self { service, anonymous }
    }

    /// Answers a request for which [`is_call`] holds.
    #[boxed]
    pub async fn respond(&self, host: Arc<dyn Host>, request: Request<Body>) -> Response<Body> {
        let answered = self.route(host, request).await;
        answered.unwrap_or_else(Status::into_http)
    }

    async fn route(&self, host: Arc<dyn Host>, request: Request<Body>) -> reply::CallReply {
        check_protocol(&request)?;
        let uri = request.uri().clone();
        let (service, method) = uri
            .path()
            .trim_start_matches('/')
            .split_once('/')
            .unwrap_or_default();
        let call = IncomingCall::new(host, Arc::clone(&self.service), request);
        match service {
            catalog::SERVICE => catalog::answer(call, method).await,
            chunks::SERVICE => chunks::answer(call, method).await,
            changes::SERVICE => changes::answer(call, method).await,
            jobs::SERVICE => jobs::answer(call, method).await,
            health::SERVICE => health::answer(call, method, &self.anonymous).await,
            reflection::SERVICE | reflection::OLD_SERVICE => {
                reflection::answer(call, service, uri.clone(), &self.anonymous).await
            }
            _ => Err(refusal::unknown(service)),
        }
    }
}

/// Refuses what gRPC permits and this server does not speak.
fn check_protocol(request: &Request<Body>) -> Result<(), Status> {
    let header = |name| request.headers().get(name).map(|value| value.as_bytes());
    if request.version() != Version::HTTP_2 {
        return Err(Status::unimplemented(
            "gRPC needs HTTP/2, also behind a proxy.",
        ));
    }
    let format = header("content-type").and_then(|kind| kind.strip_prefix(b"application/grpc+"));
    if format.is_some_and(|format| !format.starts_with(b"proto")) {
        return Err(Status::unimplemented("Messages must be Protocol Buffers."));
    }
    if header("grpc-encoding").is_some_and(|encoding| encoding != b"identity") {
        let mut refused = Status::unimplemented("Messages must not be compressed.");
        let identity = tonic::metadata::MetadataValue::from_static("identity");
        refused
            .metadata_mut()
            .insert("grpc-accept-encoding", identity);
        return Err(refused);
    }
    Ok(())
}
