//! Gives each queue in the inbox of a peer a task, so that one bucket's backlog does not hold up the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_model::limits;
use cairn_wire::metadata::{Inbox, ListQueues, QueueName, QueuesAnswer};
use cairn_world::lock;
use tokio::task::{AbortHandle, JoinSet};

use crate::error::ExchangeFault;
use crate::line::{OwnedBucket, PeerLine};
use crate::{round, tuning};

struct QueueTasks {
    line: Arc<PeerLine>,
    tasks: JoinSet<()>,
    running: BTreeMap<OwnedBucket, AbortHandle>,
    /// The id of the inbox that the tasks work on.
    inbox: bytes::Bytes,
    /// When the waiting rows are counted again.
    next_count: Duration,
}

/// Works on the queues for as long as the future is polled.
pub(crate) async fn run(line: Arc<PeerLine>) {
    let clock = &line.service().clock;
    let mut moments = line.moments.subscribe();
    let mut all = QueueTasks {
        line: Arc::clone(&line),
        tasks: JoinSet::new(),
        running: BTreeMap::new(),
        inbox: bytes::Bytes::new(),
        next_count: Duration::ZERO,
    };
    loop {
        if let Err(error) = all.look().await {
            tracing::debug!(%error, "the rows that wait for their rounds cannot be read now");
        }
        tokio::select! {
            biased;
            Some(_) = all.tasks.join_next() => {}
            _ = moments.changed() => {}
            () = clock.sleep(tuning::RENEW) => {}
        }
    }
}

impl QueueTasks {
    async fn page(
        &self,
        after: Option<QueueName>,
        limit: u32,
    ) -> Result<QueuesAnswer, ExchangeFault> {
        let query = ListQueues {
            member: self.line.peer.member,
            after,
            limit,
        };
        Ok(self.line.service().path.metadata.queues(query).await?)
    }

    async fn look(&mut self) -> Result<(), ExchangeFault> {
        let service = self.line.service();
        let now = service.clock.monotonic();
        let received_ms = lock(&self.line.state).received_ms;
        let inbox = *self.page(None, 0).await?.inbox.unwrap_or_default();
        if self.inbox != inbox.id {
            self.inbox = inbox.id.clone();
            self.running.clear();
            self.tasks.abort_all();
        }
        while self.tasks.try_join_next().is_some() {}
        self.running.retain(|_, task| !task.is_finished());
        self.note_completion(&inbox, received_ms);
        let wanted = inbox.queues.min(tuning::QUEUES_AT_ONCE as u64);
        if inbox.queues > 0 && (wanted > self.running.len() as u64 || now >= self.next_count) {
            self.visit_queues().await?;
            self.next_count = now + tuning::PULL_WAIT;
        }
        Ok(())
    }

    /// Notes up to when all buckets are merged. `received_ms` was read before the inbox.
    fn note_completion(&self, inbox: &Inbox, received_ms: u64) {
        let mut state = lock(&self.line.state);
        if inbox.queues > 0 {
            state.caught_up_ms = state.caught_up_ms.max(inbox.complete_ms);
            return;
        }
        (state.waiting_versions, state.waiting_bytes) = (0, 0);
        // An inbox that was abandoned has not merged what it had received.
        if inbox.latest.is_some() {
            state.caught_up_ms = received_ms;
        }
    }

    /// Starts the missing tasks, and counts what waits.
    async fn visit_queues(&mut self) -> Result<(), ExchangeFault> {
        let (mut rows, mut bytes) = (0_u64, 0_u64);
        let mut after = None;
        loop {
            let page = self.page(after.take(), limits::LIST_KEYS_MAX).await?;
            for queue in page.queues {
                rows = rows.saturating_add(queue.rows);
                bytes = bytes.saturating_add(queue.missing_bytes);
                let name = queue.name.unwrap_or_default();
                let bucket = OwnedBucket {
                    name: name.bucket.clone(),
                    owner: name.owner.clone(),
                };
                let has_room = self.running.len() < tuning::QUEUES_AT_ONCE;
                if has_room && name.inbox == self.inbox && !self.running.contains_key(&bucket) {
                    let task = round::run(Arc::clone(&self.line), name.clone());
                    self.running.insert(bucket, self.tasks.spawn(task));
                }
                after = Some(name);
            }
            if !page.truncated {
                let mut state = lock(&self.line.state);
                (state.waiting_versions, state.waiting_bytes) = (rows, bytes);
                return Ok(());
            }
        }
    }
}
