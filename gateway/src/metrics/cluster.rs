//! Metrics of the metadata, the nodes and the disks.
//!
//! They come from the status of one metadata replica, usually the leader. `cairn_raft_*` shows the
//! position of this replica in the log. The state of a disk is the one that its node reported last,
//! and it is ignored after a minute. Otherwise the disks of a failed machine would stay ready
//! forever.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::NodeId;
use cairn_service::cluster::is_ready;
use cairn_telemetry::Registry;
use cairn_wire::metadata::{
    ChangeLogStatus, CheckKind, CheckProgress, ClockStatus, DiskStatus, MarkStatus, NodeStatus,
    RaftStatus, StatusAnswer, WorkStatus,
};

/// The name, the help text and the value of a gauge.
type Plain = (&'static str, &'static str, u64);

/// The gauges of a disk: ready, free and total.
const DISKS: [(&str, &str); 3] = [
    (
        "cairn_disk_ready",
        "1 if the disk is in use, 0 if it failed or its node does not report.",
    ),
    (
        "cairn_disk_free_bytes",
        "Space that clients can still fill, which is the free space without the reserve.",
    ),
    ("cairn_disk_total_bytes", "Size of the disk's file system."),
];
/// The gauges of the scrubbing of a disk: age, period, bytes left, damaged and inaccessible records.
const SCRUBS: [(&str, &str); 5] = [
    (
        "cairn_disk_scrub_age_seconds",
        "Age of the oldest unchecked data: every record was verified or written within this time.",
    ),
    (
        "cairn_disk_scrub_period_seconds",
        "Time within which every record of the disk should be verified.",
    ),
    (
        "cairn_disk_scrub_left_bytes",
        "Bytes that the current scrub pass has yet to read, or 0 between two passes.",
    ),
    (
        "cairn_disk_scrub_damaged_records",
        "Damaged records that the latest scrub pass has found so far.",
    ),
    (
        "cairn_disk_scrub_inaccessible_records",
        "Records that the latest scrub pass could not access.",
    ),
];
/// The gauges of a check: running, done and expected.
const CHECKS: [(&str, &str); 3] = [
    ("cairn_check_running", "1 while the check is under way."),
    (
        "cairn_check_done",
        "Chunks that the running check has passed, or rows for the audit.",
    ),
    (
        "cairn_check_expected",
        "What the running check has to pass in all, or 0 if that is not known.",
    ),
];
const DISK_INFO: (&str, &str) = (
    "cairn_disk_info",
    "Always 1. The labels tell where the disk is: its directory, and the address of its node.",
);
const SILENT: (&str, &str) = (
    "cairn_node_silent_seconds",
    "Time since the metadata replica last heard from the node.",
);

const HAS_LEADER: (&str, &str) = (
    "cairn_raft_has_leader",
    "1 if the metadata responds and has a leader.",
);

/// Records that the metadata does not respond. The metrics of nodes and disks keep their last
/// values.
pub(super) fn show_none(registry: &Registry) {
    let (name, help) = HAS_LEADER;
    registry.gauge(name, help, &[]).set(0);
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
    for (name, help, value) in plain {
        registry.gauge(name, help, &[]).set(shown(value));
    }
    show_checks(registry, &status.checks);
    show_nodes(registry, &status.nodes);
    show_scrubs(registry, &status.nodes);
    show_places(registry, &status.nodes, addresses);
}

