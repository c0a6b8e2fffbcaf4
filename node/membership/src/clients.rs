//! Clients of the cluster's services, which pick the member to call.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairn_cluster::{MemberState, MemberWatch};
use cairn_model::{DiskId, NodeId};
use cairn_rpc::{
    DiskRoute, Distance, MetadataGroup, MetadataService, OwnPort, Replica, Replicas, ShardRoutes,
    ShardService,
};
use cairn_storage_node::{Rebuilder, StorageNode};
use cairn_world::lock;

use super::peers::Peers;

/// The replicas of the metadata. The replica of this process is called directly.
#[derive(Debug)]
pub(super) struct ReplicaClients {
    pub(super) peers: Peers,
    pub(super) own: Option<Replica>,
    /// Whether another replica is asked to pass a call on to a leader that this process cannot reach.
    pub(super) uses_relays: bool,
}

impl Replicas for ReplicaClients {
    fn replicas(&self) -> Vec<Replica> {
        let Peers {
            members, network, ..
        } = &self.peers;
        let replica = |node: NodeId| {
            let is_own = node == members.me();
            Some(Replica {
                node: node.0,
                service: if is_own {
                    Arc::clone(&self.own.as_ref()?.service)
                } else {
                    network.metadata(node, false)?
                },
                is_reachable: is_own || network.is_reachable(node),
            })
        };
        members.voters().into_iter().filter_map(replica).collect()
    }

    fn own(&self) -> Option<&Replica> {
        self.own.as_ref()
    }

    fn relay(&self, node: u64) -> Option<Arc<dyn MetadataService>> {
        if !self.uses_relays {
            return None;
        }
        self.peers.network.metadata(NodeId(node), true)
    }
}

impl MemberWatch for Peers {
    fn members(&self) -> Vec<MemberState> {
        let voters = self.members.voters();
        let addresses = self.members.all_addresses().into_iter();
        let state = |(node, address): (NodeId, String)| MemberState {
            address,
            votes: voters.contains(&node),
            answers: node == self.members.me() || self.network.is_reachable(node),
            rejoins: lock(&self.rejoining).contains(&node.0),
            is_outdated: self.network.is_outdated(node),
        };
        addresses.map(state).collect()
    }

    fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }
}

/// The disks of the cluster. The disks of this process are called directly.
#[derive(Clone, Debug)]
pub struct DiskClients {
    pub(super) peers: Peers,
    pub(super) own: Option<Arc<StorageNode>>,
}

impl ShardRoutes for DiskClients {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        let holder = self.peers.members.holder(disk)?;
        if holder == self.peers.members.me() {
            return self.own.clone().map(|own| own as _);
        }
        self.peers.network.disks(holder).map(|route| route.shards)
    }

    fn route(&self, disk: DiskId) -> Option<DiskRoute> {
        let holder = self.peers.members.holder(disk)?;
        if holder != self.peers.members.me() {
            return self.peers.network.disks(holder);
        }
        let own = self.own.clone()?;
        let (routes, clock) = (Arc::new(self.clone()), Arc::clone(&self.peers.clock));
        Some(DiskRoute {
            shards: own.clone(),
            inventory: own.clone(),
            release: Some(own.clone()),
            rebuild: Some(Arc::new(Rebuilder::new(own, routes, clock))),
        })
    }

    fn disks(&self) -> Vec<DiskId> {
        self.peers.members.disks()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        let Peers {
            members, network, ..
        } = &self.peers;
        let holder = members.holder(disk);
        holder.is_some_and(|holder| holder == members.me() || network.is_reachable(holder))
    }

    fn is_slow(&self, disk: DiskId) -> bool {
        self.peers
            .members
            .holder(disk)
            .is_some_and(|holder| self.peers.network.is_slow(holder))
    }

    fn own_port(&self, disk: DiskId) -> OwnPort {
        let holder = self.peers.members.holder(disk);
        holder.map_or(OwnPort::Cleared, |holder| {
            self.peers.network.own_port(holder)
        })
    }

    fn note_timeout(&self, disk: DiskId) {
        if let Some(holder) = self.peers.members.holder(disk) {
            self.peers.network.note_timeout(holder);
        }
    }

    fn is_back_since(&self, disk: DiskId, moment: Duration) -> bool {
        // The network does not watch this process, which is never away.
        let holder = self.peers.members.holder(disk);
        holder.is_some_and(|holder| self.peers.network.is_back_since(holder, moment))
    }

    fn distance(&self, disk: DiskId) -> Distance {
        let Peers {
            members, network, ..
        } = &self.peers;
        match members.holder(disk) {
            Some(holder) if holder == members.me() => Distance::Process,
            Some(holder) if network.is_on_this_machine(holder) => Distance::Machine,
            Some(holder) if members.shares_zone(holder) => Distance::Zone,
            _ => Distance::Far,
        }
    }
}

/// [`DiskClients`] for a service that starts before the process is on the network. Until then there are no disks.
#[derive(Clone, Debug, Default)]
pub struct LateDiskClients(pub Arc<OnceLock<DiskClients>>);

impl ShardRoutes for LateDiskClients {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.0.get()?.shards(disk)
    }

    fn route(&self, disk: DiskId) -> Option<DiskRoute> {
        self.0.get()?.route(disk)
    }

    fn disks(&self) -> Vec<DiskId> {
        self.0.get().map(ShardRoutes::disks).unwrap_or_default()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        let clients = self.0.get();
        clients.is_some_and(|clients| clients.is_reachable(disk))
    }

    fn is_back_since(&self, disk: DiskId, moment: Duration) -> bool {
        let clients = self.0.get();
        clients.is_some_and(|clients| clients.is_back_since(disk, moment))
    }

    fn distance(&self, disk: DiskId) -> Distance {
        let clients = self.0.get();
        clients.map_or(Distance::Far, |clients| clients.distance(disk))
    }
}

impl Peers {
    /// The metadata of the cluster. `own` is the replica of this process, which is called directly.
    #[must_use]
    pub fn metadata(&self, own: Option<Arc<dyn MetadataService>>) -> MetadataGroup {
        let me = self.members.me();
        self.group(ReplicaClients {
            peers: self.clone(),
            uses_relays: own.is_none(),
            own: own.map(|own| local_replica(me, own)),
        })
    }

    /// The same for the gateway of a server, whose replica is `own` of `node`. Its calls have not been passed on yet, so
    /// another replica may do that.
    #[must_use]
    pub fn metadata_of_gateway(
        &self,
        node: NodeId,
        own: Arc<dyn MetadataService>,
    ) -> MetadataGroup {
        self.group(ReplicaClients {
            peers: self.clone(),
            uses_relays: true,
            own: Some(local_replica(node, own)),
        })
    }

    fn group(&self, replicas: ReplicaClients) -> MetadataGroup {
        MetadataGroup::new(Arc::new(replicas), Arc::clone(&self.clock))
    }

    /// The disks of the cluster. `own` holds those of this process, which are called directly.
    #[must_use]
    pub fn disks(&self, own: Option<Arc<StorageNode>>) -> DiskClients {
        DiskClients {
            peers: self.clone(),
            own,
        }
    }
}

fn local_replica(node: NodeId, service: Arc<dyn MetadataService>) -> Replica {
    Replica {
        node: node.0,
        service,
        is_reachable: true,
    }
}
