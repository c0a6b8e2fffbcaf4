//! The last status report of every node, for operators and metrics.
//!
//! The reports are in the memory of this replica only. These decisions depend on them: the weights of the disks, which
//! disks are rechecked after a crash, which are emptied because they are away, and after a restore how long deletion
//! stays frozen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{DiskId, limits};
use cairn_wire::metadata::{
    Disk, DiskCondition, DiskKind, DiskStatus, Node, NodeStatus, StatusAnswer,
};
use cairn_world::lock;

use crate::raft::{Member, Members};
use cairn_maintenance::disk_health::{HealthMap, HeardDisks};
use cairn_maintenance::pace::millis;
use cairn_maintenance::placement::disk_id;
use cairn_maintenance::replica::ReportedRoom;

/// How long a report is kept.
const REPORT_KEPT: Duration = Duration::from_secs(24 * 3_600);
/// How long a new replica waits for reports before it lists a node as silent. A node that has reported is silent
/// after the same time.
const GRACE: Duration = Duration::from_millis(limits::NODE_SILENT_MS);

#[derive(Clone, Debug)]
struct Report {
    at: Duration,
    disks: Vec<DiskStatus>,
    /// Whether the node has said since that it stops. It then counts as silent at once.
    has_stopped: bool,
}

impl Report {
    fn silent_for(&self, now: Duration) -> Duration {
        let silent = now.saturating_sub(self.at);
        if self.has_stopped {
            silent.max(GRACE + Duration::from_millis(1))
        } else {
            silent
        }
    }
}

/// The last report of every node.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    since: Duration,
    last: Mutex<BTreeMap<u64, Report>>,
    heard: Mutex<HeardDisks>,
}

