//! `cairn status`: the verdict of `/health` and the problems of `/v1/status`, on one screen.

pub(crate) mod backups;
pub(crate) mod health;
pub(crate) mod parts;
mod screen;
#[cfg(test)]
mod tests;

use std::time::Duration;

use cairn_api::cluster::{Cluster, ClusterOverview, Tolerance};
use cairn_api::replication::RuleReport;
use cairn_api::route::{NoContent, Route};
use cairn_api::routes;
use cairn_api::sites::PeerReport;
use cairn_api::states::{DiskLeaving, HealthCause, HealthState};
use cairn_api::status::{LESS_TOLERANT, Problem, ProblemKind, Severity, sentence};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) use self::parts::disk_state;
use self::screen::{Detail, Screen};
use crate::args::StatusArgs;
use crate::client::{Client, EXPECTS_HTTPS};
use crate::status::health::{Health, RefusedWrites, without_majority};
use crate::{Fatal, console};

const WATCH_EVERY: Duration = Duration::from_secs(2);
/// A little longer than a gateway reuses the result of a health check.
const HEALTH_EXPIRES_AFTER: Duration = Duration::from_millis(1_100);

/// All that could be found out about a store.
#[derive(Debug, Default, Serialize)]
struct StatusReport {
    health: Health,
    problems: Vec<Problem>,
    overview: Option<ClusterOverview>,
    /// The other sites, unless the caller may not see them.
    sites: Option<Vec<PeerReport>>,
    /// Whether the server runs, but was called with the wrong scheme.
    #[serde(skip)]
    expects_https: bool,
}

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
        let report = StatusReport::fetch(&client);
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

impl StatusReport {
    fn fetch(client: &Client) -> Self {
        let mut report = Self::fetch_once(client);
        if report.is_health_outdated() {
            std::thread::sleep(HEALTH_EXPIRES_AFTER);
            report = Self::fetch_once(client);
        }
        report
    }

    /// Whether the details contradict a bad result of `/health`, which is older.
    fn is_health_outdated(&self) -> bool {
        let is_unavailable = self.health.status == Some(HealthState::Unavailable);
        self.tolerance().is_some_and(|tolerance| {
            is_unavailable || (self.is_less_tolerant() && !tolerance.degraded)
        })
    }

    fn tolerance(&self) -> Option<&Tolerance> {
        self.overview.as_ref()?.cluster.tolerance.as_ref()
    }

    fn fetch_once(client: &Client) -> Self {
        let mut report = Self::default();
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
        // Without a quorum, every other request would only run into its timeout.
        let is_removed = report.health.cause == Some(HealthCause::RemovedMember);
        if report.health.members.is_empty() && !is_removed {
            report.fetch_details(client);
        }
        report.add_health();
        report
    }

    fn fetch_details(&mut self, client: &Client) {
        match client.request(routes::Status) {
            Ok(status) => (self.problems, self.overview) = (status.problems, Some(status.overview)),
            Err(error) => {
                let mut text = sentence(&error.to_string());
                if error.has_code("NotFound") {
                    text += " The server's release is too old: use its own command line, or upgrade it.";
                } else if !error.has_code("ServiceUnavailable") {
                    text += " They need the credentials of an operator.";
                }
                return self.problems.push(Problem::new(
                    Severity::Warning,
                    "The details cannot be read",
                    text,
                ));
            }
        }
        if let Some(sites) = self.fetch_if_allowed(client, routes::Sites, "sites") {
            self.problems
                .extend(sites.peers.iter().filter_map(site_problem));
            self.sites = Some(sites.peers);
        }
        if let Some(replication) = self.fetch_if_allowed(client, routes::Replication, "replication")
        {
            self.problems
                .extend(replication.rules.iter().filter_map(replication_problem));
        }
    }

    fn fetch_if_allowed<T: DeserializeOwned>(
        &mut self,
        client: &Client,
        route: impl Route<Request = NoContent, Response = T>,
        subject: &str,
    ) -> Option<T> {
        client
            .request(route)
            .inspect_err(|error| {
                let severity = if error.has_code("AccessDenied") {
                    Severity::Notice
                } else {
                    Severity::Warning
                };
                self.problems.push(Problem::new(
                    severity,
                    format!("The status of the {subject} cannot be read"),
                    error.to_string(),
                ));
            })
            .ok()
    }

