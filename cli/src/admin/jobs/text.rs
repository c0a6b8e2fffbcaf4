//! Jobs and background tasks as text.

use cairn_api::jobs::{Job, Task};
use cairn_api::states::JobState;
use cairn_placement::amounts::{duration, rate, size};
use serde_json::Value;

use crate::args::SizeArgs;
use crate::console::{self, printable};

pub(super) fn task_line(task: &Task) -> String {
    let Task {
        name,
        runs_on,
        status,
        done,
        unit,
        ..
    } = task;
    let (runs_on, status) = (runs_on.name(), status.name());
    let done = match task.total {
        Some(total) => format!("{done} of {}", console::counted_column(total, unit)),
        None => console::counted_column(*done, unit),
    };
    let mut line = format!("{name}\t{runs_on}\t{status}\t{done}");
    if task.failures > 0 {
        line.push('\t');
        line.push_str(&console::counted_column(task.failures, "failures"));
    }
    match (&task.last_error, &task.last_error_time) {
        (Some(error), Some(time)) => line.push_str(&format!("\tlast error at {time}: {error}")),
        (Some(error), None) => line.push_str(&format!("\t{error}")),
        (None, _) => {}
    }
    line
}

/// Returns how far the job is.
pub(crate) fn progress(job: &Job) -> String {
    if let Some(bytes) = job.bytes_left {
        let mut parts = vec![format!(
            "{} {}",
            size(bytes),
            console::either("remaining", "to go")
        )];
        if job.status == JobState::Running && bytes > 0 {
            parts.push(rate(job.bytes_per_second as u64));
        }
        let end = job.seconds_left.map(duration);
        parts.extend(end.map(|left| format!("about {left} left")));
        return parts.join(", ");
    }
    let looked_at = job.objects + job.skipped + job.failures;
    match job.expected {
        Some(expected) if expected > 0 => {
            let percent = (looked_at.saturating_mul(100) / expected).min(100);
            format!("{looked_at} of {expected} objects ({percent} %)")
        }
        _ => format!("{looked_at} objects"),
    }
}

pub(super) fn result(job: &Job) -> String {
    job.problem.clone().unwrap_or_else(|| match job.status {
        JobState::Cancelled => "it was cancelled".to_owned(),
        _ => format!("it has failed for {} objects", job.failures),
    })
}

pub(super) fn line(job: &Job) -> String {
    let Job {
        name, kind, status, ..
    } = job;
    let mut line = format!("{name}\t{kind}\t{status}\t{}", progress(job));
    if job.failures > 0 {
        line.push_str(&format!("\t{} failures", job.failures));
    }
    if let Some(problem) = &job.problem {
        line.push('\t');
        line.push_str(&printable(problem));
    } else if job.undercounted {
        line.push_str("\tthe job was interrupted, and may have changed more");
    }
    line
}

/// Returns what a job that can delete or replace objects has done, if the server counts that.
pub(super) fn changes(job: &Job) -> Option<String> {
    let (deleted, replaced) = (job.deleted?, job.replaced?);
    let written = job.objects.saturating_sub(deleted);
    let mut text = match job.kind.as_str() {
        "restore" => format!("{written} restored, {replaced} replaced, {deleted} deleted"),
        "backup-recover" => format!("{written} recovered, {replaced} replaced"),
        "copy" => format!("{written} copied, {replaced} replaced"),
        "move" => format!("{written} moved, {replaced} replaced"),
        "delete" | "import-delete" => format!("{deleted} deleted"),
        "import" => format!(
            "{} versions copied, {replaced} objects replaced, {deleted} deleted",
            job.objects
        ),
        _ => return None,
    };
    let skipped = job.skipped.saturating_sub(job.kept);
    for (count, what) in [
        (job.kept, "kept"),
        (skipped, "skipped"),
        (job.failures, "failed"),
    ] {
        if count > 0 {
            text.push_str(&format!(", {count} {what}"));
        }
    }
    if job.undercounted {
        text.push_str("; the job was interrupted, and may have changed more");
        if job.kind == "import" {
            // A version does not record which job has written it.
            text.push_str("; its count includes any versions that other imports copied meanwhile");
        }
    }
    Some(text)
}

/// Who reads the description of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    Person,
    Script,
}

/// Adds a line for each value in a specification that says something. `name` is the path of `value`.
fn add_settings(lines: &mut Vec<String>, name: &str, value: &Value) {
    let text = match value {
        Value::Null => return,
        Value::Object(fields) => {
            for (field, value) in fields {
                add_settings(lines, &format!("{name} {}", field.replace('_', " ")), value);
            }
            return;
        }
        Value::Array(values) => {
            return values
                .iter()
                .for_each(|value| add_settings(lines, name, value));
        }
        Value::String(text) => text.clone(),
        Value::Bool(is_on) => if *is_on { "yes" } else { "no" }.to_owned(),
        Value::Number(number) => number.to_string(),
    };
    if !text.is_empty() {
        lines.push(format!(
            "{}\t{}",
            printable(name.trim_start()),
            printable(&text)
        ));
    }
}

