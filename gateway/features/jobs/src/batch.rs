//! Batch jobs: one operation on many objects.
//!
//! ```text
//!   objects    a prefix of a bucket, or a list ──> items, a page at a time
//!   operation  copy, move, delete, tag, restore, verify ──> an outcome for each item
//! ```
//!
//! The cursor of a step is the place after its last item. A step can be repeated, so each operation recognizes what it
//! has already done. Deletions leave objects alone that were written after the job was submitted.
//!
//! An operation that must not destroy anything before it knows what else succeeds goes over its items in two passes.

mod binding;
mod copy;
mod delete;
mod healing;
mod inventory;
mod manifest;
mod objects;
mod rename;
mod restore;
mod tag;
mod verify;

use std::fmt::Debug;
use std::marker::PhantomData;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::window::{Load, Task};
use cairn_identity::Origin;
use cairn_job_runner::{Effect, HealedVersion, ObjectChange};
use cairn_objects::{BucketName, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_service::access::Listed;
use cairn_service::objects::to_bytes;
use cairn_service::spare_copies::CopyKeeper;
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use self::objects::{Cursor, Item, Objects, Versions};
use super::{Failure, Kind, Prepared, Repetition, Step, Submission, Tally, Work};

/// The items in one batch of an operation that only changes metadata, and of a dry run.
const AT_ONCE: usize = 32;
/// The items that pass through the window before it drains.
const WINDOW_ITEMS: usize = 1_000;
/// How often a step is tried before the objects that it cannot process now count as failures.
const TRIES: u32 = 5;

/// Returns the kinds of batch jobs.
pub(super) fn kinds(keepers: &[Arc<dyn CopyKeeper>]) -> Vec<Arc<dyn Kind>> {
    vec![
        Arc::new(BatchKind::<copy::Specification>(PhantomData)),
        Arc::new(BatchKind::<delete::Specification>(PhantomData)),
        Arc::new(BatchKind::<rename::Specification>(PhantomData)),
        Arc::new(BatchKind::<restore::Specification>(PhantomData)),
        Arc::new(BatchKind::<tag::Specification>(PhantomData)),
        Arc::new(verify::VerifyKind::new(keepers)),
    ]
}

/// The kind of the jobs with the specification `S`.
#[derive(Debug)]
struct BatchKind<S>(PhantomData<fn() -> S>);

/// The specification of a batch job.
#[boxed]
trait Specified: Debug + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The name of the kind.
    const NAME: &'static str;
    /// Whether the job leaves its objects as they are, so that they can be those of a snapshot.
    const ONLY_READS: bool = false;
    /// Whether the job writes, changes or deletes any objects, also others than those that it works on.
    const WRITES: bool = true;
    /// Whether the operation heeds [`Work::dry_run`].
    const HAS_DRY_RUN: bool = false;

    /// Returns which keys the prefix of the job selects.
    fn selects(&self) -> Listed {
        self.objects().listed_as()
    }

    /// Returns the objects that the job works on.
    fn objects(&self) -> &Objects;

    /// Returns them for a change.
    fn objects_mut(&mut self) -> &mut Objects;

    /// Checks and completes what is special about a new job of this kind.
    async fn check(&mut self, _service: &Service, _origin: &Origin) -> Result<(), S3Error> {
        Ok(())
    }

    /// Does a step of the job.
    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error>;
}

#[boxed]
impl<S: Specified> Kind for BatchKind<S> {
    fn name(&self) -> &'static str {
        S::NAME
    }

    fn changes_objects(&self) -> bool {
        S::WRITES
    }

    fn has_dry_run(&self) -> bool {
        S::HAS_DRY_RUN
    }

    async fn warning(&self, service: &Service, prepared: &Submission<'_>) -> Option<String> {
        let specification: S = prepared.read().ok()?;
        let objects = specification.objects();
        if objects.prefix.is_empty() {
            return None;
        }
        let access = objects.access(service, prepared.origin).await.ok()?;
        service
            .prefix_warning(&access, &objects.prefix, specification.selects())
            .await
    }

    async fn prepare(
        &self,
        service: &Service,
        submission: &Submission<'_>,
    ) -> Result<Prepared, S3Error> {
        let mut specification: S = submission.read()?;
        if !S::ONLY_READS {
            BucketName::parse(specification.objects().bucket())?;
        }
        specification.check(service, submission.origin).await?;
        let selected = specification.selects();
        let objects = specification.objects_mut();
        let data = objects.prepare(service, submission.origin).await?;
        // Only a verification of the current objects fetches what a live import has not copied.
        if S::WRITES || objects.versions != Versions::Current {
            let access = objects.access(service, submission.origin).await?;
            service.require_imported(access.bucket(), "the job").await?;
            if S::WRITES && !objects.plain_prefix {
                service
                    .check_prefix(&access, &objects.prefix, selected)
                    .await?;
            }
        }
        Prepared::of(data, &specification)
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let specification: S = work.specification()?;
        specification.step(work).await
    }
}

