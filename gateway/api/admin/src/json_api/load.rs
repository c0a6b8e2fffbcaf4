//! `GET /v1/load`: the requests of the last hour, and how long the repair will take.

use std::time::Duration;

use cairn_api::cluster::{Load, LoadSample};
use cairn_api::routes;
use cairn_s3::Timestamp;

use super::call::Call;
use crate::api_error::ApiResult;
use crate::history::{Sample, end_of_repair};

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

pub(super) async fn show(call: Call<routes::Load>) -> ApiResult<Load> {
    let samples = call.history.samples();
    Ok(Load {
        gateway: call.name.clone(),
        samples: samples.iter().map(render).collect(),
        repair_ends: end_of_repair(&samples).map(Timestamp::to_iso8601),
    })
}
