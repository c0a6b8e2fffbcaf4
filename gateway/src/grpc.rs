//! Connects the gRPC services with the router, which answers the HTTP counterparts of their calls.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::Router;
use axum::body::Body;
use cairn_boxed::boxed;
use cairn_grpc::Host;
use cairn_model::planted::{Bug, planted};
use cairn_requests::Client;
use futures_util::future::BoxFuture;
use http::header::{HOST, HeaderValue};
use http::{Request, Response};

use crate::state::AppState;
use crate::{app, loopback};

/// The gateway as one call reaches it.
struct Reached {
    gateway: Arc<AppState>,
    router: Router,
    client: Client,
}

/// Answers a call.
pub(crate) fn answer<'a>(
    gateway: &'a Arc<AppState>,
    router: &Router,
    request: Request<Body>,
) -> BoxFuture<'a, Response<Body>> {
    let host = Arc::new(Reached {
        gateway: Arc::clone(gateway),
        router: router.clone(),
        client: Client::of(request.extensions()),
    });
    let answered = gateway
        .grpc
        .respond(host, request.map(cairn_grpc::Body::new));
    Box::pin(async { answered.await.map(Body::new) })
}

#[boxed]
impl Host for Reached {
    async fn respond(&self, mut request: Request<cairn_grpc::Body>) -> Response<cairn_grpc::Body> {
        // Policies see the address and the TLS of the client. The host that it has called could name a bucket.
        if !planted(Bug::AccessGrpcForgetsClient) {
            request.extensions_mut().insert(self.client);
        }
        request
            .headers_mut()
            .insert(HOST, HeaderValue::from_static(loopback::HOST));
        let response = app::respond(&self.gateway, &self.router, request.map(Body::new)).await;
        response.map(cairn_grpc::Body::new)
    }

    fn is_stopping(&self) -> bool {
        self.gateway.is_stopping.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests;
