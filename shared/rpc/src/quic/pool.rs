//! The connections of a process to all members of the cluster, and which members respond.
//!
//! ```text
//!   learn(members) ─> per member: bulk        shards
//!                                 commands    metadata, pings
//!                                 consensus   Raft messages, which must never wait for the others
//! ```

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, RwLock};
use std::time::Duration;

use cairn_model::NodeId;
use cairn_wire::control::Channel;
use cairn_world::{Clock, lock, read_lock, write_lock};

use super::endpoint::Endpoint;
use super::paths::BrokenLink;
use super::peer::RemotePeer;
use super::relay;
use crate::liveness::{LastAnswer, LatePings, OwnPort, PING_EVERY, PING_TIMEOUT};

/// The connections to one member. They are established when they are first used.
#[derive(Clone, Debug)]
pub struct Connections {
    /// For shards. This connection may be saturated for seconds.
    pub bulk: Arc<RemotePeer>,
    /// For metadata commands and queries.
    pub commands: Arc<RemotePeer>,
    /// For Raft.
    pub consensus: Arc<RemotePeer>,
    last_answer: Arc<Mutex<LastAnswer>>,
    late_pings: Arc<Mutex<LatePings>>,
}

/// The connections to all members.
#[derive(Debug)]
pub struct Pool {
    endpoint: Arc<Endpoint>,
    clock: Arc<dyn Clock>,
    /// The last time at which none of several members on other machines responded.
    cut_off: Mutex<Option<Duration>>,
}

impl Pool {
    /// Creates a pool that connects through `endpoint`. An endpoint has at most one pool.
    #[must_use]
    pub fn new(endpoint: Arc<Endpoint>, clock: Arc<dyn Clock>) -> Self {
        Self {
            endpoint,
            clock,
            cut_off: Mutex::default(),
        }
    }

    /// The endpoint keeps the members, because it relays connections to them.
    fn members(&self) -> &RwLock<BTreeMap<NodeId, (String, Connections)>> {
        &self.endpoint.paths.members
    }

    /// Replaces the list of members and their addresses (host:port). Connections to other nodes are
    /// dropped.
    pub fn learn(&self, members: &[(NodeId, String)]) {
        let now = self.clock.monotonic();
        let mut current = write_lock(self.members());
        current.retain(|node, _| members.iter().any(|(member, _)| member == node));
        for (node, address) in members {
            match current.get_mut(node) {
                None => {
                    current.insert(
                        *node,
                        (address.clone(), self.connect_to(*node, address, now)),
                    );
                }
                Some((known, connections)) if known != address => {
                    for peer in connections.all() {
                        peer.moved(vec![address.clone()]);
                        peer.connector.wake(None);
                    }
                    known.clone_from(address);
                }
                Some(_) => {}
            }
        }
    }

    fn connect_to(&self, node: NodeId, address: &str, now: Duration) -> Connections {
        let peer = |channel| self.endpoint.member(node, address, channel);
        Connections {
            bulk: peer(Channel::Bulk),
            commands: peer(Channel::Commands),
            consensus: peer(Channel::Consensus),
            last_answer: Arc::new(Mutex::new(LastAnswer::new(now))),
            late_pings: Arc::default(),
        }
    }

    /// The connections to a member.
    #[must_use]
    pub fn connections(&self, node: NodeId) -> Option<Connections> {
        let members = read_lock(self.members());
        members
            .get(&node)
            .map(|(_, connections)| connections.clone())
    }

    /// Whether a member has responded recently, and has not stopped since. Callers may only use this as a hint.
    #[must_use]
    pub fn is_reachable(&self, node: NodeId) -> bool {
        let now = self.clock.monotonic();
        self.connections(node).is_some_and(|connections| {
            !connections.commands.connector.has_stopped()
                && connections.last_answer().is_reachable(now)
        })
    }

    /// Whether the process of a member is known to have ended, and no new one was reached since. Silence never counts.
    #[must_use]
    pub fn has_stopped(&self, node: NodeId) -> bool {
        self.connections(node)
            .is_some_and(|connections| connections.commands.connector.has_stopped())
    }

    /// Whether a member responds to pings, but lastingly later than the other members.
    #[must_use]
    pub fn is_slow(&self, node: NodeId) -> bool {
        read_lock(self.members())
            .get(&node)
            .is_some_and(|(_, connections)| {
                let is_slow = lock(&connections.late_pings).is_slow();
                is_slow
                    && connections
                        .last_answer()
                        .is_reachable(self.clock.monotonic())
            })
    }

    /// Judges whether the network port of this machine explains the failures of calls to a member.
    #[must_use]
    pub fn own_port(&self, node: NodeId) -> OwnPort {
        let (now, members) = (self.clock.monotonic(), read_lock(self.members()));
        let Some((_, member)) = members.get(&node).filter(|(_, one)| one.is_behind_port()) else {
            return OwnPort::Cleared;
        };
        let reachable: Vec<LatePings> = members
            .values()
            .filter(|(_, other)| other.is_behind_port() && other.last_answer().is_reachable(now))
            .map(|(_, other)| *lock(&other.late_pings))
            .collect();
        let cut_off = *lock(&self.cut_off);
        member
            .last_answer()
            .judge_own_port(now, &reachable, cut_off)
    }

