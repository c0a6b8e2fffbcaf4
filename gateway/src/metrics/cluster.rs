//! Metrics of the metadata, the nodes and the disks.
//!
//! They come from the status of one metadata replica, usually the leader. `cairn_raft_*` shows the
//! position of this replica in the log. The state of a disk is the one that its node reported last,
//! and it is ignored after a minute. Otherwise the disks of a failed machine would stay ready
//! forever.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::NodeId;
use cairn_service::cluster::is_ready;
use cairn_telemetry::{Gauge, Metric, Registry, catalog};
use cairn_wire::metadata::{
    ChangeLogStatus, CheckKind, CheckProgress, ClockStatus, MarkStatus, RaftStatus, Rollback,
    StatusAnswer, WorkStatus,
};
use cairn_wire::rollbacks::disks_in;

use super::{node_labels, replace, shown};

/// A gauge without labels, and its value.
type Plain = (Metric<Gauge, 0>, u64);

/// The gauges of a disk: ready, stale, free and total.
const DISKS: [Metric<Gauge, 2>; 4] = [
    catalog::DISK_READY,
    catalog::DISK_STALE,
    catalog::DISK_FREE_BYTES,
    catalog::DISK_TOTAL_BYTES,
];
/// The gauges of the scrubbing of a disk: age, period, bytes left, damaged and inaccessible records.
const SCRUBS: [Metric<Gauge, 2>; 5] = [
    catalog::DISK_SCRUB_AGE_SECONDS,
    catalog::DISK_SCRUB_PERIOD_SECONDS,
    catalog::DISK_SCRUB_LEFT_BYTES,
    catalog::DISK_SCRUB_DAMAGED_RECORDS,
    catalog::DISK_SCRUB_INACCESSIBLE_RECORDS,
];
/// The gauges of a check: running, done and expected.
const CHECKS: [Metric<Gauge, 1>; 3] = [
    catalog::CHECK_RUNNING,
    catalog::CHECK_DONE,
    catalog::CHECK_EXPECTED,
];

/// Records that the metadata does not respond. The metrics of nodes and disks keep their last
/// values.
pub(super) fn show_none(registry: &Registry) {
    catalog::RAFT_HAS_LEADER.series(registry, []).set(0);
}

/// Updates the metrics from a status. Values that are missing in it stay as they are.
pub(super) fn show(
    registry: &Registry,
    status: &StatusAnswer,
    addresses: &BTreeMap<NodeId, String>,
) {
    let mut plain = members(status);
    plain.extend(status.raft.as_ref().into_iter().flat_map(raft));
    plain.extend(status.work.as_ref().into_iter().flat_map(work));
    plain.extend(status.change_log.as_ref().into_iter().flat_map(change_log));
    plain.extend(status.clock.as_ref().into_iter().flat_map(clock));
    // A voter begins its first audit an hour after its start. Until then the previous result
    // stays, with its time.
    plain.extend(status.mark.as_ref().into_iter().flat_map(mark));
    for (metric, value) in plain {
        metric.series(registry, []).set(shown(value));
    }
    show_checks(registry, &status.checks);
    show_nodes(registry, status, addresses);
}

fn members(status: &StatusAnswer) -> Vec<Plain> {
    let can_commit = status.leader != 0 && !status.commits_stalled;
    vec![
        (catalog::RAFT_HAS_LEADER, u64::from(can_commit)),
        (catalog::RAFT_VOTERS, status.voters.len() as u64),
        (catalog::RAFT_LEARNERS, status.learners.len() as u64),
    ]
}

fn raft(raft: &RaftStatus) -> [Plain; 7] {
    [
        (catalog::RAFT_TERM, raft.term),
        (catalog::RAFT_LAST_INDEX, raft.last),
        (catalog::RAFT_APPLIED_INDEX, raft.applied),
        (catalog::RAFT_SNAPSHOT_INDEX, raft.snapshot),
        (catalog::RAFT_PURGED_INDEX, raft.purged),
        (catalog::JOURNAL_SEGMENTS, raft.journal_segments),
        (catalog::JOURNAL_GROUPS, raft.journal_groups),
    ]
}

fn work(work: &WorkStatus) -> [Plain; 7] {
    [
        (catalog::CLUSTER_SESSIONS_OPEN, work.sessions),
        (catalog::CHUNKS_OWED, work.owed),
        (catalog::SLOTS_LOST, work.lost_slots),
        (catalog::CHUNKS_CONDEMNED, work.condemned),
        (catalog::CHUNKS_DELETING, work.deleting),
        (catalog::MANIFESTS_RELEASING, work.releases),
        (catalog::UPLOADS_ABORTING, work.uploads),
    ]
}

fn change_log(log: &ChangeLogStatus) -> [Plain; 2] {
    [
        (catalog::CHANGES, log.changes),
        (
            catalog::CHANGE_OLDEST_TIMESTAMP_SECONDS,
            log.oldest_ms / 1_000,
        ),
    ]
}

