//! Faults of voters: of their journals, their stores and their elections.

use std::time::Duration;

use cairn_metadata::raft::{SET_ASIDE, is_rejoining};
use cairn_world::Disk as _;

use super::{Faults, Undo, disks};
use crate::cluster::Cluster;
use crate::machine::End;

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

impl Faults {
    /// The machine whose journal may be destroyed in this storm, if it is a running voter.
    fn doomed_voter(&mut self, cluster: &Cluster) -> Option<u64> {
        let id = self.victim(cluster)?;
        let votes = cluster.nodes.get(&id)?.metadata.is_some();
        // The loss of a second journal before the first one is rebuilt would be the loss of the majority.
        let mut disks = cluster
            .machines
            .values()
            .filter_map(|one| one.voter.as_ref());
        let is_any_rejoining = disks.any(|voter| is_rejoining(&voter.disk));
        let is_whole = self.leaving.is_empty() && self.journal_lost.is_none() && !is_any_rejoining;
        (votes && is_whole).then_some(id)
    }

    /// Damages the journal of a voter. A voter that detects the damage rebuilds its metadata from the others. Below the
    /// feature level for that, it does not start and must be replaced.
    /// The journal of a stopped voter has a seal, so that the error must be a damaged journal. After a crash
    /// the last group may be incomplete, and then the store can detect that entries are missing.
    pub(super) async fn journal_rot(&mut self, cluster: &mut Cluster) -> bool {
        let Some(id) = self.doomed_voter(cluster) else {
            return false;
        };
        let is_sealed = self.random.chance(1, 2);
        if is_sealed {
            cluster.stop(id).await;
        } else {
            let how = self.how();
            cluster.crash(id, how);
        }
        // An I/O error that an earlier fault has left would end the start before the damage is found.
        if let Some(machine) = cluster.machines.get(&id) {
            machine.clear_faults();
        }
        let done = disks::rot_journal(cluster, id, &mut self.random);
        let started = cluster.start(id).await;
        if let Some(machine) = cluster.machines.get_mut(&id) {
            // A voter finds all damage in a sealed journal itself.
            let has_noticed =
                (machine.voter.as_ref()).is_some_and(|voter| is_rejoining(&voter.disk));
            machine.may_rejoin |= has_noticed || !is_sealed;
        }
        match started {
            Ok(()) => done,
            Err(error) => {
                tracing::info!(
                    id,
                    error,
                    "the voter with the damaged journal does not start"
                );
                let known = error.contains("the journal is damaged")
                    || !is_sealed && error.contains("store and journal do not fit");
                if !known {
                    let what = format!(
                        "node {id} has a damaged journal and does not start with an unexpected error: {error}"
                    );
                    self.violations.push(what);
                }
                let disk = cluster.forget_machine(id);
                self.leaving.extend(disk.map(|disk| (id, disk)));
                true
            }
        }
    }

    /// Restarts a voter with an empty disk. It must not vote with its old id until an operator replaces it.
    /// Before that, a second voter misses some entries. Afterwards the third one is disconnected. The two
    /// connected voters then know less than was acknowledged, and must not elect a leader.
    pub(super) async fn journal_emptied(&mut self, cluster: &mut Cluster) -> bool {
        let Some(id) = self.doomed_voter(cluster) else {
            return false;
        };
        let others = Self::voters(cluster).into_iter().filter(|one| *one != id);
        let others: Vec<u64> = others.collect();
        let behind = self.pick(&others);
        if let Some(behind) = behind {
            Self::cut_off(cluster, behind);
            tokio::time::sleep(self.some(8 * SECOND)).await;
        }
        cluster.crash(id, End::PowerCut);
        if let Some(machine) = cluster.machines.get_mut(&id) {
            machine.empty_voter();
            machine.may_rejoin = true;
        }
        self.journal_lost = Some(id);
        cluster.network.mend_lines();
        for other in others.iter().filter(|other| Some(**other) != behind) {
            Self::cut_off(cluster, *other);
        }
        self.start(cluster, id).await;
        self.later(cluster, 15 * SECOND, Undo::Lines);
        true
    }

