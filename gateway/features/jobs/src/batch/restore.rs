//! Restores objects as they were at a point in time or in a snapshot, as [`Service::restore_bucket`] does.

use cairn_boxed::boxed;
use cairn_identity::Origin;
use cairn_job_runner::Effect;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::access::Listed;
use cairn_service::buckets::{RestoreBucket, RestoreCursor, RestorePoint, Restored};
use cairn_service::past::IfIncomplete;
use cairn_service::{BucketAccess, Service};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::objects::{Item, Objects, Versions};
use super::{
    Batch, Operation, Outcome, Pass, Specified, TRIES, add, advance, has_progress, passing_error,
};
use crate::{Step, Tally, Work};

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    /// The point in time, in RFC 3339. A time without a fraction stands for the end of its second.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    to: String,
    /// The name of a snapshot of the bucket, instead of a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    snapshot: Option<String>,
    /// Whether the remaining versions are restored although versions from that time may be gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    allow_incomplete: bool,
}

/// The cursor of a job for a prefix.
#[derive(Debug, Default, Serialize, Deserialize)]
struct After {
    /// The key up to which an earlier release has restored the objects. This release leaves it empty, so that an earlier
    /// one that takes the job over begins again.
    after: String,
    #[serde(default)]
    restore: Option<RestoreCursor>,
}

impl After {
    fn of(cursor: RestoreCursor) -> Self {
        Self {
            after: String::new(),
            restore: Some(cursor),
        }
    }
}

fn invalid(message: &'static str) -> S3Error {
    S3Error::because(Code::InvalidArgument, message)
}

impl Specification {
    fn time(&self) -> Result<Timestamp, S3Error> {
        let time = Timestamp::from_rfc3339(self.to.trim());
        let time = time
            .ok_or_else(|| invalid("the time must be in RFC 3339, such as 2026-12-22T16:25:03Z"))?;
        Ok(if self.to.contains('.') {
            time
        } else {
            Timestamp::from_millis(time.millis().saturating_add(999))
        })
    }

    async fn restoration(
        &self,
        work: &Work<'_>,
        access: &BucketAccess,
    ) -> Result<RestoreBucket<'_>, S3Error> {
        let prefix = &self.objects.prefix;
        let to = match &self.snapshot {
            None => RestorePoint::Time(self.time()?),
            Some(name) => {
                let id = work.service.snapshot_id(access, name, prefix).await?;
                self.objects.check_snapshot(&id)?;
                RestorePoint::Snapshot(id)
            }
        };
        Ok(RestoreBucket {
            to,
            began: work.submitted,
            prefix,
            dry_run: work.dry_run.is_some(),
        })
    }

    /// Refuses a restoration while another one works on its objects. Each would keep the changes of the other.
    async fn check_alone(&self, service: &Service) -> Result<(), S3Error> {
        let own = &self.objects;
        for (name, specification) in cairn_job_runner::open_of_kind(service, Self::NAME).await? {
            if let Ok(Self { objects: other, .. }) = Self::deserialize(specification)
                && other.bucket() == own.bucket()
                && (other.prefix.starts_with(&own.prefix) || own.prefix.starts_with(&other.prefix))
            {
                let message = format!(
                    "the job {name} still restores these objects: wait for it, or cancel it"
                );
                return Err(S3Error::because(Code::OperationAborted, message));
            }
        }
        Ok(())
    }

    /// Restores all objects with a prefix.
    async fn restore_all(
        &self,
        work: &Work<'_>,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
    ) -> Result<Step, S3Error> {
        let stored: After = work.cursor()?.unwrap_or_default();
        let earlier = || RestoreCursor::after_key(stored.after, work.failed > 0);
        let mut cursor = stored.restore.unwrap_or_else(earlier);
        let mut tally = Tally::default();
        let error = loop {
            let page = match work
                .service
                .restore_bucket(access, restore, cursor.clone())
                .await
            {
                Ok(page) => page,
                Err(error) => break error,
            };
            let outcomes = page
                .keys
                .into_iter()
                .map(|(key, restored)| (key, outcome(restored)));
            let outcomes: Vec<_> = outcomes.collect();
            let passing = outcomes
                .iter()
                .find_map(|(_, outcome)| passing_error(outcome));
            let passing = passing.filter(|_| work.troubles < TRIES);
            for (key, outcome) in outcomes {
                // A repetition of the page meets all objects again, except those that have changed now.
                if passing.is_none() || !restore.dry_run && is_change(&outcome) {
                    add(&mut tally, self.objects.bucket(), (&key, None), outcome);
                }
            }
            match (passing, page.next) {
                (Some(error), _) => break error,
                (None, Some(next)) => cursor = next,
                (None, None) => return Ok(Step::done(tally)),
            }
            // One page is enough for a response.
            if restore.dry_run || !work.goes_on().await {
                return Step::onward(&After::of(cursor), tally);
            }
        };
        if has_progress(&tally) {
            Step::interrupted(&After::of(cursor), tally)
        } else {
            Err(error)
        }
    }

    /// Restores the objects in a list, with one pass for each phase.
    async fn restore_listed(
        &self,
        work: &Work<'_>,
        restore: &RestoreBucket<'_>,
    ) -> Result<Step, S3Error> {
        let objects = &self.objects;
        let phase = |cursor| Phase {
            restore,
            if_incomplete: IfIncomplete::allowed(self.allow_incomplete),
            cursor: Mutex::new(cursor),
        };
        match work
            .cursor()?
            .unwrap_or_else(|| Pass::First(objects.begin()))
        {
            Pass::First(cursor) => {
                let done = advance(work, objects, &phase(RestoreCursor::default()), cursor).await?;
                let has_failed = work.failed > 0 || !done.tally.failures.is_empty();
                done.into_first_step(objects, RestoreCursor::of_deletions(has_failed))
            }
            Pass::Second { second, state } => {
                let deleting = phase(state);
                let done = advance(work, objects, &deleting, second).await?;
                let state = deleting.cursor.into_inner();
                done.into_step(|second| Pass::Second { second, state })
            }
        }
    }
}

