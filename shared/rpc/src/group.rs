//! A client of a metadata group: several replicas, one of which is the leader.
//!
//! ```text
//!   call ─> the last known leader, if reachable ─ NotLeader{leader} ─> that replica ─ ...
//!                │ Unavailable: nothing was done        └─ not connected to it: the first replica forwards the call
//!                └─> the other reachable replicas ─ none left ─> Unavailable
//! ```
//!
//! A call is sent to another replica only if the previous one certainly did nothing. If the outcome
//! is unknown, the error goes back to the caller. Only the caller can repeat the command safely,
//! with the same (session, operation).
//!
//! Most queries first ask the replica of the own process, see `queries`.

mod avoidance;
mod queries;

use std::collections::VecDeque;
use std::future::Future;
use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Answer, Query, Reply};
use cairn_world::{Clock, lock};

use crate::{MetadataError, MetadataService};
use queries::QueryRouting;

/// A replica of the group.
#[derive(Clone, Debug)]
pub struct Replica {
    /// The replica's node.
    pub node: u64,
    /// A client of the replica.
    pub service: Arc<dyn MetadataService>,
    /// Whether the replica has responded recently.
    pub is_reachable: bool,
}

/// The current replicas of the group.
pub trait Replicas: Send + Sync + std::fmt::Debug {
    /// Returns all known replicas, in any order.
    fn replicas(&self) -> Vec<Replica>;

    /// Returns the replica that answers this process without the network, if there is one.
    fn own(&self) -> Option<&Replica> {
        None
    }

    /// Returns a client that asks the replica to forward calls to the leader if it does not lead
    /// itself. Processes that have a replica return `None`, because a call is forwarded only once.
    fn relay(&self, _node: u64) -> Option<Arc<dyn MetadataService>> {
        None
    }
}

impl Replicas for Vec<Replica> {
    fn replicas(&self) -> Vec<Replica> {
        self.clone()
    }
}

/// A metadata group.
#[derive(Debug)]
pub struct MetadataGroup {
    replicas: Arc<dyn Replicas>,
    leader: Mutex<Option<u64>>,
    clock: Arc<dyn Clock>,
    queries: QueryRouting,
}

/// The order in which one call tries the replicas. It tries the reachable replicas, or all if none
/// is reachable, beginning with the last known leader. Each replica is tried once, and once more if
/// another replica names it as the leader, because the leader may have changed.
struct Attempts {
    remaining: VecDeque<Replica>,
    tried: Vec<Replica>,
    hints: u32,
}

/// The maximum number of times that one call follows a hint at the leader.
const HINTS_MAX: u32 = 3;

impl Attempts {
    fn new(mut replicas: Vec<Replica>, leader: Option<u64>) -> Self {
        // A call to an unreachable replica waits for its timeout, so such replicas are tried only
        // if there are no others.
        if replicas.iter().any(|replica| replica.is_reachable) {
            replicas.retain(|replica| replica.is_reachable);
        }
        replicas.sort_by_key(|replica| Some(replica.node) != leader);
        Self {
            remaining: replicas.into(),
            tried: Vec::new(),
            hints: 0,
        }
    }

    fn next(&mut self) -> Option<Replica> {
        let next = self.remaining.pop_front()?;
        self.tried.push(next.clone());
        Some(next)
    }

    /// Puts `leader` at the front, because another replica has named it. Returns false if the call
    /// has no connection to it. Returns true without an effect once [`HINTS_MAX`] is reached.
    fn hint(&mut self, leader: u64) -> bool {
        if self.hints == HINTS_MAX {
            return true;
        }
        self.hints += 1;
        let is_named = |replica: &Replica| replica.node == leader;
        let found = match self.remaining.iter().position(is_named) {
            Some(at) => self.remaining.remove(at),
            None => self.tried.iter().find(|replica| is_named(replica)).cloned(),
        };
        let is_found = found.is_some();
        if let Some(replica) = found {
            self.remaining.push_front(replica);
        }
        is_found
    }
}

impl MetadataGroup {
    /// Creates a client of these replicas.
    #[must_use]
    pub fn new(replicas: Arc<dyn Replicas>, clock: Arc<dyn Clock>) -> Self {
        Self {
            replicas,
            leader: Mutex::default(),
            clock,
            queries: QueryRouting::default(),
        }
    }

    /// The replica that last answered as the leader or forwarded calls to it.
    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        *lock(&self.leader)
    }

    fn remember_leader(&self, leader: Option<u64>) {
        *lock(&self.leader) = leader;
    }

    fn attempts(&self) -> Attempts {
        Attempts::new(self.replicas.replicas(), self.leader())
    }

    /// Makes a call that only the leader answers.
    async fn call_leader<T, F>(
        &self,
        call: impl Fn(Arc<dyn MetadataService>) -> F,
    ) -> Result<T, MetadataError>
    where
        F: Future<Output = Result<T, MetadataError>>,
    {
        let (answer, node) = self.call(self.attempts(), call).await?;
        self.remember_leader(Some(node));
        Ok(answer)
    }

    /// Returns the first answer, and the node that has given it.
    async fn call<T, F>(
        &self,
        mut attempts: Attempts,
        call: impl Fn(Arc<dyn MetadataService>) -> F,
    ) -> Result<(T, u64), MetadataError>
    where
        F: Future<Output = Result<T, MetadataError>>,
    {
        let mut why = None;
        while let Some(replica) = attempts.next() {
            let mut answered = call(Arc::clone(&replica.service)).await;
            if let Err(MetadataError::NotLeader {
                leader: Some(leader),
            }) = &answered
                && !attempts.hint(*leader)
                && let Some(relay) = self.replicas.relay(replica.node)
            {
                answered = call(relay).await;
            }
            let error = match answered {
                Ok(answer) => return Ok((answer, replica.node)),
                Err(error) => error,
            };
            match error {
                MetadataError::NotLeader { leader } => {
                    self.remember_leader(leader);
                    why = Some(format!("node {:016x} is not the leader", replica.node));
                }
                MetadataError::Unavailable(reason) => {
                    if self.leader() == Some(replica.node) {
                        self.remember_leader(None);
                    }
                    why = Some(reason);
                }
                MetadataError::Unknown
                | MetadataError::Full
                | MetadataError::TooLarge
                | MetadataError::Refused(_) => {
                    if self.leader() == Some(replica.node) && error == MetadataError::Unknown {
                        self.remember_leader(None);
                    }
                    return Err(error);
                }
            }
        }
        let why = why.unwrap_or_else(|| "no replica is known".to_owned());
        Err(MetadataError::Unavailable(why))
    }
}

#[boxed]
impl MetadataService for MetadataGroup {
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<Reply, MetadataError> {
        let send = |replica: Arc<dyn MetadataService>| {
            let command = command.clone();
            async move { replica.propose(session, operation, command).await }
        };
        self.call_leader(send).await
    }

    async fn query(&self, query: Query) -> Result<Answer, MetadataError> {
        self.route_query(query).await
    }

    async fn keep_alive(&self, sessions: &[u64], level: u32) -> Result<(), MetadataError> {
        let send = |replica: Arc<dyn MetadataService>| async move {
            replica.keep_alive(sessions, level).await
        };
        self.call_leader(send).await
    }
}

#[cfg(test)]
mod tests;
