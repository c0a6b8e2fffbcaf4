//! `cairn snapshot`.

use cairn_transfer::escaped;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Client, jobs, printable};
use crate::args::{AdminArgs, BucketSnapshotArgs, BucketSnapshotCommand, ScheduleArgs};
use crate::{Fatal, console};

#[derive(Debug, Deserialize)]
struct Listing {
    snapshots: Vec<Snapshot>,
    schedule: Option<Schedule>,
}

#[derive(Debug, Deserialize)]
struct Snapshot {
    name: String,
    alias: String,
    created: String,
    objects: u64,
    state: String,
}

#[derive(Debug, Deserialize)]
struct Schedule {
    every_seconds: u64,
    keep: u64,
    next: String,
    problem: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Differences {
    keys: Vec<Difference>,
    next: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Difference {
    key: String,
    change: String,
    from: Value,
    to: Value,
}

#[derive(Debug, Deserialize)]
struct Job {
    name: String,
    warning: Option<String>,
}

pub(crate) fn run(args: AdminArgs<BucketSnapshotCommand>) -> Result<(), Fatal> {
    args.format.select();
    let client = &Client::new(&args.store)?;
    match args.command {
        BucketSnapshotCommand::Create(snapshot) => {
            let created: Snapshot = client.submit("PUT", &path(&snapshot), &json!({}))?;
            console::line(format_args!("s3://{}", created.alias));
            Ok(())
        }
        BucketSnapshotCommand::List { bucket, json } => list(client, &bucket, json),
        BucketSnapshotCommand::Diff {
            snapshot,
            other,
            prefix,
            json,
        } => {
            warn_if_incomplete(client, &snapshot);
            diff(client, &snapshot, other.as_deref(), &prefix, json)
        }
        BucketSnapshotCommand::Restore {
            snapshot,
            prefix,
            no_wait,
        } => {
            warn_if_incomplete(client, &snapshot);
            let objects = json!({ "bucket": snapshot.bucket, "prefix": prefix });
            let specification = json!({ "objects": objects, "snapshot": snapshot.name });
            let job = json!({ "kind": "restore", "specification": specification });
            follow(client, &jobs::submit_document(client, &job)?, no_wait)
        }
        BucketSnapshotCommand::Fork {
            snapshot,
            to,
            no_wait,
        } => {
            warn_if_incomplete(client, &snapshot);
            let path = format!("{}/fork", path(&snapshot));
            let job: Job = client.submit("POST", &path, &json!({ "to": to }))?;
            if let Some(warning) = &job.warning {
                console::notice(format_args!("WARNING: {warning}"));
            }
            follow(client, &job.name, no_wait)
        }
        BucketSnapshotCommand::Delete(snapshot) => client
            .call("DELETE", &path(&snapshot), Vec::new())
            .map(drop),
        BucketSnapshotCommand::Schedule(args) => schedule(client, &args),
    }
}

fn path_of_all(bucket: &str) -> String {
    format!("/v1/buckets/{}/snapshots", escaped(bucket))
}

fn path(snapshot: &BucketSnapshotArgs) -> String {
    format!(
        "{}/{}",
        path_of_all(&snapshot.bucket),
        escaped(&snapshot.name)
    )
}

fn list(client: &Client, bucket: &str, is_json: bool) -> Result<(), Fatal> {
    if is_json {
        return client
            .fetch::<Value>(&path_of_all(bucket))
            .map(console::line);
    }
    let listing: Listing = client.fetch(&path_of_all(bucket))?;
    console::columns(&["name", "created", "objects", "state", "alias"]);
    for one in listing.snapshots {
        console::line(format_args!(
            "{}\t{}\t{}\t{}\ts3://{}",
            one.name, one.created, one.objects, one.state, one.alias
        ));
    }
    if let Some(problem) = listing.schedule.and_then(|schedule| schedule.problem) {
        console::notice(format_args!("the schedule fails: {problem}"));
    }
    Ok(())
}

fn diff(
    client: &Client,
    snapshot: &BucketSnapshotArgs,
    other: Option<&str>,
    prefix: &str,
    is_json: bool,
) -> Result<(), Fatal> {
    let other = other
        .map(|name| format!("&to={}", escaped(name)))
        .unwrap_or_default();
    let path = format!("{}/diff?prefix={}{other}", path(snapshot), escaped(prefix));
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page: Differences = client.fetch(&format!("{path}&after={}", escaped(&after)))?;
        for one in page.keys {
            if is_json {
                console::line(json!(one));
            } else {
                console::line(format_args!("{}\t{}", one.change, printable(&one.key)));
            }
        }
        next = page.next;
    }
    Ok(())
}

fn warn_if_incomplete(client: &Client, snapshot: &BucketSnapshotArgs) {
    // A user that is limited to a prefix may not list the snapshots. The command's own request reports other failures.
    let Ok(listing) = client.fetch::<Listing>(&path_of_all(&snapshot.bucket)) else {
        return;
    };
    if listing
        .snapshots
        .iter()
        .any(|one| one.name == snapshot.name && one.state == "incomplete")
    {
        console::notice(
            "the snapshot is incomplete: another site has deleted some of its versions",
        );
    }
}

fn follow(client: &Client, job: &str, no_wait: bool) -> Result<(), Fatal> {
    if no_wait {
        console::line(job);
        return Ok(());
    }
    jobs::follow(client, job)
}

fn schedule(client: &Client, args: &ScheduleArgs) -> Result<(), Fatal> {
    let path = format!("/v1/buckets/{}/snapshot-schedule", escaped(&args.bucket));
    if args.off {
        return client.call("DELETE", &path, Vec::new()).map(drop);
    }
    let schedule = match &args.every {
        Some(every) => {
            client.submit("PUT", &path, &json!({ "every": every, "keep": args.keep }))?
        }
        None => {
            client
                .fetch::<Listing>(&path_of_all(&args.bucket))?
                .schedule
        }
    };
    let Some(schedule) = schedule else {
        console::line("no schedule");
        return Ok(());
    };
    console::line(format_args!("every\t{}", period(schedule.every_seconds)));
    console::line(format_args!("keep\t{}", schedule.keep));
    console::line(format_args!("next\t{}", schedule.next));
    schedule.problem.map_or(Ok(()), |problem| {
        Err(Fatal::new("the schedule fails", problem))
    })
}

/// Writes a period exactly, as `--every` takes it.
fn period(seconds: u64) -> String {
    if seconds.is_multiple_of(86_400) {
        format!("{}d", seconds / 86_400)
    } else if seconds.is_multiple_of(3_600) {
        format!("{}h", seconds / 3_600)
    } else {
        format!("{}m", seconds / 60)
    }
}
