//! `cairn admin job`.

mod dry_run;
mod report;
mod text;
mod waiting;

use cairn_api::jobs::{Job, JobList, NewJob, ReportDestination};
use cairn_api::routes::{self, SteerJob};
use cairn_api::states::JobState;
use serde_json::{Value, json};

pub(crate) use self::dry_run::dry_run;
pub(super) use self::dry_run::{list_changes, summarize_changes};
use self::text::Reader;
pub(crate) use self::text::progress;
pub(crate) use self::waiting::{poll, wait};
use super::{Client, usage};
use crate::args::{JobArgs, JobCommand, Keys, Location, Operation, Versions, WaitArgs, Waiting};
use crate::{Fatal, console};

pub(super) fn run(client: &Client, command: JobCommand) -> Result<(), Fatal> {
    match command {
        JobCommand::Submit(args) => submit(client, args.operation),
        JobCommand::List { system } => {
            let list = client.request(routes::ListJobs::new().system(system))?;
            console::report(&list, print_list);
            Ok(())
        }
        JobCommand::Show {
            name,
            failures,
            waiting,
        } => show(client, &name, failures, waiting),
        JobCommand::Pause { name } => steer(client, SteerJob::new(&name, "pause")),
        JobCommand::Resume { name, waiting } if waiting.waits(Waiting::NoWait) => {
            client.request(SteerJob::new(&name, "resume"))?;
            conclude(client, &wait(client, &name, progress)?)
        }
        JobCommand::Resume { name, .. } => steer(client, SteerJob::new(&name, "resume")),
        JobCommand::Cancel { name, force } => {
            steer(client, SteerJob::new(&name, "cancel").force(force))
        }
    }
}

fn print_list(list: &JobList) {
    console::table(
        &["name", "kind", "status", "progress"],
        "There are no jobs.",
    );
    list.jobs.iter().map(text::line).for_each(console::line);
    list.tasks
        .iter()
        .flatten()
        .map(text::task_line)
        .for_each(console::line);
}

fn show(client: &Client, name: &str, failures: bool, waiting: WaitArgs) -> Result<(), Fatal> {
    let waits = waiting.waits(Waiting::NoWait);
    let ended = waits.then(|| wait(client, name, progress)).transpose()?;
    match ended {
        _ if failures => report::print(client, name),
        Some(job) => conclude(client, &job),
        None => {
            let job = find(client, name)?;
            print(&job);
            if let Some(changes) = text::changes(&job).filter(|_| is_piped()) {
                console::notice(format_args!("{name}: {changes}"));
            }
            Ok(())
        }
    }
}

/// Returns whether a script may read the text in standard output, whose form must stay.
fn is_piped() -> bool {
    !console::is_for_people() && !console::is_json()
}

fn find(client: &Client, name: &str) -> Result<Job, Fatal> {
    client.request(routes::ShowJob::new(name))
}

fn steer(client: &Client, route: SteerJob) -> Result<(), Fatal> {
    let job = waiting::wait_for_stop(client, client.request(route)?);
    console::report(&job, |job| console::line(text::line(job)));
    Ok(())
}

fn print(job: &Job) {
    console::report(job, |job| {
        let reader = if is_piped() {
            Reader::Script
        } else {
            Reader::Person
        };
        text::lines(job, reader).into_iter().for_each(console::line);
    });
}

