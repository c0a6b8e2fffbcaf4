//! Restores the objects of a bucket to a point in time or to a snapshot.
//!
//! | the object then | the newest version now | step |
//! |---|---|---|
//! | none | none, or a delete marker | – |
//! | none | an object | adds a delete marker |
//! | exists | the same | – |
//! | exists | another object, or a delete marker | copies the old version by reference |
//!
//! All versions stay in the bucket, so a restoration can be undone by another one. It can be repeated
//! after an interruption. What clients write or delete while it runs is kept.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_objects::conditions::EtagMatch;
use cairn_objects::{ObjectKey, S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which;
use futures_util::future::join_all;

use crate::access::{Existing, Facet, Intent, ListParameters, NewAcl, Purpose, Writing};
use crate::listings::{ListObjects, ObjectPage, to_text};
use crate::objects::{Version, check_time, to_bytes};
use crate::{BucketAccess, Service, attributes, tuning};

/// Input of [`Service::restore_bucket`].
#[derive(Clone, Copy, Debug)]
pub struct RestoreBucket<'a, To = Timestamp> {
    /// The point in time, or the snapshot.
    pub to: To,
    /// The state-machine time at which the restoration began. Later changes of clients are kept.
    pub began: Timestamp,
    /// The prefix of the keys to restore. It is empty for all keys.
    pub prefix: &'a str,
    /// The key after which this part of the work begins. It is empty for the first part.
    pub after: &'a str,
    /// Whether nothing is changed.
    pub dry_run: bool,
}

/// What all keys of a restoration have in common.
struct Goal {
    state: Which,
    began: Timestamp,
    dry_run: bool,
}

impl RestoreBucket<'_> {
    fn goal(&self) -> Goal {
        Goal {
            state: Which::AsOfMs(self.to.millis()),
            began: self.began,
            dry_run: self.dry_run,
        }
    }
}

/// A part of the work.
#[derive(Clone, Debug)]
pub struct RestoredPage {
    /// The keys of objects that had changed since, in order.
    pub keys: Vec<(ObjectKey, Result<Restored, S3Error>)>,
    /// The key after which the next part begins, if there is more to do.
    pub next: Option<String>,
}

/// What was done with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restored {
    /// The old version was copied.
    Copied,
    /// A delete marker was added.
    Deleted,
    /// A client has changed the object since the restoration began.
    Kept,
}

/// How a key gets back to its old state. Both commands are refused if the object has changed.
#[derive(Clone, Debug, PartialEq)]
enum Step {
    Nothing,
    Keep,
    Delete(wire::Conditions),
    Copy(Box<wire::Object>, wire::Conditions),
}

impl Service {
    /// Restores the next objects of a bucket, in the order of their keys.
    ///
    /// # Errors
    /// `AccessDenied`, `InvalidArgument` for a time that the bucket does not know, `NotImplemented` below the feature
    /// level of versions, and `ServiceUnavailable`.
    #[boxed]
    pub async fn restore_bucket(
        &self,
        access: &BucketAccess,
        restore: RestoreBucket<'_>,
    ) -> Result<RestoredPage, S3Error> {
        let list = |as_of| ListObjects {
            prefix: restore.prefix,
            delimiter: None,
            after: restore.after,
            limit: tuning::RESTORED_PER_CALL,
            as_of,
            sent: ListParameters::All,
        };
        let then = self.list_objects(access, list(Some(restore.to))).await?;
        let now = self.list_commits(access, list(None)).await?;
        let (changed, next) = changed(&then, &now, restore.to)?;
        let keys = self.restore_keys(access, &restore.goal(), &changed).await;
        Ok(RestoredPage { keys, next })
    }

    /// Restores the next objects that differ from a snapshot which [`Service::snapshot_id`] has found.
    ///
    /// # Errors
    /// Those of [`Service::diff_snapshot`].
    #[boxed]
    pub async fn restore_snapshot(
        &self,
        access: &BucketAccess,
        restore: RestoreBucket<'_, Box<wire::BucketSnapshotId>>,
    ) -> Result<RestoredPage, S3Error> {
        let id = restore.to;
        let query = wire::DiffBucketSnapshot {
            bucket: access.bucket().id,
            from: Some(id.clone()),
            to: None,
            prefix: restore.prefix.to_owned().into(),
            after: restore.after.to_owned().into(),
        };
        let mut page = self.diff_snapshot(access, query).await?;
        let alias = BucketSnapshotAlias {
            bucket: &access.bucket().name,
            name: &id.name,
        };
        if self.is_incomplete(alias).await? {
            // An object that such a snapshot lacks may have existed.
            page.keys.retain(|one| one.from.is_some());
        }
        let changed = page
            .keys
            .into_iter()
            .map(|one| ObjectKey::parse(to_text(one.key)?));
        let changed: Vec<ObjectKey> = changed.collect::<Result<_, _>>()?;
        let goal = Goal {
            state: Which::Snapshot(id),
            began: restore.began,
            dry_run: restore.dry_run,
        };
        Ok(RestoredPage {
            keys: self.restore_keys(access, &goal, &changed).await,
            next: (!page.next.is_empty())
                .then(|| to_text(page.next))
                .transpose()?,
        })
    }

