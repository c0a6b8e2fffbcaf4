//! `cairn admin node ok-to-stop`.

use std::io::IsTerminal as _;
use std::time::Duration;

use cairn_api::cluster::StopVerdict::{No, Yes};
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
    let outcome = loop {
        let reasons = match client.request(route.clone()) {
            Ok(check) if waits && ![Yes, No].contains(&check.verdict) => check.reasons,
            // An election ends by itself. Other errors, such as a wrong address, do not.
            Err(error) if waits && error.has_code("ServiceUnavailable") => vec![error.to_string()],
            outcome => break outcome,
        };
        // A line has room for one reason. The causes follow their consequences.
        let reason = printable(reasons.last().map_or("", String::as_str));
        show_progress(&reason, &shown);
        shown = reason;
        std::thread::sleep(PAUSE);
    };
    if !shown.is_empty() {
        console::status("");
    }
    let check = outcome?;
    if check.verdict == Yes {
        let node = printable(&check.node);
        console::report(&check, |_| {
            console::line(format_args!("node {node} may be stopped"))
        });
        return Ok(());
    }
    console::report(&check, |_| {});
    let refusal = if check.verdict == No {
        "not ok to stop"
    } else {
        "not ok to stop yet"
    };
    Err(Fatal::new(refusal, printable(&check.reasons.join(" "))))
}

/// Replaces the line on a terminal. A log gets another line only for another reason, and not for each new count.
pub(super) fn show_progress(reason: &str, previous: &str) {
    let wording = |text: &str| text.replace(char::is_numeric, "");
    if std::io::stderr().is_terminal() {
        console::status(format_args!("waiting: {reason}"));
    } else if wording(reason) != wording(previous) {
        console::line(format_args!("waiting: {reason}"));
    }
}
