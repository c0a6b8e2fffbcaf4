//! Sends the calls of a process to the others over the simulated network. It implements `PeerNetwork`, which
//! the clients of `cairn-node` use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_membership::{Members, PeerNetwork, Peers, REFRESH_EVERY, timeouts};
use cairn_model::NodeId;
use cairn_rpc::liveness::{LastAnswer, PING_EVERY, PING_TIMEOUT};
use cairn_rpc::{DiskRoute, MetadataGroup, MetadataService};
use cairn_wire::metadata::{DiskStatus, MembersAnswer};
use cairn_world::Clock;

use crate::network::metadata::RemoteMetadata;
use crate::network::shards::RemoteShards;
use crate::network::{Network, Services};
use crate::process::Process;

/// Creates the peers of a process. `known` keeps the list of members until the next start.
pub(crate) fn peers(
    process: &Process,
    network: &Network,
    clock: &Arc<dyn Clock>,
    known: &Arc<Mutex<MembersAnswer>>,
) -> Peers {
    let members = Members::new(NodeId(process.id), known.lock().unwrap().clone());
    let network = SimulatedNetwork {
        process: process.clone(),
        network: network.clone(),
        clock: Arc::clone(clock),
        answers: Arc::default(),
    };
    Peers::new(
        Arc::new(members),
        Arc::new(network),
        Arc::clone(known) as _,
        Arc::clone(clock),
    )
}

/// Starts the tasks of a process without disks that send heartbeats to the members and keep the list of members
/// up to date.
pub(crate) fn keep_members(
    process: &Process,
    peers: &Peers,
    metadata: &Arc<MetadataGroup>,
    clock: &Arc<dyn Clock>,
) {
    let watching = peers.clone();
    process.spawn(async move { watching.watch().await });
    let (peers, metadata, clock) = (peers.clone(), Arc::clone(metadata), Arc::clone(clock));
    process.spawn(async move {
        loop {
            peers.refresh(metadata.as_ref(), None).await;
            clock.sleep(REFRESH_EVERY).await;
        }
    });
}

/// The simulated network as one process uses it.
#[derive(Clone, Debug)]
struct SimulatedNetwork {
    process: Process,
    network: Network,
    clock: Arc<dyn Clock>,
    /// The answers of each member to heartbeats.
    answers: Arc<Mutex<BTreeMap<NodeId, LastAnswer>>>,
}

impl SimulatedNetwork {
    async fn heartbeat(&self, node: NodeId) {
        let ready = async |_: Services| ();
        let call = self
            .network
            .call(&self.process, node.0, PING_TIMEOUT, ready);
        if call.await.is_err() {
            self.clock.note_activity();
        } else if let Some(answer) = self.answers.lock().unwrap().get_mut(&node) {
            // The simulated network has no connections, so their number never changes.
            answer.note(self.clock.monotonic(), 0);
        }
    }
}

#[boxed]
impl PeerNetwork for SimulatedNetwork {
    fn set_members(&self, members: &[(NodeId, String)]) {
        let now = self.clock.monotonic();
        let mut answers = self.answers.lock().unwrap();
        answers.retain(|node, _| members.iter().any(|(member, _)| member == node));
        for (node, _) in members {
            answers.entry(*node).or_insert(LastAnswer::new(now));
        }
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        let now = self.clock.monotonic();
        let answers = self.answers.lock().unwrap();
        let answer = answers.get(&node);
        answer.is_some_and(|answer| answer.is_reachable(now))
    }

    fn is_back_since(&self, node: NodeId, moment: Duration) -> bool {
        let answers = self.answers.lock().unwrap();
        let answer = answers.get(&node);
        answer.is_some_and(|answer| answer.is_back_since(moment))
    }

    /// Some nodes count as near, so that readers choose parity shards in a healthy cluster too.
    fn is_on_this_machine(&self, node: NodeId) -> bool {
        node.0.is_multiple_of(3)
    }

    async fn watch(&self, watched: &(dyn Fn(NodeId) -> bool + Send + Sync)) {
        loop {
            let members: Vec<NodeId> = self.answers.lock().unwrap().keys().copied().collect();
            for node in members.into_iter().filter(|node| watched(*node)) {
                let network = self.clone();
                self.process
                    .spawn(async move { network.heartbeat(node).await });
            }
            self.clock.sleep(PING_EVERY).await;
        }
    }

    fn metadata(&self, node: NodeId, forwards: bool) -> Option<Arc<dyn MetadataService>> {
        Some(Arc::new(RemoteMetadata {
            network: self.network.clone(),
            process: self.process.clone(),
            to: node.0,
            passes_on: forwards,
        }))
    }

    fn disks(&self, node: NodeId) -> Option<DiskRoute> {
        let remote = Arc::new(RemoteShards {
            network: self.network.clone(),
            process: self.process.clone(),
            to: node.0,
        });
        Some(DiskRoute {
            shards: remote.clone(),
            inventory: remote.clone(),
            release: Some(remote.clone()),
            rebuild: Some(remote),
        })
    }

    async fn report(&self, voter: NodeId, _: u64, disks: Vec<DiskStatus>) {
        let me = NodeId(self.process.id);
        let truth = self.network.truth();
        let note = async move |there: Services| {
            if let Some(metadata) = there.metadata {
                truth.note_report(voter.0, &disks);
                metadata.note_status(me, disks);
            }
        };
        let call = self
            .network
            .call(&self.process, voter.0, timeouts::REPORT, note);
        // The next report follows soon.
        let _ = call.await;
    }
}