    async fn restore_keys(
        &self,
        access: &BucketAccess,
        goal: &Goal,
        changed: &[ObjectKey],
    ) -> Vec<(ObjectKey, Result<Restored, S3Error>)> {
        let mut keys = Vec::new();
        for batch in changed.chunks(tuning::RESTORED_AT_ONCE) {
            let restored = batch.iter().map(|key| self.restore_key(access, goal, key));
            let outcomes = join_all(restored).await.into_iter();
            let named = batch.iter().cloned().zip(outcomes);
            keys.extend(named.filter_map(|(key, outcome)| Some((key, outcome.transpose()?))));
        }
        keys
    }

    /// Restores one object. Returns `None` if it is as it was.
    ///
    /// # Errors
    /// As [`Service::restore_bucket`], and `AccessDenied`.
    #[boxed]
    pub async fn restore(
        &self,
        access: &BucketAccess,
        restore: RestoreBucket<'_>,
        key: &ObjectKey,
    ) -> Result<Option<Restored>, S3Error> {
        self.restore_key(access, &restore.goal(), key).await
    }

    async fn restore_key(
        &self,
        access: &BucketAccess,
        goal: &Goal,
        key: &ObjectKey,
    ) -> Result<Option<Restored>, S3Error> {
        let then = self.find_row(access, key, Some(goal.state.clone())).await?;
        let now = self.find_row(access, key, None).await?;
        let step = plan(then, now, goal.began);
        let done = match &step {
            Step::Nothing => return Ok(None),
            Step::Keep => return Ok(Some(Restored::Kept)),
            Step::Delete(_) => Restored::Deleted,
            Step::Copy(..) => Restored::Copied,
        };
        self.decide_step(access, goal, key, &step).await?;
        let command = command(access.bucket().id, key, step).filter(|_| !goal.dry_run);
        let Some(command) = command else {
            return Ok(Some(done));
        };
        match refusal(self.enter().await?.propose(command).await)? {
            Refusal::None => Ok(Some(done)),
            // The object was replaced or deleted after it was read.
            Refusal::PreconditionFailed | Refusal::NoSuchKey => Ok(Some(Restored::Kept)),
            other => Err(error::of_refusal(other, "a restored object")),
        }
    }

    /// Decides on a step as on the deletion or the copy that it is, with the preconditions of its command.
    async fn decide_step(
        &self,
        access: &BucketAccess,
        goal: &Goal,
        key: &ObjectKey,
        step: &Step,
    ) -> Result<(), S3Error> {
        let purpose = if goal.dry_run {
            Purpose::Precheck
        } else {
            Purpose::Access
        };
        let (Step::Delete(conditions) | Step::Copy(_, conditions)) = step else {
            return Ok(());
        };
        let is_absent = conditions.if_match.is_empty();
        let if_match = (!is_absent).then(|| EtagMatch::OneOf(conditions.if_match.clone()));
        let (if_match, if_none_match) = (if_match.as_ref(), is_absent.then_some(EtagMatch::Any));
        let Step::Copy(then, _) = step else {
            let delete = Intent::Delete {
                key,
                version_id: None,
                if_match,
            };
            return self.decide(access, &delete, purpose).await.map(drop);
        };
        let (row, has_annotations) = (copied(then), then.annotations.is_some());
        let facets = [
            Some(Facet::Content),
            (!row.tags.is_empty()).then_some(Facet::Tags),
            has_annotations.then_some(Facet::Annotation),
        ];
        // The caller has not named the version, whether a time or a snapshot selects it.
        let version = Version::AsOf(Timestamp::from_millis(then.modified_ms));
        for facet in facets.into_iter().flatten() {
            let read = Intent::read(key, version, facet, Existing::InPlace(then));
            self.decide(access, &read, purpose).await?;
        }
        let write = Intent::Write(Writing {
            if_match,
            if_none_match: if_none_match.as_ref(),
            source: Some((&access.bucket().name, key.as_str())),
            acl: NewAcl::kept(&then.owner, &row),
            has_annotations,
            ..Writing::new(key).keeping(&row)
        });
        self.decide(access, &write, purpose).await.map(drop)
    }