fn clock(clock: &ClockStatus) -> [Plain; 3] {
    [
        (catalog::CLOCK_SUSPENDED, u64::from(clock.suspended)),
        (
            catalog::CLOCK_REFUSES_WRITES,
            u64::from(clock.refuses_writes),
        ),
        (catalog::CLOCK_STORE_AHEAD_SECONDS, clock.ahead_ms / 1_000),
    ]
}

fn mark(mark: &MarkStatus) -> [Plain; 3] {
    [
        (catalog::MARK_DISCREPANCIES, mark.discrepancies),
        (catalog::MARK_ROWS, mark.rows),
        (catalog::MARK_TIMESTAMP_SECONDS, mark.finished_ms / 1_000),
    ]
}

fn show_checks(registry: &Registry, checks: &[CheckProgress]) {
    for (kind, name) in [
        (CheckKind::Disk, "crash"),
        (CheckKind::Restore, "restore"),
        (CheckKind::Successors, "recoded"),
        (CheckKind::Orphans, "orphans"),
        (CheckKind::Audit, "audit"),
    ] {
        let running = checks.iter().find(|check| check.kind() == kind);
        let values = running.map_or([0; 3], |check| [1, check.done, check.total]);
        for (metric, value) in CHECKS.into_iter().zip(values) {
            metric.series(registry, [name]).set(shown(value));
        }
    }
}

/// Replaces the series of nodes and disks. A disk whose node does not report its scrub has no series for that.
fn show_nodes(registry: &Registry, status: &StatusAnswer, addresses: &BTreeMap<NodeId, String>) {
    let stale: BTreeSet<_> = disks_in(&status.rollbacks, Rollback::Stale).collect();
    let (mut silences, mut places) = (Vec::new(), Vec::new());
    let (mut disks, mut scrubs) = (Vec::new(), Vec::new());
    for node in &status.nodes {
        let [name, address] = node_labels(node.node, addresses);
        silences.push(([name.clone()], node.silent_ms / 1_000));
        for disk in &node.disks {
            let id = hex::encode(&disk.disk);
            if let Some(scrub) = &disk.scrub {
                let values = [
                    // The data goes on ageing while its node is silent.
                    scrub.age_seconds.saturating_add(node.silent_ms / 1_000),
                    scrub.period_seconds,
                    scrub.left_bytes,
                    scrub.damaged,
                    scrub.inaccessible,
                ];
                scrubs.push(([name.clone(), id.clone()], values));
            }
            if !disk.disk.is_empty() {
                let is_ready = is_ready(node, disk).unwrap_or_default();
                let is_stale = stale.contains(&disk.disk);
                let values = [is_ready.into(), is_stale.into(), disk.free, disk.total];
                disks.push(([name.clone(), id.clone()], values));
                let place = [&name, &id, &disk.directory, &address];
                places.push((place.map(String::clone), 1));
            }
        }
    }
    replace(registry, &catalog::NODE_SILENT_SECONDS, silences);
    replace(registry, &catalog::DISK_INFO, places);
    replace_each(registry, DISKS, &disks);
    replace_each(registry, SCRUBS, &scrubs);
}

