//! Copies objects into another bucket, or to another prefix.

mod overlap;

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::layout::crc64nvme;
use cairn_data::readability::Readability;
use cairn_identity::Origin;
use cairn_objects::conditions::{EtagMatch, ReadConditions, WriteConditions};
use cairn_objects::encryption::{EncryptionContext, KmsRequest, RequestedEncryption};
use cairn_objects::{BucketName, Code, CopySource, ObjectKey, ObjectLock, S3Error};
use cairn_service::access::{
    BucketRequest, Directives, Encrypted, Facet, ListParameters, NewTags, Writing,
};
use cairn_service::commits::{CommitAction, CommitOperation, CommitSource};
use cairn_service::copies::{CopyFrom, CopyObject};
use cairn_service::listings::ListObjects;
use cairn_service::objects::{Version, to_bytes};
use cairn_service::{BucketAccess, Service, attributes, crypto, storage_classes};
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};

use self::overlap::ListedTargets;
use super::binding::BucketBinding;
use super::objects::{Item, Objects, Versions, invalid};
use super::{AT_ONCE, Batch, ItemOperation, Operation, Outcome, Specified, WINDOW_ITEMS};
use crate::{Step, Work};

/// The objects in one commit of a fork. They share the cost of an entry.
const FORKED_AT_ONCE: usize = 125;
/// How often the target of a copy is looked at. An object can appear there after each look.
const LOOKS: usize = 3;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    to: Target,
    /// Whether objects in the target are replaced. Equal ones are replaced only if they cannot be read.
    #[serde(default = "yes")]
    overwrite: bool,
    /// The storage class of the copies. Without one it is the default of the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    storage_class: Option<String>,
    /// Whether each copy keeps the storage class, the KMS key and the redirection of its source, as in a fork.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    preserve: bool,
}

pub(super) fn yes() -> bool {
    true
}

/// Where the copies go.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    bucket: String,
    /// It replaces the prefix of the selected objects.
    #[serde(default)]
    prefix: String,
    /// It is known once the job is stored.
    #[serde(default, skip_serializing_if = "BucketBinding::is_absent")]
    bucket_id: BucketBinding,
}

/// Whether a refusal of the target is final, and belongs in the logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    First,
    Last,
}

impl Specification {
    async fn open_target(
        &self,
        service: &Service,
        origin: &Origin,
    ) -> Result<BucketAccess, S3Error> {
        let bucket = BucketName::parse(&self.to.bucket)?;
        let access = service
            .open_bucket(&BucketRequest::new(origin, &bucket))
            .await?;
        self.to.bucket_id.check(&access)?;
        // A fork is such a copy, and so is the job that adds what a fork lacks.
        let only_adds = !self.overwrite
            && self.objects.prefix == self.to.prefix
            && self.storage_class.is_none();
        Ok(if only_adds {
            access.for_copies_of(self.objects.bucket())
        } else {
            access
        })
    }

    /// Returns the key of the copy of an object.
    fn target_key(&self, key: &ObjectKey) -> Result<ObjectKey, S3Error> {
        let key = key.as_str();
        let rest = key.strip_prefix(&self.objects.prefix).unwrap_or(key);
        ObjectKey::parse(format!("{}{rest}", self.to.prefix))
    }

    /// Returns whether an object is in the target, which can be a part of what is copied. A copy is not copied again.
    fn is_copy(&self, key: &ObjectKey) -> bool {
        self.objects.bucket() == self.to.bucket
            && self.to.prefix.starts_with(&self.objects.prefix)
            && key.as_str().starts_with(&self.to.prefix)
            && !self.objects.is_list()
    }

