//! The report of a job: the objects for which it has failed, and those that it has kept or healed.

use std::collections::BTreeMap;

use cairn_api::jobs::Job;
use cairn_api::routes;
use percent_encoding::percent_decode_str;
use serde::Serialize;

use crate::Fatal;
use crate::client::Client;
use crate::console::{self, printable};

/// The failures that are shown at the end of a job.
const SHOWN_MAX: usize = 10;

/// A line of the report.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Entry<'a> {
    bucket: &'a str,
    key: String,
    version_id: Option<&'a str>,
    code: &'a str,
    message: String,
}

/// Reads the CSV file. Only its last column is quoted, and keys are percent-encoded.
fn entries(report: &str) -> impl Iterator<Item = Entry<'_>> {
    report.lines().skip(1).filter_map(|line| {
        let mut fields = line.splitn(5, ',');
        Some(Entry {
            bucket: fields.next()?,
            key: percent_decode_str(fields.next()?)
                .decode_utf8_lossy()
                .into_owned(),
            version_id: Some(fields.next()?).filter(|id| !id.is_empty()),
            code: fields.next()?,
            message: fields
                .next()?
                .strip_prefix('"')?
                .strip_suffix('"')?
                .replace("\"\"", "\""),
        })
    })
}

fn fetch(client: &Client, name: &str) -> Result<String, Fatal> {
    client.request_text(routes::JobFailures::new(name))
}

/// Prints the whole report.
pub(super) fn print(client: &Client, name: &str) -> Result<(), Fatal> {
    let report = fetch(client, name)?;
    if console::is_json() {
        entries(&report).for_each(|entry| console::json(&entry));
    } else {
        // The reports of older releases have the control characters of keys in their messages.
        report.lines().map(printable).for_each(console::line);
    }
    Ok(())
}

/// Tells why a job has failed for objects or has kept them.
pub(super) fn explain(client: &Client, job: &Job) {
    if job.failures + job.kept == 0 {
        return;
    }
    // The result of the job matters more than an error of this request.
    let report = fetch(client, &job.name).unwrap_or_default();
    reasons(&report).into_iter().for_each(console::notice);
    let place = match job.reports.first() {
        Some(first) => printable(first),
        None => format!("`cairn admin job show {} --failures`", job.name),
    };
    console::notice(format_args!(
        "{place} lists these objects with their reasons"
    ));
}

fn reasons(report: &str) -> Vec<String> {
    let (mut lines, mut kept) = (Vec::new(), BTreeMap::<String, u64>::new());
    for entry in entries(report) {
        let (mut key, code, message) = (entry.key, entry.code, entry.message);
        key.extend(entry.version_id.map(|id| format!(" (version {id})")));
        match code {
            "Kept" => *kept.entry(message).or_default() += 1,
            "Healed" => {}
            _ if lines.len() < SHOWN_MAX => {
                lines.push(printable(&format!("failed: {key}: {code}: {message}")))
            }
            _ => {}
        }
    }
    lines.extend(
        kept.iter()
            .map(|(reason, count)| printable(&format!("kept {count}: {reason}"))),
    );
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_named_and_kept_objects_are_counted() {
        let report = "bucket,key,version_id,code,message\n\
                      b,a%2C%0A,7,AccessDenied,\"no, \"\"never\"\"\"\n\
                      b,c,,Kept,\"why\"\n\
                      b,d,,Kept,\"why\"\n";
        assert_eq!(
            reasons(report),
            [
                "failed: a,\\n (version 7): AccessDenied: no, \"never\"",
                "kept 2: why"
            ]
        );
    }
}
