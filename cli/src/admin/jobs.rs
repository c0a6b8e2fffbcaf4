//! `cairn admin job`.

use std::time::Duration;

use cairn_placement::amounts::{duration, rate, size};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Client, usage};
use crate::args::{JobArgs, JobCommand, Keys, Location, Operation, Versions};
use crate::{Fatal, console};

/// The time between two looks at a job until it ends.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The progress of a job that is followed is shown after this many looks.
const SHOWN_EVERY: u32 = 10;
/// How often in a row the server may fail to answer before a job is no longer followed.
const MISSES_MAX: u32 = 120;

#[derive(Debug, Deserialize)]
struct Jobs {
    jobs: Vec<Job>,
}

#[derive(Debug, Deserialize)]
struct SystemWork {
    jobs: Vec<Job>,
    /// Older servers do not report them.
    tasks: Option<Vec<Task>>,
}

/// A background task, as the server describes it.
#[derive(Debug, Deserialize)]
struct Task {
    name: String,
    runs_on: String,
    status: String,
    done: u64,
    total: Option<u64>,
    unit: String,
    failures: u64,
    last_error: Option<String>,
    last_error_time: Option<String>,
}

/// A job, as the server describes it.
#[derive(Debug, Deserialize)]
struct Job {
    name: String,
    kind: String,
    status: String,
    gateway: Option<String>,
    submitter: Option<String>,
    specification: Value,
    submitted: Option<String>,
    changed: Option<String>,
    ended: Option<String>,
    rests_until: Option<String>,
    objects: u64,
    bytes: u64,
    skipped: u64,
    failures: u64,
    #[serde(default)]
    healed: u64,
    expected: Option<u64>,
    /// The bytes that repair or balancing has yet to write. Older servers do not report them.
    bytes_left: Option<u64>,
    seconds_left: Option<u64>,
    objects_per_second: f64,
    bytes_per_second: f64,
    problem: Option<String>,
    reports: Vec<String>,
}

pub(super) fn run(client: &Client, command: JobCommand) -> Result<(), Fatal> {
    match command {
        JobCommand::Submit(args) => submit(client, args.operation),
        JobCommand::List { system: true } => list_system(client),
        JobCommand::List { system: false } => {
            let Jobs { jobs } = read(&client.call("GET", "/v1/jobs", Vec::new())?)?;
            console::columns(&["name", "kind", "status", "progress"]);
            jobs.iter().map(Job::line).for_each(console::line);
            Ok(())
        }
        JobCommand::Show { name, failures } => {
            if failures {
                let report = client.call("GET", &path(&name, "/failures"), Vec::new())?;
                // The reports of older releases have the control characters of keys in their messages.
                report.lines().map(super::printable).for_each(console::line);
                Ok(())
            } else {
                print(&find(client, &name)?)
            }
        }
        JobCommand::Pause { name } => steer(client, &name, "/pause"),
        JobCommand::Resume { name } => steer(client, &name, "/resume"),
        JobCommand::Cancel { name } => steer(client, &name, "/cancel"),
    }
}

fn list_system(client: &Client) -> Result<(), Fatal> {
    let SystemWork { jobs, tasks } =
        read(&client.call("GET", "/v1/jobs?system=true", Vec::new())?)?;
    console::columns(&["name", "kind", "status", "progress"]);
    // An older server ignores the parameter.
    let own = jobs.iter().filter(|job| job.submitter.is_none());
    own.map(Job::line).for_each(console::line);
    match tasks {
        Some(tasks) => tasks.iter().map(Task::line).for_each(console::line),
        None => console::notice(
            "The server runs an older release, which does not report its background tasks.",
        ),
    }
    Ok(())
}

fn read<'a, T: Deserialize<'a>>(answer: &'a str) -> Result<T, Fatal> {
    serde_json::from_str(answer).map_err(|error| Fatal::new("the answer", error))
}

fn path(name: &str, rest: &str) -> String {
    let name = utf8_percent_encode(name, NON_ALPHANUMERIC);
    format!("/v1/jobs/{name}{rest}")
}

fn find(client: &Client, name: &str) -> Result<Job, Fatal> {
    read(&client.call("GET", &path(name, ""), Vec::new())?)
}

