//! Gathers the evidence for `CheckStop`. All of it is newer than the question.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use cairn_maintenance::disk_health::DiskHealth;
use cairn_maintenance::pace::{millis, within};
use cairn_maintenance::placement::disk_id;
use cairn_maintenance::repair::RepairReplica as _;
use cairn_maintenance::replica::read_rows;
use cairn_maintenance::stop_check::{self, FreshEvidence, StopFacts};
use cairn_model::planted::{Bug, planted};
use cairn_rpc::{MetadataError, MetadataService as _};
use cairn_state::query;
use cairn_store::View;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Disk, Fitness, Health, RecordMoves, StopAnswer};
use cairn_world::{FaultKind, lock};
use futures_util::future::{join, join_all};

use super::Metadata;

/// How long the answer waits for new reports. Nodes send one every two seconds.
const REPORTS_WITHIN: Duration = Duration::from_secs(3);
/// How long it then waits for the voters to store an entry.
const STORED_WITHIN: Duration = Duration::from_secs(2);
/// How long the disks and links may take for their probes meanwhile. A disk that has to spin up passes the next check.
const PROBED_WITHIN: Duration = Duration::from_secs(4);
/// A process whose last heartbeat is older does not count as running.
const HEARTBEAT_WITHIN: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(50);

impl Metadata {
    /// Answers whether the cluster can do without `node`.
    pub(super) async fn check_stop(
        &self,
        view: Box<dyn View>,
        node: u64,
    ) -> Result<StopAnswer, MetadataError> {
        let asked_at = self.clock.monotonic();
        let term = self.host.leadership().ok_or_else(|| self.not_leader())?;
        let cluster = read_rows(self, move || query::cluster(view.as_ref())).await?;
        if let Some(refusal) = stop_check::refuse_at_once(&cluster, node) {
            return Ok(refusal);
        }
        let heard = self.heard_disks(&cluster.disks);
        let processes = async {
            self.await_reports(&heard, asked_at).await;
            self.current_voters().await
        };
        let probes = join(self.probe_others(&heard, node), self.probe_links(node));
        let (current_voters, (working, mut cut)) = join(processes, probes).await;
        // A voter that is offline counts against the quorum, and has no broken link.
        cut.retain(|pair| pair.iter().all(|voter| current_voters.contains(voter)));
        let mut evidence = self.evidence(asked_at, current_voters);
        for [from, to] in cut {
            // Raft's membership has no address for the founder of a cluster.
            let row = cluster.nodes.iter().find(|row| row.node == to);
            let address = row.map(|row| row.address.clone()).unwrap_or_default();
            evidence.broken_links.push((from, address));
        }
        let others = evidence.reports.iter_mut().filter(|(id, _)| **id != node);
        for status in others.flat_map(|(_, disks)| disks) {
            status.ready &= working.contains(&status.disk) || planted(Bug::StopTrustsIdleDisks);
        }
        // A check marks its suspects before it ends, so the rows are read after the state of the checks.
        let view = self.view_for(None).await?;
        if self.host.leadership() != Some(term) {
            return Err(self.not_leader());
        }
        let notes = lock(&self.repair_notes).clone();
        let decide = move || {
            evidence.degraded_sessions = query::degraded_sessions(view.as_ref())?;
            let facts = StopFacts {
                node,
                cluster: &query::cluster(view.as_ref())?,
                totals: &query::chunk_totals(view.as_ref())?,
                notes: &notes,
                evidence: &evidence,
            };
            Ok(facts.answer())
        };
        read_rows(self, decide).await
    }

    /// The disks that are not known to be silent.
    fn heard_disks(&self, disks: &[Disk]) -> Vec<Disk> {
        let health = self.health(disks);
        let may_report = |member: &&Disk| {
            let state = disk_id(&member.disk).and_then(|disk| health.get(&disk));
            !matches!(state, Some(DiskHealth::Silent(_)))
        };
        disks.iter().filter(may_report).cloned().collect()
    }