    /// Reads a version with its bytes if they are stored in the metadata. Without `which`, this is the
    /// newest one. It can be a delete marker.
    async fn find_row(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        which: Option<Which>,
    ) -> Result<Option<wire::Object>, S3Error> {
        let query = wire::FindVersion {
            bucket: access.bucket().name.clone(),
            key: to_bytes(key),
            chunks: 0,
            bare: false,
            which,
        };
        let answer = self.path.metadata.find_version(query).await;
        let answer = answer.map_err(error::of_query)?;
        check_time(access.bucket(), answer.earliest_ms)?;
        Ok(answer.object.map(|object| *object))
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

/// Decides how a key gets back to its old state.
fn plan(then: Option<wire::Object>, now: Option<wire::Object>, began: Timestamp) -> Step {
    let exists = |row: &wire::Object| !row.delete_marker;
    let is_newer = now
        .as_ref()
        .is_some_and(|row| row.modified_ms > began.millis());
    match (then.filter(exists), now.filter(exists)) {
        (None, None) => Step::Nothing,
        (Some(then), Some(now)) if is_same(&then, &now) => Step::Nothing,
        _ if is_newer => Step::Keep,
        (None, now) => Step::Delete(unchanged(now.as_ref())),
        (Some(then), now) => Step::Copy(Box::new(then), unchanged(now.as_ref())),
    }
}

/// Returns whether two versions show the same object. A restored one is a copy of the old one.
fn is_same(then: &wire::Object, now: &wire::Object) -> bool {
    then.version == now.version
        || then.length == now.length
            && then.place == now.place
            && then.owner == now.owner
            && copied(then) == copied(now)
            && annotated(then) == annotated(now)
}

/// Returns the number and the length of the annotations of a version.
fn annotated(object: &wire::Object) -> Option<(u32, u64)> {
    let all = object.annotations.as_ref()?;
    Some((all.count, all.length))
}

/// Returns the attributes that a copy of a version gets. The lock protects only the old version, and the copy is written
/// now, wherever the old version came from.
fn copied(object: &wire::Object) -> wire::Attributes {
    wire::Attributes {
        lock: None,
        original_ms: 0,
        kept_ms: 0,
        rename_reading: 0,
        ..object.attributes.clone().unwrap_or_default()
    }
}

/// Returns the conditions under which the object is still the one that was read.
fn unchanged(now: Option<&wire::Object>) -> wire::Conditions {
    match now {
        None => wire::Conditions {
            if_none_match: vec!["*".to_owned()],
            ..Default::default()
        },
        Some(now) => {
            let attributes = now.attributes.as_ref();
            let etag = attributes.map(|attributes| attributes.etag.clone());
            wire::Conditions {
                if_match: vec![etag.unwrap_or_default()],
                if_match_size_plus_one: now.length.saturating_add(1),
                if_match_modified_ms: attributes::modified(now).millis(),
                ..Default::default()
            }
        }
    }
}

fn command(bucket: u64, key: &ObjectKey, step: Step) -> Option<Command> {
    let key: Bytes = to_bytes(key);
    match step {
        Step::Nothing | Step::Keep => None,
        Step::Delete(conditions) => Some(Command::DeleteObjects(wire::DeleteObjects {
            bucket,
            items: vec![wire::DeleteItem {
                key,
                conditions: Some(conditions),
            }],
            ..Default::default()
        })),
        Step::Copy(then, conditions) => {
            let attributes = copied(&then);
            Some(copy(bucket, key, *then, attributes, conditions))
        }
    }
}

impl Service {
    /// Makes an older version of a key the current one with a copy, unless the key has changed since `current` was read. The
    /// cluster does this by itself, so it needs no permission.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn bring_back(
        &self,
        bucket: &str,
        key: &Bytes,
        older: &Bytes,
        current: &Bytes,
    ) -> Result<(), S3Error> {
        let find = |which| {
            let (bucket, key) = (bucket.to_owned(), key.clone());
            self.path.metadata.find_version(wire::FindVersion {
                bucket,
                key,
                chunks: 0,
                bare: true,
                which,
            })
        };
        let then = find(Some(Which::Version(older.clone())))
            .await
            .map_err(error::of_query)?;
        let now = find(None)
            .await
            .map_err(error::of_query)?
            .object
            .filter(|now| now.version == current);
        let (Some(bucket), Some(then), Some(now)) = (then.bucket, then.object, now) else {
            return Ok(());
        };
        let conditions = unchanged(Some(now.as_ref()).filter(|now| !now.delete_marker));
        // The copy stands for the write of a client, so it has the lock that the client asked for.
        let attributes = wire::Attributes {
            lock: then.attributes.as_ref().and_then(|row| row.lock),
            ..copied(&then)
        };
        let command = copy(bucket.id, key.clone(), *then, attributes, conditions);
        let outcome = self.enter().await?.propose(command).await;
        refusal(outcome).map(drop)
    }
}

fn copy(
    bucket: u64,
    key: Bytes,
    then: wire::Object,
    attributes: wire::Attributes,
    conditions: wire::Conditions,
) -> Command {
    Command::CopyObject(wire::CopyObject {
        source_bucket: bucket,
        source_key: key.clone(),
        attributes: Some(attributes),
        source_version: then.version,
        bucket,
        key,
        conditions: Some(conditions),
        owner: then.owner,
        annotations: then.annotations.is_some(),
        ..Default::default()
    })
}

/// Returns why the metadata refused a command, or the only key in it.
fn refusal(outcome: Result<wire::Reply, CommitError>) -> Result<Refusal, S3Error> {
    match outcome {
        Ok(reply) => {
            let deleted = reply.deleted.first();
            Ok(deleted.map_or(Refusal::None, wire::DeleteOutcome::refusal))
        }
        // A detail, such as whose quota is exceeded, belongs into the message.
        Err(CommitError::Refused { refusal, detail }) if detail.is_empty() => Ok(refusal),
        Err(failed) => Err(error::of_commit(failed)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEGAN: Timestamp = Timestamp::from_millis(100);

    fn object(version: u8, modified_ms: u64, etag: &str) -> wire::Object {
        wire::Object {
            version: vec![version; 12].into(),
            modified_ms,
            length: 3,
            attributes: Some(wire::Attributes {
                etag: etag.to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    fn marker(modified_ms: u64) -> wire::Object {
        wire::Object {
            modified_ms,
            delete_marker: true,
            ..Default::default()
        }
    }

    #[test]
    fn unchanged_objects_are_kept() {
        let old = object(1, 10, "a");
        for (then, now) in [
            (None, None),
            (None, Some(marker(50))),
            (Some(marker(10)), Some(marker(50))),
            (Some(old.clone()), Some(old.clone())),
            (Some(old.clone()), Some(object(2, 50, "a"))),
            (Some(old.clone()), Some(object(2, 101, "a"))),
        ] {
            assert_eq!(plan(then, now, BEGAN), Step::Nothing);
        }
        let mut locked = object(2, 50, "a");
        locked.attributes.as_mut().unwrap().lock = Some(wire::ObjectLock::default());
        assert_eq!(plan(Some(old), Some(locked), BEGAN), Step::Nothing);
    }

    #[test]
    fn changed_objects_are_restored_unless_they_change_again() {
        let old = || Some(object(1, 10, "a"));
        let now = object(2, 50, "b");
        let deleted = plan(old(), Some(marker(50)), BEGAN);
        let Step::Copy(then, conditions) = deleted else {
            panic!("{deleted:?}");
        };
        assert_eq!((Some(*then), conditions.if_none_match.len()), (old(), 1));
        let replaced = plan(old(), Some(now.clone()), BEGAN);
        let Step::Copy(then, conditions) = replaced else {
            panic!("{replaced:?}");
        };
        assert_eq!((Some(*then), &conditions), (old(), &unchanged(Some(&now))));
        assert_eq!(conditions.if_match, ["b"]);
        assert_eq!(conditions.if_match_size_plus_one, 4);
        for then in [None, Some(marker(10))] {
            let created = plan(then, Some(now.clone()), BEGAN);
            assert_eq!(created, Step::Delete(conditions.clone()));
        }
    }

    #[test]
    fn changes_since_the_beginning_are_kept() {
        let old = || Some(object(1, 10, "a"));
        for (then, now) in [
            (old(), marker(101)),
            (old(), object(2, 101, "b")),
            (None, object(2, 101, "b")),
        ] {
            assert_eq!(plan(then, Some(now), BEGAN), Step::Keep);
        }
    }
}
