//! The other members of the cluster, as one process sees and calls them.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_metadata::Metadata;
use cairn_model::NodeId;
use cairn_rpc::{DiskRoute, MetadataError, MetadataService, OwnPort};
use cairn_storage_node::{StorageNode, upkeep};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{DiskStatus, GetMembers, MembersAnswer, Query};
use cairn_world::{Clock, lock};

use super::members::Members;

/// Interval at which a process reads the members from the metadata.
pub const REFRESH_EVERY: Duration = Duration::from_secs(1);

/// The calls from one process to the other members.
///
/// Cairn makes them over QUIC. The simulated cluster has a network of its own.
#[boxed]
pub trait PeerNetwork: Debug + Send + Sync {
    /// Sets the members that can be called, each with its address.
    fn set_members(&self, members: &[(NodeId, String)]);

    /// Whether `node` answered a recent heartbeat.
    fn is_reachable(&self, node: NodeId) -> bool;

    /// Whether `node` was away and has answered again since `moment` of the monotonic clock.
    fn is_back_since(&self, node: NodeId, moment: Duration) -> bool;

    /// Whether `node` responds to pings lastingly later than other nodes.
    fn is_slow(&self, _node: NodeId) -> bool {
        false
    }

    /// Judges whether the network port of this machine explains the failures of calls to `node`.
    fn own_port(&self, _node: NodeId) -> OwnPort {
        OwnPort::Cleared
    }

    /// Records that a call for a shard on `node` has timed out.
    fn note_timeout(&self, _node: NodeId) {}

    /// Whether `node` is refused, because its release is too old.
    fn is_outdated(&self, _node: NodeId) -> bool {
        false
    }

    /// Whether `node` runs on the same machine as this process.
    fn is_on_this_machine(&self, node: NodeId) -> bool;

    /// Whether this process reaches other members, and none of them can call it.
    fn is_uncallable(&self) -> bool {
        false
    }

    /// Sends heartbeats to the `watched` members for as long as the future is polled.
    async fn watch(&self, watched: &(dyn Fn(NodeId) -> bool + Send + Sync));

    /// A client of the metadata replica on `node`. With `forwards`, the replica passes each call on to the leader.
    fn metadata(&self, node: NodeId, forwards: bool) -> Option<Arc<dyn MetadataService>>;

    /// Clients of the disks of `node`.
    fn disks(&self, node: NodeId) -> Option<DiskRoute>;

    /// Reports the state of this process's disks to a voter. A lost report needs no repetition: the next one follows
    /// soon.
    async fn report(&self, voter: NodeId, number: u64, disks: Vec<DiskStatus>);
}

/// Keeps the known members for the next start of the process, which has to find at least one of them.
pub trait MemberStore: Debug + Send + Sync {
    /// Replaces the members that were stored before.
    fn store(&self, members: &MembersAnswer);
}

/// A store in memory.
impl MemberStore for Mutex<MembersAnswer> {
    fn store(&self, members: &MembersAnswer) {
        *lock(self) = members.clone();
    }
}

/// The other members of the cluster, and the calls to them. Clones share their state.
#[derive(Clone, Debug)]
pub struct Peers {
    pub(super) members: Arc<Members>,
    pub(super) network: Arc<dyn PeerNetwork>,
    pub(super) clock: Arc<dyn Clock>,
    store: Arc<dyn MemberStore>,
    /// The voters that rebuild their metadata. Only a process with a replica knows them.
    pub(super) rejoining: Arc<Mutex<BTreeSet<u64>>>,
    /// Whether the other members refuse this process.
    pub(super) is_removed: Arc<AtomicBool>,
}

impl Peers {
    /// The peers of the process whose view of the cluster is `members`.
    #[must_use]
    pub fn new(
        members: Arc<Members>,
        network: Arc<dyn PeerNetwork>,
        store: Arc<dyn MemberStore>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        network.set_members(&members.addresses());
        Self {
            members,
            network,
            clock,
            store,
            rejoining: Arc::default(),
            is_removed: Arc::default(),
        }
    }

    /// The members as this process knows them.
    #[must_use]
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Replaces the known members. An answer from before the cluster was founded names none and is ignored.
    pub fn learn(&self, members: &MembersAnswer) {
        if members.nodes.is_empty() {
            return;
        }
        if self.members.learn(members.clone()) {
            self.store.store(members);
        }
        // The network gets the members even if they have not changed here, because `Members::learn` may have been
        // called without this function.
        self.network.set_members(&self.members.addresses());
    }

    /// Reads the members once and returns the answer of the metadata.
    ///
    /// `own` is the metadata replica of this process. If no leader answers, the members that it has applied count,
    /// because voters must know each other before they can elect a leader. A removed member that still has a vote stays
    /// known: the entry that ends its vote may need that very vote.
    #[boxed]
    pub async fn refresh(
        &self,
        metadata: &dyn MetadataService,
        own: Option<&Metadata>,
    ) -> Option<MembersAnswer> {
        let answer = members_of(metadata).await;
        let answer = answer.inspect_err(|error| {
            tracing::debug!(%error, "the members could not be read");
        });
        let answer = answer.ok();
        // Only a process with a replica sees each entry, so no other process is ever idle.
        if own.is_none() || answer.is_none() {
            self.clock.note_activity();
        }
        let known = match own {
            Some(own) if answer.is_none() => own.members_applied().await,
            _ => answer.clone(),
        };
        if let Some(members) = known {
            let voters = own.map(|own| own.host().members().voters);
            let voters = voters.unwrap_or_default();
            let votes = |node| voters.iter().any(|voter| voter.id == node);
            self.learn(&self.members.with_voters(&members, votes));
        }
        answer
    }

    /// Sends heartbeats to the other members for as long as the future is polled.
    #[boxed]
    pub async fn watch(&self) {
        let watched = |node| self.members.watches(node);
        self.network.watch(&watched).await;
    }

    /// Reports the state of the disks in `storage` to all voters for as long as the future is polled. `own` is the
    /// metadata replica of this process.
    #[boxed]
    pub async fn report(&self, storage: &StorageNode, own: Option<&Metadata>) {
        let me = self.members.me();
        let mut number = 0;
        loop {
            number += 1;
            let disks = upkeep::status(storage);
            if let Some(own) = own {
                // The other replicas do not count these disks then, and the status must not depend on who is asked.
                if own.host().is_leader() || !self.network.is_uncallable() {
                    own.note_status(me, disks.clone());
                }
                let rejoining = own.host().rejoining_members();
                *lock(&self.rejoining) = rejoining;
            }
            let voters = self.members.voters().into_iter();
            for voter in voters.filter(|voter| *voter != me) {
                let (network, disks) = (Arc::clone(&self.network), disks.clone());
                tokio::spawn(async move { network.report(voter, number, disks).await });
            }
            storage.until_report_is_due(self.clock.as_ref()).await;
        }
    }
}

/// Reads the members from the metadata.
pub async fn members_of(metadata: &dyn MetadataService) -> Result<MembersAnswer, MetadataError> {
    let query = Query {
        query: Some(Asked::GetMembers(GetMembers {})),
    };
    match metadata.query(query).await?.answer {
        Some(Kind::Members(members)) => Ok(members),
        _ => Err(MetadataError::Refused("an unexpected response")),
    }
}

#[cfg(test)]
mod tests;
