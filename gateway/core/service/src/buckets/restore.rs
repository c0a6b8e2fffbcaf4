//! Restores the objects of a bucket to a point in time or to a snapshot.
//!
//! | the object then | the newest version now | step | phase |
//! |---|---|---|---|
//! | none | none, or a delete marker | – | |
//! | exists | the same | – | |
//! | exists | another object, or a delete marker | copies the old version | first |
//! | none | an object | adds a delete marker | second |
//!
//! A new name may hold the only readable copy of an old object. So the second phase deletes nothing if a copy has failed, or
//! if an old version may be gone. Such a restoration begins only if the caller allows an incomplete past.
//!
//! All versions stay in the bucket, so a restoration can be undone by another one. It can be repeated
//! after an interruption. What clients write or delete while it runs is kept.

mod encryption;
mod object;
mod step;

use std::collections::BTreeSet;

use cairn_boxed::boxed;
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::find_version::Which;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

pub use self::object::EditMetadata;
use self::step::Step;
use crate::access::ListParameters;
use crate::listings::{ListObjects, ObjectPage, to_text};
use crate::objects::{Version, check_time};
use crate::usage::PlannedUsage;
use crate::{BucketAccess, Service, tuning};

/// What all parts of a restoration have in common.
#[derive(Clone, Debug)]
pub struct RestoreBucket<'a> {
    /// The state to restore.
    pub to: RestorePoint,
    /// The state-machine time at which the restoration began. Later changes of clients are kept.
    pub began: Timestamp,
    /// The prefix of the keys to restore. It is empty for all keys.
    pub prefix: &'a str,
    /// Whether nothing is changed.
    pub dry_run: bool,
}

/// An earlier state of a bucket.
#[derive(Clone, Debug)]
pub enum RestorePoint {
    /// The state at a point in time.
    Time(Timestamp),
    /// A snapshot that [`Service::snapshot_id`] has found.
    Snapshot(Box<wire::BucketSnapshotId>),
}

impl RestorePoint {
    fn which(&self) -> Which {
        match self {
            Self::Time(time) => Which::AsOfMs(time.millis()),
            Self::Snapshot(id) => Which::Snapshot(id.clone()),
        }
    }
}

/// How far a restoration is. Jobs store it, and clients send it back. The default is the beginning.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoreCursor {
    phase: Phase,
    /// The key after which the phase continues.
    after: String,
    /// The key after which the second phase begins, once the first phase has met something to delete.
    deletions_after: Option<String>,
    /// Whether a copy has failed.
    has_failed: bool,
    /// What a dry run has pretended to write.
    planned: PlannedUsage,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Phase {
    #[default]
    Copying,
    Deleting,
}

impl RestoreCursor {
    /// Continues a restoration that an earlier release has begun. It has copied and deleted up to the key `after`.
    #[must_use]
    pub fn after_key(after: String, has_failed: bool) -> Self {
        Self {
            after,
            has_failed,
            ..Self::default()
        }
    }

    /// Begins the second phase of a restoration whose caller names the keys.
    #[must_use]
    pub fn of_deletions(has_failed: bool) -> Self {
        Self {
            phase: Phase::Deleting,
            has_failed,
            ..Self::default()
        }
    }
}

/// A part of the work.
#[derive(Clone, Debug)]
pub struct RestoredPage {
    /// The keys of objects that had changed since, in order. None of them is unchanged or belongs to another phase.
    pub keys: Vec<(ObjectKey, Result<Restored, S3Error>)>,
    /// Where the next part begins, if there is more to do.
    pub next: Option<RestoreCursor>,
}

/// What was done with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restored {
    /// The old version was copied to a key without an object.
    Created,
    /// The old version was copied over another object.
    Replaced,
    /// A delete marker was added.
    Deleted,
    /// A client has changed the object since the restoration began.
    ChangedMeanwhile,
    /// The object was not deleted, for this reason.
    Spared(&'static str),
    /// The object is as it was.
    Unchanged,
    /// The other phase decides about the key.
    OtherPhase,
}

const COPY_FAILED: &str = "Nothing is deleted, because some objects could not be restored.";
const MISSING: &str =
    "Nothing is deleted, because versions from that time may have expired or been deleted.";
const INCOMPLETE: &str = "Nothing is deleted, because the snapshot is incomplete.";

