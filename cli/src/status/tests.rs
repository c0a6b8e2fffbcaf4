use cairn_api::cluster::Tolerance;
use cairn_api::diagnosis::replication_problem;
use cairn_api::states::HealthCause;
use cairn_api::status::ProblemKind;
use serde_json::{from_value, json};

use super::screen::{ScreenLine, WIDTH};
use super::*;
use crate::console::{Palette, TableRenderer};

/// A store with ten disks in each machine, of which the last `failed` have failed.
fn report(health: &str, disks: u32, failed: u32) -> StatusReport {
    let node = |n: u32| {
        json!({"id": format!("n{n}"), "address": format!("store-{n}.example.org:9100"), "zone": "",
    "roles": ["storage"], "votes": n < 3, "leads": n == 0, "silent_ms": 5})
    };
    let disk = |n: u32| {
        json!({"id": format!("d{n}"), "node": format!("n{}", n / 10), "zone": "", "partitions": 9,
    "ready": n + failed < disks, "free": 1_u64 << 43, "used": 999 << 20, "directory": format!("/mnt/disk{n}/shards")})
    };
    let mut overview =
        json!({"cluster": "c", "partitions": 9, "moving": 0, "backups": {"targets": []}});
    overview["nodes"] = (0..disks.div_ceil(10)).map(node).collect();
    overview["disks"] = (0..disks).map(disk).collect();
    let problem = |_| {
        Problem::new(
            Severity::Critical,
            "Disk failed",
            "A long\nremedy. ".repeat(15),
        )
        .with_command("cairn help")
    };
    let mut report = StatusReport {
        health: from_value(json!({"status": health, "reason": "the reason"})).unwrap(),
        problems: (0..failed).map(problem).collect(),
        overview: from_value(overview).unwrap(),
        sites: Some(Vec::new()),
        expects_https: false,
    };
    report.add_health();
    report
}

fn shown(report: &StatusReport, detail: Detail) -> String {
    let mut renderer = TableRenderer::new(Palette::Monochrome);
    let text: String = Screen::of(report, detail)
        .0
        .iter()
        .map(|line| match line {
            ScreenLine::Text(tone, text) => renderer.line(*tone, text),
            ScreenLine::Headings(headings) => renderer.begin(headings, None),
        })
        .collect();
    text + &renderer.end()
}

#[test]
fn any_store_fits_on_one_screen_with_its_failed_disks_first() {
    for (disks, failed) in [(1, 0), (1, 1), (200, 0), (200, 1), (200, 200)] {
        let report = report("degraded", disks, failed);
        let screen = shown(&report, Detail::OneScreen);
        assert!(
            screen.lines().count() <= 42 && screen.lines().all(|line| line.len() <= WIDTH),
            "{screen}"
        );
        assert_eq!(screen.contains("  failed"), failed > 0, "{screen}");
        assert_eq!(
            shown(&report, Detail::All).matches(":/mnt/disk").count(),
            disks as usize
        );
    }
}

#[test]
fn only_a_store_whose_health_check_agrees_is_healthy() {
    for health in [
        "ok",
        "degraded",
        "read-only",
        "unavailable",
        "of a later release",
    ] {
        let report = report(health, 3, 0);
        let screen = shown(&report, Detail::OneScreen);
        assert_eq!(screen.starts_with("Healthy"), health == "ok", "{screen}");
        assert_eq!(screen.contains("The reason."), health != "ok", "{screen}");
        assert_eq!(report.needs_attention(), health != "ok");
    }
}

#[test]
fn the_first_lines_promise_nothing_that_the_health_check_contradicts() {
    let mut report = report("ok", 3, 0);
    report.overview.as_mut().unwrap().cluster.tolerance = Some(Tolerance {
        summary: "The summary.".to_owned(),
        details: vec!["A detail.".to_owned()],
        ..Default::default()
    });
    let screen = shown(&report, Detail::OneScreen);
    assert!(
        screen.starts_with("Healthy. The summary.\nA detail.\n"),
        "{screen}"
    );
    report.health = from_value(json!({"status": "degraded", "cause": "less-tolerant"})).unwrap();
    assert!(!shown(&report, Detail::OneScreen).contains("The summary."));
}

/// A report whose details have this tolerance, whatever `/health` has said before.
fn with_tolerance(health: serde_json::Value, tolerance: Tolerance) -> StatusReport {
    let mut report = report("ok", 30, 0);
    report.health = from_value(health).unwrap();
    report.overview.as_mut().unwrap().cluster.tolerance = Some(tolerance);
    report.add_health();
    report
}

#[test]
fn a_machine_that_fails_after_the_health_check_is_neither_healthy_nor_online() {
    let tolerance = Tolerance {
        degraded: true,
        unreachable_nodes: vec!["n1".to_owned()],
        ..Default::default()
    };
    let report = with_tolerance(json!({"status": "ok"}), tolerance);
    let screen = shown(&report, Detail::All);
    assert!(screen.starts_with("Degraded"), "{screen}");
    assert!(report.needs_attention());
    assert!(screen.contains("0 of 10"), "{screen}");
    for line in screen.lines().filter(|line| line.starts_with("store-")) {
        let is_failed = line.starts_with("store-1");
        assert_eq!(line.contains("not responding"), is_failed, "{screen}");
        assert_eq!(line.contains("online"), !is_failed, "{screen}");
    }
    assert_eq!(screen.matches("not responding").count(), 11, "{screen}");
}

