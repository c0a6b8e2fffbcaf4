//! Takes the rounds of one queue through their steps: seal, fetch and merge.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_data::metadata::CommitError;
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::{BucketQueue, BucketRound, GetRound, QueueName, Refusal, RoundAnswer};
use cairn_world::lock;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::contents::ChunkTurns;
use crate::error::{ExchangeFault, printable};
use crate::holds::RoundHold;
use crate::line::PeerLine;
use crate::round_transfer::{RoundTransfer, RowFault, SenderDuty};
use crate::{entries, tuning};

/// Works on a queue until it is empty or abandoned.
pub(crate) async fn run(line: Arc<PeerLine>, name: QueueName) {
    let mut worker = RoundWorker {
        hold: RoundHold::new(Arc::clone(&line)),
        moments: line.moments.subscribe(),
        line,
        name,
        turns: Arc::default(),
        is_contended: false,
        is_held: false,
        failures: 0,
        failing_since: None,
        unreachable_at: None,
        stuck: Mutex::default(),
        first: Bytes::new(),
    };
    loop {
        match Box::pin(worker.step()).await {
            Ok(Queue::Empty) => break,
            Ok(Queue::HasRows) => {}
            Err(fault) => worker.pause(fault).await,
        }
    }
    worker.hold.end().await;
}

enum Queue {
    Empty,
    HasRows,
}

struct RoundWorker {
    line: Arc<PeerLine>,
    name: QueueName,
    moments: watch::Receiver<Duration>,
    hold: RoundHold,
    turns: Arc<ChunkTurns>,
    /// Whether the peer has deleted a chunk of a round. Each further round is then held before it is sealed.
    is_contended: bool,
    /// Whether the peer has held the round since before its moment.
    is_held: bool,
    failures: u32,
    /// When the peer has first failed to read a chunk of the round.
    failing_since: Option<Duration>,
    /// [`LineState::contact_ms`](crate::line_state::LineState) when the peer could not be reached for a chunk.
    unreachable_at: Option<u64>,
    /// What this task has reported as its problem.
    stuck: Mutex<Option<String>>,
    /// [`BucketQueue::first`], which tells the rounds apart.
    first: Bytes,
}

/// What the transfers of one pass over a round have come to.
#[derive(Default)]
struct Pass {
    /// The fault that decides what follows.
    fault: Option<RowFault>,
    /// Whether the last entry has left rows to check or to merge.
    can_advance: bool,
}

impl Pass {
    fn add(&mut self, ended: Result<Result<u64, RowFault>, tokio::task::JoinError>) {
        let ended =
            ended.unwrap_or_else(|error| Err(ExchangeFault::Here(error.to_string()).into()));
        match ended {
            Ok(number) => self.can_advance = number != 0,
            Err(fault) if self.goes_on() => self.fault = Some(fault),
            Err(_) => {}
        }
    }

    /// A version that the peer cannot read now says nothing about the others.
    fn goes_on(&self) -> bool {
        matches!(self.fault, None | Some(RowFault::Unavailable(_)))
    }
}

impl RoundWorker {
    fn now(&self) -> Duration {
        self.line.service().clock.monotonic()
    }

    async fn read(&self, after: Bytes) -> Result<RoundAnswer, ExchangeFault> {
        let query = GetRound {
            queue: Some(self.name.clone()),
            after,
        };
        Ok(self.line.service().path.metadata.round(query).await?)
    }

    async fn send(&self, step: Step) -> Result<u64, ExchangeFault> {
        let session = self.line.service().enter().await?;
        match entries::change_rounds(&session, step).await {
            Ok(reply) => Ok(reply.number),
            // Further rows have arrived since the queue was read.
            Err(CommitError::Refused {
                refusal: Refusal::TooSoon,
                ..
            }) => Ok(0),
            Err(error) => Err(error.into()),
        }
    }

    async fn step(&mut self) -> Result<Queue, RowFault> {
        let mut answer = self.read(Bytes::new()).await?;
        let Some(queue) = answer.queue.take() else {
            return Ok(Queue::Empty);
        };
        if std::mem::replace(&mut self.first, queue.first.clone()) != queue.first {
            (self.is_held, self.failing_since) = (false, None);
        }
        let Some(round) = queue.round.clone() else {
            if !self.is_contended {
                self.hold.end().await;
            }
            self.seal(&queue).await?;
            return Ok(Queue::HasRows);
        };
        if answer.awaits_removals {
            self.line.service().clock.sleep(tuning::PULL_LOOK).await;
            return Ok(Queue::HasRows);
        }
        // Later rows may supersede the version that does not arrive, or that does not fit.
        let is_stuck = lock(&self.stuck).is_some();
        if is_stuck && answer.may_seal && !round.followed.is_empty() {
            self.is_held = false;
            self.send(Step::Seal(self.name.clone())).await?;
            return Ok(Queue::HasRows);
        }
        match self.fetch(&queue, &round, answer).await {
            Ok(()) => {
                self.failures = 0;
                self.report(None);
            }
            Err(RowFault::Superseded) => {
                self.is_contended = true;
                self.seal(&queue).await?;
            }
            Err(RowFault::Forgotten) => {
                self.send(Step::Restart(queue.member)).await?;
            }
            Err(fault @ (RowFault::Unavailable(_) | RowFault::Other(_))) => return Err(fault),
        }
        Ok(Queue::HasRows)
    }

