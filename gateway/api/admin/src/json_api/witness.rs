//! `/v1/witness`, where the cluster is a witness of other logs, and the witnesses of its own logs.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_model::limits::PROOF_LEN_MAX;
use cairn_requests::body::Incoming;
use cairn_requests::{json, trail};
use cairn_tlog::witness::TEXT;
use http::Request;

use super::admit;
use super::receipts::{Answer, Gateway, done, text};
use crate::api_error::ApiError;

/// `GET /v1/receipts/witnesses`
pub(crate) async fn chosen(State(gateway): Gateway, request: Request<Body>) -> Answer {
    admit(&gateway, request).await?;
    done(gateway.receipts.witnesses().await)
}

/// `PUT /v1/receipts/witnesses`
pub(crate) async fn choose(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let chosen =
        json::read(&admit(&gateway, request).await?, "a policy").map_err(ApiError::invalid)?;
    done(gateway.receipts.choose_witnesses(&chosen).await)
}

/// `GET /v1/witness`
pub(crate) async fn show(State(gateway): Gateway, request: Request<Body>) -> Answer {
    admit(&gateway, request).await?;
    done(gateway.receipts.witness().report().await)
}

/// `PUT /v1/witness`
pub(crate) async fn enable(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let new = json::read(&admit(&gateway, request).await?, "a name").map_err(ApiError::invalid)?;
    done(gateway.receipts.witness().enable(&new).await)
}

/// `POST /v1/witness/logs`
pub(crate) async fn trust(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let log = json::read(&admit(&gateway, request).await?, "the key of a log")
        .map_err(ApiError::invalid)?;
    let trusted = gateway.receipts.witness().trust(&log).await;
    if let Ok(log) = &trusted {
        trail::target("witnessed-log", &log.key);
    }
    done(trusted)
}

/// `POST /v1/witness/add-checkpoint`. The signature of the checkpoint is the only authentication.
pub(crate) async fn cosign(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let mut incoming = Incoming::new(request.into_body(), Arc::clone(&gateway.clock));
    let mut memory = gateway
        .service
        .shares
        .documents
        .reserve(gateway.authenticator.anonymous.domain);
    let mut body = Vec::new();
    // The witness refuses a body that is too long by its beginning.
    while body.len() <= PROOF_LEN_MAX
        && let Some(frame) = incoming.frame().await?
    {
        memory.take(frame.len())?;
        body.extend_from_slice(&frame);
    }
    let (status, kind, answer) = match gateway.receipts.witness().cosign(&body).await? {
        Ok(signature) => (200, TEXT, signature),
        Err(refusal) => refusal.response(),
    };
    text(status, kind, answer)
}

/// `GET /v1/witness/{origin}/checkpoint`, for everybody.
pub(crate) async fn checkpoint(State(gateway): Gateway, Path(origin): Path<String>) -> Answer {
    let checkpoint = gateway.receipts.witness().checkpoint(&origin).await?;
    text(200, TEXT, checkpoint.ok_or_else(ApiError::not_found)?)
}
