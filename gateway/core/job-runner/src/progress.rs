//! The documents in the row of a job: what was submitted, and how far it is.

use bytes::Bytes;
use cairn_objects::{Code, S3Error};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::finished::{Finished, HighWaterMark};
use super::kind::{Effect, Interim, Next, Step, Tally};
use super::submitter::{KeyRule, Submitter};

/// What is stored when a job is submitted, and never changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Order {
    /// The specification, which belongs to the kind of the job.
    pub(super) specification: Value,
    /// The submitter of the job. A permanent job has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) submitter: Option<Submitter>,
    /// The part of the time in which the job works, in percent, if it is not that of its kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) share: Option<u32>,
    /// Where the list of failures is written when the job ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) report: Option<Destination>,
}

/// The beginning of the names of objects that a job writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Destination {
    /// The bucket.
    pub bucket: String,
    /// The prefix of the keys.
    #[serde(default)]
    pub prefix: String,
}

/// How well the counts of a job describe what it has changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Accuracy {
    /// Deletions and replacements were not counted, as in earlier releases.
    #[default]
    Unknown,
    /// All changes were counted.
    Exact,
    /// A step ended before it was counted. Its repetition finds the changes done, and cannot count them either.
    LowerBound,
}

/// The promise of a gateway to store the progress every few seconds for as long as its session holds the job.
///
/// Earlier releases store less often. They drop the heartbeat, and hold the job in another session until then.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Heartbeat {
    pub(super) session: u64,
    /// When the progress was stored, by the clock of the gateway.
    pub(super) wall_ms: u64,
}

/// How far a job is. Each step replaces it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Progress {
    /// Where the next step begins.
    pub(super) cursor: Value,
    pub(super) objects: u64,
    pub(super) bytes: u64,
    pub(super) skipped: u64,
    pub(super) failures: u64,
    pub(super) healed: u64,
    pub(super) deleted: u64,
    pub(super) replaced: u64,
    pub(super) kept: u64,
    /// The highest counts that a step has reached, including the items behind its cursor.
    pub(super) reached: HighWaterMark,
    pub(super) accuracy: Accuracy,
    pub(super) expected: Option<u64>,
    /// The rates of the last seconds.
    pub(super) objects_per_second: f64,
    pub(super) bytes_per_second: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) heartbeat: Option<Heartbeat>,
    /// How long the running step has finished no item, once that is worth a notice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stalled_seconds: Option<u64>,
    /// The length of the stored part of the report.
    pub(super) report: u64,
    /// The objects to which earlier parts of the report were written.
    pub(super) report_objects: u32,
    /// Why the job has failed, or why its last step has to be repeated.
    pub(super) problem: Option<String>,
    /// The details of the last interim result.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(super) details: Value,
    /// Whether a part of the next step may have been done already.
    pub(super) is_partial: bool,
    /// Whether `is_partial` was true for any step of this pass.
    pub(super) was_interrupted: bool,
    /// Whether this was stored before the end of a step, so that later changes of that step are not counted.
    pub(super) is_interim: bool,
    /// The job with overlapping keys that has to stop first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) waits_for: Option<String>,
    /// Whether the data of the job is still being stored. No gateway can work on it before.
    pub(super) is_incomplete: bool,
    /// Whether the last step was done, and only the end of the job has to be noted.
    pub(super) is_complete: bool,
    /// Whether the last pass of a permanent job has ended. The next step begins to count again.
    pub(super) has_rested: bool,
    /// Which access keys of the submitter let the job work.
    pub(super) keys: KeyRule,
}

impl Progress {
    /// Adds what a step has done, apart from the report.
    pub(super) fn add(&mut self, step: &Step) {
        let tally = &step.tally;
        self.objects += tally.objects;
        self.bytes += tally.bytes;
        self.skipped += tally.skipped;
        self.failures += u64::try_from(tally.failures.len()).unwrap_or(u64::MAX);
        self.healed += tally.healed.len() as u64;
        self.deleted += tally.count(|effect| *effect == Effect::Deleted);
        self.replaced += tally.count(|effect| *effect == Effect::Replaced);
        self.kept += tally.count(|effect| matches!(effect, Effect::Kept(_)));
        self.expected = tally.expected.or(self.expected);
        self.problem = None;
        match &step.next {
            Next::Continue(cursor) => self.cursor.clone_from(cursor),
            Next::Rest { cursor, .. } => {
                self.cursor.clone_from(cursor);
                self.has_rested = true;
                self.reached = HighWaterMark::default();
            }
            Next::Done => {
                self.is_complete = true;
                self.reached = HighWaterMark::default();
            }
        }
    }

    /// Returns the counts that the job shows.
    pub(super) fn shown(&self) -> HighWaterMark {
        self.reached
            .raised_to(self.counts_with(&Finished::default()))
    }

