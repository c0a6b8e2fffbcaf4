//! `cairn admin repair` and `cairn admin node maintenance`.

use std::ops::ControlFlow;

use cairn_api::repair::{
    Maintenance, NewMaintenance, NewRepairSettings, OfflineDisk, Protection, Repair, RepairSettings,
};
use cairn_api::routes;
use cairn_placement::amounts::{duration, rate, size};

use super::cluster::print_status;
use super::{Client, jobs};
use crate::Fatal;
use crate::args::{MaintenanceArgs, RepairArgs, WaitArgs, Waiting};
use crate::console::{self, printable};
use crate::status::parts::work_left;

/// Changes the settings that are given, and shows the state.
pub(super) fn run(client: &Client, args: &RepairArgs) -> Result<(), Fatal> {
    let answer = if args.rate.is_none() && args.deadline.is_none() && args.begin_after.is_none() {
        client.request_text(routes::Repair)?
    } else {
        let settings = NewRepairSettings {
            rate: args.rate.clone(),
            deadline: args.deadline.clone(),
            begin_after: args.begin_after.clone(),
        };
        client.submit_for_text(routes::ChangeRepair, &settings)?
    };
    print_status(&answer, lines)
}

/// Announces or ends the maintenance of a node, and shows the state.
pub(super) fn maintenance(client: &Client, args: &MaintenanceArgs) -> Result<(), Fatal> {
    let id = super::part_ids::node(client, &args.id)?;

    let answer = if args.end {
        client.request_text(routes::EndMaintenance::new(&id))?
    } else {
        let duration = Some(args.seconds.to_string());
        client.submit_for_text(
            routes::BeginMaintenance::new(&id),
            &NewMaintenance { duration },
        )?
    };
    print_status(&answer, lines)
}

/// With `--wait`, waits until all data has the erasure-coding scheme of its storage class.
pub(super) fn await_recoding(client: &Client, waiting: WaitArgs) -> Result<(), Fatal> {
    if !waiting.waits(Waiting::NoWait) {
        return Ok(());
    }
    jobs::poll(|| {
        let repair = client.request(routes::Repair)?;
        Ok(if repair.recoding || repair.counting {
            ControlFlow::Continue(progress(&repair))
        } else {
            ControlFlow::Break(())
        })
    })?;
    console::notice("All data has the erasure-coding scheme of its storage class.");
    Ok(())
}

/// The work that is left, and what holds it up.
pub(super) fn progress(repair: &Repair) -> String {
    let parts = repair.progress.iter().chain(&repair.warnings);
    printable(&parts.map(String::as_str).collect::<Vec<_>>().join("; "))
}

/// The lines for `cairn admin cluster`. There are none without work.
pub(super) fn summary(repair: &Repair) -> Vec<String> {
    let progress = console::either(work_left(repair), repair.progress.clone())
        .into_iter()
        .map(|line| format!("work\t{line}"));
    progress.chain(warning_lines(repair)).collect()
}

fn warning_lines(repair: &Repair) -> impl Iterator<Item = String> {
    let warnings = repair.warnings.iter();
    warnings.map(|warning| format!("WARNING: {}", printable(warning)))
}

fn lines(repair: &Repair) -> Vec<String> {
    let mut lines: Vec<String> = repair.protection.iter().map(protection_line).collect();
    if repair.counting {
        lines.push("data\tnot known yet: the chunks are still being counted".to_owned());
    } else if lines.is_empty() {
        lines.push("data\tnone on the disks".to_owned());
    }
    for old in &repair.old_codings {
        lines.push(format!(
            "old coding\t{}\t{}\t{}",
            size(old.bytes),
            console::counted_column(old.chunks, "chunks"),
            old.coding
        ));
    }
    let has_slots = repair.moving_slots > 0 || repair.planned_slots > 0;
    let progress = console::either(work_left(repair), repair.progress.clone());
    let work = match &progress {
        Some(progress) => progress,
        None if repair.counting => "not known yet",
        None if has_slots => "no bytes to go",
        None => "none",
    };
    lines.push(format!("work\t{work}"));
    lines.push(format!(
        "slots\t{} moving, {} planned, {} waiting for their release",
        repair.moving_slots, repair.planned_slots, repair.releasing_slots
    ));
    if repair.paused {
        let resume = "`cairn admin job resume data-movement` continues it";
        lines.push(format!("balancing\tpaused: {resume}"));
    }
    lines.extend(repair.away.iter().map(disk_line));
    lines.extend(repair.maintenance.iter().map(maintenance_line));
    lines.extend(settings_lines(&repair.settings, repair.limit));
    lines.extend(warning_lines(repair));
    lines
}