fn steer(client: &Client, name: &str, change: &str) -> Result<(), Fatal> {
    let job: Job = read(&client.call("POST", &path(name, change), Vec::new())?)?;
    console::line(job.line());
    Ok(())
}

fn print(job: &Job) -> Result<(), Fatal> {
    job.lines().into_iter().for_each(console::line);
    Ok(())
}

fn submit(client: &Client, operation: Operation) -> Result<(), Fatal> {
    if let Operation::Move { job, to, .. } = &operation
        && job.objects.bucket != to.bucket
    {
        let why =
            "both sides must be in one bucket. `cairn admin job submit copy` copies to another one";
        return Err(Fatal::new("move", why));
    }
    let (args, kind, mut specification) = specify(operation);
    specify_objects(&args, &mut specification)?;
    let is_whole = args.list.is_none() && args.objects.prefix.is_empty();
    if kind == "delete" && is_whole && console::is_attended() {
        check_intent(client, &args.objects.bucket)?;
    }
    let document = json!({
        "kind": kind,
        "name": args.name,
        "share": args.share,
        "report": args.report.as_ref().map(location),
        "specification": specification,
    });
    let name = submit_document(client, &document)?;
    console::line(&name);
    if args.wait {
        wait(client, &name)
    } else {
        Ok(())
    }
}

/// Asks whether a whole bucket is to be emptied.
fn check_intent(client: &Client, bucket: &str) -> Result<(), Fatal> {
    let (objects, versions) = usage::of_bucket(client, bucket)?;
    let question = format_args!(
        "The job deletes everything in the bucket {bucket}, which has {objects} objects and {versions} versions. Go on?"
    );
    match console::agrees(question) {
        Some(false) => Err(Fatal::new(bucket, "nothing was deleted")),
        Some(true) | None => Ok(()),
    }
}

/// Submits a job. Returns its name.
pub(super) fn submit_document(client: &Client, document: &Value) -> Result<String, Fatal> {
    let answer = client.call("POST", "/v1/jobs", document.to_string().into_bytes())?;
    let job: Job = read(&answer)?;
    Ok(job.name)
}

/// Shows the progress of a job until it ends. The job does not depend on this, so the server may be away for a while.
///
/// # Errors
/// The job has not processed all objects, or the server does not come back.
pub(super) fn follow(client: &Client, name: &str) -> Result<(), Fatal> {
    let (mut looks, mut misses) = (0_u32, 0);
    loop {
        match find(client, name) {
            Ok(job) if job.ended.is_some() => return wait(client, name),
            Ok(job) => {
                if looks.is_multiple_of(SHOWN_EVERY) {
                    console::line(job.line());
                }
                misses = 0;
            }
            Err(error) if misses == MISSES_MAX => return Err(error),
            Err(_) => misses += 1,
        }
        looks = looks.wrapping_add(1);
        std::thread::sleep(LOOK_EVERY);
    }
}

/// Waits for the end of a job. It is an error if the job has not processed all objects.
fn wait(client: &Client, name: &str) -> Result<(), Fatal> {
    loop {
        let job = find(client, name)?;
        if job.ended.is_some() {
            print(&job)?;
            return if job.status == "done" && job.failures == 0 {
                Ok(())
            } else {
                Err(Fatal::new(&job.name, job.result()))
            };
        }
        std::thread::sleep(LOOK_EVERY);
    }
}

fn location(location: &Location) -> Value {
    json!({ "bucket": location.bucket, "prefix": location.prefix })
}

fn versions(versions: Option<Versions>) -> &'static str {
    match versions {
        None => "current",
        Some(Versions::All) => "all",
        Some(Versions::Noncurrent) => "noncurrent",
    }
}