    /// Checks that the submitter may create a key in the target, as a copy of this object if one is given.
    async fn check_creation(
        &self,
        service: &Service,
        target: &BucketAccess,
        key: &ObjectKey,
        source: Option<(&ObjectKey, &wire::Object)>,
        attempt: Attempt,
    ) -> Result<(), S3Error> {
        let row = source.and_then(|(_, row)| row.attributes.as_ref());
        let preserved = self.preserved(row)?;
        let writing = Writing {
            source: source.map(|(key, _)| (self.objects.bucket(), key.as_str())),
            encryption: Encrypted::asked(preserved.encryption.as_ref()),
            storage_class: self.storage_class.as_deref().or(preserved.storage_class),
            tags: NewTags::Kept(row.map(|row| row.tags.as_slice()).unwrap_or_default()),
            ..Writing::new(key)
        };
        match attempt {
            Attempt::First => service.write_demands(target, writing).await.map(drop),
            Attempt::Last => service.check_writable(target, writing).await,
        }
    }

    fn preserved<'a>(
        &self,
        source: Option<&'a wire::Attributes>,
    ) -> Result<Preserved<'a>, S3Error> {
        match source {
            Some(source) if self.preserve => Preserved::of(source),
            _ => Ok(Preserved::default()),
        }
    }

    /// Returns whether the job is a fork, in which each copy is new and has all attributes of its source.
    fn is_fork(&self, batch: &Batch<'_>) -> bool {
        self.preserve
            && self.storage_class.is_none()
            && !self.objects.is_list()
            && batch.access.snapshot().is_some()
            && batch.work.dry_run.is_none()
    }

    /// Copies all items of a fork in one commit. This is refused if one of them is encrypted or lost, or exists in the target.
    async fn copy_at_once(
        &self,
        batch: &Batch<'_>,
        items: &[Item],
    ) -> Result<Vec<Outcome>, S3Error> {
        let operation = |item: &Item| {
            Ok(CommitOperation {
                key: self.target_key(&item.key)?,
                conditions: ReadConditions {
                    if_none_match: Some(EtagMatch::Any),
                    ..ReadConditions::default()
                },
                action: CommitAction::Fork {
                    snapshot: batch.access.clone(),
                    source: CommitSource::new(item.key.clone()),
                },
            })
        };
        let operations: Vec<_> = items
            .iter()
            .map(operation)
            .collect::<Result<_, S3Error>>()?;
        let service = batch.work.service;
        check_none_is_lost(batch, items).await?;
        let target = self.open_target(service, batch.work.origin).await?;
        let committed = service.commit_operations(&target, &operations, None).await;
        let outcomes = committed.map_err(|refused| refused.error)?.outcomes;
        Ok(outcomes
            .iter()
            .map(|one| Outcome::Done(one.length))
            .collect())
    }

    async fn copy(
        &self,
        batch: &Batch<'_>,
        item: &Item,
        listed: &ListedTargets,
    ) -> Result<Outcome, S3Error> {
        let (work, service) = (batch.work, batch.work.service);
        let key = self.target_key(&item.key)?;
        if self.is_copy(&item.key) {
            return Ok(Outcome::Skipped);
        }
        let read = service.read_row(&batch.access, &item.key, item.version(), Facet::Content);
        let row = match read.await {
            Ok(row) if !self.is_own_copy(batch, item, &row).await? => row,
            Err(error) if !is_absence(&error) => return Err(error),
            // A list that names unknown objects is probably wrong.
            _ if self.objects.is_list() => return Err(S3Error::new(Code::NoSuchKey)),
            _ => return Ok(Outcome::Skipped),
        };
        let target = self.open_target(service, work.origin).await?;
        for _ in 0..LOOKS {
            let old = service
                .version_row(&target.for_store(), to_bytes(&key), Version::Newest)
                .await?;
            if let Some(old) = &old
                && let Some(outcome) = self.kept(work, &target, (&key, old), &row, listed).await?
            {
                // The outcome tells something about the target.
                self.check_creation(
                    service,
                    &target,
                    &key,
                    Some((&item.key, &row)),
                    Attempt::Last,
                )
                .await?;
                return Ok(outcome);
            }
            // Policies for write-once objects allow only a write that cannot replace anything.
            let conditions = WriteConditions {
                if_match: None,
                if_none_match: old.is_none().then_some(EtagMatch::Any),
            };
            let written = self.write(batch, &target, &key, (item, &row), &conditions);
            match written.await {
                Err(error) if error.code() == Code::PreconditionFailed => {}
                written => {
                    return written.map(|()| Outcome::written(&key, old.as_ref(), row.length));
                }
            }
        }
        let message = "The object in the target is being written and deleted by others.";
        Err(S3Error::because(Code::ServiceUnavailable, message))
    }

    /// Returns the outcome of an item if the object `old` in the target stays as it is.
    async fn kept(
        &self,
        work: &Work<'_>,
        target: &BucketAccess,
        (key, old): (&ObjectKey, &wire::Object),
        source: &wire::Object,
        listed: &ListedTargets,
    ) -> Result<Option<Outcome>, S3Error> {
        let is_newer = old.modified_ms > work.submitted.millis();
        let is_earlier_copy = (work.is_repeated && may_be_equal(old, source))
            || (work.was_interrupted && is_equal(old, source));
        if is_newer && is_earlier_copy {
            return Ok(Some(Outcome::Done(source.length)));
        }
        if self.overwrite && self.is_source(key, listed) && !is_equal(old, source) {
            let message = format!(
                "the copy would replace {}, which is among the objects that are being copied",
                key.as_str()
            );
            return Ok(Some(Outcome::Failed(invalid(message))));
        }
        let stays = !self.overwrite
            || (is_equal(old, source)
                && work.service.readability(target, old).await? == Readability::Readable);
        Ok(stays.then_some(Outcome::Skipped))
    }

    async fn write(
        &self,
        batch: &Batch<'_>,
        target: &BucketAccess,
        key: &ObjectKey,
        (item, row): (&Item, &wire::Object),
        conditions: &WriteConditions,
    ) -> Result<(), S3Error> {
        let source = CopySource {
            bucket: BucketName::parse_readable(self.objects.bucket())?,
            key: item.key.clone(),
            version_id: item.version.map(|id| id.to_string()),
        };
        let preserved = self.preserved(row.attributes.as_ref())?;
        let service = batch.work.service;
        let storage_class = self.storage_class.as_deref().or(preserved.storage_class);
        if let Some(dry_run) = batch.work.dry_run {
            let (tags, encryption) = (
                row.attributes.as_ref().map(|row| row.tags.as_slice()),
                preserved.encryption.as_ref(),
            );
            let writing = Writing {
                source: Some((&batch.access.bucket().name, item.key.as_str())),
                encryption: Encrypted::asked(encryption),
                storage_class,
                redirect: preserved.redirect.as_deref(),
                tags: NewTags::Kept(tags.unwrap_or_default()),
                has_annotations: row.annotations.is_some(),
                ..Writing::new(key).only_if(conditions)
            };
            service
                .check_copy((&batch.access, row), target, writing, encryption)
                .await?;
            return dry_run
                .add_version(service, target.bucket(), key, row)
                .await;
        }
        let copy = CopyObject {
            from: CopyFrom {
                object: &source,
                conditions: &ReadConditions::default(),
                expected_owner: None,
                customer_key: None,
            },
            key,
            any_length: true,
            directives: Directives::default(),
            headers: None,
            redirect: preserved.redirect.as_deref(),
            tags: None,
            annotations: true,
            lock: ObjectLock::default(),
            storage_class,
            checksum: None,
            conditions,
            acl: None,
            encryption: preserved.encryption.as_ref(),
        };
        service.copy_object(target, copy, &|| {}).await.map(drop)
    }

    /// Returns the first object with the prefix, if the submitter may read it.
    async fn first(
        &self,
        service: &Service,
        origin: &Origin,
    ) -> Result<Option<(ObjectKey, wire::Object)>, S3Error> {
        if self.objects.is_list() {
            return Ok(None);
        }
        let access = self.objects.access(service, origin).await?;
        let list = ListObjects {
            prefix: &self.objects.prefix,
            delimiter: None,
            after: "",
            limit: 1,
            as_of: None,
            sent: ListParameters::All,
        };
        let page = service.list_objects(&access, list).await?;
        let Some(key) = page
            .objects
            .decode()?
            .next()
            .map(|object| object.key.to_owned())
        else {
            return Ok(None);
        };
        let key = ObjectKey::parse(key)?;
        let row = service
            .read_row(&access, &key, Version::Newest, Facet::Content)
            .await?;
        Ok(Some((key, row)))
    }
}

