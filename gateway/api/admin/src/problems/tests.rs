use cairn_api::repair::Repair;
use cairn_api::status::Severity;
use serde_json::{Value, json};

use super::*;

/// Ten machines with twenty disks each.
fn problems_after(change: impl FnOnce(&mut Value)) -> Vec<Problem> {
    let node = |n| {
        json!({"id": format!("n{n}"), "address": format!("m{n}:9100"), "zone": "", "roles": ["storage"],
"votes": false, "leads": false, "silent_ms": 5})
    };
    let disk = |n| {
        json!({"id": format!("d{n}"), "node": format!("n{}", n / 20), "zone": "", "partitions": 9, "ready": true,
"free": 50, "total": 100, "directory": format!("/mnt/{}/shards", n % 20)})
    };
    let mut overview = json!({"cluster": "c", "coding": "4+2", "partitions": 9, "moving": 0, "backups": {"targets": []}});
    overview["nodes"] = (0..10).map(node).collect();
    overview["disks"] = (0..200_u32).map(disk).collect();
    change(&mut overview);
    find(&serde_json::from_value(overview).unwrap(), None)
}

fn commands(problems: &[Problem]) -> Vec<&str> {
    problems
        .iter()
        .map(|problem| problem.command.as_deref().unwrap_or("-"))
        .collect()
}

#[test]
fn one_cause_makes_one_problem() {
    assert_eq!(problems_after(|_| ()), []);
    let found = problems_after(|store| {
        store["nodes"][1]["silent_ms"] = json!(90_000);
        (20..40).for_each(|disk| store["disks"][disk]["ready"] = Value::Null);
        (100..200).for_each(|disk| store["disks"][disk]["free"] = json!(3));
        store["disks"][43]["ready"] = json!(false);
        store["faults"] = json!([{"node": "n2", "address": "", "kind": "shard-disk", "part": "/mnt/3", "problem": "", "remedy": "", "warning": ""}]);
    });
    assert_eq!(
        commands(&found),
        [
            "cairn admin node lost m1",
            "cairn admin disk lost m2:/mnt/3",
            "-"
        ]
    );
}

#[test]
fn an_advised_command_names_exactly_one_disk_in_one_word() {
    let found = problems_after(|store| {
        for (disk, directory) in [(0, "/mnt/5"), (1, "/mnt/a b; reboot")] {
            store["disks"][disk]["ready"] = json!(false);
            store["disks"][disk]["directory"] = json!(directory);
        }
    });
    assert_eq!(
        commands(&found),
        [
            "cairn admin disk lost m0:/mnt/5@d0",
            "cairn admin disk lost d1"
        ]
    );
}

fn kinds(problems: &[Problem]) -> Vec<(ProblemKind, Severity)> {
    problems
        .iter()
        .map(|problem| (problem.kind, problem.severity))
        .collect()
}

fn fault(kind: &str, (cause, problem): (Option<&str>, &str)) -> Value {
    json!({"node": "n0", "address": "", "kind": kind, "cause": cause, "part": "/mnt/3", "problem": problem, "remedy": "Mount the disk", "warning": ""})
}

/// The text is the same for all causes, so nothing can be decided by it.
fn repair(cause: RepairCause, disk: Option<&str>) -> Value {
    let warning = RepairWarning {
        cause,
        disk: disk.map(str::to_owned),
        text: "No slot can move to d7".to_owned(),
    };
    json!(Repair {
        warning_details: vec![warning],
        moving_slots: 1,
        ..Repair::default()
    })
}

#[test]
fn the_faults_of_one_directory_make_one_problem() {
    let no_copy = (
        Some("missing-copy"),
        "the metadata is in 2 of 3 directories",
    );
    let out_of_service = (None, "this voter does not count");
    let after = |ready: bool, leaving: Option<&str>, metadata| {
        problems_after(|store| {
            store["disks"][3]["ready"] = json!(ready);
            store["disks"][3]["leaving"] = json!(leaving);
            store["faults"] = json!([
                fault("metadata-disk", metadata),
                fault("shard-disk", (None, "it hangs"))
            ]);
        })
    };
    let (failed, lost) = (
        (ProblemKind::DiskFailed, Critical),
        (ProblemKind::DiskLost, Warning),
    );
    let faulty = (ProblemKind::FaultyPart, Critical);
    for leaving in [None, Some("leaving")] {
        let found = after(false, leaving, no_copy);
        assert_eq!(kinds(&found), [failed]);
        assert!(found[0].text.contains("2 of 3") && !found[0].text.contains("Mount the disk"));
    }
    assert!(
        after(false, None, out_of_service)[0]
            .text
            .contains("does not count")
    );
    assert_eq!(kinds(&after(true, None, no_copy)), [faulty]);
    assert_eq!(kinds(&after(false, Some("lost"), no_copy)), [lost]);
    assert_eq!(
        kinds(&after(false, Some("lost"), out_of_service)),
        [faulty, lost]
    );
}

