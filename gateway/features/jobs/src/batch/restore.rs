//! Restores objects as they were at a point in time or in a snapshot, as [`Service::restore_bucket`] does.

use async_trait::async_trait;
use cairn_identity::Origin;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::access::Listed;
use cairn_service::buckets::{RestoreBucket, Restored, RestoredPage};
use cairn_service::{BucketAccess, Service};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::objects::{Item, Objects, Versions};
use super::{Batch, Operation, Outcome, Specified, step};
use crate::{Failure, Step, Tally, Work};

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
}

/// The cursor of a job for a prefix.
#[derive(Debug, Default, Serialize, Deserialize)]
struct After {
    after: String,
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

    fn restoration<'a>(
        &'a self,
        work: &Work<'_>,
        after: &'a str,
    ) -> Result<RestoreBucket<'a>, S3Error> {
        Ok(RestoreBucket {
            to: self.time()?,
            began: work.submitted,
            prefix: &self.objects.prefix,
            after,
            dry_run: false,
        })
    }

    async fn restore_page(
        &self,
        work: &Work<'_>,
        access: &BucketAccess,
        after: &str,
    ) -> Result<RestoredPage, S3Error> {
        let Some(name) = self.snapshot.as_deref() else {
            return work
                .service
                .restore_bucket(access, self.restoration(work, after)?)
                .await;
        };
        let id = work
            .service
            .snapshot_id(access, name, &self.objects.prefix)
            .await?;
        self.objects.check_snapshot(&id)?;
        let restoration = RestoreBucket {
            to: id,
            began: work.submitted,
            prefix: &self.objects.prefix,
            after,
            dry_run: false,
        };
        work.service.restore_snapshot(access, restoration).await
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
    async fn restore_all(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let service = work.service;
        let access = self.objects.access(service, work.origin).await?;
        let mut cursor: After = work.cursor()?.unwrap_or_default();
        let mut tally = Tally::default();
        loop {
            let page = self.restore_page(work, &access, &cursor.after).await?;
            for (key, restored) in page.keys {
                match restored {
                    Ok(Restored::Copied | Restored::Deleted) => tally.objects += 1,
                    Ok(Restored::Kept) => tally.skipped += 1,
                    Err(error) if error.status() >= 500 && work.troubles < super::TRIES => {
                        return Err(error);
                    }
                    Err(error) => tally.failures.push(Failure {
                        bucket: self.objects.bucket().to_owned(),
                        key: key.as_str().to_owned(),
                        version_id: None,
                        error,
                    }),
                }
            }
            match page.next {
                Some(after) => cursor = After { after },
                None => return Ok(Step::done(tally)),
            }
            if !work.goes_on().await {
                return Step::onward(&cursor, tally);
            }
        }
    }
}

#[async_trait]
impl Operation for Specification {
    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let restoration = match self.restoration(batch.work, "") {
            Ok(restoration) => restoration,
            Err(error) => return vec![Outcome::Failed(error); items.len()],
        };
        let service = batch.work.service;
        let restored = items
            .iter()
            .map(|item| service.restore(&batch.access, restoration, &item.key));
        let outcome = |restored| match restored {
            Ok(Some(Restored::Copied | Restored::Deleted)) => Outcome::Done(0),
            Ok(Some(Restored::Kept) | None) => Outcome::Skipped,
            Err(error) => Outcome::Failed(error),
        };
        join_all(restored).await.into_iter().map(outcome).collect()
    }
}

#[async_trait]
impl Specified for Specification {
    const NAME: &'static str = "restore";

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
            if !self.to.is_empty() || self.objects.is_list() {
                return Err(invalid(
                    "a snapshot is restored without a time and without a list",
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
        if !self.objects.is_list() {
            let access = self.objects.access(service, origin).await?;
            service
                .check(&access, self.objects.listing(Listed::Past))
                .await?;
        }
        Ok(())
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        if self.objects.is_list() {
            step(work, &self.objects, self).await
        } else {
            self.restore_all(work).await
        }
    }
}
