//! Restores one key.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_data::readability::Readability;
use cairn_objects::conditions::{EtagMatch, WriteConditions};
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which;

use super::{Phase, RestoreBucket, Restored, encryption};
use crate::access::{Directives, Encrypted, Existing, Facet, Intent, NewAcl, Purpose, Writing};
use crate::objects::{Version, check_time, to_bytes};
use crate::{BucketAccess, Service, attributes};

/// How a key gets back to its old state. Both commands are refused if the object has changed.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    Leave(Restored),
    Delete(wire::Conditions),
    Copy(Box<wire::Object>, wire::Conditions),
}

/// A copy of a version onto its own key, which keeps the owner and the annotations.
pub(super) struct InPlaceCopy<'a> {
    pub(super) source: &'a wire::Object,
    /// The attributes of the copy.
    pub(super) row: wire::Attributes,
    /// Another encryption. Only a copy with the [unedited attributes](copied) can have one.
    pub(super) stronger: Option<RequestedEncryption>,
    pub(super) directives: Directives,
    pub(super) conditions: wire::Conditions,
}

const NOTHING: Step = Step::Leave(Restored::Unchanged);
const KEEP: Step = Step::Leave(Restored::ChangedMeanwhile);

impl RestoreBucket<'_> {
    fn purpose(&self) -> Purpose {
        if self.dry_run {
            Purpose::Precheck
        } else {
            Purpose::Access
        }
    }
}

impl Service {
    /// Decides what a phase does with a key.
    pub(super) async fn plan_step(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        phase: Phase,
        key: &ObjectKey,
    ) -> Result<Step, S3Error> {
        let other_phase = Step::Leave(Restored::OtherPhase);
        let then = self.find_row(access, key, Some(restore.to.which())).await?;
        let then = then.filter(|row| !row.delete_marker);
        let existed = then.is_some();
        if existed && phase == Phase::Deleting {
            return Ok(other_phase);
        }
        let now = self.find_row(access, key, None).await?;
        if let (Some(then), Some(now)) = (&then, &now)
            && encryption::is_encrypted_copy(then, now)
        {
            match self.check_readable(access, now).await {
                Ok(()) => return Ok(NOTHING),
                Err(error) if error.status() >= 500 => return Err(error),
                Err(_) => {}
            }
        }
        let step = plan(then, now, restore.began);
        let is_first = existed || step == NOTHING;
        Ok(if is_first == (phase == Phase::Copying) {
            step
        } else {
            other_phase
        })
    }

    /// Carries out a step, or only checks it in a dry run.
    pub(super) async fn take_step(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        key: &ObjectKey,
        step: &Step,
    ) -> Result<Restored, S3Error> {
        let taken = match step {
            Step::Leave(outcome) => return Ok(*outcome),
            Step::Delete(conditions) => self.delete_newer(access, restore, key, conditions).await,
            Step::Copy(then, conditions) => {
                self.copy_older(access, restore, key, then, conditions)
                    .await
            }
        };
        match taken {
            // The object was replaced or deleted after it was read.
            Err(error) if matches!(error.code(), Code::PreconditionFailed | Code::NoSuchKey) => {
                Ok(Restored::ChangedMeanwhile)
            }
            taken => taken,
        }
    }

    async fn delete_newer(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        key: &ObjectKey,
        conditions: &wire::Conditions,
    ) -> Result<Restored, S3Error> {
        let etags = etags(conditions);
        let delete = Intent::Delete {
            key,
            version_id: None,
            if_match: etags.if_match.as_ref(),
        };
        self.decide(access, &delete, restore.purpose()).await?;
        if !restore.dry_run {
            let mut conditions = conditions.clone();
            access.guard_versions(&mut conditions);
            let command = Command::DeleteObjects(wire::DeleteObjects {
                bucket: access.bucket().id,
                items: vec![wire::DeleteItem {
                    key: to_bytes(key),
                    conditions: Some(conditions),
                }],
                ..Default::default()
            });
            self.commit_step(command).await?;
        }
        Ok(Restored::Deleted)
    }

