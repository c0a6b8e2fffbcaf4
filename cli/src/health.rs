//! `cairn health`: checks whether a process works, for container engines and supervisors without an HTTP client.
//!
//! ```text
//!   --endpoint ─> GET /health/ready, writes or live ─┐
//!   --node DIR ─> identity and address in DIR        ├─> exit code 0, or 1 and the reason
//!                 ─> a heartbeat over QUIC ──────────┘
//! ```

use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_api::status::NOT_READY;
use cairn_dirs::endpoint;
use cairn_host::text;
use cairn_model::NodeId;
use cairn_node::borrowed_identity;
use cairn_objects::Timestamp;
use serde::Serialize;

use crate::args::{ConnectArgs, HealthArgs};
use crate::client::{AwsUse, StoreSettings, direct_agent};
use crate::{Fatal, console};

/// Timeout of a check. A gateway needs at most three seconds to check itself.
const PATIENCE: Duration = Duration::from_secs(5);
/// Longest answer that is read.
const ANSWER_LEN_MAX: u64 = 4 << 10;

#[derive(Serialize)]
struct HealthReport {
    healthy: bool,
    message: String,
}

/// Runs one check.
pub(crate) fn run(args: &HealthArgs) -> Result<(), Fatal> {
    args.format.select();
    let outcome = match &args.node {
        Some(first) => crate::runtime::block_on(async { beat(first).await.map(print_healthy) }),
        None => ask(args).map(print_healthy),
    };
    if let Err(error) = &outcome {
        let report = HealthReport {
            healthy: false,
            message: error.to_string(),
        };
        console::report(&report, |_| {});
    }
    outcome
}

fn print_healthy(message: String) {
    let report = HealthReport {
        healthy: true,
        message,
    };
    console::report(&report, |report| console::line(&report.message));
}

/// Finds the process that is checked.
fn find_store(args: &ConnectArgs) -> Result<StoreSettings, Fatal> {
    let is_named = args.endpoint.is_some() || args.profile.is_some();
    let of_variable = text::setting("CAIRN_DIR")?.map(PathBuf::from);
    // The check of a container runs in its data directory, and does not know the options of the server.
    let is_here = !is_named && endpoint::is_noted(Path::new("."));
    let here = is_here.then(|| PathBuf::from("."));
    let dir = args.dir.clone().or(of_variable).or(here);
    // Another store may answer at the default address.
    if let Some(dir) = &dir
        && !is_named
        && !endpoint::is_noted(dir)
    {
        let why = "not ready: no server has written its address to this directory yet. Wait for its start, or name the address with --endpoint";
        return Err(Fatal::new(dir.display(), why));
    }
    let is_dir_typed = args.dir.is_some();
    let args = ConnectArgs {
        dir,
        ..args.clone()
    };
    // A supervisor restarts a server whose check fails, so variables that contradict each other are no reason to fail.
    if is_dir_typed {
        StoreSettings::of_command(&args, AwsUse::OnRequest)
    } else {
        StoreSettings::find(&args, AwsUse::OnRequest)
    }
}

/// Asks a server or a gateway.
fn ask(args: &HealthArgs) -> Result<String, Fatal> {
    let settings = find_store(&args.store)?;
    let endpoint = &settings.endpoint;
    let trust = (!args.insecure).then(|| settings.trust(&endpoint.url));
    let fail = |error: &dyn std::fmt::Display| endpoint.unreached(error);
    let path = match (args.live, args.writes) {
        (true, _) => "live",
        (false, true) => "writes",
        (false, false) => "ready",
    };
    let mut response = direct_agent(trust.transpose()?, PATIENCE)
        .get(format!("{}/health/{path}", endpoint.url))
        .call()
        .map_err(|error| fail(&error))?;
    let body = response.body_mut().with_config().limit(ANSWER_LEN_MAX);
    let answer = body.read_to_string().map_err(|error| fail(&error))?;
    match response.status().as_u16() {
        200 => Ok(answer.trim_end().to_owned()),
        // The server runs, so advice to start it would mislead.
        503 if answer.starts_with(NOT_READY) => Err(Fatal::new(
            &endpoint.url,
            format_args!("503 {}", answer.trim_end()),
        )),
        400 => Err(crate::client::unexpected_response(
            endpoint,
            response.status(),
            &answer,
        )),
        // A redirect is an error too, because it is not an answer of this process.
        status => Err(fail(&format_args!("{status} {}", answer.trim_end()))),
    }
}

/// The time of a running store as Unix time in seconds. Any certificate is accepted: the time is no secret, and a clock
/// that is far off can make a valid certificate look expired.
pub(crate) fn date(endpoint: &str) -> Result<u64, Fatal> {
    let endpoint = endpoint.trim_end_matches('/');
    let fail = |why: &dyn std::fmt::Display| Fatal::new(endpoint, why);
    let response = direct_agent(None, PATIENCE)
        .get(format!("{endpoint}/health/live"))
        .call()
        .map_err(|error| fail(&error))?;
    let date = response.headers().get("date");
    let date = date.and_then(|date| Timestamp::from_http_date(date.to_str().ok()?));
    date.map(Timestamp::seconds)
        .ok_or_else(|| fail(&"its answer has no date"))
}

/// Sends a heartbeat to the storage node whose first data directory is `first`.
async fn beat(first: &Path) -> Result<String, Fatal> {
    let (node, took) = borrowed_identity::heartbeat(first, PATIENCE).await?;
    Ok(answers(node, took))
}

fn answers(node: NodeId, took: Duration) -> String {
    format!("node {:016x} answers in {took:.1?}", node.0)
}

#[cfg(test)]
mod tests;
