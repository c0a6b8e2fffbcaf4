//! `cairn admin trace`.

use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};

use cairn_api::route::Route;
use cairn_api::routes;
use cairn_api::trace::{TraceLine, TracedRequest};

use super::Client;
use crate::args::LiveTraceArgs;
use crate::console::{self, printable};
use crate::{Fatal, client};

/// Prints requests until the server ends the trace or the output is closed.
pub(super) fn run(client: &Client, args: &LiveTraceArgs) -> Result<(), Fatal> {
    let route = routes::Trace::new()
        .errors(args.errors)
        .with(args.bucket.as_deref(), routes::Trace::bucket);
    let stream = BufReader::new(client.download(route)?);
    let url = &client.endpoint.url;
    console::notice(format_args!(
        "Tracing requests to {url}. Press Ctrl-C to stop."
    ));
    for line in stream.lines() {
        let line = line.map_err(|error| Fatal::new("the trace was interrupted", error))?;
        if line.is_empty() {
            continue;
        }
        let lines = match client::read::<TraceLine>(&line)? {
            TraceLine::End { message } => return Err(Fatal::new("the trace has ended", message)),
            _ if console::is_json() => vec![line],
            TraceLine::Dropped { count } => vec![format!(
                "Requests dropped because the output was read too slowly: {count}"
            )],
            TraceLine::Request(request) => describe(&request),
        };
        let lines: Vec<_> = lines.iter().map(|line| printable(line)).collect();
        match writeln!(console::output(), "{}", lines.join("\n")) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
            written => written.map_err(|error| Fatal::new("standard output", error))?,
        }
    }
    Err(Fatal::new(url, "the server closed the connection"))
}

/// Returns a line about a request, followed by the cause of its error.
fn describe(request: &TracedRequest) -> Vec<String> {
    let TracedRequest {
        time,
        status,
        operation,
        path,
        query,
        ..
    } = request;
    let millis = request.duration_us as f64 / 1e3;
    let client = request.client.as_deref().unwrap_or("-");
    let key = request.access_key.as_deref().unwrap_or("-");
    let host = request.headers.get("host").map_or("", String::as_str);
    let mark = if query.is_empty() { "" } else { "?" };
    let mut lines = vec![format!(
        "{time}  {status} {millis:>7.1} ms  {operation:<18}  {client}  {key}  {host}{path}{mark}{query}"
    )];
    let cause = request.error.iter().chain(&request.cause);
    lines.extend(cause.map(|line| format!("    {line}")));
    lines
}
