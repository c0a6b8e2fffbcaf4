//! `cairn health`: checks whether a process works, for container engines and supervisors without an HTTP client.
//!
//! ```text
//!   --endpoint ─> GET /health/ready, writes or live ─┐
//!   --node DIR ─> identity and address in DIR        ├─> exit code 0, or 1 and the reason
//!                 ─> a heartbeat over QUIC ──────────┘
//! ```

use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_model::NodeId;
use cairn_node::endpoint::{self, Endpoint};
use cairn_node::{borrowed_identity, text};
use cairn_objects::Timestamp;
use ureq::tls::{TlsConfig, TlsProvider};

use crate::args::HealthArgs;
use crate::trust::StoreTrust;
use crate::{Fatal, console};

/// Timeout of a check. A gateway needs at most three seconds to check itself.
const PATIENCE: Duration = Duration::from_secs(5);
/// Longest answer that is read.
const ANSWER_LEN_MAX: u64 = 4 << 10;

/// Runs one check.
pub(crate) fn run(args: &HealthArgs) -> Result<(), Fatal> {
    match &args.node {
        Some(first) => crate::block_on(async { beat(first).await.map(console::line) }),
        None => ask(args).map(console::line),
    }
}

/// Asks a server or a gateway.
fn ask(args: &HealthArgs) -> Result<String, Fatal> {
    // The variable is no option, because it would conflict with --node.
    let named = text::setting("CAIRN_DIR")?.map(PathBuf::from);
    // The check of a container runs in its data directory, and does not know the options of the server.
    let is_here = args.endpoint.is_none() && endpoint::is_noted(Path::new("."));
    let here = is_here.then(|| PathBuf::from("."));
    let dir = args.dir.clone().or(named).or(here);
    let endpoint = Endpoint::find(args.endpoint.as_deref(), dir.as_deref())?;
    // Another store may answer at the default address.
    if let (None, Some(dir)) = (&args.endpoint, &dir)
        && !endpoint::is_noted(dir)
    {
        let why = "not ready: no server has written its address to this directory yet. Wait for its start, or name the address with --endpoint";
        return Err(Fatal::new(dir.display(), why));
    }
    let fail = |error: &dyn std::fmt::Display| endpoint.unreached(error);
    let path = match (args.live, args.writes) {
        (true, _) => "live",
        (false, true) => "writes",
        (false, false) => "ready",
    };
    let mut response = agent(args, dir.as_deref(), &endpoint.url)?
        .get(format!("{}/health/{path}", endpoint.url))
        .call()
        .map_err(|error| fail(&error))?;
    let body = response.body_mut().with_config().limit(ANSWER_LEN_MAX);
    let answer = body.read_to_string().map_err(|error| fail(&error))?;
    match response.status().as_u16() {
        200 => Ok(answer.trim_end().to_owned()),
        // The server runs, so advice to start it would mislead.
        503 if answer.starts_with("not ready") => Err(Fatal::new(
            &endpoint.url,
            format_args!("503 {}", answer.trim_end()),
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
    let args = HealthArgs {
        endpoint: None,
        dir: None,
        live: true,
        writes: false,
        cacert: None,
        insecure: true,
        node: None,
    };
    let response = agent(&args, None, endpoint)?
        .get(format!("{endpoint}/health/live"))
        .call()
        .map_err(|error| fail(&error))?;
    let date = response.headers().get("date");
    let date = date.and_then(|date| Timestamp::from_http_date(date.to_str().ok()?));
    date.map(Timestamp::seconds)
        .ok_or_else(|| fail(&"its answer has no date"))
}

fn agent(args: &HealthArgs, dir: Option<&Path>, endpoint: &str) -> Result<ureq::Agent, Fatal> {
    let config = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0)
        // The check must reach the port itself, not a proxy that the environment names.
        .proxy(None)
        .timeout_global(Some(PATIENCE));
    if !args.insecure {
        let trust = StoreTrust::find(endpoint, args.cacert.as_deref(), dir)?;
        return Ok(trust.agent(config.build()));
    }
    let tls = TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .disable_verification(true)
        .unversioned_rustls_crypto_provider(cairn_gateway::tls::provider());
    Ok(config.tls_config(tls.build()).build().into())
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
