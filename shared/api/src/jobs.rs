//! Jobs, their dry runs, and the background tasks.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::states::JobState;

/// Submits a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewJob {
    /// `copy`, `move`, `delete`, `tag`, `restore` or `verify`, and the other kinds that the manual lists.
    pub kind: String,
    /// The name. Without one, the job gets a unique name. With the name of an unfinished import or comparison of the same
    /// objects, the request only gives that job new keys for its source.
    pub name: Option<String>,
    /// What the job is to do. The form depends on the kind.
    #[schema(value_type = Object)]
    pub specification: Value,
    /// The percentage of the time in which the job works.
    #[serde(default, deserialize_with = "crate::typed::percent")]
    pub share: Option<u32>,
    /// Where the list of failures is written.
    pub report: Option<ReportDestination>,
}

/// The beginning of the names of the reports that a job writes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReportDestination {
    /// The bucket.
    pub bucket: String,
    /// The prefix of the keys.
    #[serde(default)]
    pub prefix: String,
}

/// A job and its progress.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Job {
    /// The name.
    pub name: String,
    /// The kind.
    pub kind: String,
    /// `waiting`, `running`, `resting`, `pausing`, `paused`, `cancelled`, `done` or `failed`.
    #[schema(value_type = String)]
    pub status: JobState,
    /// The bucket that the job works on, if there is one. For a copy or a fork, this is the source.
    #[serde(default)]
    pub bucket: Option<String>,
    /// The gateway that works on the job.
    #[schema(required)]
    pub gateway: Option<String>,
    /// The ARN of the submitter.
    #[schema(required)]
    pub submitter: Option<String>,
    /// What the job is to do. The form depends on the kind.
    pub specification: Value,
    /// When the job was submitted.
    #[schema(required, format = DateTime)]
    pub submitted: Option<String>,
    /// When its last step was stored.
    #[schema(required, format = DateTime)]
    pub changed: Option<String>,
    /// When the job ended.
    #[schema(required, format = DateTime)]
    pub ended: Option<String>,
    /// When a resting job continues.
    #[schema(required, format = DateTime)]
    pub rests_until: Option<String>,
    /// The objects that were processed.
    pub objects: u64,
    /// The length of these objects.
    pub bytes: u64,
    /// The objects that were left as they are.
    pub skipped: u64,
    /// The objects for which the job has failed.
    pub failures: u64,
    /// The objects or versions that the job has deleted. Earlier releases do not count them.
    #[serde(default)]
    pub deleted: Option<u64>,
    /// The objects that the job has replaced. Earlier releases do not count them.
    #[serde(default)]
    pub replaced: Option<u64>,
    /// Whether the job was interrupted, so that it may have changed more objects than it has counted.
    #[serde(default)]
    pub undercounted: bool,
    /// The skipped objects that were kept because a change could have done harm. The report has the reasons.
    #[serde(default)]
    pub kept: u64,
    /// The versions whose lost data `verify` with `repair` has replaced. The report lists them.
    #[serde(default)]
    pub healed: u64,
    /// The objects that the job will have looked at in the end, if this is known.
    #[schema(required)]
    pub expected: Option<u64>,
    /// The bytes of shards that `repair` or `data-movement` has yet to write.
    #[schema(required)]
    pub bytes_left: Option<u64>,
    /// The expected time for these bytes.
    #[schema(required)]
    pub seconds_left: Option<u64>,
    /// The objects that the job looks at in a second.
    pub objects_per_second: f64,
    /// The bytes that the job processes in a second.
    pub bytes_per_second: f64,
    /// Why the job has failed or makes no progress.
    #[schema(required)]
    pub problem: Option<String>,
    /// The objects to which the job has written its report.
    pub reports: Vec<String>,
    /// What else the kind reports about the progress or the result, or null.
    #[serde(default)]
    pub details: Value,
    /// Only in the response to a submission: what the submitter may not have intended, such as a prefix that matches nothing,
    /// or a fork that lacks the policy of its bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub warning: Option<String>,
}

/// The jobs that the caller may see, the newest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct JobList {
    /// The jobs.
    pub jobs: Vec<Job>,
    /// The background tasks. Only with `system=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub tasks: Option<Vec<Task>>,
}