    async fn copy_older(
        &self,
        access: &BucketAccess,
        restore: &RestoreBucket<'_>,
        key: &ObjectKey,
        then: &wire::Object,
        conditions: &wire::Conditions,
    ) -> Result<Restored, S3Error> {
        // The caller has not named the version, whether a time or a snapshot selects it.
        let version = Version::AsOf(Timestamp::from_millis(then.modified_ms));
        for facet in [Facet::Content].into_iter().chain(kept_facets(then)) {
            let read = Intent::read(key, version, facet, Existing::InPlace(then));
            self.decide(access, &read, restore.purpose()).await?;
        }
        self.check_readable(access, then).await?;
        let copy = InPlaceCopy {
            source: then,
            row: copied(then),
            stronger: self.stronger_encryption(access, key, then).await?,
            directives: Directives::default(),
            conditions: conditions.clone(),
        };
        self.copy_in_place(access, key, &copy, restore.purpose())
            .await?;
        Ok(if conditions.if_match.is_empty() {
            Restored::Created
        } else {
            Restored::Replaced
        })
    }

    /// Decides on writing a copy, and makes it unless this is only a check. The caller has decided on the read.
    pub(super) async fn copy_in_place(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        planned: &InPlaceCopy<'_>,
        purpose: Purpose,
    ) -> Result<(), S3Error> {
        let (then, row, stronger) = (planned.source, &planned.row, &planned.stronger);
        let etags = etags(&planned.conditions);
        let mut writing = Writing {
            source: Some((&access.bucket().name, key.as_str())),
            directives: planned.directives,
            acl: NewAcl::kept(&then.owner, row),
            lock: attributes::lock(row),
            has_annotations: then.annotations.is_some(),
            ..Writing::new(key).keeping(row).only_if(&etags)
        };
        if stronger.is_some() {
            writing.encryption = Encrypted::asked(stronger.as_ref());
        }
        if purpose == Purpose::Precheck {
            self.check(access, Intent::Write(writing)).await?;
            if let Some(stronger) = stronger {
                self.check_key_change(access, row.encryption.as_ref(), stronger)
                    .await?;
            }
        } else {
            let permit = self.permit_write(access, key, writing).await?;
            let mut conditions = planned.conditions.clone();
            access.guard_versions(&mut conditions);
            if let Some(stronger) = stronger {
                self.copy_encrypted(&permit, &then.version, stronger, &conditions)
                    .await?;
            } else {
                let (bucket, key) = (access.bucket().id, to_bytes(key));
                let command = copy(bucket, key, then.clone(), row.clone(), conditions);
                self.commit_step(command).await?;
            }
        }
        Ok(())
    }

    async fn commit_step(&self, command: Command) -> Result<(), S3Error> {
        match refusal(self.enter().await?.propose(command).await)? {
            Refusal::None => Ok(()),
            other => Err(error::of_refusal(other, "a restored object")),
        }
    }

    /// Refuses a version that nobody can read now, because of its KMS key or because of known damage.
    pub(crate) async fn check_readable(
        &self,
        access: &BucketAccess,
        object: &wire::Object,
    ) -> Result<(), S3Error> {
        if let Some(row) = encryption::of_object(object) {
            self.check_key_works(access, row).await?;
        }
        match self.readability(access, object).await? {
            Readability::Readable => Ok(()),
            Readability::Unavailable => {
                let message = "The data of the version cannot be read now.";
                Err(S3Error::because(Code::ServiceUnavailable, message))
            }
            Readability::Lost => Err(S3Error::new(Code::DataLost)),
        }
    }

    /// Reads a version with its bytes if they are stored in the metadata. Without `which`, this is the
    /// newest one. It can be a delete marker.
    pub(crate) async fn find_row(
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
        let answer = self.path.metadata.find_version(query).await?;
        check_time(access.bucket(), answer.earliest_ms)?;
        access.if_incomplete.check(answer.incomplete.as_deref())?;
        Ok(answer.object.map(|object| *object))
    }
}

