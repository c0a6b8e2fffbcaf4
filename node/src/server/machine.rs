//! What a server does in addition when it is one machine of a cluster.
//!
//! The start does not wait for a majority, because the other machines may be waiting for this one.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cairn_declarations::buckets;
use cairn_dirs::credentials::Credentials;
use cairn_dirs::growth::SchemeChoice;
use cairn_gateway::Gateway;
use cairn_host::Fatal;
use cairn_membership::predecessor;
use cairn_metadata::Metadata;
use cairn_rpc::MetadataService;
use tokio::sync::Notify;

use super::membership::Membership;
use super::{OpenServer, ignored_keys, planned_scheme, survival};
use crate::process::{ClientPort, ClusterNode, Duties, NodePort};
use crate::traces::Traces;
use crate::{arrival, outdated_options, root_copies};

/// How long the start waits for the cluster, so that `cairn admin --dir` and `--buckets` work once the server is ready.
const CLUSTER_WITHIN: Duration = Duration::from_secs(3);
/// The time in which every running node has reported its disks.
const REPORTS_WITHIN: Duration = Duration::from_secs(5);
/// The time in which running voters call a machine that has returned.
const VOTERS_CALL_WITHIN: Duration = Duration::from_secs(6);

/// A server on the network of its cluster.
pub(super) struct Machine<'a> {
    server: &'a OpenServer,
    pub(super) node: ClusterNode,
    /// Is notified when the cluster has answered for the first time.
    has_answered: Notify,
}

impl<'a> Machine<'a> {
    /// Begins to answer the other members.
    pub(super) async fn connect(
        server: &'a OpenServer,
        membership: Membership,
        traces: Option<&Traces>,
    ) -> Result<Self, Fatal> {
        let (settings, services) = (&server.settings, &server.services);
        let world = server.world.within(services.budget);
        let port = NodePort {
            addresses: membership.addresses.clone(),
            contacts: settings.machine.contacts(),
            choice: SchemeChoice {
                planned: server.planned,
                ..settings.scheme_choice()
            },
            peer_list: membership.peers.clone(),
            tcp_port: settings.machine.tcp_port,
            build: settings.build.clone(),
            recorder: traces.map(Traces::recorder),
        };
        let is_restart = membership.node_dir.is_some();
        let node_dir = membership.settle(server, server.parts.as_ref()).await;
        let node = node_dir.and_then(|dir| ClusterNode::connect(Some(services), dir, port, &world));
        let node = match (node, &server.root) {
            (Err(error), Some(root)) => {
                return Err(root.origin.explain(error, server.directories.first()?));
            }
            (node, _) => node?,
        };
        // A snapshot from a time without other voters needs no majority, and would acknowledge writes that they never see.
        let is_alone = |own: &Arc<Metadata>| own.host().is_alone();
        if is_restart && services.metadata.as_ref().is_some_and(is_alone) {
            tracing::info!(
                "this server is the only voter, and waits briefly for voters that joined later"
            );
            world.clock.sleep(VOTERS_CALL_WITHIN).await;
        }
        Ok(Self {
            server,
            node,
            has_answered: Notify::new(),
        })
    }

    /// Lets the server become ready, and removes the node that it replaces.
    async fn take_place(&self, gateway: Option<&Gateway>) -> Infallible {
        let (server, member) = (self.server, &self.node.member);
        if let Some((own, gateway)) = server.services.metadata.as_ref().zip(gateway) {
            arrival::wait(member, own, gateway, &server.world).await;
            if server.settings.machine.peers.is_some() {
                predecessor::retire(&member.peers, gateway.cluster()).await;
            }
        }
        pending().await
    }
}

#[async_trait(?Send)]
impl Duties for Machine<'_> {
    async fn get_ready(&self, clients: Option<(&Gateway, &ClientPort)>) -> Result<(), Fatal> {
        tokio::select! {
            () = self.has_answered.notified() => {}
            () = self.server.world.clock.sleep(CLUSTER_WITHIN) => {}
        }
        self.node.tell_ready(self.server.settings.notify)?;
        self.server.get_ready(clients).await
    }

    async fn attend(&self, gateway: Option<&Gateway>) -> Fatal {
        let metadata = self.node.member.metadata.as_ref();
        tokio::select! {
            failure = self.server.attend(gateway) => failure,
            never = self.take_place(gateway) => match never {},
            never = ignored_keys::report(self.server, metadata) => match never {},
            never = follow(self.server, metadata, gateway, &self.has_answered) => match never {},
        }
    }

    async fn explain(&self, outcome: Result<(), Fatal>) -> Result<(), Fatal> {
        self.server.explain(outcome).await
    }
}

/// Does the part of a start that needs the cluster, and then keeps the credentials in the directories up to date.
async fn follow(
    server: &OpenServer,
    metadata: &dyn MetadataService,
    gateway: Option<&Gateway>,
    has_answered: &Notify,
) -> Infallible {
    let settings = &server.settings;
    let clock = server.world.clock.as_ref();
    let dirs = &server.directories.paths;
    let root = root_copies::write(dirs, metadata, clock).await;
    if matches!(Credentials::from_environment(), Ok(Some(given)) if given != root) {
        tracing::warn!(
            "ignoring the keys of root in the environment: the cluster has others, which only `cairn root-keys DIR` replaces"
        );
    }
    if let Err(error) = buckets::ensure(metadata, &settings.buckets).await {
        tracing::warn!(%error, "a bucket of --buckets could not be created");
    }
    has_answered.notify_one();
    let tell = async {
        if let Some((planned, gateway)) = server.planned.zip(gateway) {
            planned_scheme::set_while_serving(server, planned, metadata, gateway).await;
        }
        outdated_options::warn_when_known(metadata, settings.coding, settings.domain, clock).await;
        clock.sleep(REPORTS_WITHIN).await;
        if let Some(peers) = &settings.machine.peers {
            survival::await_forming(metadata, peers.addresses.len(), clock).await;
        }
        if let Err(error) = survival::tell(metadata, settings.notify).await {
            tracing::warn!(%error, "the cluster did not say what it survives");
        }
    };
    let ((), never) = tokio::join!(tell, root_copies::follow(root, dirs, metadata, clock));
    never
}
