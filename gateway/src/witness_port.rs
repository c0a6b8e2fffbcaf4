//! The HTTP port of a witness that runs without a store. Each connection has one short request.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::response::IntoResponse as _;
use cairn_boxed::boxed;
use cairn_model::limits::PROOF_LEN_MAX;
use cairn_tlog::Invalid;
use cairn_tlog::witness::{Refusal, TEXT};
use cairn_world::Clock;
use http::header::CONTENT_TYPE;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::tuning;

/// The status, the content type and the body of a response.
pub type Answer = (u16, &'static str, String);
/// Answers a method, a path and a body. It may block.
pub type Handler = Arc<dyn Fn(&str, &str, &[u8]) -> Answer + Send + Sync>;

/// Serves requests for as long as the future is polled.
#[boxed]
pub async fn serve(listener: TcpListener, clock: Arc<dyn Clock>, handler: Handler) -> Infallible {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if connections.len() < tuning::WITNESS_CONNECTIONS => match accepted {
                Ok((socket, _)) => drop(connections.spawn(connection(socket, clock.clone(), handler.clone()))),
                Err(_) => clock.sleep(tuning::WITNESS_ACCEPT_PAUSE).await,
            },
        }
    }
}

async fn connection(socket: TcpStream, clock: Arc<dyn Clock>, handler: Handler) {
    let service = service_fn(|request| respond(request, Arc::clone(&handler)));
    tokio::select! {
        _ = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(socket), service) => {}
        () = clock.sleep(tuning::WITNESS_CONNECTION_TIME) => {}
    }
}

async fn respond(
    request: Request<Incoming>,
    handler: Handler,
) -> Result<Response<Body>, Infallible> {
    let (head, body) = request.into_parts();
    let body = Limited::new(body, PROOF_LEN_MAX).collect().await.ok();
    let answering = tokio::task::spawn_blocking(move || {
        let Some(body) = body else {
            let why = format!("the request is incomplete, or longer than {PROOF_LEN_MAX} bytes");
            return Refusal::from(Invalid(why)).response();
        };
        handler(head.method.as_str(), head.uri.path(), &body.to_bytes())
    });
    let (status, kind, body) = answering.await.unwrap_or((500, TEXT, String::new()));
    let status = StatusCode::from_u16(status).unwrap_or_default();
    Ok((status, [(CONTENT_TYPE, kind)], body).into_response())
}
