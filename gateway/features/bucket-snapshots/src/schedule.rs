//! Makes a snapshot in each period, and keeps the last ones.
//!
//! A schedule is a document of the cluster and no setting of the bucket. So it stays at its site, and two sites do not
//! make each snapshot twice.

use std::ops::RangeInclusive;

use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_identity::Origin;
use cairn_model::limits::BUCKET_SNAPSHOTS_MAX;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::access::BucketAction;
use cairn_wire::metadata::ListedBucketSnapshot;
use serde::{Deserialize, Serialize};

use crate::BucketSnapshots;

/// What a schedule does, and so what its author must be allowed to do.
const ACTIONS: [BucketAction; 2] = [BucketAction::CreateSnapshot, BucketAction::DeleteSnapshot];
/// What the names of the documents begin with. The id of the bucket follows.
const DOCUMENTS: &str = "snapshots/schedules/";
const MINUTE: u64 = 60;
const PERIODS: RangeInclusive<u64> = MINUTE..=366 * 24 * 60 * MINUTE;

/// When the snapshots of a bucket are made, and how many are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketSnapshotSchedule {
    /// The name of the bucket.
    pub bucket: String,
    /// The length of a period. Periods are counted from the beginning of 1970 in UTC.
    pub every_seconds: u64,
    /// The number of its snapshots that are kept.
    pub keep: u64,
    /// When it was last carried out.
    pub last_ms: u64,
    /// Why the last attempt has failed, if it has.
    pub problem: Option<String>,
}

impl BucketSnapshotSchedule {
    fn period_of(&self, time_ms: u64) -> u64 {
        time_ms / 1_000 / self.every_seconds.max(1)
    }

    /// Returns when the next snapshot is due.
    #[must_use]
    pub fn next(&self) -> Timestamp {
        Timestamp::from_millis((self.period_of(self.last_ms) + 1) * self.every_seconds * 1_000)
    }
}

/// Returns a name such as `auto-20260301-1200`.
fn name_at(time: Timestamp) -> String {
    let minute: String = time
        .to_basic()
        .chars()
        .take("20260301T1200".len())
        .collect();
    format!("auto-{}", minute.replace('T', "-"))
}