/// What became of an item.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    /// It was processed. Contains its length.
    Done(u64),
    /// An object was created, replaced, deleted or deliberately kept.
    Changed {
        effect: Effect,
        length: u64,
        /// The key that a copy or a move has written.
        to: Option<ObjectKey>,
    },
    /// It was processed after its lost data was replaced.
    Healed(u64, Box<HealedVersion>),
    /// There was nothing to do.
    Skipped,
    /// It is none of the job's objects, although it has their prefix, or it belongs to the other pass.
    Unrelated,
    /// It could not be processed.
    Failed(S3Error),
}

impl Outcome {
    /// Describes what has happened to the object of the item itself.
    fn of(effect: Effect, length: u64) -> Self {
        Self::Changed {
            effect,
            length,
            to: None,
        }
    }

    /// Describes a copy or a move to the key `to`, at which the object `old` was before.
    fn written(to: &ObjectKey, old: Option<&wire::Object>, length: u64) -> Self {
        Self::Changed {
            effect: old.map_or(Effect::Created, |_| Effect::Replaced),
            length,
            to: Some(to.clone()),
        }
    }
}

impl From<Result<Self, S3Error>> for Outcome {
    fn from(result: Result<Self, S3Error>) -> Self {
        result.unwrap_or_else(Self::Failed)
    }
}

/// An operation on some items.
#[boxed]
trait Operation: Sync {
    /// Returns how many items [`Operation::apply`] gets together.
    fn at_once(&self, _batch: &Batch<'_>) -> usize {
        AT_ONCE
    }

    /// Returns whether each item is processed by itself, so that the cursor can stop between any two items.
    fn has_independent_items(&self) -> bool {
        false
    }

    /// Carries out the operation. Returns the outcomes of the leading items, and at least one. The other items come again.
    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome>;

    /// Returns what interrupted steps have done, if the operation does not meet these items again.
    async fn uncounted(&self, _batch: &Batch<'_>) -> Result<Tally, S3Error> {
        Ok(Tally::default())
    }
}

/// What all items of a job have in common.
struct Batch<'a> {
    work: &'a Work<'a>,
    /// The access to the bucket. It allows nothing by itself: each item is checked.
    access: BucketAccess,
    /// The objects that the job has processed before these items.
    counted: u64,
}

/// An operation whose items take long, and so run as tasks in the window of the job.
#[boxed]
trait ItemOperation: Send + Sync + 'static {
    /// Carries out the operation on one item.
    async fn apply_to(&self, batch: &Batch<'_>, item: &Item) -> Result<Outcome, S3Error>;
}