/// Returns what all jobs have in common, the kind of a job, and its specification.
fn specify(operation: Operation) -> (JobArgs, &'static str, Value) {
    match operation {
        Operation::Copy {
            job,
            to,
            keep_existing,
            storage_class,
        } => {
            let specification = json!({
                "to": location(&to), "overwrite": !keep_existing, "storage_class": storage_class,
            });
            (job, "copy", specification)
        }
        Operation::Move {
            job,
            to,
            keep_existing,
        } => {
            let specification =
                json!({ "to": { "prefix": to.prefix }, "overwrite": !keep_existing });
            (job, "move", specification)
        }
        Operation::Delete {
            job,
            versions: which,
            bypass_governance,
        } => {
            let objects = json!({ "versions": versions(which) });
            let specification = json!({
                "objects": objects, "bypass_governance": bypass_governance,
            });
            (job, "delete", specification)
        }
        Operation::Tag {
            job,
            set,
            remove,
            replace,
        } => {
            let set: serde_json::Map<String, Value> = set
                .into_iter()
                .map(|(key, value)| (key, value.into()))
                .collect();
            let specification = json!({ "set": set, "remove": remove, "replace": replace });
            (job, "tag", specification)
        }
        Operation::Restore { job, time } => (job, "restore", json!({ "to": time })),
        Operation::Verify {
            job,
            versions: which,
            repair,
        } => {
            let objects = json!({ "versions": versions(which) });
            // An older server refuses the field.
            let specification = if repair {
                json!({ "objects": objects, "repair": true })
            } else {
                json!({ "objects": objects })
            };
            (job, "verify", specification)
        }
    }
}

/// Adds the objects to a specification.
fn specify_objects(args: &JobArgs, specification: &mut Value) -> Result<(), Fatal> {
    let Location { bucket, prefix } = &args.objects;
    let objects = specification.as_object_mut().map(|fields| {
        let objects = fields.entry("objects");
        objects.or_insert_with(|| json!({}))
    });
    let Some(objects) = objects.and_then(Value::as_object_mut) else {
        return Ok(());
    };
    objects.insert("bucket".to_owned(), json!(bucket));
    objects.insert("prefix".to_owned(), json!(prefix));
    if let Some(list) = &args.list {
        objects.insert("list".to_owned(), read_list(list, args.keys)?);
    }
    Ok(())
}

fn read_list(list: &str, keys: Option<Keys>) -> Result<Value, Fatal> {
    let keys = keys.map(|keys| match keys {
        Keys::Plain => "plain",
        Keys::Encoded => "encoded",
    });
    let mut document = match list.strip_prefix("s3://") {
        Some(object) => {
            let (bucket, key) = object.split_once('/').unwrap_or((object, ""));
            json!({ "object": { "bucket": bucket, "key": key } })
        }
        None => {
            let file = std::fs::read(list).map_err(|error| Fatal::new(list, error))?;
            let text = String::from_utf8(file);
            let text = text.map_err(|_| Fatal::new(list, "it is not UTF-8"))?;
            json!({ "text": text })
        }
    };
    if let (Some(keys), Some(fields)) = (keys, document.as_object_mut()) {
        fields.insert("keys".to_owned(), json!(keys));
    }
    Ok(document)
}

impl Task {
    fn line(&self) -> String {
        let Self {
            name,
            runs_on,
            status,
            done,
            unit,
            ..
        } = self;
        let total = self
            .total
            .map(|total| format!(" of {total}"))
            .unwrap_or_default();
        let mut line = format!("{name}\t{runs_on}\t{status}\t{done}{total} {unit}");
        if self.failures > 0 {
            line.push_str(&format!("\t{} failures", self.failures));
        }
        match (&self.last_error, &self.last_error_time) {
            (Some(error), Some(time)) => line.push_str(&format!("\tlast error at {time}: {error}")),
            (Some(error), None) => line.push_str(&format!("\t{error}")),
            (None, _) => {}
        }
        line
    }
}

impl Job {
    /// Returns how far the job is.
    fn progress(&self) -> String {
        if let Some(bytes) = self.bytes_left {
            let mut parts = vec![format!("{} to go", size(bytes))];
            if self.status == "running" && bytes > 0 {
                parts.push(rate(self.bytes_per_second as u64));
            }
            let end = self.seconds_left.map(duration);
            parts.extend(end.map(|left| format!("about {left} left")));
            return parts.join(", ");
        }
        let looked_at = self.objects + self.skipped + self.failures;
        match self.expected {
            Some(expected) if expected > 0 => {
                let percent = (looked_at.saturating_mul(100) / expected).min(100);
                format!("{looked_at} of {expected} objects ({percent} %)")
            }
            _ => format!("{looked_at} objects"),
        }
    }