    /// Adds the reason of `/health`, unless the other problems say the same in more detail.
    fn add_health(&mut self) {
        // The details are newer than `/health`, and can have met a failure since.
        let is_degraded = self.tolerance().is_some_and(|tolerance| tolerance.degraded);
        if is_degraded && self.health.status == Some(HealthState::Ok) {
            self.health.status = Some(HealthState::Degraded);
            self.health.reason = Some(LESS_TOLERANT.to_owned());
            self.health.cause = Some(HealthCause::LessTolerant);
        }
        let reason = explain(self.health.reason.as_deref());
        let is_explained = self.overview.is_some()
            && self.problems.iter().any(|problem| {
                let explains_tolerance = matches!(
                    problem.kind,
                    ProblemKind::MachineInMaintenance
                        | ProblemKind::MachineReplaced
                        | ProblemKind::DiskStale
                        | ProblemKind::Redundancy
                );
                problem.severity == Severity::Critical
                    || (explains_tolerance && self.is_less_tolerant())
            })
            || self
                .overview
                .iter()
                .flat_map(|overview| &overview.cluster.disks)
                .any(|disk| disk.leaving == Some(DiskLeaving::Lost) && disk.partitions > 0);
        let problem = match &self.health.status {
            _ if !self.health.members.is_empty() => Some(Problem::new(
                Severity::Critical,
                "No quorum",
                sentence(&without_majority(&self.health.members).to_string()),
            )),
            Some(HealthState::Ok | HealthState::ReadOnly) => None,
            Some(HealthState::Degraded) if is_explained => None,
            Some(HealthState::Degraded) if self.is_degraded_by_move() => {
                let is_noted = self
                    .problems
                    .iter()
                    .any(|problem| problem.kind == ProblemKind::DataMovement);
                (!is_noted).then(|| {
                    ProblemKind::DataMovement.problem(
                        Severity::Notice,
                        "Data is being moved",
                        reason,
                    )
                })
            }
            Some(HealthState::Degraded) => Some(Problem::new(
                Severity::Warning,
                "The store is degraded",
                reason,
            )),
            _ => Some(Problem::new(
                Severity::Critical,
                "This server is not ready",
                reason,
            )),
        };
        let serves = matches!(
            self.health.status,
            Some(HealthState::Degraded | HealthState::ReadOnly)
        );
        let refused = self.health.refused_writes().filter(|_| serves);
        let refusal = refused.map(|refused| self.refusal(refused));
        self.problems
            .splice(..0, refusal.into_iter().chain(problem));
        self.problems.sort_by_key(|problem| problem.severity);
    }

    /// Says which writes are refused. A refusal for lack of space takes the place of the problem that explains it. The disks
    /// report their space a moment after they begin to refuse writes, so that problem can still be missing.
    fn refusal(&mut self, refused: RefusedWrites) -> Problem {
        let health = &self.health;
        let why = explain(health.write_error.as_deref().or(health.reason.as_deref()));
        let title = sentence(refused.statement());
        let mut refusal = Problem::new(
            Severity::Critical,
            title.trim_end_matches('.'),
            why + refused.caveat(),
        );
        if let Some(
            HealthCause::DisksFull | HealthCause::MetadataNearlyFull | HealthCause::MetadataFull,
        ) = health.write_cause
        {
            let is_space = |problem: &mut Problem| problem.kind == ProblemKind::Space;
            if let Some(space) = self.problems.extract_if(.., is_space).next() {
                let text = format!("{}.{} {}", space.title, refused.caveat(), space.text);
                (refusal.text, refusal.command) = (text.trim_end().to_owned(), space.command);
            }
            refusal.kind = ProblemKind::Space;
            refusal
                .command
                .get_or_insert_with(|| "cairn admin space".to_owned());
        }
        refusal
    }

    fn is_less_tolerant(&self) -> bool {
        self.health.cause == Some(HealthCause::LessTolerant)
    }

    /// Whether `/health` misses only shards, which an addition or a drain has delayed.
    fn is_degraded_by_move(&self) -> bool {
        let overview = self.overview.as_ref();
        self.is_less_tolerant()
            && self.health.warning.is_some()
            && overview.is_some_and(|overview| overview.cluster.is_only_moving_data())
    }

    fn needs_attention(&self) -> bool {
        self.problems
            .iter()
            .any(|problem| problem.severity != Severity::Notice)
    }
}

/// A reason of `/health` as a sentence, without the advice to run this command.
fn explain(reason: Option<&str>) -> String {
    let reason = reason.unwrap_or_default();
    sentence(reason.split(": `cairn status`").next().unwrap_or(reason))
}

fn site_problem(peer: &PeerReport) -> Option<Problem> {
    let (state, command) = if peer.is_silent || peer.last_contact.is_none() {
        ("offline", "cairn site list")
    } else if peer.problem.is_some() {
        ("not replicating", "cairn site list")
    } else if peer.different_buckets > 0 || peer.accounts_differ {
        ("differs from this site", "cairn site compare")
    } else {
        return None;
    };
    let text = sentence(peer.problem.as_deref().unwrap_or_default());
    Some(
        Problem::new(
            Severity::Warning,
            format!("Site {state}: {}", peer.site.name),
            text,
        )
        .with_command(command),
    )
}

fn replication_problem(rule: &RuleReport) -> Option<Problem> {
    let (text, command) = match (&rule.problem, rule.failures) {
        _ if !rule.enabled => return None,
        (None, 0) => return None,
        (Some(why), _) => (sentence(why), "show"),
        (None, count) => (
            format!("Versions that could not be copied: {count}."),
            "failures",
        ),
    };
    let title = format!(
        "Replication is failing: {} to {}",
        rule.bucket, rule.destination
    );
    Some(
        Problem::new(Severity::Warning, title, text)
            .with_command(format!("cairn admin replication {command} {}", rule.bucket)),
    )
}
