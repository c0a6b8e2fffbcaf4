//! `cairn admin node ok-to-stop`.

use std::time::Duration;

use cairn_api::cluster::StopVerdict;
use cairn_api::routes;

use super::Client;
use crate::Fatal;
use crate::console::{self, printable};

/// The pause between two checks.
const PAUSE: Duration = Duration::from_secs(1);

/// Succeeds if the cluster can do without the node `id`, or without the server that is asked.
pub(super) fn check(client: &Client, id: Option<&str>, waits: bool) -> Result<(), Fatal> {
    let route = routes::CheckNodeStop::new(id.unwrap_or("self"));
    let mut shown = String::new();
    loop {
        let why = match client.request(route.clone()) {
            Ok(check) if check.verdict == StopVerdict::Yes => {
                let node = printable(&check.node);
                console::report(&check, |_| {
                    console::line(format_args!("node {node} may be stopped"))
                });
                return Ok(());
            }
            Ok(check) => {
                let reasons = printable(&check.reasons.join(" "));
                if check.verdict == StopVerdict::No || !waits {
                    console::report(&check, |_| {});
                }
                if check.verdict == StopVerdict::No {
                    return Err(Fatal::new("not ok to stop", reasons));
                }
                if !waits {
                    return Err(Fatal::new("not ok to stop yet", reasons));
                }
                reasons
            }
            // An election ends by itself. Other errors, such as a wrong address, do not.
            Err(error) if waits && error.has_code("ServiceUnavailable") => error.to_string(),
            Err(error) => return Err(error),
        };
        if why != shown {
            console::line(format_args!("waiting: {why}"));
            shown = why;
        }
        std::thread::sleep(PAUSE);
    }
}
