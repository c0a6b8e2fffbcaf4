//! A process on the network of its cluster: the calls that each role answers, and its background work.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairn_dirs::data_dirs;
use cairn_dirs::growth::SchemeChoice;
use cairn_dirs::identity::node_dir::{NodeAddresses, NodeDir, State};
use cairn_dirs::metadata_keeper::MetadataKeeper;
use cairn_dirs::world::World;
use cairn_gateway::{GatewayBuilder, Settings as S3Settings};
use cairn_host::Fatal;
use cairn_membership::discovery::PeerList;
use cairn_membership::{
    ConsensusHandler, FloorGate, GROUP, Inviter, LateDiskClients, Locator, Member, Members, Peers,
    VoterAdmission, register, returning, tokens,
};
use cairn_metadata::planner::voters;
use cairn_metadata::{Metadata, Planner};
use cairn_model::NodeId;
use cairn_rpc::MetadataService;
use cairn_rpc::quic::{Dispatcher, HeartbeatHandler, MetadataHandler, ShardHandler, TcpPort};
use cairn_rpc::trace::Recorder;
use cairn_storage_node::{Rebuilder, StorageNode, counting, upkeep};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::MembersAnswer;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::LocalServices;
use super::removal::Eraser;
use crate::settings::BuildName;
use crate::{Notice, Notify};

/// Time that a stopping node waits for the counters of its disks. The voters may have stopped before it.
const LAST_COUNT_WITHIN: Duration = Duration::from_millis(500);
/// How often a metadata node compares its master key with that of the cluster.
const KEY_CHECK_EVERY: Duration = Duration::from_secs(5);
/// How often a voter looks whether other members report it as slow.
const SLOWNESS_CHECK_EVERY: Duration = Duration::from_secs(2);

/// How a process answers the other members.
pub(crate) struct NodePort {
    pub(crate) addresses: NodeAddresses,
    /// The addresses of other members that the operator has given.
    pub(crate) contacts: Vec<String>,
    /// What a voter tells joining machines about the scheme.
    pub(crate) choice: SchemeChoice,
    /// With it, a voter admits machines that have the cluster secret.
    pub(crate) peer_list: Option<PeerList>,
    pub(crate) tcp_port: TcpPort,
    pub(crate) build: BuildName,
    pub(crate) recorder: Option<Arc<Recorder>>,
}

/// A member of a cluster, with the services that it offers.
pub(crate) struct ClusterNode {
    pub(crate) member: Arc<Member>,
    storage: Option<Arc<StorageNode>>,
    pub(super) metadata: Option<Arc<Metadata>>,
    pub(crate) address: String,
    locator: Arc<Locator>,
    keeper: Option<Arc<MetadataKeeper>>,
    eraser: Option<Eraser>,
    /// Whether the cluster has removed this voter, so that its directories are erased when they are closed.
    is_removed: AtomicBool,
}

