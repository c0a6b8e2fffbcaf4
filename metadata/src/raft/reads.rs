//! Confirms linearizable reads with ReadIndex. One confirmation serves all reads that wait for it. On a slow link,
//! confirmations overlap.
//!
//! The leader has a majority confirm that it still leads. Then its commit index at the start covers everything that was
//! acknowledged before. A follower asks the leader for this index, and waits until it has applied all entries up to it.
//! A query does not wait long for a follower that lags, because the leader can answer it at once.

use cairn_model::planted::{Bug, planted};
use cairn_store::View;
use cairn_world::buggify;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{ReadPolicy, async_runtime::watch::WatchReceiver};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::errors::{Member, ReadError};
use super::host::RaftHost;
use super::messages::{Answer, Call, Empty};
use super::settings::{LAG_MAX, READS_WAITING, SLOW_LINK};
use super::transport::Peers;
use super::types::Raft;

type Outcome = Result<u64, ReadError>;

/// Longest time for a confirmation, as a multiple of the timeout of a call. openraft may have to wait for a disk that
/// hangs.
const CALLS_MAX: u32 = 3;

/// The confirmations that may run besides the newest one.
const OVERLAPPING_MAX: usize = 64;

/// What a read does on a follower that lags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnLag {
    /// It waits, because no other member can answer it.
    Wait,
    /// It fails, and names the leader.
    ReferToLeader,
}

/// What a view must include.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Freshness {
    /// A read index that is recent enough. Without it, the view has everything that was acknowledged before the call.
    pub(crate) known_index: Option<u64>,
    pub(crate) on_lag: OnLag,
}

impl RaftHost {
    /// A linearizable view: it has everything that any member acknowledged before the call.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read(&self) -> Result<Box<dyn View>, ReadError> {
        let freshness = Freshness {
            known_index: None,
            on_lag: OnLag::Wait,
        };
        Ok(self.fresh_view(freshness).await?.0)
    }

    /// Returns a view and its read index. The only voter needs no read index.
    pub(crate) async fn fresh_view(
        &self,
        freshness: Freshness,
    ) -> Result<(Box<dyn View>, Option<u64>), ReadError> {
        if let Some(leader) = self.successor() {
            return Err(ReadError::NotLeader { leader });
        }
        let index = match freshness.known_index {
            // The index may come from an earlier host of this member, which had applied more.
            Some(index) if !must_wait(&self.inner.raft, index) => Some(index),
            _ if self.leads_alone() => None,
            _ => Some(self.inner.reads.wait(Some(freshness.on_lag)).await?),
        };
        // The view comes first, because the store of a stopped host may be empty.
        let view = self.inner.stores.view();
        if self.is_stopped() {
            return Err(ReadError::Stopped);
        }
        // An only voter answers from what it has applied, so a learner must not show an entry before that voter does.
        if let Some(voter) = index.and_then(|_| self.other_only_voter()) {
            let leader = Some(voter);
            return Err(ReadError::NotLeader { leader });
        }
        Ok((view, index))
    }
}

/// A read that waits for its confirmation.
struct Waiter {
    /// `None` if another member asks for the index, which then need not be applied here.
    on_lag: Option<OnLag>,
    outcome: oneshot::Sender<Outcome>,
}

/// The handle of the task that confirms reads.
#[derive(Clone)]
pub(super) struct Reads {
    waiters: mpsc::Sender<Waiter>,
}

impl Reads {
    /// Starts the task, which ends when the last handle is dropped.
    pub(super) fn start(raft: Raft, peers: Arc<Peers>) -> Self {
        let (waiters, queue) = mpsc::channel(READS_WAITING);
        tokio::spawn(serve(raft, peers, queue));
        Self { waiters }
    }

    /// The index that covers everything that was acknowledged before the call. Only the leader knows it.
    pub(super) async fn index(&self) -> Outcome {
        self.wait(None).await
    }

    async fn wait(&self, on_lag: Option<OnLag>) -> Outcome {
        let (outcome, receiver) = oneshot::channel();
        let sent = self.waiters.send(Waiter { on_lag, outcome }).await;
        sent.map_err(|_| ReadError::Stopped)?;
        receiver.await.unwrap_or(Err(ReadError::Stopped))
    }
}

async fn serve(raft: Raft, peers: Arc<Peers>, mut queue: mpsc::Receiver<Waiter>) {
    let overlapping = Arc::new(Semaphore::new(OVERLAPPING_MAX));
    loop {
        // Only reads that came before the confirmation began may use it.
        let most = if buggify("reads-one-by-one") {
            1
        } else {
            READS_WAITING
        };
        let Some(first) = queue.recv().await else {
            return;
        };
        // The requests that are ready share the confirmation.
        tokio::select! {
            biased;
            () = tokio::task::yield_now() => {}
            // A task that yields stays with its thread, which may next wait for a disk that hangs.
            () = peers.clock.sleep(SLOW_LINK) => {}
        }
        let others = std::iter::from_fn(|| queue.try_recv().ok());
        let readers = std::iter::once(first).chain(others).take(most).collect();
        let mut confirming = Box::pin(confirm(raft.clone(), Arc::clone(&peers), readers));
        let may_overlap = async {
            peers.clock.sleep(SLOW_LINK).await;
            Arc::clone(&overlapping).acquire_owned().await
        };
        tokio::select! {
            biased;
            mut confirmed = &mut confirming => {
                if planted(Bug::ReadIndexTooOld) && !confirmed.readers.is_empty() {
                    confirmed.readers.extend(std::iter::from_fn(|| queue.try_recv().ok()));
                }
                confirmed.answer(&raft, peers.timeout);
            }
            permit = may_overlap, if !planted(Bug::ReadIndexTooOld) => {
                let (raft, timeout) = (raft.clone(), peers.timeout);
                tokio::spawn(async move {
                    confirming.await.answer(&raft, timeout);
                    drop(permit);
                });
            }
        }
    }
}

