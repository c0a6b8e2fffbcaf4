//! The names by which people know the machines and disks of a store.
//!
//! A machine is named by the host in its address, and a disk by its machine and its directory. Commands accept these names, so
//! each name belongs to exactly one part: where two parts would share a name, both get a longer one.

use std::collections::BTreeMap;

use cairn_model::limits::NODE_SILENT_MS;

use crate::cluster::{Cluster, Disk, Node};
use crate::states::NodeRole;

/// The names of all machines and disks.
#[derive(Debug)]
pub struct PartNames {
    /// By the ID of the node. A single server has no entry.
    pub machines: BTreeMap<String, String>,
    /// By the ID of the disk.
    pub disks: BTreeMap<String, String>,
}

impl PartNames {
    /// Names the parts of a cluster.
    pub fn of(cluster: &Cluster) -> Self {
        let members = if cluster.is_single_server() {
            &[]
        } else {
            cluster.nodes.as_slice()
        };
        let machines = unique(members.iter().map(|node| {
            let names = match node.address.rsplit_once(':') {
                Some((host, _)) => vec![
                    host.to_owned(),
                    node.address.clone(),
                    format!("{host}@{:.6}", node.id),
                ],
                None => vec![format!("gateway@{:.6}", node.id)],
            };
            (&node.id, names)
        }));
        let disks = unique(cluster.disks.iter().map(|disk| {
            let machine = machines
                .get(&disk.node)
                .map(|name| format!("{name}:"))
                .unwrap_or_default();
            let by_path = disk.path().map(|path| format!("{machine}{path}"));
            let by_id = format!("{machine}{}@{:.6}", disk.path().unwrap_or("disk"), disk.id);
            (&disk.id, by_path.into_iter().chain([by_id]).collect())
        }));
        Self { machines, disks }
    }

    /// Returns the name of the machine or disk with this ID.
    pub fn get<'a>(&'a self, id: &'a str) -> &'a str {
        self.machines
            .get(id)
            .or_else(|| self.disks.get(id))
            .map_or(id, String::as_str)
    }

    /// Like [`Self::get`], but returns the ID if a shell would not take the name as one plain word.
    pub fn argument<'a>(&'a self, id: &'a str) -> &'a str {
        let name = self.get(id);
        let is_plain = name
            .chars()
            .all(|letter| letter.is_alphanumeric() || "/:@._-".contains(letter));
        if is_plain && !name.starts_with('-') {
            name
        } else {
            id
        }
    }
}

/// Gives each ID the first of its names that no other ID has.
fn unique<'a>(parts: impl Iterator<Item = (&'a String, Vec<String>)>) -> BTreeMap<String, String> {
    let parts: Vec<_> = parts.collect();
    let mut uses = BTreeMap::new();
    for name in parts.iter().flat_map(|(_, names)| names) {
        *uses.entry(name).or_insert(0) += 1;
    }
    parts
        .iter()
        .map(|(id, names)| {
            let name = names
                .iter()
                .find(|name| uses.get(name) == Some(&1))
                .unwrap_or(*id);
            (String::clone(id), name.clone())
        })
        .collect()
}

impl Cluster {
    /// Whether one process has the whole store.
    pub fn is_single_server(&self) -> bool {
        self.nodes.iter().all(|node| node.address.is_empty())
    }

    /// Whether a node was admitted and has not reported yet. Nothing depends on such a node.
    pub fn is_joining(&self, node: &Node) -> bool {
        let mut disks = self.disks.iter().filter(|disk| disk.node == node.id);
        let is_new = |disk: &Disk| {
            disk.directory.is_none() && disk.partitions == 0 && disk.leaving.is_none()
        };
        let has_reported = node.silent_ms.is_some() && disks.clone().next().is_none();
        node.is_offline() && !node.votes && !has_reported && disks.all(is_new)
    }

    /// Whether data moves after an addition or for a drain, while every disk works and all data can be read. An upload that
    /// overlaps the start of a move can lack a shard until the repair has added it.
    pub fn is_only_moving_data(&self) -> bool {
        let works = |disk: &Disk| disk.ready == Some(true) && disk.rollback.is_none();
        self.faults.is_empty()
            && self.disks.iter().all(works)
            && self.repair.as_ref().is_some_and(|repair| {
                (repair.moving_slots > 0 || repair.planned_slots > 0 || repair.releasing_slots > 0)
                    && repair.away.is_empty()
                    && repair.least_spare.is_none_or(|spare| spare >= 0)
            })
    }
}

impl Node {
    /// The roles, such as `storage+metadata`.
    pub fn role_names(&self) -> String {
        let names: Vec<&str> = self.roles.iter().map(NodeRole::name).collect();
        names.join("+")
    }

    /// Whether the node has stopped reporting, or has disks and has not reported yet.
    pub fn is_offline(&self) -> bool {
        self.silent_ms.map_or_else(
            || self.roles.contains(&NodeRole::Storage),
            |silent| silent > NODE_SILENT_MS,
        )
    }
}

impl Disk {
    /// The data directory, as the operator has given it.
    pub fn path(&self) -> Option<&str> {
        let directory = self.directory.as_deref()?;
        Some(directory.strip_suffix("/shards").unwrap_or(directory))
    }
}