    /// Makes all rows of the queue its round, or waits until that may be possible.
    async fn seal(&mut self, queue: &BucketQueue) -> Result<(), ExchangeFault> {
        self.is_held = false;
        let mut is_held = self.is_contended && self.hold.open(queue).await.is_ok();
        if is_held {
            is_held = self.await_moment(self.now()).await;
        }
        self.moments.mark_unchanged();
        if self.read(Bytes::new()).await?.may_seal {
            self.send(Step::Seal(self.name.clone())).await?;
            self.is_held = is_held;
        } else {
            let clock = &self.line.service().clock;
            tokio::select! {
                biased;
                _ = self.moments.changed() => {}
                () = clock.sleep(tuning::RENEW) => {}
            }
        }
        Ok(())
    }

    /// Waits for a moment that was requested at `since` or later. Returns whether one has come in time.
    async fn await_moment(&mut self, since: Duration) -> bool {
        let clock = &self.line.service().clock;
        let moments = &mut self.moments;
        let reached = async { moments.wait_for(|asked| *asked >= since).await.is_ok() };
        tokio::select! {
            biased;
            is_reached = reached => is_reached,
            () = clock.sleep(tuning::MOMENT_PATIENCE) => false,
        }
    }

    /// Fetches the missing chunks of the round, and merges it.
    async fn fetch(
        &mut self,
        queue: &BucketQueue,
        round: &BucketRound,
        first: RoundAnswer,
    ) -> Result<(), RowFault> {
        if first.rows.is_empty() && first.next.is_empty() {
            return Ok(self.merge(round).await?);
        }
        // Attempts would reserve chunks that another peer can send.
        let contact_ms = lock(&self.line.state).contact_ms;
        if !first.rows.is_empty() && self.unreachable_at == Some(contact_ms) {
            self.line.service().clock.sleep(tuning::PULL_WAIT).await;
            return Ok(());
        }
        self.unreachable_at = None;
        let duty = if self.is_held {
            SenderDuty::Holds
        } else {
            SenderDuty::MayHold
        };
        let now = self.now();
        let transfer = Arc::new(RoundTransfer {
            line: Arc::clone(&self.line),
            queue: self.name.clone(),
            turns: Arc::clone(&self.turns),
            domain: first.domain,
            duty,
            failing_for: now.saturating_sub(self.failing_since.unwrap_or(now)),
        });
        // A pass that lasts has got over the last problem.
        let recovery = async {
            self.line
                .service()
                .clock
                .sleep(tuning::PIECE_PATIENCE)
                .await;
            self.report(None);
            std::future::pending::<std::convert::Infallible>().await
        };
        let pass = tokio::select! {
            biased;
            pass = Box::pin(self.pass(&transfer, first)) => pass?,
            never = Box::pin(self.hold.keep(queue, round)) => match never {},
            never = recovery => match never {},
        };
        match pass.fault {
            Some(fault) => Err(fault),
            None if pass.can_advance => Ok(self.advance().await?),
            None => Ok(()),
        }
    }

    async fn pass(
        &self,
        transfer: &Arc<RoundTransfer>,
        mut page: RoundAnswer,
    ) -> Result<Pass, ExchangeFault> {
        let mut pass = Pass {
            fault: None,
            can_advance: true,
        };
        let mut transfers = JoinSet::new();
        loop {
            for row in page.rows {
                while transfers.len() >= tuning::ROWS_AT_ONCE
                    && let Some(ended) = transfers.join_next().await
                {
                    pass.add(ended);
                }
                if pass.goes_on() {
                    transfers.spawn(Arc::clone(transfer).attach(row));
                }
            }
            if page.next.is_empty() || !pass.goes_on() {
                break;
            }
            page = self.read(page.next).await?;
        }
        while let Some(ended) = transfers.join_next().await {
            pass.add(ended);
        }
        Ok(pass)
    }

    /// Merges a round that lacks no chunks.
    async fn merge(&self, round: &BucketRound) -> Result<(), ExchangeFault> {
        self.advance().await?;
        // Too many other rounds are being merged.
        if round.ready == round.last && !round.is_merging {
            self.line.service().clock.sleep(tuning::PULL_LOOK).await;
        }
        Ok(())
    }

    async fn advance(&self) -> Result<(), ExchangeFault> {
        while self.send(Step::Advance(self.name.clone())).await? != 0 {}
        Ok(())
    }

    async fn pause(&mut self, fault: RowFault) {
        self.failures += 1;
        let mut pause = tuning::transfer_retry(self.failures);
        let problem = match fault {
            RowFault::Other(ExchangeFault::Unreachable(_) | ExchangeFault::BelowFloor(_)) => {
                self.unreachable_at = Some(lock(&self.line.state).contact_ms);
                pause = tuning::retry(self.failures);
                None
            }
            RowFault::Unavailable(problem) => {
                self.failing_since = self.failing_since.or(Some(self.now()));
                Some(problem)
            }
            RowFault::Other(fault) if self.name.bucket.is_empty() => Some(format!(
                "the users of {} do not arrive: {fault}",
                self.name.owner
            )),
            RowFault::Other(fault) => Some(format!(
                "the changes of {} do not arrive: {fault}",
                self.name.bucket
            )),
            RowFault::Superseded | RowFault::Forgotten => None,
        };
        if self.failures >= 3 && problem.is_some() {
            self.report(problem.as_deref().map(printable));
        }
        self.line.service().clock.sleep(pause).await;
    }

    fn report(&self, problem: Option<String>) {
        let before = std::mem::replace(&mut *lock(&self.stuck), problem.clone());
        if before.is_none() && problem.is_some() {
            let site = self.line.peer.name.as_str();
            tracing::warn!(site, problem, "a round of another site is tried again");
        }
        let mut state = lock(&self.line.state);
        if problem.is_some() || state.stuck == before {
            state.stuck = problem;
        }
    }
}

impl Drop for RoundWorker {
    fn drop(&mut self) {
        self.report(None);
    }
}
