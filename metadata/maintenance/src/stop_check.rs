//! Decides whether the cluster can do without a node. It repeats the evaluations of the status, [`StoreModel`] and
//! [`ProtectionFacts`], with fresh evidence and without that node. This module does no I/O.
//!
//! | without the node | needs |
//! |---|---|
//! | the quorum | a majority of voters that have just stored an entry |
//! | stored data | k proven shards for each total of the partitions |
//! | running uploads | the same for a healthy chunk in each partition, and no session that has written degraded chunks |
//! | new uploads | a partition of each storage class that meets the ack rule, and a gateway |
//!
//! Whatever is not proven counts as missing. The cost grows with the partitions, and not with the chunks.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, DomainLevel, limits};
use cairn_placement::ShardSpread;
use cairn_placement::store_model::{
    ClassLayout, CurrentVoter, DiskAbility, Location, StoreModel, UploadState,
};
use cairn_placement::survival;
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey};
use cairn_wire::metadata::{
    ClusterAnswer, Disk, DiskCondition, DiskStatus, Node, Role, StopAnswer, StopVerdict,
};

use super::orders::Seats;
use super::placement::{self, disk_id};
use super::protection::{ProtectionFacts, RolledBack};
use super::repair_state::{self, RepairNotes};
use super::slot_sizes::SlotSizes;

const WAY_OUT: &str = "Choose a coding that survives the loss of a node with `cairn admin coding set`, or drain the node.";

/// What the leader has learned about the other processes since it was asked.
#[derive(Clone, Debug, Default)]
pub struct FreshEvidence {
    /// The reports about the disks, by node.
    pub reports: BTreeMap<u64, Vec<DiskStatus>>,
    /// The disks that may have lost shards, and whose checks have not ended.
    pub unchecked: BTreeSet<DiskId>,
    /// All voters.
    pub voters: BTreeSet<u64>,
    /// Those of them that have stored a new entry, and have room for more.
    pub current_voters: BTreeSet<u64>,
    /// The processes that have sent a heartbeat.
    pub running: BTreeSet<u64>,
    /// The processes that cannot call each other directly: the reporting node, and the address of the other one.
    pub broken_links: Vec<(u64, String)>,
    /// The open sessions that have written degraded chunks.
    pub degraded_sessions: usize,
}

/// All that the answer to `CheckStop` follows from.
#[derive(Debug)]
pub struct StopFacts<'a> {
    /// The node that is to be stopped.
    pub node: u64,
    /// The cluster row and the partition table.
    pub cluster: &'a ClusterAnswer,
    /// Complete only if the cluster is indexed.
    pub totals: &'a [ChunkTotal],
    /// What the repair has found out about suspect chunks.
    pub notes: &'a RepairNotes,
    /// The state of the other processes.
    pub evidence: &'a FreshEvidence,
}

/// Why the node has to keep running.
#[derive(Debug, Default)]
struct Objections {
    lasting: Vec<String>,
    passing: Vec<String>,
}

/// The disks that are not lost, by what they can do.
#[derive(Debug, Default)]
struct Disks<'a> {
    members: BTreeMap<DiskId, &'a Disk>,
    /// Those of the node in question.
    own: BTreeSet<DiskId>,
    /// Whether all of them are being drained.
    is_draining: bool,
    ready: BTreeMap<DiskId, DiskAbility>,
    /// The ready disks that are known to have what the rows say.
    proven: BTreeSet<DiskId>,
}

/// The refusal that needs no evidence, if there is one.
#[must_use]
pub fn refuse_at_once(cluster: &ClusterAnswer, node: u64) -> Option<StopAnswer> {
    let why = if cluster.nodes.is_empty() {
        "This is a single server, so the store is unavailable while it is stopped.".to_owned()
    } else if cluster.nodes.iter().all(|row| row.node != node) {
        "The cluster has no such node. `cairn admin cluster` lists the nodes.".to_owned()
    } else if let Some(voters @ 0..=2) =
        peers_in(cluster, node, Role::Metadata).map(|all| all.len())
    {
        format!(
            "The metadata has no quorum without the node. It takes three metadata nodes to stop one of them, and the cluster has {voters}."
        )
    } else if peers_in(cluster, node, Role::Gateway).is_some_and(|all| all.len() == 1) {
        "The node is the only gateway, so clients cannot reach the store without it.".to_owned()
    } else {
        return None;
    };
    Some(StopAnswer {
        verdict: StopVerdict::No.into(),
        reasons: vec![why],
    })
}