    fn counts_with(&self, finished: &Finished) -> HighWaterMark {
        let objects = self.objects + finished.objects;
        HighWaterMark {
            objects,
            bytes: self.bytes + finished.bytes,
            looked_at: objects + self.skipped + finished.skipped,
        }
    }

    /// Raises the shown counts by what the current step has finished. The step itself is added afterwards.
    pub(super) fn reach(&mut self, finished: &Finished) {
        // The counts of an `Interim` can fall, and must leave no mark.
        if !finished.is_empty() {
            self.reached = self.reached.raised_to(self.counts_with(finished));
        }
    }

    /// Keeps what a step without a result has finished.
    pub(super) fn interrupt(&mut self, finished: &Finished) {
        self.reach(finished);
        self.objects += finished.omitted_objects;
        self.bytes += finished.omitted_bytes;
        self.deleted += finished.deleted;
        self.replaced += finished.replaced;
        self.is_partial = true;
    }

    /// Returns what is stored while a step is running, which has finished these items.
    pub(super) fn during_step(&self, finished: &Finished) -> Self {
        let mut progress = self.clone();
        progress.interrupt(finished);
        progress.is_interim = true;
        progress
    }

    /// Notes that a step may have made changes which are not counted.
    pub(super) fn lose_step(&mut self) {
        if self.accuracy == Accuracy::Exact {
            self.accuracy = Accuracy::LowerBound;
        }
    }

    /// Adds an interim result, and returns what was done since the last one.
    pub(super) fn add_interim(&mut self, interim: Interim) -> Tally {
        let tally = Tally {
            objects: interim.objects.saturating_sub(self.objects),
            bytes: interim.new_bytes,
            ..Tally::default()
        };
        self.objects = interim.objects;
        self.expected = interim.expected;
        self.bytes += interim.new_bytes;
        self.details = interim.details;
        self.problem = interim.problem;
        tally
    }

    /// Begins the next pass of a permanent job.
    pub(super) fn begin_pass(&mut self) {
        *self = Self {
            cursor: self.cursor.take(),
            keys: self.keys,
            ..Self::default()
        };
    }
}

/// Reads a document from the row of a job. An empty one has the default values.
///
/// # Errors
/// `InvalidArgument` if a newer release has written it.
pub(super) fn read<T: DeserializeOwned + Default>(document: &Bytes) -> Result<T, S3Error> {
    if document.is_empty() {
        return Ok(T::default());
    }
    serde_json::from_slice(document).map_err(|error| {
        let message = format!("this release cannot read the job: {error}");
        S3Error::because(Code::InvalidArgument, message)
    })
}

/// Converts a document for the row of a job.
///
/// # Errors
/// `InternalError` if it has no JSON form, which is a bug.
pub(super) fn write(document: &impl Serialize) -> Result<Bytes, S3Error> {
    let written = serde_json::to_vec(document).map_err(|error| {
        tracing::error!(%error, "a document of a job cannot be stored");
        S3Error::new(Code::InternalError)
    });
    written.map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::finished::Repetition;

    fn step(objects: u64, next: Next) -> Step {
        let tally = Tally {
            objects,
            ..Tally::default()
        };
        Step {
            next,
            tally,
            is_partial: false,
        }
    }

    #[test]
    fn the_items_of_an_interrupted_step_are_shown_and_counted_once() {
        // The job has ten items. The interrupted step finishes six, and two further steps complete the job.
        for (repetition, rest) in [(Repetition::CountsAgain, 9), (Repetition::Omits, 3)] {
            let mut finished = Finished::default();
            finished.add(&Tally::processed(6, 0), repetition);
            let stored = write(&Progress::default().during_step(&finished)).unwrap();
            let mut progress: Progress = read(&stored).unwrap();
            assert_eq!(progress.shown().objects, 6);
            progress.add(&step(1, Next::Continue(json!("a"))));
            assert!((6..=7).contains(&progress.shown().objects));
            progress.add(&step(rest, Next::Done));
            assert_eq!(progress.shown().objects, 10);
        }
    }

    #[test]
    fn steps_add_up_until_a_pass_ends() {
        let mut progress = Progress::default();
        progress.add(&step(10, Next::Continue(json!("a"))));
        progress.add(&step(10, Next::Continue(json!("b"))));
        assert_eq!((progress.objects, &progress.cursor), (20, &json!("b")));
        let stored: Progress = read(&write(&progress).unwrap()).unwrap();
        assert_eq!(stored.cursor, json!("b"));
        let until = cairn_objects::Timestamp::from_millis(5);
        let rest = Next::Rest {
            cursor: json!("c"),
            until,
        };
        progress.add(&step(1, rest));
        assert!(progress.has_rested);
        progress.begin_pass();
        assert_eq!((progress.objects, &progress.cursor), (0, &json!("c")));
        assert!(!progress.has_rested);
    }
}