/// Refuses items of which one is known to be lost. A healthy store needs one query for all of them.
async fn check_none_is_lost(batch: &Batch<'_>, items: &[Item]) -> Result<(), S3Error> {
    let service = batch.work.service;
    if !service.path.may_have_unreadable_data().await? {
        return Ok(());
    }
    for item in items {
        if let Some(row) = batch.row(item).await?
            && service.readability(&batch.access, &row).await? == Readability::Lost
        {
            return Err(S3Error::new(Code::DataLost));
        }
    }
    Ok(())
}

/// Returns whether a lookup has found nothing, or a delete marker.
fn is_absence(error: &S3Error) -> bool {
    matches!(
        error.code(),
        Code::NoSuchKey | Code::NoSuchVersion | Code::MethodNotAllowed
    )
}

/// What a copy gets from its source only on request.
#[derive(Default)]
struct Preserved<'a> {
    storage_class: Option<&'a str>,
    encryption: Option<RequestedEncryption>,
    redirect: Option<String>,
}

impl<'a> Preserved<'a> {
    fn of(source: &'a wire::Attributes) -> Result<Self, S3Error> {
        let mut preserved = Self {
            storage_class: Some(storage_classes::shown(&source.storage_class)),
            encryption: None,
            redirect: attributes::to_headers(source).redirect,
        };
        if let Some(kms) = &source.encryption
            && kms.mode() == wire::EncryptionMode::Kms
        {
            let context = if kms.context.is_empty() {
                EncryptionContext::default()
            } else {
                EncryptionContext::parse(kms.context.as_bytes())?
            };
            preserved.encryption = Some(RequestedEncryption::Kms(KmsRequest {
                key: Some(kms.key.clone()),
                context,
                bucket_key: Some(kms.bucket_key),
            }));
        }
        Ok(preserved)
    }
}

