//! The layout of `cairn status`.

use cairn_api::backups::BackupTargetStatus;
use cairn_api::cluster::ClusterOverview;
use cairn_api::diagnosis::StatusReport;
use cairn_api::health::RefusedWrites;
use cairn_api::states::HealthState;
use cairn_api::status::{Problem, Severity};
use cairn_placement::amounts::{duration, size};
use textwrap::{Options, WordSplitter};

use super::parts;
use crate::console::{self, Tone, printable};

pub(super) const WIDTH: usize = 100;
/// Once so many lines are used, further problems are only counted.
const PROBLEM_LINES_MAX: usize = 14;

/// How much of the status is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    OneScreen,
    All,
    WithIds,
}

#[derive(Debug)]
pub(super) enum ScreenLine {
    Text(Tone, String),
    Headings(Vec<&'static str>),
}

#[derive(Debug, Default)]
pub(super) struct Screen(pub(super) Vec<ScreenLine>);

impl Screen {
    pub(super) fn print(self) {
        for line in self.0 {
            match line {
                ScreenLine::Text(tone, text) => console::coloured_line(tone, text),
                ScreenLine::Headings(headings) => console::columns(&headings),
            }
        }
        console::end_table();
    }

    pub(super) fn of(report: &StatusReport, detail: Detail) -> Self {
        let mut screen = Self::default();
        let (tone, verdict) = verdict(report);
        screen.wrapped(tone, "", &verdict);
        if let (_, details @ [_, ..]) = tolerance(report) {
            screen.wrapped(Tone::Plain, "", &details.join(" "));
        }
        for (shown, problem) in report.problems.iter().enumerate() {
            screen.text("");
            if detail == Detail::OneScreen && screen.0.len() > PROBLEM_LINES_MAX {
                screen.text(format!(
                    "... and {} more. `cairn status --all` shows all problems.",
                    report.problems.len() - shown
                ));
                break;
            }
            screen.problem(problem);
        }
        match &report.overview {
            Some(overview) => {
                screen.text("");
                screen.summary(report, overview, detail);
                screen.sites(report);
                parts::add(&mut screen, &overview.cluster, detail);
            }
            None => parts::add_members(&mut screen, &report.health.members, detail),
        }
        screen
    }

    pub(super) fn text(&mut self, text: impl Into<String>) {
        self.0.push(ScreenLine::Text(Tone::Plain, text.into()));
    }

    fn wrapped(&mut self, tone: Tone, label: &str, text: &str) {
        let (indent, text) = (" ".repeat(label.len()), printable(text));
        // Paths and options must stay in one piece, so that they can be copied.
        let options = Options::new(WIDTH)
            .initial_indent(label)
            .subsequent_indent(&indent)
            .break_words(false)
            .word_splitter(WordSplitter::NoHyphenation);
        self.0.extend(
            textwrap::wrap(&text, options)
                .into_iter()
                .map(|line| ScreenLine::Text(tone, line.into_owned())),
        );
    }

    fn field(&mut self, label: &str, text: &str) {
        self.wrapped(Tone::Plain, &format!("{label:10}"), text);
    }

    fn problem(&mut self, problem: &Problem) {
        let (tone, label) = match problem.severity {
            Severity::Critical => (Tone::Bad, "CRITICAL  "),
            Severity::Warning => (Tone::Warning, "WARNING   "),
            Severity::Notice => (Tone::Plain, "NOTE      "),
        };
        self.wrapped(tone, label, &problem.title);
        if !problem.text.is_empty() {
            self.field("", &problem.text);
        }
        if let Some(command) = &problem.command {
            self.0.push(ScreenLine::Text(
                Tone::Heading,
                format!("{:12}{}", "", printable(command)),
            ));
        }
    }

