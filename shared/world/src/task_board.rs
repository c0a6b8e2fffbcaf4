//! What the background tasks of a process are doing, for `cairn admin job list --system`.
//!
//! A loop takes its [`TaskStatus`] from the [`TaskBoard`] when it starts, and reports the outcome of each step. The board
//! is only in memory: a task that is idle must not cause writes.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use cairn_model::limits;

use crate::{Clock, WallMillis, lock};

/// How a step of a task has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// Nothing is left to do for now.
    Idle,
    /// The next step follows soon.
    MoreWork,
    /// The step, or a part of it, has failed for this reason.
    Failed(String),
}

/// The state of a task, and what it has done since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskRecord {
    /// Whether it is in a step, or its last step has left more work.
    pub is_running: bool,
    /// Whether its last step has failed.
    pub is_failing: bool,
    /// The steps that have ended, including those that have failed.
    pub steps: u64,
    /// The steps that have failed.
    pub failures: u64,
    /// When its last step has ended.
    pub last_step: Option<WallMillis>,
    /// Its last error, which stays after it has recovered.
    pub last_error: Option<TaskError>,
}

/// Why a step has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskError {
    /// When the step has ended.
    pub time: WallMillis,
    /// The reason, in at most [`limits::TASK_ERROR_LEN_MAX`] bytes.
    pub message: String,
}

/// The background tasks of a gateway or of a metadata replica.
#[derive(Debug)]
pub struct TaskBoard {
    clock: Arc<dyn Clock>,
    tasks: Mutex<BTreeMap<String, Arc<Mutex<TaskRecord>>>>,
}

impl TaskBoard {
    /// Creates a board without tasks.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            tasks: Mutex::default(),
        }
    }

    /// Lists a task, unless it is listed already. Operators see its name, which is in lower case with hyphens.
    pub fn task(&self, name: &str) -> TaskStatus {
        let mut tasks = lock(&self.tasks);
        TaskStatus {
            clock: Arc::clone(&self.clock),
            record: Arc::clone(tasks.entry(name.to_owned()).or_default()),
        }
    }

    /// Returns all tasks by name.
    pub fn list(&self) -> Vec<(String, TaskRecord)> {
        let tasks = lock(&self.tasks);
        let tasks = tasks.iter();
        tasks
            .map(|(name, record)| (name.clone(), lock(record).clone()))
            .collect()
    }
}

/// The entry of one task on a [`TaskBoard`].
#[derive(Clone, Debug)]
pub struct TaskStatus {
    clock: Arc<dyn Clock>,
    record: Arc<Mutex<TaskRecord>>,
}

impl TaskStatus {
    /// Reports the beginning of a step that may take long.
    pub fn begin(&self) {
        lock(&self.record).is_running = true;
    }

    /// Reports the end of a step.
    pub fn end(&self, outcome: StepOutcome) {
        let time = self.clock.wall();
        let mut record = lock(&self.record);
        record.steps += 1;
        record.last_step = Some(time);
        record.is_running = outcome == StepOutcome::MoreWork;
        record.is_failing = matches!(outcome, StepOutcome::Failed(_));
        if let StepOutcome::Failed(mut message) = outcome {
            message.truncate(message.floor_char_boundary(limits::TASK_ERROR_LEN_MAX));
            record.failures += 1;
            record.last_error = Some(TaskError { time, message });
        }
    }

    /// Reports the end of a step after which the task rests.
    pub fn end_with<T, E: Display>(&self, result: &Result<T, E>) {
        self.end(match result {
            Ok(_) => StepOutcome::Idle,
            Err(error) => StepOutcome::Failed(error.to_string()),
        });
    }

    /// Whether the last step has failed.
    #[must_use]
    pub fn is_failing(&self) -> bool {
        lock(&self.record).is_failing
    }

    /// Forgets all steps, because the task starts over.
    pub fn reset(&self) {
        *lock(&self.record) = TaskRecord::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::real::RealClock;

    fn board() -> TaskBoard {
        TaskBoard::new(Arc::new(RealClock::new()))
    }

    fn only(board: &TaskBoard) -> TaskRecord {
        let [(_, record)] = board.list().try_into().unwrap();
        record
    }

    #[test]
    fn a_task_fails_until_a_step_succeeds_and_keeps_its_last_error() {
        let board = board();
        let task = board.task("trim");
        assert_eq!(only(&board), TaskRecord::default());

        task.end_with(&Err::<(), _>("no quorum"));
        task.begin();
        assert!(only(&board).is_failing, "an attempt is no recovery");

        board.task("trim").end(StepOutcome::MoreWork);
        let record = only(&board);
        assert!(record.is_running && !record.is_failing);
        assert_eq!((record.steps, record.failures), (2, 1));
        assert_eq!(record.last_error.unwrap().message, "no quorum");

        task.end(StepOutcome::Idle);
        assert!(!only(&board).is_running);
        task.reset();
        assert_eq!(only(&board), TaskRecord::default());
    }

    #[test]
    fn a_long_error_is_cut_between_characters() {
        let board = board();
        let long = "€".repeat(limits::TASK_ERROR_LEN_MAX);
        board.task("trim").end(StepOutcome::Failed(long));
        let message = only(&board).last_error.unwrap().message;
        assert_eq!(message, "€".repeat(limits::TASK_ERROR_LEN_MAX / 3));
    }
}
