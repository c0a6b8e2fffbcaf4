//! `mc admin trace`. It shows the cause of a refusal in place of the response body, with `--verbose`.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_api::trace::{TraceLine, TracedRequest};
use cairn_s3::Timestamp;
use serde_json::{Map, Value, json};

use super::ask::{Ask, Reply};
use super::error::AdminError;
use crate::state::AdminState;
use crate::trace_listeners::TraceFilter;

/// The call type `s3`.
const S3_CALL: u32 = 4;

/// `GET trace?s3=true&err=BOOL&threshold=DURATION`
pub(super) async fn follow(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let query = ask.head.query();
    if query.get("s3") == Some("false") {
        return Err(AdminError::not_implemented(
            "Cairn only has the call type s3.",
        ));
    }
    let threshold = go_duration(query.get("threshold").unwrap_or_default());
    Ok(Reply::Trace(TraceFilter {
        only_errors: query.get("err") == Some("true"),
        bucket: None,
        min_duration: threshold.ok_or_else(|| AdminError::invalid("Invalid threshold."))?,
    }))
}

/// Parses a duration as Go prints it, such as `1.5ms` or `1m30s`.
fn go_duration(mut text: &str) -> Option<Duration> {
    let mut seconds = 0.0;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        text = rest.trim_start_matches(char::is_alphabetic);
        let unit = match rest.strip_suffix(text)? {
            "ns" => 1e-9,
            "µs" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            _ => return None,
        };
        seconds += number.parse::<f64>().ok()? * unit;
    }
    Duration::try_from_secs_f64(seconds).ok()
}

/// Returns a line in the format of MinIO. That has no notices, so they look like requests.
pub(super) fn render(gateway: &AdminState, line: TraceLine) -> Value {
    let notice = |operation: &str, text: &str| TracedRequest {
        time: Timestamp::from_millis(gateway.clock.wall()).to_iso8601(),
        operation: operation.to_owned(),
        path: format!(" {text}"),
        ..TracedRequest::default()
    };
    let request = match line {
        TraceLine::Request(request) => *request,
        TraceLine::Dropped { count } => notice("trace.Dropped", &format!("{count} requests")),
        TraceLine::End { message } => notice("trace.End", &message),
    };
    let header = |(name, value): (String, String)| (capitalized(&name), json!([value]));
    let headers: Map<_, _> = request.headers.into_iter().map(header).collect();
    let cause: Vec<_> = request.error.into_iter().chain(request.cause).collect();
    let nanos = request.duration_us.saturating_mul(1_000);
    json!({
        "type": S3_CALL, "nodename": gateway.name, "funcname": request.operation,
        "time": request.time, "path": request.path, "dur": nanos,
        "http": {
            "request": {
                "time": request.time, "proto": request.protocol, "method": request.method, "path": request.path,
                "rawquery": request.query, "headers": headers, "client": request.client,
            },
            "response": {
                "time": request.time, "statuscode": request.status, "body": STANDARD.encode(cause.join("\n")),
                "headers": { "X-Amz-Request-Id": request.request_id.as_slice() },
            },
            "stats": {
                "inputbytes": request.request_bytes, "outputbytes": request.response_bytes,
                "latency": nanos, "timetofirstbyte": nanos,
            },
        },
    })
}

/// Returns a header name in the spelling by which `mc` looks it up.
fn capitalized(name: &str) -> String {
    let words = name.split_inclusive('-');
    let words = words.filter_map(|word| word.split_at_checked(1));
    words
        .map(|(first, rest)| first.to_ascii_uppercase() + rest)
        .collect()
}