fn outcome(restored: Result<Restored, S3Error>) -> Outcome {
    match restored {
        Ok(Restored::Created) => Outcome::of(Effect::Created, 0),
        Ok(Restored::Replaced) => Outcome::of(Effect::Replaced, 0),
        Ok(Restored::Deleted) => Outcome::of(Effect::Deleted, 0),
        Ok(Restored::Spared(reason)) => Outcome::of(Effect::Kept(reason), 0),
        Ok(Restored::ChangedMeanwhile | Restored::Unchanged) => Outcome::Skipped,
        Ok(Restored::OtherPhase) => Outcome::Unrelated,
        Err(error) => Outcome::Failed(error),
    }
}

fn is_change(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Changed { effect, .. } if !matches!(effect, Effect::Kept(_)))
}

/// A phase of the restoration of a list.
struct Phase<'a> {
    restore: &'a RestoreBucket<'a>,
    if_incomplete: IfIncomplete,
    cursor: Mutex<RestoreCursor>,
}

#[boxed]
impl Operation for Phase<'_> {
    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let keys: Vec<_> = items.iter().map(|item| item.key.clone()).collect();
        let mut cursor = self.cursor.lock().await;
        let mut access = batch.access.clone();
        access.if_incomplete = self.if_incomplete;
        let service = batch.work.service;
        let restored = service.restore_keys(&access, self.restore, &mut cursor, &keys);
        restored.await.into_iter().map(outcome).collect()
    }
}

#[boxed]
impl Specified for Specification {
    const NAME: &'static str = "restore";
    const HAS_DRY_RUN: bool = true;

    fn selects(&self) -> Listed {
        Listed::Versions
    }

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }

    async fn check(&mut self, service: &Service, origin: &Origin) -> Result<(), S3Error> {
        if self.objects.versions != Versions::Current {
            return Err(invalid("a restoration chooses the versions itself"));
        }
        if let Some(name) = &self.snapshot {
            if !self.to.is_empty() || self.objects.is_list() || self.allow_incomplete {
                return Err(invalid(
                    "a snapshot is restored without a time, a list or allow_incomplete",
                ));
            }
            let access = self.objects.access(service, origin).await?;
            let id = service
                .snapshot_id(&access, name, &self.objects.prefix)
                .await?;
            self.objects.bind_to(&id);
            return self.check_alone(service).await;
        }
        let now = Timestamp::from_millis(service.clock.wall());
        if self.time()? > now {
            return Err(invalid("the time to restore is in the future"));
        }
        let access = self.objects.access(service, origin).await?;
        let listing = self.objects.listing(Listed::Past);
        if !self.objects.is_list() {
            service.check(&access, listing).await?;
        } else if !service.allows(&access, listing).await? {
            // The submitter of a list may learn about the past only object by object.
            return Ok(());
        }
        // A live import hides its whole period, and has the better explanation.
        service.require_imported(access.bucket(), "the job").await?;
        service.check_restore_time(&access, self.time()?).await?;
        if self.allow_incomplete || self.objects.is_list() {
            return Ok(());
        }
        let period = service.incomplete_period(&access, &self.objects.prefix, self.time()?);
        IfIncomplete::Fail.check(period.await?.as_deref())
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let mut access = self.objects.access(work.service, work.origin).await?;
        access.if_incomplete = IfIncomplete::allowed(self.allow_incomplete);
        let restore = self.restoration(work, &access).await?;
        if self.objects.is_list() {
            self.restore_listed(work, &restore).await
        } else {
            self.restore_all(work, &access, &restore).await
        }
    }
}
