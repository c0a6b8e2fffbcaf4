//! `cairn admin replication`.

mod verify;

use serde::Deserialize;

use super::usage::{encoded, read};
use super::{Client, targets};
use crate::args::ReplicationCommand;
use crate::{Fatal, console};

#[derive(Debug, Default, Deserialize)]
struct Rule {
    bucket: String,
    rule: String,
    destination: String,
    enabled: bool,
    pending_changes: Option<u64>,
    pending_bytes: Option<u64>,
    lag_seconds: u64,
    failures: u64,
    copied_versions: u64,
    #[serde(default)]
    skipped_versions: u64,
    bytes_per_second: u64,
    problem: Option<String>,
    pass: Option<Pass>,
}

#[derive(Debug, Default, Deserialize)]
struct Pass {
    purpose: String,
    versions: u64,
    total_versions: u64,
    estimated_end: Option<String>,
    ended: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Rules {
    rules: Vec<Rule>,
}

#[derive(Debug, Deserialize)]
struct Failure {
    destination: String,
    key: String,
    version_id: String,
    code: String,
    message: String,
    time: String,
}

#[derive(Debug, Deserialize)]
struct Failures {
    failures: Vec<Failure>,
    next: Option<String>,
}

fn path(bucket: &str, rest: &str) -> String {
    format!("/v1/buckets/{}/replication{rest}", encoded(bucket))
}

pub(super) fn run(client: &Client, command: Option<ReplicationCommand>) -> Result<(), Fatal> {
    let ask = |bucket: &str, rest, done: &str| {
        client.call("POST", &path(bucket, rest), Vec::new())?;
        console::notice(format_args!(
            "{done} `cairn admin replication show {bucket}` shows the progress."
        ));
        Ok(())
    };
    match command.unwrap_or(ReplicationCommand::Show { bucket: None }) {
        ReplicationCommand::Show { bucket } => show(client, bucket.as_deref()),
        ReplicationCommand::Failures { bucket } => failures(client, &bucket),
        ReplicationCommand::Retry { bucket } => {
            ask(&bucket, "/retry", "The failures are repeated.")
        }
        ReplicationCommand::CopyExisting { bucket } => {
            ask(&bucket, "/existing", "The existing objects are copied.")
        }
        ReplicationCommand::Verify {
            bucket,
            repair,
            destination,
            after,
        } => verify::run(client, &bucket, repair, destination, after),
        ReplicationCommand::Key(command) => targets::keys(client, &command),
    }
}

fn show(client: &Client, bucket: Option<&str>) -> Result<(), Fatal> {
    let path = bucket.map_or_else(|| "/v1/replication".to_owned(), |bucket| path(bucket, ""));
    let Rules { rules } = read(&client.call("GET", &path, Vec::new())?)?;
    console::columns(&[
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
    ]);
    for rule in &rules {
        console::line(rule.line());
    }
    Ok(())
}

impl Pass {
    fn describe(&self) -> String {
        let what = match self.purpose.as_str() {
            "existing" => "existing objects",
            "repair" => "repair",
            _ => "comparison",
        };
        let end = match (&self.ended, &self.estimated_end) {
            (Some(ended), _) => format!(", ended {ended}"),
            (None, Some(end)) => format!(", ends about {end}"),
            (None, None) => String::new(),
        };
        format!(
            "{what}: {} of {} versions{end}",
            self.versions, self.total_versions
        )
    }
}

impl Rule {
    fn line(&self) -> String {
        let known = |number: Option<u64>| {
            number.map_or_else(|| "unknown".to_owned(), |one| one.to_string())
        };
        let mut state = vec![if self.enabled { "enabled" } else { "disabled" }.to_owned()];
        if self.skipped_versions > 0 {
            state.push(format!("skipped: {}", self.skipped_versions));
        }
        state.extend(self.pass.as_ref().map(Pass::describe));
        state.extend(
            self.problem
                .as_ref()
                .map(|problem| format!("waits: {problem}")),
        );
        format!(
            "{}\t{}\t{}\t{}\t{}\t{}s\t{}\t{}\t{}\t{}",
            self.bucket,
            self.rule,
            self.destination,
            known(self.pending_changes),
            known(self.pending_bytes),
            self.lag_seconds,
            self.failures,
            self.copied_versions,
            self.bytes_per_second,
            state.join("; ")
        )
    }
}

/// Returns a key without characters that would end its column or control the terminal.
pub(crate) fn printable(key: &str) -> String {
    let escaped = |one: char| {
        if one.is_control() {
            one.escape_default().to_string()
        } else {
            one.to_string()
        }
    };
    key.chars().map(escaped).collect()
}

fn failures(client: &Client, bucket: &str) -> Result<(), Fatal> {
    console::columns(&["destination", "key", "version", "time", "code", "message"]);
    let mut rest = "/failures".to_owned();
    loop {
        let page: Failures = read(&client.call("GET", &path(bucket, &rest), Vec::new())?)?;
        for one in &page.failures {
            console::line(format_args!(
                "{}\t{}\t{}\t{}\t{}\t{}",
                one.destination,
                printable(&one.key),
                one.version_id,
                one.time,
                one.code,
                printable(&one.message)
            ));
        }
        match page.next {
            Some(next) => rest = format!("/failures?after={next}"),
            None => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_number_is_not_shown_as_zero() {
        let rule = Rule {
            enabled: true,
            pass: Some(Pass {
                versions: 1,
                total_versions: 4,
                ..Pass::default()
            }),
            ..Rule::default()
        };
        let expected = "\t\t\tunknown\tunknown\t0s\t0\t0\t0\tenabled; comparison: 1 of 4 versions";
        assert_eq!(rule.line(), expected);
    }

    #[test]
    fn a_key_stays_in_its_column() {
        assert_eq!(printable("ü\ta\n\u{1b}"), "ü\\ta\\n\\u{1b}");
    }
}