impl ClusterNode {
    /// Connects the process to the other members. Without `services`, it only makes calls.
    pub(crate) fn connect(
        services: Option<&LocalServices>,
        node_dir: NodeDir,
        port: NodePort,
        world: &World,
    ) -> Result<Self, Fatal> {
        let profile = node_dir.profile.clone();
        let storage = services.map(|services| Arc::clone(&services.storage));
        let metadata = services.and_then(|services| services.metadata.clone());
        let members = Arc::new(Members::new(profile.node, node_dir.members()?));
        if port.peer_list.as_ref().is_some_and(PeerList::is_alone)
            && !members.addresses().is_empty()
        {
            tracing::warn!(
                "--peers names only this machine, so it would found a second cluster if it were emptied: list all servers"
            );
        }
        let disks = LateDiskClients::default();
        let (group, peers) = (Arc::default(), Arc::default());
        let address = port.addresses.advertised;
        let locator = Arc::new(Locator::new(address.clone(), port.contacts));
        let mut dispatcher = None;
        if let Some(storage) = &storage {
            let mut calls = shards(storage, &disks, world);
            if let Some(metadata) = &metadata {
                metadata.host().seal_counters();
                let (list, choice) = (port.peer_list, port.choice);
                calls = voter(calls, metadata, &node_dir, list, choice, &group, &peers)?;
            }
            calls = heartbeats(calls, profile.node, metadata.as_ref(), &locator);
            dispatcher = Some(calls.tracing(port.recorder).with_tcp(port.tcp_port));
        }
        let own = metadata.clone().map(|own| own as Arc<dyn MetadataService>);
        let member = Member::connect(
            node_dir,
            port.addresses.listen,
            dispatcher,
            own,
            members,
            Some(port.build),
            world,
        )?;
        locator.connect(&member);
        world.health.watch(&locator);
        // These values are set only here, so `set` cannot fail.
        if let Some(services) = services {
            let _ = services.raft.0.set(Arc::clone(&member.pool));
        }
        let _ = peers.set(member.peers.clone());
        let _ = group.set(Arc::clone(&member.metadata) as _);
        let _ = disks.0.set(member.peers.disks(storage.clone()));
        Ok(Self {
            member: Arc::new(member),
            storage,
            metadata,
            address,
            locator,
            keeper: services.and_then(|services| services.keeper.clone()),
            eraser: services.and_then(|services| services.eraser.clone()),
            is_removed: AtomicBool::new(false),
        })
    }

    /// Tells the operator where the other members reach the node.
    pub(crate) fn tell_ready(&self, notify: Notify) -> Result<(), Fatal> {
        notify(&Notice::StorageNodeReady {
            node: self.member.node,
            address: self.member.address()?,
            advertised: &self.address,
        });
        Ok(())
    }

    /// Begins a gateway to the cluster. It calls the replica and the disks of this process without the network.
    pub(super) fn gateway(&self, settings: S3Settings, world: &World) -> GatewayBuilder {
        let member = &self.member;
        let metadata: Arc<dyn MetadataService> = match self.metadata.clone() {
            Some(replica) => {
                let group = member.peers.metadata_of_gateway(member.node, replica);
                Arc::new(FloorGate::new(group))
            }
            None => Arc::clone(&member.metadata),
        };
        let settings = S3Settings {
            name: format!("gateway-{:016x}", member.node.0),
            ..settings
        };
        let mut builder = GatewayBuilder::new(
            settings,
            Arc::clone(&member.clock) as _,
            Arc::clone(&world.entropy),
            metadata,
            Arc::new(member.peers.disks(self.storage.clone())),
        );
        builder.members = Some(Arc::new(member.peers.clone()));
        builder.health = Some((member.node, Arc::clone(&world.health)));
        builder
    }

    /// Starts the background work of a voter.
    pub(crate) fn work(&self, stopped: &watch::Receiver<bool>) -> Vec<JoinHandle<()>> {
        let Some(metadata) = &self.metadata else {
            return Vec::new();
        };
        let disks = self.member.peers.disks(self.storage.clone());
        let planner = Planner::new(Arc::clone(metadata), Arc::new(disks));
        vec![
            tokio::spawn(planner.run(stopped.clone())),
            tokio::spawn(voters::keep(Arc::clone(metadata), stopped.clone())),
        ]
    }

    /// Serves the cluster for as long as the future is polled, or until the cluster has removed this voter.
    pub(crate) async fn serve(&self, world: &World) -> Result<(), Fatal> {
        let Some(storage) = &self.storage else {
            return tokio::join!(self.member.keep(None, async |_| ()), self.locator.keep()).1;
        };
        let own = self.metadata.as_deref();
        let keep = async {
            let register = async |members: &_| self.register(storage, members).await;
            self.member.keep(own, register).await;
            Ok(())
        };
        let report = self.member.peers.report(storage, own);
        let metadata = self.member.metadata.as_ref();
        let upkeep = upkeep::keep(storage, metadata, world.clock.as_ref());
        let beside = async {
            let links = self.member.links.watch(async || self.resign().await);
            tokio::join!(report, upkeep, links, self.give_way_while_slow(world));
            Ok(())
        };
        let key = self.watch_key(world);
        let history = async {
            match own {
                Some(own) => Err(returning::until_superseded(&self.member, own, world).await),
                None => Ok(()),
            }
        };
        let work = async { tokio::try_join!(keep, beside, key, history, self.locator.keep()) };
        tokio::select! {
            worked = work => worked.map(drop),
            () = self.until_removed(world) => Ok(()),
        }
    }