    fn summary(&mut self, report: &StatusReport, overview: &ClusterOverview, detail: Detail) {
        let cluster = &overview.cluster;
        if let (Some(capacity), Some(scheme)) = (&cluster.capacity, &cluster.coding) {
            let [free, all, raw] = [
                capacity.free_bytes,
                capacity.object_bytes,
                capacity.disk_bytes,
            ]
            .map(size);
            let about = if capacity.estimated { "about " } else { "" };
            let space = match report.health.refused_writes() {
                Some(refused) => format!("{all} for objects, but {}", refused.statement()),
                None => format!("{free} free of {all} for objects"),
            };
            let text = format!("{space}; {about}{raw} raw, erasure coding {scheme}");
            self.field("Capacity", &text);
            if detail != Detail::OneScreen {
                for unusable in capacity
                    .unusable
                    .iter()
                    .filter(|unusable| unusable.bytes >= capacity.disk_bytes / 100)
                {
                    self.field(
                        "Unusable",
                        &format!("{}: {}", size(unusable.bytes), unusable.explanation),
                    );
                }
            }
        }
        if cluster.encrypts {
            self.field("Objects", "encrypted by default");
        }
        if let Some(work) = cluster.repair.as_ref().and_then(parts::work_left) {
            self.field("Repair", &work);
        }
        match &overview.backups {
            None => self.field("Backup", "unknown"),
            Some(backups) if !backups.targets.is_empty() => {
                for target in &backups.targets {
                    self.field("Backup", &last_backup(target));
                }
            }
            Some(_) if cluster.restore_unreleased => self.field("Backup", "suspended"),
            Some(backups) => {
                let command = "cairn backup schedule TARGET --every 1d --keep 7";
                let advice = super::backups::first_backup_advice(backups, "set one up", command);
                self.field("Backup", &format!("none; {advice}"));
            }
        }
        if detail != Detail::OneScreen
            && let Some(advice) = cluster
                .survival
                .as_ref()
                .and_then(|survival| survival.advice.as_ref())
        {
            self.field("Hint", advice);
        }
    }

    fn sites(&mut self, report: &StatusReport) {
        let Some(sites) = &report.sites else {
            return self.field("Sites", "unknown");
        };
        for peer in sites {
            let state = match (
                &peer.last_contact,
                peer.pending_changes.zip(peer.lag_seconds),
            ) {
                (None, _) => "no contact yet".to_owned(),
                (Some(time), _) if peer.is_silent => format!("offline since {time}"),
                (Some(_), Some((0, _))) => "has all changes of this site".to_owned(),
                (Some(_), Some((changes, lag))) => {
                    format!("{changes} changes pending, {} behind", duration(lag))
                }
                (Some(_), None) => "comparing all objects".to_owned(),
            };
            self.field("Site", &format!("{}: {state}", peer.site.name));
        }
    }
}

fn last_backup(target: &BackupTargetStatus) -> String {
    let last = match &target.last_backup {
        Some(last) if last.importing_buckets > 0 => format!(
            "{} ago, during an unfinished import",
            duration(target.age_seconds)
        ),
        Some(_) => format!("{} ago", duration(target.age_seconds)),
        None => "no good backup".to_owned(),
    };
    let running = target
        .running
        .as_ref()
        .map(|job| {
            format!(
                "; job {} is {}",
                job.job,
                console::standard_term(job.status.name())
            )
        })
        .unwrap_or_default();
    format!("{}: {last}{running}", target.target)
}

fn verdict(report: &StatusReport) -> (Tone, String) {
    let cluster = report.overview.as_ref().map(|overview| &overview.cluster);
    let lost = cluster.and_then(|cluster| cluster.repair.as_ref()?.lost_bytes);
    let (tone, word) = match &report.health.status {
        _ if lost > Some(0) => (Tone::Bad, "Data loss"),
        Some(HealthState::Ok) if cluster.is_none() => (Tone::Warning, "Online"),
        Some(HealthState::Ok) if report.needs_attention() => (Tone::Warning, "Needs attention"),
        Some(HealthState::Ok) => (Tone::Good, "Healthy"),
        Some(HealthState::Degraded) => (Tone::Warning, "Degraded"),
        Some(HealthState::ReadOnly) => match report.health.refused_writes() {
            Some(RefusedWrites::All) | None => (Tone::Bad, "Read-only"),
            Some(_) => (Tone::Bad, "Uploads restricted"),
        },
        None if report.expects_https => (Tone::Warning, "Not connected"),
        _ => (Tone::Bad, "Unavailable"),
    };
    let (safety, _) = tolerance(report);
    (tone, format!("{word}. {safety}"))
}

/// The sentence about the fault tolerance, and those for the line below it.
fn tolerance(report: &StatusReport) -> (&str, &[String]) {
    match report.tolerance() {
        // `/health` is another request, and can meet a failure a second earlier.
        Some(tolerance) if report.is_less_tolerant() && !tolerance.degraded => (
            "The fault tolerance is changing. Ask again in a few seconds.",
            &[],
        ),
        Some(tolerance) => (&tolerance.summary, &tolerance.details),
        None => ("The state of the data is unknown.", &[]),
    }
}
