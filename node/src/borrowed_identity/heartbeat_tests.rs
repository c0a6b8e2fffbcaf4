use std::path::PathBuf;

use cairn_dirs::identity::node_dir::Profile;
use cairn_rpc::quic::{ClusterCa, ClusterId, Dispatcher, HeartbeatHandler, NodeKey};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::{MembersAnswer, Node};
use cairn_world::real::OsEntropy;

use super::*;

const PATIENCE: Duration = Duration::from_secs(5);
const SHORT: Duration = Duration::from_millis(500);

/// A node that answers only heartbeats, and its data directory.
struct Running {
    dir: tempfile::TempDir,
    member: Member,
}

const NODE: NodeId = NodeId(7);

fn create(dir: &Path, state: State) -> NodeDir {
    let cluster = ClusterId([1; 16]);
    let draw = || NodeKey::draw(&OsEntropy).unwrap();
    let profile = Profile {
        cluster,
        node: NODE,
        roles: Roles::of(&[Role::StorageNode]),
        zone: String::new(),
    };
    let authority = ClusterCa::new(cluster, draw()).unwrap();
    NodeDir::create(dir, profile, state, &draw(), Some(&authority)).unwrap()
}

fn members(node_dir: &NodeDir, address: &str) -> MembersAnswer {
    let row = Node {
        node: NODE.0,
        address: address.to_owned(),
        public_key: node_dir.key().unwrap().public().0.to_vec().into(),
        zone: String::new(),
        roles: node_dir.profile.roles.bits(),
        joined_ms: 0,
        left_disks: Vec::new(),
    };
    MembersAnswer {
        nodes: vec![row],
        disks: Vec::new(),
    }
}

fn run_node() -> Running {
    let dir = tempfile::tempdir().unwrap();
    let node_dir = create(dir.path(), State::Member);
    let known = Arc::new(Members::new(NODE, MembersAnswer::default()));
    let loopback = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let heartbeats = Arc::new(HeartbeatHandler::new(NODE));
    let serves = Some(Dispatcher::default().with(FrameType::Control, heartbeats));
    let member = Member::connect(
        node_dir,
        loopback,
        serves,
        None,
        known,
        None,
        &World::real(),
    )
    .unwrap();
    let address = member.address().unwrap().to_string();
    let members = member.node_dir(|node_dir| members(node_dir, &address));
    member.peers.learn(&members);
    Running { dir, member }
}

#[tokio::test]
async fn a_node_that_answers_is_healthy_until_it_stops() {
    let node = run_node();
    let (answers, _) = heartbeat(node.dir.path(), PATIENCE).await.unwrap();
    assert_eq!(answers, NODE);
    node.member.leave().await;
    heartbeat(node.dir.path(), SHORT).await.unwrap_err();
}

#[tokio::test]
async fn another_clusters_node_at_the_address_is_not_it() {
    let node = run_node();
    let address = node.member.address().unwrap().to_string();
    let other = tempfile::tempdir().unwrap();
    let node_dir = create(other.path(), State::Member);
    node_dir
        .keep_members(&members(&node_dir, &address))
        .unwrap();
    heartbeat(other.path(), SHORT).await.unwrap_err();
    heartbeat(node.dir.path(), PATIENCE).await.unwrap();
}

#[tokio::test]
async fn a_node_without_membership_or_address_is_not_healthy() {
    let said = async |dir: &Path| heartbeat(dir, SHORT).await.unwrap_err().to_string();
    let missing = said(&PathBuf::from("/nowhere")).await;
    assert!(
        missing.contains("not the first data directory"),
        "{missing}"
    );
    let dir = tempfile::tempdir().unwrap();
    create(dir.path(), State::Asking);
    let asking = said(dir.path()).await;
    assert!(asking.contains("not admitted yet"), "{asking}");
    let dir = tempfile::tempdir().unwrap();
    let node_dir = create(dir.path(), State::Member);
    node_dir.keep_members(&members(&node_dir, "")).unwrap();
    let nowhere = said(dir.path()).await;
    assert!(nowhere.contains("no address"), "{nowhere}");
}