impl Reports {
    /// Creates an empty list at `now` of the monotonic clock.
    pub(crate) fn new(now: Duration) -> Self {
        Self {
            since: now,
            last: Mutex::default(),
            heard: Mutex::new(HeardDisks::new(now)),
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<u64, Report>> {
        lock(&self.last)
    }

    /// Notes the status of the disks of `node`.
    pub(crate) fn note(&self, node: u64, disks: Vec<DiskStatus>, now: Duration) {
        let mut all = self.all();
        all.retain(|_, report| now.saturating_sub(report.at) < REPORT_KEPT);
        if all.len() < limits::NODES_MAX || all.contains_key(&node) {
            lock(&self.heard).note(&disks, now);
            let report = Report {
                at: now,
                disks,
                has_stopped: false,
            };
            all.insert(node, report);
        }
    }

    /// Whether all `disks` of `node` work, and differ from its last report at most in their figures.
    pub(crate) fn is_routine(&self, node: u64, disks: &[DiskStatus]) -> bool {
        let state = |one: &DiskStatus| (one.disk.clone(), one.fenced, one.doubt, one.kind);
        let works = |one: &DiskStatus| {
            one.ready && !one.is_unconfirmed && one.condition() == DiskCondition::Normal
        };
        let is_same = |last: &Report| last.disks.iter().map(state).eq(disks.iter().map(state));
        disks.iter().all(works) && self.all().get(&node).is_some_and(is_same)
    }

    /// Notes the last heartbeat of `node`. It counts as a report that leaves out all disks.
    pub(crate) fn note_stopped(&self, node: u64, now: Duration) {
        if let Some(report) = self.all().get_mut(&node) {
            (report.at, report.has_stopped) = (now, true);
        }
    }

    /// Drops the reports of silent nodes that are not among the `members`, so that a removed node raises no alert. A single
    /// server has no list of members.
    pub(crate) fn forget_removed(&self, members: &[Node], now: Duration) {
        if members.is_empty() {
            return;
        }
        let members: BTreeSet<u64> = members.iter().map(|member| member.node).collect();
        self.all()
            .retain(|node, report| members.contains(node) || report.silent_for(now) < GRACE);
    }

    /// Whether all `nodes` have reported after `moment`.
    pub(crate) fn have_all_since(&self, nodes: &BTreeSet<u64>, moment: Duration) -> bool {
        let all = self.all();
        let has_reported = |node| all.get(node).is_some_and(|report| report.at > moment);
        nodes.iter().all(has_reported)
    }

    /// The reports that have arrived after `moment`.
    pub(crate) fn since(&self, moment: Duration) -> BTreeMap<u64, Vec<DiskStatus>> {
        let all = self.all();
        let new = all
            .iter()
            .filter(|(_, report)| report.at > moment && !report.has_stopped);
        new.map(|(node, report)| (*node, report.disks.clone()))
            .collect()
    }

    /// The state of each of these disks.
    pub(crate) fn health(&self, disks: &[Disk], now: Duration) -> HealthMap {
        let all = self.all();
        let reported_at = |node: u64| all.get(&node).map(|report| report.at);
        lock(&self.heard).health(disks, reported_at, now)
    }

    /// The disks that may have lost shards, each with the `doubt` that its node has reported. After another crash the
    /// disk has another number.
    pub(crate) fn doubts(&self) -> BTreeMap<DiskId, u64> {
        self.by_disk(|status| (status.doubt != 0 && status.ready).then_some(status.doubt))
    }

    /// The disks that were ready in the last reports of their nodes.
    pub(crate) fn ready(&self) -> BTreeSet<DiskId> {
        self.by_disk(|status| status.ready.then_some(()))
            .into_keys()
            .collect()
    }

    /// The fence of each disk, as last reported.
    pub(crate) fn fences(&self) -> BTreeMap<DiskId, u32> {
        self.by_disk(|status| Some(status.fenced))
    }

    /// The bytes that clients can write now. Garbage that waits for its compaction is not among them.
    pub(crate) fn writable(&self) -> BTreeMap<DiskId, u64> {
        self.by_disk(|status| Some(status.free))
    }

    /// The kinds that the nodes have detected for their open disks.
    pub(crate) fn kinds(&self) -> BTreeMap<DiskId, DiskKind> {
        self.by_disk(|status| status.ready.then(|| status.kind()))
    }

    /// The room of the disks that are ready and have reported lately.
    pub(crate) fn rooms(&self, now: Duration) -> BTreeMap<Bytes, ReportedRoom> {
        let all = self.all();
        let recent = (all.values()).filter(|report| report.silent_for(now) < GRACE);
        let disks = recent.flat_map(|report| &report.disks);
        let room = |status: &DiskStatus| ReportedRoom {
            usable: status.usable,
            used: status.used,
        };
        disks
            .filter(|status| status.ready && status.usable != 0)
            .map(|status| (status.disk.clone(), room(status)))
            .collect()
    }

    fn by_disk<T>(&self, read: impl Fn(&DiskStatus) -> Option<T>) -> BTreeMap<DiskId, T> {
        let all = self.all();
        let disks = all.values().flat_map(|report| &report.disks);
        let entry = |status: &DiskStatus| Some((disk_id(&status.disk)?, read(status)?));
        disks.filter_map(entry).collect()
    }

    /// The status of all nodes, the members of the Raft group, and those of the cluster's `disks` that no node has
    /// reported.
    pub(crate) fn answer(
        &self,
        members: Members,
        leader: Option<u64>,
        disks: &[Disk],
        now: Duration,
    ) -> StatusAnswer {
        let ids = |members: Vec<Member>| members.into_iter().map(|member| member.id).collect();
        let node = |(node, report): (&u64, &Report)| NodeStatus {
            node: *node,
            silent_ms: millis(report.silent_for(now)),
            disks: report.disks.clone(),
        };
        let mut nodes: Vec<NodeStatus> = self.all().iter().map(node).collect();
        add_unreported(&mut nodes, disks, now.saturating_sub(self.since));
        StatusAnswer {
            nodes,
            voters: ids(members.voters),
            learners: ids(members.learners),
            leader: leader.unwrap_or_default(),
            ..StatusAnswer::default()
        }
    }
}

/// Adds the disks that no node has reported. A dead disk or node must stay in the list, also after a restart of this
/// replica.
fn add_unreported(nodes: &mut Vec<NodeStatus>, disks: &[Disk], waited: Duration) {
    let all = nodes.iter().flat_map(|node| &node.disks);
    let reported: BTreeSet<Bytes> = all.map(|status| status.disk.clone()).collect();
    let unreported = disks.iter().filter(|disk| !reported.contains(&disk.disk));
    for disk in unreported.clone() {
        let mut status = DiskStatus {
            disk: disk.disk.clone(),
            detail: "no node reports this disk".to_owned(),
            ..DiskStatus::default()
        };
        if let Some(node) = nodes.iter().find(|node| node.node == disk.node) {
            let of_node = unreported.clone().filter(|other| other.node == disk.node);
            locate(&mut status, node, of_node.count());
        }
        match nodes.iter_mut().find(|node| node.node == disk.node) {
            Some(node) => node.disks.push(status),
            None if waited >= GRACE => nodes.push(NodeStatus {
                node: disk.node,
                silent_ms: millis(waited),
                disks: vec![status],
            }),
            None => {}
        }
    }
}

/// Adds the directory to the status of one of the `unreported` disks of a node. The node reports the directories that it
/// has left out, but cannot know which disk is in which.
fn locate(status: &mut DiskStatus, node: &NodeStatus, unreported: usize) {
    let is_left_out =
        |row: &&DiskStatus| row.disk.is_empty() && row.condition() == DiskCondition::LeftOut;
    let left_out: Vec<&DiskStatus> = node.disks.iter().filter(is_left_out).collect();
    match left_out.as_slice() {
        [] => {}
        [only] if unreported == 1 => {
            *status = DiskStatus {
                disk: status.disk.clone(),
                ..(*only).clone()
            };
        }
        several => {
            let directories: Vec<&str> = several.iter().map(|row| row.directory.as_str()).collect();
            status.detail += &format!("; its node has left out {}", directories.join(", "));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(free: u64) -> Vec<DiskStatus> {
        vec![DiskStatus {
            free,
            ready: true,
            ..DiskStatus::default()
        }]
    }

    fn answer(reports: &Reports, secs: u64) -> StatusAnswer {
        let members = Members {
            voters: vec![Member {
                id: 1,
                address: String::new(),
            }],
            learners: Vec::new(),
        };
        reports.answer(members, Some(1), &[], Duration::from_secs(secs))
    }

    #[test]
    fn the_last_report_counts_and_has_its_age() {
        let reports = Reports::default();
        reports.note(7, disk(5), Duration::from_secs(1));
        reports.note(7, disk(4), Duration::from_secs(3));
        let told = answer(&reports, 5);
        assert_eq!((told.voters.as_slice(), told.leader), ([1].as_slice(), 1));
        let [node] = told.nodes.as_slice() else {
            panic!("{told:?}");
        };
        assert_eq!(
            (node.node, node.silent_ms, node.disks[0].free),
            (7, 2_000, 4)
        );
    }

    #[test]
    fn a_node_that_has_stopped_is_away_at_once_and_until_its_next_report() {
        let reports = Reports::default();
        let member = Disk {
            disk: Bytes::from_static(&[1; 16]),
            node: 7,
            ..Disk::default()
        };
        let mut report = disk(5);
        report[0].disk = member.disk.clone();
        let is_away = |secs| {
            let health = reports.health(std::slice::from_ref(&member), Duration::from_secs(secs));
            let is_silent = answer(&reports, secs).nodes[0].silent_ms > limits::NODE_SILENT_MS;
            (health[&DiskId([1; 16])].away_for().is_some(), is_silent)
        };
        reports.note(7, report.clone(), Duration::from_secs(1));
        assert_eq!(is_away(2), (false, false));
        reports.note_stopped(7, Duration::from_secs(2));
        assert_eq!(is_away(2), (true, true));
        reports.note(7, report, Duration::from_secs(3));
        assert_eq!(is_away(3), (false, false));
    }

    #[test]
    fn old_reports_are_dropped_and_their_number_is_limited() {
        let reports = Reports::default();
        reports.note(1, disk(1), Duration::ZERO);
        reports.note(2, disk(1), REPORT_KEPT);
        assert_eq!(answer(&reports, REPORT_KEPT.as_secs()).nodes.len(), 1);
        for node in 0..2 * limits::NODES_MAX as u64 {
            reports.note(node, disk(1), REPORT_KEPT);
        }
        let nodes = answer(&reports, REPORT_KEPT.as_secs()).nodes;
        assert_eq!(nodes.len(), limits::NODES_MAX);
    }

    #[test]
    fn a_disk_gets_the_directory_that_its_node_has_left_out_unless_that_is_ambiguous() {
        let left_out = DiskStatus {
            directory: "/d4".to_owned(),
            detail: "it does not respond".to_owned(),
            condition: DiskCondition::LeftOut.into(),
            ..DiskStatus::default()
        };
        let node = NodeStatus {
            disks: vec![left_out.clone()],
            ..NodeStatus::default()
        };
        let (mut only, mut one_of_two) = (DiskStatus::default(), DiskStatus::default());
        locate(&mut only, &node, 1);
        assert_eq!(only, left_out);
        locate(&mut one_of_two, &node, 2);
        assert!(one_of_two.directory.is_empty() && one_of_two.detail.ends_with("left out /d4"));
    }

    #[test]
    fn a_removed_node_is_forgotten_once_it_is_silent() {
        let reports = Reports::default();
        for (node, secs) in [(1, 0), (2, 0), (3, 59)] {
            reports.note(node, disk(1), Duration::from_secs(secs));
        }
        let listed = |members: &[Node]| {
            reports.forget_removed(members, Duration::from_secs(60));
            let nodes = answer(&reports, 60).nodes;
            nodes.iter().map(|node| node.node).collect::<Vec<_>>()
        };
        assert_eq!(listed(&[]), [1, 2, 3]);
        let member = Node {
            node: 1,
            ..Node::default()
        };
        assert_eq!(listed(&[member]), [1, 3]);
    }

    #[test]
    fn disks_without_a_report_are_listed() {
        let reports = Reports::new(Duration::from_secs(100));
        let member = |name: u8, node| Disk {
            disk: Bytes::copy_from_slice(&[name; 16]),
            node,
            ..Disk::default()
        };
        let disks = [member(1, 7), member(2, 7), member(3, 8), member(4, 8)];
        let speaks = DiskStatus {
            disk: disks[0].disk.clone(),
            ready: true,
            ..DiskStatus::default()
        };
        reports.note(7, vec![speaks], Duration::from_secs(101));
        let told = |secs| {
            let members = Members {
                voters: Vec::new(),
                learners: Vec::new(),
            };
            let answer = reports.answer(members, None, &disks, Duration::from_secs(secs));
            let node = |node: &NodeStatus| {
                let ready = node.disks.iter().map(|disk| disk.ready);
                (node.node, node.silent_ms, ready.collect::<Vec<_>>())
            };
            answer.nodes.iter().map(node).collect::<Vec<_>>()
        };
        let seventh = |silent_ms| (7, silent_ms, vec![true, false]);
        assert_eq!(told(101), [seventh(0)], "the other node may still report");
        let silent = (8, 60_000, vec![false, false]);
        assert_eq!(told(160), [seventh(59_000), silent]);
    }
}
