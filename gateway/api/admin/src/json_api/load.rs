//! `GET /v1/load`: the requests of the last hour, and how long the repair will take.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use cairn_requests::json;
use cairn_s3::Timestamp;
use http::{Request, Response, StatusCode};
use serde_json::{Value, json};

use super::admit;
use crate::api_error::ApiError;
use crate::history::{Sample, end_of_repair};
use crate::state::AdminState;

fn render(sample: &Sample) -> Value {
    let micros = |time: Option<Duration>| time.map(|time| time.as_micros() as u64);
    json!({
        "time": Timestamp::from_millis(sample.at_ms).to_iso8601(),
        "requests": sample.requests,
        "errors": sample.errors,
        "received": sample.received,
        "sent": sample.sent,
        "median_us": micros(sample.median),
        "p99_us": micros(sample.p99),
        "chunks_owed": sample.owed,
    })
}

/// `GET /v1/load`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let samples = gateway.history.samples();
    let end = end_of_repair(&samples).map(Timestamp::to_iso8601);
    let load = json!({
        "gateway": gateway.name,
        "samples": samples.iter().map(render).collect::<Vec<Value>>(),
        "repair_ends": end,
    });
    Ok(json::answer(StatusCode::OK, &load))
}
