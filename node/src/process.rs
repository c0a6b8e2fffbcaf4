//! Runs a process with any combination of roles.
//!
//! | command | disks | replica | gateway | member of a cluster |
//! |---|---|---|---|---|
//! | `server` | yes | yes | yes | with `--advertise` |
//! | `storage-node` | yes | with `--metadata` | | yes |
//! | `gateway` | | | yes | yes |
//!
//! A command finds its identity, opens its directories and describes the result as a [`Process`]. From there, all
//! commands take the same steps, and the same steps in reverse when they stop:
//!
//! ```text
//!   background tasks ─> gateway ─> traces ─> Duties::get_ready ─> serve until a signal or a failure
//! ```

mod cluster_node;
mod gateway_role;
mod local_services;
mod removal;
mod standalone;

use std::future::pending;

use async_trait::async_trait;
use cairn_dirs::world::World;
use cairn_gateway::Gateway;
use cairn_host::Fatal;
use tokio::sync::watch;

use crate::signals::Signals;
use crate::traces::Traces;

pub(crate) use cluster_node::{ClusterNode, NodePort, check_key};
pub(crate) use gateway_role::{ClientPort, GatewayRole};
pub(crate) use local_services::{LocalServices, OpenReplica};
pub(crate) use standalone::Standalone;

/// Where a process finds the metadata and the disks of its store.
#[derive(Clone, Copy)]
pub(crate) enum Backend<'a> {
    Standalone(&'a Standalone),
    Cluster(&'a ClusterNode),
}

/// The roles of a process.
pub(crate) struct Process<'a> {
    pub(crate) backend: Backend<'a>,
    pub(crate) gateway: Option<GatewayRole>,
    pub(crate) traces: Option<Traces>,
    pub(crate) signals: Signals,
    pub(crate) world: &'a World,
}

/// What a command does in addition to its roles.
#[async_trait(?Send)]
pub(crate) trait Duties {
    /// Completes the start and tells the operator. Other members are served meanwhile, and clients afterwards.
    async fn get_ready(&self, clients: Option<(&Gateway, &ClientPort)>) -> Result<(), Fatal>;

    /// Works in the background. Returns only with a failure that ends the process.
    async fn attend(&self, _gateway: Option<&Gateway>) -> Fatal {
        pending().await
    }

    /// Adds advice to a failure while the services are still open.
    async fn explain(&self, outcome: Result<(), Fatal>) -> Result<(), Fatal> {
        outcome
    }
}

impl Process<'_> {
    /// Runs the process until it receives SIGTERM or SIGINT, or fails.
    pub(crate) async fn run(mut self, duties: &dyn Duties) -> Result<(), Fatal> {
        let (backend, world) = (self.backend, self.world);
        let (stop, stopped) = watch::channel(false);
        let tasks = match backend {
            Backend::Standalone(store) => store.work(&stopped),
            Backend::Cluster(node) => node.work(&stopped),
        };
        let open = |role: GatewayRole| role.open(backend, self.traces.as_ref(), world);
        let (gateway, port) = self.gateway.map(open).unzip();
        if let Some(traces) = &mut self.traces {
            traces.begin(gateway.as_ref());
        }
        let clients = gateway.as_ref().zip(port);
        let served = tokio::select! {
            served = serve_until_signal(backend, clients, self.signals, duties) => served,
            served = backend.serve(world) => served,
            failure = duties.attend(gateway.as_ref()) => Err(failure),
        };
        let served = duties.explain(served).await;
        drop(gateway);
        backend.step_down().await;
        stop.send_replace(true);
        for task in tasks {
            if let Err(error) = task.await {
                tracing::error!(%error, "a background task ended with an error");
            }
        }
        let closed = match backend {
            Backend::Standalone(store) => store.close().await,
            Backend::Cluster(node) => node.close(world).await,
        };
        Traces::finish(self.traces).await;
        served.and(closed)
    }
}

async fn serve_until_signal(
    backend: Backend<'_>,
    clients: Option<(&Gateway, ClientPort)>,
    mut signals: Signals,
    duties: &dyn Duties,
) -> Result<(), Fatal> {
    let Some((gateway, clients)) = clients else {
        tokio::select! {
            Err(error) = duties.get_ready(None) => return Err(error),
            () = signals.until_stop(None) => tracing::info!("stopping"),
        }
        return Ok(());
    };
    duties.get_ready(Some((gateway, &clients))).await?;
    // The leadership is handed over at the signal. The running requests can take half a minute more, and a service
    // manager may kill the process before they end.
    let mut stopping = signals.stopping();
    let step_down = async {
        if stopping.wait_for(|is_stopping| *is_stopping).await.is_ok() {
            backend.step_down().await;
        }
    };
    let ClientPort { port, certificate } = clients;
    tokio::join!(
        port.serve(gateway, certificate.as_ref(), signals),
        step_down
    )
    .0
}

impl Backend<'_> {
    async fn serve(self, world: &World) -> Result<(), Fatal> {
        match self {
            Self::Standalone(store) => {
                store.keep().await;
                Ok(())
            }
            Self::Cluster(node) => node.serve(world).await,
        }
    }

    async fn step_down(self) {
        match self {
            Self::Standalone(_) => {}
            Self::Cluster(node) => node.step_down().await,
        }
    }
}
