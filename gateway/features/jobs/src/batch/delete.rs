//! Deletes objects, or versions for good.
//!
//! Removing the newest version of a key makes the next one visible. So a job for all versions removes the older versions in
//! a first pass, and the newest ones in a second pass, which knows what had to stay.

use cairn_boxed::boxed;
use cairn_job_runner::Effect;
use cairn_model::limits;
use cairn_model::object_lock::RetentionClock;
use cairn_objects::conditions::{DeleteConditions, EtagMatch, WriteConditions};
use cairn_objects::{Code, S3Error};
use cairn_service::access::{Intent, ListParameters};
use cairn_service::attributes;
use cairn_service::listings::ListObjects;
use cairn_service::objects::{DeleteObject, Version, to_bytes};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Versioning;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::objects::{Item, Objects, Rank, Versions};
use super::{Batch, Operation, Outcome, Pass, Specified, advance};
use crate::{Step, Work};

const HIDES: &str =
    "The newest version stays, because it hides an older version that could not be deleted.";

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    /// Whether versions with a retention in governance mode are deleted too, if the submitter may do this.
    #[serde(default)]
    bypass_governance: bool,
}

#[boxed]
impl Specified for Specification {
    const NAME: &'static str = "delete";
    const HAS_DRY_RUN: bool = true;

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let objects = &self.objects;
        let deletion = |share| Deletion { job: self, share };
        if objects.versions != Versions::All {
            return super::step(work, objects, &deletion(Share::All)).await;
        }
        match work
            .cursor()?
            .unwrap_or_else(|| Pass::First(objects.begin()))
        {
            Pass::First(cursor) => {
                let done = advance(work, objects, &deletion(Share::Older), cursor).await?;
                done.into_first_step(objects, ())
            }
            Pass::Second { second, state: () } => {
                let done = advance(work, objects, &deletion(Share::Newest), second).await?;
                done.into_step(|second| Pass::Second { second, state: () })
            }
        }
    }
}

/// A pass of a job.
struct Deletion<'a> {
    job: &'a Specification,
    share: Share,
}

/// The items that a pass deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Share {
    All,
    Older,
    Newest,
}

/// What is known about an item before it is deleted.
enum Found {
    /// The object to delete, under these conditions.
    Object(DeleteConditions, u64),
    /// There is nothing to delete.
    Nothing(Outcome),
}

/// What a pass needs to foresee the refusals of the state machine.
#[derive(Clone, Copy)]
struct Foresight<'a> {
    clock: RetentionClock,
    snapshots: &'a [wire::ListedBucketSnapshot],
}

