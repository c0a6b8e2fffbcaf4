//! `GET /v1/trace`: the requests to this gateway, live.

use std::time::Duration;

use cairn_api::routes;
use cairn_model::typed;
use cairn_s3::BucketName;
use serde_json::json;

use super::call::Call;
use super::handler::RawResponse;
use crate::api_error::ApiError;
use crate::trace_listeners::{TraceFilter, TraceStream};

pub(super) async fn follow(call: Call<routes::Trace>) -> RawResponse {
    let errors = call.query().get("errors").map_or(Ok(false), typed::switch);
    let bucket = call.query().get("bucket").map(BucketName::parse_readable);
    let filter = TraceFilter {
        only_errors: errors.map_err(|why| ApiError::invalid(format!("errors: {why}")))?,
        bucket: bucket.transpose()?.map(|name| name.as_str().to_owned()),
        min_duration: Duration::ZERO,
    };
    let trace = TraceStream::open(&call.gateway, &call.origin, &call.caller.head, filter).await?;
    Ok(trace.respond(|_, line| json!(line)))
}