    /// Erases the removed disks of a voter. Returns when the node itself is removed.
    async fn until_removed(&self, world: &World) {
        let Some((own, eraser)) = self.metadata.as_ref().zip(self.eraser.as_ref()) else {
            return std::future::pending().await;
        };
        tokio::select! {
            never = eraser.erase_removed_disks(Some(&*self.member), world.clock.as_ref()) => match never {},
            () = returning::until_removed(&self.member, own, world) => {}
        }
        self.is_removed.store(true, Ordering::Relaxed);
    }

    /// Checks the master key again for as long as the future is polled, because a new replica may not have the check value
    /// yet. Keeps the node's private keys sealed with a supplied key. Returns only if the key is wrong.
    async fn watch_key(&self, world: &World) -> Result<(), Fatal> {
        let (mut sealed_with, mut has_warned) = (None, false);
        loop {
            self.metadata.as_deref().map_or(Ok(()), check_key)?;
            let key = self
                .keeper
                .as_ref()
                .and_then(|keeper| keeper.key_for_sealing());
            if let Some(key) = key.filter(|key| sealed_with != Some(key.check_value())) {
                match self.member.node_dir(|node_dir| node_dir.seal_keys(&key)) {
                    Ok(()) => sealed_with = Some(key.check_value()),
                    Err(_) if has_warned => {}
                    Err(error) => {
                        tracing::error!(%error, "the private keys of this node could not be sealed, and will be tried again");
                        has_warned = true;
                    }
                }
            }
            world.clock.next_round(KEY_CHECK_EVERY).await;
        }
    }

    /// Registers the address and the disks of this node if `members` do not contain them yet. Records that the node is
    /// a member once its metadata replica has a log.
    async fn register(&self, storage: &StorageNode, members: &MembersAnswer) {
        let disks = data_dirs::disks(storage);
        let (metadata, node) = (self.member.metadata.as_ref(), self.member.node);
        let address = self.locator.address_to_register(members);
        register(metadata, members, node, address, &disks).await;
        let has_log = self.metadata.as_ref();
        let has_log = has_log.is_some_and(|metadata| metadata.host().is_initialized());
        // A replica that has had a log must never again start without one.
        let settled = self.member.node_dir(|node_dir| match node_dir.state() {
            State::Joining if has_log => node_dir.advance(State::Member),
            _ => Ok(()),
        });
        if let Err(error) = settled {
            tracing::error!(%error, "this node could not record that it is a member");
        }
    }

    /// Hands the leadership to another voter, so that the cluster does not wait for an election.
    pub(crate) async fn step_down(&self) {
        if let Some(metadata) = &self.metadata {
            let is_present = |node| self.member.pool.is_reachable(NodeId(node));
            metadata.host().step_down(&is_present).await;
        }
    }

    /// Ends the leadership of a node that nobody can call. It would keep leading, because its own calls arrive, but it
    /// would serve no other member. The successor needs a majority without this node.
    async fn resign(&self) {
        let Some(metadata) = &self.metadata else {
            return;
        };
        let voters = metadata.host().members().voters;
        let present = voters
            .iter()
            .filter(|voter| self.member.pool.is_reachable(NodeId(voter.id)));
        if present.count() > voters.len() / 2 {
            self.step_down().await;
        }
    }

    /// Leaves the leadership and the clients to other members while this voter is reported as slow.
    async fn give_way_while_slow(&self, world: &World) {
        let Some(metadata) = &self.metadata else {
            return;
        };
        loop {
            world.clock.next_round(SLOWNESS_CHECK_EVERY).await;
            let slow = metadata.slow_members();
            let reports = slow.get(&self.address).copied().unwrap_or(0);
            // A single report may be about one link, which the clients do not use.
            world
                .health
                .is_reported_slow
                .store(reports > 1, Ordering::Relaxed);
            if reports > 0 {
                let mut quick = self.member.peers.members().addresses();
                quick.retain(|(node, address)| {
                    !slow.contains_key(address) && self.member.pool.is_reachable(*node)
                });
                metadata
                    .host()
                    .step_down(&|voter| quick.iter().any(|(node, _)| node.0 == voter))
                    .await;
            }
        }
    }