#[test]
fn a_failed_ssd_is_one_problem_that_blames_no_data_disk() {
    let found = problems_after(|store| {
        store["faults"] = json!([
            fault("metadata-disk", (Some("missing-copy"), "no --metadata-dir")),
            fault("shard-disk", (None, "no --index-dir"))
        ]);
        (0..2).for_each(|fault| store["faults"][fault]["part"] = json!("/mnt/ssd"));
    });
    assert_eq!(commands(&found), ["-"]);
    let Problem { title, text, .. } = &found[0];
    assert!(title.contains("/mnt/ssd"), "{title}");
    assert!(text.contains("--index-dir") && text.contains("--metadata-dir"));
}

#[test]
fn only_a_machine_on_which_nothing_depends_counts_as_joining() {
    let after = |partitions: u32, votes: bool| {
        kinds(&problems_after(|store| {
            store["nodes"][0]["silent_ms"] = json!(90_000);
            store["nodes"][0]["votes"] = json!(votes);
            for disk in 0..20 {
                store["disks"][disk]["ready"] = Value::Null;
                store["disks"][disk]["directory"] = Value::Null;
                store["disks"][disk]["partitions"] = json!(partitions);
            }
        }))
    };
    assert_eq!(after(0, false), [(ProblemKind::MachineJoining, Notice)]);
    assert_eq!(after(0, true), [(ProblemKind::MachineOffline, Critical)]);
    assert_eq!(after(1, false), [(ProblemKind::MachineOffline, Critical)]);
}

#[test]
fn a_lost_machine_stands_for_its_disks() {
    let found = problems_after(|store| {
        store["nodes"][0]["roles"] = json!([]);
        (0..20).for_each(|disk| store["disks"][disk]["leaving"] = json!("lost"));
    });
    assert_eq!(kinds(&found), [(ProblemKind::DiskLost, Warning)]);
}

#[test]
fn a_move_raises_an_alarm_only_if_something_holds_it_up() {
    let after = |cause| problems_after(|store| store["repair"] = repair(cause, Some("d7")));
    assert_eq!(after(RepairCause::AwaitsUploads), []);
    for (cause, kind, severity) in [
        (
            RepairCause::DiskSizesUnknown,
            ProblemKind::DataMovement,
            Notice,
        ),
        (RepairCause::Other, ProblemKind::Repair, Warning),
        (RepairCause::Unreadable, ProblemKind::Repair, Critical),
        (RepairCause::MetadataNearlyFull, ProblemKind::Space, Warning),
    ] {
        assert_eq!(kinds(&after(cause)), [(kind, severity)]);
    }
    assert_eq!(
        after(RepairCause::Other)[0].title,
        "No slot can move to m0:/mnt/7"
    );
}

#[test]
fn problems_that_end_by_themselves_or_need_a_report_advise_no_change() {
    let found = problems_after(|store| {
        store["nodes"][0]["silent_ms"] = json!(90_000);
        store["nodes"][0]["address"] = json!("m1:9100");
        store["disks"][150]["rollback"] = json!("stale");
        store["repair"] = repair(RepairCause::Other, Some("d150"));
        store["mark"] = json!({"finished_ms": 1, "took_ms": 1, "rows": 9, "discrepancies": 1});
        store["backups"] = Value::Null;
    });
    assert_eq!(
        kinds(&found),
        [
            (ProblemKind::AuditFailed, Critical),
            (ProblemKind::MachineReplaced, Warning),
            (ProblemKind::DiskStale, Warning),
            (ProblemKind::BackupsUnknown, Warning),
        ]
    );
    // Without arguments, this command only shows the targets, or why they cannot be read.
    assert_eq!(commands(&found), ["-", "-", "-", "cairn backup schedule"]);
}

#[test]
fn little_free_space_is_one_problem() {
    let found =
        problems_after(|store| (0..200).for_each(|disk| store["disks"][disk]["free"] = json!(3)));
    assert_eq!(kinds(&found), [(ProblemKind::Space, Warning)]);
}

#[test]
fn the_open_segments_of_a_filled_disk_are_no_space_while_the_metadata_is_full() {
    let found = problems_after(|store| {
        store["disks"][3]["condition"] = json!("filled");
        store["repair"] = repair(RepairCause::MetadataFull, None);
    });
    let is_space = |problem: &&Problem| problem.kind == ProblemKind::Space;
    let text = &found.iter().find(is_space).unwrap().text;
    assert!(text.contains("metadata is full, so no space"), "{text}");
}
