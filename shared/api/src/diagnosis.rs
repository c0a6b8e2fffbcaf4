//! The diagnosis of a store, which `cairn status` and the console make from the responses of several routes.

use serde::Serialize;

use crate::cluster::{Cluster, ClusterOverview, Disk, Node, Tolerance};
use crate::health::{Health, ONLINE, RefusedWrites, without_majority};
use crate::replication::{RuleReport, RuleReports};
use crate::sites::{self, PeerReport};
use crate::states::{DiskLeaving, DiskRollback, DiskTrouble, HealthCause, HealthState};
use crate::status::{LESS_TOLERANT, Problem, ProblemKind, Severity, sentence};

const NOT_RESPONDING: &str = "not responding";

/// All that could be found out about a store.
#[derive(Debug, Default, Serialize)]
pub struct StatusReport {
    /// The response of `/health`.
    pub health: Health,
    /// The problems, the most severe first.
    pub problems: Vec<Problem>,
    /// The cluster, unless it cannot be read.
    pub overview: Option<ClusterOverview>,
    /// The other sites, unless the caller may not see them.
    pub sites: Option<Vec<PeerReport>>,
    /// Whether the server runs, but was called with the wrong scheme.
    #[serde(skip)]
    pub expects_https: bool,
}

/// Why a part of the status could not be read. Each variant has the message of the error.
#[derive(Debug)]
pub enum UnreadPart {
    /// The caller may not see it.
    Denied(String),
    /// The request has failed.
    Failed(String),
}

impl UnreadPart {
    fn problem(self, subject: &str) -> Problem {
        let (severity, why) = match self {
            Self::Denied(why) => (Severity::Notice, why),
            Self::Failed(why) => (Severity::Warning, why),
        };
        Problem::new(
            severity,
            format!("The status of the {subject} cannot be read"),
            why,
        )
    }
}

impl StatusReport {
    /// Without a quorum, every other request than the health check would only run into its timeout.
    pub fn may_have_details(&self) -> bool {
        self.health.members.is_empty() && self.health.cause != Some(HealthCause::RemovedMember)
    }

    /// Adds the response of `/v1/sites`.
    pub fn add_sites(&mut self, response: Result<sites::Report, UnreadPart>) {
        match response {
            Ok(sites) => {
                self.problems
                    .extend(sites.peers.iter().filter_map(site_problem));
                self.sites = Some(sites.peers);
            }
            Err(unread) => self.problems.push(unread.problem("sites")),
        }
    }

    /// Adds the response of `/v1/replication`.
    pub fn add_replication(&mut self, response: Result<RuleReports, UnreadPart>) {
        match response {
            Ok(all) => self
                .problems
                .extend(all.rules.iter().filter_map(replication_problem)),
            Err(unread) => self.problems.push(unread.problem("replication")),
        }
    }

    /// Whether the details contradict a bad result of `/health`, which is older.
    pub fn is_health_outdated(&self) -> bool {
        let is_unavailable = self.health.status == Some(HealthState::Unavailable);
        self.tolerance().is_some_and(|tolerance| {
            is_unavailable || (self.is_less_tolerant() && !tolerance.degraded)
        })
    }

    /// Returns the failures that the store tolerates now, if they are known.
    pub fn tolerance(&self) -> Option<&Tolerance> {
        self.overview.as_ref()?.cluster.tolerance.as_ref()
    }

    /// Adds the reason of `/health`, unless the other problems say the same in more detail.
    pub fn add_health(&mut self) {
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

    /// Whether `/health` says that shards, disks or voters are missing.
    pub fn is_less_tolerant(&self) -> bool {
        self.health.cause == Some(HealthCause::LessTolerant)
    }

    /// Whether `/health` misses only shards, which an addition or a drain has delayed.
    fn is_degraded_by_move(&self) -> bool {
        let overview = self.overview.as_ref();
        self.is_less_tolerant()
            && self.health.warning.is_some()
            && overview.is_some_and(|overview| overview.cluster.is_only_moving_data())
    }

    /// Whether a problem is more than a notice.
    pub fn needs_attention(&self) -> bool {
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

/// Returns the problem of a rule that is enabled, but does not copy everything.
pub fn replication_problem(rule: &RuleReport) -> Option<Problem> {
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

impl Cluster {
    /// Whether a node has just stopped responding, so that its last report is outdated.
    pub fn is_unreachable(&self, node: &String) -> bool {
        let tolerance = self.tolerance.as_ref();
        tolerance.is_some_and(|tolerance| tolerance.unreachable_nodes.contains(node))
    }

    /// Returns the state of a machine in words.
    pub fn machine_state(&self, node: &Node) -> &'static str {
        let mut disks = self.disks.iter().filter(|disk| disk.node == node.id);
        let mut in_maintenance = self.repair.iter().flat_map(|repair| &repair.maintenance);
        if node.roles.is_empty() {
            "lost"
        } else if self.is_joining(node) {
            "joining"
        } else if node.is_offline() {
            "offline"
        } else if self.is_unreachable(&node.id) {
            NOT_RESPONDING
        } else if in_maintenance.any(|window| window.node == node.id) {
            "maintenance"
        } else if disks.any(|disk| disk.ready != Some(true)) {
            "degraded"
        } else {
            ONLINE
        }
    }

    /// As [`Disk::state`], unless the last report of the disk is outdated.
    pub fn disk_state<'d>(&self, disk: &'d Disk) -> &'d str {
        if self.is_unreachable(&disk.node) {
            NOT_RESPONDING
        } else {
            disk.state()
        }
    }
}

impl Disk {
    /// Returns the reported state in words.
    pub fn state(&self) -> &str {
        match (&self.leaving, self.ready) {
            (Some(state @ (DiskLeaving::Lost | DiskLeaving::Emptied)), _)
            | (Some(state), Some(true)) => state.name(),
            (None, Some(true)) if self.free == Some(0) => "full",
            (None, Some(true)) => self.rollback.as_ref().map_or(ONLINE, DiskRollback::name),
            (_, Some(false)) if self.condition == Some(DiskTrouble::Unresponsive) => "unresponsive",
            (_, Some(false)) if self.directory.is_some() => "failed",
            (_, Some(false) | None) => "offline",
        }
    }
}