    /// Ends the calls, and closes the data directories.
    pub(super) async fn close(&self, world: &World) -> Result<(), Fatal> {
        let Some(storage) = &self.storage else {
            self.member.leave().await;
            return Ok(());
        };
        let (group, clock) = (self.member.metadata.as_ref(), world.clock.as_ref());
        counting::settle(storage, group, clock, LAST_COUNT_WITHIN).await;
        // A voter that stops at the same time may have handed the leadership to this node.
        self.step_down().await;
        self.member.leave().await;
        let host = self.metadata.as_ref().map(|metadata| metadata.host());
        let closed = data_dirs::close(host, Arc::clone(storage)).await;
        match &self.eraser {
            Some(eraser) if self.is_removed.load(Ordering::Relaxed) => eraser.erase_node(),
            _ => closed,
        }
    }
}

/// Refuses a master key of the operator that is not the key of the cluster.
pub(crate) fn check_key(metadata: &Metadata) -> Result<(), Fatal> {
    let checked = metadata.check_key(false);
    checked.map_err(|error| Fatal::new("master key", error))
}

/// Adds the calls that every storage node answers.
fn shards(storage: &Arc<StorageNode>, disks: &LateDiskClients, world: &World) -> Dispatcher {
    let clock = || Arc::clone(&world.clock);
    let rebuilder = Rebuilder::new(Arc::clone(storage), Arc::new(disks.clone()), clock());
    let handler = ShardHandler::new(storage.clone(), storage.clone());
    let handler = handler.with_rebuild(Arc::new(rebuilder), clock());
    let handler = handler.with_release(storage.clone());
    Dispatcher::default().with(FrameType::Storage, Arc::new(handler))
}

/// Adds heartbeats. A voter also records the reports of other nodes about their disks.
fn heartbeats(
    dispatcher: Dispatcher,
    node: NodeId,
    metadata: Option<&Arc<Metadata>>,
    locator: &Arc<Locator>,
) -> Dispatcher {
    let mut handler = HeartbeatHandler::new(node).locating(Arc::clone(locator) as _);
    if let Some(metadata) = metadata {
        handler = handler.reporting(Arc::clone(metadata) as _);
    }
    dispatcher.with(FrameType::Control, Arc::new(handler))
}

/// Adds the calls that a voter answers.
fn voter(
    dispatcher: Dispatcher,
    metadata: &Arc<Metadata>,
    node_dir: &NodeDir,
    peer_list: Option<PeerList>,
    choice: SchemeChoice,
    group: &Arc<OnceLock<Arc<dyn MetadataService>>>,
    peers: &Arc<OnceLock<Peers>>,
) -> Result<Dispatcher, Fatal> {
    let service: Arc<dyn MetadataService> = Arc::clone(metadata) as _;
    let issuer = tokens::TokenIssuer::of(node_dir)?;
    let admission = VoterAdmission {
        inviter: peer_list.map(|list| Inviter {
            list,
            issuer,
            metadata: Arc::clone(group),
            peers: Arc::clone(peers),
        }),
        choice,
        authority: node_dir.authority()?,
        own: Arc::clone(metadata),
        metadata: Arc::clone(group),
        peers: Arc::clone(peers),
    };
    let handler = MetadataHandler::new(service, GROUP).passing_on(Arc::clone(group));
    let handler = handler.judging(Arc::clone(metadata) as _);
    Ok(dispatcher
        .with(
            FrameType::Consensus,
            Arc::new(ConsensusHandler(metadata.host().clone())),
        )
        .with(FrameType::Metadata, Arc::new(handler))
        .admitting(Arc::new(admission)))
}
