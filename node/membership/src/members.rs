//! The members of the cluster as one process knows them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, RwLock, RwLockReadGuard};
use std::time::Duration;

use cairn_model::{DiskId, NodeId};
use cairn_rpc::quic::join::JoinToken;
use cairn_rpc::quic::{Membership, Peer, Role, Roles};
use cairn_wire::metadata::{MembersAnswer, Node};
use cairn_world::{lock, read_lock, write_lock};

/// The nodes of the cluster and their disks. Every connection and every call consults them.
#[derive(Debug)]
pub struct Members {
    me: NodeId,
    known: RwLock<Known>,
    found: Mutex<BTreeMap<NodeId, FoundAddress>>,
}

/// An address at which a member has answered, and which its row does not have.
#[derive(Debug)]
struct FoundAddress {
    address: String,
    /// The address in the row at that time. A row that has changed since is newer.
    instead_of: String,
    /// When the member last answered there, on the monotonic clock.
    at: Duration,
}

#[derive(Debug, Default)]
struct Known {
    answer: MembersAnswer,
    nodes: BTreeMap<NodeId, Node>,
    disks: BTreeMap<DiskId, NodeId>,
}

fn has_role(node: &Node, role: Role) -> bool {
    Roles::of_bits(node.roles).is_some_and(|roles| roles.has(role))
}

impl Members {
    /// The members as node `me` knows them.
    #[must_use]
    pub fn new(me: NodeId, members: MembersAnswer) -> Self {
        let known = Self {
            me,
            known: RwLock::default(),
            found: Mutex::default(),
        };
        known.learn(members);
        known
    }

    /// The members as seen by a command that borrows the identity of a node. The command counts as none of the members,
    /// so that it can also call the node whose identity it borrows.
    pub fn of_guest(members: MembersAnswer) -> Self {
        Self::new(NodeId(0), members)
    }

    /// The id of this process.
    #[must_use]
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// Addresses where a new node may ask to be admitted, at most as many as a join token holds.
    pub fn admission_addresses(&self) -> Vec<String> {
        let known = self.known();
        let voters = known
            .nodes
            .values()
            .filter(|node| has_role(node, Role::MetadataVoter));
        let addresses = voters.map(|node| node.address.clone());
        addresses.take(JoinToken::ADDRESSES_MAX).collect()
    }