/// A background task. Unlike a job, it cannot be paused.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Task {
    /// The name.
    pub name: String,
    /// Which process does the task.
    pub runs_on: TaskPlace,
    /// What the task is doing.
    pub status: TaskStatus,
    /// How much is done.
    pub done: u64,
    /// How much there is to do, if this is known.
    #[schema(required)]
    pub total: Option<u64>,
    /// What `done` and `total` count.
    pub unit: String,
    /// How often the task has failed.
    pub failures: u64,
    /// The time of the last step.
    #[schema(required)]
    pub last_step: Option<String>,
    /// The last error. It stays after the task has recovered.
    #[schema(required)]
    pub last_error: Option<String>,
    /// The time of the last error.
    #[schema(required)]
    pub last_error_time: Option<String>,
}

/// Which process does a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum TaskPlace {
    /// The metadata leader.
    Leader,
    /// The gateway that responds. Every other gateway has such a task too.
    Gateway,
    /// One gateway at a time, for the whole cluster.
    Cluster,
}

impl TaskPlace {
    /// Returns the name that people and programs see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Gateway => "gateway",
            Self::Cluster => "cluster",
        }
    }
}

/// What a task is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum TaskStatus {
    /// The task is working.
    Running,
    /// The task has nothing to do for a while.
    Resting,
    /// The last step has failed.
    Failing,
    /// The process does not report its tasks.
    Unknown,
}

impl TaskStatus {
    /// Returns the name that people and programs see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Resting => "resting",
            Self::Failing => "failing",
            Self::Unknown => "unknown",
        }
    }
}

/// Asks `POST /v1/dry-runs` for the next page of what a job would do. The request changes nothing, and needs the
/// permissions of the job. Repeat the request with `after` until `next` is null.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DryRun {
    /// `restore`, `delete`, `copy`, `move` or `import`.
    pub kind: String,
    /// The specification with which the job would be submitted. It is the same for all pages.
    #[schema(value_type = Object)]
    pub specification: Value,
    /// `next` of the previous page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

/// A part of what a job would do. A page can have no changes although more pages follow.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DryRunPage {
    /// The changes, followed by the failures.
    pub changes: Vec<PlannedChange>,
    /// The counts of this page and of all earlier pages.
    pub totals: PlannedTotals,
    /// What to send as `after` to get the next page. It is null in the last page.
    #[schema(required)]
    pub next: Option<String>,
    /// Only in the first page: the warning that the submission would get.
    #[schema(required)]
    pub warning: Option<String>,
}

/// What a job would do with an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedChange {
    /// The change.
    pub action: PlannedAction,
    /// The key of the object. For a copy or a move, this is the source.
    pub key: String,
    /// The version, if the job works on single versions.
    #[schema(required)]
    pub version_id: Option<String>,
    /// The key that a copy or a move would create or replace.
    #[schema(required)]
    pub to: Option<String>,
    /// Why the object would be kept, or why the job would fail for it.
    #[schema(required)]
    pub reason: Option<String>,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PlannedAction {
    /// An object is written where none exists.
    Create,
    /// An existing object is replaced.
    Replace,
    /// The object or version is deleted.
    Delete,
    /// The object stays, because the change could do harm.
    Keep,
    /// The job fails for the object. A restore then deletes nothing.
    Fail,
}

impl PlannedAction {
    /// Returns the name that people and programs see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Replace => "replace",
            Self::Delete => "delete",
            Self::Keep => "keep",
            Self::Fail => "fail",
        }
    }
}

/// How many changes of each kind a job would make.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedTotals {
    /// The objects that would be written where none exists.
    pub created: u64,
    /// The objects that would be replaced.
    pub replaced: u64,
    /// The objects or versions that would be deleted.
    pub deleted: u64,
    /// The objects that would stay because a change could do harm.
    pub kept: u64,
    /// The objects for which the job would fail.
    pub failed: u64,
}

impl PlannedTotals {
    /// Counts a change.
    pub fn add(&mut self, action: PlannedAction) {
        let count = match action {
            PlannedAction::Create => &mut self.created,
            PlannedAction::Replace => &mut self.replaced,
            PlannedAction::Delete => &mut self.deleted,
            PlannedAction::Keep => &mut self.kept,
            PlannedAction::Fail => &mut self.failed,
        };
        *count = count.saturating_add(1);
    }
}
