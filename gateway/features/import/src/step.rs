//! Transfers keys as tasks in the window of the job. One task has all versions of a key, so they keep their order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cairn_data::window::{Load, Task};
use cairn_job_runner::{Repetition, SharedWork, Tally};
use cairn_remote::s3::Store;
use cairn_s3::client::StoredVersion;
use cairn_s3::{BucketName, S3Error, Timestamp};
use cairn_service::access::Entry;

use super::encryption::MissingKeys;
use super::handover::{Handover, Handovers};
use super::later::{Changed, Job};
use super::object::{Moved, Transfer};
use super::record::ImportRecord;
use super::{Cursor, Specification, passing_error};

/// What the tasks of one step share.
pub(super) struct ImportStep {
    pub(super) work: Arc<SharedWork>,
    pub(super) specification: Specification,
    pub(super) store: Store,
    pub(super) to: BucketName,
    pub(super) entry: Entry,
    pub(super) changed: Arc<Changed>,
    /// The handovers at the start of the step.
    pub(super) handovers: Handovers,
    /// Whether the step has stored something that a repetition will not transfer again.
    pub(super) progressed: AtomicBool,
}

impl ImportStep {
    pub(super) fn note_progress(&self) {
        self.progressed.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_progressed(&self) -> bool {
        self.progressed.load(Ordering::Relaxed)
    }

    pub(super) fn transfer(self: &Arc<Self>) -> Transfer<'_> {
        let work = self.work.work();
        Transfer {
            service: work.service,
            origin: work.origin,
            store: &self.store,
            from: &self.specification.bucket,
            to: &self.to,
            entry: self.entry,
            repeats: work.was_interrupted.then_some(work.submitted),
            job: Some(Job {
                submitted: work.submitted,
                changed: &self.changed,
                step: self,
                revisits: work.was_interrupted,
            }),
            creates_keys: self.specification.missing_keys == MissingKeys::Create,
            is_dry_run: work.dry_run.is_some(),
        }
    }

    /// Records that the job may copy objects, and that the clients of a live import see the objects of the source from the start.
    /// A client's write does not need that if the source has versions, because the history of the key is fetched first.
    pub(super) async fn hand_over_at_start(&self, cursor: &Cursor) -> Result<(), S3Error> {
        let Specification { prefix, live, .. } = &self.specification;
        let submitted = self.work.work().submitted;
        let source_ms = cursor.source_began_ms.unwrap_or(u64::MAX);
        let source = self.specification.source_id();
        self.hand_over(Handover::unfinished(&source, prefix, submitted, source_ms))
            .await?;
        if *live && !cursor.has_versions {
            self.hand_over(self.handover(submitted, source_ms)).await?;
        }
        Ok(())
    }

    /// Records that all keys were transferred. What the source has written since the start may have been missed.
    pub(super) async fn hand_over_at_end(&self, cursor: &Cursor) -> Result<(), S3Error> {
        let now = Timestamp::from_millis(self.work.work().service.metadata_time().await?);
        let began_ms = cursor.source_began_ms.unwrap_or(u64::MAX);
        let handover = self.handover(now, began_ms.min(cursor.latest_listed_ms));
        self.hand_over(handover.after_copying(cursor.latest_listed_ms))
            .await
    }

    fn handover(&self, here: Timestamp, source_ms: u64) -> Handover {
        let specification = &self.specification;
        Handover::new(
            &specification.source_id(),
            &specification.prefix,
            here,
            source_ms,
        )
    }

    async fn hand_over(&self, handover: Handover) -> Result<(), S3Error> {
        let service = self.work.work().service;
        match service.bucket(&self.to).await? {
            Some(bucket) => {
                ImportRecord::update(service, &bucket, |record| record.handovers.add(handover))
                    .await
            }
            None => Ok(()),
        }
    }

    /// Transfers the leading keys, up to the end of the step or an error that may pass.
    pub(super) async fn transfer_keys(
        self: &Arc<Self>,
        keys: &[Vec<StoredVersion>],
        cursor: &Cursor,
    ) -> Vec<Moved> {
        let work = self.work.work();
        let moved = work.window.run(
            keys,
            work.admission(),
            |versions| self.task(versions, cursor),
            |moved| passing_error(moved).is_some(),
        );
        moved.await
    }

    fn task(self: &Arc<Self>, versions: &[StoredVersion], cursor: &Cursor) -> Task<Moved> {
        let (step, versions, checks) = (Arc::clone(self), versions.to_vec(), cursor.checks);
        Task::new(load_of(&versions), async move {
            let transfer = step.transfer();
            let moved = if checks {
                transfer.check(&versions).await
            } else {
                transfer.key(&versions).await
            };
            // The transfer has noted each copied version. A key that is tried again notes the rest then.
            if passing_error(&moved).is_none() {
                let rest = Tally {
                    skipped: moved.skipped,
                    changes: Vec::from_iter(transfer.displacement(&versions, &moved)),
                    ..Tally::default()
                };
                let work = step.work.work();
                work.note_finished(&rest, Repetition::CountsAgain);
            }
            moved
        })
    }
}

/// Returns the load of a task that reads these versions one after the other.
pub(super) fn load_of(versions: &[StoredVersion]) -> Load {
    let lengths = versions.iter().map(|version| version.length);
    Load::of_stream(lengths.max().unwrap_or(0))
}
