//! `cairn snapshot`.

mod schedules;

use cairn_api::bucket_snapshots::{BucketSnapshotState, BucketSnapshots, NewFork};
use cairn_api::jobs::NewJob;
use cairn_api::route::Route;
use cairn_api::routes;
use serde_json::json;

use super::{Client, jobs};
use crate::Fatal;
use crate::args::{AdminArgs, BucketSnapshotArgs, BucketSnapshotCommand, Waiting};
use crate::console::{self, printable};

pub(crate) fn run(args: AdminArgs<BucketSnapshotCommand>) -> Result<(), Fatal> {
    args.format.select();
    let client = &Client::new(&args.store)?;
    match args.command {
        BucketSnapshotCommand::Create(snapshot) => {
            let created = client.request(routes::CreateSnapshot::new(
                &snapshot.bucket,
                &snapshot.name,
            ))?;
            console::report(&created, |one| {
                console::line(format_args!("s3://{}", one.alias))
            });
            Ok(())
        }
        BucketSnapshotCommand::List { bucket } => list(client, &bucket),
        BucketSnapshotCommand::Diff {
            snapshot,
            other,
            prefix,
        } => {
            diff(client, &snapshot, other.as_deref(), &prefix)?;
            require_complete(client, &snapshot, other.as_deref())
        }
        BucketSnapshotCommand::Restore {
            snapshot,
            prefix,
            selection,
            trial,
            waiting,
        } => {
            let objects = selection.add_to(json!({ "bucket": snapshot.bucket, "prefix": prefix }));
            let specification = json!({ "objects": objects, "snapshot": snapshot.name });
            let job = NewJob {
                kind: "restore".to_owned(),
                specification,
                ..NewJob::default()
            };
            if trial.dry_run {
                jobs::dry_run(client, job)?;
            } else {
                let job = client.submit(routes::SubmitJob, &job)?;
                jobs::attend(client, &job, waiting.waits(Waiting::Wait))?;
            }
            require_complete(client, &snapshot, None)
        }
        BucketSnapshotCommand::Fork {
            snapshot,
            to,
            waiting,
        } => {
            let route = routes::ForkSnapshot::new(&snapshot.bucket, &snapshot.name);
            let job = client.submit(route, &NewFork { to })?;
            jobs::attend(client, &job, waiting.waits(Waiting::Wait))?;
            require_complete(client, &snapshot, None)
        }
        BucketSnapshotCommand::Delete(snapshot) => client
            .request(routes::DeleteSnapshot::new(
                &snapshot.bucket,
                &snapshot.name,
            ))
            .map(drop),
        BucketSnapshotCommand::Schedule(args) => schedules::run(client, &args),
    }
}

fn list(client: &Client, bucket: &str) -> Result<(), Fatal> {
    console::report(
        &client.request(routes::ListSnapshots::new(bucket))?,
        print_list,
    );
    Ok(())
}

fn print_list(listing: &BucketSnapshots) {
    console::table(
        &["name", "created", "objects", "state", "alias"],
        "The bucket has no snapshots.",
    );
    for one in &listing.snapshots {
        console::line(format_args!(
            "{}\t{}\t{}\t{}\ts3://{}",
            one.name,
            one.created,
            one.objects,
            one.state.name(),
            one.alias
        ));
    }
    for schedule in &listing.schedules {
        if let Some(problem) = &schedule.problem {
            let schedule = schedules::title(&schedule.name);
            console::notice(format_args!("{schedule} fails: {problem}"));
        }
    }
}

fn diff(
    client: &Client,
    snapshot: &BucketSnapshotArgs,
    other: Option<&str>,
    prefix: &str,
) -> Result<(), Fatal> {
    let route = routes::DiffSnapshot::new(&snapshot.bucket, &snapshot.name)
        .prefix(prefix)
        .with(other, routes::DiffSnapshot::to);
    console::table(&["change", "key"], "There are no differences.");
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = client.request(route.clone().after(&after))?;
        for one in page.keys {
            console::report(&one, |one| {
                console::line(format_args!(
                    "{}\t{}",
                    one.change.name(),
                    printable(&one.key)
                ));
            });
        }
        next = page.next;
    }
    Ok(())
}

/// Fails a command that has used an incomplete snapshot. Nothing can complete such a snapshot, so the command first does what
/// it can.
fn require_complete(
    client: &Client,
    snapshot: &BucketSnapshotArgs,
    other: Option<&str>,
) -> Result<(), Fatal> {
    // A user that is limited to a prefix may not list the snapshots.
    let Ok(listing) = client.request(routes::ListSnapshots::new(&snapshot.bucket)) else {
        return Ok(());
    };
    let incomplete = listing.snapshots.iter().find(|one| {
        (one.name == snapshot.name || Some(one.name.as_str()) == other)
            && one.state == BucketSnapshotState::Incomplete
    });
    incomplete.map_or(Ok(()), |one| {
        let why = "the snapshot is incomplete, because another site has deleted some of its versions. In the result, those keys are missing or have another version";
        Err(Fatal::new(&one.name, why))
    })
}
