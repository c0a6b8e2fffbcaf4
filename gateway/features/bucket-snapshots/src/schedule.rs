//! Makes a snapshot in each period, and keeps the last ones.
//!
//! A schedule is a document of the cluster and no setting of the bucket. So it stays at its site, and two sites do not
//! make each snapshot twice.
//!
//! A bucket can have several schedules. Each deletes only the snapshots that it *owns*: those that this site has scheduled
//! under its name, since the schedule got its period. The `keep` of a weekly schedule says nothing about the hourly
//! snapshots of the schedule that it has replaced.

mod name;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;

use cairn_api::bucket_snapshots::BucketSnapshotScheduleChange;
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_identity::Origin;
use cairn_model::limits::{BUCKET_SNAPSHOT_SCHEDULES_MAX, BUCKET_SNAPSHOTS_MAX};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::access::BucketAction;
use cairn_wire::metadata::ListedBucketSnapshot;
use serde::{Deserialize, Serialize};

pub use self::name::ScheduleName;
use crate::manage::Deletion;
use crate::open_jobs::OpenJobs;
use crate::{BucketSnapshots, messages};

/// What a schedule does, and so what its author must be allowed to do.
const ACTIONS: [BucketAction; 2] = [BucketAction::CreateSnapshot, BucketAction::DeleteSnapshot];
/// What the names of the documents begin with. The id of the bucket follows, and then the name of a named schedule.
const DOCUMENTS: &str = "snapshots/schedules/";
const MINUTE: u64 = 60;
const PERIODS: RangeInclusive<u64> = MINUTE..=366 * 24 * 60 * MINUTE;
/// How often a deletion is tried while new jobs keep starting. After that, the snapshot stays for another period.
const DELETION_TRIES: u32 = 3;

/// When the snapshots of a bucket are made, and how many are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScheduleDocument {
    /// The name of the bucket.
    bucket: String,
    #[serde(default, skip_serializing_if = "ScheduleName::is_default")]
    pub(crate) name: ScheduleName,
    /// The length of a period. Periods are counted from the beginning of 1970 in UTC.
    pub(crate) every_seconds: u64,
    /// The number of its snapshots that are kept.
    pub(crate) keep: u64,
    /// When it was last carried out.
    last_ms: u64,
    /// Why the last attempt has failed, if it has.
    pub(crate) problem: Option<String>,
    /// The stamp of the last snapshot of an earlier schedule with this name, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after: Option<String>,
}

impl ScheduleDocument {
    fn period_of(&self, time_ms: u64) -> u64 {
        time_ms / 1_000 / self.every_seconds.max(1)
    }

    /// Returns when the next snapshot is due.
    pub(crate) fn next(&self) -> Timestamp {
        Timestamp::from_millis((self.period_of(self.last_ms) + 1) * self.every_seconds * 1_000)
    }

    /// Returns whether the schedule deletes this snapshot once it has enough newer ones.
    pub(crate) fn owns(&self, snapshot: &ListedBucketSnapshot) -> bool {
        let is_later = |after: &String| hex::encode(&snapshot.stamp) > *after;
        is_made_by(&self.name, snapshot) && self.after.as_ref().is_none_or(is_later)
    }
}

/// Returns whether the present or an earlier schedule of this site with this name has made a snapshot.
fn is_made_by(name: &ScheduleName, snapshot: &ListedBucketSnapshot) -> bool {
    snapshot.scheduled && snapshot.is_own && name.has_named(&snapshot.name)
}

/// Checks a new schedule beside the other schedules of its bucket.
fn check_limits(every_seconds: u64, keep: u64, others: &[ScheduleDocument]) -> Result<(), S3Error> {
    // A schedule makes its new snapshot before it deletes the oldest one.
    let taken: u64 = others.iter().map(|other| other.keep + 1).sum();
    let most = u64::from(BUCKET_SNAPSHOTS_MAX - 1).saturating_sub(taken);
    let message = if !PERIODS.contains(&every_seconds) || !every_seconds.is_multiple_of(MINUTE) {
        "The period of a schedule is a whole number of minutes, from 1m to 366d.".to_owned()
    } else if others.len() >= BUCKET_SNAPSHOT_SCHEDULES_MAX {
        format!("A bucket can have {BUCKET_SNAPSHOT_SCHEDULES_MAX} schedules. Remove one first.")
    } else if (1..=most).contains(&keep) {
        return Ok(());
    } else if others.is_empty() || keep == 0 {
        format!("A schedule keeps 1 to {most} snapshots.")
    } else {
        format!(
            "A bucket can have {BUCKET_SNAPSHOTS_MAX} snapshots. Beside its other schedules, this schedule can keep {most}."
        )
    };
    Err(S3Error::because(Code::InvalidArgument, message))
}