    /// Checks that no voter has rebuilt its metadata without a cause. A rejoin would hide every bug that loses a durable
    /// change.
    pub(super) fn check_rejoins(cluster: &Cluster) -> Result<(), String> {
        for machine in cluster.machines.values().filter(|one| !one.may_rejoin) {
            let voter = machine.voter.as_ref();
            if voter.is_some_and(|voter| voter.disk.list(SET_ASIDE).is_ok()) {
                let id = machine.id;
                return Err(format!(
                    "node {id} has set its metadata aside, although no fault has harmed its journal"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn voters(cluster: &Cluster) -> Vec<u64> {
        let voters = cluster
            .nodes
            .iter()
            .filter(|(_, node)| node.metadata.is_some());
        voters.map(|(id, _)| *id).collect()
    }

    /// Disconnects a process from all others.
    fn cut_off(cluster: &Cluster, id: u64) {
        for other in Self::everybody(cluster) {
            if other != id {
                cluster.network.cut_way(id, other);
                cluster.network.cut_way(other, id);
            }
        }
    }

    pub(super) fn lag(&mut self, cluster: &mut Cluster) -> bool {
        let Some(id) = self.pick(&Self::voters(cluster)) else {
            return false;
        };
        let by = Duration::from_millis(50 + self.random.below(1_500));
        cluster.network.lag(id, by);
        self.later(cluster, 30 * SECOND, Undo::Prompt(id));
        true
    }

    pub(super) async fn elections(&mut self, cluster: &mut Cluster) -> bool {
        if let Some(leader) = cluster.leader() {
            Self::cut_off(cluster, leader);
            self.later(cluster, 10 * SECOND, Undo::Lines);
        }
        for _ in 0..6 + self.random.below(10) {
            tokio::time::sleep(self.some(250 * MILLISECOND)).await;
            if let Some(id) = self.pick(&Self::voters(cluster)) {
                cluster.crash(id, End::PowerCut);
                self.down.insert(id);
                self.start(cluster, id).await;
            }
        }
        true
    }

    pub(super) fn batch_lost(&mut self, cluster: &mut Cluster) -> bool {
        let Some(id) = self.pick(&Self::running(cluster)) else {
            return false;
        };
        let Some(machine) = cluster.machines.get_mut(&id) else {
            return false;
        };
        if machine.voter.is_none() {
            return false;
        }
        machine.lose_batch(self.random.below(20));
        cluster.crash(id, End::Kill);
        // Sometimes the whole store is lost. The checkpoints and the journal must have everything.
        let voter = cluster
            .machines
            .get_mut(&id)
            .and_then(|machine| machine.voter.as_mut());
        if let Some(voter) = voter.filter(|_| self.random.chance(1, 3)) {
            voter.stores = Default::default();
        }
        self.down.insert(id);
        self.later(cluster, SECOND, Undo::Start(id));
        true
    }

    /// Tests that a vote survives a crash. A new leader is elected while the old one is disconnected. Then the
    /// new leader is disconnected and the old one is connected again. All other voters lose power directly
    /// after their vote. A voter that forgot its vote would follow the old leader.
    pub(super) async fn dies_after_voting(&mut self, cluster: &mut Cluster) -> bool {
        let voters = Self::voters(cluster);
        let Some(old) = cluster.leader().filter(|_| voters.len() > 2) else {
            return false;
        };
        for other in voters.iter().filter(|other| **other != old) {
            cluster.network.cut_way(old, *other);
            cluster.network.cut_way(*other, old);
        }
        let Some(new) = Self::elected(cluster, old).await else {
            self.later(cluster, MILLISECOND, Undo::Lines);
            return true;
        };
        cluster.network.mend_lines();
        Self::cut_off(cluster, new);
        for id in voters.into_iter().filter(|id| ![old, new].contains(id)) {
            cluster.crash(id, End::PowerCut);
            self.down.insert(id);
            self.start(cluster, id).await;
        }
        self.later(cluster, 10 * SECOND, Undo::Lines);
        true
    }

    /// Waits up to eight seconds until another voter than `old` leads.
    async fn elected(cluster: &Cluster, old: u64) -> Option<u64> {
        let leads = |(id, node): (&u64, &crate::node::Node)| {
            let host = node.metadata.as_ref()?.host();
            host.leadership().filter(|_| *id != old).map(|_| *id)
        };
        let until = cluster.time.elapsed() + 8 * SECOND;
        while cluster.time.elapsed() < until {
            if let Some(new) = cluster.nodes.iter().find_map(leads) {
                return Some(new);
            }
            // This is less than the delay of a message.
            tokio::time::sleep(MILLISECOND / 5).await;
        }
        None
    }
}
