//! Reports all failed cases of a sweep at once.

use std::collections::BTreeMap;
use std::io::Write as _;

use super::FILTER;
use super::cases::Case;
use super::template::Template;
use super::verdict::{Failures, Observed, Remedy, Success};

const LOG_LINES: usize = 3;
const LINE_LEN_MAX: usize = 400;

pub(super) struct Row {
    name: String,
    verdict: Result<Success, Failures>,
    /// The last warnings and errors of the server, and the output of the command that it named.
    log: Vec<String>,
}

impl Row {
    pub(super) fn new(
        template: &Template,
        case: &Case,
        observed: &Observed,
        verdict: Result<Success, Failures>,
    ) -> Self {
        let home = format!("{}/", template.site.home().display());
        let printed = template.site.printed().replace(&home, "");
        let mut log: Vec<String> = (printed.lines().rev())
            .filter(|line| {
                let marks = ["WARN ", "ERROR ", "cairn: ", "panicked"];
                // The sweep has seen the refused requests itself.
                marks.iter().any(|mark| line.contains(mark)) && !line.contains("request_log")
            })
            .take(LOG_LINES)
            .map(shorten)
            .collect();
        log.reverse();
        if let Some(Remedy::CommandRan { output }) = &observed.remedy {
            let output = output.replace(&home, "");
            log.extend(
                output
                    .lines()
                    .map(|line| format!("command: {}", shorten(line))),
            );
        }
        Self {
            name: case.name(template.variant),
            verdict,
            log,
        }
    }

    /// The name and the kinds of failures in one line, and below it an example of each kind and the log.
    fn describe(&self, failures: &Failures) -> String {
        let (mut kinds, mut details) = (Vec::new(), String::new());
        for equal in failures.chunk_by(|one, other| one.0 == other.0) {
            let Some((failure, example)) = equal.first() else {
                continue;
            };
            kinds.push(format!("{failure:?}"));
            if !example.is_empty() {
                let (count, example) = (equal.len(), shorten(example));
                details += &format!("    {count} x {failure:?}: {example}\n");
            }
        }
        for line in &self.log {
            details += &format!("    | {line}\n");
        }
        format!("{:<100} {}\n{details}", self.name, kinds.join(", "))
    }
}

fn shorten(text: &str) -> String {
    let line = text.trim().replace('\n', " ");
    line.chars().take(LINE_LEN_MAX).collect()
}

/// Prints how many cases had each result, where a failed case counts under its worst failure. It also names the cases that
/// passed with missing changes, because the verdict cannot tell whether more could have been saved.
///
/// # Panics
/// A case has failed, or there is none.
pub(super) fn conclude(rows: &[Row], existing_cases: usize) {
    assert!(!rows.is_empty(), "no case matches {FILTER}");
    let mut counts = BTreeMap::<_, usize>::new();
    let mut table = String::new();
    for row in rows {
        let result = match &row.verdict {
            Ok(success) => format!("passed: {success:?}"),
            Err(failures) => {
                table += &row.describe(failures);
                let (worst, _) = failures.first().expect("a failed case has a failure");
                format!("FAILED: {worst:?}")
            }
        };
        *counts.entry(result).or_default() += 1;
    }
    let mut summary = format!("{} of {existing_cases} cases\n", rows.len());
    for (result, count) in counts {
        summary += &format!("{count:>6} {result}\n");
    }
    for row in rows {
        if row.verdict == Ok(Success::LossIsDated) {
            summary += &format!("passed with missing changes: {}\n", row.name);
        }
    }
    let heading = format!("{:<100} seen", "layout, variant, file, fault");
    assert!(
        table.is_empty(),
        "\n{heading}\n{table}\n{summary}To repeat cases, run the long tests with a part of their names in {FILTER}."
    );
    let _ = std::io::stderr().write_all(summary.as_bytes());
}