fn submit(client: &Client, operation: Operation) -> Result<(), Fatal> {
    if let Operation::Move { job, to, .. } = &operation
        && job.objects.bucket != to.bucket
    {
        let why =
            "both sides must be in one bucket. `cairn admin job submit copy` copies to another one";
        return Err(Fatal::new("move", why));
    }
    let is_dry_run = operation.is_dry_run();
    let (args, kind, mut specification) = specify(operation);
    specify_objects(&args, &mut specification)?;
    let job = NewJob {
        kind: kind.to_owned(),
        name: args.name,
        specification,
        share: args.share,
        report: args
            .report
            .map(|Location { bucket, prefix }| ReportDestination { bucket, prefix }),
    };
    if is_dry_run {
        return dry_run(client, job);
    }
    let is_whole = args.list.is_none() && args.objects.prefix.is_empty();
    if kind == "delete" && is_whole && console::is_attended() {
        check_intent(client, &args.objects.bucket)?;
    }
    let job = client.submit(routes::SubmitJob, &job)?;
    if !args.waiting.waits(Waiting::NoWait) {
        return attend(client, &job, false);
    }
    warn(job.warning.as_deref());
    console::line(&job.name);
    conclude(client, &wait(client, &job.name, progress)?)
}

/// Follows a job that was just submitted, or else prints its name.
pub(crate) fn attend(client: &Client, job: &Job, waits: bool) -> Result<(), Fatal> {
    warn(job.warning.as_deref());
    if waits {
        return follow(client, &job.name);
    }
    console::report(job, |job| console::line(&job.name));
    Ok(())
}

/// Returns the specification of a restore job without its objects. Older servers refuse fields that they do not know.
pub(super) fn restoration(time: &str, allow_incomplete: bool) -> Value {
    if allow_incomplete {
        json!({ "to": time, "allow_incomplete": true })
    } else {
        json!({ "to": time })
    }
}

pub(super) fn warn(warning: Option<&str>) {
    if let Some(warning) = warning {
        console::notice(format_args!("WARNING: {warning}"));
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

/// Waits for a job like [`wait`], and prints the job, as JSON with `--json`.
///
/// # Errors
/// The job has not processed all objects, or the server does not come back.
pub(crate) fn follow(client: &Client, name: &str) -> Result<(), Fatal> {
    // Scripts find these lines in standard output.
    let has_lines = is_piped();
    let mut looks = 0_u32;
    let job = wait(client, name, |job| {
        if has_lines && looks.is_multiple_of(waiting::LOGGED_EVERY) {
            console::line(text::line(job));
        }
        looks = looks.wrapping_add(1);
        progress(job)
    })?;
    conclude(client, &job)
}

/// Prints a job that has ended. It is an error if the job has not processed all objects.
fn conclude(client: &Client, job: &Job) -> Result<(), Fatal> {
    let summary = text::changes(job).map(|changes| format!("{}: {changes}", job.name));
    match summary {
        Some(summary) if !is_piped() && !console::is_json() => console::line(summary),
        summary => {
            print(job);
            summary.into_iter().for_each(console::notice);
        }
    }
    report::explain(client, job);
    if job.status != JobState::Done || job.failures > 0 {
        Err(Fatal::new(&job.name, text::result(job)))
    } else if job.kind == "restore" && job.kept > 0 {
        Err(Fatal::new(&job.name, super::buckets::UNFINISHED))
    } else {
        Ok(())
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
            ..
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
            ..
        } => {
            let specification =
                json!({ "to": { "prefix": to.prefix }, "overwrite": !keep_existing });
            (job, "move", specification)
        }
        Operation::Delete {
            job,
            versions: which,
            bypass_governance,
            ..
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
        Operation::Restore {
            job,
            time,
            allow_incomplete,
            ..
        } => (job, "restore", restoration(&time, allow_incomplete)),
        Operation::Verify {
            job,
            versions: which,
            repair,
        } => {
            let objects = json!({ "versions": versions(which) });
            let specification = json!({ "objects": objects, "repair": repair });
            (job, "verify", specification)
        }
    }
}

/// Adds the objects to a specification.
fn specify_objects(args: &JobArgs, specification: &mut Value) -> Result<(), Fatal> {
    let Location { bucket, prefix } = &args.objects;
    let objects = specification.as_object_mut().map(|fields| {
        let objects = fields.entry("objects");
        let objects = objects.or_insert_with(|| json!({}));
        *objects = args.selection.add_to(objects.take());
        objects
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
