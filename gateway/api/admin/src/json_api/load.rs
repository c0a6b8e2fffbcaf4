//! `GET /v1/load`: the requests of the last hour, and how long the repair will take.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use cairn_api::cluster::{Load, LoadSample};
use cairn_s3::Timestamp;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::history::{Sample, end_of_repair};
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show))]
pub(super) struct Description;

fn render(sample: &Sample) -> LoadSample {
    let micros = |time: Option<Duration>| time.map(|time| time.as_micros() as u64);
    LoadSample {
        time: Timestamp::from_millis(sample.at_ms).to_iso8601(),
        requests: sample.requests,
        errors: sample.errors,
        received: sample.received,
        sent: sample.sent,
        median_us: micros(sample.median),
        p99_us: micros(sample.p99),
        chunks_owed: sample.owed,
    }
}

/// Shows the requests of the last hour to this gateway, and how long the repair will take
#[utoipa::path(
    get, path = "/v1/load", operation_id = "load", tag = "cluster",
    responses((status = 200, body = Load))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let samples = gateway.history.samples();
    let load = Load {
        gateway: gateway.name.clone(),
        samples: samples.iter().map(render).collect(),
        repair_ends: end_of_repair(&samples).map(Timestamp::to_iso8601),
    };
    reply(StatusCode::OK, &load)
}