    /// Records that a call for a shard on this member has timed out.
    pub fn note_timeout(&self, node: NodeId) {
        if let Some(member) = self.connections(node) {
            lock(&member.late_pings).note_timeout();
        }
    }

    fn note_cut_off(&self, watched: &[Connections]) {
        let now = self.clock.monotonic();
        let remote = || watched.iter().filter(|member| member.is_behind_port());
        if remote().count() > 1 && !remote().any(|member| member.last_answer().is_reachable(now)) {
            *lock(&self.cut_off) = Some(now);
        }
    }

    fn compare_pings(&self, watched: &[Connections]) {
        let now = self.clock.monotonic();
        let reachable: Vec<_> = watched
            .iter()
            .filter(|member| member.last_answer().is_reachable(now))
            .map(|member| (&member.late_pings, *lock(&member.late_pings)))
            .collect();
        for (own, _) in &reachable {
            let others = reachable
                .iter()
                .filter(|(other, _)| !Arc::ptr_eq(own, other));
            lock(own).judge(others.map(|(_, pings)| *pings));
        }
    }

    /// Whether a member has a connection to this process, which proves that it can call this process.
    #[must_use]
    pub fn is_called_by(&self, node: NodeId) -> bool {
        self.endpoint.is_called_by(node)
    }

    /// The members that this process reaches only through a third member.
    #[must_use]
    pub fn broken_links(&self) -> Vec<BrokenLink> {
        self.endpoint.paths.broken_links()
    }

    /// Tests whether two members exchange packets without a relay. One of them may be this process, and a direct link from
    /// this process to either of them suffices. The caller must limit the time.
    pub async fn are_linked(&self, one: NodeId, other: NodeId) -> bool {
        let dialer = self.endpoint.dialer();
        let probe = |from, to| relay::probe(&dialer, &self.endpoint.paths, from, to);
        tokio::select! {
            Some(()) = probe(one, other) => true,
            Some(()) = probe(other, one) => true,
            else => false,
        }
    }

    /// Whether a member was absent and has responded again after `moment` of the monotonic clock.
    #[must_use]
    pub fn is_back_since(&self, node: NodeId, moment: Duration) -> bool {
        self.connections(node)
            .is_some_and(|connections| connections.last_answer().is_back_since(moment))
    }

    /// Whether the last connection for pings went to an address of this machine.
    #[must_use]
    pub fn is_on_this_machine(&self, node: NodeId) -> bool {
        let members = read_lock(self.members());
        let member = members.get(&node);
        member.is_some_and(|(_, connections)| connections.commands.is_on_this_machine())
    }

    /// Periodically pings the members that `watched` selects, for as long as the future is polled.
    pub async fn watch(&self, watched: impl Fn(NodeId) -> bool) {
        let mut number = 0;
        loop {
            number += 1;
            self.endpoint.paths.choose_relays();
            let all: Vec<Connections> = {
                let members = read_lock(self.members());
                let watched = members.iter().filter(|(node, _)| watched(**node));
                watched
                    .map(|(_, (_, connections))| connections.clone())
                    .collect()
            };
            self.compare_pings(&all);
            self.note_cut_off(&all);
            for connections in all {
                let clock = Arc::clone(&self.clock);
                tokio::spawn(async move { connections.ping(number, clock.as_ref()).await });
            }
            self.clock.tick(PING_EVERY).await;
        }
    }
}

impl Connections {
    pub(super) fn all(&self) -> [&RemotePeer; 3] {
        [&self.commands, &self.consensus, &self.bulk]
    }

    pub(super) fn of(&self, channel: Channel) -> &RemotePeer {
        match channel {
            Channel::Bulk => &self.bulk,
            Channel::Commands => &self.commands,
            Channel::Consensus => &self.consensus,
        }
    }

    /// Whether the member's silence may be due to the network port of this machine.
    fn is_behind_port(&self) -> bool {
        !self.commands.is_on_this_machine() && !self.commands.connector.has_stopped()
    }

    fn last_answer(&self) -> MutexGuard<'_, LastAnswer> {
        lock(&self.last_answer)
    }

    async fn ping(&self, number: u64, clock: &dyn Clock) {
        let began = clock.monotonic();
        match self.commands.heartbeat(number, PING_TIMEOUT).await {
            Ok(_) => {
                lock(&self.late_pings).note(clock.monotonic().saturating_sub(began));
                let connections = self.commands.connections();
                self.last_answer().note(clock.monotonic(), connections);
            }
            Err(error) => {
                clock.note_activity();
                let now = clock.monotonic();
                // A saturated link loses pings, while a member that is offline must not return as a slow one.
                if self.last_answer().is_reachable(now) {
                    lock(&self.late_pings).note(now.saturating_sub(began));
                }
                tracing::debug!(node = self.commands.node().0, %error, "a heartbeat was not answered");
            }
        }
    }
}