impl BucketSnapshots<'_> {
    fn document_name(&self, name: &ScheduleName) -> String {
        let of_bucket = format!("{DOCUMENTS}{:016x}", self.access.bucket().id);
        if name.is_default() {
            of_bucket
        } else {
            format!("{of_bucket}/{}", name.as_str())
        }
    }

    /// Returns the default schedule, and then the others by name. The caller authorizes that.
    pub(crate) async fn schedules(&self) -> Result<Vec<ScheduleDocument>, S3Error> {
        let prefix = self.document_name(&ScheduleName::default());
        let all = self.service.documents.list(&prefix).await?;
        Ok(all.into_iter().map(|stored| stored.document).collect())
    }

    /// Refuses a new schedule that would delete snapshots which the present schedule keeps.
    ///
    /// # Errors
    /// `InvalidBucketState` with the commands that do what was probably meant, and `AccessDenied`.
    #[boxed]
    pub async fn check_lower_keep(
        &self,
        name: &ScheduleName,
        every_seconds: u64,
        keep: u64,
    ) -> Result<(), S3Error> {
        self.check(&ACTIONS).await?;
        // The snapshots of another period stay.
        let is_lowered = |present: &ScheduleDocument| {
            present.name == *name
                && present.every_seconds == every_seconds
                && (1..present.keep).contains(&keep)
        };
        let Some(present) = self.schedules().await?.into_iter().find(is_lowered) else {
            return Ok(());
        };
        let owned = self.owned_by(&present).await?.len() as u64;
        if owned <= keep {
            return Ok(());
        }
        let message = format!(
            "Keeping {keep} instead of {} snapshots would delete {} of them now. To add a second schedule, give it another --name. \
             To delete the snapshots, run `cairn snapshot schedule {} --name {} --every {}m --keep {keep} --force`.",
            present.keep,
            owned - keep,
            present.bucket,
            name.as_str(),
            every_seconds / MINUTE
        );
        Err(S3Error::because(Code::InvalidBucketState, message))
    }

    /// Replaces the schedule with this name, and carries it out at once, so that the caller learns if it cannot work.
    ///
    /// # Errors
    /// `InvalidArgument`, and those of [`BucketSnapshots::create`].
    #[boxed]
    pub async fn put_schedule(
        &self,
        name: &ScheduleName,
        every_seconds: u64,
        keep: u64,
    ) -> Result<BucketSnapshotScheduleChange, S3Error> {
        self.check(&ACTIONS).await?;
        let mut others = self.schedules().await?;
        let place = others.iter().position(|one| one.name == *name);
        let replaced = place.map(|place| others.remove(place));
        check_limits(every_seconds, keep, &others)?;
        let mut made = self.read("").await?;
        made.retain(|one| is_made_by(name, one));
        let after = match &replaced {
            Some(replaced) if replaced.every_seconds == every_seconds => replaced.after.clone(),
            Some(_) | None => made.iter().map(|one| hex::encode(&one.stamp)).max(),
        };
        let now_ms = self.service.clock.wall();
        let schedule = ScheduleDocument {
            bucket: self.access.bucket().name.clone(),
            name: name.clone(),
            every_seconds,
            keep,
            last_ms: now_ms,
            problem: None,
            after,
        };
        made.retain(|one| !schedule.owns(one));
        self.create_due(&schedule, now_ms).await?;
        let documents = &self.service.documents;
        documents
            .overwrite(&self.document_name(name), &schedule)
            .await?;
        Ok(BucketSnapshotScheduleChange {
            schedule: messages::schedule(&schedule),
            replaced: replaced.as_ref().map(messages::schedule),
            earlier_snapshots: made.len() as u64,
            deleted_snapshots: self.prune(&schedule).await?,
        })
    }

    /// Ends a schedule. Its snapshots stay.
    ///
    /// # Errors
    /// `NoSuchConfiguration` for an unknown name, and `OperationAborted` if the schedule keeps changing.
    #[boxed]
    pub async fn delete_schedule(&self, name: &ScheduleName) -> Result<(), S3Error> {
        self.check(&ACTIONS).await?;
        let documents = &self.service.documents;
        if documents.remove(&self.document_name(name)).await? || name.is_default() {
            return Ok(());
        }
        // After a mistyped name, the schedule that was meant would go on deleting.
        let message = format!("The bucket has no schedule {}.", name.as_str());
        Err(S3Error::because(Code::NoSuchConfiguration, message))
    }

    /// Returns the snapshots of a schedule, the oldest first.
    async fn owned_by(
        &self,
        schedule: &ScheduleDocument,
    ) -> Result<Vec<ListedBucketSnapshot>, S3Error> {
        let mut all = self.read("").await?;
        all.retain(|one| schedule.owns(one));
        Ok(all)
    }

    /// Makes the snapshot of this period, unless an interrupted attempt has.
    async fn create_due(&self, schedule: &ScheduleDocument, now_ms: u64) -> Result<(), S3Error> {
        let newest = self.owned_by(schedule).await?.pop();
        let period = schedule.period_of(now_ms);
        if newest.is_some_and(|one| schedule.period_of(one.created_ms) == period) {
            return Ok(());
        }
        let name = schedule.name.snapshot_at(Timestamp::from_millis(now_ms));
        match self.commit_creation(&name, true).await {
            Err(taken) if taken.code() == Code::BucketAlreadyOwnedByYou => Ok(()),
            created => created,
        }
    }

    /// Deletes the snapshots beyond `keep`, except those that a job reads. Returns their names.
    async fn prune(&self, schedule: &ScheduleDocument) -> Result<Vec<String>, S3Error> {
        let mut surplus = self.owned_by(schedule).await?;
        let keep = usize::try_from(schedule.keep).unwrap_or(usize::MAX);
        surplus.truncate(surplus.len().saturating_sub(keep));
        let mut deleted = Vec::new();
        if surplus.is_empty() {
            return Ok(deleted);
        }
        let mut jobs = OpenJobs::list(self.service).await?;
        for snapshot in &surplus {
            for _ in 0..DELETION_TRIES {
                if jobs.read(self.alias(&snapshot.name)) {
                    break;
                }
                let checked = Some(jobs.as_checked());
                match self.commit_deletion(snapshot, checked).await? {
                    Deletion::Done => {
                        deleted.push(snapshot.name.clone());
                        break;
                    }
                    Deletion::JobHasStarted => jobs = OpenJobs::list(self.service).await?,
                }
            }
        }
        Ok(deleted)
    }
}

