//! Metadata commands and queries over the simulated network.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_membership::timeouts;
use cairn_rpc::{MetadataError, MetadataService};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{Answer, Query, Reply};

use super::{Loss, Network, Services};
use crate::process::Process;

/// A replica on another machine.
#[derive(Clone, Debug)]
pub(crate) struct RemoteMetadata {
    pub(crate) network: Network,
    pub(crate) process: Process,
    pub(crate) to: u64,
    /// Whether the replica forwards calls to the leader.
    pub(crate) passes_on: bool,
}

impl RemoteMetadata {
    /// Selects the service that handles the call.
    fn service(
        passes_on: bool,
        services: Services,
    ) -> Result<Arc<dyn MetadataService>, MetadataError> {
        let service = if passes_on {
            services.group
        } else {
            services.metadata.map(|metadata| metadata as _)
        };
        service.ok_or_else(|| unavailable("the node has no replica"))
    }
}

fn unavailable(why: &str) -> MetadataError {
    MetadataError::Unavailable(why.to_owned())
}

#[boxed]
impl MetadataService for RemoteMetadata {
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<Reply, MetadataError> {
        if self.network.loses_command() {
            tokio::time::sleep(timeouts::METADATA).await;
            self.process.running().await;
            return Err(MetadataError::Unknown);
        }
        let passes_on = self.passes_on;
        let serve = move |command| {
            async move |services| {
                let replica = Self::service(passes_on, services)?;
                replica.propose(session, operation, command).await
            }
        };
        // Only a command with a number may be repeated.
        if session != 0 && self.network.is_repeated() {
            let (line, command) = (self.clone(), command.clone());
            tokio::spawn(async move {
                let sent =
                    line.network
                        .call(&line.process, line.to, timeouts::METADATA, serve(command));
                sent.await
            });
        }
        let sent = self
            .network
            .call(&self.process, self.to, timeouts::METADATA, serve(command));
        match sent.await {
            Ok(outcome) => outcome,
            Err(Loss::NotSent) => Err(unavailable("the call was not sent")),
            Err(Loss::NoAnswer) => Err(MetadataError::Unknown),
        }
    }

    async fn query(&self, query: Query) -> Result<Answer, MetadataError> {
        if matches!(query.query, Some(Asked::FindObject(_))) {
            let mut lines = self.network.lines();
            *lines.remote_lookups.entry(self.process.id).or_default() += 1;
        }
        let passes_on = self.passes_on;
        let serve = async move |services| Self::service(passes_on, services)?.query(query).await;
        let sent = self
            .network
            .call(&self.process, self.to, timeouts::METADATA, serve);
        sent.await.unwrap_or_else(|_| Err(unavailable("no answer")))
    }

    async fn keep_alive(&self, sessions: &[u64], level: u32) -> Result<(), MetadataError> {
        let (passes_on, sessions) = (self.passes_on, sessions.to_vec());
        let serve = async move |services| {
            let replica = Self::service(passes_on, services)?;
            replica.keep_alive(&sessions, level).await
        };
        let sent = self
            .network
            .call(&self.process, self.to, timeouts::METADATA, serve);
        sent.await.unwrap_or_else(|_| Err(unavailable("no answer")))
    }
}

/// The replica that a gateway calls without the network, as that of a server does. The two remain separate processes, so
/// that the gateway outlives all faults of its replica.
#[derive(Debug)]
pub(crate) struct OwnReplica {
    pub(crate) network: Network,
    pub(crate) gateway: u64,
    pub(crate) node: u64,
}

impl OwnReplica {
    /// Waits while the node is suspended.
    async fn replica(&self) -> Result<Arc<dyn MetadataService>, MetadataError> {
        let Self { gateway, node, .. } = *self;
        if self.network.is_cut(gateway, node) || self.network.is_cut(node, gateway) {
            return Err(unavailable("the gateway is cut off"));
        }
        let services = self.network.lines().there.get(&node).cloned();
        let services = services.ok_or_else(|| unavailable("the node is down"))?;
        services.process.running().await;
        RemoteMetadata::service(false, services)
    }
}

#[boxed]
impl MetadataService for OwnReplica {
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<Reply, MetadataError> {
        let replica = self.replica().await?;
        replica.propose(session, operation, command).await
    }

    async fn query(&self, query: Query) -> Result<Answer, MetadataError> {
        self.replica().await?.query(query).await
    }

    async fn keep_alive(&self, sessions: &[u64], level: u32) -> Result<(), MetadataError> {
        self.replica().await?.keep_alive(sessions, level).await
    }
}
