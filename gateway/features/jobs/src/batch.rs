//! Batch jobs: one operation on many objects.
//!
//! ```text
//!   objects    a prefix of a bucket, or a list ──> items, a page at a time
//!   operation  copy, move, delete, tag, restore, verify ──> an outcome for each item
//! ```
//!
//! The cursor of a step is the place after its last item. A step can be repeated, so each operation recognizes what it
//! has already done. Deletions leave objects alone that were written after the job was submitted.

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

use async_trait::async_trait;
use cairn_identity::Origin;
use cairn_job_runner::HealedVersion;
use cairn_objects::{BucketName, S3Error, Timestamp};
use cairn_service::objects::to_bytes;
use cairn_service::spare_copies::CopyKeeper;
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::objects::{Item, Objects};
use super::{Failure, Kind, Prepared, Step, Submission, Tally, Work};

/// The items on which a job works at the same time.
const AT_ONCE: usize = 32;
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
#[async_trait]
trait Specified: Operation + Debug + Serialize + DeserializeOwned + Send + 'static {
    /// The name of the kind.
    const NAME: &'static str;
    /// Whether the job leaves its objects as they are, so that they can be those of a snapshot.
    const ONLY_READS: bool = false;
    /// Whether the job writes, changes or deletes any objects, also others than those that it works on.
    const WRITES: bool = true;

    /// Returns the objects that the job works on.
    fn objects(&self) -> &Objects;

    /// Returns them for a change.
    fn objects_mut(&mut self) -> &mut Objects;

    /// Checks and completes what is special about a new job of this kind.
    async fn check(&mut self, _service: &Service, _origin: &Origin) -> Result<(), S3Error> {
        Ok(())
    }

    /// Does a step of the job.
    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        step(work, self.objects(), self).await
    }
}

#[async_trait]
impl<S: Specified> Kind for BatchKind<S> {
    fn name(&self) -> &'static str {
        S::NAME
    }

    fn changes_objects(&self) -> bool {
        S::WRITES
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
        let data = specification
            .objects_mut()
            .prepare(service, submission.origin);
        Prepared::of(data.await?, &specification)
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
    /// It was processed after its lost data was replaced.
    Healed(u64, Box<HealedVersion>),
    /// There was nothing to do.
    Skipped,
    /// It is none of the job's objects, although it has their prefix.
    Unrelated,
    /// It could not be processed.
    Failed(S3Error),
}

impl From<Result<Self, S3Error>> for Outcome {
    fn from(result: Result<Self, S3Error>) -> Self {
        result.unwrap_or_else(Self::Failed)
    }
}

/// An operation on some items.
#[async_trait]
trait Operation: Sync {
    /// Returns how many items [`Operation::apply`] gets together.
    fn at_once(&self, _batch: &Batch<'_>) -> usize {
        AT_ONCE
    }

    /// Carries out the operation. Returns one outcome for each item.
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

impl Batch<'_> {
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

/// Does a step of a batch job.
async fn step(
    work: &Work<'_>,
    objects: &Objects,
    operation: &dyn Operation,
) -> Result<Step, S3Error> {
    let access = objects.access(work.service, work.origin).await?;
    let mut batch = Batch {
        work,
        access,
        counted: work.counted,
    };
    let mut cursor = match work.cursor()? {
        Some(cursor) => cursor,
        None => objects.begin(),
    };
    let mut tally = operation.uncounted(&batch).await?;
    loop {
        let page = match objects.page(&batch, &cursor).await {
            Ok(page) => page,
            Err(_) if has_progress(&tally) => return Step::onward(&cursor, tally),
            Err(error) => return Err(error),
        };
        tally.expected = page.expected.or(tally.expected);
        for items in page.items.chunks(operation.at_once(&batch)) {
            batch.counted = work.counted + tally.objects;
            let outcomes = operation.apply(&batch, items).await;
            // A repetition of these items would find nothing to heal.
            tally.healed.extend(outcomes.iter().filter_map(healed));
            // If the snapshot is gone, the job fails, and not each of its remaining objects.
            if batch.access.snapshot().is_some()
                && outcomes.iter().any(|one| matches!(one, Outcome::Failed(_)))
            {
                objects.access(work.service, work.origin).await?;
            }
            if work.troubles < TRIES
                && let Some(error) = outcomes.iter().find_map(passing_error)
            {
                return if has_progress(&tally) {
                    Step::interrupted(&cursor, tally)
                } else {
                    Err(error)
                };
            }
            add(&mut tally, objects.bucket(), items, outcomes);
            if let Some(last) = items.last() {
                cursor = last.next.clone();
            }
            if !work.goes_on().await {
                return Step::onward(&cursor, tally);
            }
        }
        match page.next {
            Some(next) => cursor = next,
            None => return Ok(Step::done(tally)),
        }
        if page.items.is_empty() && !work.goes_on().await {
            return Step::onward(&cursor, tally);
        }
    }
}

fn has_progress(tally: &Tally) -> bool {
    tally.objects + tally.skipped != 0 || !tally.failures.is_empty() || !tally.healed.is_empty()
}

fn healed(outcome: &Outcome) -> Option<HealedVersion> {
    match outcome {
        Outcome::Healed(_, version) => Some(HealedVersion::clone(version)),
        Outcome::Done(_) | Outcome::Skipped | Outcome::Unrelated | Outcome::Failed(_) => None,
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

fn add(tally: &mut Tally, bucket: &str, items: &[Item], outcomes: Vec<Outcome>) {
    for (item, outcome) in items.iter().zip(outcomes) {
        match outcome {
            Outcome::Done(length) | Outcome::Healed(length, _) => {
                tally.objects += 1;
                tally.bytes += length;
            }
            Outcome::Skipped => tally.skipped += 1,
            Outcome::Unrelated => {}
            Outcome::Failed(error) => tally.failures.push(Failure {
                bucket: bucket.to_owned(),
                key: item.key.as_str().to_owned(),
                version_id: item.version.map(|id| id.to_string()),
                error,
            }),
        }
    }
}