fn protection_line(data: &Protection) -> String {
    let state = match data.spare {
        _ if data.lost => "LOST: too few shards are left".to_owned(),
        ..0 => "CANNOT BE READ: too many shards are missing".to_owned(),
        spare if console::is_for_people() => {
            let state = if data.lacks_shards {
                "degraded"
            } else {
                "healthy"
            };
            format!(
                "{state}; tolerated failures: {spare} of the failure domains, or {} of the disks",
                data.spare_disks.max(spare)
            )
        }
        spare if data.spare_disks > spare => format!(
            "{}, and survives the loss of {spare} of the failure domains or {} of the disks",
            if data.lacks_shards {
                "lacks shards"
            } else {
                "whole"
            },
            data.spare_disks
        ),
        0 if data.parity == 0 && !data.lacks_shards => {
            "whole, and stored without protection".to_owned()
        }
        0 => "lacks shards, and has NO PROTECTION left".to_owned(),
        spare if spare.unsigned_abs() < data.parity => {
            format!("lacks shards, and survives the loss of {spare} more")
        }
        spare => format!("whole, and survives the loss of {spare}"),
    };
    let bytes = size(data.bytes);
    let chunks = console::counted_column(data.chunks, "chunks");
    format!("data\t{bytes}\t{chunks}\t{state}")
}

fn disk_line(disk: &OfflineDisk) -> String {
    let state = if disk.lost {
        "lost".to_owned()
    } else {
        format!(
            "{} for {}",
            console::either("offline", "away"),
            duration(disk.away_seconds)
        )
    };
    let place = printable(disk.place.as_deref().unwrap_or("-"));
    format!("disk {}\t{place}\t{state}\t{}", disk.disk, disk.explanation)
}

fn maintenance_line(node: &Maintenance) -> String {
    format!(
        "node {}\t{}\tin maintenance for {}, until {}",
        node.node,
        node.address.as_deref().unwrap_or("-"),
        duration(node.seconds_left),
        node.until
    )
}

/// `limit` is the rate that the settings allow now.
fn settings_lines(settings: &RepairSettings, limit: Option<u64>) -> [String; 3] {
    let most = match (settings.rate, limit) {
        (Some(chosen), _) => format!("at most {}", rate(chosen)),
        (None, Some(limit)) => format!("paced at {} for the deadline", rate(limit)),
        (None, None) => "unlimited".to_owned(),
    };
    let deadline = match (&settings.deadline, settings.deadline_in_seconds) {
        (Some(time), Some(left @ 1..)) => format!("{time}, in {}", duration(left)),
        (Some(time), _) => format!("{time}, which has passed"),
        (None, _) => "none".to_owned(),
    };
    let wait = settings.begin_after_seconds;
    let wait = wait.map_or_else(|| "never".to_owned(), duration);
    [
        format!("rate\t{most}"),
        format!("deadline\t{deadline}"),
        format!("begin after\t{wait}"),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The state of an empty store, with these members changed.
    fn state(changes: serde_json::Value) -> Repair {
        let mut answer = json!(Repair::default());
        for (name, value) in changes.as_object().unwrap() {
            answer[name] = value.clone();
        }
        serde_json::from_value(answer).unwrap()
    }

    #[test]
    fn a_repair_is_shown_with_protection_work_disks_and_settings() {
        let data = |spare: i64| json!({"spare": spare, "parity": 2, "chunks": 3, "bytes": 3 << 20});
        let repairing = state(json!({
            "protection": [data(-1), data(0), data(1), data(2)],
            "progress": "1 MiB to rebuild", "moving_slots": 4, "planned_slots": 5, "releasing_slots": 6,
            "away": [{"disk": "d1", "place": "/srv/1", "lost": false, "away_seconds": 3900, "remedy": "", "explanation": "why"}],
            "maintenance": [{"node": "5e", "address": "n1:9100", "until": "T1", "seconds_left": 600}],
            "limit": 2_000_000, "settings": {"deadline": "T2", "deadline_in_seconds": 7200},
            "warnings": ["the deadline cannot be met"],
        }));
        let expected = [
            "data\t3 MiB\t3 chunks\tCANNOT BE READ: too many shards are missing",
            "data\t3 MiB\t3 chunks\tlacks shards, and has NO PROTECTION left",
            "data\t3 MiB\t3 chunks\tlacks shards, and survives the loss of 1 more",
            "data\t3 MiB\t3 chunks\twhole, and survives the loss of 2",
            "work\t1 MiB to rebuild",
            "slots\t4 moving, 5 planned, 6 waiting for their release",
            "disk d1\t/srv/1\taway for 1h5m\twhy",
            "node 5e\tn1:9100\tin maintenance for 10m, until T1",
            "rate\tpaced at 2 MB/s for the deadline",
            "deadline\tT2, in 2h",
            "begin after\tnever",
            "WARNING: the deadline cannot be met",
        ];
        assert_eq!(lines(&repairing), expected);
        assert_eq!(summary(&repairing), [expected[4], expected[11]]);
    }

    #[test]
    fn a_state_that_is_not_counted_does_not_look_like_one_without_work() {
        let idle = state(json!({}));
        assert_eq!(lines(&idle)[..2], ["data\tnone on the disks", "work\tnone"]);
        assert!(summary(&idle).is_empty());
        let lines = lines(&state(json!({"counting": true})));
        assert!(lines[..2].iter().all(|line| line.contains("not known yet")));
    }
}
