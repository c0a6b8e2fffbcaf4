//! The snapshots of one bucket.

use cairn_api::bucket_snapshots as api;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_identity::Origin;
use cairn_model::bucket_snapshot::{BucketSnapshotAlias, SEPARATOR};
use cairn_model::limits::BUCKET_SNAPSHOTS_MAX;
use cairn_objects::results::ListedBucket;
use cairn_objects::{BucketName, Code, S3Error, Timestamp};
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_service::bucket_snapshots::missing;
use cairn_service::buckets::{BucketPage, ListBuckets};
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{BucketSnapshotState, ListedBucketSnapshot, Refusal};

use crate::messages;

/// The outcome of the deletion of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Deletion {
    Done,
    /// A job has started since the caller checked the jobs, so the snapshot stays.
    JobHasStarted,
}

/// The snapshots of a bucket, for one caller. Each method authorizes what it does.
#[derive(Debug)]
pub struct BucketSnapshots<'a> {
    pub(crate) service: &'a Service,
    pub(crate) access: BucketAccess,
}

impl<'a> BucketSnapshots<'a> {
    /// Finds a bucket. `expected_owner` is the account that must own it, if the client names one.
    #[boxed]
    pub async fn open(
        service: &'a Service,
        origin: &Origin,
        bucket: &str,
        expected_owner: Option<&str>,
    ) -> Result<Self, S3Error> {
        let bucket = &BucketName::parse(bucket)?;
        let request = BucketRequest {
            expected_owner,
            ..BucketRequest::new(origin, bucket)
        };
        let access = service.open_bucket(&request).await?;
        Ok(Self { service, access })
    }

    pub(crate) async fn check(&self, actions: &[BucketAction]) -> Result<(), S3Error> {
        for &action in actions {
            self.service
                .permit_bucket(&self.access, action.into())
                .await?;
        }
        Ok(())
    }

    /// Returns the alias of a snapshot.
    #[must_use]
    pub fn alias<'s>(&'s self, name: &'s str) -> BucketSnapshotAlias<'s> {
        BucketSnapshotAlias {
            bucket: &self.access.bucket().name,
            name,
        }
    }

    /// Returns all snapshots, the oldest first, and the schedules.
    #[boxed]
    pub async fn describe(&self) -> Result<api::BucketSnapshots, S3Error> {
        let snapshots = self.list().await?;
        let schedules = self.schedules().await?;
        let describe = |one: &ListedBucketSnapshot| {
            let owner = schedules.iter().find(|schedule| schedule.owns(one));
            messages::snapshot(self.alias(&one.name), one, owner)
        };
        let default = schedules.iter().find(|schedule| schedule.name.is_default());
        Ok(api::BucketSnapshots {
            snapshots: snapshots.iter().map(describe).collect(),
            schedule: default.map(messages::schedule),
            schedules: schedules.iter().map(messages::schedule).collect(),
        })
    }

    /// Returns all snapshots, the oldest first.
    #[boxed]
    pub async fn list(&self) -> Result<Vec<ListedBucketSnapshot>, S3Error> {
        self.check(&[BucketAction::ListBucketVersions]).await?;
        self.read("").await
    }

    pub(crate) async fn read(&self, name: &str) -> Result<Vec<ListedBucketSnapshot>, S3Error> {
        let bucket = self.access.bucket();
        let answer = self.service.bucket_snapshots(&bucket.name, name).await?;
        if answer.bucket.is_none_or(|found| found.id != bucket.id) {
            return Err(S3Error::new(Code::NoSuchBucket));
        }
        Ok(answer.snapshots)
    }

    async fn find(&self, name: &str) -> Result<ListedBucketSnapshot, S3Error> {
        BucketName::of_snapshot(self.alias(name))?;
        self.read(name)
            .await?
            .pop()
            .ok_or_else(|| missing(self.alias(name)))
    }

    /// Creates a snapshot.
    ///
    /// # Errors
    /// `InvalidBucketName`, `BucketAlreadyOwnedByYou`, and `InvalidBucketState` with the reason.
    #[boxed]
    pub async fn create(&self, name: &str) -> Result<api::BucketSnapshot, S3Error> {
        self.check(&[BucketAction::CreateSnapshot]).await?;
        self.commit_creation(name, false).await?;
        let created = self.find(name).await?;
        Ok(messages::snapshot(self.alias(name), &created, None))
    }

    pub(crate) async fn commit_creation(&self, name: &str, scheduled: bool) -> Result<(), S3Error> {
        let alias = BucketName::of_snapshot(self.alias(name))?;
        let bucket = self.access.bucket();
        self.service.require_imported(bucket, "a snapshot").await?;
        self.access.require_filled()?;
        let command = Command::CreateBucketSnapshot(wire::CreateBucketSnapshot {
            bucket: self.access.bucket().id,
            name: name.to_owned(),
            scheduled,
            origin: None,
        });
        let outcome = self.service.enter().await?.propose(command).await;
        outcome
            .map(drop)
            .map_err(|refused| explain(refused).with("BucketName", alias.as_str()))
    }