    /// Tests the disks of all nodes but `node`, and returns those that pass in time. A report proves nothing about an idle
    /// disk, because its node has not touched it.
    async fn probe_others(&self, disks: &[Disk], node: u64) -> BTreeSet<Bytes> {
        let routes = lock(&self.disks).as_ref().and_then(Weak::upgrade);
        let mut probes = Vec::new();
        for member in disks.iter().filter(|member| member.node != node) {
            if let (Some(disk), Some(routes)) = (disk_id(&member.disk), &routes)
                && let Some(shards) = routes.shards(disk).filter(|_| routes.is_reachable(disk))
                && !planted(Bug::StopTrustsIdleDisks)
            {
                probes.push(async move {
                    let outcome = within(self.clock.as_ref(), PROBED_WITHIN, shards.probe(disk));
                    matches!(outcome.await, Some(Ok(()))).then(|| member.disk.clone())
                });
            }
        }
        join_all(probes).await.into_iter().flatten().collect()
    }

    /// Tests the links between all voters but `node`, and returns the pairs that do not pass in time. The voters themselves
    /// report a broken link only after it has lasted for a while.
    async fn probe_links(&self, node: u64) -> Vec<[u64; 2]> {
        let mut voters = self.host.members().voters;
        voters.retain(|voter| voter.id != node);
        let mut probes = Vec::new();
        for one in &voters {
            for other in voters.iter().filter(|other| other.id > one.id) {
                probes.push(async move {
                    let probe = self.host.are_linked(one, other);
                    let outcome = within(self.clock.as_ref(), PROBED_WITHIN, probe).await;
                    (outcome != Some(true)).then_some([one.id, other.id])
                });
            }
        }
        join_all(probes).await.into_iter().flatten().collect()
    }

    /// Waits for a report of the node of each disk.
    async fn await_reports(&self, disks: &[Disk], asked_at: Duration) {
        let awaited: BTreeSet<u64> = disks.iter().map(|member| member.node).collect();
        while !self.reports.have_all_since(&awaited, asked_at)
            && self.clock.monotonic() < asked_at + REPORTS_WITHIN
        {
            self.clock.sleep(POLL).await;
        }
    }

    /// The voters that store a new entry in time. Heartbeats prove nothing, because a voter answers them without its disk.
    async fn current_voters(&self) -> BTreeSet<u64> {
        let deadline = self.clock.monotonic() + STORED_WITHIN;
        let nothing = self.propose(0, 0, Command::RecordMoves(RecordMoves::default()));
        let Some(Ok(_)) = within(self.clock.as_ref(), STORED_WITHIN, nothing).await else {
            return BTreeSet::new();
        };
        let index = self.host.metrics().last_index.unwrap_or_default();
        loop {
            let mut voters = self.host.members().voters;
            let all = voters.len();
            voters.retain(|voter| self.host.is_current(voter.id, index));
            if voters.len() == all || self.clock.monotonic() >= deadline {
                return voters.iter().map(|voter| voter.id).collect();
            }
            self.clock.sleep(POLL).await;
        }
    }

    fn evidence(&self, asked_at: Duration, mut current_voters: BTreeSet<u64>) -> FreshEvidence {
        let voters = self.host.members().voters;
        let voters: BTreeSet<u64> = voters.iter().map(|voter| voter.id).collect();
        current_voters.retain(|voter| voters.contains(voter));
        let (mut running, mut broken_links) = (BTreeSet::new(), Vec::new());
        // The reports are read before the doubts, so that no report counts without its doubt.
        let reports = self.reports.since(asked_at);
        for process in self.health_reports.list(self.clock.as_ref()) {
            if process.health.as_ref().map(Health::fitness) == Some(Fitness::Stopped) {
                current_voters.remove(&process.node);
            } else if process.silent_ms <= millis(HEARTBEAT_WITHIN) {
                running.insert(process.node);
            }
            let faults = process.health.into_iter().flat_map(|health| health.faults);
            let links = faults.filter(|fault| fault.kind == FaultKind::Link.name());
            broken_links.extend(links.map(|fault| (process.node, fault.part)));
        }
        FreshEvidence {
            reports,
            unchecked: self.doubted_disks(),
            voters,
            current_voters,
            running,
            broken_links,
            degraded_sessions: 0,
        }
    }
}
