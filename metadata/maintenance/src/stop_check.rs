//! Decides whether the cluster can do without a node. This module does no I/O.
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
use cairn_model::{Coding, DiskId, limits};
use cairn_placement::{PartitionRow, ShardState, Slot, Writable};
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey};
use cairn_wire::metadata::{
    ClusterAnswer, Disk, DiskStatus, Node, PoolRule, Role, StopAnswer, StopVerdict,
};

use super::orders::Seats;
use super::placement::{FailureDomain, disk_id};
use super::protection::{ProtectionFacts, RolledBack};
use super::repair_state::{self, RepairNotes};
use super::slot_sizes::SlotSizes;

/// The nodes that one sentence names.
const NODES_NAMED: usize = 8;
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
    /// The same with the lost disks.
    all: BTreeMap<DiskId, &'a Disk>,
    /// Those of the node in question.
    own: BTreeSet<DiskId>,
    /// Whether all of them are being drained.
    is_draining: bool,
    ready: BTreeSet<DiskId>,
    /// The ready disks with room for a chunk.
    roomy: BTreeSet<DiskId>,
    /// The ready disks that are known to have what the rows say.
    proven: BTreeSet<DiskId>,
}

/// A storage class that takes uploads.
struct ActiveClass<'a> {
    name: &'a str,
    coding: Coding,
    rule: &'a PoolRule,
    rows: &'a [PartitionRow],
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
            for class in active_classes(&seats) {
                class.check(&disks, &mut objections);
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

    fn check_processes(&self, objections: &mut Objections) {
        let evidence = self.evidence;
        let is_other = |node: &&u64| **node != self.node;
        let remaining = evidence.current_voters.iter().filter(is_other).count();
        if 2 * remaining <= evidence.voters.len() {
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
        let links = evidence.broken_links.iter();
        let cut = links.filter(|(from, to)| *from != self.node && *to != own);
        let cut: BTreeSet<u64> = cut.map(|(from, _)| *from).collect();
        if !cut.is_empty() {
            objections.passing.push(format!(
                "These nodes report a broken link, which `cairn admin cluster` names: {}.",
                self.names(cut)
            ));
        }
    }

    fn disks(&self) -> Disks<'a> {
        let cluster = self.cluster;
        let mut disks = Disks {
            is_draining: true,
            all: super::placement::members(cluster),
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
            disks.ready.insert(disk);
            if status.free >= limits::CHUNK_LEN_DEFAULT {
                disks.roomy.insert(disk);
            }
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
        // class still writes their coding, and `ActiveClass::check` names the class to change.
        let mut endangered = 0_u64;
        for total in self.readable_totals(seats, disks) {
            let key = &total.key;
            let shards = usize::from(key.data) + usize::from(key.parity);
            let row = seats.table.row(key.partition);
            let slots = row.and_then(|row| row.slots.get(..shards));
            let slots = slots.unwrap_or_default();
            if !disks.keeps_readable(key, slots) {
                endangered += total.row.chunks;
            }
        }
        if endangered > 0 {
            objections.passing.push(format!(
                "Chunks that may be unreadable without the node: {endangered}. `cairn admin repair` shows the progress of their repair or re-encoding."
            ));
        }
    }

    /// The totals without the data that is lost, which no stop can harm.
    fn readable_totals(&self, seats: &Seats, disks: &Disks<'_>) -> Vec<ChunkTotal> {
        let named = seats.named_disks();
        let facts = ProtectionFacts {
            seats,
            away: &named.difference(&disks.ready).copied().collect(),
            emptying: &BTreeSet::new(),
            read_only: &BTreeSet::new(),
            copied: &BTreeMap::new(),
            sizes: &SlotSizes::new(&[]),
            rollbacks: &RolledBack::default(),
        };
        let rule = repair_state::loss_rule(self.cluster, seats);
        let is_lost = |key: &TotalKey, gone| facts.is_lost(&rule, key, gone);
        self.notes.verified.refine(self.totals, is_lost).others
    }

    /// Names the nodes whose disks do not count.
    fn causes(&self, disks: &Disks<'_>) -> Vec<String> {
        let nodes_with = |is_chosen: &dyn Fn(&DiskId) -> bool| -> BTreeSet<u64> {
            let members = disks.members.iter();
            let chosen = members.filter(|(disk, _)| !disks.own.contains(disk) && is_chosen(disk));
            chosen.map(|(_, member)| member.node).collect()
        };
        let causes = [
            (
                "Nodes that are offline or have unavailable disks",
                nodes_with(&|disk| !disks.ready.contains(disk)),
            ),
            (
                "Nodes whose disks are still being checked after a start",
                nodes_with(&|disk| disks.ready.contains(disk) && !disks.proven.contains(disk)),
            ),
            (
                "Nodes with full disks",
                nodes_with(&|disk| disks.ready.contains(disk) && !disks.roomy.contains(disk)),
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
        let named = nodes.iter().take(NODES_NAMED);
        let named: Vec<String> = named.map(|node| self.name(*node)).collect();
        match nodes.len() - named.len() {
            0 => named.join(", "),
            more => format!("{} and {more} more", named.join(", ")),
        }
    }
}

impl Disks<'_> {
    /// Whether chunks can be read without the node as well as with it.
    fn keeps_readable(&self, key: &TotalKey, slots: &[Slot]) -> bool {
        let is_own = |disk| self.own.contains(&disk);
        let has_share = slots.iter().any(|slot| slot.read_disks().any(is_own));
        if !has_share && key.elsewhere == 0 {
            return true;
        }
        // While a slot moves, each of its shards may be on either disk alone.
        let is_proven = |(shard, slot): &(u32, &Slot)| {
            key.missing.checked_shr(*shard).unwrap_or(0) & 1 == 0
                && (slot.read_disks()).all(|disk| self.proven.contains(&disk) && !is_own(disk))
        };
        // Nothing is known about the shards of a suspect chunk until the repair has verified them.
        !key.suspect && (0..).zip(slots).filter(is_proven).count() >= usize::from(key.data)
    }

    /// How many of these slots the node has, and will keep.
    fn holds_for_good(&self, slots: &[Slot]) -> usize {
        let is_kept = |slot: &&Slot| !self.is_draining && self.own.contains(&slot.write_disk());
        slots.iter().filter(is_kept).count()
    }
}

fn active_classes(seats: &Seats) -> Vec<ActiveClass<'_>> {
    let mut classes = Vec::new();
    for pool in seats.pools.all() {
        let uses = pool.uses.iter().filter(|one| !one.is_given_up);
        classes.extend(uses.filter_map(|one| {
            Some(ActiveClass {
                name: &one.storage_class,
                coding: pool.coding_of(one)?.coding,
                rule: pool.rule.as_ref()?,
                rows: seats.table.pool(pool.id())?.rows(),
            })
        }));
    }
    classes
}

impl ActiveClass<'_> {
    fn check(&self, disks: &Disks<'_>, objections: &mut Objections) {
        let (name, coding) = (self.name, self.coding);
        let is_other = |disk: DiskId| !disks.own.contains(&disk);
        let writes_with = |is_up: &dyn Fn(DiskId) -> bool| {
            [coding, coding.copies()].into_iter().all(|coding| {
                self.slots(coding)
                    .any(|slots| self.takes_upload(coding, slots, disks, is_up))
            })
        };
        let holds_too_many = |slots| disks.holds_for_good(slots) > coding.parity();
        if self.slots(coding).any(holds_too_many) {
            return objections.lasting.push(format!(
                "The storage class {name} puts more shards of a chunk on the node than its coding {coding} has parity, so objects that are written in this class cannot be read without the node. {WAY_OUT}"
            ));
        }
        if !disks.is_draining && !writes_with(&is_other) {
            return objections.lasting.push(format!(
                "The storage class {name} takes no uploads without the node, because its coding {coding} has too little parity. {WAY_OUT}"
            ));
        }
        // A store that is full takes no uploads with the node either.
        let needed = if writes_with(&|disk| disks.roomy.contains(&disk)) {
            &disks.roomy
        } else {
            &disks.ready
        };
        // The totals lack the chunks of running uploads.
        let keeps_new_chunks = |slots: &[Slot]| {
            let written = || slots.iter().map(|slot| slot.write_disk());
            let proven = written().filter(|disk| is_other(*disk) && disks.proven.contains(disk));
            written().all(is_other) || proven.count() >= coding.data()
        };
        if !writes_with(&|disk| is_other(disk) && needed.contains(&disk))
            || !self.slots(coding).all(keeps_new_chunks)
        {
            objections.passing.push(format!(
                "Too few disks would remain for the uploads of the storage class {name}."
            ));
        }
    }

    /// The slots that a coding uses in each partition.
    fn slots(&self, coding: Coding) -> impl Iterator<Item = &[Slot]> {
        let rows = self.rows.iter();
        rows.filter_map(move |row| row.slots.get(..coding.shards()))
    }

    fn takes_upload(
        &self,
        coding: Coding,
        slots: &[Slot],
        disks: &Disks<'_>,
        is_up: &dyn Fn(DiskId) -> bool,
    ) -> bool {
        let shards = slots.iter().map(|slot| {
            let disk = slot.write_disk();
            let state = if is_up(disk) {
                ShardState::Stored
            } else if disks.ready.contains(&disk) && !disks.own.contains(&disk) {
                ShardState::Missing
            } else {
                ShardState::Offline
            };
            (
                disks
                    .all
                    .get(&disk)
                    .map(|member| FailureDomain::of(member, &self.rule.domain)),
                state,
            )
        });
        cairn_placement::writable(coding, self.rule.most_shards(), shards) != Writable::No
    }
}

#[cfg(test)]
mod tests;