impl Batch<'_> {
    /// Applies an operation to groups of items in the window. The items of a group are processed in order. Returns the
    /// outcomes of the leading groups.
    async fn in_window(
        &self,
        groups: &[&[Item]],
        operation: Arc<dyn ItemOperation>,
    ) -> Vec<Outcome> {
        let task = |group: &&[Item]| {
            let (shared, operation) = (Arc::clone(self.work.shared), Arc::clone(&operation));
            let (access, counted, items) = (self.access.clone(), self.counted, group.to_vec());
            let lengths = items.iter().map(|item| item.length.unwrap_or(u64::MAX));
            let load = Load::of_stream(lengths.max().unwrap_or(0));
            Task::new(load, async move {
                let work = shared.work();
                let batch = Batch {
                    work: &work,
                    access,
                    counted,
                };
                let mut outcomes = Vec::with_capacity(items.len());
                for item in &items {
                    let outcome = Outcome::from(operation.apply_to(&batch, item).await);
                    batch.note_finished(item, &outcome);
                    outcomes.push(outcome);
                }
                outcomes
            })
        };
        let (window, admission) = (self.work.window, self.work.admission());
        let outcomes = window.run(groups, admission, task, |outcomes| {
            outcomes.iter().any(|one| passing_error(one).is_some())
        });
        outcomes.await.into_iter().flatten().collect()
    }

    /// Counts an item before the cursor has passed it.
    fn note_finished(&self, item: &Item, outcome: &Outcome) {
        let mut tally = Tally::default();
        tally.healed.extend(healed(outcome));
        let (bucket, name) = (&self.access.bucket().name, (&item.key, item.version));
        add(&mut tally, bucket, name, outcome.clone());
        self.work.note_finished(&tally, Repetition::CountsAgain);
    }

    /// Returns the version that an item means, if the job may change it. It may not if the version was written after the
    /// job was submitted.
    async fn old(&self, item: &Item) -> Result<Option<wire::Object>, S3Error> {
        let row = self.row(item).await?;
        Ok(row.filter(|row| Timestamp::from_millis(row.modified_ms) <= self.work.submitted))
    }

    /// Returns the version that an item means. The submitter must not learn anything of it without a decision.
    async fn row(&self, item: &Item) -> Result<Option<wire::Object>, S3Error> {
        let (key, version) = (to_bytes(&item.key), item.version());
        self.work
            .service
            .version_row(&self.access.for_store(), key, version)
            .await
    }
}

/// Does a step of a batch job with one pass.
async fn step(
    work: &Work<'_>,
    objects: &Objects,
    operation: &dyn Operation,
) -> Result<Step, S3Error> {
    let cursor = work.cursor()?.unwrap_or_else(|| objects.begin());
    advance(work, objects, operation, cursor)
        .await?
        .into_step(|cursor| cursor)
}

/// The cursor of a job with two passes. In the first pass it has the form that earlier releases store.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Pass<State> {
    Second { second: Cursor, state: State },
    First(Cursor),
}

/// What a step has done of a pass.
struct Advance {
    tally: Tally,
    /// The place after the last item.
    cursor: Cursor,
    end: End,
}

/// Why a step ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    OfTime,
    Interrupted,
    OfPass,
}

impl Advance {
    /// Ends a step of the last pass. `stored` returns the cursor of the job.
    fn into_step<C: Serialize>(self, stored: impl FnOnce(Cursor) -> C) -> Result<Step, S3Error> {
        match self.end {
            End::OfTime => Step::onward(&stored(self.cursor), self.tally),
            End::Interrupted => Step::interrupted(&stored(self.cursor), self.tally),
            End::OfPass => Ok(Step::done(self.tally)),
        }
    }

    /// Ends a step of the first of two passes. The second pass begins with `state`.
    fn into_first_step(self, objects: &Objects, state: impl Serialize) -> Result<Step, S3Error> {
        if self.end != End::OfPass {
            return self.into_step(|cursor| cursor);
        }
        let second = objects.begin();
        Step::onward(&Pass::Second { second, state }, self.tally)
    }
}

/// Applies an operation to the items from a cursor on, for the time of a step.
async fn advance(
    work: &Work<'_>,
    objects: &Objects,
    operation: &dyn Operation,
    mut cursor: Cursor,
) -> Result<Advance, S3Error> {
    let access = objects.access(work.service, work.origin).await?;
    let mut batch = Batch {
        work,
        access,
        counted: work.counted,
    };
    let mut tally = operation.uncounted(&batch).await?;
    let end = 'pages: loop {
        let page = match objects.page(&batch, &cursor).await {
            Ok(page) => page,
            Err(_) if has_progress(&tally) => break 'pages End::OfTime,
            Err(error) => return Err(error),
        };
        tally.expected = page.expected.or(tally.expected);
        let mut rest = page.items.as_slice();
        while let Some(items) = rest.chunks(operation.at_once(&batch)).next() {
            batch.counted = work.counted + tally.objects;
            let mut outcomes = operation.apply(&batch, items).await;
            rest = rest.get(outcomes.len()..).unwrap_or_default();
            // A repetition of these items would find nothing to heal.
            tally.healed.extend(outcomes.iter().filter_map(healed));
            // If the snapshot is gone, the job fails, and not each of its remaining objects.
            if batch.access.snapshot().is_some()
                && outcomes.iter().any(|one| matches!(one, Outcome::Failed(_)))
            {
                objects.access(work.service, work.origin).await?;
            }
            let trouble = split_at_trouble(work, operation, &mut outcomes);
            let later = items.iter().skip(outcomes.len());
            for (item, outcome) in items.iter().zip(outcomes) {
                add(
                    &mut tally,
                    objects.bucket(),
                    (&item.key, item.version),
                    outcome,
                );
                cursor = item.next.clone();
            }
            if let Some(trouble) = trouble {
                if !has_progress(&tally) {
                    return Err(trouble.error);
                }
                tally
                    .changes
                    .extend(changes(objects, later.zip(trouble.finished)));
                break 'pages End::Interrupted;
            }
            if !work.goes_on().await {
                break 'pages End::OfTime;
            }
        }
        match page.next {
            Some(next) => cursor = next,
            // The next step fails the job, after the counts of this step are stored.
            None if objects.is_gone(&batch).await => break 'pages End::OfTime,
            None => break 'pages End::OfPass,
        }
        if page.items.is_empty() && !work.goes_on().await {
            break 'pages End::OfTime;
        }
    };
    Ok(Advance { tally, cursor, end })
}