/// Returns whether two objects have the same bytes, as far as their rows tell. The ETag of an encrypted object may not
/// tell it. The CRC-64 does, which every object has.
fn is_equal(one: &wire::Object, other: &wire::Object) -> bool {
    let (Some(first), Some(second)) = (&one.attributes, &other.attributes) else {
        return false;
    };
    let hides_md5 = |row: &wire::Attributes| crypto::hides_md5(row.encryption.as_ref());
    let has_same_digest = if hides_md5(first) || hides_md5(second) {
        let crc = crc64nvme(&first.checksums);
        crc.is_some() && crc == crc64nvme(&second.checksums)
    } else {
        first.etag == second.etag
    };
    one.length == other.length && has_same_digest
}

/// Returns whether neither the lengths nor the CRC-64 tell two objects apart. The ETags do not count, because a copy can
/// get another ETag.
fn may_be_equal(one: &wire::Object, other: &wire::Object) -> bool {
    let crc = |object: &wire::Object| crc64nvme(&object.attributes.as_ref()?.checksums);
    let crcs = crc(one).zip(crc(other));
    one.length == other.length && crcs.is_none_or(|(first, second)| first == second)
}

/// The operation of a job.
#[derive(Clone)]
struct Copying {
    job: Specification,
    listed: ListedTargets,
}

