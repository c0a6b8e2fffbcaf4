use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use cairn_model::DiskId;
use cairn_rpc::ShardRoutes as _;
use cairn_rpc::quic::{Role, Roles};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Answer, Disk, Node, Reply};
use cairn_world::real::RealClock;

use super::*;

const ME: u64 = 1;

/// A network on which some members answer heartbeats.
#[derive(Debug, Default)]
struct FakeNetwork {
    reachable: BTreeSet<NodeId>,
    members: Mutex<Vec<NodeId>>,
}

#[boxed]
impl PeerNetwork for FakeNetwork {
    fn set_members(&self, members: &[(NodeId, String)]) {
        *self.members.lock().unwrap() = members.iter().map(|(node, _)| *node).collect();
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.reachable.contains(&node)
    }

    fn is_back_since(&self, _: NodeId, _: Duration) -> bool {
        false
    }

    fn is_on_this_machine(&self, _: NodeId) -> bool {
        false
    }

    async fn watch(&self, _: &(dyn Fn(NodeId) -> bool + Send + Sync)) {}

    fn metadata(&self, _: NodeId, _: bool) -> Option<Arc<dyn MetadataService>> {
        None
    }

    fn disks(&self, _: NodeId) -> Option<DiskRoute> {
        None
    }

    async fn report(&self, _: NodeId, _: u64, _: Vec<DiskStatus>) {}
}

/// A store that counts what it is given.
#[derive(Debug, Default)]
struct CountingStore(AtomicUsize);

impl MemberStore for CountingStore {
    fn store(&self, _: &MembersAnswer) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// A metadata service that knows the members, or does not answer.
#[derive(Debug)]
struct FakeMetadata(Option<MembersAnswer>);

#[boxed]
impl MetadataService for FakeMetadata {
    async fn propose(&self, _: u64, _: u64, _: Command) -> Result<Reply, MetadataError> {
        Ok(Reply::default())
    }

    async fn query(&self, _: Query) -> Result<Answer, MetadataError> {
        let members = self.0.clone();
        let members = members.ok_or_else(|| MetadataError::Unavailable("no leader".to_owned()))?;
        Ok(Answer {
            answer: Some(Kind::Members(members)),
        })
    }

    async fn keep_alive(&self, _: &[u64], _: u32) -> Result<(), MetadataError> {
        Ok(())
    }
}

/// The members 1 to `nodes`, each with the disk of its number.
fn cluster(nodes: u8) -> MembersAnswer {
    let node = |id: u8| Node {
        node: id.into(),
        address: format!("node{id}:9100"),
        roles: Roles::of(&[Role::StorageNode, Role::MetadataVoter]).bits(),
        ..Node::default()
    };
    let disk = |id: u8| Disk {
        disk: Bytes::copy_from_slice(&[id; 16]),
        node: id.into(),
        zone: String::new(),
    };
    MembersAnswer {
        nodes: (1..=nodes).map(node).collect(),
        disks: (1..=nodes).map(disk).collect(),
    }
}

fn peers(network: FakeNetwork) -> (Peers, Arc<FakeNetwork>, Arc<CountingStore>) {
    let (network, store) = (Arc::new(network), Arc::new(CountingStore::default()));
    let members = Arc::new(Members::new(NodeId(ME), MembersAnswer::default()));
    let clock = Arc::new(RealClock::new());
    let peers = Peers::new(
        members,
        Arc::clone(&network) as _,
        Arc::clone(&store) as _,
        clock,
    );
    (peers, network, store)
}

#[tokio::test]
async fn members_are_stored_when_they_change() {
    let (peers, network, store) = peers(FakeNetwork::default());
    let stored = || store.0.load(Ordering::Relaxed);
    for (members, times) in [(cluster(0), 0), (cluster(2), 1), (cluster(2), 1)] {
        let metadata = FakeMetadata(Some(members.clone()));
        assert_eq!(peers.refresh(&metadata, None).await, Some(members));
        assert_eq!(stored(), times);
    }
    assert_eq!(*network.members.lock().unwrap(), [NodeId(2)]);
    assert_eq!(peers.refresh(&FakeMetadata(None), None).await, None);
    assert_eq!(peers.members().voters(), [NodeId(1), NodeId(2)]);
}

#[test]
fn a_disk_is_as_reachable_as_its_node_and_the_own_ones_always() {
    let reachable = BTreeSet::from([NodeId(2)]);
    let (peers, ..) = peers(FakeNetwork {
        reachable,
        ..FakeNetwork::default()
    });
    peers.learn(&cluster(3));
    let disks = peers.disks(None);
    let is_reachable = |id: u8| disks.is_reachable(DiskId([id; 16]));
    assert_eq!([1, 2, 3, 4].map(is_reachable), [true, true, false, false]);
    assert_eq!(disks.disks().len(), 3);
}