/// The result of a confirmation, with the reads of this member that wait for it.
struct Confirmation {
    outcome: Outcome,
    /// The other member that was asked for the index.
    leader: Option<Member>,
    readers: Vec<Waiter>,
}

impl Confirmation {
    fn answer(self, raft: &Raft, timeout: Duration) {
        match self.outcome {
            // The next confirmation does not wait for the entries of this one.
            Ok(index) if !self.readers.is_empty() && must_wait(raft, index) => {
                let applied =
                    answer_once_applied(raft.clone(), index, self.readers, self.leader, timeout);
                tokio::spawn(applied);
            }
            outcome => answer(self.readers, &outcome),
        }
    }
}

/// Gets a read index, and passes it at once to the other members among `readers`.
async fn confirm(raft: Raft, peers: Arc<Peers>, mut readers: Vec<Waiter>) -> Confirmation {
    let mut outcome = own_index(&raft, &peers).await;
    let askers = readers.extract_if(.., |waiter| waiter.on_lag.is_none());
    answer(askers, &outcome);
    let leader = match &outcome {
        Err(ReadError::NotLeader { leader }) => leader.clone(),
        Ok(_) | Err(ReadError::Unavailable | ReadError::Stopped) => None,
    };
    let leader = leader.filter(|leader| leader.id != peers.node_id && !readers.is_empty());
    if let Some(leader) = &leader {
        outcome = ask(&peers, leader).await;
    }
    Confirmation {
        outcome,
        leader,
        readers,
    }
}

/// Confirms that this member leads, and returns its read index.
async fn own_index(raft: &Raft, peers: &Peers) -> Outcome {
    // A follower does not ask openraft, which may wait for the disk. The member that it names confirms its leadership.
    if let Some(leader) = other_leader(raft, peers.node_id) {
        let leader = Some(leader);
        return Err(ReadError::NotLeader { leader });
    }
    tokio::select! {
        biased;
        confirmed = raft.get_read_log_id(ReadPolicy::ReadIndex) => {
            let (read, _) = confirmed.map_err(read_error)?;
            peers.confirmations.fetch_add(1, Ordering::Relaxed);
            Ok(read.index())
        }
        () = peers.clock.sleep(CALLS_MAX * peers.timeout) => Err(ReadError::Unavailable),
    }
}

/// The leader that a running member follows.
fn other_leader(raft: &Raft, own: u64) -> Option<Member> {
    let watch = raft.metrics();
    let metrics = watch.borrow_watched();
    metrics.running_state.as_ref().ok()?;
    let leader = metrics.current_leader.filter(|leader| *leader != own)?;
    let node = metrics.membership_config.membership().get_node(&leader)?;
    Member::of(Some(leader), Some(node.clone()))
}

/// Answers reads when this member has applied the entry at `index`. `leader` is the other member that has given the index.
async fn answer_once_applied(
    raft: Raft,
    index: u64,
    mut readers: Vec<Waiter>,
    leader: Option<Member>,
    timeout: Duration,
) {
    if leader.is_some() && wait_applied(&raft, index, LAG_MAX).await.is_err() {
        let is_referred = |waiter: &mut Waiter| waiter.on_lag == Some(OnLag::ReferToLeader);
        let referred = readers.extract_if(.., is_referred);
        answer(referred, &Err(ReadError::NotLeader { leader }));
    }
    if !readers.is_empty() {
        let outcome = wait_applied(&raft, index, timeout).await;
        answer(readers, &outcome);
    }
}

async fn wait_applied(raft: &Raft, index: u64, timeout: Duration) -> Outcome {
    let wait = raft.wait(Some(timeout));
    let applied = wait.applied_index_at_least(Some(index), "read").await;
    // On a busy runtime, this task may run only after both the entry and the timeout have come.
    if applied.is_err() && must_wait(raft, index) {
        return Err(ReadError::Unavailable);
    }
    Ok(index)
}

fn answer(waiters: impl IntoIterator<Item = Waiter>, outcome: &Outcome) {
    for waiter in waiters {
        let _ = waiter.outcome.send(outcome.clone());
    }
}

/// Whether a read has to wait until this member has applied the entry at `index`.
fn must_wait(raft: &Raft, index: u64) -> bool {
    let metrics = raft.metrics();
    let applied = metrics.borrow_watched().last_applied;
    let is_applied = applied.is_some_and(|applied| applied.index >= index);
    !is_applied && !planted(Bug::ReadsBeforeApplied)
}

/// Asks the leader for the index.
async fn ask(peers: &Peers, leader: &Member) -> Outcome {
    match peers.ask(leader, Call::ReadIndex(Empty {})).await {
        Ok(Answer::ReadIndex(index)) => Ok(index),
        Ok(Answer::NotLeader(message)) => Err(ReadError::NotLeader {
            leader: (message.id != 0).then_some(Member {
                id: message.id,
                address: message.address,
            }),
        }),
        Ok(_) => Err(ReadError::Unavailable),
        Err(error) => {
            tracing::debug!(%error, leader = leader.id, "the leader did not return a read index");
            Err(ReadError::Unavailable)
        }
    }
}

fn read_error(
    error: RaftError<super::TypeConfig, LinearizableReadError<super::TypeConfig>>,
) -> ReadError {
    match error {
        RaftError::APIError(LinearizableReadError::ForwardToLeader(to)) => ReadError::NotLeader {
            leader: Member::of(to.leader_id, to.leader_node),
        },
        RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => ReadError::Unavailable,
        RaftError::Fatal(_) => ReadError::Stopped,
    }
}