fn shown(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn members(status: &StatusAnswer) -> Vec<Plain> {
    vec![
        (HAS_LEADER.0, HAS_LEADER.1, u64::from(status.leader != 0)),
        (
            "cairn_raft_voters",
            "Members of the metadata group that vote.",
            status.voters.len() as u64,
        ),
        (
            "cairn_raft_learners",
            "Members of the metadata group that do not vote.",
            status.learners.len() as u64,
        ),
    ]
}

fn raft(raft: &RaftStatus) -> [Plain; 7] {
    [
        (
            "cairn_raft_term",
            "Raft term of the metadata group.",
            raft.term,
        ),
        (
            "cairn_raft_last_index",
            "Index of the last entry in the log.",
            raft.last,
        ),
        (
            "cairn_raft_applied_index",
            "Index of the last applied entry.",
            raft.applied,
        ),
        (
            "cairn_raft_snapshot_index",
            "Index of the last entry in the newest snapshot.",
            raft.snapshot,
        ),
        (
            "cairn_raft_purged_index",
            "Index of the last entry that was removed from the log.",
            raft.purged,
        ),
        (
            "cairn_journal_segments",
            "Segment files of the journal.",
            raft.journal_segments,
        ),
        (
            "cairn_journal_groups",
            "Groups of entries written since the replica started, with one flush each.",
            raft.journal_groups,
        ),
    ]
}

fn work(work: &WorkStatus) -> [Plain; 7] {
    [
        (
            "cairn_cluster_sessions_open",
            "Open sessions of all gateways.",
            work.sessions,
        ),
        (
            "cairn_chunks_owed",
            "Suspect chunks and chunks with missing shards, which wait for repair. Counted up to 10000.",
            work.owed,
        ),
        (
            "cairn_slots_lost",
            "Slots of partitions on lost disks, whose shards are not all rebuilt yet.",
            work.lost_slots,
        ),
        (
            "cairn_chunks_condemned",
            "Condemned chunks, which wait for the end of sessions. Counted up to 10000.",
            work.condemned,
        ),
        (
            "cairn_chunks_deleting",
            "Chunks whose deletion is committed but not finished on all disks.",
            work.deleting,
        ),
        (
            "cairn_manifests_releasing",
            "Manifests of large objects that are being released.",
            work.releases,
        ),
        (
            "cairn_uploads_aborting",
            "Aborted multipart uploads that still hold parts.",
            work.uploads,
        ),
    ]
}

fn change_log(log: &ChangeLogStatus) -> [Plain; 2] {
    [
        ("cairn_changes", "Changes in the change log.", log.changes),
        (
            "cairn_change_oldest_timestamp_seconds",
            "Time of the oldest change in the change log, in Unix time.",
            log.oldest_ms / 1_000,
        ),
    ]
}

fn clock(clock: &ClockStatus) -> [Plain; 3] {
    [
        (
            "cairn_clock_suspended",
            "1 if lifecycle rules and the ends of retentions and leases wait because of the clock.",
            u64::from(clock.suspended),
        ),
        (
            "cairn_clock_refuses_writes",
            "1 if writes are refused, because they could get a wrong date.",
            u64::from(clock.refuses_writes),
        ),
        (
            "cairn_clock_store_ahead_seconds",
            "By how much the time of the store is ahead of the clock.",
            clock.ahead_ms / 1_000,
        ),
    ]
}

fn mark(mark: &MarkStatus) -> [Plain; 3] {
    [
        (
            "cairn_mark_discrepancies",
            "Discrepancies that the last metadata audit found. The log lists them.",
            mark.discrepancies,
        ),
        (
            "cairn_mark_rows",
            "Rows that the last metadata audit read.",
            mark.rows,
        ),
        (
            "cairn_mark_timestamp_seconds",
            "Time at which the last metadata audit ended, in Unix time.",
            mark.finished_ms / 1_000,
        ),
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
        for ((series, help), value) in CHECKS.into_iter().zip(values) {
            registry
                .gauge(series, help, &[("check", name)])
                .set(shown(value));
        }
    }
}

/// Updates the metrics of nodes and disks, and removes the series of those that are gone.
fn show_nodes(registry: &Registry, nodes: &[NodeStatus]) {
    let (mut named, mut held) = (BTreeSet::new(), BTreeSet::new());
    for node in nodes {
        let name = format!("{:016x}", node.node);
        let (series, help) = SILENT;
        let silent = registry.gauge(series, help, &[("node", &name)]);
        silent.set(shown(node.silent_ms / 1_000));
        for disk in node.disks.iter().filter(|disk| !disk.disk.is_empty()) {
            let id = hex(disk);
            let is_ready = is_ready(node, disk).unwrap_or_default();
            let values = [u64::from(is_ready), disk.free, disk.total];
            for ((series, help), value) in DISKS.into_iter().zip(values) {
                let labels = [("node", name.as_str()), ("disk", id.as_str())];
                registry.gauge(series, help, &labels).set(shown(value));
            }
            held.insert(vec![name.clone(), id]);
        }
        named.insert(vec![name]);
    }
    registry.retain(SILENT.0, &named);
    for (series, _) in DISKS {
        registry.retain(series, &held);
    }
}

/// Updates the metrics of scrubbing. A disk whose node does not report them has no series.
fn show_scrubs(registry: &Registry, nodes: &[NodeStatus]) {
    let mut held = BTreeSet::new();
    for node in nodes {
        let name = format!("{:016x}", node.node);
        for disk in &node.disks {
            let Some(scrub) = &disk.scrub else {
                continue;
            };
            let id = hex(disk);
            let values = [
                // The data goes on ageing while its node is silent.
                scrub.age_seconds.saturating_add(node.silent_ms / 1_000),
                scrub.period_seconds,
                scrub.left_bytes,
                scrub.damaged,
                scrub.inaccessible,
            ];
            for ((series, help), value) in SCRUBS.into_iter().zip(values) {
                let labels = [("node", name.as_str()), ("disk", id.as_str())];
                registry.gauge(series, help, &labels).set(shown(value));
            }
            held.insert(vec![name.clone(), id]);
        }
    }
    for (series, _) in SCRUBS {
        registry.retain(series, &held);
    }
}

/// Updates the places of the disks. The directory of an unreported disk is unknown.
fn show_places(registry: &Registry, nodes: &[NodeStatus], addresses: &BTreeMap<NodeId, String>) {
    let (series, help) = DISK_INFO;
    let mut held = BTreeSet::new();
    for node in nodes {
        let name = format!("{:016x}", node.node);
        let address = addresses.get(&NodeId(node.node));
        let address = address.map(String::as_str).unwrap_or_default();
        for disk in node.disks.iter().filter(|disk| !disk.disk.is_empty()) {
            let id = hex(disk);
            let labels = [
                ("node", name.as_str()),
                ("disk", id.as_str()),
                ("directory", disk.directory.as_str()),
                ("address", address),
            ];
            registry.gauge(series, help, &labels).set(1);
            held.insert(labels.map(|(_, value)| value.to_owned()).to_vec());
        }
    }
    registry.retain(series, &held);
}

fn hex(disk: &DiskStatus) -> String {
    hex::encode(&disk.disk)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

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
        for ((series, _), value) in SCRUBS.into_iter().zip([109, 200, 300, 4, 5]) {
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
    fn without_an_answer_there_is_no_leader() {
        let registry = Registry::new();
        show(&registry, &status());
        show_none(&registry);
        let text = rendered(&registry);
        assert!(text.contains("cairn_raft_has_leader 0\n"), "{text}");
        assert!(text.contains("cairn_raft_voters 3\n"), "{text}");
    }
}