pub(super) fn lines(job: &Job, reader: Reader) -> Vec<String> {
    let text = |name: &str, value: &Option<String>| {
        value
            .as_ref()
            .map(|value| format!("{name}\t{}", printable(value)))
    };
    let is_stalled = job.problem.is_some() && job.objects_per_second + job.bytes_per_second <= 0.0;
    let rate = (job.status == JobState::Running && !is_stalled).then(|| {
        format!(
            "rate\t{} objects/s, {}",
            job.objects_per_second,
            console::either(
                rate(job.bytes_per_second as u64),
                format!("{} bytes/s", job.bytes_per_second)
            )
        )
    });
    let done = format!(
        "objects\t{} done, {}, {} skipped, {} failures",
        job.objects,
        SizeArgs::default().with_unit(job.bytes),
        job.skipped,
        job.failures
    );
    let healed = (job.healed > 0).then(|| {
        let list = if job.reports.is_empty() {
            format!("`cairn admin job show {} --failures`", job.name)
        } else {
            "the report".to_owned()
        };
        format!("healed\t{} versions; {list} lists them", job.healed)
    });
    let mut settings = Vec::new();
    match reader {
        Reader::Person => add_settings(&mut settings, "", &job.specification),
        Reader::Script if job.specification.is_null() => {}
        Reader::Script => settings.push(format!("specification\t{}", job.specification)),
    }
    let changes = changes(job).filter(|_| reader == Reader::Person);
    let lines = [
        Some(format!("name\t{}", job.name)),
        Some(format!("kind\t{}", job.kind)),
        Some(format!(
            "status\t{}",
            console::either(console::standard_term(job.status.name()), job.status.name())
        )),
        text("gateway", &job.gateway),
        text("submitter", &job.submitter),
        text("submitted", &job.submitted),
        text("last step", &job.changed),
        text(
            console::either("idle until", "rests until"),
            &job.rests_until,
        ),
        text("ended", &job.ended),
        Some(format!("progress\t{}", progress(job))),
        Some(done),
        text("changes", &changes),
        healed,
        rate,
        text("problem", &job.problem),
    ];
    let reports = job.reports.iter().map(|report| format!("report\t{report}"));
    lines
        .into_iter()
        .flatten()
        .chain(settings)
        .chain(reports)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::read;

    #[test]
    fn a_repair_shows_its_bytes_to_go() {
        let answer = r#"{"name":"repair","kind":"system","status":"running","specification":null,"objects":0,"bytes":0,
            "skipped":0,"failures":0,"bytes_left":3145728,"seconds_left":90,"objects_per_second":0.0,
            "bytes_per_second":35000.0,"reports":[]}"#;
        let job: Job = read(answer).unwrap();
        assert_eq!(progress(&job), "3 MiB to go, 35 kB/s, about 1m30s left");
    }

    #[test]
    fn only_a_script_gets_the_specification_as_json() {
        let job = Job {
            kind: "restore".to_owned(),
            specification: serde_json::json!({"objects": {"bucket": "b", "prefix": ""}, "snapshot": "monday"}),
            objects: 5,
            deleted: Some(2),
            replaced: Some(1),
            ..Job::default()
        };
        let shown = lines(&job, Reader::Person).join("\n");
        let end = "changes\t3 restored, 1 replaced, 2 deleted\nobjects bucket\tb\nsnapshot\tmonday";
        assert!(shown.ends_with(end), "{shown}");
        let piped = lines(&job, Reader::Script).join("\n");
        assert!(piped.contains("failures\nspecification\t{"), "{piped}");
    }

    #[test]
    fn a_task_shows_its_progress_and_its_last_error() {
        let answer = r#"{"name":"disk-check","runs_on":"leader","status":"running","done":4,"total":10,"unit":"chunks",
            "failures":2,"last_error":"no quorum","last_error_time":"2030-01-31T12:00:00.000Z"}"#;
        let task: Task = read(answer).unwrap();
        let line = "disk-check\tleader\trunning\t4 of 10 chunks\t2 failures\tlast error at 2030-01-31T12:00:00.000Z: no quorum";
        assert_eq!(task_line(&task), line);
    }

    #[test]
    fn a_line_has_the_progress_and_the_problem() {
        let answer = r#"{"name":"copy-1","kind":"copy","status":"running","gateway":"cairn","submitter":null,
            "specification":{},"submitted":null,"changed":null,"ended":null,"rests_until":null,"objects":40,"bytes":9,
            "skipped":9,"failures":1,"expected":200,"objects_per_second":5.0,"bytes_per_second":1.0,
            "problem":"SlowDown","reports":[]}"#;
        let job: Job = read(answer).unwrap();
        let line = "copy-1\tcopy\trunning\t50 of 200 objects (25 %)\t1 failures\tSlowDown";
        assert_eq!(super::line(&job), line);
        assert!(lines(&job, Reader::Script).contains(&"rate\t5 objects/s, 1 bytes/s".to_owned()));
        let stalled = Job {
            objects_per_second: 0.0,
            bytes_per_second: 0.0,
            ..job
        };
        assert!(
            !lines(&stalled, Reader::Script)
                .join("\n")
                .contains("rate\t")
        );
    }
}