    /// Deletes a snapshot. Its versions stay in the bucket.
    #[boxed]
    pub async fn delete(&self, name: &str) -> Result<(), S3Error> {
        self.check(&[BucketAction::DeleteSnapshot]).await?;
        let snapshot = self.find(name).await?;
        self.commit_deletion(&snapshot, None).await.map(drop)
    }

    pub(crate) async fn commit_deletion(
        &self,
        snapshot: &ListedBucketSnapshot,
        checked_jobs: Option<wire::CheckedJobs>,
    ) -> Result<Deletion, S3Error> {
        let command = Command::DeleteBucketSnapshot(wire::DeleteBucketSnapshot {
            bucket: self.access.bucket().id,
            snapshot: Some(wire::BucketSnapshotId {
                name: snapshot.name.clone(),
                stamp: snapshot.stamp.clone(),
            }),
            origin: None,
            checked_jobs,
        });
        match self.service.enter().await?.propose(command).await {
            // Somebody else may have deleted it at the same moment.
            Ok(_)
            | Err(CommitError::Refused {
                refusal: Refusal::NoSuchBucket,
                ..
            }) => Ok(Deletion::Done),
            Err(CommitError::Refused {
                refusal: Refusal::InUse,
                ..
            }) => Ok(Deletion::JobHasStarted),
            Err(refused) => Err(refused.into()),
        }
    }

    /// Returns the next objects that differ between a snapshot and another one, or the present. An object that was
    /// written again with the same content does not differ.
    #[boxed]
    pub async fn diff(
        &self,
        from: &str,
        to: Option<&str>,
        prefix: &str,
        after: &str,
    ) -> Result<api::BucketSnapshotDiff, S3Error> {
        let mut query = wire::DiffBucketSnapshot {
            bucket: self.access.bucket().id,
            from: Some(self.service.snapshot_id(&self.access, from, prefix).await?),
            to: None,
            prefix: prefix.to_owned().into(),
            after: after.to_owned().into(),
        };
        if let Some(to) = to {
            query.to = Some(self.service.snapshot_id(&self.access, to, prefix).await?);
        }
        let mut page = self.service.diff_snapshot(&self.access, query).await?;
        self.service
            .equate_encrypted_copies(&self.access, &mut page)
            .await?;
        Ok(messages::diff(&page))
    }
}

fn explain(refused: CommitError) -> S3Error {
    let CommitError::Refused { refusal, detail } = &refused else {
        return refused.into();
    };
    let message = match refusal {
        Refusal::BucketExists => {
            let message = "The bucket has a snapshot with this name already.";
            return S3Error::because(Code::BucketAlreadyOwnedByYou, message);
        }
        Refusal::BucketState => {
            "A snapshot needs versioning. Enable it for the bucket first.".to_owned()
        }
        Refusal::TooMany => {
            format!("A bucket can have {BUCKET_SNAPSHOTS_MAX} snapshots. Delete one first.")
        }
        Refusal::TooSoon => {
            format!("The site {detail} runs a release without snapshots. Upgrade it first.")
        }
        _ => return refused.into(),
    };
    S3Error::because(Code::InvalidBucketState, message)
}

/// Adds the aliases of a bucket's snapshots to a page of buckets, if the prefix names the bucket, as `photos--` does.
/// Other listings lack them, so that a program which copies all buckets does not copy each snapshot.
#[boxed]
pub async fn list_aliases(
    service: &Service,
    origin: &Origin,
    list: &ListBuckets<'_>,
    page: &mut BucketPage,
) -> Result<(), S3Error> {
    let Some((bucket, _)) = list.prefix.rsplit_once(SEPARATOR) else {
        return Ok(());
    };
    match aliases(service, origin, bucket).await {
        Ok(aliases) => page.buckets.extend(aliases.into_iter().filter(|alias| {
            alias.name.starts_with(&list.prefix)
                && alias.name > list.after
                && page.next.as_ref().is_none_or(|last| alias.name < *last)
                && list.region.is_none_or(|region| region == alias.region)
        })),
        // The prefix can also be that of ordinary buckets.
        Err(refused) if refused.status() < 500 || refused.code() == Code::NotImplemented => {}
        Err(failed) => return Err(failed),
    }
    page.buckets.sort_by(|one, other| one.name.cmp(&other.name));
    let limit = usize::try_from(list.limit).unwrap_or(usize::MAX);
    if page.buckets.len() > limit {
        page.buckets.truncate(limit);
        page.next = page.buckets.last().map(|last| last.name.clone());
    }
    Ok(())
}

async fn aliases(
    service: &Service,
    origin: &Origin,
    bucket: &str,
) -> Result<Vec<ListedBucket>, S3Error> {
    let snapshots = BucketSnapshots::open(service, origin, bucket, Some(&origin.user.id)).await?;
    let mut all = snapshots.list().await?;
    all.retain(|one| one.state() != BucketSnapshotState::Shadowed);
    let listed = |one: &ListedBucketSnapshot| ListedBucket {
        name: snapshots.alias(&one.name).to_string(),
        created: Timestamp::from_millis(one.created_ms),
        region: service.region_of(snapshots.access.bucket()).to_owned(),
    };
    Ok(all.iter().map(listed).collect())
}
