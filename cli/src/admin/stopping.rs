//! `cairn admin node ok-to-stop`.

use std::time::Duration;

use serde::Deserialize;

use super::{Client, printable};
use crate::{Fatal, console};

/// The pause between two checks.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize)]
struct StopCheck {
    node: String,
    verdict: String,
    reasons: Vec<String>,
}

/// Succeeds if the cluster can do without the node `id`, or without the server that is asked.
pub(super) fn check(client: &Client, id: Option<&str>, waits: bool) -> Result<(), Fatal> {
    let path = format!("/v1/nodes/{}/ok-to-stop", id.unwrap_or("self"));
    let mut shown = String::new();
    loop {
        let why = match client.fetch::<StopCheck>(&path) {
            Ok(check) if check.verdict == "yes" => {
                console::line(format_args!(
                    "node {} may be stopped",
                    printable(&check.node)
                ));
                return Ok(());
            }
            Ok(check) => {
                let reasons = printable(&check.reasons.join(" "));
                if check.verdict != "not-yet" {
                    return Err(Fatal::new("not ok to stop", reasons));
                }
                if !waits {
                    return Err(Fatal::new("not ok to stop yet", reasons));
                }
                reasons
            }
            // An election ends by itself. Other errors, such as a wrong address, do not.
            Err(error) if waits && error.to_string().starts_with("ServiceUnavailable") => {
                error.to_string()
            }
            Err(error) => return Err(error),
        };
        if why != shown {
            console::line(format_args!("waiting: {why}"));
            shown = why;
        }
        std::thread::sleep(PAUSE);
    }
}