/// An error after which some items are repeated.
struct Trouble {
    error: S3Error,
    /// The outcomes of these items, if their repetition cannot tell what they have changed.
    finished: Vec<Outcome>,
}

/// Removes the outcomes of the items that have to be repeated, if there are any.
fn split_at_trouble(
    work: &Work<'_>,
    operation: &dyn Operation,
    outcomes: &mut Vec<Outcome>,
) -> Option<Trouble> {
    if work.troubles >= TRIES {
        return None;
    }
    let mut numbered = outcomes.iter().enumerate();
    let (at, error) = numbered.find_map(|(at, outcome)| Some((at, passing_error(outcome)?)))?;
    let finished = if operation.has_independent_items() && work.dry_run.is_none() {
        outcomes.split_off(at)
    } else {
        outcomes.clear();
        Vec::new()
    };
    Some(Trouble { error, finished })
}

/// Returns only the changes of items whose repetition will count them as objects.
fn changes<'a>(
    objects: &Objects,
    finished: impl Iterator<Item = (&'a Item, Outcome)>,
) -> Vec<ObjectChange> {
    let mut tally = Tally::default();
    for (item, outcome) in finished {
        let name = (&item.key, item.version);
        add(&mut tally, objects.bucket(), name, outcome);
    }
    tally.changes
}

fn has_progress(tally: &Tally) -> bool {
    tally.objects + tally.skipped != 0 || !tally.failures.is_empty() || !tally.healed.is_empty()
}

fn healed(outcome: &Outcome) -> Option<HealedVersion> {
    match outcome {
        Outcome::Healed(_, version) => Some(HealedVersion::clone(version)),
        Outcome::Done(_)
        | Outcome::Changed { .. }
        | Outcome::Skipped
        | Outcome::Unrelated
        | Outcome::Failed(_) => None,
    }
}

/// Returns the error of an item that may succeed later.
fn passing_error(outcome: &Outcome) -> Option<S3Error> {
    match outcome {
        Outcome::Failed(error) if error.status() >= 500 && error.status() != 501 => {
            Some(error.clone())
        }
        _ => None,
    }
}

fn add(
    tally: &mut Tally,
    bucket: &str,
    (key, version): (&ObjectKey, Option<VersionId>),
    outcome: Outcome,
) {
    let version_id = version.map(|id| id.to_string());
    match outcome {
        Outcome::Done(length) | Outcome::Healed(length, _) => {
            tally.objects += 1;
            tally.bytes += length;
        }
        Outcome::Changed { effect, length, to } => {
            if matches!(effect, Effect::Kept(_)) {
                tally.skipped += 1;
            } else {
                tally.objects += 1;
                tally.bytes += length;
            }
            tally.changes.push(ObjectChange {
                bucket: bucket.to_owned(),
                key: key.as_str().to_owned(),
                version_id,
                to: to.map(|to| to.as_str().to_owned()),
                effect,
            });
        }
        Outcome::Skipped => tally.skipped += 1,
        Outcome::Unrelated => {}
        Outcome::Failed(error) => tally.failures.push(Failure {
            bucket: bucket.to_owned(),
            key: key.as_str().to_owned(),
            version_id,
            error,
        }),
    }
}