#[test]
fn a_bad_health_check_is_repeated_if_the_details_contradict_it() {
    for (status, cause, degraded, is_outdated) in [
        ("unavailable", "other", true, true),
        ("degraded", "less-tolerant", false, true),
        ("degraded", "less-tolerant", true, false),
        ("degraded", "other", false, false),
        ("read-only", "disks-full", false, false),
        ("ok", "", false, false),
    ] {
        let tolerance = Tolerance {
            degraded,
            ..Default::default()
        };
        let mut report = with_tolerance(json!({"status": status, "cause": cause}), tolerance);
        assert_eq!(report.is_health_outdated(), is_outdated, "{cause}");
        report.overview = None;
        assert!(!report.is_health_outdated(), "{cause}");
    }
}

#[test]
fn a_degraded_store_says_when_it_also_refuses_writes() {
    let mut report = report("degraded", 6, 3);
    assert!(!shown(&report, Detail::All).contains("Writes are refused"));
    report.health.write_error = Some("too few disks".to_owned());
    report.add_health();
    assert!(shown(&report, Detail::OneScreen).contains("Writes are refused"));
}

#[test]
fn a_store_that_takes_some_writes_is_not_called_read_only() {
    for (cause, verdict, title) in [
        (None, "Read-only", "Writes are refused"),
        (
            Some("too-few-disks"),
            "Uploads restricted",
            "Uploads of 64 KiB or more are refused",
        ),
        (
            Some("metadata-nearly-full"),
            "Uploads restricted",
            "Uploads of up to 4 KiB are refused",
        ),
        (
            Some("metadata-full"),
            "Uploads restricted",
            "Uploads are refused",
        ),
    ] {
        let health = json!({"status": "read-only", "reason": "why", "write_cause": cause});
        let report = with_tolerance(health, Tolerance::default());
        assert!(
            shown(&report, Detail::All).starts_with(verdict),
            "{cause:?}"
        );
        assert_eq!(report.problems[0].title, title);
    }
}

#[test]
fn a_full_store_is_one_problem_with_a_command_even_before_the_disks_report() {
    let explained = ProblemKind::Space
        .problem(Severity::Warning, "Low on free space: /mnt/a", "The cause.")
        .with_command("cairn du s3://photos");
    for (problems, command) in [
        (vec![], "cairn admin space"),
        (vec![explained], "cairn du s3://photos"),
    ] {
        let mut report = report("read-only", 6, 0);
        report.health.write_cause = Some(HealthCause::DisksFull);
        report.problems = problems;
        report.add_health();
        let [only] = report.problems.as_slice() else {
            panic!("{:?}", report.problems)
        };
        assert_eq!(
            (only.severity, only.command.as_deref()),
            (Severity::Critical, Some(command))
        );
    }
}

#[test]
fn a_shard_that_a_move_has_delayed_raises_no_alarm_unless_a_disk_is_missing() {
    let needs_attention = |moving_slots: u32, warning: Option<&str>, ready: bool| {
        let mut report = report("ok", 3, 0);
        report.health =
            from_value(json!({"status": "degraded", "cause": "less-tolerant", "warning": warning}))
                .unwrap();
        let cluster = &mut report.overview.as_mut().unwrap().cluster;
        cluster.repair = Some(cairn_api::repair::Repair {
            moving_slots,
            ..Default::default()
        });
        cluster.disks[0].ready = Some(ready);
        report.add_health();
        report.needs_attention()
    };
    assert!(!needs_attention(1, Some("lacks shards"), true));
    assert!(needs_attention(0, Some("lacks shards"), true));
    assert!(needs_attention(1, None, true));
    assert!(needs_attention(1, Some("lacks shards"), false));
}

#[test]
fn the_free_space_of_a_machine_counts_a_shared_device_once() {
    let mut report = report("ok", 3, 0);
    assert!(shown(&report, Detail::All).contains("24 TiB"));
    for disk in &mut report.overview.as_mut().unwrap().cluster.disks[..2] {
        disk.shared_device = Some("8:1".to_owned());
    }
    assert!(shown(&report, Detail::All).contains("16 TiB"));
}

#[test]
fn replication_that_waits_or_has_failed_is_a_problem() {
    let advice = |problem: Option<&str>, failures: u64| {
        let rule = json!({"bucket": "b", "rule": "r", "destination": "d", "enabled": true, "lag_seconds": 9, "failures": failures,
    "copied_versions": 0, "copied_bytes": 0, "versions_per_second": 0, "bytes_per_second": 0, "problem": problem});
        replication_problem(&from_value(rule).unwrap())?.command
    };
    assert_eq!(advice(None, 0), None);
    assert_eq!(
        advice(Some("offline"), 0).unwrap(),
        "cairn admin replication show b"
    );
    assert_eq!(
        advice(None, 2).unwrap(),
        "cairn admin replication failures b"
    );
}