    fn known(&self) -> RwLockReadGuard<'_, Known> {
        read_lock(&self.known)
    }

    /// Replaces the known members. Returns whether anything changed.
    pub fn learn(&self, answer: MembersAnswer) -> bool {
        if self.known().answer == answer {
            return false;
        }
        let nodes = answer
            .nodes
            .iter()
            .map(|node| (NodeId(node.node), node.clone()));
        let disk = |disk: &cairn_wire::metadata::Disk| {
            let id = disk.disk.as_ref().try_into().ok().map(DiskId)?;
            Some((id, NodeId(disk.node)))
        };
        let known = Known {
            nodes: nodes.collect(),
            disks: answer.disks.iter().filter_map(disk).collect(),
            answer,
        };
        *write_lock(&self.known) = known;
        true
    }

    /// The row of this process.
    pub(crate) fn own_row(&self) -> Option<Node> {
        self.known().nodes.get(&self.me).cloned()
    }

    /// The known members, with `row` added or in place of the node's older row.
    pub(crate) fn with_row(&self, row: Node) -> MembersAnswer {
        let mut answer = self.known().answer.clone();
        answer.nodes.retain(|node| node.node != row.node);
        answer.nodes.push(row);
        answer
    }

    /// Adds to `answer` the nodes that were known until now and still have a vote.
    pub(crate) fn with_voters(
        &self,
        answer: &MembersAnswer,
        votes: impl Fn(u64) -> bool,
    ) -> MembersAnswer {
        let mut answer = answer.clone();
        if answer.nodes.is_empty() {
            return answer;
        }
        let named: BTreeSet<u64> = answer.nodes.iter().map(|node| node.node).collect();
        let known = self.known();
        let left = known.answer.nodes.iter();
        let left = left.filter(|node| !named.contains(&node.node) && votes(node.node));
        answer.nodes.extend(left.cloned());
        answer
    }

    /// The addresses at which the other members are called. Gateways have none, because they answer no calls.
    pub fn addresses(&self) -> Vec<(NodeId, String)> {
        let mut others = self.all_addresses();
        others.retain(|(node, _)| *node != self.me);
        let mut found = lock(&self.found);
        for (node, address) in &mut others {
            match found.get(node) {
                Some(found) if found.instead_of == *address => address.clone_from(&found.address),
                Some(_) => drop(found.remove(node)),
                None => {}
            }
        }
        others
    }

    /// Notes that `node` has proven its key at `address`. It is called there until its row changes.
    pub(crate) fn note_found(&self, node: NodeId, address: &str, now: Duration) {
        let row = self.known().nodes.get(&node).map(|row| row.address.clone());
        let Some(instead_of) = row else { return };
        let found = FoundAddress {
            address: address.to_owned(),
            instead_of,
            at: now,
        };
        lock(&self.found).insert(node, found);
    }

    /// Forgets the addresses that were last found before `moment`. Returns whether there were any.
    pub(crate) fn forget_found(&self, moment: Duration) -> bool {
        let mut found = lock(&self.found);
        let before = found.len();
        found.retain(|_, found| found.at >= moment);
        found.len() < before
    }

    /// The addresses in the rows of all members, including this process.
    pub(crate) fn all_addresses(&self) -> Vec<(NodeId, String)> {
        let called = |(id, node): (&NodeId, &Node)| {
            // A lost node has no roles, and its replacement may have its address.
            (!node.address.is_empty() && node.roles != 0).then(|| (*id, node.address.clone()))
        };
        self.known().nodes.iter().filter_map(called).collect()
    }

    /// The nodes that keep metadata.
    pub(crate) fn voters(&self) -> Vec<NodeId> {
        let voter =
            |(id, node): (&NodeId, &Node)| has_role(node, Role::MetadataVoter).then_some(*id);
        self.known().nodes.iter().filter_map(voter).collect()
    }

    /// Whether this process sends heartbeats to `node`.
    ///
    /// Gateways and voters choose between disks, so they watch all members. Other storage nodes watch only the voters,
    /// because in a cluster of a thousand nodes each one would otherwise answer all others.
    pub(crate) fn watches(&self, node: NodeId) -> bool {
        let known = self.known();
        let is_voter = |node: &Node| has_role(node, Role::MetadataVoter);
        let me = known.nodes.get(&self.me);
        me.is_none_or(|me| is_voter(me) || has_role(me, Role::Gateway))
            || known.nodes.get(&node).is_some_and(is_voter)
    }

    /// The node that has a disk.
    pub(crate) fn holder(&self, disk: DiskId) -> Option<NodeId> {
        self.known().disks.get(&disk).copied()
    }

    /// Whether `node` is in the zone of this process. A process without a zone shares it with nobody.
    pub(crate) fn shares_zone(&self, node: NodeId) -> bool {
        let known = self.known();
        let zone = |node| known.nodes.get(&node).map(|node| node.zone.as_str());
        zone(self.me).is_some_and(|own| !own.is_empty() && zone(node) == Some(own))
    }

    /// All disks.
    pub(crate) fn disks(&self) -> Vec<DiskId> {
        self.known().disks.keys().copied().collect()
    }
}