/// All nodes with a role, if `node` is among them.
fn peers_in(cluster: &ClusterAnswer, node: u64, role: Role) -> Option<Vec<u64>> {
    let has_role = |row: &&Node| row.roles & role as u32 != 0;
    let all = cluster.nodes.iter().filter(has_role).map(|row| row.node);
    let all: Vec<u64> = all.collect();
    all.contains(&node).then_some(all)
}

impl<'a> StopFacts<'a> {
    /// Answers `CheckStop`.
    #[must_use]
    pub fn answer(&self) -> StopAnswer {
        if let Some(refusal) = refuse_at_once(self.cluster, self.node) {
            return refusal;
        }
        let mut objections = Objections::default();
        self.check_processes(&mut objections);
        let disks = self.disks();
        let seats = Seats::read(self.cluster, BTreeSet::new());
        if seats.is_none() && !self.cluster.partitions.is_empty() {
            let why = "The partition table cannot be read.";
            objections.passing.push(why.to_owned());
        }
        if let Some(seats) =
            seats.filter(|_| !disks.own.is_empty() && !planted(Bug::StopIgnoresDisks))
        {
            let before = objections.passing.len();
            self.check_data(&seats, &disks, &mut objections);
            for (name, class) in active_classes(&seats) {
                self.check_class(name, &class, &disks, &mut objections);
            }
            if objections.passing.len() > before {
                objections.passing.extend(self.causes(&disks));
            }
            if self.evidence.degraded_sessions > 0 {
                objections.passing.push(
                    "Uploads that began while a node or disk was unavailable may still be running."
                        .to_owned(),
                );
            }
        }
        let (verdict, reasons) = match objections {
            Objections { lasting, .. } if !lasting.is_empty() => (StopVerdict::No, lasting),
            Objections { passing, .. } if !passing.is_empty() => (StopVerdict::NotYet, passing),
            Objections { .. } => (StopVerdict::Yes, Vec::new()),
        };
        StopAnswer {
            verdict: verdict.into(),
            reasons,
        }
    }

