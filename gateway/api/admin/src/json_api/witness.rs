//! `/v1/witness`, where the cluster is a witness of other logs, and the witnesses of its own logs.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::receipts::{NewWitness, TrustLog, WitnessReport, WitnessedLog, Witnesses};
use cairn_model::limits::PROOF_LEN_MAX;
use cairn_requests::body::Incoming;
use cairn_requests::{json, trail};
use cairn_tlog::witness::TEXT;
use http::Request;
use utoipa::OpenApi;

use super::admit;
use super::receipts::{Answer, Gateway, done, text};
use crate::api_error::ApiError;

#[derive(OpenApi)]
#[openapi(paths(chosen, choose, show, enable, trust, cosign, checkpoint))]
pub(super) struct Description;

/// Shows the witnesses of all logs
#[utoipa::path(
    get, path = "/v1/receipts/witnesses", operation_id = "witnesses", tag = "receipts",
    responses((status = 200, body = Witnesses))
)]
pub(crate) async fn chosen(State(gateway): Gateway, request: Request<Body>) -> Answer {
    admit(&gateway, request).await?;
    done(gateway.receipts.witnesses().await)
}

/// Replaces the witnesses of all logs
#[utoipa::path(
    put, path = "/v1/receipts/witnesses", operation_id = "chooseWitnesses", tag = "receipts",
    request_body(content = Witnesses, example = json!({"policy": "quorum none"})),
    responses((status = 200, body = Witnesses))
)]
pub(crate) async fn choose(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let chosen =
        json::read(&admit(&gateway, request).await?, "a policy").map_err(ApiError::invalid)?;
    done(gateway.receipts.choose_witnesses(&chosen).await)
}

/// Shows the key and the logs of the witness
#[utoipa::path(
    get, path = "/v1/witness", operation_id = "witness", tag = "receipts",
    responses((status = 200, body = WitnessReport))
)]
pub(crate) async fn show(State(gateway): Gateway, request: Request<Body>) -> Answer {
    admit(&gateway, request).await?;
    done(gateway.receipts.witness().report().await)
}

/// Gives the cluster a key as a witness, unless it has one that may sign
#[utoipa::path(
    put, path = "/v1/witness", operation_id = "enableWitness", tag = "receipts",
    request_body(content = NewWitness, example = json!({"name": "east.example.com"})),
    responses((status = 200, body = WitnessReport))
)]
pub(crate) async fn enable(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let new = json::read(&admit(&gateway, request).await?, "a name").map_err(ApiError::invalid)?;
    done(gateway.receipts.witness().enable(&new).await)
}

/// Adds a log to the witness, or removes it
#[utoipa::path(
    post, path = "/v1/witness/logs", operation_id = "trustLog", tag = "receipts",
    request_body(content = TrustLog, example = json!({
        "key": "cairn/0123456789abcdef/photos/0-0123456789ab+8cb49a5c+AVDYWOCYXsx/YEGKrwzFq1h/QsJXCohAlanozKzQ9lRc",
        "trusted": true
    })),
    responses((status = 200, body = WitnessedLog))
)]
pub(crate) async fn trust(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let log = json::read(&admit(&gateway, request).await?, "the key of a log")
        .map_err(ApiError::invalid)?;
    let trusted = gateway.receipts.witness().trust(&log).await;
    if let Ok(log) = &trusted {
        trail::target("witnessed-log", &log.key);
    }
    done(trusted)
}

/// Signs a checkpoint if it extends the last one
///
/// This is the call of C2SP tlog-witness. The signature of the checkpoint is the only authentication.
#[utoipa::path(
    post, path = "/v1/witness/add-checkpoint", operation_id = "addCheckpoint", tag = "receipts",
    request_body(content = String, content_type = "text/plain"),
    responses(
        (status = 200, description = "The signature of the witness.", body = String, content_type = "text/plain; charset=utf-8"),
        (status = 400, description = "The request cannot be read.", body = String, content_type = "text/plain; charset=utf-8"),
        (status = 403, description = "The log has not signed the checkpoint.", body = String, content_type = "text/plain; charset=utf-8"),
        (status = 404, description = "The log is unknown.", body = String, content_type = "text/plain; charset=utf-8"),
        (status = 409, description = "The size of the last checkpoint.", body = String, content_type = "text/x.tlog.size"),
        (status = 422, description = "It does not extend the last one.", body = String, content_type = "text/plain; charset=utf-8"),
    )
)]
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

/// Returns the last checkpoint that the witness has signed for a log
#[utoipa::path(
    get, path = "/v1/witness/{origin}/checkpoint", operation_id = "witnessedCheckpoint", tag = "receipts",
    params((
        "origin" = String, Path, description = "The SHA-256 of the origin.",
        example = "003971fdaab629bf7e290994354578c571a4d4bfd135eca1239b4d208dd9dbb4"
    )),
    responses((status = 200, body = String, content_type = "text/plain; charset=utf-8"))
)]
pub(crate) async fn checkpoint(State(gateway): Gateway, Path(origin): Path<String>) -> Answer {
    let checkpoint = gateway.receipts.witness().checkpoint(&origin).await?;
    text(200, TEXT, checkpoint.ok_or_else(ApiError::not_found)?)
}