/// A schedule, as the job has read it.
#[derive(Debug)]
pub struct StoredSchedule(StoredDocument<ScheduleDocument>);

impl StoredSchedule {
    /// Returns the schedules that were not carried out in this period, in the order of [`StoredSchedule::name`].
    #[boxed]
    pub async fn due(service: &Service) -> Result<Vec<Self>, S3Error> {
        let now_ms = service.clock.wall();
        let all = service
            .documents
            .list::<ScheduleDocument>(DOCUMENTS)
            .await?;
        // A clock that was ahead once must not stop the schedule until that time.
        let is_due = |one: &ScheduleDocument| one.period_of(one.last_ms) != one.period_of(now_ms);
        Ok(all
            .into_iter()
            .filter(|one| is_due(&one.document))
            .map(Self)
            .collect())
    }

    /// Returns the name of its document.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns the name of its bucket.
    #[must_use]
    pub fn bucket(&self) -> &str {
        &self.0.document.bucket
    }

    /// Carries the schedule out and notes the outcome, or forgets it if its bucket is gone.
    ///
    /// # Errors
    /// Those of [`BucketSnapshots::create`].
    #[boxed]
    pub async fn carry_out(&mut self, service: &Service, origin: &Origin) -> Result<(), S3Error> {
        let snapshots = match BucketSnapshots::open(service, origin, self.bucket(), None).await {
            Ok(snapshots) if snapshots.document_name(&self.0.document.name) == self.name() => {
                snapshots
            }
            Err(failed) if failed.code() != Code::NoSuchBucket => return Err(failed),
            _ => return service.documents.delete(&self.0).await,
        };
        let now_ms = service.clock.wall();
        let mut schedule = self.0.document.clone();
        let mut outcome = snapshots.create_due(&schedule, now_ms).await;
        if outcome.is_ok() {
            outcome = snapshots.prune(&schedule).await.map(drop);
        }
        schedule.problem = outcome
            .as_ref()
            .err()
            .map(|error| error.message().to_owned());
        if outcome.is_ok() {
            schedule.last_ms = now_ms;
        }
        if schedule != self.0.document {
            service.documents.replace(&mut self.0, schedule).await?;
        }
        outcome
    }
}