/// Groups the leading items by key, up to a key that comes a second time. The versions of a key have the same target, so
/// they must be copied in order.
fn group_by_key(items: &[Item]) -> Vec<&[Item]> {
    let mut seen = BTreeSet::new();
    let groups = items.chunk_by(|one, next| one.key == next.key);
    groups
        .take_while(|group| seen.insert(group.first().map(|item| item.key.clone())))
        .collect()
}

#[boxed]
impl ItemOperation for Copying {
    async fn apply_to(&self, batch: &Batch<'_>, item: &Item) -> Result<Outcome, S3Error> {
        self.job.copy(batch, item, &self.listed).await
    }
}

#[boxed]
impl Operation for Copying {
    fn at_once(&self, batch: &Batch<'_>) -> usize {
        if self.job.is_fork(batch) {
            FORKED_AT_ONCE
        } else if batch.work.dry_run.is_some() {
            AT_ONCE
        } else {
            WINDOW_ITEMS
        }
    }

    fn has_independent_items(&self) -> bool {
        true
    }

    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        if self.job.is_fork(batch) {
            match self.job.copy_at_once(batch, items).await {
                Ok(outcomes) => {
                    for (item, outcome) in items.iter().zip(&outcomes) {
                        batch.note_finished(item, outcome);
                    }
                    return outcomes;
                }
                Err(error) if error.status() >= 500 => {
                    return vec![Outcome::Failed(error); items.len()];
                }
                Err(_) => {}
            }
        }
        let groups = group_by_key(items);
        batch.in_window(&groups, Arc::new(self.clone())).await
    }
}

#[boxed]
impl Specified for Specification {
    const NAME: &'static str = "copy";
    const HAS_DRY_RUN: bool = true;
    const ONLY_READS: bool = true;

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        // If the target is gone, the job fails, and not each of its remaining objects.
        self.open_target(work.service, work.origin).await?;
        if self.searches_list() {
            return self.step_with_search(work).await;
        }
        let copying = Copying {
            job: self.clone(),
            listed: ListedTargets::default(),
        };
        super::step(work, &self.objects, &copying).await
    }

    async fn check(&mut self, service: &Service, origin: &Origin) -> Result<(), S3Error> {
        let (from, to) = (&self.objects, &self.to);
        if from.versions != Versions::Current {
            return Err(invalid("a copy of a prefix has the current versions only"));
        }
        if from.bucket() == to.bucket && to.prefix == from.prefix {
            return Err(invalid("the objects would be copied to themselves"));
        }
        from.check_new_prefix(&to.prefix)?;
        let key = ObjectKey::parse(format!("{}key", to.prefix))?;
        let target = self.open_target(service, origin).await?;
        self.to.bucket_id = BucketBinding::to(&target);
        let tried = self.check_creation(service, &target, &key, None, Attempt::First);
        if tried.await.is_ok() {
            return Ok(());
        }
        // A policy can ask for what only a real object has, such as a tag.
        let Ok(Some((first, row))) = self.first(service, origin).await else {
            return self
                .check_creation(service, &target, &key, None, Attempt::Last)
                .await;
        };
        let key = self.target_key(&first)?;
        self.check_creation(service, &target, &key, Some((&first, &row)), Attempt::Last)
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::objects::{Cursor, Rank};

    #[test]
    fn items_with_the_same_key_never_run_at_the_same_time() {
        let item = |key: &str| Item {
            key: ObjectKey::parse(key.to_owned()).unwrap(),
            version: None,
            rank: Rank::Other,
            length: None,
            next: Cursor::Key {
                after: key.to_owned(),
                version: None,
            },
        };
        let items = ["a", "b", "b", "c", "a", "d"].map(item);
        let lengths: Vec<usize> = group_by_key(&items)
            .into_iter()
            .map(<[Item]>::len)
            .collect();
        assert_eq!(lengths, [1, 2, 1]);
    }
}