impl Deletion<'_> {
    /// Looks for the object of an item. `foresight` is set if the pass has to foresee refusals.
    async fn find(
        &self,
        batch: &Batch<'_>,
        item: &Item,
        foresight: Option<Foresight<'_>>,
    ) -> Result<Found, S3Error> {
        match (self.share, item.rank) {
            (Share::Older, Rank::Latest) | (Share::Newest, Rank::Other) => {
                return Ok(Found::Nothing(Outcome::Unrelated));
            }
            _ => {}
        }
        let Some(row) = batch.old(item).await? else {
            return Ok(Found::Nothing(self.missing(batch, item).await?));
        };
        let Some(mut foresight) = foresight else {
            return Ok(Found::Object(conditions(item, &row), row.length));
        };
        let is_newest = self.share == Share::Newest && item.rank == Rank::Latest;
        if is_newest && self.hides_object(batch, item, foresight).await? {
            // An object that cannot be deleted stays visible.
            if !row.delete_marker {
                self.check(batch, item, &row, foresight).await?;
            }
            if row.delete_marker || !add_marker(batch, item, &row, foresight.clock).await? {
                return Ok(Found::Nothing(Outcome::of(Effect::Kept(HIDES), 0)));
            }
        }
        if batch.work.dry_run.is_some() {
            // No snapshot holds a marker below which nothing is left.
            if is_newest && row.delete_marker {
                foresight.snapshots = &[];
            }
            self.check(batch, item, &row, foresight).await?;
            return Ok(Found::Nothing(Outcome::of(Effect::Deleted, row.length)));
        }
        Ok(Found::Object(conditions(item, &row), row.length))
    }

    /// Returns whether the next version that stays below an item is an object. A dry run has to foresee which ones stay,
    /// and looks at one page of them.
    async fn hides_object(
        &self,
        batch: &Batch<'_>,
        item: &Item,
        foresight: Foresight<'_>,
    ) -> Result<bool, S3Error> {
        if batch.access.bucket().versioning() == Versioning::None {
            return Ok(false);
        }
        let (service, store) = (batch.work.service, batch.access.for_store());
        let (key, is_dry) = (item.key.as_str(), batch.work.dry_run.is_some());
        let list = ListObjects {
            prefix: key,
            delimiter: None,
            after: key,
            limit: if is_dry { limits::LIST_KEYS_MAX } else { 1 },
            as_of: None,
            sent: ListParameters::All,
        };
        let after = item.version.map(|id| id.to_string());
        let page = service
            .list_object_versions(&store, list, after.as_deref())
            .await?;
        let listed = page.versions.decode()?;
        for older in listed.into_iter().take_while(|one| one.object.key == key) {
            if is_dry {
                let row =
                    service.version_row(&store, to_bytes(&item.key), Version::Id(older.version_id));
                let Some(row) = row.await? else { continue };
                let older = Item {
                    version: Some(older.version_id),
                    ..item.clone()
                };
                if self.check(batch, &older, &row, foresight).await.is_ok() {
                    continue;
                }
            }
            return Ok(!older.is_delete_marker);
        }
        Ok(false)
    }

    /// Checks the deletion of an item without carrying it out.
    async fn check(
        &self,
        batch: &Batch<'_>,
        item: &Item,
        row: &wire::Object,
        foresight: Foresight<'_>,
    ) -> Result<(), S3Error> {
        let id = item.version.map(|id| id.to_string());
        let object = DeleteObject {
            key: &item.key,
            version_id: id.as_deref(),
            conditions: &conditions(item, row),
            bypass_governance: self.bypasses(batch),
        };
        batch
            .work
            .service
            .check_deletion(
                &batch.access,
                object,
                row,
                foresight.clock,
                foresight.snapshots,
            )
            .await
    }

    fn bypasses(&self, batch: &Batch<'_>) -> bool {
        self.job.bypass_governance && batch.access.bucket().object_lock
    }

    /// Looks for the objects of all items.
    async fn find_all(
        &self,
        batch: &Batch<'_>,
        items: &[Item],
    ) -> Result<Vec<Result<Found, S3Error>>, S3Error> {
        let (service, bucket) = (batch.work.service, batch.access.bucket());
        let mut snapshots = Vec::new();
        let mut foresight = None;
        if self.share == Share::Newest || batch.work.dry_run.is_some() {
            if bucket.snapshots != 0 {
                snapshots = service.bucket_snapshots(&bucket.name, "").await?.snapshots;
            }
            foresight = Some(Foresight {
                clock: service.retention_clock(bucket).await?,
                snapshots: &snapshots,
            });
        }
        Ok(join_all(items.iter().map(|item| self.find(batch, item, foresight))).await)
    }

    /// Decides about an item without an object, or with one that is newer than the job. A list that names
    /// unknown objects is probably wrong.
    async fn missing(&self, batch: &Batch<'_>, item: &Item) -> Result<Outcome, S3Error> {
        // Only a submitter that could have deleted it learns this. The job would have named its ETag.
        let (id, any) = (item.version.map(|id| id.to_string()), EtagMatch::Any);
        let deletion = Intent::Delete {
            key: &item.key,
            version_id: id.as_deref(),
            if_match: id.is_none().then_some(&any),
        };
        batch.work.service.check(&batch.access, deletion).await?;
        let is_known = !self.job.objects.is_list() || batch.work.is_repeated;
        if is_known || batch.row(item).await?.is_some() {
            return Ok(Outcome::Skipped);
        }
        Ok(Outcome::Failed(S3Error::new(match item.version {
            Some(_) => Code::NoSuchVersion,
            None => Code::NoSuchKey,
        })))
    }
}

