//! `cairn snapshot schedule`.

use cairn_api::bucket_snapshots::{
    BucketSnapshotSchedule, BucketSnapshotScheduleChange, BucketSnapshots, DEFAULT_SCHEDULE,
    NewBucketSnapshotSchedule,
};
use cairn_api::routes;
use serde_json::json;

use crate::args::ScheduleArgs;
use crate::client::Client;
use crate::{Fatal, console};

pub(super) fn run(client: &Client, args: &ScheduleArgs) -> Result<(), Fatal> {
    if args.off {
        return remove(client, args);
    }
    let Some(every) = args.every else {
        return show(client, args);
    };
    let schedule = NewBucketSnapshotSchedule {
        every: Some(every.to_string()),
        keep: args.keep.map(u64::from),
        force: args.force,
    };
    let route = routes::PutNamedSnapshotSchedule::new(&args.bucket, name(args));
    let change = client.submit(route, &schedule)?;
    console::report(&change, |change| print(&change.schedule));
    for notice in notices(&change) {
        console::notice(notice);
    }
    Ok(())
}

fn name(args: &ScheduleArgs) -> &str {
    args.name.as_deref().unwrap_or(DEFAULT_SCHEDULE)
}

/// Returns how a message refers to a schedule.
pub(super) fn title(name: &str) -> String {
    if name == DEFAULT_SCHEDULE {
        "the schedule".to_owned()
    } else {
        format!("the schedule {name}")
    }
}

fn remove(client: &Client, args: &ScheduleArgs) -> Result<(), Fatal> {
    client.request(routes::DeleteNamedSnapshotSchedule::new(
        &args.bucket,
        name(args),
    ))?;
    // The permission to remove a schedule does not include listing the others.
    if args.name.is_none()
        && let Ok(listing) = client.request(routes::ListSnapshots::new(&args.bucket))
    {
        for BucketSnapshotSchedule { name, .. } in listing.schedules {
            console::notice(format_args!(
                "the schedule {name} continues. Remove it with --name {name} --off"
            ));
        }
    }
    Ok(())
}

fn show(client: &Client, args: &ScheduleArgs) -> Result<(), Fatal> {
    let BucketSnapshots { mut schedules, .. } =
        client.request(routes::ListSnapshots::new(&args.bucket))?;
    schedules.retain(|one| args.name.as_ref().is_none_or(|name| *name == one.name));
    console::report(&json!({ "schedules": schedules }), |_| {
        if schedules.is_empty() {
            console::line(console::either(
                "The bucket has no snapshot schedule.",
                "no schedule",
            ));
        }
        schedules.iter().for_each(print);
    });
    let failure = schedules.iter().find_map(|one| {
        let what = format!("{} fails", title(&one.name));
        Some(Fatal::new(what, one.problem.as_ref()?))
    });
    failure.map_or(Ok(()), Err)
}

fn print(schedule: &BucketSnapshotSchedule) {
    if schedule.name != DEFAULT_SCHEDULE {
        console::line(format_args!("name\t{}", schedule.name));
    }
    console::line(format_args!("every\t{}", period(schedule.every_seconds)));
    console::line(format_args!("keep\t{}", schedule.keep));
    console::line(format_args!("next\t{}", schedule.next));
}

/// Says what a new schedule has replaced, deleted and left.
fn notices(change: &BucketSnapshotScheduleChange) -> Vec<String> {
    let mut notices = Vec::new();
    if let Some(old) = &change.replaced {
        let settings = format!("every {}, keep {}", period(old.every_seconds), old.keep);
        notices.push(if old.name == DEFAULT_SCHEDULE {
            format!(
                "this replaces the default schedule ({settings}). To add a schedule instead, give it a --name"
            )
        } else {
            format!("this replaces the schedule {} ({settings})", old.name)
        });
    }
    match change.earlier_snapshots {
        0 => {}
        1 => notices.push("1 snapshot of an earlier schedule stays until you delete it".to_owned()),
        count => notices.push(format!(
            "{count} snapshots of an earlier schedule stay until you delete them"
        )),
    }
    match change.deleted_snapshots.as_slice() {
        [] => {}
        [only] => notices.push(format!("deleted the snapshot {only}")),
        all @ [first, .., last] => notices.push(format!(
            "deleted {} snapshots, from {first} to {last}",
            all.len()
        )),
    }
    notices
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

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;

    #[test]
    fn a_change_says_what_it_has_replaced_left_and_deleted() {
        let old = json!({ "every_seconds": 3_600, "keep": 24, "next": "soon" });
        let change = json!({
            "every_seconds": 60, "keep": 2, "next": "soon",
            "replaced": old, "earlier_snapshots": 5, "deleted_snapshots": ["a", "b", "c"],
        });
        let text = notices(&from_value(change).unwrap()).join("\n");
        for part in [
            "replaces the default schedule (every 1h, keep 24)",
            "5 snapshots of an earlier schedule stay",
            "deleted 3 snapshots, from a to c",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}
