//! `/v1/witness`, where the cluster is a witness of other logs, and the witnesses of its own logs.

use std::sync::Arc;

use axum::body::Body;
use cairn_api::receipts::{WitnessReport, WitnessedLog, Witnesses};
use cairn_api::routes;
use cairn_model::limits::PROOF_LEN_MAX;
use cairn_requests::body::Incoming;
use cairn_requests::trail;
use cairn_tlog::witness::TEXT;
use http::StatusCode;

use super::call::Call;
use super::handler::{RawResponse, raw_response};
use crate::api_error::{ApiError, ApiResult};
use crate::state::AdminState;

pub(super) async fn chosen(call: Call<routes::Witnesses>) -> ApiResult<Witnesses> {
    Ok(call.receipts.witnesses().await?)
}

pub(super) async fn choose(call: Call<routes::ChooseWitnesses>) -> ApiResult<Witnesses> {
    let chosen = call.document("a policy")?;
    Ok(call.receipts.choose_witnesses(&chosen).await?)
}

pub(super) async fn show(call: Call<routes::Witness>) -> ApiResult<WitnessReport> {
    Ok(call.receipts.witness().report().await?)
}

pub(super) async fn enable(call: Call<routes::EnableWitness>) -> ApiResult<WitnessReport> {
    let new = call.document("a name")?;
    Ok(call.receipts.witness().enable(&new).await?)
}

pub(super) async fn trust(call: Call<routes::TrustLog>) -> ApiResult<WitnessedLog> {
    let log = call.document("the key of a log")?;
    let log = call.receipts.witness().trust(&log).await?;
    trail::target("witnessed-log", &log.key);
    Ok(log)
}

pub(super) async fn cosign(
    gateway: Arc<AdminState>,
    _: routes::AddCheckpoint,
    body: Body,
) -> RawResponse {
    let mut incoming = Incoming::new(body, Arc::clone(&gateway.clock));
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
    let mut response = raw_response(kind, answer);
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or_default();
    Ok(response)
}

pub(super) async fn checkpoint(
    gateway: Arc<AdminState>,
    route: routes::WitnessedCheckpoint,
    _: Body,
) -> RawResponse {
    let checkpoint = gateway.receipts.witness().checkpoint(&route.origin).await?;
    let checkpoint = checkpoint.ok_or_else(ApiError::not_found)?;
    Ok(raw_response(TEXT, checkpoint))
}
