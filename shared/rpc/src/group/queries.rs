//! Chooses the replica that answers a query.
//!
//! Every replica answers linearizably after a read index, and one read index serves all queries that wait for it. So the
//! own replica answers without sending rows over the network, and reads scale with the machines.
//!
//! ```text
//!   query ─> the own replica, or under load the next voter ─ error ──────────────> the others, leader first
//!              └─ no answer for a while ─> ask the others too; the first answer counts
//! ```
//!
//! A replica that has failed or was overtaken is [avoided](super::avoidance).

use std::borrow::Cow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{Answer, Query};
use cairn_world::{buggify, lock};
use futures_util::future::BoxFuture;

use super::avoidance::{Admission, Avoidance};
use super::{MetadataGroup, Replica};
use crate::{MetadataError, MetadataService, read_index};

/// How long a query waits for its first replica before it may ask the others too.
pub(super) const HEDGE_AFTER: Duration = Duration::from_millis(100);
/// A process without a replica spreads its queries over the voters from this many in progress. Fewer queries go to the
/// leader, because a follower needs another round trip.
pub(super) const SPREAD_FROM: usize = 16;

type Outcome = Result<Answer, MetadataError>;

/// What the queries of a group share.
#[derive(Debug, Default)]
pub(super) struct QueryRouting {
    avoidance: Mutex<Avoidance>,
    /// Held by the query that tests whether a slow replica is slower than the others. An overload makes all replicas slow,
    /// and would get worse if every query were sent twice.
    hedging: tokio::sync::Mutex<()>,
    in_progress: AtomicUsize,
    turn: AtomicUsize,
}

/// Counts a query as in progress until it is dropped.
struct InProgress<'a>(&'a AtomicUsize);

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Whether the leader should answer, because the answer depends on more than the rows.
fn prefers_leader(query: &Query) -> bool {
    matches!(
        query.query,
        Some(
            Asked::GetStatus(_)
                | Asked::GetRepair(_)
                | Asked::CheckStop(_)
                | Asked::PlanCoding(_)
                | Asked::GetMasterKey(_)
                | Asked::GetBackup(_)
        )
    )
}

/// Whether another replica may answer after this outcome.
fn is_of_replica(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Err(MetadataError::NotLeader { .. } | MetadataError::Unavailable(_))
    )
}

impl MetadataGroup {
    pub(super) async fn route_query(&self, query: Query) -> Outcome {
        if prefers_leader(&query) {
            return self.ask_in_order(&query, None).await;
        }
        let (first, _in_progress) = match self.replicas.own() {
            Some(own) => (Some(Cow::Borrowed(own)), None),
            None => {
                let (voter, in_progress) = self.next_voter();
                (voter.map(Cow::Owned), Some(in_progress))
            }
        };
        let admit = |node| lock(&self.queries.avoidance).admit(node, || self.clock.monotonic());
        let admission = first.as_ref().and_then(|first| admit(first.node));
        let (Some(first), Some(admission)) = (first, admission) else {
            return self.ask_in_order(&query, None).await;
        };
        let mut asked = first.service.query(query.clone());
        let outcome = tokio::select! {
            biased;
            outcome = &mut asked => outcome,
            _hedging = self.until_hedge(first.node) => {
                return Box::pin(self.hedge(&query, first.node, admission, asked)).await;
            }
        };
        self.note_outcome(first.node, admission, &outcome);
        if is_of_replica(&outcome) {
            return self.ask_in_order(&query, Some(first.node)).await;
        }
        outcome
    }

    /// Counts a query of a process without a replica. Returns the voter whose turn it is, or `None` for the leader.
    fn next_voter(&self) -> (Option<Replica>, InProgress<'_>) {
        let others = self.queries.in_progress.fetch_add(1, Ordering::Relaxed);
        let in_progress = InProgress(&self.queries.in_progress);
        if others < SPREAD_FROM && !buggify("queries-spread") {
            return (None, in_progress);
        }
        let mut voters = self.replicas.replicas();
        voters.retain(|voter| voter.is_reachable);
        let turn = self.queries.turn.fetch_add(1, Ordering::Relaxed);
        let at = turn.checked_rem(voters.len());
        (at.map(|at| voters.swap_remove(at)), in_progress)
    }

    /// Waits until a query that `node` has not answered may ask the others too.
    async fn until_hedge(&self, node: u64) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        loop {
            self.clock.sleep(HEDGE_AFTER).await;
            if lock(&self.queries.avoidance).is_avoided(node) {
                return None;
            }
            if let Ok(hedging) = self.queries.hedging.try_lock() {
                return Some(hedging);
            }
        }
    }

    /// Returns the first answer of `node`, which was `asked` already, and of the other replicas.
    async fn hedge(
        &self,
        query: &Query,
        node: u64,
        admission: Admission,
        mut asked: BoxFuture<'_, Outcome>,
    ) -> Outcome {
        let mut others = self.ask_in_order(query, Some(node));
        tokio::select! {
            biased;
            outcome = &mut asked => {
                self.note_outcome(node, admission, &outcome);
                if is_of_replica(&outcome) { others.await } else { outcome }
            }
            outcome = &mut others => {
                if outcome.is_ok() {
                    self.note_failure(node, admission);
                    return outcome;
                }
                let outcome = asked.await;
                self.note_outcome(node, admission, &outcome);
                outcome
            }
        }
    }

    fn note_outcome(&self, node: u64, admission: Admission, outcome: &Outcome) {
        if let Err(MetadataError::NotLeader {
            leader: Some(leader),
        }) = outcome
        {
            self.remember_leader(Some(*leader));
        }
        if is_of_replica(outcome) {
            self.note_failure(node, admission);
        } else if admission == Admission::Trial {
            lock(&self.queries.avoidance).note_recovery(node);
        }
    }

    fn note_failure(&self, node: u64, admission: Admission) {
        let now = self.clock.monotonic();
        lock(&self.queries.avoidance).note_failure(node, admission, now);
    }

    /// Asks the replicas one after the other, beginning with the leader. The replica that was `asked` already comes last.
    /// The future is boxed, so that a query which the own replica answers does not reserve its memory.
    fn ask_in_order<'a>(&'a self, query: &'a Query, asked: Option<u64>) -> BoxFuture<'a, Outcome> {
        let mut attempts = self.attempts();
        if buggify("query-asks-a-follower") {
            let steps = 1.min(attempts.remaining.len());
            attempts.remaining.rotate_left(steps);
        }
        let remaining = attempts.remaining.make_contiguous();
        match &query.query {
            // Each voter has other tables, so a backup stays with one of them whoever leads.
            Some(Asked::GetBackup(backup)) if backup.voter != 0 => {
                remaining.sort_by_key(|replica| replica.node != backup.voter);
            }
            _ if prefers_leader(query) => {}
            _ => {
                let avoidance = lock(&self.queries.avoidance);
                let rank = |node| (Some(node) == asked, avoidance.is_avoided(node));
                remaining.sort_by_key(|replica| rank(replica.node));
            }
        }
        Box::pin(async move {
            let send = |replica: Arc<dyn MetadataService>| async move {
                replica.query(query.clone()).await
            };
            let outcome = self.call(attempts, send).await;
            read_index::forget();
            outcome.map(|(answer, _)| answer)
        })
    }
}
