use std::sync::Mutex;

use cairn_boxed::boxed;
use cairn_dirs::identity::node_dir::Profile;
use cairn_keys::{MasterKey, open_user};
use cairn_membership::GROUP;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_rpc::quic::{ClusterCa, ClusterId, Dispatcher, MetadataHandler, NodeKey};
use cairn_rpc::{MetadataError, MetadataService};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    Answer, ClusterAnswer, MasterKeyAnswer, MembersAnswer, Node, Query, Reply, UsersAnswer,
};
use cairn_world::real::OsEntropy;

use super::*;

const MASTER_KEY: [u8; 32] = [5; 32];

/// A fake metadata replica. It returns the members and records the commands that it receives.
#[derive(Debug, Default)]
struct Replica {
    members: Mutex<MembersAnswer>,
    told: Mutex<Vec<Command>>,
}

#[boxed]
impl MetadataService for Replica {
    async fn propose(&self, _: u64, _: u64, command: Command) -> Result<Reply, MetadataError> {
        self.told.lock().unwrap().push(command);
        Ok(Reply::default())
    }

    async fn query(&self, query: Query) -> Result<Answer, MetadataError> {
        let answer = match query.query {
            Some(Asked::GetMembers(_)) => Kind::Members(self.members.lock().unwrap().clone()),
            Some(Asked::GetCluster(_)) => Kind::Cluster(ClusterAnswer {
                feature_level: LEVEL_FLOOR,
                ..ClusterAnswer::default()
            }),
            Some(Asked::GetMasterKey(_)) => Kind::MasterKey(MasterKeyAnswer {
                key: MASTER_KEY.to_vec().into(),
                ..MasterKeyAnswer::default()
            }),
            _ => Kind::Users(UsersAnswer::default()),
        };
        Ok(Answer {
            answer: Some(answer),
        })
    }

    async fn keep_alive(&self, _: &[u64], _: u32) -> Result<(), MetadataError> {
        Ok(())
    }
}

/// Starts a voter whose identity is in `dir`.
fn run_voter(dir: &Path) -> (Member, Arc<Replica>) {
    let (cluster, node) = (ClusterId([1; 16]), NodeId(7));
    let draw = || NodeKey::draw(&OsEntropy).unwrap();
    let profile = Profile {
        cluster,
        node,
        roles: Roles::of(&[Role::StorageNode, Role::MetadataVoter]),
        zone: String::new(),
    };
    let authority = ClusterCa::new(cluster, draw()).unwrap();
    let node_dir = NodeDir::create(dir, profile, State::Member, &draw(), Some(&authority)).unwrap();
    let mut row = Node {
        node: node.0,
        public_key: node_dir.key().unwrap().public().0.to_vec().into(),
        roles: node_dir.profile.roles.bits(),
        ..Node::default()
    };
    let replica = Arc::new(Replica::default());
    let handler = MetadataHandler::new(Arc::clone(&replica) as _, GROUP);
    let serves = Dispatcher::default().with(FrameType::Metadata, Arc::new(handler));
    let loopback = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let known = Arc::new(Members::new(node, MembersAnswer::default()));
    let voter = Member::connect(
        node_dir,
        loopback,
        Some(serves),
        None,
        known,
        None,
        &World::real(),
    )
    .unwrap();
    row.address = voter.address().unwrap().to_string();
    let members = MembersAnswer {
        nodes: vec![row],
        disks: Vec::new(),
    };
    voter.peers.learn(&members);
    *replica.members.lock().unwrap() = members;
    (voter, replica)
}

#[tokio::test]
async fn a_voters_directory_gives_root_new_keys() {
    let dir = tempfile::tempdir().unwrap();
    let (voter, replica) = run_voter(dir.path());
    replace_root_keys(dir.path(), None).await.unwrap();
    voter.leave().await;
    let told = replica.told.lock().unwrap();
    let [Command::PutUser(put)] = told.as_slice() else {
        panic!("{told:?}");
    };
    let mut root = put.user.clone().unwrap();
    open_user(&MasterKey::from_bytes(&MASTER_KEY).unwrap(), &mut root).unwrap();
    assert!(
        root.root && root.id == cairn_identity::users::ROOT,
        "{}",
        root.id
    );
    let kept = Credentials::read(dir.path()).unwrap().unwrap();
    let (access_key, secret_key) = (root.access_key, root.secret_key);
    assert_eq!(
        kept,
        Credentials {
            access_key,
            secret_key
        }
    );
}