impl Service {
    /// Refuses a time that the bucket does not know. The caller must have authorized a listing of the past.
    ///
    /// # Errors
    /// `InvalidArgument`, and `ServiceUnavailable`.
    #[boxed]
    pub async fn check_restore_time(
        &self,
        access: &BucketAccess,
        time: Timestamp,
    ) -> Result<(), S3Error> {
        let bucket = access.bucket();
        // Without versioning the bucket knows only the present, which is over when the restore begins.
        if bucket.versioning() != wire::Versioning::Enabled {
            return check_time(bucket, self.clock.wall());
        }
        // The lookup of any key checks the time.
        match self.row_of(access, "/".into(), Version::AsOf(time)).await {
            Err(error) if error.code() == Code::InvalidArgument => {
                let message = format!(
                    "{} Choose a later time, or bring back a deleted folder with `cairn undo -r s3://{}/FOLDER`.",
                    error.message(),
                    bucket.name
                );
                Err(S3Error::because(Code::InvalidArgument, message))
            }
            // The restoration finds out whether that concerns its own keys.
            Err(error) if error.code() == Code::IncompleteHistory => Ok(()),
            found => found.map(drop),
        }
    }

    /// Restores the next objects with the prefix. A small bucket takes one call for both phases.
    ///
    /// # Errors
    /// `AccessDenied`, `InvalidArgument` for a time that the bucket does not know, `NoSuchBucket` for a deleted snapshot,
    /// and `ServiceUnavailable`.
    #[boxed]
    pub async fn restore_bucket(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        mut cursor: RestoreCursor,
    ) -> Result<RestoredPage, S3Error> {
        let mut keys = Vec::new();
        let mut has_more = self
            .restore_page(access, restore, &mut cursor, &mut keys)
            .await?;
        if !has_more
            && cursor.phase == Phase::Copying
            && let Some(after) = cursor.deletions_after.take()
        {
            (cursor.phase, cursor.after) = (Phase::Deleting, after);
            let deleted = self.restore_page(access, restore, &mut cursor, &mut keys);
            // The caller must learn of the copies. The next call meets the error again.
            has_more = deleted.await.unwrap_or(true);
            keys.sort_by(|one, other| one.0.as_str().cmp(other.0.as_str()));
        }
        Ok(RestoredPage {
            keys,
            next: has_more.then_some(cursor),
        })
    }

    /// Does a part of the present phase, and adds its outcomes to `done`. Returns whether the phase has more to do.
    async fn restore_page(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        cursor: &mut RestoreCursor,
        done: &mut Vec<(ObjectKey, Result<Restored, S3Error>)>,
    ) -> Result<bool, S3Error> {
        let (changed, mut next) = self.changed_keys(access, restore, &cursor.after).await?;
        let end = self.clock.monotonic() + tuning::RESTORE_CALL_TIME;
        let mut batches = changed.chunks(tuning::RESTORED_AT_ONCE).peekable();
        while let Some(batch) = batches.next() {
            let outcomes = self.restore_keys(access, restore, cursor, batch).await;
            for (key, outcome) in batch.iter().zip(outcomes) {
                match outcome {
                    Ok(Restored::OtherPhase) if cursor.phase == Phase::Copying => {
                        cursor
                            .deletions_after
                            .get_or_insert_with(|| cursor.after.clone());
                    }
                    Ok(Restored::OtherPhase | Restored::Unchanged) => {}
                    outcome => done.push((key.clone(), outcome)),
                }
            }
            // A copy that has to be encrypted writes all of its bytes.
            if batches.peek().is_some() && self.clock.monotonic() > end {
                next = batch.last().map(|key| key.as_str().to_owned());
                break;
            }
        }
        let has_more = next.is_some();
        cursor.after = next.unwrap_or_default();
        Ok(has_more)
    }

