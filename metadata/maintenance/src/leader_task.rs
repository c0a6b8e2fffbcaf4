//! The loop that runs every background task of the metadata leader.
//!
//! A task implements [`LeaderTask`]: it does one step and says when the next one is due. The loop runs
//! these steps for as long as this replica leads, starts the task over after an election, and reports their
//! outcomes. To add a task, write a file with its steps and run it in [`super::MaintenanceTasks::run`].
//!
//! ```text
//!  every POLL ──> leadership changed? start_over ──> does this replica lead, and is a step due? ──> step
//! ```

use std::sync::Arc;
use std::time::Duration;

use cairn_model::DiskId;
use cairn_rpc::MetadataError;
use cairn_world::{StepOutcome, TaskStatus};
use tokio::sync::watch;

use crate::replica::Replica;

/// Background work that only the metadata leader does.
#[expect(
    async_fn_in_trait,
    reason = "the futures are only used with known task types"
)]
pub trait LeaderTask {
    /// The name under which `cairn admin job list --system` shows the task.
    const ID: &'static str;
    /// The name of the task in log lines, with its article.
    const NAME: &'static str;
    /// Longest pause of the loop, unless the process is [idle](cairn_world::idle). A task with nothing to do returns it from
    /// [`LeaderTask::step`]. A task that waits for something other than an entry or a report also notes activity.
    const POLL: Duration;
    /// Time from the start of a step that failed to the next one.
    const RETRY: Duration = Self::POLL;
    /// Whether the task runs on every replica, so that elections do not concern it.
    const ON_EVERY_REPLICA: bool = false;
    /// Whether the task keeps its findings while this replica does not lead. A leader that hangs gives
    /// way to another voter, and may lead again in the same term if none was elected.
    const SURVIVES_PAUSE: bool = false;

    /// Drops everything that was found under the last leadership.
    fn start_over(&mut self);

    /// Does one step. Returns the time from its start to the next one; a time of at most
    /// [`LeaderTask::POLL`] is a pause after the step instead.
    async fn step(&mut self) -> Result<Duration, StepError>;

    /// Returns why a part of the work has to wait although the last step has succeeded, such as for a single disk.
    fn obstacle(&self) -> Option<String> {
        None
    }

    /// Logs the failure of a step. Returns the time to the next one.
    fn failed(&mut self, error: StepError) -> Duration {
        tracing::warn!(%error, "{} failed, it will be tried again", Self::NAME);
        Self::RETRY
    }
}

/// Why a step failed.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// A later attempt may succeed.
    #[error("{0}")]
    Failed(String),
    /// A disk did not answer in time.
    #[error("disk {0} does not answer")]
    DiskHangs(DiskId),
    /// Every attempt fails until an operator acts.
    #[error("{0}")]
    NeedsOperator(String),
}

impl From<MetadataError> for StepError {
    fn from(error: MetadataError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<std::io::Error> for StepError {
    fn from(error: std::io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

/// A task and its schedule.
pub struct Runner<T> {
    metadata: Arc<dyn Replica>,
    task: T,
    status: TaskStatus,
    /// The term of the leadership that the task works for.
    term: Option<u64>,
    /// When the next step may begin.
    due: Duration,
}

impl<T: LeaderTask> Runner<T> {
    /// Creates the schedule of a task, whose first step is due at once.
    pub fn new(metadata: Arc<dyn Replica>, task: T) -> Self {
        Self {
            status: metadata.tasks().task(T::ID),
            metadata,
            task,
            term: None,
            due: Duration::ZERO,
        }
    }

    /// Runs the task until `stop` turns true.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        loop {
            let pause = self.tick().await;
            let clock = self.metadata.clock();
            let next = if pause < T::POLL {
                clock.note_activity();
                clock.sleep(pause)
            } else {
                clock.next_round(pause)
            };
            tokio::select! {
                () = next => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
        }
    }

    /// Does the next step if it is due. Returns the pause before the next call.
    pub async fn tick(&mut self) -> Duration {
        let now = self.metadata.clock().monotonic();
        let term = self.metadata.leadership();
        let is_pause = term.is_none() && T::SURVIVES_PAUSE;
        if term != self.term && !is_pause && !T::ON_EVERY_REPLICA {
            self.term = term;
            self.task.start_over();
            self.status.reset();
        }
        if term.is_none() && !T::ON_EVERY_REPLICA {
            return T::POLL;
        }
        if self.status.is_failing() {
            self.metadata.clock().note_activity();
        }
        if now < self.due {
            return T::POLL;
        }
        self.status.begin();
        let next = match self.task.step().await {
            Ok(next) => {
                self.status.end(match self.task.obstacle() {
                    Some(obstacle) => StepOutcome::Failed(obstacle),
                    None if next < T::POLL => StepOutcome::MoreWork,
                    None => StepOutcome::Idle,
                });
                next
            }
            Err(error) => {
                self.status.end(StepOutcome::Failed(error.to_string()));
                self.task.failed(error)
            }
        };
        if next > T::POLL {
            self.due = now + next;
        }
        next.min(T::POLL)
    }
}