/// Hides the current object `row` and all older versions behind a delete marker. Returns whether that is possible.
async fn add_marker(
    batch: &Batch<'_>,
    item: &Item,
    row: &wire::Object,
    clock: RetentionClock,
) -> Result<bool, S3Error> {
    // Otherwise the marker would replace the null version.
    if batch.access.bucket().versioning() != Versioning::Enabled {
        return Ok(false);
    }
    let service = batch.work.service;
    let object = DeleteObject {
        key: &item.key,
        version_id: None,
        conditions: &unchanged(row),
        bypass_governance: false,
    };
    let added = match batch.work.dry_run {
        Some(_) => {
            service
                .check_deletion(&batch.access, object, row, clock, &[])
                .await
        }
        None => service.delete_object(&batch.access, object).await.map(drop),
    };
    match added {
        Err(error) if error.code() == Code::AccessDenied => Ok(false),
        Err(error) if !is_outdated(&error) => Err(error),
        // After a change by a client, a newer version hides them.
        Ok(()) | Err(_) => Ok(true),
    }
}

/// Returns whether an object was replaced or deleted since it was read.
fn is_outdated(error: &S3Error) -> bool {
    matches!(error.code(), Code::PreconditionFailed | Code::NoSuchKey)
}

fn conditions(item: &Item, row: &wire::Object) -> DeleteConditions {
    match item.version {
        // A version never changes.
        Some(_) => DeleteConditions::default(),
        None => unchanged(row),
    }
}

/// Returns the conditions under which an object is still the one that was read.
fn unchanged(row: &wire::Object) -> DeleteConditions {
    let attributes = row.attributes.as_ref();
    let etag = attributes.map(|attributes| attributes.etag.clone());
    DeleteConditions {
        etags: WriteConditions {
            if_match: etag.map(|etag| EtagMatch::OneOf(vec![etag])),
            if_none_match: None,
        },
        modified: Some(attributes::modified(row)),
        size: Some(row.length),
    }
}

#[boxed]
impl Operation for Deletion<'_> {
    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let service = batch.work.service;
        let found = match self.find_all(batch, items).await {
            Ok(found) => found,
            Err(error) => return vec![Outcome::Failed(error); items.len()],
        };
        let ids: Vec<_> = items
            .iter()
            .map(|item| item.version.map(|id| id.to_string()))
            .collect();
        let deletions: Vec<DeleteObject<'_>> = items
            .iter()
            .zip(&ids)
            .zip(&found)
            .filter_map(|((item, id), found)| match found {
                Ok(Found::Object(conditions, _)) => Some(DeleteObject {
                    key: &item.key,
                    version_id: id.as_deref(),
                    conditions,
                    bypass_governance: self.bypasses(batch),
                }),
                _ => None,
            })
            .collect();
        let deleted = if deletions.is_empty() {
            Ok(Vec::new())
        } else {
            service.delete_objects(&batch.access, &deletions).await
        };
        let mut deleted = match deleted {
            Ok(deleted) => deleted.into_iter(),
            Err(error) => return vec![Outcome::Failed(error); items.len()],
        };
        let outcome = |found| match found {
            Ok(Found::Nothing(outcome)) => outcome,
            Ok(Found::Object(_, length)) => match deleted.next() {
                Some(Ok(_)) => Outcome::of(Effect::Deleted, length),
                Some(Err(error)) if is_outdated(&error) => Outcome::Skipped,
                Some(Err(error)) => Outcome::Failed(error),
                None => Outcome::Failed(S3Error::new(Code::InternalError)),
            },
            Err(error) => Outcome::Failed(error),
        };
        found.into_iter().map(outcome).collect()
    }
}