    /// Returns the next keys whose objects may have changed, and the key after which more follow.
    async fn changed_keys(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        after: &str,
    ) -> Result<(Vec<ObjectKey>, Option<String>), S3Error> {
        match &restore.to {
            RestorePoint::Time(time) => {
                let list = |as_of| ListObjects {
                    prefix: restore.prefix,
                    delimiter: None,
                    after,
                    limit: tuning::RESTORED_PER_CALL,
                    as_of,
                    sent: ListParameters::All,
                };
                let then = self.list_objects(access, list(Some(*time))).await?;
                let now = self.list_commits(access, list(None)).await?;
                changed(&then, &now, *time)
            }
            RestorePoint::Snapshot(id) => {
                let query = wire::DiffBucketSnapshot {
                    bucket: access.bucket().id,
                    from: Some(id.clone()),
                    to: None,
                    prefix: restore.prefix.to_owned().into(),
                    after: after.to_owned().into(),
                };
                let page = self.diff_snapshot(access, query).await?;
                let keys = page.keys.into_iter();
                let keys = keys.map(|one| ObjectKey::parse(to_text(one.key)?));
                let next = (!page.next.is_empty()).then(|| to_text(page.next));
                Ok((keys.collect::<Result<_, _>>()?, next.transpose()?))
            }
        }
    }

    /// Does the present phase for some keys at the same time. Returns one outcome for each key.
    #[boxed]
    pub async fn restore_keys(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        cursor: &mut RestoreCursor,
        keys: &[ObjectKey],
    ) -> Vec<Result<Restored, S3Error>> {
        let phase = cursor.phase;
        let planned = keys
            .iter()
            .map(|key| self.plan_step(access, restore, phase, key));
        let mut steps = join_all(planned).await;
        let is_deletion = |step: &Result<Step, S3Error>| matches!(step, Ok(Step::Delete(_)));
        // This follows the lookups, so it knows of each version that they have missed.
        if steps.iter().any(is_deletion)
            && let Some(doubt) = self.doubt(access, restore, cursor).await.transpose()
        {
            for step in steps.iter_mut().filter(|step| is_deletion(step)) {
                *step = doubt.clone().map(|why| Step::Leave(Restored::Spared(why)));
            }
        }
        let taken = keys.iter().zip(&steps).map(|(key, step)| async move {
            let step = step.as_ref().map_err(S3Error::clone)?;
            self.take_step(access, restore, key, step).await
        });
        let mut outcomes = join_all(taken).await;
        for ((key, step), outcome) in keys.iter().zip(&steps).zip(&mut outcomes) {
            if restore.dry_run
                && outcome.is_ok()
                && let Ok(Step::Copy(then, _)) = step
                && let Err(error) = self
                    .plan_version(access.bucket(), &mut cursor.planned, key, then)
                    .await
            {
                *outcome = Err(error);
            }
        }
        cursor.has_failed |= phase == Phase::Copying && outcomes.iter().any(Result::is_err);
        outcomes
    }

    /// Returns why nothing may be deleted, if there is a reason.
    async fn doubt(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        cursor: &RestoreCursor,
    ) -> Result<Option<&'static str>, S3Error> {
        if cursor.has_failed {
            return Ok(Some(COPY_FAILED));
        }
        match &restore.to {
            RestorePoint::Snapshot(id) => {
                let alias = BucketSnapshotAlias {
                    bucket: &access.bucket().name,
                    name: &id.name,
                };
                Ok(self.is_incomplete(alias).await?.then_some(INCOMPLETE))
            }
            RestorePoint::Time(time) => {
                // During an upgrade, the store does not record removals yet.
                let is_recorded = self.path.views.has_level(LEVEL_OF_SAFE_DEFAULTS).await?;
                let period = self
                    .incomplete_period(access, restore.prefix, *time)
                    .await?;
                Ok((!is_recorded || period.is_some()).then_some(MISSING))
            }
        }
    }
}

/// Compares two pages of listings that begin at the same key. Returns the keys whose objects may have
/// changed since `to`, and the key up to which both pages have all keys.
fn changed(
    then: &ObjectPage,
    now: &ObjectPage,
    to: Timestamp,
) -> Result<(Vec<ObjectKey>, Option<String>), S3Error> {
    let next = [&then.next, &now.next].into_iter().flatten().min().cloned();
    let mut keys: BTreeSet<&str> = then.objects.decode()?.map(|object| object.key).collect();
    for object in now.objects.decode()? {
        if object.last_modified > to {
            keys.insert(object.key)
        } else {
            keys.remove(object.key)
        };
    }
    let is_complete = |key: &&str| next.as_deref().is_none_or(|next| *key <= next);
    let keys = keys.into_iter().filter(is_complete);
    let keys = keys.map(|key| ObjectKey::parse(key.to_owned()));
    Ok((keys.collect::<Result<_, _>>()?, next))
}