/// Returns what a copy reads of a version besides its content.
pub(super) fn kept_facets(object: &wire::Object) -> Vec<Facet<'static>> {
    let has_tags = object
        .attributes
        .as_ref()
        .is_some_and(|row| !row.tags.is_empty());
    let facets = [
        has_tags.then_some(Facet::Tags),
        object.annotations.is_some().then_some(Facet::Annotation),
    ];
    facets.into_iter().flatten().collect()
}

/// Returns the conditions of a step as policies see them.
fn etags(conditions: &wire::Conditions) -> WriteConditions {
    let is_absent = conditions.if_match.is_empty();
    WriteConditions {
        if_match: (!is_absent).then(|| EtagMatch::OneOf(conditions.if_match.clone())),
        if_none_match: is_absent.then_some(EtagMatch::Any),
    }
}

/// Decides how a key gets back to its old state.
fn plan(then: Option<wire::Object>, now: Option<wire::Object>, began: Timestamp) -> Step {
    let exists = |row: &wire::Object| !row.delete_marker;
    let is_newer = now
        .as_ref()
        .is_some_and(|row| row.modified_ms > began.millis());
    match (then.filter(exists), now.filter(exists)) {
        (None, None) => NOTHING,
        (Some(then), Some(now)) if is_same(&then, &now) => NOTHING,
        _ if is_newer => KEEP,
        (None, now) => Step::Delete(unchanged(now.as_ref())),
        (Some(then), now) => {
            let conditions = copy_conditions(&then, now.as_ref());
            Step::Copy(Box::new(then), conditions)
        }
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
pub(super) fn annotated(object: &wire::Object) -> Option<(u32, u64)> {
    let all = object.annotations.as_ref()?;
    Some((all.count, all.length))
}

/// Returns the attributes that a copy of a version gets. The lock protects only the old version, and the copy is written
/// now, wherever the old version came from.
pub(super) fn copied(object: &wire::Object) -> wire::Attributes {
    wire::Attributes {
        lock: None,
        original_ms: 0,
        kept_ms: 0,
        rename_reading: 0,
        ..object.attributes.clone().unwrap_or_default()
    }
}

/// Returns the conditions under which a copy of `source` undoes no change that was made after the two versions were read.
pub(super) fn copy_conditions(
    source: &wire::Object,
    latest: Option<&wire::Object>,
) -> wire::Conditions {
    let current = latest.filter(|row| !row.delete_marker);
    let basis = wire::CopyBasis {
        current_version: current.map(|row| row.version.clone()).unwrap_or_default(),
        source_version: source.version.clone(),
        source_attributes: source.attributes.clone(),
    };
    wire::Conditions {
        if_unchanged: Some(Box::new(basis)),
        ..unchanged(current)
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
        let then = find(Some(Which::Version(older.clone()))).await?;
        let now = find(None)
            .await?
            .object
            .filter(|now| now.version == current);
        let (Some(bucket), Some(then), Some(now)) = (then.bucket, then.object, now) else {
            return Ok(());
        };
        let conditions = copy_conditions(&then, Some(&now));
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
        Err(failed) => Err(failed.into()),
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
            assert_eq!(plan(then, now, BEGAN), NOTHING);
        }
        let mut locked = object(2, 50, "a");
        locked.attributes.as_mut().unwrap().lock = Some(wire::ObjectLock::default());
        assert_eq!(plan(Some(old), Some(locked), BEGAN), NOTHING);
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
        assert_eq!(conditions, copy_conditions(&then, Some(&now)));
        assert_eq!(Some(*then), old());
        assert_eq!(conditions.if_match, ["b"]);
        assert_eq!(conditions.if_match_size_plus_one, 4);
        for then in [None, Some(marker(10))] {
            let created = plan(then, Some(now.clone()), BEGAN);
            assert_eq!(created, Step::Delete(unchanged(Some(&now))));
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
            assert_eq!(plan(then, Some(now), BEGAN), KEEP);
        }
    }
}