    /// The store whose disks have this `ability`. A disk without one is offline.
    fn model(&self, ability: impl Fn(&DiskId) -> Option<DiskAbility>) -> StoreModel<'a> {
        let at = |node, zone| Location {
            node,
            zone,
            ..Location::default()
        };
        let members = placement::members(self.cluster).into_iter();
        let disks = members.map(|(disk, member)| {
            let ability = ability(&disk).unwrap_or(DiskAbility::Offline);
            (disk, (at(member.node, &member.zone), ability))
        });
        let voter = |node: &u64| CurrentVoter {
            location: at(*node, ""),
            copies: 1,
        };
        StoreModel {
            disks: disks.collect(),
            voters: self.evidence.voters.len(),
            current_voters: self.evidence.current_voters.iter().map(voter).collect(),
        }
    }

    fn check_processes(&self, objections: &mut Objections) {
        let evidence = self.evidence;
        let is_other = |node: &&u64| **node != self.node;
        if !self.model(|_| None).without(self.node).has_quorum() {
            let metadata = self.cluster.nodes.iter();
            let metadata = metadata.filter(|row| row.roles & Role::Metadata as u32 != 0);
            let unable = metadata
                .map(|row| row.node)
                .filter(|node| *node != self.node && !evidence.current_voters.contains(node));
            objections.passing.push(format!(
                "The metadata would lose its quorum, because these nodes are offline, behind, short of space or without a vote: {}.",
                self.names(unable.collect())
            ));
        }
        if let Some(gateways) = peers_in(self.cluster, self.node, Role::Gateway)
            && !(gateways.iter().filter(is_other)).any(|node| evidence.running.contains(node))
        {
            let why = "No other gateway is running.";
            objections.passing.push(why.to_owned());
        }
        // The calls on a broken link may pass through the node.
        let own = self.name(self.node);
        let mut links = evidence.broken_links.iter();
        if let Some((from, to)) = links.find(|(from, to)| *from != self.node && *to != own) {
            objections.passing.push(format!(
                "There is a broken link between {} and {to}.",
                self.name(*from)
            ));
        }
    }

    fn disks(&self) -> Disks<'a> {
        let cluster = self.cluster;
        let mut disks = Disks {
            is_draining: true,
            ..Disks::default()
        };
        let rolled_back = RolledBack::of(cluster);
        for member in &cluster.disks {
            let mark = cluster.leaving.iter().find(|one| one.disk == member.disk);
            let is_lost = mark.is_some_and(|mark| mark.lost);
            let Some(disk) = disk_id(&member.disk).filter(|_| !is_lost) else {
                continue;
            };
            disks.members.insert(disk, member);
            if member.node == self.node {
                disks.own.insert(disk);
                disks.is_draining &= mark.is_some();
            }
            let mut report = self
                .evidence
                .reports
                .get(&member.node)
                .into_iter()
                .flatten();
            let Some(status) = report.find(|one| one.disk == member.disk && one.ready) else {
                continue;
            };
            let ability = match status.condition() {
                DiskCondition::Filled => DiskAbility::Filled,
                _ => DiskAbility::Working { free: status.free },
            };
            disks.ready.insert(disk, ability);
            let is_doubted =
                self.evidence.unchecked.contains(&disk) || rolled_back.stale.contains(&disk);
            if !status.is_unconfirmed && !is_doubted {
                disks.proven.insert(disk);
            }
        }
        disks
    }

    fn check_data(&self, seats: &Seats, disks: &Disks<'_>, objections: &mut Objections) {
        if !self.cluster.is_indexed {
            let why = "The chunks have not all been counted yet.";
            return objections.passing.push(why.to_owned());
        }
        if self.cluster.frozen_since != 0 {
            let why = "The check after the restore has not ended, so shards may be anywhere.";
            return objections.passing.push(why.to_owned());
        }
        // These chunks are never a lasting objection. Either they wait for a repair or for another coding, or a storage
        // class still writes their coding, and `check_class` names the class to change.
        let endangered = self.endangered_chunks(seats, disks);
        if endangered > 0 {
            objections.passing.push(format!(
                "Chunks that may be unreadable without the node: {endangered}. `cairn admin repair` shows the progress of their repair or re-encoding."
            ));
        }
    }

    /// Counts the chunks that may be unreadable without the node. No stop can harm data that is lost already.
    fn endangered_chunks(&self, seats: &Seats, disks: &Disks<'_>) -> u64 {
        let mut away = seats.named_disks();
        away.retain(|disk| !disks.ready.contains_key(disk));
        let now = ProtectionFacts {
            seats,
            away: &away,
            emptying: &BTreeSet::new(),
            read_only: &BTreeSet::new(),
            copied: &BTreeMap::new(),
            sizes: &SlotSizes::new(&[]),
            rollbacks: &RolledBack::default(),
        };
        let rule = repair_state::loss_rule(self.cluster, seats);
        let is_lost = |key: &TotalKey, gone| now.is_lost(&rule, key, gone);
        let (mut suspect, mut affected) = (0, Vec::new());
        for mut total in self.notes.verified.refine(self.totals, is_lost).others {
            let key = &mut total.key;
            let shards = 0..key.data.saturating_add(key.parity);
            let slots = shards.filter_map(|shard| seats.slot(key.partition, shard));
            let mut places = slots.flat_map(|slot| slot.read_disks());
            if key.elsewhere == 0 && !places.any(|disk| disks.own.contains(&disk)) {
                continue;
            }
            if key.suspect {
                // Nothing is known about the shards of a suspect chunk until the repair has verified them.
                suspect += total.row.chunks;
            } else {
                // A shard that is not on the disk of its slot may be on the node.
                key.elsewhere = 0;
                affected.push(total);
            }
        }
        let mut unproven = seats.named_disks();
        unproven.retain(|disk| !disks.proven.contains(disk) || disks.own.contains(disk));
        let stopped = ProtectionFacts {
            away: &unproven,
            ..now
        };
        let protection = stopped.assess(&affected).protection;
        let unreadable = protection.iter().filter(|data| data.spare < 0);
        suspect + unreadable.map(|data| data.chunks).sum::<u64>()
    }

    fn check_class(
        &self,
        name: &str,
        class: &ClassLayout<'_>,
        disks: &Disks<'_>,
        objections: &mut Objections,
    ) {
        let (node, coding) = (self.node, class.coding);
        let at_best = self.model(|_| Some(DiskAbility::HEALTHY)).without(node);
        if !disks.is_draining && at_best.loses_new_chunks(class, node) {
            return objections.lasting.push(format!(
                "The storage class {name} puts more shards of a chunk on the node than its coding {coding} has parity, so objects that are written in this class cannot be read without the node. {WAY_OUT}"
            ));
        }
        if !disks.is_draining && at_best.uploads(class) != UploadState::Accepted {
            return objections.lasting.push(format!(
                "The storage class {name} takes no uploads without the node, because its coding {coding} has too little parity. {WAY_OUT}"
            ));
        }
        let now = self.model(|disk| disks.ready.get(disk).copied());
        let stops_uploads = match (now.uploads(class), now.without(node).uploads(class)) {
            (_, UploadState::Accepted) => false,
            (UploadState::Accepted, _) | (_, UploadState::TooFewDisks) => true,
            // A store that is full takes no uploads with the node either.
            (_, UploadState::DisksFull | UploadState::DisksFullAndOffline) => false,
        };
        // The totals lack the chunks of running uploads.
        let proven = self.model(|disk| disks.proven.contains(disk).then_some(DiskAbility::HEALTHY));
        if stops_uploads || proven.without(node).loses_new_chunks(class, node) {
            objections.passing.push(format!(
                "Too few disks would remain for the uploads of the storage class {name}."
            ));
        }
    }

    /// Names the nodes whose disks do not count.
    fn causes(&self, disks: &Disks<'_>) -> Vec<String> {
        let nodes_with = |is_chosen: &dyn Fn(&DiskId) -> bool| -> BTreeSet<u64> {
            let members = disks.members.iter();
            let chosen = members.filter(|(disk, _)| !disks.own.contains(disk) && is_chosen(disk));
            chosen.map(|(_, member)| member.node).collect()
        };
        let is_full = |ability: &DiskAbility| match ability {
            DiskAbility::Working { free } => *free < limits::CHUNK_LEN_DEFAULT,
            other => *other == DiskAbility::Filled,
        };
        let causes = [
            (
                "Nodes that are offline or have unavailable disks",
                nodes_with(&|disk| !disks.ready.contains_key(disk)),
            ),
            (
                "Nodes whose disks are still being checked after a start",
                nodes_with(&|disk| disks.ready.contains_key(disk) && !disks.proven.contains(disk)),
            ),
            (
                "Nodes with full disks",
                nodes_with(&|disk| disks.ready.get(disk).is_some_and(is_full)),
            ),
        ];
        let present = causes.into_iter().filter(|(_, nodes)| !nodes.is_empty());
        present
            .map(|(cause, nodes)| format!("{cause}: {}.", self.names(nodes)))
            .collect()
    }

    fn name(&self, node: u64) -> String {
        let mut rows = self.cluster.nodes.iter();
        let row = rows.find(|row| row.node == node && !row.address.is_empty());
        row.map_or_else(|| format!("node {node:016x}"), |row| row.address.clone())
    }

    fn names(&self, nodes: BTreeSet<u64>) -> String {
        let names: Vec<String> = nodes.into_iter().map(|node| self.name(node)).collect();
        survival::names(&names).unwrap_or_default()
    }
}

/// The storage classes that take uploads, with their names.
fn active_classes(seats: &Seats) -> Vec<(&str, ClassLayout<'_>)> {
    let mut classes = Vec::new();
    for pool in seats.pools.all() {
        let uses = pool.uses.iter().filter(|one| !one.is_given_up);
        classes.extend(uses.filter_map(|one| {
            let rule = pool.rule.as_ref()?;
            let layout = ClassLayout {
                coding: pool.coding_of(one)?.coding,
                spread: ShardSpread {
                    level: rule.level().unwrap_or(DomainLevel::Disk),
                    per_domain: rule.most_shards(),
                },
                rows: seats.table.pool(pool.id())?.rows().into(),
            };
            Some((one.storage_class.as_str(), layout))
        }));
    }
    classes
}

#[cfg(test)]
mod tests;
