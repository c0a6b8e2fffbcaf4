//! The process of a gateway.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_gateway::{Gateway, GatewayBuilder, Settings};
use cairn_model::NodeId;
use cairn_receipts::WitnessNetwork;
use cairn_wire::metadata::{MembersAnswer, Role};
use cairn_world::Entropy;
use cairn_world::sim::SimEntropy;

use crate::clock::MachineTime;
use crate::cluster::FIRST_GATEWAY;
use crate::network::metadata::OwnReplica;
use crate::network::{Network, Services};
use crate::peers::{keep_members, peers};
use crate::process::Process;
use crate::sites::wan::Place;

/// Returns the name that a gateway gives in its sessions.
pub(crate) fn gateway_name(id: u64) -> String {
    format!("gateway-{id}")
}

/// Returns the voter whose replica a gateway reads first. The first gateway shares the machine of the second voter, which
/// begins as a follower. The others have no replica.
fn own_voter(gateway: u64, members: &MembersAnswer) -> Option<u64> {
    let nodes = members.nodes.iter();
    let mut voters = nodes.filter(|node| node.roles & Role::Metadata as u32 != 0);
    let second = voters.nth(1)?;
    (gateway == FIRST_GATEWAY).then_some(second.node)
}

/// A running gateway.
#[derive(Clone)]
pub(crate) struct GatewayProcess {
    pub(crate) process: Process,
    pub(crate) gateway: Gateway,
    /// See [`own_voter`].
    pub(crate) own_voter: Option<u64>,
    time: MachineTime,
}

impl GatewayProcess {
    pub(crate) fn start(
        id: u64,
        boot: u64,
        time: &MachineTime,
        network: &Network,
        known: &Arc<Mutex<MembersAnswer>>,
        place: Option<&Place>,
        witnesses: Option<Arc<dyn WitnessNetwork>>,
    ) -> Self {
        let process = Process::new(id);
        let clock = time.clock(&process);
        let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(boot));
        let peers = peers(&process, network, &clock, known);
        network.connect(Services {
            process: process.clone(),
            metadata: None,
            group: None,
            storage: None,
            rebuild: None,
        });
        let own_voter = own_voter(id, &known.lock().unwrap());
        let metadata = Arc::new(match own_voter {
            Some(node) => {
                let own = OwnReplica {
                    network: network.clone(),
                    gateway: id,
                    node,
                };
                peers.metadata_of_gateway(NodeId(node), Arc::new(own))
            }
            None => peers.metadata(None),
        });
        let disks = Arc::new(peers.disks(None));
        let settings = Settings {
            name: gateway_name(id),
            ..Settings::default()
        };
        let service = Arc::clone(&metadata) as _;
        let mut builder =
            GatewayBuilder::new(settings, Arc::clone(&clock), entropy, service, disks);
        builder.witnesses = witnesses.map(|witnesses| witnesses as _);
        let gateway = builder.build();
        if let Some(place) = place {
            gateway.connect_sites(place.port(&process));
        }
        keep_members(&process, &peers, &metadata, &clock);
        let keeping = gateway.clone();
        process.spawn(async move { keeping.keep().await });
        Self {
            process,
            gateway,
            own_voter,
            time: time.clone(),
        }
    }

    /// Suspends the gateway with its monotonic clock, like a virtual machine. Nothing then tells it how long it was away.
    pub(crate) fn suspend(&self) {
        self.time.suspend();
        self.process.pause();
    }

    /// Lets the gateway go on, whether its clock was stopped or not.
    pub(crate) fn resume(&self) {
        self.time.resume();
        self.process.resume();
    }

    /// Kills the gateway.
    pub(crate) fn kill(&self, network: &Network) {
        network.disconnect(self.process.id);
        self.time.resume();
        self.process.kill();
    }

    /// Stops the gateway: it refuses new requests, finishes the open ones and ends its sessions.
    pub(crate) async fn stop(&self, network: &Network) {
        let gateway = self.gateway.clone();
        let closing = self.process.spawn(async move { gateway.close().await });
        let _ = tokio::time::timeout(Duration::from_secs(25), closing).await;
        self.kill(network);
    }
}
