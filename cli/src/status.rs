//! `cairn status`: the verdict of `/health` and the problems of `/v1/status`, on one screen.

pub(crate) mod backups;
pub(crate) mod parts;
mod screen;
#[cfg(test)]
mod tests;

use std::time::Duration;

use cairn_api::cluster::Cluster;
use cairn_api::diagnosis::{StatusReport, UnreadPart};
use cairn_api::health::Health;
use cairn_api::route::{NoContent, Route};
use cairn_api::routes;
use cairn_api::status::{Problem, Severity, sentence};
use serde::de::DeserializeOwned;

use self::screen::{Detail, Screen};
use crate::args::StatusArgs;
use crate::client::{Client, EXPECTS_HTTPS};
use crate::{Fatal, console};

const WATCH_EVERY: Duration = Duration::from_secs(2);
/// A little longer than a gateway reuses the result of a health check.
const HEALTH_EXPIRES_AFTER: Duration = Duration::from_millis(1_100);

pub(crate) fn run(args: &StatusArgs) -> Result<(), Fatal> {
    args.format.select();
    // Programs use --json.
    console::select_tables();
    let client = Client::new(&args.store)?;
    let detail = if args.all {
        Detail::All
    } else {
        Detail::OneScreen
    };
    loop {
        let report = fetch(&client);
        if args.watch {
            console::next_screen();
        }
        console::report(&report, |report| Screen::of(report, detail).print());
        if !args.watch {
            return if report.needs_attention() {
                Err(Fatal::new("status", "the problems above need attention"))
            } else {
                Ok(())
            };
        }
        if console::is_output_closed() {
            return Ok(());
        }
        std::thread::sleep(WATCH_EVERY);
    }
}

/// Shows the tables of all machines and disks, with their IDs.
pub(crate) fn show_parts(cluster: &Cluster) {
    let mut screen = Screen::default();
    parts::add(&mut screen, cluster, Detail::WithIds);
    screen.print();
}

fn fetch(client: &Client) -> StatusReport {
    let mut report = fetch_once(client);
    if report.is_health_outdated() {
        std::thread::sleep(HEALTH_EXPIRES_AFTER);
        report = fetch_once(client);
    }
    report
}

fn fetch_once(client: &Client) -> StatusReport {
    let mut report = StatusReport::default();
    let read = |text: String| {
        serde_json::from_str::<Health>(&text).map_err(|_| {
            Fatal::new(
                &client.endpoint.url,
                "the response is not that of Cairn's S3 port",
            )
        })
    };
    match client.ask("/health").and_then(read) {
        Ok(health) => report.health = health,
        Err(error) if error.has_code(EXPECTS_HTTPS) => {
            let why = error.refusal_message(EXPECTS_HTTPS).unwrap_or_default();
            report.problems = vec![Problem::from_warning(Severity::Critical, why)];
            report.expects_https = true;
            return report;
        }
        Err(error) => {
            let advice = if client.endpoint.is_from_file() {
                ""
            } else {
                " Start the server, or name a running server with --endpoint."
            };
            let text = format!(
                "{error}.{advice} A server that waits for its peers or recovers from a crash does not respond yet; see its log."
            );
            report.problems.push(Problem::new(
                Severity::Critical,
                "The server cannot be reached",
                text,
            ));
            return report;
        }
    }
    if report.may_have_details() {
        fetch_details(&mut report, client);
    }
    report.add_health();
    report
}

fn fetch_details(report: &mut StatusReport, client: &Client) {
    match client.request(routes::Status) {
        Ok(status) => (report.problems, report.overview) = (status.problems, Some(status.overview)),
        Err(error) => {
            let mut text = sentence(&error.to_string());
            if error.has_code("NotFound") {
                text +=
                    " The server's release is too old: use its own command line, or upgrade it.";
            } else if error.code().is_some() && !error.has_code("ServiceUnavailable") {
                text += " They need the credentials of an operator.";
            }
            return report.problems.push(Problem::new(
                Severity::Warning,
                "The details cannot be read",
                text,
            ));
        }
    }
    report.add_sites(fetch_if_allowed(client, routes::Sites));
    report.add_replication(fetch_if_allowed(client, routes::Replication));
}

fn fetch_if_allowed<T: DeserializeOwned>(
    client: &Client,
    route: impl Route<Request = NoContent, Response = T>,
) -> Result<T, UnreadPart> {
    client.request(route).map_err(|error| {
        if error.has_code("AccessDenied") {
            UnreadPart::Denied(error.to_string())
        } else {
            UnreadPart::Failed(error.to_string())
        }
    })
}