impl Membership for Members {
    fn admits(&self, peer: &Peer) -> bool {
        self.known().nodes.get(&peer.node).is_some_and(|node| {
            node.public_key == peer.key.0.as_slice()
                && Roles::of_bits(node.roles).is_some_and(|roles| peer.roles.within(roles))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use cairn_rpc::quic::{ClusterId, PublicKey};
    use cairn_wire::metadata::Disk;

    fn node(id: u64, roles: &[Role], address: &str) -> Node {
        Node {
            node: id,
            address: address.to_owned(),
            public_key: Bytes::copy_from_slice(&[u8::try_from(id).unwrap(); 32]),
            roles: Roles::of(roles).bits(),
            ..Node::default()
        }
    }

    fn example() -> Members {
        let members = MembersAnswer {
            nodes: vec![
                node(1, &[Role::StorageNode, Role::MetadataVoter], "one:1"),
                node(2, &[Role::StorageNode], "two:2"),
                node(3, &[Role::Gateway], ""),
            ],
            disks: vec![Disk {
                disk: Bytes::from_static(&[9; 16]),
                node: 2,
                zone: String::new(),
            }],
        };
        Members::new(NodeId(1), members)
    }

    /// With two voters, the log entry that ends the vote of one needs that very vote.
    #[test]
    fn a_voter_is_called_until_it_votes_no_more() {
        let known = example();
        let second = node(2, &[Role::StorageNode], "two:2");
        let without_one = MembersAnswer {
            nodes: vec![second],
            disks: Vec::new(),
        };
        for (votes, named) in [(true, vec![2, 1]), (true, vec![2, 1]), (false, vec![2])] {
            let members = known.with_voters(&without_one, |id| votes && id == 1);
            let ids: Vec<u64> = members.nodes.iter().map(|node| node.node).collect();
            assert_eq!(ids, named);
            known.learn(members);
        }
    }

    #[test]
    fn only_nodes_that_name_the_same_zone_share_it() {
        let nodes = (1..).zip(["east", "east", "west", "", ""]);
        let nodes = nodes.map(|(id, zone)| Node {
            zone: zone.to_owned(),
            ..node(id, &[Role::StorageNode], "")
        });
        let members = MembersAnswer {
            nodes: nodes.collect(),
            disks: Vec::new(),
        };
        let shared = |me| {
            let members = Members::new(NodeId(me), members.clone());
            [2, 3, 5, 9].map(|node| members.shares_zone(NodeId(node)))
        };
        assert_eq!(shared(1), [true, false, false, false]);
        assert_eq!(shared(4), [false; 4]);
    }

    fn peer(id: u64, key: u8, roles: &[Role]) -> Peer {
        Peer {
            cluster: ClusterId([0; 16]),
            node: NodeId(id),
            key: PublicKey([key; 32]),
            roles: Roles::of(roles),
        }
    }

    #[test]
    fn members_are_admitted_with_their_key_and_their_roles_and_no_other() {
        let known = example();
        assert!(known.admits(&peer(2, 2, &[Role::StorageNode])));
        assert!(known.admits(&peer(2, 2, &[])));
        assert!(
            !known.admits(&peer(2, 3, &[Role::StorageNode])),
            "another key"
        );
        assert!(
            !known.admits(&peer(2, 2, &[Role::MetadataVoter])),
            "another role"
        );
        assert!(!known.admits(&peer(4, 4, &[])), "nobody");
    }

    #[test]
    fn a_removed_node_is_not_admitted_again() {
        let known = example();
        let mut members = known.known().answer.clone();
        assert!(!known.learn(members.clone()), "nothing new");
        members.nodes.retain(|node| node.node != 2);
        assert!(known.learn(members));
        assert!(!known.admits(&peer(2, 2, &[Role::StorageNode])));
    }

    #[test]
    fn voters_and_gateways_watch_all_and_other_nodes_the_voters() {
        let members = example().known().answer.clone();
        let watches =
            |me: u64, node: u64| Members::new(NodeId(me), members.clone()).watches(NodeId(node));
        assert!(watches(1, 2) && watches(3, 1) && watches(3, 2));
        assert!(watches(2, 1) && !watches(2, 3) && !watches(2, 2));
        let guest = Members::of_guest(members.clone());
        assert!(guest.watches(NodeId(1)) && guest.watches(NodeId(2)));
    }

    #[test]
    fn a_member_is_called_where_it_was_found_until_its_row_changes() {
        let known = example();
        let second = Duration::from_secs(1);
        let called = || known.addresses()[0].1.clone();
        known.note_found(NodeId(2), "found:2", second);
        assert!(!known.forget_found(second));
        assert_eq!(called(), "found:2");
        assert!(known.forget_found(2 * second));
        assert_eq!(called(), "two:2");
        known.note_found(NodeId(2), "found:2", second);
        for address in ["newer:2", "two:2"] {
            let mut members = known.known().answer.clone();
            members.nodes[1].address = address.to_owned();
            known.learn(members);
            assert_eq!(called(), address);
        }
    }

    #[test]
    fn it_knows_whom_to_call_and_who_holds_what() {
        let known = example();
        assert_eq!(known.addresses(), [(NodeId(2), "two:2".to_owned())]);
        assert_eq!(known.voters(), [NodeId(1)]);
        assert_eq!(known.holder(DiskId([9; 16])), Some(NodeId(2)));
        assert_eq!(known.holder(DiskId([8; 16])), None);
    }
}
