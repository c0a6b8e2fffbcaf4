//! A process as a member of a cluster.
//!
//! ```text
//!   discovery      asks the peers for a join token, or decides to found the cluster
//!   invitation     gives such a token to a peer; only on voters
//!   joining        has the process checked, and exchanges a join token for a certificate
//!   admission      answers a process that joins; only on voters
//!   returning      stops a former voter after a restore, and gets it its role back
//!   tokens         creates and registers join tokens; only on voters
//!   predecessor    removes the former node of an emptied machine
//!   members        the nodes of the cluster, read from the metadata every second
//!   addresses      finds members at new addresses, also without a quorum
//!   registration   tells the cluster the address and the disks of a storage node
//!   peers          the calls to the other members: quic in Cairn, a simulated network in the simulated cluster
//!   links          finds broken links, and whether anybody can call this process
//!   clients        the cluster's metadata and disks, each call sent to the right member
//!   floor_gate     holds back calls to the metadata until an older store has been upgraded
//!   cluster_clock  the time of the voters, for a process whose own clock is wrong
//!   startup_calls  calls to the metadata that wait for a leader
//!   farewell       the last heartbeat
//! ```

mod addresses;
mod admission;
mod clients;
mod clones;
mod cluster_clock;
pub mod discovery;
mod farewell;
mod floor_gate;
mod invitation;
mod joining;
mod links;
mod members;
mod peers;
pub mod predecessor;
mod quic;
mod registration;
pub mod returning;
pub mod settings;
pub mod startup_calls;
pub mod timeouts;
pub mod tokens;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_dirs::identity::node_dir::NodeDir;
use cairn_dirs::world::World;
use cairn_host::Fatal;
use cairn_metadata::Metadata;
use cairn_model::NodeId;
use cairn_rpc::MetadataService;
use cairn_rpc::quic::{Dispatcher, Endpoint, LocalNode, Pool, Resources, Versions};
use cairn_wire::metadata::{BuildName, MembersAnswer};
use cairn_world::lock;

use cluster_clock::ClusterClock;
use links::Links;

pub use addresses::Locator;
pub use admission::VoterAdmission;
pub use clients::{DiskClients, LateDiskClients};
pub use floor_gate::FloorGate;
pub use invitation::Inviter;
pub use joining::{IfUnreached, NewMachine, Newcomer, join};
pub use members::Members;
pub use peers::{MemberStore, PeerNetwork, Peers, REFRESH_EVERY, members_of};
pub use quic::{ConsensusHandler, GROUP, QuicNetwork, RaftClient};
pub use registration::register;

/// A member on the network.
#[derive(Debug)]
pub struct Member {
    /// The id of the process.
    pub node: NodeId,
    node_dir: Arc<Mutex<NodeDir>>,
    /// The calls to the other members.
    pub peers: Peers,
    /// The connections to the other members.
    pub pool: Arc<Pool>,
    /// Finds the connections that are broken.
    pub links: Arc<Links>,
    /// The metadata of the cluster, wherever its leader is.
    pub metadata: Arc<dyn MetadataService>,
    /// The clock for everything that clients notice.
    pub clock: Arc<ClusterClock>,
    /// The limits and the metrics of the connections.
    pub resources: Arc<Resources>,
    endpoint: Arc<Endpoint>,
    /// Since when the metadata has been asked for the members without a response.
    unanswered_since: Arc<Mutex<Option<Duration>>>,
}

fn local_node(
    node_dir: &NodeDir,
    members: Arc<Members>,
    build: Option<BuildName>,
    world: &World,
) -> Result<LocalNode, Fatal> {
    Ok(LocalNode {
        identity: node_dir.identity()?,
        members,
        versions: Versions::HERE,
        build,
        clock: Arc::clone(&world.clock),
        entropy: Arc::clone(&world.entropy),
        health: Arc::clone(&world.health),
        resources: Arc::new(Resources::new(world.transport)),
    })
}

impl Member {
    /// Connects a process to the network. It listens at `listen` and answers calls with `dispatcher`; without one it
    /// only makes calls. `own` is the metadata replica of this process, and `build` the program that its heartbeats
    /// name.
    pub fn connect(
        node_dir: NodeDir,
        listen: SocketAddr,
        dispatcher: Option<Dispatcher>,
        own: Option<Arc<dyn MetadataService>>,
        members: Arc<Members>,
        build: Option<BuildName>,
        world: &World,
    ) -> Result<Self, Fatal> {
        let node = node_dir.profile.node;
        let clock = Arc::new(ClusterClock {
            system: Arc::clone(&world.clock),
            health: Arc::clone(&world.health),
            members: Arc::clone(&members),
        });
        world.health.watch(&clock);
        let party = local_node(&node_dir, Arc::clone(&members), build, world)?;
        let resources = Arc::clone(&party.resources);
        let endpoint = Endpoint::bind(listen, party, dispatcher)
            .map_err(|error| Fatal::new(format!("cannot listen on {listen} (UDP)"), error))?;
        let endpoint = Arc::new(endpoint);
        let pool = Arc::new(Pool::new(Arc::clone(&endpoint), Arc::clone(&world.clock)));
        let node_dir = Arc::new(Mutex::new(node_dir));
        let links = Links::new(
            Arc::clone(&pool),
            Arc::clone(&members),
            Arc::clone(&resources),
            Arc::clone(&world.clock),
        );
        let links = Arc::new(links);
        world.health.watch(&links);
        let network = QuicNetwork {
            pool: Arc::clone(&pool),
            links: Arc::clone(&links),
            clock: Arc::clone(&world.clock),
        };
        let peers = Peers::new(
            members,
            Arc::new(network),
            Arc::clone(&node_dir) as _,
            Arc::clone(&world.clock),
        );
        Ok(Self {
            node,
            node_dir,
            metadata: Arc::new(FloorGate::new(peers.metadata(own))),
            peers,
            pool,
            links,
            clock,
            resources,
            endpoint,
            unanswered_since: Arc::new(Mutex::new(Some(world.clock.monotonic()))),
        })
    }

    /// The address that the process listens on.
    pub fn address(&self) -> Result<SocketAddr, Fatal> {
        let address = self.endpoint.local_addr();
        address.map_err(|error| Fatal::new("listen", error))
    }

    /// Runs `with` on the identity of the process.
    pub fn node_dir<T>(&self, with: impl FnOnce(&mut NodeDir) -> T) -> T {
        with(&mut lock(&self.node_dir))
    }

    /// Sends heartbeats to the other members and reads the list of members, for as long as the future is polled. `own`
    /// is the metadata replica of this process. `then` runs after every answer of the metadata.
    pub async fn keep(&self, own: Option<&Metadata>, then: impl AsyncFn(&MembersAnswer)) {
        let refresh = async {
            loop {
                lock(&self.unanswered_since).get_or_insert(self.peers.clock.monotonic());
                if let Some(members) = self.peers.refresh(self.metadata.as_ref(), own).await {
                    *lock(&self.unanswered_since) = None;
                    then(&members).await;
                }
                self.peers.clock.next_round(REFRESH_EVERY).await;
            }
        };
        tokio::join!(self.peers.watch(), refresh);
    }

    /// Closes all connections in order.
    pub async fn leave(&self) {
        self.say_farewell().await;
        self.endpoint.close().await;
    }
}

impl MemberStore for Mutex<NodeDir> {
    fn store(&self, members: &MembersAnswer) {
        lock(self).keep_members_later(members);
    }
}
