//! `cairn admin replication`.

mod verify;

use std::ops::ControlFlow;

use cairn_api::replication::{PassPurpose, PassReport, RuleReport, RuleReports};
use cairn_api::route::{EmptyObject, NoContent, Route};
use cairn_api::routes;

use super::{Client, jobs, targets};
use crate::Fatal;
use crate::args::{ReplicationCommand, SizeArgs, WaitArgs, Waiting};
use crate::console::{self, printable};

pub(super) fn run(client: &Client, command: Option<ReplicationCommand>) -> Result<(), Fatal> {
    let show_all = ReplicationCommand::Show {
        bucket: None,
        sizes: SizeArgs::default(),
    };
    match command.unwrap_or(show_all) {
        ReplicationCommand::Show { bucket, sizes } => {
            let all = match bucket {
                Some(bucket) => rules(client, &bucket)?,
                None => client.request(routes::Replication)?,
            };
            print(&all, sizes);
            Ok(())
        }
        ReplicationCommand::Failures { bucket } => failures(client, &bucket),
        ReplicationCommand::Retry { bucket, waiting } => ask(
            client,
            &bucket,
            routes::RetryReplication::new(&bucket),
            "The failures are repeated.",
            waiting,
        ),
        ReplicationCommand::CopyExisting { bucket, waiting } => ask(
            client,
            &bucket,
            routes::ReplicateExisting::new(&bucket),
            "The existing objects are copied.",
            waiting,
        ),
        ReplicationCommand::Verify(args) => verify::run(client, &args),
        ReplicationCommand::Key(command) => targets::keys(client, &command),
    }
}

fn rules(client: &Client, bucket: &str) -> Result<RuleReports, Fatal> {
    client.request(routes::BucketReplication::new(bucket))
}

/// Asks the destinations of a bucket for more work.
fn ask(
    client: &Client,
    bucket: &str,
    route: impl Route<Request = NoContent, Response = EmptyObject>,
    begun: &str,
    waiting: WaitArgs,
) -> Result<(), Fatal> {
    let waits = waiting.waits(Waiting::NoWait);
    client.request(route)?;
    if !waits {
        return leave(client, bucket, begun);
    }
    let ended = wait(client, bucket, |rule| {
        rule.enabled && (rule.has_open_request == Some(true) || has_open_pass(rule))
    })?;
    print(&ended, SizeArgs::default());
    match ended.rules.iter().map(|rule| rule.failures).sum::<u64>() {
        0 => Ok(()),
        failures => Err(Fatal::new(
            bucket,
            format_args!(
                "versions that have failed: {failures}. `cairn admin replication failures {bucket}` lists them"
            ),
        )),
    }
}

/// Ends a command that has begun work and does not wait for it.
fn leave(client: &Client, bucket: &str, begun: &str) -> Result<(), Fatal> {
    console::notice(format_args!(
        "{begun} `cairn admin replication show {bucket}` shows the progress."
    ));
    if console::is_json() {
        console::json(&rules(client, bucket)?);
    }
    Ok(())
}

fn has_open_pass(rule: &RuleReport) -> bool {
    rule.pass.as_ref().is_some_and(|pass| pass.ended.is_none())
}

/// Shows the progress until no rule of a bucket is busy, and returns the rules.
fn wait(
    client: &Client,
    bucket: &str,
    is_busy: impl Fn(&RuleReport) -> bool,
) -> Result<RuleReports, Fatal> {
    jobs::poll(|| {
        let all = rules(client, bucket)?;
        Ok(match all.rules.iter().find(|rule| is_busy(rule)) {
            Some(rule) => ControlFlow::Continue(format!(
                "{}: {} copied, {} failures; {}",
                rule.destination,
                rule.copied_versions,
                rule.failures,
                state(rule)
            )),
            None => ControlFlow::Break(all),
        })
    })
}

fn print(all: &RuleReports, sizes: SizeArgs) {
    console::report(all, |all| {
        console::table(
            &[
                "bucket",
                "rule",
                "destination",
                "pending",
                "pending bytes",
                "lag",
                "failures",
                "copied",
                "bytes/s",
                "state",
            ],
            "There are no replication rules.",
        );
        for rule in &all.rules {
            console::line(line(rule, sizes));
        }
    });
}

fn describe(pass: &PassReport) -> String {
    let what = match pass.purpose {
        PassPurpose::Existing => "existing objects",
        PassPurpose::Repair => "repair",
        PassPurpose::Comparison => "comparison",
    };
    let end = match (&pass.ended, &pass.estimated_end) {
        (Some(ended), _) => format!(", ended {ended}"),
        (None, Some(end)) => format!(", ends about {end}"),
        (None, None) => String::new(),
    };
    format!(
        "{what}: {} of {} versions{end}",
        pass.versions, pass.total_versions
    )
}

fn state(rule: &RuleReport) -> String {
    let mut state = vec![if rule.enabled { "enabled" } else { "disabled" }.to_owned()];
    if rule.skipped_versions > 0 {
        state.push(format!("skipped: {}", rule.skipped_versions));
    }
    state.extend(rule.pass.as_ref().map(describe));
    state.extend(
        rule.problem
            .as_ref()
            .map(|problem| format!("waits: {problem}")),
    );
    state.join("; ")
}

fn line(rule: &RuleReport, sizes: SizeArgs) -> String {
    let unknown = || "unknown".to_owned();
    format!(
        "{}\t{}\t{}\t{}\t{}\t{}s\t{}\t{}\t{}\t{}",
        rule.bucket,
        rule.rule,
        rule.destination,
        rule.pending_changes
            .map_or_else(unknown, |changes| changes.to_string()),
        rule.pending_bytes
            .map_or_else(unknown, |bytes| sizes.format(bytes)),
        rule.lag_seconds,
        rule.failures,
        rule.copied_versions,
        sizes.format(rule.bytes_per_second),
        state(rule)
    )
}

fn failures(client: &Client, bucket: &str) -> Result<(), Fatal> {
    console::table(
        &["destination", "key", "version", "time", "code", "message"],
        "No object has failed to replicate.",
    );
    let mut route = routes::ReplicationFailures::new(bucket);
    loop {
        let page = client.request(route)?;
        for failure in &page.failures {
            console::report(failure, |one| {
                console::line(format_args!(
                    "{}\t{}\t{}\t{}\t{}\t{}",
                    one.destination,
                    printable(&one.key),
                    one.version_id,
                    one.time,
                    one.code,
                    printable(&one.message)
                ));
            });
        }
        match page.next {
            Some(next) => route = routes::ReplicationFailures::new(bucket).after(&next),
            None => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_number_is_not_shown_as_zero() {
        let rule = RuleReport {
            enabled: true,
            pass: Some(PassReport {
                versions: 1,
                total_versions: 4,
                ..PassReport::default()
            }),
            ..RuleReport::default()
        };
        let expected = "\t\t\tunknown\tunknown\t0s\t0\t0\t0\tenabled; comparison: 1 of 4 versions";
        assert_eq!(line(&rule, SizeArgs::default()), expected);
    }

    #[test]
    fn a_key_stays_in_its_column() {
        assert_eq!(printable("ü\ta\n\u{1b}"), "ü\\ta\\n\\u{1b}");
    }
}