impl BucketSnapshots<'_> {
    fn document_name(&self) -> String {
        format!("{DOCUMENTS}{:016x}", self.access.bucket().id)
    }

    /// Returns the schedule, if the bucket has one.
    #[boxed]
    pub async fn schedule(&self) -> Result<Option<BucketSnapshotSchedule>, S3Error> {
        self.check(&[BucketAction::ListBucketVersions]).await?;
        let stored = self.service.documents.read(&self.document_name()).await?;
        Ok(stored.map(|stored| stored.document))
    }

    /// Replaces the schedule, and carries it out at once, so that the caller learns if it cannot work.
    ///
    /// # Errors
    /// `InvalidArgument`, and those of [`BucketSnapshots::create`].
    #[boxed]
    pub async fn put_schedule(
        &self,
        every_seconds: u64,
        keep: u64,
    ) -> Result<BucketSnapshotSchedule, S3Error> {
        self.check(&ACTIONS).await?;
        if !PERIODS.contains(&every_seconds) || !every_seconds.is_multiple_of(MINUTE) {
            let message = "The period of a schedule is a whole number of minutes, from 1m to 366d.";
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        // The new snapshot is made before the oldest one is deleted.
        let most = u64::from(BUCKET_SNAPSHOTS_MAX - 1);
        if !(1..=most).contains(&keep) {
            let message = format!("A schedule keeps 1 to {most} snapshots.");
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        let now_ms = self.service.clock.wall();
        let schedule = BucketSnapshotSchedule {
            bucket: self.access.bucket().name.clone(),
            every_seconds,
            keep,
            last_ms: now_ms,
            problem: None,
        };
        self.carry_out(&schedule, now_ms).await?;
        self.service
            .documents
            .overwrite(&self.document_name(), &schedule)
            .await?;
        Ok(schedule)
    }

    /// Ends the schedule. Its snapshots stay.
    ///
    /// # Errors
    /// `OperationAborted` if the schedule changes at the same moment.
    #[boxed]
    pub async fn delete_schedule(&self) -> Result<(), S3Error> {
        self.check(&ACTIONS).await?;
        let documents = &self.service.documents;
        let name = self.document_name();
        if let Some(stored) = documents.read::<BucketSnapshotSchedule>(&name).await? {
            documents.delete(&stored).await?;
        }
        match documents.read::<BucketSnapshotSchedule>(&name).await? {
            Some(_) => Err(S3Error::new(Code::OperationAborted)),
            None => Ok(()),
        }
    }

    async fn scheduled(&self) -> Result<Vec<ListedBucketSnapshot>, S3Error> {
        let mut all = self.read("").await?;
        all.retain(|one| one.scheduled && one.is_own);
        Ok(all)
    }

    /// Makes the snapshot of this period, unless an interrupted attempt has. Only then does it delete the oldest ones.
    async fn carry_out(
        &self,
        schedule: &BucketSnapshotSchedule,
        now_ms: u64,
    ) -> Result<(), S3Error> {
        let newest = self.scheduled().await?.pop();
        if newest.is_none_or(|one| schedule.period_of(one.created_ms) != schedule.period_of(now_ms))
        {
            let name = name_at(Timestamp::from_millis(now_ms));
            match self.commit_creation(&name, true).await {
                Err(taken) if taken.code() == Code::BucketAlreadyOwnedByYou => {}
                created => created?,
            }
        }
        let mut surplus = self.scheduled().await?;
        surplus.truncate(
            surplus
                .len()
                .saturating_sub(usize::try_from(schedule.keep).unwrap_or(usize::MAX)),
        );
        for snapshot in surplus {
            self.commit_deletion(snapshot).await?;
        }
        Ok(())
    }
}

/// A schedule, as the job has read it.
#[derive(Debug)]
pub struct StoredSchedule(StoredDocument<BucketSnapshotSchedule>);

impl StoredSchedule {
    /// Returns the schedules that were not carried out in this period, in the order of [`StoredSchedule::name`].
    #[boxed]
    pub async fn due(service: &Service) -> Result<Vec<Self>, S3Error> {
        let now_ms = service.clock.wall();
        let all = service
            .documents
            .list::<BucketSnapshotSchedule>(DOCUMENTS)
            .await?;
        // A clock that was ahead once must not stop the schedule until that time.
        let is_due =
            |one: &BucketSnapshotSchedule| one.period_of(one.last_ms) != one.period_of(now_ms);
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
            Ok(snapshots) if snapshots.document_name() == self.name() => snapshots,
            Err(failed) if failed.code() != Code::NoSuchBucket => return Err(failed),
            _ => return service.documents.delete(&self.0).await,
        };
        let now_ms = service.clock.wall();
        let mut schedule = self.0.document.clone();
        let outcome = snapshots.carry_out(&schedule, now_ms).await;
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cairn_service::testing::TestGateway;
    use cairn_wire::metadata::Versioning;

    use super::*;

    async fn open(gateway: &TestGateway) -> BucketSnapshots<'_> {
        gateway.create_versioned_bucket("photos").await;
        BucketSnapshots::open(&gateway.service, &gateway.root().await, "photos", None)
            .await
            .unwrap()
    }

    /// Lets a minute pass, and does the work of the job. Returns the number of failures.
    async fn next_minute(gateway: &TestGateway) -> usize {
        tokio::time::sleep(Duration::from_secs(MINUTE)).await;
        let mut failures = 0;
        for mut due in StoredSchedule::due(&gateway.service).await.unwrap() {
            failures += usize::from(
                due.carry_out(&gateway.service, &gateway.root().await)
                    .await
                    .is_err(),
            );
        }
        failures
    }

    async fn names(snapshots: &BucketSnapshots<'_>) -> Vec<String> {
        snapshots
            .list()
            .await
            .unwrap()
            .into_iter()
            .map(|one| one.name)
            .collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_schedule_keeps_its_last_snapshots_and_all_others() {
        let gateway = TestGateway::new();
        let _time = gateway.let_time_run();
        let snapshots = open(&gateway).await;
        snapshots.create("auto-by-hand").await.unwrap();
        snapshots.put_schedule(2 * MINUTE, 2).await.unwrap();
        for _ in 0..7 {
            assert_eq!(next_minute(&gateway).await, 0);
        }
        let expected = ["auto-by-hand", "auto-20261118-1110", "auto-20261118-1112"];
        assert_eq!(names(&snapshots).await, expected);
        snapshots.delete_schedule().await.unwrap();
        next_minute(&gateway).await;
        assert_eq!(names(&snapshots).await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn a_schedule_tells_why_it_fails_and_ends_with_its_bucket() {
        let gateway = TestGateway::new();
        let _time = gateway.let_time_run();
        let snapshots = open(&gateway).await;
        snapshots.put_schedule(MINUTE, 1).await.unwrap();
        snapshots.delete(&names(&snapshots).await[0]).await.unwrap();
        gateway
            .service
            .put_versioning(&gateway.access("photos").await, Versioning::Suspended)
            .await
            .unwrap();
        assert_eq!(next_minute(&gateway).await, 1);
        let problem = snapshots.schedule().await.unwrap().unwrap().problem;
        assert!(problem.unwrap().contains("needs versioning"));

        gateway
            .service
            .delete_bucket(&gateway.access("photos").await)
            .await
            .unwrap();
        let successor = open(&gateway).await;
        assert_eq!(next_minute(&gateway).await, 0);
        assert!(names(&successor).await.is_empty());
        assert!(
            StoredSchedule::due(&gateway.service)
                .await
                .unwrap()
                .is_empty()
        );
    }
}