/// Replaces the series of several metrics. Each row has the labels of a disk, and a value for each metric.
fn replace_each<const N: usize>(
    registry: &Registry,
    metrics: [Metric<Gauge, 2>; N],
    rows: &[([String; 2], [u64; N])],
) {
    for (column, metric) in metrics.iter().enumerate() {
        let rows = rows.iter();
        let series = rows.filter_map(|(labels, row)| Some((labels.clone(), *row.get(column)?)));
        replace(registry, metric, series);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_wire::metadata::{DiskStatus, NodeStatus};

    use super::*;

    fn show(registry: &Registry, status: &StatusAnswer) {
        let addresses = [(NodeId(0x2a), "10.0.0.7:9100".to_owned())];
        super::show(registry, status, &addresses.into());
    }

    fn rendered(registry: &Registry) -> String {
        cairn_telemetry::prometheus::render(registry)
    }

    fn status() -> StatusAnswer {
        let disk = |id: u8, ready| DiskStatus {
            disk: Bytes::copy_from_slice(&[id; 16]),
            free: 5,
            total: 9,
            ready,
            directory: format!("/srv/{id}"),
            ..DiskStatus::default()
        };
        StatusAnswer {
            nodes: vec![NodeStatus {
                node: 0x2a,
                silent_ms: 9_500,
                disks: vec![disk(1, true), disk(2, false), DiskStatus::default()],
            }],
            voters: vec![1, 2, 3],
            leader: 2,
            raft: Some(RaftStatus {
                term: 4,
                last: 10,
                applied: 9,
                ..RaftStatus::default()
            }),
            work: Some(WorkStatus {
                owed: 7,
                lost_slots: 5,
                ..WorkStatus::default()
            }),
            mark: Some(MarkStatus {
                finished_ms: 5_999,
                discrepancies: 2,
                ..MarkStatus::default()
            }),
            change_log: Some(ChangeLogStatus {
                changes: 8,
                oldest_ms: 3_000,
                bytes: 0,
            }),
            ..StatusAnswer::default()
        }
    }

    #[test]
    fn everything_a_replica_says_is_a_series() {
        let registry = Registry::new();
        show(&registry, &status());
        let text = rendered(&registry);
        let one = "01".repeat(16);
        let two = "02".repeat(16);
        for line in [
            "cairn_raft_has_leader 1".to_owned(),
            "cairn_raft_voters 3".to_owned(),
            "cairn_raft_learners 0".to_owned(),
            "cairn_raft_term 4".to_owned(),
            "cairn_raft_last_index 10".to_owned(),
            "cairn_raft_applied_index 9".to_owned(),
            "cairn_chunks_owed 7".to_owned(),
            "cairn_slots_lost 5".to_owned(),
            "cairn_changes 8".to_owned(),
            "cairn_change_oldest_timestamp_seconds 3".to_owned(),
            "cairn_mark_discrepancies 2".to_owned(),
            "cairn_mark_timestamp_seconds 5".to_owned(),
            "cairn_node_silent_seconds{node=\"000000000000002a\"} 9".to_owned(),
            format!("cairn_disk_ready{{node=\"000000000000002a\",disk=\"{one}\"}} 1"),
            format!("cairn_disk_ready{{node=\"000000000000002a\",disk=\"{two}\"}} 0"),
            format!("cairn_disk_free_bytes{{node=\"000000000000002a\",disk=\"{one}\"}} 5"),
            format!("cairn_disk_total_bytes{{node=\"000000000000002a\",disk=\"{two}\"}} 9"),
            format!(
                "cairn_disk_info{{node=\"000000000000002a\",disk=\"{two}\",directory=\"/srv/2\",address=\"10.0.0.7:9100\"}} 1"
            ),
        ] {
            assert!(text.lines().any(|seen| seen == line), "{line}: {text}");
        }
        let disks = text
            .lines()
            .filter(|line| line.starts_with("cairn_disk_ready{"));
        assert_eq!(disks.count(), 2, "one that could not be opened has no name");
    }

    #[test]
    fn only_disks_that_report_their_scrub_have_its_series() {
        let registry = Registry::new();
        let mut reported = status();
        reported.nodes[0].disks[0].scrub = Some(cairn_wire::metadata::ScrubStatus {
            age_seconds: 100,
            period_seconds: 200,
            left_bytes: 300,
            damaged: 4,
            inaccessible: 5,
        });
        show(&registry, &reported);
        let text = rendered(&registry);
        let labels = format!("{{node=\"000000000000002a\",disk=\"{}\"}}", "01".repeat(16));
        for (metric, value) in SCRUBS.into_iter().zip([109, 200, 300, 4, 5]) {
            let series = metric.name();
            assert!(
                text.contains(&format!("{series}{labels} {value}\n")),
                "{text}"
            );
        }
        show(&registry, &status());
        assert!(!rendered(&registry).contains("cairn_disk_scrub_age_seconds{"));
    }

    #[test]
    fn nodes_that_are_gone_are_removed_and_the_audit_stays() {
        let registry = Registry::new();
        show(&registry, &status());
        show(&registry, &StatusAnswer::default());
        let text = rendered(&registry);
        let series = |name: &str| text.lines().filter(|line| line.starts_with(name)).count();
        assert_eq!(series("cairn_disk_ready{"), 0, "{text}");
        assert_eq!(series("cairn_disk_info{"), 0, "{text}");
        assert_eq!(series("cairn_node_silent_seconds{"), 0, "{text}");
        assert!(text.contains("cairn_raft_has_leader 0\n"), "{text}");
        assert!(text.contains("cairn_mark_discrepancies 2\n"), "{text}");
    }

    #[test]
    fn disks_of_a_silent_node_are_not_ready() {
        let registry = Registry::new();
        let mut status = status();
        show(&registry, &status);
        assert!(rendered(&registry).contains("\"} 1\n"));
        status.nodes[0].silent_ms = 60_001;
        show(&registry, &status);
        let text = rendered(&registry);
        let ready = text
            .lines()
            .filter(|line| line.starts_with("cairn_disk_ready{"));
        let out = ready.filter(|line| line.ends_with(" 0"));
        assert_eq!(out.count(), 2, "{text}");
    }

    #[test]
    fn a_leader_that_cannot_commit_is_none() {
        let (registry, mut status) = (Registry::new(), status());
        status.commits_stalled = true;
        show(&registry, &status);
        assert!(rendered(&registry).contains("cairn_raft_has_leader 0\n"));
    }

    #[test]
    fn without_an_answer_there_is_no_leader() {
        let registry = Registry::new();
        show(&registry, &status());
        show_none(&registry);
        let text = rendered(&registry);
        assert!(text.contains("cairn_raft_has_leader 0\n"), "{text}");
        assert!(text.contains("cairn_raft_voters 3\n"), "{text}");
    }
}