    fn result(&self) -> String {
        let failures = format!("it has failed for {} objects", self.failures);
        self.problem.clone().unwrap_or(failures)
    }

    fn line(&self) -> String {
        let Self {
            name, kind, status, ..
        } = self;
        let mut line = format!("{name}\t{kind}\t{status}\t{}", self.progress());
        if self.failures > 0 {
            line.push_str(&format!("\t{} failures", self.failures));
        }
        if let Some(problem) = &self.problem {
            line.push('\t');
            line.push_str(&super::printable(problem));
        }
        line
    }

    fn lines(&self) -> Vec<String> {
        let text = |name: &str, value: &Option<String>| {
            value
                .as_ref()
                .map(|value| format!("{name}\t{}", super::printable(value)))
        };
        let rate = (self.status == "running").then(|| {
            format!(
                "rate\t{} objects/s, {} bytes/s",
                self.objects_per_second, self.bytes_per_second
            )
        });
        let done = format!(
            "objects\t{} done, {} bytes, {} skipped, {} failures",
            self.objects, self.bytes, self.skipped, self.failures
        );
        let healed = (self.healed > 0).then(|| {
            let list = if self.reports.is_empty() {
                format!("`cairn admin job show {} --failures`", self.name)
            } else {
                "the report".to_owned()
            };
            format!("healed\t{} versions; {list} lists them", self.healed)
        });
        let specification = (!self.specification.is_null())
            .then(|| format!("specification\t{}", self.specification));
        let lines = [
            Some(format!("name\t{}", self.name)),
            Some(format!("kind\t{}", self.kind)),
            Some(format!("status\t{}", self.status)),
            text("gateway", &self.gateway),
            text("submitter", &self.submitter),
            text("submitted", &self.submitted),
            text("last step", &self.changed),
            text("rests until", &self.rests_until),
            text("ended", &self.ended),
            Some(format!("progress\t{}", self.progress())),
            Some(done),
            healed,
            rate,
            text("problem", &self.problem),
            specification,
        ];
        let reports = self
            .reports
            .iter()
            .map(|report| format!("report\t{report}"));
        lines.into_iter().flatten().chain(reports).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repair_shows_its_bytes_to_go() {
        let answer = r#"{"name":"repair","kind":"system","status":"running","specification":null,"objects":0,"bytes":0,
            "skipped":0,"failures":0,"bytes_left":3145728,"seconds_left":90,"objects_per_second":0.0,
            "bytes_per_second":35000.0,"reports":[]}"#;
        let job: Job = read(answer).unwrap();
        assert_eq!(job.progress(), "3 MiB to go, 35 kB/s, about 1m30s left");
    }

    #[test]
    fn a_task_shows_its_progress_and_its_last_error() {
        let answer = r#"{"name":"disk-check","runs_on":"leader","status":"running","done":4,"total":10,"unit":"chunks",
            "failures":2,"last_error":"no quorum","last_error_time":"2030-01-31T12:00:00.000Z"}"#;
        let task: Task = read(answer).unwrap();
        let line = "disk-check\tleader\trunning\t4 of 10 chunks\t2 failures\tlast error at 2030-01-31T12:00:00.000Z: no quorum";
        assert_eq!(task.line(), line);
    }

    #[test]
    fn a_line_has_the_progress_and_the_problem() {
        let answer = r#"{"name":"copy-1","kind":"copy","status":"running","gateway":"cairn","submitter":null,
            "specification":{},"submitted":null,"changed":null,"ended":null,"rests_until":null,"objects":40,"bytes":9,
            "skipped":9,"failures":1,"expected":200,"objects_per_second":5.0,"bytes_per_second":1.0,
            "problem":"SlowDown","reports":[]}"#;
        let job: Job = read(answer).unwrap();
        let line = "copy-1\tcopy\trunning\t50 of 200 objects (25 %)\t1 failures\tSlowDown";
        assert_eq!(job.line(), line);
        assert!(
            job.lines()
                .contains(&"rate\t5 objects/s, 1 bytes/s".to_owned())
        );
    }
}
