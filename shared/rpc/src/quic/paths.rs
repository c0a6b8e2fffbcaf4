//! The members that an endpoint calls, and those among them that can relay a connection.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::RwLock;
use std::time::Duration;

use cairn_model::NodeId;
use cairn_world::{read_lock, write_lock};

use super::endpoint::Link;
use super::identity::Role;
use super::pool::Connections;

/// A member that this process reaches only through a third member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenLink {
    /// The member.
    pub node: NodeId,
    /// Its advertised address.
    pub address: String,
    /// The address of the member that relays the calls.
    pub relay: String,
    /// How long that relay has been in use.
    pub age: Duration,
    /// Why the last direct attempt has failed.
    pub reason: String,
}

/// The members with their addresses and connections.
#[derive(Debug, Default)]
pub(super) struct Paths {
    pub(super) members: RwLock<BTreeMap<NodeId, (String, Connections)>>,
    relays: RwLock<Relays>,
}

/// The members that had a direct connection at the last round of pings.
#[derive(Debug, Default)]
struct Relays {
    /// Voters ping all members, so they can relay to any.
    voters: Vec<NodeId>,
    /// The others can relay at least to the voters.
    others: Vec<NodeId>,
}

impl Paths {
    pub(super) fn connections(&self, node: NodeId) -> Option<Connections> {
        let members = read_lock(&self.members);
        let (_, connections) = members.get(&node)?;
        Some(connections.clone())
    }

    /// The connections to a member that is pinged and answers directly.
    pub(super) fn direct(&self, node: NodeId) -> Option<Connections> {
        let connections = self.connections(node)?;
        direct_link(&connections).map(|_| connections)
    }

    /// Whether the pings to a member go through a relay because the direct path has failed.
    pub(super) fn is_broken(&self, node: NodeId) -> bool {
        self.connections(node)
            .is_some_and(|connections| connections.commands.connector.detour().is_some())
    }

    /// Notes that a member has connected to this process, so that calls to it wait no longer than necessary.
    pub(super) fn note_connection(&self, node: NodeId, from: Option<SocketAddr>) {
        if let Some(connections) = self.connections(node) {
            for peer in connections.all() {
                peer.connector.wake(from);
            }
        }
    }

    /// Lists the possible relays anew. A list makes each attempt cheap, however many members are offline.
    pub(super) fn choose_relays(&self) {
        let mut relays = Relays::default();
        for (node, (_, connections)) in read_lock(&self.members).iter() {
            match direct_link(connections) {
                Some(link) if link.peer.roles.has(Role::MetadataVoter) => relays.voters.push(*node),
                Some(_) => relays.others.push(*node),
                None => {}
            }
        }
        *write_lock(&self.relays) = relays;
    }

    /// Returns one voter and one other member to ask for a tunnel to `target`. `random` chooses them.
    pub(super) fn relays(&self, target: NodeId, random: u64) -> Vec<Connections> {
        let chosen = {
            let relays = read_lock(&self.relays);
            [&relays.voters, &relays.others].map(|nodes| pick(nodes, target, random))
        };
        let chosen = chosen.into_iter().flatten();
        chosen.filter_map(|node| self.direct(node)).collect()
    }

    pub(super) fn broken_links(&self) -> Vec<BrokenLink> {
        let members = read_lock(&self.members);
        let broken = |(node, (address, connections)): (&NodeId, &(String, Connections))| {
            let detours = connections.all().map(|peer| peer.connector.detour());
            let detour = detours.into_iter().flatten().next()?;
            let (relay, _) = members.get(&detour.relay)?;
            Some(BrokenLink {
                node: *node,
                address: address.clone(),
                relay: relay.clone(),
                age: detour.age,
                reason: detour.direct_failure,
            })
        };
        members.iter().filter_map(broken).collect()
    }
}

fn direct_link(connections: &Connections) -> Option<Link> {
    let link = connections.commands.connector.living()?;
    link.relay.is_none().then_some(link)
}

/// One of `nodes` other than `target`.
fn pick(nodes: &[NodeId], target: NodeId, random: u64) -> Option<NodeId> {
    let first = usize::try_from(random.checked_rem(nodes.len() as u64)?).ok()?;
    let (before, after) = nodes.split_at_checked(first)?;
    let mut rotated = after.iter().chain(before).copied();
    rotated.find(|node| *node != target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_member_but_the_target_can_be_picked() {
        let nodes = [1, 2, 3].map(NodeId);
        let picked = [0, 1, 2, u64::MAX].map(|random| pick(&nodes, NodeId(3), random));
        assert_eq!(picked, [1, 2, 1, 1].map(|node| Some(NodeId(node))));
        assert_eq!(pick(&nodes[2..], NodeId(3), 7), None);
        assert_eq!(pick(&[], NodeId(3), 7), None);
    }
}
